#!/usr/bin/env bash
# Checks the Dockerfile, compose file, workflows, alerts, systemd unit and chart. Works offline once its tools are in
# $YIN_CACHE/tools. Each linter must first reject a broken copy, so that a linter that accepts everything is noticed.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"
cd "$YIN_ROOT"

tools=$(tests/scripts/python-tools.sh)
broken=$(mktemp -d)
trap 'rm -rf "$broken"' EXIT

# must_reject NAME COMMAND...: the command must fail.
must_reject() {
    local name=$1
    shift
    if "$@" >"$broken/output" 2>&1; then
        echo "check: $name accepted a broken file, so its result cannot be trusted:" >&2
        cat "$broken/output" >&2
        exit 1
    fi
}

echo "check: install-deps.sh where nothing can be installed"
mkdir "$broken/bin"
for program in bash c++ cargo curl git id make python3; do ln -s "$(command -v "$program")" "$broken/bin"; done
warnings=$(PATH=$broken/bin deploy/install-deps.sh --tests 2>&1)
grep 'warning: oathtool .* is skipped' <<<"$warnings"
grep 'Node.js .* is needed, but PATH has no working node' <<<"$warnings"
must_reject "install-deps.sh --ci" env PATH="$broken/bin" deploy/install-deps.sh --ci
printf '#!/bin/sh\necho v18.20.4\n' >"$broken/bin/node"
chmod +x "$broken/bin/node"
must_reject "install-deps.sh --check" env PATH="$broken/bin" deploy/install-deps.sh --check
grep 'Node.js .* is needed, but PATH has 18.20' "$broken/output"

echo "check: hadolint deploy/Dockerfile"
sed 's/^FROM debian.*/FROM debian:latest/; s/ --no-install-recommends//' deploy/Dockerfile \
    >"$broken/Dockerfile"
# The versions of Debian's packages come with the base image's tag, so ignore DL3008.
hadolint=("$tools/hadolint" --no-color --ignore DL3008)
must_reject hadolint "${hadolint[@]}" "$broken/Dockerfile"
"${hadolint[@]}" deploy/Dockerfile

echo "check: compose schema"
sed 's/^    depends_on:/    depend_on:/' deploy/compose.yaml >"$broken/compose.yaml"
compose=("$tools/check-jsonschema" --builtin-schema vendor.compose-spec)
must_reject "compose schema" "${compose[@]}" "$broken/compose.yaml"
"${compose[@]}" deploy/compose.yaml

echo "check: workflow schema"
sed 's/runs-on:/runs-at:/' .github/workflows/ci.yml >"$broken/ci.yml"
workflow=("$tools/check-jsonschema" --builtin-schema vendor.github-workflows)
must_reject "workflow schema" "${workflow[@]}" "$broken/ci.yml"
"${workflow[@]}" .github/workflows/*.yml
"$tools/check-jsonschema" --builtin-schema vendor.github-actions .github/actions/*/action.yml

echo "check: unit tests of the alerts"
promtool=$(tests/scripts/monitoring-tools.sh)/promtool
mkdir "$broken/alerts"
cp deploy/monitoring/alerts-test.yaml "$broken/alerts"
sed 's/yin_ready == 0/yin_ready == 2/' deploy/monitoring/alerts.yaml >"$broken/alerts/alerts.yaml"
must_reject "promtool test rules" "$promtool" test rules "$broken/alerts/alerts-test.yaml"
"$promtool" test rules deploy/monitoring/alerts-test.yaml

echo "check: log collector configuration"
deploy/logs/test.sh

# systemd requires the program of ExecStart to exist, so substitute one. Its warnings count as errors.
echo "check: systemd unit"
mkdir "$broken/unit" "$broken/bad"
sed 's|/usr/bin/yin|/bin/true|' deploy/yin.service >"$broken/unit/yin.service"
sed 's/^RestrictRealtime=.*/RestrictRealtimes=yes/' "$broken/unit/yin.service" \
    >"$broken/bad/yin.service"
verify() {
    local output
    output=$(systemd-analyze verify --man=no "$1" 2>&1 | grep -F yin.service) || return 0
    echo "$output"
    return 1
}
must_reject "systemd-analyze verify" verify "$broken/bad/yin.service"
verify "$broken/unit/yin.service"
# Exposure from 0 (none) to 100. Backups need other directories, and HTTPS needs a capability.
grep -vE '^(CapabilityBoundingSet|SystemCallFilter|Restrict|Private|Protect)' \
    "$broken/unit/yin.service" >"$broken/bad/yin.service"
exposure() {
    systemd-analyze security --offline=yes --no-pager --threshold=35 "$1" >"$broken/security"
}
must_reject "systemd-analyze security" exposure "$broken/bad/yin.service"
exposure "$broken/unit/yin.service"
tail -n 1 "$broken/security"

echo "check: Helm chart"
tests/scripts/chart-check.sh
echo "check: passed"
