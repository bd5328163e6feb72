"""Writes a benchmark's results into docs/reference/benchmarks.md."""
import pathlib
import re

DOCS = pathlib.Path(__file__).resolve().parent.parent / "docs"
PAGE = DOCS / "reference/benchmarks.md"


def publish(heading: str, results: str) -> None:
    """Replaces what stands between the section's command and the next heading."""
    text, count = re.subn(rf"(?s)(\n{re.escape(heading)}\n(?:(?!\n#).)*?\n    python3 [^\n]*\n).*?(?=\n#)",
                          lambda found: f"{found[1]}\n{results.strip()}\n", PAGE.read_text(encoding="utf-8"))
    if count != 1:
        raise RuntimeError(f"{PAGE} has no section `{heading}` with a command")
    PAGE.write_text(text, encoding="utf-8")
