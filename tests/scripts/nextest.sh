#!/usr/bin/env bash
# Prints the path of a prebuilt cargo-nextest, and installs it into the cache if necessary. Gives up within a minute.
# It is never compiled, which would take longer than the tests.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

version=0.9.132
tools=$YIN_CACHE/tools/nextest-$version
program=$tools/bin/cargo-nextest

from_conda_forge() {
    command -v micromamba >/dev/null &&
        timeout 30 micromamba create --quiet --yes --prefix "$tools" --channel conda-forge "cargo-nextest=$version"
}

from_release() {
    local name=cargo-nextest-$version
    mkdir -p "$tools/bin"
    curl --fail --silent --show-error --location --connect-timeout 5 --max-time 25 --output "$tools/archive" \
        "https://github.com/nextest-rs/nextest/releases/download/$name/$name-$(uname -m)-unknown-linux-gnu.tar.gz" &&
        tar -xzf "$tools/archive" -C "$tools/bin" && "$program" --version
}

if "$program" --version >/dev/null 2>&1 || { rm -rf "$tools" && from_conda_forge || from_release; } >&2; then
    echo "$program"
else
    command -v cargo-nextest
fi
