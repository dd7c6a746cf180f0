#!/usr/bin/env bash
# Uses S3 servers of other projects as the bucket of a node: a video and its cover, one that is sent in parts,
# ranges, rejected and interrupted uploads, the sweep of a file that no video names, and a restart of the server
# during an upload and while a video plays.
#
#   tests/stores/run.sh [SERVER...]     (default: all in servers.sh)
#
# install.sh installs each server once. YIN names another binary than the last build.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../deploy/env.sh
source "$here/../../deploy/env.sh"
# shellcheck source=SCRIPTDIR/servers.sh
source "$here/servers.sh"

yin=${YIN:-$CARGO_TARGET_DIR/debug/yin}
# The checks compare what is served with what was uploaded.
export YIN_MEDIA_JOBS_MAX=0
clip=$here/../fixtures/clip1.mp4
work=$(mktemp -d)
# The clip with 20 MiB of filler in its last sample. Nodes send it in parts.
large=$work/large.mp4
server=
node=

# stop PID: ends one of our processes and waits for it.
stop() {
    if [ -n "$1" ] && kill "$1" 2>/dev/null; then wait "$1" || true; fi
}
trap 'stop "$node"; stop "$server"; rm -rf "$work"' EXIT

fail() {
    printf 'stores: %s: FAILED: %s\n' "$name" "$1" >&2
    tail -n 20 "$run"/*.log >&2
    exit 1
}

# within_60_s WHAT COMMAND...: repeats the command until it succeeds, for 60 s at most.
within_60_s() {
    local what=$1 end=$((SECONDS + 60))
    shift
    until "$@" >/dev/null 2>&1; do
        if [ "$SECONDS" -ge "$end" ]; then fail "timed out after 60 s waiting for $what"; fi
        sleep 0.2
    done
}

# field JSON PATH...: prints a field of a response.
field() {
    python3 -c 'import json, sys
value = json.loads(sys.argv[1])
for step in sys.argv[2:]:
    value = value[int(step) if step.isdigit() else step]
print(value)' "$@"
}

# s3 METHOD PATH [CURL'S ARGUMENTS]: sends a signed request to the server.
s3() {
    curl --silent --show-error --fail --aws-sigv4 aws:amz:us-east-1:s3 --user "$access_key:$secret_key" \
        --header "x-amz-content-sha256: UNSIGNED-PAYLOAD" --request "$1" "$YIN_S3_ENDPOINT$2" "${@:3}"
}

start_server() {
    "start_$name" "$tool" >>"$run/server.log" 2>&1 &
    server=$!
    # Any response will do.
    within_60_s "the server" curl --silent --output "$run/response" "$YIN_S3_ENDPOINT/"
}

start_node() {
    "$yin" serve --config "$run/yin.toml" >>"$run/node.log" 2>&1 &
    node=$!
    within_60_s "the node" curl --silent --fail "$url/readyz"
}

# publish TITLE FILE [CURL'S ARGUMENTS]
publish() {
    curl --silent --show-error --max-time 60 --form "token=$token" --form "title=$1" \
        --form "data=@$2;type=video/mp4" "${@:3}" "$url/douyin/publish/action/"
}

# newest FIELD: prints a field of the newest video in the feed.
newest() {
    field "$(curl --silent "$url/douyin/feed/")" video_list 0 "$1"
}

# plays FILE: the newest video has to be this file.
plays() {
    curl --silent --fail --output "$run/played" "$(newest play_url)" && cmp "$1" "$run/played"
}

# Prints the names of all videos and covers in the bucket.
objects() {
    s3 GET "/yin?list-type=2" | grep -o '<Key>[^<]*/[cv]/[^<]*' | sort
}

has_only() {
    [ "$(objects)" = "$1" ]
}

# Whether the node has half of an upload on its disk.
is_under_way() {
    [ "$(du --bytes --summarize "$YIN_DATA/spool" | cut -f 1)" -gt 10000000 ]
}

# part RANGE FIRST BYTES: the range of the video has to be these bytes.
part() {
    local status
    status=$(curl --silent --output "$run/part" --write-out '%{http_code}' --range "$1" "$play_url")
    [ "$status" = 206 ] || fail "the range $1 got status $status"
    if [ "$(stat --format=%s "$run/part")" != "$3" ] ||
        ! cmp --ignore-initial="$2:0" --bytes="$3" "$run/whole" "$run/part"; then
        fail "the range $1 has other bytes"
    fi
}

# Whether the planted file is older than orphan_age_s. Stores only know whole seconds.
is_old() {
    [ "$(date +%s)" -gt "$((planted + 1))" ]
}

is_gone() {
    [ "$(s3 GET "$1" --output "$run/response" --write-out '%{http_code}')" = 404 ]
}

