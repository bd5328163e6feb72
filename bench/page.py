"""Writes a benchmark's results into the manual."""
import pathlib
import re

DOCS = pathlib.Path(__file__).resolve().parent.parent / "docs"
BENCHMARKS, MEASURING = DOCS / "reference/benchmarks.md", DOCS / "internals/measuring.md"


def publish(heading: str, results: str, page: pathlib.Path = BENCHMARKS) -> None:
    """Replaces what stands between the section's command and the next heading."""
    text, count = re.subn(rf"(?s)(\n{re.escape(heading)}\n(?:(?!\n#).)*?\n    python3 [^\n]*\n).*?(?=\n#)",
                          lambda found: f"{found[1]}\n{results.strip()}\n", page.read_text(encoding="utf-8"))
    if count != 1:
        raise RuntimeError(f"{page} has no section `{heading}` with a command")
    page.write_text(text, encoding="utf-8")
