"""chart.py REPORT LIMIT: prints that limit's chart from an HTML report of headroom-chaos, as SVG with a legend."""

import html
import re
import sys
from pathlib import Path

MARGIN = 12
HEAD = 64  # the height of the title and the legend
LETTER = 8  # the width of a character of the legend


def legend(report: str, chart: str) -> str:
    """The entries of the report's legend whose colour the chart uses."""
    parts, x = [], MARGIN
    for colour, name in re.findall(r'<i style="background:(var\(--\w+\))[^>]*></i>([^<:]+)</span>', report):
        if colour in chart and colour != "var(--net)":  # the bars of faults have their own labels
            parts.append(f'<rect x="{x}" y="39" width="12" height="12" fill="{colour}"/>'
                         f'<text x="{x + 17}" y="50">{name}</text>')
            x += 34 + LETTER * len(name)
    return "\n".join(parts)


def picture(report: str, limit: str) -> str:
    colours = re.search(r"(?s):root \{.*?\n\}\n\n@media.*?\n\}", report)
    found = re.search(rf'<h3>{re.escape(html.escape(limit))}</h3><p class="soft">([^<]*)</p>.*?'
                      r'<svg viewBox="0 0 (\d+) (\d+)"[^>]*>(.*?)</svg>', report)
    if not colours or not found:
        raise SystemExit(f"chart.py: the report has no chart of a limit named {limit}")
    summary, chart = found[1], found[4]
    totals = summary.partition("; ")[2]
    width, height = int(found[2]) + MARGIN, int(found[3]) + HEAD + MARGIN
    return f"""<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" \
viewBox="0 0 {width} {height}" role="img">
<title>{limit}: requests a second, as simulated by headroom-chaos</title>
<desc>{summary}</desc>
<style>{colours[0]}
text {{ font: 14px system-ui, "DejaVu Sans", sans-serif; fill: var(--ink); }} .fault {{ font-size: 12px; }}</style>
<rect width="{width}" height="{height}" rx="8" fill="var(--bg)"/>
<text x="{MARGIN}" y="24"><tspan font-weight="600">{limit}, requests a second:</tspan> {totals}</text>
{legend(report, chart)}
<g transform="translate(0 {HEAD})">{chart}</g>
</svg>"""


if __name__ == "__main__":
    if len(sys.argv) != 3 or not Path(sys.argv[1]).is_file():
        raise SystemExit("usage: chart.py REPORT LIMIT, where REPORT is a file of `headroom-chaos sim --report`")
    print(picture(Path(sys.argv[1]).read_text(encoding="utf-8"), sys.argv[2]))
