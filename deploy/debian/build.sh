#!/usr/bin/env bash
# Writes the Debian package to the repository's root, in place of earlier ones. `make deb` runs this. node/Cargo.toml
# lists its files. The first time, it compiles cargo-deb into $YIN_CACHE/tools.
#
#   deploy/debian/build.sh YIN    packs this release binary
set -euo pipefail

yin=$(realpath "${1:?usage: deploy/debian/build.sh YIN}")
source "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
cd "$YIN_ROOT"
deploy/install-deps.sh --deb

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export CARGO_TARGET_DIR=$work
version=3.8.0
tools=$YIN_CACHE/tools/cargo-deb-$version
[ -x "$tools/bin/cargo-deb" ] || cargo install --locked --debug --root "$tools" "cargo-deb@$version"

install -D "$yin" "$work/release/yin"
for shell in bash fish zsh; do "$yin" completion "$shell" >"$work/release/yin.$shell"; done
deploy/notices.sh >"$work/release/THIRD-PARTY-NOTICES"
# apt upgrades only to a higher version, and most commits keep yin's own.
revision=$(git --git-dir=.git log -1 --format=%ct 2>/dev/null || date +%s)
# A compiler from elsewhere may put its libgcc first, which belongs to no package.
LD_LIBRARY_PATH=/lib/$(dpkg-architecture --query DEB_HOST_MULTIARCH) \
    "$tools/bin/cargo-deb" --package yin --locked --no-build --no-strip --compress-system \
    --deb-revision "$revision" --output "$work/package/"
# cargo-deb only warns, and omits all libraries. apt would then install a program that cannot start.
if [[ $(dpkg-deb --field "$work"/package/yin_*.deb Depends) != *libc6* ]]; then
    echo "deb: $yin needs a library that no installed package provides; see the warning above" >&2
    exit 1
fi
rm -f yin_*.deb
mv "$work"/package/yin_*.deb .
ls -l yin_*.deb
