"""A MkDocs hook that makes the links of a repository viewer work on the site.

Whatever a page links to becomes a page too: Markdown outside docs/, a text file, or a folder with its files. A link to
something that does not exist is left as it is, for MkDocs to report.
"""

import os
import re
from pathlib import Path
from typing import Any

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files, InclusionLevel
from mkdocs.structure.pages import Page

CODE_OR_LINK = re.compile(r"(?ms)^ *```.*?^ *```|`[^`\n]*`|\]\((?P<path>[^)\s#:]+)(?P<anchor>#[^)\s]*)?\)")
LEFT_BY_TOOLS = re.compile(r"\..*|__pycache__|node_modules|build|dist|.*\.egg-info")
IMAGES = {".png", ".svg"}
LANGUAGES = {".conf": "nginx", ".h": "c", ".jsonl": "json", ".mjs": "js", ".py": "python"}  # else the suffix itself
SHOWN_FIRST = ["limits.yaml", "cases.yaml"]


def entries(folder: Path) -> list[Path]:
    found = [path for path in folder.iterdir() if not LEFT_BY_TOOLS.fullmatch(path.name)]
    return sorted(found, key=lambda path: ([*SHOWN_FIRST, path.name].index(path.name), path.name))


def is_text(path: Path) -> bool:
    return path.is_file() and path.suffix not in IMAGES and b"\0" not in path.read_bytes()


class Site:
    """The site's files by their address, which is the path in docs/, or else source/ and the path in the repository."""

    def __init__(self, config: MkDocsConfig) -> None:
        self.config = config
        self.docs = Path(config.docs_dir).resolve()
        self.root = self.docs.parent
        self.files: dict[str, File] = {}

    def address(self, path: Path) -> str:
        is_manual = path.is_relative_to(self.docs)
        return str(path.relative_to(self.docs) if is_manual else "source" / path.relative_to(self.root))

    def find(self, folder: Path, name: str) -> Path | None:
        path = (folder / name).resolve()
        return path if path.exists() and path.is_relative_to(self.root) and path != self.root else None

    def copy(self, path: Path) -> str:
        address = self.address(path)
        self.files[address] = File.generated(self.config, address, abs_src_path=str(path))
        return address

    def add(self, path: Path) -> str:
        """Adds what shows a file or folder, and all that it links to. Returns its address."""
        if path.is_relative_to(self.docs) and (path / "README.md").exists():
            path /= "README.md"
        if path.is_file() and not is_text(path):
            return self.copy(path)
        is_written = path.suffix == ".md"
        address = self.address(path) + ("" if is_written else "/files.md" if path.is_dir() else ".md")
        if address not in self.files:
            inclusion = InclusionLevel.INCLUDED if is_written else InclusionLevel.NOT_IN_NAV
            file = self.files[address] = File.generated(self.config, address, content="", inclusion=inclusion)
            file.content_string = self.written(path, address) if is_written else self.generated(path, address)
        return address

    def link(self, path: Path, page: str) -> str:
        return os.path.relpath(self.add(path), os.path.dirname(page) or ".")

    def written(self, path: Path, page: str) -> str:
        def relink(match: re.Match[str]) -> str:
            target = self.find(path.parent, match["path"]) if match["path"] else None
            return f"]({self.link(target, page)}{match['anchor'] or ''})" if target else match[0]

        return CODE_OR_LINK.sub(relink, path.read_text(encoding="utf-8"))

    def listing(self, path: Path) -> str:
        """For a page in the file's own folder. The link is HTML, because only that can ask for a download."""
        self.copy(path)
        language = LANGUAGES.get(path.suffix, path.suffix[1:] or "text")
        text = path.read_text(encoding="utf-8").rstrip("\n")
        return f'<a href="{path.name}" download>Download {path.name}</a>\n\n``````{language}\n{text}\n``````'

    def generated(self, path: Path, page: str) -> str:
        is_example = path.parent == self.docs / "examples"
        head = f"# {path.name}\n\nThis is `{path.relative_to(self.root)}` of the source tree."
        if not is_example:
            head = "---\nsearch: {exclude: true}\n---\n" + head
        if path.is_file():
            return f"{head}\n\n{self.listing(path)}\n"
        shown = [entry for entry in entries(path) if entry.suffix != ".md" and is_text(entry)]
        links = [f"- [{entry.name}]({self.link(entry, page)})" for entry in entries(path) if entry not in shown]
        return "\n\n".join([head, "\n".join(links), *(f"## {entry.name}\n\n{self.listing(entry)}" for entry in shown)])

    def navigation(self, item: Any) -> Any:
        """An item of `nav`, with addresses in place of paths."""
        if isinstance(item, dict):
            return {title: self.navigation(child) for title, child in item.items()}
        if isinstance(item, list):
            return [self.navigation(name) for child in item for name in self.expanded(child)]
        path = self.find(self.docs, item)
        return self.add(path) if path else item

    def expanded(self, item: Any) -> list[Any]:
        if not (isinstance(item, str) and item.endswith("/*")):
            return [item]
        return [str(entry) for entry in entries(self.docs / item[:-2])
                if entry.is_dir() or (entry.suffix == ".md" and entry.name != "README.md")]


def on_files(files: Files, config: MkDocsConfig) -> Files:
    site = Site(config)
    config.nav = site.navigation(config.nav)
    for page in sorted(site.docs.rglob("*.md")):
        site.add(page)
    of_theme = [file for file in files if file.src_dir != config.docs_dir]
    return Files([*of_theme, *site.files.values()])


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """A search lists the pages for users before the internals."""
    if page.file.src_uri.startswith("internals/"):
        page.meta.setdefault("search", {"boost": 0.2})
    return markdown
