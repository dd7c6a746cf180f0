#!/usr/bin/env bash
# Tests a command that runs the site videos.example.org on ports 443 and 80, with Pebble as its CA. The first admin
# uploads a phone's video, which must play over HTTPS, also after the command was stopped and run again. Needs root.
#
#   tests/scripts/hosted-site.sh PEBBLE COMMAND...
#
# It all runs in new network and mount namespaces, where /var/lib/yin is an empty volume of 1 GB. The command gets the
# variables YIN_ACME_DIRECTORY and YIN_ACME_CA_FILE; that file is in /run/pebble.
set -euo pipefail

[ -n "${IS_HOSTED:-}" ] || IS_HOSTED=1 exec unshare --net --mount "$0" "$@"
source "$(dirname "${BASH_SOURCE[0]}")/phone-video.sh"

work=/run/pebble
url=https://videos.example.org
address=192.0.2.1
curl+=(--noproxy '*' --cacert "$work/roots.pem")
# Without --retry-all-errors, curl would not wait for a server or its certificate.
patient=("${curl[@]}" --retry 90 --retry-delay 1 --retry-all-errors --no-show-error)

finish() {
    local status=$?
    # With the builtin, because a minimal Debian has no program `kill`.
    # A job that has failed is gone already, and its log must still be printed.
    for job in $(jobs -p); do kill "$job" || true; done
    wait
    [ "$status" -eq 0 ] || tail -n 20 "$work"/*.log >&2
}
trap finish EXIT

ip link set lo up
ip address add "$address/32" dev lo
mount --mkdir --types tmpfs --options mode=755 tmpfs "$work"
mount --mkdir --types tmpfs --options mode=755,size=1000000000 tmpfs /var/lib/yin
printf '127.0.0.1 localhost\n%s videos.example.org\n' "$address" >"$work/hosts"
mount --bind "$work/hosts" /etc/hosts

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 1 -subj /CN=pebble \
    -addext "subjectAltName=IP:$address" -addext basicConstraints=critical,CA:FALSE \
    -keyout "$work/pebble.key" -out "$work/pebble.pem" 2>"$work/openssl.log"
cat >"$work/pebble.json" <<JSON
{"pebble": {"listenAddress": "$address:14000", "managementListenAddress": "$address:15000", "httpPort": 80,
    "certificate": "$work/pebble.pem", "privateKey": "$work/pebble.key"}}
JSON
PEBBLE_VA_NOSLEEP=1 "$1" -config "$work/pebble.json" &>"$work/pebble.log" &
cp "$work/pebble.pem" "$work/roots.pem"
root=$("${patient[@]}" "https://$address:15000/roots/0")
echo "$root" >"$work/roots.pem"
export YIN_ACME_DIRECTORY=https://$address:14000/dir YIN_ACME_CA_FILE=$work/pebble.pem

start_site() {
    "$@" &>>"$work/site.log" &
    site=$!
    "${patient[@]}" --output /dev/null "$url/readyz"
}

start_site "${@:2}"
invite=$(grep -m 1 -o "$url/#/signup?invite=[0-9A-F]*" "$work/site.log" | cut -d = -f 2)
token=$("${curl[@]}" --json "{\"name\": \"ada\", \"password\": \"a long password 7\", \"invite\": \"$invite\"}" \
    "$url/v1/users" | field token)
video=$(set -e && upload_phone_video "$url" "$token")
check_phone_video "$url" "$token" "$video"

kill "$site"
wait "$site"
start_site "${@:2}"
check_phone_video "$url" "$token" "$video"
echo "hosted-site: passed"
