#!/usr/bin/env bash
# Installs Pebble, the ACME test CA of Let's Encrypt, once, and prints its path. Needs Go.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

version=v2.10.3
tools=$YIN_CACHE/tools/pebble-$version
mkdir -p "$tools"
# Concurrent tests wait for one installation.
exec 9>"$tools/lock"
flock 9
if [ ! -e "$tools/done" ]; then
    GOBIN=$tools "$YIN_ROOT/tests/scripts/go.sh" install "github.com/letsencrypt/pebble/v2/cmd/pebble@$version" >&2
    touch "$tools/done"
fi
echo "$tools/pebble"
