#!/usr/bin/env bash
# Compares the instructions that two builds of `yin` spend on a public site's feeds and files, with the HTTP server.
# If the second needs over 2 % more for one of them, it exits with 1.
#
#   tests/ratchet/served.sh BEFORE NOW    two optimised binaries of the same profile; needs valgrind and strace
set -euo pipefail
shopt -s inherit_errexit

root=$(dirname "${BASH_SOURCE[0]}")/../..
requests=100
videos=20
scratch=$(mktemp -d)
node=
trap '[ -z "$node" ] || kill -KILL "$node"; rm -rf "$scratch"' EXIT

free_port() {
    python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'
}

field() {
    python3 -c 'import json, sys; print(eval("json.load(sys.stdin)" + sys.argv[1]))' "$1"
}

# start COMMAND...: runs `yin up` on the current data directory.
start() {
    "$@" up --data "$data" --config "$scratch/yin.toml" --http-listen "$address" \
        --cluster-listen "127.0.0.1:$(free_port)" >"$scratch/log" 2>&1 &
    node=$!
    for _ in $(seq 600); do
        if curl -fs -o /dev/null "$address/readyz"; then return; fi
        kill -0 "$node" || break
        sleep 0.2
    done
    cat "$scratch/log" >&2
    return 2
}

stop() {
    kill "$node"
    wait "$node"
    node=
}

# count NAME URL [CURL_ARGUMENT...]: prints the first decile of the instructions of a request. Timers only add some.
count() {
    local name=$1 url=$2
    shift 2
    for _ in $(seq "$requests"); do echo "url=$url"; done >"$scratch/urls"
    rm -f "$scratch"/profile.*
    curl -fsS --fail-early "$@" --config "$scratch/urls" >/dev/null
    echo "$name $(awk '/^summary: / { print $2 }' "$scratch"/profile.* | sort -n | sed -n "$((requests / 10))p")"
}

measure() {
    local yin=$1 token page
    data=$(mktemp -d "$scratch/data-XXXXXX")
    start "$yin"
    "$yin" config set registration open --data "$data" >/dev/null
    "$yin" config set api.limits.read_per_address 0/0 --data "$data" >/dev/null
    "$yin" config set api.limits.read_per_user 0/0 --data "$data" >/dev/null
    token=$(curl -fsS -d '{"name": "anna", "password": "correct horse"}' "$address/v1/users" | field '["token"]')
    local login=(-H "Authorization: Bearer $token")
    for number in $(seq "$videos"); do
        curl -fsS "${login[@]}" -F "title=video $number" -F "file=@$root/tests/fixtures/clip1.mp4" \
            -o /dev/null "$address/v1/videos"
    done
    page=$(curl -fsS "$address/v1/feeds/latest")
    stop
    # Only the tasks of connections count, not the node's background work. Without prctl, rustix takes the auxiliary
    # vector from valgrind; that of the kernel names a vDSO which valgrind has unmapped.
    # The allocator's collections depend on time, and valgrind counts `rep movsb` once for each byte.
    MALLOC_CONF=tcache_gc_incr_bytes:1073741824 GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=1073741824 \
        start strace -D -f --seccomp-bpf -o /dev/null -e trace=prctl -e inject=prctl:error=EINVAL \
        valgrind --tool=callgrind --callgrind-out-file="$scratch/profile" --collect-atstart=no \
        --dump-before=api::server::routes::render_error \
        --toggle-collect='<core::pin::Pin<&mut hyper_util::server::conn::auto::Connection*::poll' "$yin"
    count douyin_feed "$address/douyin/feed/"
    count latest "$address/v1/feeds/latest"
    count latest_with_token "$address/v1/feeds/latest" "${login[@]}"
    count for_you "$address/v1/feeds/for-you"
    count cover "$(field '["items"][0]["cover_url"]' <<<"$page")"
    count video "$(field '["items"][0]["play_url"]' <<<"$page")"
    stop
}

printf '[media]\njobs_max = 0\n' >"$scratch/yin.toml"
address=127.0.0.1:$(free_port)
measure "$1" >"$scratch/before"
measure "$2" >"$scratch/now"
paste "$scratch/before" "$scratch/now" | awk '
    BEGIN { printf "%-18s %10s %10s %7s\n", "a request", "before", "now", "ratio" }
    { printf "%-18s %10d %10d %7.3f\n", $1, $2, $4, $4 / $2; if ($4 > 1.02 * $2) exceeded = 1 }
    END { exit exceeded }
'
