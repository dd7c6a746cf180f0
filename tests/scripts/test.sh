#!/usr/bin/env bash
# Runs the tests with cargo-nextest, or with `cargo test` where that cannot be installed. The last two lines are the
# number of skipped tests and "N passed, N failed".
#
#   tests/scripts/test.sh [ARGUMENTS]                all tests, or those that arguments of `cargo test` select
#   tests/scripts/test.sh --quick [ARGUMENTS]        without tests named `slow_…`, and packages with `slow-tests`
#   tests/scripts/test.sh --in-process [ARGUMENTS]   like --quick, for tests that start no node: builds no programs
#
#   YIN_LONG=1       also runs the ignored tests (use `make test-long`, which provides their prerequisites)
#   YIN_SEED         overrides the seed (seed.sh)
#   YIN_CHROMIUM     the path of Chromium or Chrome (chromium.sh)
#   YIN_FEATURES     cargo features, for example yin/jemalloc
#   TEST_TIMEOUT     seconds for all tests, not counting the build; default 3600
#
# Fails if a test fails, if a test binary crashes or does not build, or on timeout. The output, with the time of each
# test, is also written to $CARGO_TARGET_DIR/test-log.txt.
#
# With cargo-nextest, a quick run also names each test that needs more than 2 CPU seconds, unless its name begins with
# `story_`. The CPU time of every test is in $CARGO_TARGET_DIR/test-cpu.txt.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"
cd "$YIN_ROOT"

mkdir -p "$CARGO_TARGET_DIR"
log=$CARGO_TARGET_DIR/test-log.txt
cpu_log=$CARGO_TARGET_DIR/test-cpu.txt
: >"$log"
: >"$cpu_log"
trap 'awk -v status="$?" -f tests/scripts/summary.awk "$log"' EXIT
source tests/scripts/seed.sh

limit=${TEST_TIMEOUT:-3600}
features=(${YIN_FEATURES:+--features "$YIN_FEATURES"})
cargo_flags=(--workspace --locked "${features[@]}")
test_flags=()
mode=all
if [[ ${1:-} =~ ^--(quick|in-process)$ ]]; then
    mode=${BASH_REMATCH[1]}
    shift
    while read -r name; do
        cargo_flags+=(--exclude "$name")
    done < <(cargo metadata --no-deps --format-version 1 | python3 -c 'import json, sys
for package in json.load(sys.stdin)["packages"]:
    if (package["metadata"] or {}).get("slow-tests"): print(package["name"])')
fi
[[ " $* " == *" -- "* ]] || set -- "$@" --

# Builds the programs that tests start.
build_programs() {
    local rebuilt
    # For `--test tidy`, see the Makefile's target `build`.
    cargo build "${cargo_flags[@]}" --bins --test tidy

    # `make demo` and the tests must share their compiled libraries.
    rebuilt=$(cargo build --locked -p yin -p demo --bins "${features[@]}" --message-format=json | sed -n \
        '/"fresh":false/s/.*"reason":"compiler-artifact","package_id":"registry[^#]*#\([^"]*\)".*/\1/p')
    if [ -n "$rebuilt" ]; then
        echo "test: \`make demo\` recompiles these libraries, because the tests enable other features:" >&2
        echo "$rebuilt" >&2
        echo "test: enable the same features in deploy/demo/Cargo.toml" >&2
        exit 1
    fi
}

# Prints what differs between machines, to help explain a failure.
describe_machine() {
    local command
    echo "test: $(nproc) cores, load average $(cut -d ' ' -f 1-3 /proc/loadavg), $(uname -sr), user $(id -u)"
    for command in "rustc --version" "ffmpeg -version" "${YIN_CHROMIUM:-chromium} --version" "node --version"; do
        echo "test: $command: $($command 2>/dev/null | sed -n 1p || echo "not installed")"
    done
}

# This is no failure, because CPU time depends on the machine.
name_expensive_tests() {
    awk '$1 + $2 > 2 && $4 !~ /(^|::)(slow|story)_[^:]*$/ {
        printf "test: %s %s took %.1f CPU seconds: make it cheaper, or name it slow_…\n", $3, $4, $1 + $2
    }' "$cpu_log"
}

