"""The site's configuration and hooks, on a small tree with planted faults. Run it with `.ci/run site`."""
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

SITE = pathlib.Path(__file__).resolve().parents[2] / "site"
HOME = "docs" + "/README.md"  # in halves, so that check_links.py takes these names for no pages
TREE = {
    HOME: "# Home\n[a](../tools/README.md#why-the-cap_1) [b](../tools/a.conf) [c](../tools) [d](https://a.example)\n"
          "`[e](nowhere.md)`\n1. one\n   - inner\n\n   ```sh\n   code\n   ```\n2. two\n\n| h |\n| - |\n| `x\\|y` |\n",
    "docs/examples/new/limits.yaml": "limits: []\n",
    "tools/README.md": "# Tools\n## Why? The `cap_1`\n[home](../docs) [example](../docs/examples/new)\n",
    "tools/a.conf": "listen 80;\n",
    "site/test.yml": "INHERIT: mkdocs.yml\nnav: [README.md, examples/*, ../tools/README.md]\n",
}


class Site(unittest.TestCase):
    def build(self, files):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SITE, self.root / "site")
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)
        return subprocess.run([sys.executable, "-m", "mkdocs", "build", "--config-file", "site/test.yml"],
                              cwd=self.root, capture_output=True, text=True, timeout=300, check=False)

    def page(self, address):
        return (self.root / "build/site" / address).read_text()

    def test_what_a_page_links_to_is_on_the_site(self):
        result = self.build(TREE)
        self.assertEqual(result.returncode, 0, result.stderr)
        for address in ("source/tools/index.html#why-the-cap_1", "source/tools/a.conf.html", "source/tools/files.html",
                        "examples/new/files.html"):
            self.assertIn(f'href="{address}"', self.page("index.html"))
        self.assertEqual(self.page("source/tools/a.conf"), TREE["tools/a.conf"])
        self.assertIn('<a href="limits.yaml" download>', self.page("examples/new/files.html"))
        self.assertIn("examples/new/files.html#limitsyaml", self.page("search/search_index.js"))
        self.assertRegex(self.page("index.html"), r"(?s)<ol>.*one.*<ul>.*inner.*</ul>.*<pre>.*code.*two.*</ol>")
        self.assertIn("<td><code>x|y</code></td>", self.page("index.html"))

    def test_each_fault_is_reported_and_fails_the_build(self):
        result = self.build(TREE | {
            HOME: TREE[HOME] + "\n[a](gone.md) [b](../tools/README.md#gone) [c](../gone)\n"
                               "![d](https://a.example/d.png)\n\n<script src='//a.example/e.js'></script>\n"
                               "\n![f](f.svg)\n",
            "docs/f.svg": "<svg><style>@import 'https://a.example/f.css';</style></svg>",
            "docs" + "/forgotten.md": "# Forgotten\n",
            "site/theme/assets/manual.css": "@font-face { src: url(https://a.example/g.woff2); }"})
        self.assertEqual(result.returncode, 1)
        for fault in ("link 'gone.md'", "anchor '#gone'", "link '../gone'", "- forgotten.md",
                      "host: https://a.example/d.png", "host: //a.example/e.js", "host: https://a.example/f.css",
                      "host: https://a.example/g.woff2"):
            self.assertIn(fault, result.stderr)
        self.assertIn("Aborted with 8 warnings", result.stdout + result.stderr)


if __name__ == "__main__":
    unittest.main()
