#!/usr/bin/env bash
# Tests a binary before deployment: it must create a cluster, accept users, videos and likes, and count them
# correctly. Takes a few seconds and needs only the binary.
#
#   deploy/smoke-test.sh YIN
#
# The other tests use a build with little optimisation. They miss a compiler bug that affects only optimised code, such
# as the one that `Operation::level` avoids.
set -euo pipefail

yin=$(realpath "$1")
work=$(mktemp -d)
servers=()
finish() {
    local status=$?
    kill "${servers[@]}" 2>/dev/null || true
    wait
    if [ "$status" -ne 0 ]; then
        tail -n 10 "$work"/*.log >&2
        echo "smoke-test: $yin failed; do not deploy it" >&2
    fi
    rm -rf "$work"
}
trap finish EXIT
# The operator's own settings are for other nodes.
unset "${!YIN_@}"
export YIN_S3_ACCESS_KEY=test YIN_S3_SECRET_KEY=test-secret-key YIN_DATA=$work/node

# within_30_s COMMAND...: repeats it until it succeeds.
within_30_s() {
    local end=$((SECONDS + 30))
    until "$@" 2>>"$work/questions.log"; do
        [ "$SECONDS" -lt "$end" ]
        sleep 0.1
    done
}

# address LOG FIELD: prints the address that a server has logged in this field.
address() {
    grep -m 1 -o "\"$2\":\"127[0-9.:]*" "$work/$1.log" | cut -d '"' -f 4
}

"$yin" dev s3 --listen 127.0.0.1:0 --dir "$work/s3" 2>"$work/s3.log" &
servers+=($!)
s3=$(set -e && within_30_s address s3 address)
"$yin" init >"$work/token" 2>"$work/init.log"
"$yin" serve --http-listen 127.0.0.1:0 --cluster-listen 127.0.0.1:0 --s3-endpoint "http://$s3" --s3-path-style \
    --disk-reserve-bytes 33554432 2>"$work/node.log" &
servers+=($!)
http=$(set -e && within_30_s address node http)
within_30_s "$yin" status --ready >"$work/status.log"
"$yin" bench --node "http://$http" --users 4 --videos 2 --seconds 1 --connections 2 --scenario feed,like \
    >"$work/bench.log" 2>&1
"$yin" verify >"$work/verify.log"
echo "smoke-test: passed"
