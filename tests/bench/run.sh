#!/usr/bin/env bash
# Builds and runs one benchmark, for `make bench NAME=…`. make passes the options as environment variables, and
# SECONDS, which bash reserves, as DURATION.
set -euo pipefail

list() {
    cat <<'END'
make bench NAME=… [OPTION=VALUE …]; see docs/guides/benchmarks.md

  suite         the default: requests against etcd, MariaDB and Redis; without ONLY, also the next two
                  ONLY=like,feed ROUNDS= SECONDS= SCALE= NODES= CONNECTIONS= DEPTH= LASTING= RATES=
                  BEFORE=COMMIT MEMORY_BYTES= MIXED_OBJECTS= DEPTH_WARM_UP= ETCD=PATH
  delivery      video delivery against nginx's cache
                  ROUNDS= SECONDS=
  discovery     the "for you" feed, search and views with 100,000 videos
  chat          a message to 32 members and an inbox of 20 groups, against those of two users
                  ROUNDS= SECONDS=
  routes        CPU time and bytes of every route and command, on a small site and on one 100 times as large
                  USERS=200 FACTOR=100 SEED= ROUNDS=5 STEPS=FILE BEFORE=COMMIT BEFORE_FILL=PATH
  feed          the quality of the ranking, on a log of impressions or with simulated viewers
                  LOG=FILE.tsv[.xz] SET="NAME=VALUE …"
  transcode     CPU time and bytes of renditions against the previous release
                  CLIPS="FILE …" ONLY=cpu,bytes,popular BINARY= BEFORE_BINARY=
  ready         the time until an upload is ready, and its cost to others, against the previous release
                  CLIPS="FILE …" ONLY=uploads,kinds,queue,feed,short,long ROUNDS=1 BINARY= BEFORE_BINARY=
  playback      playback on slow and lossy links against the previous release; needs root
                  ONLY=transfer,0.8,2,10,lossy,first,memory TRACES="FILE:RTT_MS …" VISITS= SEED= KEEP=1 BINARY=
                  VIEWERS=phone,desktop CLIPS="FILE …"
  crowd         the picture while a crowd fills the viewer's node, against the previous release; needs root
                  ONLY=joins,none,arrives,opens,slow VISITS=3 KEEP=1 BINARY= BEFORE_BINARY=
  audience      the cost of a viewer-minute, of idle tabs and of stored views, against 0.12.0
                  ONLY=viewers,tabs,views VIEWERS=200 SECONDS=60 TABS=8000 TABS_AGAIN=3000 VIDEOS=25000
                  VIEWS=20000000 BEFORE_FILL=PATH
  availability  outages under faults against 0.12.0 and etcd; needs root and strace
                  ONLY="FAULT …" ROUNDS= BINARY= ETCD=PATH
  soak          whether memory, threads and open files stop growing under mixed load
                  MINUTES=60 BINARY=
END
}

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"
cd "$YIN_ROOT"
dir=${DATA:-data}/bench
release=$CARGO_TARGET_DIR/release
flags=()

