#!/usr/bin/env bash
# Starts the containers of deploy/compose.yaml, and upgrades them: the same command does both. Arguments go to
# `docker compose`, for example --profile grafana.
#
# If the nodes run already, it replaces one after the other, and waits until each is ready. `docker compose up` would
# stop all at once.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")"

# The keys of the S3 server are made once.
if [ ! -e .env ] && [ -z "${YIN_S3_SECRET_KEY:-}" ]; then
    (
        umask 077
        secret=$(od -An -v -N 24 -tx1 /dev/urandom | tr -d ' \n')
        printf 'YIN_S3_ACCESS_KEY=yin\nYIN_S3_SECRET_KEY=%s\n' "$secret" >.env
    )
    echo "compose: generated the S3 server's keys in deploy/.env" >&2
fi

# The nodes request the congestion control BBR, and a container cannot load its module.
if ! grep -qsw bbr /proc/sys/net/ipv4/tcp_available_congestion_control; then
    if modprobe tcp_bbr && echo tcp_bbr >/etc/modules-load.d/yin.conf; then
        echo "compose: loaded the kernel module tcp_bbr, and added it to /etc/modules-load.d/yin.conf" >&2
    else
        echo "compose: continuing without TCP BBR. See docs/guides/https.md" >&2
    fi
fi

compose=(docker compose --file compose.yaml "$@")
up=("${compose[@]}" up --detach --no-deps)
healthy=(--wait --wait-timeout 3600)
nodes=(node1 node2 node3)

# in_init [SCRIPT]: succeeds if the script prints "ok". On Podman 4.3, `run --rm` always exits with 0.
in_init() { [ "$("${compose[@]}" run --rm --no-deps --no-TTY init "$@")" = ok ]; }

# Replaces a lost join token. That needs a majority of the nodes.
ensure_token() {
    ! in_init 'test -s /run/yin-join/token; echo ok' </dev/null || return 0
    local until=$((SECONDS + 120)) token
    while [ "$SECONDS" -lt "$until" ]; do
        for node in "${nodes[@]}"; do
            token=$("${compose[@]}" exec --no-TTY "$node" yin token --uses 1000000 --ttl-hours 876000 2>/dev/null) || continue
            in_init 'cd /run/yin-join; cat >token.new; mv token.new token; echo ok' <<<"$token"
            return
        done
        sleep 1
    done
    echo "compose: the join token is lost, and no majority runs to create one. See docs/guides/disaster-recovery.md" >&2
    exit 1
}

"${compose[@]}" build
running=$("${compose[@]}" ps --services --status running)
in_init </dev/null
mapfile -t others < <("${compose[@]}" config --services | grep -vE '^(init|node[0-9])$')
[ ${#others[@]} -eq 0 ] || "${up[@]}" "${others[@]}"
if [ "$(grep -c '^node' <<<"$running")" -ge 2 ]; then
    ensure_token
    # A stopped node comes first. Otherwise only one would run while another is replaced, and writes would stop.
    for node in $(printf '%s\n' "${nodes[@]}" | grep -vxF "$running" || true) $(grep '^node' <<<"$running"); do
        echo "compose: $node" >&2
        "${up[@]}" "${healthy[@]}" "$node"
    done
else
    "${up[@]}" "${nodes[@]}"
    ensure_token
    "${up[@]}" --no-recreate "${healthy[@]}" "${nodes[@]}"
fi
echo "compose: ready: http://localhost:8080" >&2
