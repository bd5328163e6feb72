"""A MkDocs hook that rewrites lists and tables for Python-Markdown, so that pages look as in a repository viewer.

In CommonMark, an item's content is indented as far as its first line's text, and a list may follow text directly.
Python-Markdown needs four spaces for each level, and an empty line before a list and after an item's paragraphs.
In a table, it would also show the backslash of a `\\|` in code.
"""

import re

ITEM = re.compile(r"(?:[-*]|\d+\.) +")
FENCE = re.compile(r"`{3,}")
CODE = re.compile(r"`[^`]*`")


def on_page_markdown(markdown: str, **_: object) -> str:
    lines: list[str] = []
    items: list[int] = []  # the column of the content of each open item
    fence = ""
    follows_item = False  # the lines since the last empty one began with an item
    for line in markdown.splitlines():
        text = line.lstrip(" ")
        column = len(line) - len(text)
        while text and not fence and items and column < items[-1]:
            items.pop()
        indent = column - (items[-1] if items else 0)
        item = ITEM.match(text) if not fence and indent < 4 else None
        if text.startswith("|") and not fence and indent < 4:
            text = CODE.sub(lambda code: code[0].replace("\\|", "|"), text)
        if item and not follows_item:
            lines.append("")
        lines.append(" " * (4 * len(items) + indent) + text)
        follows_item = bool(item or (follows_item and text))
        if item:
            items.append(column + item.end())
        elif fence:
            fence = "" if text.startswith(fence) else fence
        elif opening := FENCE.match(text):
            fence = opening[0]
    return "\n".join(lines)
