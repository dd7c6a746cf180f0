#!/usr/bin/env python3
"""Converts OpenAI's Whisper model `tiny` on the Hugging Face hub to whisper.cpp's format.

Usage: whisper-model.py OUTPUT. It is for tests on machines whose mirror of the
hub lacks the converted models. Needs huggingface_hub, numpy and safetensors.
"""
import hashlib
import json
import re
import struct
import sys
from pathlib import Path

import numpy as np
from huggingface_hub import snapshot_download
from safetensors.numpy import load_file

RENAMED = [
    (r"^model\.", ""), (r"\.layers\.", ".blocks."), ("self_attn_layer_norm", "attn_ln"),
    ("encoder_attn_layer_norm", "cross_attn_ln"), ("final_layer_norm", "mlp_ln"), ("self_attn", "attn"),
    ("encoder_attn", "cross_attn"), ("q_proj", "query"), ("k_proj", "key"), ("v_proj", "value"), ("out_proj", "out"),
    ("fc1", "mlp.0"), ("fc2", "mlp.2"), (r"encoder\.layer_norm", "encoder.ln_post"), ("layer_norm", "ln"),
    (r"embed_positions\.weight", "positional_embedding"), ("embed_tokens", "token_embedding"),
]
SIZES = """vocab_size max_source_positions d_model encoder_attention_heads encoder_layers max_target_positions d_model
    decoder_attention_heads decoder_layers num_mel_bins""".split()

REVISION = "169d4a4341b33bc18d8881c4b69c2e104e1cc0af"
WEIGHTS_SHA256 = "7ebd0e69e78190ffe1438491fa05cc1f5c1aa3a4c4db3bc1723adbb551ea2395"

folder = Path(snapshot_download("openai/whisper-tiny", revision=REVISION, allow_patterns=["*.json", "model.safetensors"]))
if hashlib.sha256((folder / "model.safetensors").read_bytes()).hexdigest() != WEIGHTS_SHA256:
    sys.exit(f"{folder}/model.safetensors has the wrong checksum: delete it and try again")
config, audio, tokens = (json.loads((folder / f"{it}.json").read_text()) for it in ("config", "preprocessor_config", "vocab"))
# The vocabulary spells printable bytes as themselves, and the others with code points from 256 on.
printable = [*range(33, 127), *range(161, 173), *range(174, 256)]
byte_of = {chr(it): it for it in printable} | {chr(256 + n): it for n, it in enumerate(sorted({*range(256)} - {*printable}))}

with open(sys.argv[1], "wb") as out:
    def integers(*values):
        out.write(struct.pack(f"<{len(values)}i", *values))

    filters = np.array(audio["mel_filters"], np.float32)
    integers(0x67676D6C, *(config[it] for it in SIZES), 1, *filters.shape)
    out.write(filters.tobytes())
    integers(len(tokens))
    for token in sorted(tokens, key=tokens.get):
        integers(len(token))
        out.write(bytes(byte_of[it] for it in token))
    for name, tensor in load_file(folder / "model.safetensors").items():
        for old, new in RENAMED:
            name = re.sub(old, new, name)
        is_half = tensor.ndim > 1 and "positional" not in name
        tensor = tensor.reshape(-1, 1) if re.search(r"conv.\.bias", name) else tensor
        integers(tensor.ndim, len(name), is_half, *reversed(tensor.shape))
        out.write(name.encode() + tensor.astype(np.float16 if is_half else np.float32).tobytes())
