#!/usr/bin/env bash
# Installs conda-forge's whisper.cpp and the model `tiny` into the cache, and prints that directory for YIN_WHISPER. If
# one of them is unavailable, this prints nothing, and the test of automatic captions is skipped.
#
# Without access to the converted models on the hub, set YIN_VAD_MODEL to a copy of ggml-silero-v6.2.0.bin.
set -euo pipefail

prefix=${YIN_CACHE:?run \'source deploy/env.sh\' first}/whisper
hub=${HF_ENDPOINT:-https://huggingface.co}
skip() {
    echo "whisper: $1, so automatic captions are not tested" >&2
    exit 0
}
# download REPOSITORY FILE SHA256
download() {
    [ ! -e "$prefix/$2" ] || return 0
    curl -fsSL -o "$prefix/partial" "$hub/$1/resolve/main/$2" || return
    sha256sum --check --quiet <<<"$3  $prefix/partial" >&2 || exit
    mv "$prefix/partial" "$prefix/$2"
}

if [ ! -x "$prefix/bin/whisper-cli" ]; then
    command -v micromamba >/dev/null || skip "micromamba is missing"
    micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge whisper.cpp >&2
fi
[ -z "${YIN_VAD_MODEL:-}" ] || cp "$YIN_VAD_MODEL" "$prefix/ggml-silero-v6.2.0.bin"
download ggml-org/whisper-vad ggml-silero-v6.2.0.bin 2aa269b785eeb53a82983a20501ddf7c1d9c48e33ab63a41391ac6c9f7fb6987 ||
    skip "the VAD model is unavailable and YIN_VAD_MODEL is not set"
if ! download ggerganov/whisper.cpp ggml-tiny-q8_0.bin c2085835d3f50733e2ff6e4b41ae8a2b8d8110461e18821b09a15c40c42d1cca; then
    python3 -m venv "$prefix/venv"
    "$prefix/venv/bin/pip" install --quiet huggingface_hub numpy safetensors >&2
    "$prefix/venv/bin/python" "$(dirname "$0")/whisper-model.py" "$prefix/partial" >&2
    "$prefix/bin/whisper-quantize" "$prefix/partial" "$prefix/ggml-tiny-q8_0.bin" q8_0 >/dev/null
fi
echo "$prefix"