try() {
    run=$work/$name data=$work/$name/buckets port=$("$YIN_ROOT/tests/scripts/free-port.py")
    mkdir -p "$data"
    local path=path_of_$name response before cluster orphan size
    export YIN_S3_ENDPOINT=http://127.0.0.1:$port${!path:-} YIN_S3_BUCKET=yin YIN_S3_PATH_STYLE=true
    export YIN_S3_ACCESS_KEY=$access_key YIN_S3_SECRET_KEY=$secret_key
    url=http://127.0.0.1:$("$YIN_ROOT/tests/scripts/free-port.py")
    export YIN_DATA=$run/node YIN_HTTP_LISTEN=${url#http://} YIN_CLUSTER_LISTEN=127.0.0.1:0
    # Without the media cache, every play reaches the server.
    printf '[storage]\nmedia_cache_bytes = 0\n[api.upload]\norphan_age_s = 1\nbucket_wait_ms = 40_000\n' >"$run/yin.toml"
    start_server
    s3 PUT /yin --output "$run/response"
    "$yin" init >"$run/token" 2>"$run/init.log"
    start_node

    response=$(curl --silent --request POST "$url/douyin/user/register/?username=anna&password=secret-1")
    token=$(field "$response" token)
    response=$(publish first "$clip")
    [ "$(field "$response" status_code)" = 0 ] || fail "a video was not taken: $response"
    play_url=$(newest play_url)
    curl --silent --fail --output "$run/whole" "$play_url" || fail "the video is not played"
    curl --silent --fail --output "$run/cover" "$(newest cover_url)" || fail "no cover"
    size=$(stat --format=%s "$run/whole")
    part 0-0 0 1
    part 5-99 5 95
    part 1000- 1000 $((size - 1000))
    part -7 $((size - 7)) 7
    part "0-$((size * 2))" 0 "$size"

    response=$(publish large "$large")
    [ "$(field "$response" status_code)" = 0 ] || fail "a large video was not taken: $response"
    plays "$large" || fail "a large video has other bytes"

    # Neither a rejected file, an interrupted one, nor a swept one may stay in the bucket.
    before=$(objects)
    response=$(publish refused "$here/run.sh")
    [ "$(field "$response" status_code)" != 0 ] || fail "a text was taken for a video"
    response=$(publish broken "$work/broken.mp4")
    [ "$(field "$response" status_code)" != 0 ] || fail "a broken video was taken"
    if publish interrupted "$large" --limit-rate 10M --max-time 1.5 2>/dev/null; then
        fail "an upload was not interrupted"
    fi
    within_60_s "refused files to leave the bucket" has_only "$before"
    cluster=$(field "$("$yin" status --output json || true)" cluster_id)
    orphan=/yin/$cluster/v/20200101/orphan.mp4
    # Without a type, curl calls the bytes a form, which S3Proxy rejects.
    s3 PUT "$orphan" --header "Content-Type: video/mp4" --data-binary "@$clip" --output "$run/response"
    planted=$(date +%s)
    within_60_s "the file's age" is_old
    # A node sweeps when it becomes the leader.
    stop "$node"
    start_node
    within_60_s "the sweep" is_gone "$orphan"
    curl --silent --fail --output "$run/again" "$play_url" || fail "the sweep deleted a video"

    # From half of it on, a busy machine has five seconds to notice.
    publish meanwhile "$large" --limit-rate 2M >"$run/published" &
    local upload=$!
    within_60_s "half of an upload" is_under_way
    stop "$server"
    curl --silent --fail --max-time 60 --output "$run/again" "$play_url" &
    local player=$!
    start_server
    if ! wait "$player" || ! cmp "$run/whole" "$run/again"; then
        fail "a restart of the server stopped a player"
    fi
    if ! wait "$upload" || [ "$(field "$(<"$run/published")" status_code)" != 0 ]; then
        fail "a restart of the server cost an upload: $(<"$run/published")"
    fi
    plays "$large" || fail "a restart of the server damaged an upload"
    "$yin" verify --blobs >"$run/verify" || fail "the bucket differs from the videos: $(<"$run/verify")"
    stop "$node"
    stop "$server"
    node='' server=''
    echo "stores: $name: video, cover, ranges, parts, refusal, sweep and restart are fine"
}

python3 - "$clip" >"$large" <<'END'
import struct, sys
clip, filler = bytearray(open(sys.argv[1], "rb").read()), 20 << 20
def word(at): return struct.unpack_from(">I", clip, at)[0]
def last_entry(counter): return counter + 4 * word(counter)
mdat = clip.index(b"mdat")
tracks = clip.index(b"trak"), clip.rindex(b"trak", 0, mdat)
last_track = max(tracks, key=lambda at: word(last_entry(clip.index(b"stco", at) + 8)))
for size in mdat - 4, last_entry(clip.index(b"stsz", last_track) + 12):
    struct.pack_into(">I", clip, size, word(size) + filler)
sys.stdout.buffer.write(clip + bytes(filler))
END
head --bytes=20000000 "$large" >"$work/broken.mp4"
if [ $# -gt 0 ]; then servers=("$@"); fi
for name in "${servers[@]}"; do
    tool=$("$here/install.sh" "$name")
    try
done
