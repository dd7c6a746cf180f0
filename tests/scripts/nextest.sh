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
    local name=cargo-nextest-$version sum
    case $(uname -m) in
        x86_64) sum=e22f14ecaff5519dbfe521e8717d64e9989648bddc23eb1f71bb0053518a52e7 ;;
        aarch64) sum=592db3fa3d3ee62f109dc149554811eb8ecdc68e1514be5af79986b1560e2e0d ;;
        *) return 1 ;;
    esac
    mkdir -p "$tools/bin"
    curl --fail --silent --show-error --location --connect-timeout 5 --max-time 25 --output "$tools/archive" \
        "https://github.com/nextest-rs/nextest/releases/download/$name/$name-$(uname -m)-unknown-linux-gnu.tar.gz" &&
        sha256sum --check --quiet <<<"$sum  $tools/archive" &&
        tar -xzf "$tools/archive" -C "$tools/bin" && "$program" --version
}

if "$program" --version >/dev/null 2>&1 || { rm -rf "$tools" && from_conda_forge || from_release; } >&2; then
    echo "$program"
else
    command -v cargo-nextest
fi
