#!/usr/bin/env python3
"""Draws the profile photos of the sample users into the folder `portraits`. Needs ffmpeg with librsvg."""
import pathlib
import subprocess
import tempfile
from math import cos, sin

from draw import line, mix, oval, shape

SIZE = 256
INK = "#261c2c"
GOLD = "#ffd166"


def shoulders(skin, shirt):
    return oval(50, 106, 38, 29, shirt) + shape("M42 62V79q8 10 16 0V62", mix(skin, INK, 0.14))


def head(skin):
    return oval(29, 51, 4, 5, skin) + oval(71, 51, 4, 5, skin) + oval(50, 48, 21, 24, skin)


def face(skin):
    parts = line("M50 51l-1.5 5h3", mix(skin, INK, 0.3), 1.2) + shape("M43 61h14c-2 7-12 7-14 0", "#fff")
    for side in (-1, 1):
        x = 50 + 9 * side
        parts += oval(x, 49, 2.1, 2.6, INK) + line(f"M{x - 3.5} 43q3.5-2 7 0", INK, 1.2)
        parts += oval(x + 4 * side, 56, 3.6, 2.3, "#f2647e", 0.25)
    return parts


def mei(skin):
    yield shape("M23 72V46C23 8 77 8 77 46V72q-27 8-54 0", INK) + shoulders(skin, "#e0443e") + head(skin)
    yield shape("M26 50C22 10 78 10 74 50Q64 42 60 31Q46 42 31 41", INK) + line("M65 31l6 6", GOLD, 2.5)


def anton(skin):
    yield shoulders(skin, "#27408f") + head(skin)
    yield shape("M29 38C24 92 76 92 71 38l-3 16q-4 7-18 3q-14 4-18-3", "#b5622f")
    yield shape("M28 35C28 4 72 4 72 35", "#2b8a92") + line("M30 35q20-5 40 0", "#1f6a72", 8)


def lilei(skin):
    yield shoulders(skin, "#12403c") + head(skin)
    yield shape("M29 48C18 24 40 12 66 17l-2 4Q80 26 71 48l-5-15q-16 6-31 1", INK)
    yield line("M48 49a7 6 0 1 0 0 .1h4a7 6 0 1 0 0-.1", INK, 1.2)


def sofia(skin):
    hair = "#5a2e22"
    yield shape("M20 88C6 72 24 62 22 46C22 8 78 8 78 46C76 62 94 72 80 88", hair) + shoulders(skin, "#fff3df") + head(skin)
    yield shape("M26 49C22 10 78 10 74 49Q54 40 46 28Q40 42 26 49", hair)
    yield oval(28, 59, 2.6, 3.4, GOLD) + oval(72, 59, 2.6, 3.4, GOLD)


def kofi(skin):
    yield shoulders(skin, "#ffa64d") + head(skin)
    yield from (oval(50 + 19 * cos(k * 0.39), 37 - 14 * sin(k * 0.39), 6.5, 7.5, INK) for k in range(9))


def noor(skin):
    scarf = "#5a1f5e"
    yield shoulders(skin, "#3b3a68") + shape("M23 48C21 6 79 6 77 48q0 18-5 26l4 9q-26 22-52 0l4-9q-5-8-5-26", scarf)
    yield oval(50, 48, 20, 22, "#e9a8c6") + oval(50, 52, 19.5, 20, skin)
    yield line("M32 75q18 12 37-4M36 85q18 5 33-6", mix(scarf, "#ffffff", 0.2), 1.4)


# Each person, with the colours of the skin and the background.
PEOPLE = (
    (mei, "#f0c29e", "#ffd9a0"),
    (anton, "#f4c5ab", "#a9d2ff"),
    (lilei, "#e8b88f", "#ff9d85"),
    (sofia, "#d69a6e", "#6fd8cf"),
    (kofi, "#94603f", "#cfe88a"),
    (noor, "#cf9a72", "#cdbaff"),
)


def main():
    for person, skin, background in PEOPLE:
        elements = shape("M0 0H100V100H0", background) + "".join(person(skin)) + face(skin)
        svg = f'<svg xmlns="http://www.w3.org/2000/svg" width="{SIZE}" height="{SIZE}" viewBox="5 5 90 90">{elements}</svg>'
        result = pathlib.Path(__file__).resolve().with_name("portraits") / f"{person.__name__}.png"
        with tempfile.TemporaryDirectory() as folder:
            source = pathlib.Path(folder, "portrait.svg")
            source.write_text(svg, encoding="utf-8")
            palette = "split[a][b];[a]palettegen=reserve_transparent=0[p];[b][p]paletteuse=dither=none"
            subprocess.check_call(["ffmpeg", "-v", "error", "-y", "-i", source, "-vf", palette, result])


if __name__ == "__main__":
    main()
