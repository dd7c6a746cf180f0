#!/usr/bin/env bash
# Installs conda-forge's current ffmpeg into the cache, and prints its path for YIN_CURRENT_FFMPEG. The long tests
# check that it gives the same results as the system's ffmpeg. Without micromamba, this prints nothing, and that test
# is skipped.
set -euo pipefail

prefix=${YIN_CACHE:?run \'source deploy/env.sh\' first}/current-ffmpeg
if [ ! -x "$prefix/bin/ffmpeg" ]; then
    if ! command -v micromamba >/dev/null; then
        echo "current-ffmpeg: micromamba is missing, so only the system's ffmpeg is tested" >&2
        exit 0
    fi
    micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge 'ffmpeg=*=gpl*' >&2
fi
echo "$prefix/bin/ffmpeg"
