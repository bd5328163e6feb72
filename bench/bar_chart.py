"""Small bar charts side by side as SVG, in the colours of the dashboard. All compare the same subjects."""
import dataclasses
import html
import re
from collections.abc import Sequence

from flood_chart import MARGIN, STYLE, WIDTH

COLUMNS = 3
LEFT, TOP = 224, 40  # of the first panel; the subjects' names are left of it
PANEL_WIDTH = (WIDTH - LEFT) // COLUMNS
BAR_WIDTH_MAX = PANEL_WIDTH - 84  # the rest is for the figure
HEAD_HEIGHT, ROW_HEIGHT, BAR_HEIGHT = 58, 24, 16


@dataclasses.dataclass
class Panel:
    title: str
    condition: str  # a second line
    unit: str
    form: str  # of a value, for format()
    values: list[float]  # of each subject

    def figure(self, value: float) -> str:
        return f"{value:{self.form}} {self.unit}"


def panel_parts(panel: Panel, colours: Sequence[str], x: int, y: int) -> list[str]:
    parts = [f'<text x="{x}" y="{y + 28}" font-weight="600">{html.escape(panel.title)}</text>',
             f'<text x="{x}" y="{y + 46}" class="soft">{html.escape(panel.condition)}</text>']
    for row, (value, colour) in enumerate(zip(panel.values, colours)):
        top = y + HEAD_HEIGHT + row * ROW_HEIGHT
        width = max(BAR_WIDTH_MAX * value / max(panel.values), 1) if value > 0 else 1
        parts.append(f'<rect x="{x}" y="{top}" width="{width:.1f}" height="{BAR_HEIGHT}" fill="var(--{colour})"/>'
                     f'<text x="{x + width + 6:.1f}" y="{top + 13}">{html.escape(panel.figure(value))}</text>')
    return parts


def picture(title: str, subjects: Sequence[str], own: str, panels: Sequence[Panel]) -> str:
    """The bars of the subject `own` stand out. Each panel has its own scale, from zero."""
    colours = ["accent" if name == own else "offered" for name in subjects]
    panel_height = HEAD_HEIGHT + ROW_HEIGHT * len(subjects)
    parts, y = [], TOP
    for first in range(0, len(panels), COLUMNS):
        parts += [f'<text x="{MARGIN}" y="{y + HEAD_HEIGHT + row * ROW_HEIGHT + 13}">{html.escape(name)}</text>'
                  for row, name in enumerate(subjects)]
        for column, panel in enumerate(panels[first:first + COLUMNS]):
            parts += panel_parts(panel, colours, LEFT + column * PANEL_WIDTH, y)
        y += panel_height

    height, body = y + MARGIN, "\n".join(parts)
    variables = re.findall(r"(?s):root \{.*?\n\}\n\n@media.*?\n\}", STYLE.read_text(encoding="utf-8"))[0]
    figures = " ".join(f"{panel.title}, {panel.condition}: " + "; ".join(
        f"{name} {panel.figure(value)}" for name, value in zip(subjects, panel.values)) + "." for panel in panels)
    return f"""<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" \
viewBox="0 0 {WIDTH} {height}" role="img">
<title>{html.escape(title)}</title>
<desc>{html.escape(figures)}</desc>
<style>{variables}
text {{ font-size: 14px; font-family: system-ui, "DejaVu Sans", sans-serif; fill: var(--ink); }}
.soft {{ font-size: 12px; fill: var(--soft); }}</style>
<rect width="{WIDTH}" height="{height}" rx="8" fill="var(--bg)"/>
<text x="{MARGIN}" y="24" font-weight="600">{html.escape(title)}</text>
{body}
</svg>
"""
