#!/usr/bin/env bash
# The `loudnorm` filter of ffmpeg 9.0.2 (in pip's imageio-ffmpeg 0.8.2) leaves a gap in the timestamps of a clip
# whose duration is not a multiple of 100 ms. The gap is 2.9 s before the end, and rounds the duration up.
#
# Expected: continuous timestamps and an unchanged duration, as with Debian 12's ffmpeg 5.1.9.
# Why it matters: the last three seconds of sound are late, and test clips of whole seconds do not show it.
#
# Seen on 2026-12-27. Needs Python 3 with pip.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m pip install --quiet --root-user-action ignore --target tools imageio-ffmpeg==0.8.2
ffmpeg=$(find tools/imageio_ffmpeg/binaries -name 'ffmpeg-*')

found=
for seconds in 5 5.03 5.09; do
    "$ffmpeg" -v error -f lavfi -i "sine=r=48000:d=$seconds" -y tone.wav
    # The filter's output has 192,000 samples per second. Columns 3 and 4 are a frame's time and duration.
    found+="$seconds s: $("$ffmpeg" -v error -i tone.wav -af loudnorm -f framecrc - | awk -F ', *' '
        /^#/ { next }
        $3 != end { printf "gap of %g ms at %g s, ", ($3 - end) / 192, end / 192000 }
        { end = $3 + $4 }
        END { printf "ends at %g s", end / 192000 }')
"
done
printf '%s' "$found"
if [ "$found" = "5 s: ends at 5 s
5.03 s: gap of 70 ms at 2.13 s, ends at 5.1 s
5.09 s: gap of 10 ms at 2.19 s, ends at 5.1 s
" ]; then
    echo "as found"
else
    echo "this has changed" >&2
    exit 1
fi
