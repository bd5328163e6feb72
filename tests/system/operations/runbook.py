"""The code blocks of docs/operate/runbook, for tests that follow its procedures as printed."""
import dataclasses
import pathlib
import re
import textwrap

SOURCE = pathlib.Path(__file__).resolve().parents[3]


@dataclasses.dataclass(frozen=True)
class Block:
    language: str  # "sh": commands for one machine; "yaml": keys to put into its node file
    text: str

    def replace(self, old, new):
        """The block with one of the page's example values, such as an address, replaced by the test's."""
        assert old in self.text, f"{old!r} is not in:\n{self.text}"
        return Block(self.language, self.text.replace(old, new))


def blocks(page, heading):
    """The sh and yaml blocks between this heading and the next, in order. Unpack the list into names, so that a test
    fails when the page gains a step."""
    text = (SOURCE / "docs/operate/runbook" / f"{page}.md").read_text(encoding="utf-8")
    found, current = [], None
    for match in re.finditer(r"^#+ ([^\n]*)$|^ *```(\w*)\n(.*?)^ *```$", text, re.MULTILINE | re.DOTALL):
        if match[1] is not None:
            current = match[1]
        elif current == heading and match[2] in ("sh", "yaml"):
            found.append(Block(match[2], textwrap.dedent(match[3])))
    assert found, f"{page}.md has no commands under {heading!r}"
    return found
