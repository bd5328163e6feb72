"""A line chart as SVG, in the colours of the dashboard and the chaos reports."""
import dataclasses
import html
import math
import pathlib
import re
from collections.abc import Sequence

STYLE = pathlib.Path(__file__).resolve().parent.parent / "node/door/web/page.css"
WIDTH, HEIGHT = 964, 400
LEFT, RIGHT, TOP, BOTTOM = 76, 916, 76, 344  # of the plot
MARGIN = 12
LETTER = 8  # the width of a character of the legend


@dataclasses.dataclass
class Line:
    name: str
    colour: str  # a variable of the style
    points: list[tuple[float, float]]
    is_dashed: bool = False

    def stroke(self) -> str:
        dashes = ' stroke-dasharray="6 5"' if self.is_dashed else ""
        return f'fill="none" stroke="var(--{self.colour})" stroke-width="2.5"{dashes}'


def ticks(most: float) -> list[int]:
    """From 0 to `most` or beyond, in at most eight round steps."""
    most = max(most, 8)
    power = 10 ** math.floor(math.log10(most / 8))
    step = next(factor * power for factor in (1, 2, 5, 10) if factor * power * 8 >= most)
    return [step * i for i in range(math.ceil(most / step) + 1)]


def legend(lines: Sequence[Line]) -> list[str]:
    parts, x = [], MARGIN
    for line in lines:
        parts.append(f'<path d="M{x} 45h28" {line.stroke()}/><text x="{x + 34}" y="50">{html.escape(line.name)}</text>')
        x += 52 + LETTER * len(line.name)
    return parts


def picture(title: str, x_name: str, lines: Sequence[Line]) -> str:
    xs, ys = (ticks(max(point[axis] for line in lines for point in line.points)) for axis in (0, 1))

    def x_of(value: float) -> str:
        return f"{LEFT + (RIGHT - LEFT) * value / xs[-1]:.1f}"

    def y_of(value: float) -> str:
        return f"{BOTTOM - (BOTTOM - TOP) * value / ys[-1]:.1f}"

    parts = legend(lines)
    parts += [f'<path d="M{LEFT} {y_of(y)}H{RIGHT}" stroke="var(--grid)"/>'
              f'<text x="{LEFT - 7}" y="{y_of(y)}" dy="4" text-anchor="end">{y:,}</text>' for y in ys]
    parts += [f'<text x="{x_of(x)}" y="{BOTTOM + 20}" text-anchor="middle">{x:,}</text>' for x in xs]
    parts.append(f'<text x="{(LEFT + RIGHT) // 2}" y="{BOTTOM + 44}" text-anchor="middle">{html.escape(x_name)}</text>')
    for line in lines:
        points = [(x_of(x), y_of(y)) for x, y in line.points]
        parts.append(f'<polyline points="{" ".join(map(",".join, points))}" {line.stroke()}/>')
        parts.append("".join(f'<circle cx="{x}" cy="{y}" r="3.5" fill="var(--{line.colour})"/>' for x, y in points))

    colours = re.findall(r"(?s):root \{.*?\n\}\n\n@media.*?\n\}", STYLE.read_text(encoding="utf-8"))[0]
    figures = "; ".join(f"{line.name}: " + ", ".join(f"{y:,.0f} of {x:,.0f}" for x, y in line.points) for line in lines)
    body = "\n".join(parts)
    return f"""<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{HEIGHT}" \
viewBox="0 0 {WIDTH} {HEIGHT}" role="img">
<title>{html.escape(title)}</title>
<desc>{html.escape(figures)}</desc>
<style>{colours}
text {{ font: 14px system-ui, "DejaVu Sans", sans-serif; fill: var(--ink); }}</style>
<rect width="{WIDTH}" height="{HEIGHT}" rx="8" fill="var(--bg)"/>
<text x="{MARGIN}" y="24"><tspan font-weight="600">{html.escape(title)}</tspan></text>
{body}
</svg>
"""
