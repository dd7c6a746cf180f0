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
download() {
    [ -e "$prefix/$2" ] || { curl -fsSL -o "$prefix/partial" "$hub/$1/resolve/main/$2" && mv "$prefix/partial" "$prefix/$2"; }
}

if [ ! -x "$prefix/bin/whisper-cli" ]; then
    command -v micromamba >/dev/null || skip "micromamba is missing"
    micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge whisper.cpp >&2
fi
[ -z "${YIN_VAD_MODEL:-}" ] || cp "$YIN_VAD_MODEL" "$prefix/ggml-silero-v6.2.0.bin"
download ggml-org/whisper-vad ggml-silero-v6.2.0.bin || skip "the VAD model is unavailable and YIN_VAD_MODEL is not set"
if ! download ggerganov/whisper.cpp ggml-tiny-q8_0.bin; then
    python3 -m venv "$prefix/venv"
    "$prefix/venv/bin/pip" install --quiet huggingface_hub numpy safetensors >&2
    "$prefix/venv/bin/python" "$(dirname "$0")/whisper-model.py" tiny "$prefix/partial" >&2
    "$prefix/bin/whisper-quantize" "$prefix/partial" "$prefix/ggml-tiny-q8_0.bin" q8_0 >/dev/null
fi
echo "$prefix"
