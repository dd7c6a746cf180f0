#!/usr/bin/env bash
# Installs the programs that test deploy/monitoring and traces into the cache, and prints their directory.
#
#   tests/scripts/monitoring-tools.sh [victoria-metrics] [otel-collector]
#
# prometheus and promtool are always provided: the installed ones, or those from Debian's package. The package itself is
# not installed, because that would start a server. The optional programs are compiled with Go.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

victoria=1.151.0
collector=0.165.0
# The parts of the collector with a stable interface have their own version.
collector_stable=1.71.0
tools=$YIN_CACHE/tools/monitoring-$victoria-$collector
go=$YIN_ROOT/tests/scripts/go.sh
mkdir -p "$tools"
# Concurrent tests wait for one installation.
exec 9>"$tools/lock"
flock 9
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

if [ -e "$tools/promtool" ]; then
    :
elif command -v prometheus >/dev/null && command -v promtool >/dev/null; then
    ln -sf "$(command -v prometheus)" "$(command -v promtool)" "$tools"
else
    if ! command -v apt-get >/dev/null; then
        echo "monitoring-tools: install Prometheus" >&2
        exit 1
    fi
    apt=(apt-get -q)
    if ! "${apt[@]}" download prometheus >&2; then
        # The package lists are old or missing. New ones in this folder need no root, so sudo never requests a
        # password while this script runs in the background.
        mkdir -p lists/partial cache
        apt+=(-o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache")
        "${apt[@]}" update >&2
        "${apt[@]}" download prometheus >&2
    fi
    dpkg-deb -x prometheus_*.deb .
    # Since Debian 13, it has a package of its own.
    if [ ! -e usr/bin/promtool ]; then
        "${apt[@]}" download promtool >&2
        dpkg-deb -x promtool_*.deb .
    fi
    install usr/bin/prometheus usr/bin/promtool "$tools"
fi
if [[ " $* " == *" victoria-metrics "* && ! -x $tools/victoria-metrics ]]; then
    echo "monitoring-tools: compiling VictoriaMetrics $victoria" >&2
    GOBIN=$tools "$go" install "github.com/VictoriaMetrics/VictoriaMetrics/app/victoria-metrics@v$victoria" >&2
fi
if [[ " $* " == *" otel-collector "* && ! -x $tools/otel-collector ]]; then
    echo "monitoring-tools: compiling the OpenTelemetry Collector $collector" >&2
    cat >builder.yaml <<YAML
dist: { name: otel-collector, output_path: "$work/collector" }
receivers: [{ gomod: "go.opentelemetry.io/collector/receiver/otlpreceiver v$collector" }]
exporters:
  - gomod: "github.com/open-telemetry/opentelemetry-collector-contrib/exporter/fileexporter v$collector"
providers:
  - gomod: "go.opentelemetry.io/collector/confmap/provider/envprovider v$collector_stable"
  - gomod: "go.opentelemetry.io/collector/confmap/provider/fileprovider v$collector_stable"
YAML
    "$go" run "go.opentelemetry.io/collector/cmd/builder@v$collector" --config builder.yaml --skip-compilation >&2
    (cd collector && "$go" build -o otel-collector . >&2)
    install collector/otel-collector "$tools"
fi
echo "$tools"
