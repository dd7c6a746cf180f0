#!/usr/bin/env bash
# Fetches what tests/app needs from the npm registry, once for each lock file, and prints its folder.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

"$YIN_ROOT/deploy/toolchains.sh" node

version=$(sha256sum "$YIN_ROOT/tests/app/package-lock.json" | cut -c 1-12)
tools=$YIN_CACHE/tools/app-$version
mkdir -p "$YIN_CACHE/tools"
# Concurrent tests wait for one installation.
exec 9>"$tools.lock"
flock 9
if [ ! -e "$tools/done" ]; then
    rm -rf "$tools"
    mkdir -p "$tools"
    cp "$YIN_ROOT"/tests/app/package*.json "$tools"
    (cd "$tools" && npm ci --no-audit --no-fund) >&2
    touch "$tools/done"
fi
echo "$tools"
