#!/usr/bin/env bash
# ffmpeg 9.0.2 (in pip's imageio-ffmpeg 0.8.2) ignores the output options `-color_trc` and `-color_primaries`
# without a warning if the input is tagged, but applies `-colorspace`. An HLG clip becomes a file with a BT.709
# matrix, BT.2020 primaries and the HLG transfer function.
#
# Expected: all three tags are BT.709, as with Debian 12's ffmpeg 5.1.9.
# Why it matters: recipes that tone-map with a lookup table and then set these options produce SDR pictures that
# are tagged as HDR. The `setparams` filter works.
#
# Seen on 2026-12-27. Needs Python 3 with pip.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m pip install --quiet --root-user-action ignore --target tools imageio-ffmpeg==0.8.2
ffmpeg=$(find tools/imageio_ffmpeg/binaries -name 'ffmpeg-*')

"$ffmpeg" -v error -f lavfi -i testsrc2=d=0.1:s=64x64 \
    -vf format=yuv420p,setparams=color_trc=arib-std-b67:color_primaries=bt2020:colorspace=bt2020nc hlg.mp4

# tags OPTIONS: encodes the clip, and prints any warnings and the tags of the result.
tags() {
    "$ffmpeg" -v warning -i hlg.mp4 "$@" -y out.mp4 2>&1
    "$ffmpeg" -i out.mp4 -vf showinfo -frames:v 1 -f null - 2>&1 | grep -o 'color_space:.*' | sort -u
}
found="options: $(tags -colorspace bt709 -color_primaries bt709 -color_trc bt709)
setparams: $(tags -vf setparams=colorspace=bt709:color_primaries=bt709:color_trc=bt709)
"
printf '%s' "$found"
if [ "$found" = "options: color_space:bt709 color_primaries:bt2020 color_trc:arib-std-b67
setparams: color_space:bt709 color_primaries:bt709 color_trc:bt709
" ]; then
    echo "as found"
else
    echo "this has changed" >&2
    exit 1
fi
