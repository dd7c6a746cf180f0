#!/usr/bin/env python3
"""Draws the clips in this folder: all of them, or those named, as in `draw.py cats3`. Needs ffmpeg with librsvg.

A scene yields the SVG elements of one frame. Its phase `t` runs from 0 to 2π, so every clip loops. Little moves in each,
which keeps the files small. They are committed, because drawing them takes longer than starting the demo.
"""
import pathlib
import random
import subprocess
import sys
import tempfile
from math import cos, sin, tau

from compose import add_tune

WIDTH = 540
HEIGHT = 960
SECONDS = 4
RATE = 20
# This clip has 720p, so yin makes smaller renditions of it.
LARGE = "mountains1"
# The zenith, the horizon and the foreground.
SKIES = [it.split() for it in (
    "#4a5fa5 #ffc79b #231c42", "#060d2b #2c6289 #040a18", "#3b96d9 #e3f4f1 #12403c", "#5a1f5e #ff8f4d #240e2b",
    "#7189b3 #f1eef7 #22344f", "#171043 #b9598f #0f0a26", "#2b8a92 #ffe6a1 #33281f",
)]
ACCENTS = "#ff7a59 #ffd166 #f2647e #6fd8cf #ffa64d #b79cff #7cb9ff".split()
NIGHTS = (1, 5)


def mix(first, second, part):
    pairs = zip(bytes.fromhex(first[1:]), bytes.fromhex(second[1:]))
    return "#" + bytes(round(a + (b - a) * part) for a, b in pairs).hex()


def oval(x, y, rx, ry, fill, opacity=1):
    return f'<ellipse cx="{x}" cy="{y}" rx="{rx}" ry="{ry}" fill="{fill}" fill-opacity="{opacity}"/>'


def shape(path, fill, opacity=1):
    return f'<path d="{path}" fill="{fill}" fill-opacity="{opacity}"/>'


def line(path, colour, width, opacity=1):
    return f'<path d="{path}" fill="none" stroke="{colour}" stroke-width="{width}" stroke-opacity="{opacity}" stroke-linecap="round"/>'


def place(x, y, scale, degrees, *parts):
    return f'<g transform="translate({x} {y}) scale({scale}) rotate({degrees})">{"".join(parts)}</g>'


def backdrop(top, bottom, end):
    stops = f'<stop stop-color="{top}"/><stop offset="{end}" stop-color="{bottom}"/>'
    return f'<linearGradient id="s" x2="0" y2="1">{stops}</linearGradient>' + shape("M0 0H540V960H0", "url(#s)")


def glow(x, y, radius, colour):
    stops = f'<stop stop-color="{colour}" stop-opacity=".55"/><stop offset="1" stop-color="{colour}" stop-opacity="0"/>'
    return f'<radialGradient id="g{colour[1:]}">{stops}</radialGradient>' + oval(x, y, radius, radius, f"url(#g{colour[1:]})")


