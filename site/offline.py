"""A MkDocs hook for a site that needs no network: it fails the build if a page would load anything from another host,
and makes the search work when the site is opened from a folder."""

import json
import logging
import re
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig

OTHER_HOST = re.compile(r"(?i)(?:^|[\s,])(?:https?:|ftp:|wss?:)?//")
IN_STYLE = re.compile(r"""(?i)(?:url\(|@import)\s*["']?((?:https?:)?//[^"')\s]*)""")
LOADING_ATTRIBUTES = {"src", "srcset", "href", "xlink:href", "data", "poster", "action"}

# Browsers start no worker from a file: address, but do start one from text. The search is the theme's only worker.
WORKER_FROM_TEXT = """if (location.protocol === "file:") {
    const address = URL.createObjectURL(new Blob([%s], {type: "text/javascript"}));
    window.Worker = class extends Worker { constructor() { super(address); } };
}
"""


class Loads(HTMLParser):
    """Collects the addresses on other hosts that HTML or SVG loads. A link that the reader must follow loads none."""

    def __init__(self) -> None:
        super().__init__()
        self.found: list[str] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if name == "style":
                self.found += IN_STYLE.findall(value or "")
            elif tag != "a" and name in LOADING_ATTRIBUTES and value and OTHER_HOST.search(value):
                self.found.append(value)

    def handle_data(self, data: str) -> None:
        if self.lasttag == "style":
            self.found += IN_STYLE.findall(data)


def foreign_loads(path: Path) -> Iterator[str]:
    if path.suffix == ".css":
        yield from IN_STYLE.findall(path.read_text(encoding="utf-8"))
    elif path.suffix in (".html", ".svg"):
        loads = Loads()
        loads.feed(path.read_text(encoding="utf-8"))
        yield from loads.found


def on_post_build(config: MkDocsConfig) -> None:
    site = Path(config.site_dir)
    (worker,) = site.glob("assets/javascripts/workers/search.*.min.js")
    (site / config.extra["polyfills"][0]).write_text(WORKER_FROM_TEXT % json.dumps(worker.read_text(encoding="utf-8")))
    for path in sorted(site.rglob("*.*")):
        for address in foreign_loads(path):
            logging.getLogger("mkdocs.hooks").warning("%s loads from another host: %s", path.relative_to(site), address)
