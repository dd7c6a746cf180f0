#!/usr/bin/env bash
# Writes a release's archive, yin-linux-ARCH.tar.gz, to the current directory. Its name has no version, so that one
# command fetches any release.
#
#   deploy/archive.sh YIN NOTICES ARCH    a release binary, the output of notices.sh, and amd64 or arm64
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
name=yin-linux-${3:?usage: deploy/archive.sh YIN NOTICES ARCH}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

install -D -m 0755 "$1" "$work/$name/yin"
install -m 0644 "$2" "$work/$name/THIRD-PARTY-NOTICES"
(
    cd "$root"
    cp --recursive --parents LICENSE README.md CHANGELOG.md \
        deploy/{install.sh,smoke-test.sh,yin.service,yin.sysusers,yin.toml} \
        deploy/import-videos.mjs api/web/{import,locales/en.json,vendor/d3-dsv.*} "$work/$name"
)
tar --create --gzip --owner=0 --group=0 --file "$name.tar.gz" --directory "$work" "$name"
