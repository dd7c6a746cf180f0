#!/usr/bin/env bash
# Prints the path of snac, an ActivityPub server. Unless it is installed, unpacks Debian 12's backport into the cache,
# without root. apt verifies the package.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

command -v snac && exit
tools=$YIN_CACHE/tools/snac
if [ ! -x "$tools/usr/bin/snac" ]; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    cd "$work"
    keys=/usr/share/keyrings/debian-archive-keyring.gpg
    echo "deb [signed-by=$keys] http://deb.debian.org/debian bookworm-backports main" >sources.list
    options=(-qq -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=-)
    options+=(-o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work")
    mkdir -p lists/partial "$tools"
    apt-get "${options[@]}" update >&2
    apt-get "${options[@]}" download snac2 >&2
    dpkg --extract snac2_*.deb "$tools"
fi
echo "$tools/usr/bin/snac"
