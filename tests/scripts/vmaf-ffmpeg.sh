#!/usr/bin/env bash
# Prints the path of an ffmpeg with libvmaf, which Debian's and conda-forge's builds lack. Only benchmarks use it.
set -euo pipefail

folder=${YIN_CACHE:?run \'source deploy/env.sh\' first}/tools/imageio-ffmpeg-0.8.2
[ -d "$folder" ] || python3 -m pip install --quiet --no-deps --target "$folder" imageio-ffmpeg==0.8.2 >&2
echo "$folder"/imageio_ffmpeg/binaries/ffmpeg-*
