"""Draws SVG line charts over the number of members, for scripts/dev/scale."""

import math
import pathlib
from collections.abc import Sequence

WIDTH, HEIGHT = 360, 260  # of one panel
LEFT, RIGHT, TOP, BOTTOM = 48, 24, 64, 38
# Okabe and Ito's colour-blind-safe palette, with dashes for greyscale printing.
STYLES = [("#0072b2", ""), ("#d55e00", "6 3"), ("#009e73", "2 3")]

Lines = Sequence[tuple[str, Sequence[float]]]


def steps(most: float) -> list[float]:
    """Returns four to six round tick values from 0 to at least `most`."""
    size = 10 ** math.floor(math.log10(most / 4))
    step = next(size * times for times in (1, 2, 5, 10) if most / (size * times) <= 5)
    return [step * i for i in range(math.ceil(most / step) + 1)]


def panel(left: int, title: str, unit: str, xs: Sequence[int], lines: Lines) -> list[str]:
    """Draws one panel. Each of `lines` is (name, values), with one value for each of `xs`."""
    marks = steps(max(max(values) for _, values in lines))
    low, high = math.log10(xs[0]), math.log10(xs[-1])

    def x(value: float) -> float:
        return left + LEFT + (math.log10(value) - low) / (high - low) * (WIDTH - LEFT - RIGHT)

    def y(value: float) -> float:
        return HEIGHT - BOTTOM - value / marks[-1] * (HEIGHT - TOP - BOTTOM)

    def text(at_x: float, at_y: float, words: str, more: str = "") -> str:
        return f'<text x="{at_x:.1f}" y="{at_y:.1f}" {more}>{words}</text>'

    out = [text(left + 10, 18, f"{title}, {unit}", 'font-weight="bold"')]
    for mark in marks:
        out.append(f'<path d="M{left + LEFT} {y(mark):.1f}H{left + WIDTH - RIGHT}" stroke="#ddd"/>')
        out.append(text(left + LEFT - 6, y(mark) + 4, f"{mark:,g}", 'text-anchor="end"'))
    for value in xs:
        out.append(text(x(value), HEIGHT - BOTTOM + 16, f"{value:,}", 'text-anchor="middle"'))
    out.append(text(left + (LEFT + WIDTH - RIGHT) / 2, HEIGHT - 6, "members", 'text-anchor="middle"'))
    for i, (name, values) in enumerate(lines):
        colour, dashes = STYLES[i]
        points = " ".join(f"{x(at):.1f},{y(value):.1f}" for at, value in zip(xs, values, strict=True))
        line = f'fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"'
        out.append(f'<polyline points="{points}" {line}/>')
        out.extend(
            f'<circle cx="{x(at):.1f}" cy="{y(value):.1f}" r="2.5" fill="{colour}"/>'
            for at, value in zip(xs, values, strict=True)
        )
        key = left + 10 + i * (WIDTH - 20) / len(lines)
        out.append(f'<path d="M{key:.1f} 36h18" {line}/>')
        out.append(text(key + 23, 40, name))
    return out


def write(path: pathlib.Path, panels: Sequence[tuple[str, str, Sequence[int], Lines]]) -> None:
    """Each of `panels` holds the arguments of `panel`, starting with the title."""
    width = WIDTH * len(panels)
    out = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{HEIGHT}" viewBox="0 0 {width} {HEIGHT}" '
        'font-family="sans-serif" font-size="12" fill="#222">',
        f'<rect width="{width}" height="{HEIGHT}" fill="#fff"/>',
    ]
    for i, about in enumerate(panels):
        out.extend(panel(i * WIDTH, *about))
    path.write_text("\n".join([*out, "</svg>"]) + "\n")
