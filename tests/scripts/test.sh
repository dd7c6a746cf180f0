#!/usr/bin/env bash
# Runs every test of the workspace and ends with one line for all of them:
#
#   N passed, N failed
#
# YIN_FEATURES can name cargo features, for example node/jemalloc.
#
# Exits non-zero if a test failed, a test binary crashed or did not build, or the time ended
# (TEST_TIMEOUT in seconds, counted after the build). Arguments go to `cargo test`. The last line is
# also written to $CARGO_TARGET_DIR/test-summary.txt.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"
cd "$YIN_ROOT"

limit=${TEST_TIMEOUT:-2400}
mkdir -p "$CARGO_TARGET_DIR"
log=$CARGO_TARGET_DIR/test-log.txt
summary=$CARGO_TARGET_DIR/test-summary.txt
rm -f "$summary"

# Only the long run upgrades nodes of an older build, because that build must be compiled.
if [ -n "${YIN_LONG:-}" ]; then
    YIN_OLD=$(tests/scripts/old-yin.sh)
    export YIN_OLD
fi

# Fetch and compile first, so that the time limit is only for the tests.
[ -n "${YIN_WITHOUT_CHROMIUM:-}" ] || tests/scripts/app-tools.sh >/dev/null
[ -n "${YIN_WITHOUT_PROMETHEUS:-}" ] || monitoring=$(tests/scripts/monitoring-tools.sh)
features=(${YIN_FEATURES:+--features "$YIN_FEATURES"})
cargo test --workspace --locked --no-run "${features[@]}" "$@"
# Some tests run the built binaries themselves. (Why `--test house`: see the Makefile's build.)
cargo build --workspace --locked --bins --test house "${features[@]}"

# `make demo` and the tests must use the same compiled libraries.
again=$(cargo build --locked -p node -p demo --bins "${features[@]}" --message-format=json | sed -n \
    '/"fresh":false/s/.*"reason":"compiler-artifact","package_id":"registry[^#]*#\([^"]*\)".*/\1/p')
if [ -n "$again" ]; then
    echo "test: \`make demo\` compiles these again, since the tests need other features of them:" >&2
    echo "$again" >&2
    echo "test: give them the same features in deploy/demo/Cargo.toml (see there)" >&2
    exit 1
fi

# Power cuts and full disks need their own mounts.
if [ "$(id -u)" -ne 0 ] && [ -z "${YIN_WITHOUT_ROOT:-}" ]; then
    export YIN_WITHOUT_ROOT=1
    echo "test: not root: the tests that mount file systems (power cut, full disk) are left out"
fi

began=$SECONDS
status=0
timeout --kill-after=30 "$limit" \
    cargo test --workspace --locked --no-fail-fast --color never "${features[@]}" "$@" 2>&1 | tee "$log" || status=$?
if [ "$status" -eq 124 ] || [ "$status" -eq 137 ]; then
    echo "test: not done after ${limit} s (TEST_TIMEOUT); the last lines above say where it hung"
fi
echo "test: $((SECONDS - began)) s"
if [ -n "${YIN_WITHOUT_ROOT:-}" ]; then
    echo "test: left out: power cut, full disk (they need root)"
fi
if [ -n "${YIN_WITHOUT_CHROMIUM:-}" ]; then
    echo "test: left out: the web app in a browser (it needs Chromium and Node.js)"
fi
if [ -n "${YIN_WITHOUT_PROMETHEUS:-}" ]; then
    echo "test: left out: dashboards, alerts and a collector on a live cluster (they need Prometheus)"
else
    [ -x "$monitoring/victoria-metrics" ] ||
        echo "test: left out: dashboards and alerts with VictoriaMetrics (Go must be able to compile it)"
    [ -x "$monitoring/otel-collector" ] ||
        echo "test: left out: traces in the OpenTelemetry Collector (Go must be able to compile it)"
fi
if [ -n "${YIN_WITHOUT_FFMPEG:-}" ]; then
    echo "test: left out: videos as many writers make them (they need ffmpeg)"
fi

awk -v status="$status" -f tests/scripts/sum-tests.awk "$log" | tee "$summary"
exit "$status"
