#!/usr/bin/env bash
# Fetches what tests/app needs from the npm registry, once for each lock file, and prints its folder.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

if ! node -e 'process.exit(parseInt(process.versions.node) < 18 ? 1 : 0)'; then
    echo "app-tools: the web app's checks need Node.js 18 or later: see https://nodejs.org" >&2
    exit 1
fi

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
