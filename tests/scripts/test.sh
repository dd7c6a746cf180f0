#!/usr/bin/env bash
# Runs the tests of the workspace. The last two lines are the number of skipped tests and "N passed, N failed".
#
#   tests/scripts/test.sh [ARGUMENTS]                all tests; the arguments go to `cargo test`
#   tests/scripts/test.sh --in-process [ARGUMENTS]   for tests that start no node: does not build the programs or
#                                                    install tools
#
#   YIN_LONG=1       also runs the ignored tests (use `make test-long`, which provides their prerequisites)
#   YIN_SEED         overrides the seed (seed.sh)
#   YIN_FEATURES     cargo features, for example node/jemalloc
#   TEST_TIMEOUT     seconds for the tests, not counting the build; default 2400
#
# Fails if a test fails, if a test binary crashes or does not build, or on timeout. The output of the tests is also
# written to $CARGO_TARGET_DIR/test-log.txt.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"
cd "$YIN_ROOT"

limit=${TEST_TIMEOUT:-2400}
cargo_flags=(--workspace --locked)
features=(${YIN_FEATURES:+--features "$YIN_FEATURES"})
mkdir -p "$CARGO_TARGET_DIR"
log=$CARGO_TARGET_DIR/test-log.txt
: >"$log"
trap 'awk -v status="$?" -f tests/scripts/summary.awk "$log"' EXIT
source tests/scripts/seed.sh

# Installs the tools and builds the programs that tests start.
prepare_programs() {
    local monitoring=() rebuilt
    if [ -n "${YIN_LONG:-}" ]; then
        YIN_OLD=${YIN_OLD:-$(tests/scripts/old-yin.sh)}
        YIN_BEFORE_RENDITIONS=${YIN_BEFORE_RENDITIONS:-$(tests/scripts/old-yin.sh 3dda11e)}
        export YIN_OLD YIN_BEFORE_RENDITIONS
        monitoring=(victoria-metrics otel-collector)
    fi
    [ -n "${YIN_WITHOUT_CHROMIUM:-}" ] || tests/scripts/app-tools.sh >/dev/null
    [ -n "${YIN_WITHOUT_PROMETHEUS:-}" ] || tests/scripts/monitoring-tools.sh "${monitoring[@]}" >/dev/null
    # For `--test house`, see the Makefile's target `build`.
    cargo build "${cargo_flags[@]}" --bins --test house "${features[@]}"

    # `make demo` and the tests must share their compiled libraries.
    rebuilt=$(cargo build --locked -p node -p demo --bins "${features[@]}" --message-format=json | sed -n \
        '/"fresh":false/s/.*"reason":"compiler-artifact","package_id":"registry[^#]*#\([^"]*\)".*/\1/p')
    if [ -n "$rebuilt" ]; then
        echo "test: \`make demo\` recompiles these libraries, because the tests enable other features:" >&2
        echo "$rebuilt" >&2
        echo "test: enable the same features in deploy/demo/Cargo.toml" >&2
        exit 1
    fi
}

# Build first, so that the timeout applies only to the tests.
if [ "${1:-}" = --in-process ]; then
    shift
    cargo test "${cargo_flags[@]}" --no-run "${features[@]}" "$@"
else
    cargo test "${cargo_flags[@]}" --no-run "${features[@]}" "$@"
    prepare_programs
fi

# Tests that mount file systems or create network namespaces need root.
[ "$(id -u)" -eq 0 ] || export YIN_WITHOUT_ROOT=1

if [ -n "${YIN_LONG:-}" ]; then
    [[ " $* " == *" -- "* ]] || set -- "$@" --
    set -- "$@" --include-ignored
fi

began=$SECONDS
status=0
timeout --kill-after=30 "$limit" \
    cargo test "${cargo_flags[@]}" --no-fail-fast --color never "${features[@]}" "$@" 2>&1 | tee "$log" || status=$?
if [ "$status" -eq 124 ] || [ "$status" -eq 137 ]; then
    echo "test: timed out after $limit s (TEST_TIMEOUT); the preceding lines show which tests were running"
fi
echo "test: $((SECONDS - began)) s, YIN_SEED=$YIN_SEED"
exit "$status"
