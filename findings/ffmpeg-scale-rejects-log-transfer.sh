#!/usr/bin/env bash
# ffmpeg 9.0.2 (conda-forge) cannot resize a video whose transfer is tagged as logarithmic (`log100`, code 9 of
# ITU-T H.273). 7.1.1 can.
#
# Expected: resizing does not depend on the transfer, since input and output have the same one.
# Seen: `swscaler: Unsupported input (Operation not supported): ... trc:log100`, and no frame.
# Why it matters: after an upgrade of ffmpeg, such uploads get neither a cover nor a smaller size.
# `setparams=color_trc=bt709` before `scale` avoids it.
#
# Seen on 2026-12-31. Needs micromamba.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
for version in 7.1.1 9.0.2; do
    micromamba create --yes --quiet --prefix "$work/$version" --channel conda-forge "ffmpeg=$version=gpl*" >&2
done
7.1.1/bin/ffmpeg -v error -f lavfi -i testsrc2=128x128:r=5:d=1 -vf setparams=color_trc=log100 -c:v libx264 log.mp4

# frames VERSION FILTERS
frames() { "$1/bin/ffmpeg" -v quiet -i log.mp4 -vf "$2" -f framemd5 - | grep -vc '^#' || true; }
found="7.1.1: $(frames 7.1.1 scale=64:64), 9.0.2: $(frames 9.0.2 scale=64:64)"
found+=", retagged: $(frames 9.0.2 setparams=color_trc=bt709,scale=64:64)"
echo "resized frames of 5 with $found"
if [ "$found" != "7.1.1: 5, 9.0.2: 0, retagged: 5" ]; then
    echo "this has changed" >&2
    exit 1
fi
