#!/usr/bin/env python3
"""Synthesises a tune for each clip of videos.json, or for those named, as in `compose.py cats3`. Needs ffmpeg.

The tune replaces the clip's sound; its pictures are copied unchanged. All notes are from one pentatonic scale, so those
that overlap are consonant. A tune ends in silence, because browsers pause briefly when they repeat a video.
"""
import array
import json
import pathlib
import subprocess
import sys
import tempfile
from collections import namedtuple
from math import exp, sin, sqrt, tau

FOLDER = pathlib.Path(__file__).resolve().parent
RATE = 24_000
# At this bit rate, the default coder of ffmpeg 5.1 adds over 20 dB more noise to pure tones.
ENCODER = "-c:a aac -b:a 24k -aac_coder fast -aac_pns 0"
STEP_SECONDS = 0.25
FADE_SECONDS = 0.5
# The root mean square of every tune: about -21 LUFS.
LEVEL = 0.09
# The major pentatonic scale, in semitones.
SCALE = (0, 2, 4, 7, 9)
# The delay in seconds, and the gain.
ECHOES = ((0.083, 0.16), (0.191, 0.12), (0.375, 0.14))

# `tonic` is in Hz, `attack` and `decay` in seconds. A partial is a multiple of the frequency, and its gain.
Instrument = namedtuple("Instrument", "tonic attack decay partials")
HARP = Instrument(293.7, 0.008, 0.55, ((1, 1), (2, 0.45), (3, 0.2), (4, 0.08)))
INSTRUMENTS = {
    "cats": Instrument(349.2, 0.006, 0.22, ((1, 1), (4, 0.22))),
    "mountains": HARP,
    "ocean": Instrument(261.6, 0.09, 0.6, ((1, 1), (2, 0.25), (3, 0.06))),
    "space": Instrument(392.0, 0.008, 0.7, ((1, 1), (2, 0.12), (4, 0.08))),
}

# The melody and the bass, which is an octave lower. A character is one step: a degree of the scale, or a rest.
# The number in a clip's name selects one of these.
TUNES = (
    ("0.235.4.3.2.0", "0...3...3...0"),
    ("5.4.2.34.32.0", "0...4...3...0"),
    ("235.535.6.3.5", "0...2...3...0"),
    ("3.32.0.12.1.0", "0...4...3...0"),
    ("4..5..7.6.5.4", "4...2...1...4"),
    ("2.3.5..76.3.5", "0...4...3...0"),
    ("7.653.5.4.3.5", "0...2...1...0"),
)
# For the clips of six seconds, which the browser tests also use.
LONG_TUNES = {
    "city": ("4..57.5.6..42.3.2.3.4", "4...2...1...0...2...4"),
    "dunes": ("2.2.4.32..1.2.4.3.2.4", "4...2...4...2...3...4"),
    "lanterns": ("2.357.6.5.434.5.6.3.5", "0...3...4...1...3...0"),
    "sea": ("5..32.3.4..21.2.3.1.0", "0...3...4...1...3...0"),
}


def add_voice(samples, voice, instrument, octave, volume):
    for step, note in enumerate(voice):
        if note == ".":
            continue
        octaves, degree = divmod(int(note), len(SCALE))
        frequency = instrument.tonic * 2 ** (octave + octaves + SCALE[degree] / 12)
        accent = 1 if step % 4 == 0 else 0.75
        start = round(step * STEP_SECONDS * RATE)
        for multiple, gain in instrument.partials:
            # Higher partials fade sooner, as those of a string do.
            decay = instrument.decay / multiple
            for k in range(min(len(samples) - start, round(7 * decay * RATE))):
                t = k / RATE
                envelope = (1 - exp(-t / instrument.attack)) * exp(-t / decay)
                samples[start + k] += volume * accent * gain * envelope * sin(tau * frequency * multiple * t)


def synthesise(tune, instrument):
    melody, bass = tune
    # The last note lasts four steps.
    samples = [0.0] * round((len(melody) + 3) * STEP_SECONDS * RATE)
    add_voice(samples, melody, instrument, 0, 1)
    add_voice(samples, bass, instrument, -1, 0.6)
    for delay, gain in ECHOES:
        delayed = [0.0] * round(delay * RATE) + samples
        samples = [it + gain * echo for it, echo in zip(samples, delayed)]
    scale = LEVEL / sqrt(sum(it * it for it in samples) / len(samples))
    return [scale * it * min(1, (len(samples) - k) / (FADE_SECONDS * RATE)) for k, it in enumerate(samples)]


def add_tune(clip):
    name = clip.stem
    if name in LONG_TUNES:
        samples = synthesise(LONG_TUNES[name], HARP)
    else:
        samples = synthesise(TUNES[int(name[-1]) - 1], INSTRUMENTS[name[:-1]])
    options = f"-f f32le -ar {RATE} -i - -map 0:v -map 1:a -c:v copy {ENCODER} -movflags +faststart"
    with tempfile.TemporaryDirectory(dir=clip.parent) as folder:
        result = pathlib.Path(folder, clip.name)
        command = ["ffmpeg", "-v", "error", "-i", clip, *options.split(), result]
        subprocess.run(command, input=array.array("f", samples).tobytes(), check=True)
        result.replace(clip)


def main():
    files = [FOLDER / it["file"] for it in json.loads((FOLDER / "videos.json").read_bytes())]
    clips = {it.stem: it for it in files}
    for name in sys.argv[1:] or clips:
        add_tune(clips[name])


if __name__ == "__main__":
    main()
