#!/usr/bin/env bash
# Runs the media tests with conda-forge's builds of the ffmpeg versions in Debian 12 (5.1), Ubuntu 24.04 (6.1) and
# Debian 13 (7.1), and with its newest one. Each version also generates the inputs. Needs micromamba.
#
#   tests/scripts/ffmpeg-versions.sh [VERSION...]     for example 7.1, newest, or system for the one on PATH
#
# The builds stay in $YIN_CACHE/ffmpeg. Delete that directory to get a newer "newest".
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"
cd "$YIN_ROOT"

if ! command -v micromamba >/dev/null; then
    echo "SKIPPED ffmpeg-versions.sh: it needs micromamba"
    [ "${CI:-}" != true ]
    exit
fi

[ $# -gt 0 ] || set -- 5.1 6.1 7.1 newest
failed=()
for version; do
    prefix=$YIN_CACHE/ffmpeg/$version
    # The environment's other programs must not replace those of the system.
    links=$prefix/links
    if [ "$version" != system ] && [ ! -x "$links/ffprobe" ]; then
        micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge \
            "ffmpeg=${version#newest}*=gpl*"
        mkdir -p "$links"
        ln -sf ../bin/ffmpeg ../bin/ffprobe "$links"
    fi
    PATH=$links:$PATH ffmpeg -version | sed -n 1p
    PATH=$links:$PATH cargo test --workspace --locked --test media || failed+=("$version")
done
if [ ${#failed[@]} -gt 0 ]; then
    echo "ffmpeg-versions: the tests failed with ${failed[*]}" >&2
    exit 1
fi
echo "ffmpeg-versions: the tests passed with $*"
