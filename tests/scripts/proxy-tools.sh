#!/usr/bin/env bash
# Gets nginx, HAProxy and Caddy out of Debian's packages, once, and prints their folder. The packages themselves
# are not installed, since that would start each proxy as a service.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

tools=$YIN_CACHE/tools/proxies
if [ ! -e "$tools/done" ]; then
    if ! command -v apt-get >/dev/null; then
        echo "proxy-tools: no apt-get here, so only installed proxies are tested" >&2
        mkdir -p "$tools"
        echo "$tools"
        exit 0
    fi
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    cd "$work"
    if ! apt-get -q download nginx >&2; then
        as_root=()
        [ "$(id -u)" -eq 0 ] || as_root=(sudo)
        "${as_root[@]}" apt-get -o DPkg::Lock::Timeout=300 -q update >&2
    fi
    # Libraries of HAProxy that few systems have. Their names differ between releases.
    mapfile -t libraries < <(apt-cache depends --recurse --no-recommends --no-suggests --no-conflicts --no-breaks \
        --no-replaces --no-enhances haproxy | grep -E '^lib(lua|opentracing)[^:]*$' | sort -u)
    apt-get -q download nginx haproxy caddy "${libraries[@]}" >&2
    rm -rf "$tools"
    mkdir -p "$tools"
    for package in *.deb; do
        dpkg-deb -x "$package" "$tools"
    done
    touch "$tools/done"
fi
echo "$tools"
