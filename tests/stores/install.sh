#!/usr/bin/env bash
# Installs an S3 server of servers.sh into $YIN_CACHE/tools/stores, once, and prints its folder.
#
#   tests/stores/install.sh SERVER
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../deploy/env.sh
source "$here/../../deploy/env.sh"
# shellcheck source=SCRIPTDIR/servers.sh
source "$here/servers.sh"

name=${1:-}
if ! recipe=$(declare -f "install_$name"); then
    echo "stores: no server is called '$name'; choose from: ${servers[*]}" >&2
    exit 2
fi
# A changed recipe gets a new folder.
tool=$YIN_CACHE/tools/stores/$name-$(sha256sum <<<"$recipe" | head -c 8)
if [ ! -d "$tool" ]; then
    echo "stores: installing $name" >&2
    rm -rf "$tool.new"
    mkdir -p "$tool.new"
    "install_$name" "$tool.new" >&2
    mv "$tool.new" "$tool"
fi
echo "$tool"
