"""The limits files in the manual are valid, the commands beside them work, and the reference has every field."""
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import textwrap

import cli

sys.path.insert(0, os.path.join(cli.SOURCE, "tests", "lib", "py"))
import mmdb  # noqa: E402

DOCS = pathlib.Path(cli.SOURCE, "docs")
REFERENCE = DOCS / "reference/limits-file.md"
LIMITS_FILE = re.compile(r"(?m)^(attributes|lists|signals|rules|limits):$")


def blocks(page):
    """The kind and text of each block of code."""
    found = re.findall(r"(?ms)^ *```(\w+)\n(.*?)^ *```", page.read_text(encoding="utf-8"))
    return [(kind, textwrap.dedent(text)) for kind, text in found]


def table(heading):
    """The rows of the first table under a heading of the reference, as lists of cells."""
    section = REFERENCE.read_text(encoding="utf-8").partition(f"\n## {heading}\n")[2]
    rows = re.search(r"(?m)(^\|.*\n)+", section)[0].splitlines()[2:]
    return [[cell.strip() for cell in row.split("|")[1:-1]] for row in rows]


def names(rows):
    return sorted(name for row in rows for name in re.findall(r"`(\w+)`", row[0]))


class Reference(cli.Case):
    DEFINITIONS = json.loads((DOCS / "limits.schema.json").read_text())["definitions"]

    def test_the_tables_have_the_fields_and_defaults_of_the_schema(self):
        for heading, definition in {"Fields of a limit": "limit", "Penalties": "penalty", "Attributes": "attribute",
                                    "Signals": "signal", "Rules": "rule"}.items():
            with self.subTest(heading):
                fields, rows = self.DEFINITIONS[definition]["properties"], table(heading)
                # The table of a limit says once that the others take a description too.
                self.assertEqual(names(rows), sorted(f for f in fields if f != "description" or definition == "limit"))
                for name, shown, *_ in rows:
                    if default := fields.get(name.strip("`"), {}).get("default"):
                        self.assertEqual(shown, f"`{default}`".replace("'", ""), name)

    def test_the_table_of_algorithms_has_those_of_the_schema(self):
        algorithms = self.DEFINITIONS["limit"]["properties"]["algorithm"]["anyOf"][0]["enum"]
        self.assertEqual(names(table("Algorithms")), sorted(algorithms))


class Guides(cli.Case):
    def test_every_limits_file_is_valid(self):
        self.write("banned.txt", "192.0.2.1\n")
        mmdb.write(pathlib.Path(self.folder, "country.mmdb"), {"192.0.2.0/24": {"country": {"iso_code": "DE"}}})
        pages = [*DOCS.glob("*.md"), *DOCS.glob("guides/*.md"), REFERENCE]
        files = [text for page in pages for kind, text in blocks(page) if kind == "yaml" and LIMITS_FILE.search(text)]
        self.assertGreater(len(files), 15)
        for text in files:
            with self.subTest(text):
                self.write("limits.yaml", text if "limits:" in text else text + "limits: []\n")
                self.assertRegex(self.prints("config", "check", "limits.yaml"), r"^limits.yaml: ok")

    def serve(self, limits):
        """Starts a node with --dev, as a reader of the guides does, and returns its address."""
        daemon = os.path.join(os.path.dirname(cli.HEADROOM), "headroomd")
        node = self.enterContext(subprocess.Popen(
            [daemon, "--dev", "--rpc", "127.0.0.1:0", "--limits", self.write("limits.yaml", limits)],
            cwd=self.folder, text=True, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        self.addCleanup(node.terminate)
        return re.search(r"rpc (\S+),", node.stdout.readline())[1]

    def test_explain_takes_a_cost_with_and_without_a_node(self):
        node = self.serve("limits: [{name: a, rate: 9/s, cost: [{when: {route: x}, cost: 2}]}]")
        for source in (["--node", node], ["--limits", "limits.yaml"]):
            self.assertIn("  cost 7, the request's own\n", self.prints("explain", "route=y", "--cost", "7", *source))

    def test_the_commands_of_write_limits_work_with_the_file_before_them(self):
        printed, limits = [], ""
        for kind, text in blocks(DOCS / "guides/write-limits.md"):
            if kind == "yaml":
                limits = text
            if kind != "sh":  # The Python client's tests run the blocks of Python.
                continue
            node = self.serve(limits)
            printed += [self.prints(*shlex.split(line)[1:], "--node", node).strip() for line in text.splitlines()]
        self.assertEqual(printed, ["added", "removed", "reported", "reported", "cleared", "reported", "set"])


if __name__ == "__main__":
    cli.main()