# pass VARIABLE...: adds `--variable VALUE` to the flags, for each one that is set.
pass() {
    local variable flag
    for variable in "$@"; do
        flag=${variable//_/-}
        if [ -n "${!variable:-}" ]; then flags+=("--${flag,,}" "${!variable}"); fi
    done
}

# pass_words TEXT: adds each word to the flags, and expands file patterns.
pass_words() {
    local word
    for word in $1; do flags+=("${word/#\~\//$HOME/}"); done
}

# pass_yin PROFILE TARGET...: adds BINARY to the flags, or else the binary that these targets build.
pass_yin() {
    if [ -z "${BINARY:-}" ]; then build "${@:2}"; fi
    flags+=(--yin "${BINARY:-$CARGO_TARGET_DIR/$1/yin}")
}

# pass_before [COMMIT]: adds BEFORE_BINARY to the flags, or else an older build, by default that of old-yin.sh.
pass_before() {
    local before
    before=${BEFORE_BINARY:-$(tests/scripts/old-yin.sh "$@")}
    flags+=(--before "$before")
}

build() {
    make --no-print-directory "$@"
}

# bench COMMAND [FLAG...]: runs the program `bench`.
bench() {
    build release-tools
    "$release/bench" "$@" --yin "$release/yin" --dir "$dir" "${flags[@]}"
}

# media COMMAND...: runs a benchmark in JavaScript. For those of ffmpeg and a browser, the development build is enough.
media() {
    YIN_APP_TOOLS=$(tests/scripts/app-tools.sh)
    export YIN_APP_TOOLS
    exec "$@" --dir "$dir" "${flags[@]}"
}

case ${1:-suite} in
suite)
    pass ONLY ROUNDS SCALE NODES CONNECTIONS DEPTH LASTING RATES MEMORY_BYTES MIXED_OBJECTS DEPTH_WARM_UP
    if [ -n "${BEFORE:-}" ]; then pass_before "$BEFORE"; fi
    bench run ${DURATION:+--seconds "$DURATION"}
    if [ -z "${ONLY:-}" ]; then
        tests/bench/run.sh delivery
        tests/bench/run.sh discovery
    fi
    ;;
delivery)
    nginx=$(command -v nginx) || nginx=$(tests/scripts/proxy-tools.sh)/usr/sbin/nginx
    pass ROUNDS
    bench delivery --nginx "$nginx" ${DURATION:+--seconds "$DURATION"}
    ;;
discovery)
    bench discovery
    ;;
chat)
    pass ROUNDS
    bench chat ${DURATION:+--seconds "$DURATION"}
    ;;
routes)
    pass USERS FACTOR SEED ROUNDS STEPS BEFORE_FILL
    if [ -n "${BEFORE:-}" ]; then pass_before "$BEFORE"; fi
    bench routes
    ;;
feed)
    build release-rocksdb
    export YIN_ROCKSDB=static
    source deploy/env.sh
    pass_words "${SET:-}"
    replay=(cargo run --release --locked -p micro --bin replay --)
    if [ -n "${LOG:-}" ]; then
        xz -dcf "$LOG" | "${replay[@]}" "${flags[@]}"
    else
        "${replay[@]}" --simulate "${flags[@]}"
    fi
    ;;
transcode)
    pass_yin debug test-deps build
    pass_before
    pass ONLY
    pass_words "${CLIPS:-}"
    vmaf=$(tests/scripts/vmaf-ffmpeg.sh)
    media node tests/bench/media/transcode.mjs --vmaf "$vmaf"
    ;;
ready)
    pass_yin release release
    pass_before
    pass ONLY ROUNDS
    pass_words "${CLIPS:-}"
    media node tests/bench/media/ready.mjs
    ;;
playback)
    pass_yin debug test-deps build
    pass_before
    pass ONLY VIEWERS CLIPS VISITS SEED
    pass_words "${TRACES:-}"
    browser=$(tests/scripts/chromium.sh)
    media unshare --net node tests/bench/media/playback.mjs --browser "$browser" ${KEEP:+--keep}
    ;;
crowd)
    pass_yin debug test-deps build
    pass_before
    pass ONLY VISITS
    browser=$(tests/scripts/chromium.sh)
    media unshare --net node tests/bench/media/crowd.mjs --browser "$browser" ${KEEP:+--keep}
    ;;
audience)
    build test-deps release-tools
    pass_before ea06af3f
    pass ONLY VIEWERS TABS TABS_AGAIN VIDEOS VIEWS BEFORE_FILL
    pass_words "${DURATION:+--seconds $DURATION}"
    media node tests/bench/media/audience.mjs --yin "$release/yin" --fill "$release/fill"
    ;;
availability)
    pass_yin release release
    pass_before ea06af3f
    pass ROUNDS ETCD
    pass_words "${ONLY:+--only $ONLY}"
    exec unshare --net tests/bench/availability.py "${flags[@]}"
    ;;
soak)
    pass_yin release release
    pass MINUTES
    exec tests/bench/soak.py "${flags[@]}"
    ;;
list)
    list
    ;;
*)
    echo "there is no benchmark named $1" >&2
    list >&2
    exit 2
    ;;
esac