# Most tests wait, so 2.5 run per core, but only one per 768 MiB of the machine's or the container's memory.
memory=$(($(getconf _PHYS_PAGES) * $(getconf PAGESIZE)))
container_memory=$(grep -sx '[0-9]*' /sys/fs/cgroup/memory.max || echo "$memory")
by_memory=$(((container_memory < memory ? container_memory : memory) / (768 << 20)))
threads=$(($(nproc) * 5 / 2))
[ "$threads" -le "$by_memory" ] || threads=$((by_memory > 0 ? by_memory : 1))
if [ -n "${YIN_LONG:-}" ]; then
    YIN_OLD=${YIN_OLD:-$(tests/scripts/old-yin.sh)}
    YIN_OLDER=${YIN_OLDER:-$(tests/scripts/old-yin.sh a1bf339d)}
    export YIN_OLD YIN_OLDER NEXTEST_PROFILE=long
    tests/scripts/monitoring-tools.sh victoria-metrics otel-collector >/dev/null
    test_flags+=(--include-ignored)
    threads=1
fi
if nextest=$(tests/scripts/nextest.sh); then
    runner=("$nextest" nextest run --test-threads "${NEXTEST_TEST_THREADS:-$threads}")
    runner+=(--config "target.'cfg(unix)'.runner = ['$YIN_ROOT/tests/scripts/cpu-time.sh']")
else
    echo "test: cargo-nextest could not be installed; using \`cargo test\`, which is slower"
    runner=(cargo test --no-fail-fast)
    export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$threads}
    # Like cargo-nextest, omit the doctests. There are none, and rustdoc would read every library twice to find that.
    [[ " $* " =~ \ --(lib|bins?|tests?)[\ =] ]] || set -- --tests "$@"
fi

# Build first, so that the timeout applies only to the tests.
cargo test "${cargo_flags[@]}" --no-run "$@"
if [ "$mode" != in-process ]; then
    build_programs
    # Otherwise each browser test would search for it.
    if chromium=$(tests/scripts/chromium.sh); then export YIN_CHROMIUM=$chromium; fi
fi

began=$SECONDS
slow='(^|::)slow_[^:]*$'
if [ "$mode" != all ] && [ -n "$nextest" ]; then
    runner+=(--filterset "not test(/$slow/)")
elif [ "$mode" != all ]; then
    while read -r name; do
        test_flags+=(--skip "$name")
    done < <(cargo test --quiet "${cargo_flags[@]}" "$@" --list | sed -n 's/: test$//p' | grep -E "$slow")
fi

# Nodes run background transcodes at nice 19. Beside tests at nice 0, those would get a seventieth of a test's CPU
# time, and might time out; this way they get a third. The quick tier waits for no such transcode, and must get its share
# of a busy machine. The long tier runs one test at a time, and measures priorities.
[ -n "${YIN_LONG:-}" ] || [ "$mode" != all ] || runner=(nice -n 14 "${runner[@]}")

status=0
# With --foreground, Ctrl-C reaches the runner.
YIN_PREBUILT=1 YIN_SKIP_LOG=$log YIN_CPU_LOG=$cpu_log timeout --foreground --kill-after=30 "$limit" \
    "${runner[@]}" "${cargo_flags[@]}" --color never "$@" "${test_flags[@]}" 2>&1 </dev/null |
    tee --append --ignore-interrupts "$log" || status=$?
if [ "$status" -eq 124 ] || [ "$status" -eq 137 ]; then
    echo "test: timed out after $limit s (TEST_TIMEOUT); the preceding lines show which tests were running"
fi
[ "$status" -eq 0 ] || describe_machine
[ "$mode" = all ] || name_expensive_tests
echo "test: $((SECONDS - began)) s, YIN_SEED=$YIN_SEED"
[ "$mode" != quick ] || echo "test: \`make test ALL=1\` also runs the slow tests"
exit "$status"
