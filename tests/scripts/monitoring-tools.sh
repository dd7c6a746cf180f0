#!/usr/bin/env bash
# Gets the programs that test deploy/monitoring and traces, once, and prints their folder:
#
#   prometheus, promtool   the installed ones, or those of Debian's package. The package itself is not installed,
#                          since that would start a server
#   victoria-metrics       compiled by Go
#   otel-collector         the OpenTelemetry Collector, compiled by Go with the parts that a test needs
#
# What Go cannot compile is left out, and tests/scripts/test.sh says so.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

victoria=1.151.0
collector=0.165.0
# The parts of the collector whose interface is stable have another number.
collector_stable=1.71.0
tools=$YIN_CACHE/tools/monitoring-$victoria-$collector
go=$YIN_ROOT/tests/scripts/go.sh
mkdir -p "$tools"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

if [ -e "$tools/promtool" ]; then
    :
elif command -v prometheus >/dev/null && command -v promtool >/dev/null; then
    ln -sf "$(command -v prometheus)" "$(command -v promtool)" "$tools"
else
    if ! command -v apt-get >/dev/null; then
        echo "monitoring-tools: install Prometheus, or set YIN_WITHOUT_PROMETHEUS=1 to leave out its tests" >&2
        exit 1
    fi
    if ! apt-get -q download prometheus >&2; then
        # The package lists are old or missing. New ones in this folder need no root, so sudo never asks for a
        # password while this script runs in the background.
        mkdir -p lists/partial cache
        apt=(apt-get -q -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache")
        "${apt[@]}" update >&2
        "${apt[@]}" download prometheus >&2
    fi
    dpkg-deb -x prometheus_*.deb .
    install usr/bin/prometheus usr/bin/promtool "$tools"
fi
if [ ! -x "$tools/victoria-metrics" ] && command -v go >/dev/null; then
    echo "monitoring-tools: compiling VictoriaMetrics $victoria, once" >&2
    if ! GOBIN=$tools "$go" install \
        "github.com/VictoriaMetrics/VictoriaMetrics/app/victoria-metrics@v$victoria" >&2; then
        echo "monitoring-tools: VictoriaMetrics can't be compiled here, so only Prometheus is used" >&2
    fi
fi
if [ ! -x "$tools/otel-collector" ] && command -v go >/dev/null; then
    echo "monitoring-tools: compiling the OpenTelemetry Collector $collector, once" >&2
    cat >builder.yaml <<YAML
dist: { name: otel-collector, output_path: "$work/collector" }
receivers: [{ gomod: "go.opentelemetry.io/collector/receiver/otlpreceiver v$collector" }]
exporters:
  - gomod: "github.com/open-telemetry/opentelemetry-collector-contrib/exporter/fileexporter v$collector"
providers:
  - gomod: "go.opentelemetry.io/collector/confmap/provider/envprovider v$collector_stable"
  - gomod: "go.opentelemetry.io/collector/confmap/provider/fileprovider v$collector_stable"
YAML
    if "$go" run "go.opentelemetry.io/collector/cmd/builder@v$collector" --config builder.yaml --skip-compilation >&2 &&
        (cd collector && "$go" build -o otel-collector . >&2); then
        install collector/otel-collector "$tools"
    else
        echo "monitoring-tools: the OpenTelemetry Collector can't be compiled here, so its test is left out" >&2
    fi
fi
echo "$tools"