def stars(between, bottom):
    sizes = [between(1, 2.4) for _ in range(bottom // 9)]
    return "".join(oval(between(0, WIDTH), between(0, bottom), it, it, "#fff", between(0.4, 1)) for it in sizes)


def sky(n, between):
    x, y = between(110, 430), between(190, 340)
    night = stars(between, 480) if n in NIGHTS else ""
    return backdrop(*SKIES[n][:2], 0.62) + night + glow(x, y, 170, "#fff0cf") + oval(x, y, 44, 44, "#fff6dc")


def ridge(between, base, height, fill):
    waves = [(between(0, tau), between(0.006, 0.009) * 2.1**k, height / 2.3**k) for k in range(4)]
    points = (f"{x} {base - sum(a * (1 - abs(sin(p + f * x))) for p, f, a in waves):.1f}" for x in range(0, WIDTH + 1, 6))
    return shape(f"M0 960L{' '.join(points)}V960", fill)


def mountains(n, t, between):
    top, horizon, dark = SKIES[n]
    yield sky(n, between)
    for k in range(5):
        yield ridge(between, 560 + 70 * k, 150 - 27 * k, mix(mix(horizon, top, 0.35), dark, 0.12 + 0.19 * k))
    for x in (10, 55, 105, 440, 490, 535):
        yield place(x, 900, between(1.2, 2.3), 0, shape("M0-120l16 38h-8l18 38h-10l20 44H4v60h-8V0h-32l20-44h-10l18-38h-8", dark))
    if n in NIGHTS:
        yield glow(340, 745, 130, "#ff9d4d") + shape("M130 790l80-115 80 115", ACCENTS[n]) + shape("M185 790l25-85 25 85", dark)
        for k, colour in enumerate(("#ff6b35", "#ffb347", "#fff0b3")):
            tip = f"{9 * sin(4 * t + k)} {-80 + 9 * sin(7 * t + k)}"
            yield place(345, 788, 1 - 0.27 * k, 0, shape(f"M0 0C-50-5-12-45 {tip}C12-45 50-5 0 0", colour))
    elif n in (2, 4):
        cabin = shape("M-28 40h56l9 30-7 42h-60l-7-42", "#e0443e") + shape("M-23 49h20v28h-26M3 49h20l6 28H3", "#e9f6ff")
        x = 270 + 70 * sin(t)
        yield line("M0 470L540 290", dark, 3) + place(x, 470 - x / 3, 1.1, 0, line("M0 0v42", dark, 5), cabin)
    else:
        for k, (x, scale) in enumerate(((430, 0.45), (90, 0.6), (270, 1.3))):
            colours = zip((1, 0.68, 0.26), (ACCENTS[(n + k + 5) % 7], "#fff3df") * 2)
            cloth = (shape(f"M{-12 * w} 60C{-110 * w}-30 {-45 * w}-75 0-75S{110 * w}-30 {12 * w} 60", it) for w, it in colours)
            basket = line("M-11 60l3 18M11 60l-3 18", dark, 1.5) + shape("M-10 76h20l-2 15h-16", dark)
            yield place(x, between(280, 480) + 22 * scale * sin(t + 2 * k), scale, 0, *cloth, basket)


def space(n, t, between):
    colour = ACCENTS[n]
    radius = between(115, 165)
    tilt = between(-30, 30)
    yield backdrop("#05061a", mix("#0b0c2e", ACCENTS[n - 2], 0.25), 1) + stars(between, HEIGHT) + glow(270, 440, radius * 2, colour)
    if n in (2, 5):
        yield oval(270, 1180, 560, 480, ACCENTS[n + 1], 0.25) + oval(270, 1190, 545, 470, mix(ACCENTS[n + 1], "#10205a", 0.5))
        flame = shape(f"M-18 70Q-26 110 0 {165 + 14 * sin(6 * t)}Q26 110 18 70", "#ffc857")
        hull = shape("M0-10L62 60v40L0 55l-62 45V60", colour) + shape("M-25 72Q-62-45 0-125Q62-45 25 72", "#f4f1fa")
        yield place(270, 400 + 14 * sin(t), 1.4, tilt, flame, hull, oval(0, -35, 21, 21, colour), oval(0, -35, 14, 14, "#1c2a5a"))
        return
    bands = (line(f"M-170 {y}q170 45 340 0", mix(colour, "#ffffff", between(0.1, 0.6)), between(6, 24)) for y in range(-170, 150, 30))
    disc = oval(0, 0, radius, radius, colour)
    shadow = place(0, 0, radius / 100, 0, shape("M50-110C95 20 20 95-110 55V110H110V-110", "#0b0c2e", 0.45))
    planet = f'<clipPath id="c">{disc}</clipPath><g clip-path="url(#c)">{disc}{"".join(bands)}{shadow}</g>'
    halves = ["", ""]
    for side in (0, 1):
        for size in (1.35, 1.5, 1.62) if n % 3 == 0 else ():
            r = radius * size
            halves[side] += line(f"M{-r} 0A{r} {r * size / 6} 0 0 {1 - side} {r} 0", mix(colour, "#fff3df", size - 0.8), 7)
    for k in range(1 + n % 3 * 2):
        phase = t + 2.2 * k + 0.6
        halves[sin(phase) > 0] += oval((240 - 22 * k) * cos(phase), (110 - 25 * k) * sin(phase), 18 - 4 * k, 18 - 4 * k, "#ece8f7")
    yield place(270, 440, 1, tilt, halves[0], planet, halves[1])


def ocean(n, t, between):
    water = ("#35c4d1", "#27408f", "#62bdf0")[n % 3]
    dark = mix("#03142e", SKIES[n][2], 0.4)
    yield backdrop(mix(water, SKIES[n][1], 0.25), mix(water, dark, 0.85), 0.9)
    for x in range(60, 600, 130):
        yield shape(f"M{x} 0h{between(30, 70)}L{x * 1.4 - 200} 900h-90", "#fff", 0.05)
    yield ridge(between, 840, 80, mix(water, dark, 0.75))
    for x in (20, 60, 105, 420, 470, 515):
        step = between(45, 95)
        yield line(f"M{x} 920q28 {-step / 2} 0 {-step}" + f"t0 {-step}" * 3, mix(dark, ACCENTS[(n + x) % 7], 0.45), 13)
    yield ridge(between, 920, 50, dark)
    for k in range((5, 2, 1 + n // 3)[n % 3]):
        colour = ACCENTS[(n + k % 2) % 7]
        sway = sin(t + 1.7 * k)
        if n % 3 == 0:
            body = shape(f"M-30 0l{-34 + 5 * sin(4 * t + k)}-24q10 24 0 48M-20-16q15-30 38-4", colour) + oval(0, 0, 44, 25, colour)
            marks = line("M10-20q7 20 0 40M-16-19q6 19 0 38", "#fff8ec", 7) + oval(29, -5, 4, 4, dark)
            yield place(between(120, 420) + 22 * sway, 220 + 100 * k, between(0.7, 1.4), 0, body, marks)
        elif n % 3 == 1:
            arms = (line(f"M{x} 0q{12 * sin(t + x)} 30 0 60t0 {70 - abs(x)}", colour, 4, 0.6) for x in (-36, -18, 0, 18, 36))
            bell = shape("M-58 0C-62-85 62-85 58 0Q0 20-58 0", colour) + oval(-20, -38, 16, 9, "#fff", 0.5)
            yield glow(190 + 190 * k, 330 + 190 * k, 190, colour)
            yield place(190 + 190 * k, 340 + 190 * k + 16 * sway, 1.6 - 0.7 * k, between(-18, 18), *arms, bell)
        else:
            body = shape("M170 0C170-95 20-80-60-30Q-120 0-140-50q30-15 28-48-30 8-40 30-20-18-48-10 12 30 40 32C-150 90 170 110 170 0", "#173a6b")
            marks = shape("M169 12C150 82 20 80-50 54Q70 50 169 12", "#cfe6f5") + shape("M50 35q-5 55-55 68 0-40 15-68", "#102c55")
            yield place(285 - 50 * k, 390 + 200 * k + 14 * sway, 1.15 - 0.65 * k, -6, body, marks, oval(105, 0, 5, 5, "#fff"))


def cats(n, t, between):
    top, horizon, dark = SKIES[n]
    fur = "#f0994a #e9e4ee #3b3a48 #f5dcb8 #c9743c #a7a9bd #54423c".split()[n]
    shade = mix(fur, dark, 0.25)
    wall = mix(dark, ACCENTS[n], 0.3)
    yield sky(n, between)
    for x in range(0, WIDTH, 60):
        roof = round(between(440, 590))
        yield shape(f"M{x} {roof}h56V700h-56", mix(mix(top, horizon, 0.5), dark, between(0.2, 0.5)))
        yield from (shape(f"M{x + 10 + y % 3 * 13} {y}h9v13h-9", "#ffe2a3", 0.8) for y in range(roof + 16, 680, 34))
    yield shape("M0 680H540V960H0" if n % 2 else "M0 0V960H540V0ZM45 680V310a225 215 0 0 1 450 0V680Z", wall)
    yield shape("M0 670H540v28H0", mix(wall, "#ffffff", 0.3))
    for x, scale in ((215, 1.15), (390, 0.6)) if n % 3 == 0 else ((between(220, 320), 1.25),):
        tail = line(f"M50-14C120 0 {70 + 15 * sin(t)} 70 {75 + 45 * sin(t + x)} 110", shade, 22)
        body = shape("M-62 0C-100-50-60-120-40-160h80C60-120 100-50 62 0", fur) + oval(0, -90, 30, 50, "#fff", 0.6)
        head = oval(0, -175, 68, 55, fur) + line("M-14-222v14M0-226v22M14-222v14", shade, 5)
        opening = 0.1 if n == 4 else min(1, 0.1 + 4 * abs(t - 4))
        for s in (-1, 1):
            head += shape(f"M{66 * s}-185L{62 * s}-258L{18 * s}-222", fur) + shape(f"M{57 * s}-210L{56 * s}-243L{35 * s}-223", "#f2a3a8")
            head += oval(27 * s, -180, 14, 14 * opening, "#cfe88a") + oval(27 * s + 5 * sin(t), -180, 7, 12 * opening, "#1a1626")
            head += line(f"M0-158q{6 * s} 16 {16 * s} 6", "#1a1626", 2) + line(f"M{38 * s}-158l{52 * s}-6M{38 * s}-151l{50 * s} 8", "#fff", 1.5)
            body += oval(25 * s, -6, 21, 13, mix(fur, "#ffffff", 0.6))
        yield place(x, 674, scale, 0, tail, body, head, shape("M-8-165h16l-8 10", "#e9798a"))


def frame(scene, n, t, width):
    elements = "".join(scene(n, t, random.Random(f"{scene.__name__}{n}").uniform))
    size = f'width="{width}" height="{width * HEIGHT // WIDTH}" viewBox="0 0 {WIDTH} {HEIGHT}"'
    return f'<svg xmlns="http://www.w3.org/2000/svg" {size}>{elements}</svg>'


def main():
    clips = {f"{scene.__name__}{n + 1}": (scene, n) for scene in (mountains, space, ocean, cats) for n in range(len(SKIES))}
    for name in sys.argv[1:] or clips:
        with tempfile.TemporaryDirectory() as folder:
            for k in range(SECONDS * RATE):
                svg = frame(*clips[name], tau * k / (SECONDS * RATE), 720 if name == LARGE else WIDTH)
                pathlib.Path(folder, f"{k}.svg").write_text(svg, encoding="utf-8")
            command = f"ffmpeg -v error -y -framerate {RATE} -i %d.svg -pix_fmt yuv420p -c:v libx264 -threads 1 -preset slow"
            command += " -tune animation -crf 30 -movflags +faststart"
            clip = pathlib.Path(__file__).resolve().with_name(f"{name}.mp4")
            subprocess.check_call([*command.split(), clip], cwd=folder)
        add_tune(clip)


if __name__ == "__main__":
    main()
