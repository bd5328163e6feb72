"""check_links.py FOLDER [PAGES]: fails if a file in FOLDER points to a page or heading that does not exist.

It checks the relative links and anchors of Markdown files. In every text file, also a gzipped one, it checks the pages
that are named by their path in the source tree, with the anchor or the "quoted heading" that may follow the path.
PAGES is the folder that has docs/ in it, FOLDER by default. Prints FILE:LINE: WHAT for each fault.

This is for readers of the files themselves, in a repository viewer or an installed package. The site has other
addresses and its own Markdown parser, so site/build.sh checks the links that it writes.
"""

import functools
import gzip
import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

SKIPPED = {"build", "corpus", "node_modules", "__pycache__"}
FENCE = re.compile(r"^ *```.*?^ *```", re.DOTALL | re.MULTILINE)
CODE = re.compile(r"`[^`\n]*`")
HEADING = re.compile(r"^#{1,6} +(.*)", re.MULTILINE)
LINK = re.compile(r"\]\(([^)\s]+)(?: +\"[^\"]*\")?\)|^\[[^\]\n]+\]: +(\S+)", re.MULTILINE)
SCHEME = re.compile(r"[a-z][a-z0-9+.-]*:")
PAGE = re.compile(r"""(?<![\w/.-])(?:\.\./)*((?:docs|clients)/[\w/.-]+\.md)\b"""
                  r"""(?:\#([\w-]+)|(?:,|'s)[\s*#]+"([A-Z][^"]*)")?""")


def files(folder: Path) -> Iterator[Path]:
    """The files below a folder, without what was built, installed or cached there."""
    for parent, children, names in os.walk(folder):
        children[:] = sorted(child for child in children if child not in SKIPPED
                             and (child == ".ci" or not child.startswith("."))
                             and not Path(parent, child, "CMakeCache.txt").exists())
        yield from (path for name in sorted(names) if (path := Path(parent, name)).is_file())


def text_of(path: Path) -> str:
    """A file's text, which is empty for a binary file."""
    data = path.read_bytes()
    if path.suffix == ".gz" and data.startswith(b"\x1f\x8b"):
        data = gzip.decompress(data)
    return "" if b"\0" in data else data.decode(errors="replace")


def without(pattern: re.Pattern[str], text: str) -> str:
    """The text without the pattern's matches, and with every line in its place."""
    return pattern.sub(lambda match: "\n" * match[0].count("\n"), text)


def slug(heading: str) -> str:
    """The anchor that GitHub gives to a heading."""
    words = re.sub(r"\]\([^)]*\)", "", heading).lower().split()
    return re.sub(r"[^\w-]", "", "-".join(words))


@functools.cache
def anchors(page: Path) -> set[str]:
    """The anchors of a page. A repeated heading gets a number."""
    found: set[str] = set()
    for heading in HEADING.findall(without(FENCE, text_of(page))):
        anchor, count = slug(heading), 0
        while anchor in found:
            count += 1
            anchor = f"{slug(heading)}-{count}"
        found.add(anchor)
    return found


def fault(target: Path, anchor: str) -> str | None:
    """What is wrong with a reference, if anything."""
    if not target.exists():
        return "no such file"
    if anchor and target.suffix == ".md" and anchor not in anchors(target.resolve()):
        return "no such heading"
    return None


def link_faults(path: Path, text: str, folder: Path) -> Iterator[tuple[int, str]]:
    """The dead links of a Markdown file, each with its line."""
    prose = without(CODE, without(FENCE, text))
    for match in LINK.finditer(prose):
        url = match[1] or match[2]
        if SCHEME.match(url):
            continue
        name, _, anchor = unquote(url).partition("#")
        target = Path(os.path.normpath(path.parent / name)) if name else path
        what = fault(target, anchor) if target.is_relative_to(folder) else "outside the folder"
        if what:
            yield prose.count("\n", 0, match.start()) + 1, f"{what}: {url}"


def page_faults(text: str, pages: Path) -> Iterator[tuple[int, str]]:
    """The missing pages and headings that a text names, each with its line."""
    for match in PAGE.finditer(text):
        heading = re.sub(r"\n\s*[*#]", " ", match[3] or "")  # A comment may break the heading over two lines.
        if what := fault(pages / match[1], match[2] or slug(heading)):
            yield text.count("\n", 0, match.start()) + 1, f"{what}: {' '.join(match[0].split())}"


def main() -> int:
    folders = [Path(name).resolve() for name in sys.argv[1:]]
    if len(folders) not in (1, 2) or not all(folder.is_dir() for folder in folders):
        print("usage: check_links.py FOLDER [PAGES]", file=sys.stderr)
        return 2
    folder, pages = folders[0], folders[-1]
    status = 0
    for path in files(folder):
        text = text_of(path)
        faults = []
        if path.suffix == ".md":
            faults += link_faults(path, text, folder)
            text = without(LINK, text)
        for line, what in sorted([*faults, *page_faults(text, pages)]):
            print(f"{path.relative_to(folder)}:{line}: {what}")
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
