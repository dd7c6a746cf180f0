#!/usr/bin/env bash
# Runs the image on Podman: as a single container, and with deploy/compose.sh through the first start, an upgrade, and
# lost volumes. Needs root, Go and micromamba.
#
#   tests/scripts/compose-test.sh YIN
#
# The monitoring services are left out. Containers, bridges and ports stay in a network namespace.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/image.sh"

# The command of docs/guides/install.md, in the foreground. Its second run replaces the container.
run_one_container() {
    podman volume rm --force yin >/dev/null
    "$YIN_ROOT/tests/scripts/hosted-site.sh" "$("$YIN_ROOT/tests/scripts/pebble.sh")" \
        podman run --rm --volume yin:/var/lib/yin \
        --publish 443:443 --publish 80:80 --sysctl net.ipv4.ip_unprivileged_port_start=0 \
        --env YIN_DOMAIN=videos.example.org --env 'YIN_ACME_*' --volume /run/pebble:/run/pebble:ro yin-under-test
}

if [ -z "${IS_ISOLATED:-}" ]; then
    [ -x "$home/compose/bin/docker-compose" ] ||
        micromamba create --yes --quiet --prefix "$home/compose" --channel conda-forge docker-compose
    build_image "$1" yin-under-test
    run_one_container
    IS_ISOLATED=1 exec unshare --net "$0"
fi

work=$(mktemp -d)
cd "$work"
mkdir bin deploy
ip link set lo up
export PATH=$work/bin:$PATH DOCKER_HOST=unix://$work/podman.sock DOCKER_BUILDKIT=0 DOCKER_CONFIG=$work
printf '#!/bin/sh\nshift\nexec %s "$@"\n' "$home/compose/bin/docker-compose" >bin/docker
chmod +x bin/docker
echo '{}' >config.json
cp "$YIN_ROOT/deploy/compose.sh" deploy
sed -e '/^  prometheus:$/,/^volumes:/{/^volumes:/!d}' -e "s/nofile: 65536/nofile: $files\n    nproc: 4096/" \
    "$YIN_ROOT/deploy/compose.yaml" >deploy/compose.yaml
echo 'FROM yin-under-test' >deploy/Dockerfile

compose() { docker compose --file deploy/compose.yaml "$@" 2>>compose.log; }
fail() {
    echo "compose: FAILED: $*" >&2
    tail -n 20 compose.log podman.log >&2
    compose logs --tail 10 >&2
    exit 1
}
cleanup() {
    compose down --volumes --timeout 0 || true
    jobs -p | xargs kill
    rm -rf "$work"
}
trap cleanup EXIT
# An interrupted run may have left some.
podman rm --all --force --time 0 >/dev/null
podman volume rm --all >/dev/null
podman system service --time 1800 "$DOCKER_HOST" 2>podman.log &
# Without systemd, nothing runs the health checks.
for _ in {1..900}; do
    podman ps --quiet | xargs -r -n 1 podman healthcheck run &>/dev/null || true
    sleep 2
done &
curl --silent --retry 30 --retry-delay 1 --retry-all-errors --unix-socket podman.sock http://podman/_ping >/dev/null

start() { timeout 600 deploy/compose.sh &>>compose.log; }
# post PORT PATH: sends the credentials of one user.
post() {
    curl --silent --fail --max-time 20 --output /dev/null --json '{"name":"anna","password":"a long password 7"}' \
        "http://127.0.0.1:$1$2"
}
# expect_data WHAT: all three nodes know the user.
expect_data() {
    for port in 8080 8081 8082; do post "$port" /v1/sessions || fail "$1: the user is missing at port $port"; done
    echo "  $1"
}
lose() {
    compose down
    for volume; do podman volume rm "yin_$volume" >/dev/null; done
}

podman run --detach --name single --publish 127.0.0.1:8090:8080 --env YIN_S3_BUCKET= yin-under-test >/dev/null
curl --silent --fail --retry 60 --retry-delay 1 --retry-all-errors --output /dev/null http://127.0.0.1:8090/readyz ||
    fail "a published port does not reach a container without settings"
podman rm --force --volumes --time 0 single >/dev/null
mkdir --mode=755 of-root
! errors=$(podman run --rm --volume "$work/of-root:/var/lib/yin" yin-under-test 2>&1) || fail "a volume of root was used"
grep -q 'chown -R 10001:10001' <<<"$errors" || fail "no advice for a volume of root: $errors"
echo "  a single container"

start || fail "the first start"
post 8080 /v1/users || fail "registration"
compose exec --no-TTY node2 yin members >/dev/null || fail "yin needs --data in the container"
expect_data "the first start"

echo 'LABEL version=2' >>deploy/Dockerfile
since=$(date +%s)
start || fail "the upgrade"
# Each node must have started before the next one stops.
order=$(podman events --since "$since" --stream=false --filter event=died --filter event=start \
    --format '{{.Status}} {{.Name}}' | awk '/node/ { printf "%s ", $1 }')
[ "$order" = "died start died start died start " ] || fail "the upgrade's order of stops and starts: $order"
expect_data "an upgrade replaces each node once, one at a time"

lose join
start || fail "a start without the join token"
expect_data "the join token was lost"

lose node1 join
start || fail "a start without the first node's data and the join token"
expect_data "the first node's data and the join token were lost"

lose node1 node2 node3
! start || fail "a new cluster replaced the lost one"
grep -q "Restore a backup" compose.log || fail "no advice after the loss of all data"
echo "  the loss of all data is reported"
