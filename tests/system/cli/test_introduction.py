"""The pages that a newcomer reads first: they stay short, their figures are the measured ones, and their chart is real.
test_guides.py checks their limits files, and test_readme.py their commands."""
import os
import pathlib
import re
import runpy
import subprocess
from xml.etree import ElementTree

import cli
import yaml

SOURCE = pathlib.Path(cli.SOURCE)
DOCS = SOURCE / "docs"
SVG = "{http://www.w3.org/2000/svg}"
NUMBER = r"\b\d+(?:[.,]\d+)*"
slug = runpy.run_path(str(SOURCE / "tests/lint/check_links.py"))["slug"]


def sections(page):
    """The text below each heading, by its anchor."""
    parts = re.split(r"(?m)^##+ (.*)\n", page.read_text(encoding="utf-8"))
    return dict(zip(map(slug, parts[1::2]), parts[2::2], strict=True))


class Pages(cli.Case):
    def test_concepts_teaches_at_most_20_terms(self):
        terms = re.findall(r"\*\*([^*]+)\*\*", (DOCS / "concepts.md").read_text(encoding="utf-8"))
        self.assertIn("counter", terms)
        self.assertLessEqual(len(terms), 20, terms)

    def test_each_figure_of_the_readme_is_in_the_benchmark_that_it_links_to(self):
        measured = sections(DOCS / "reference/benchmarks.md")
        figures = sections(SOURCE / "README.md")["figures"].split("\n- ")[1:]
        self.assertEqual(len(figures), 3)
        for figure in figures:
            with self.subTest(figure):
                section = measured[re.search(r"benchmarks\.md#([\w-]+)", figure)[1]]
                self.assertLessEqual(set(re.findall(NUMBER, figure)), set(re.findall(NUMBER, section)))

    def test_ten_needs_have_a_limits_file_each(self):
        needs = sections(DOCS / "guides/which-limit.md")
        self.assertEqual([text.count("```yaml\nlimits:\n") for text in needs.values()], [1] * 10 + [0])

    def test_global_limits_with_a_key_are_loose_in_all_examples(self):
        files = [*DOCS.glob("examples/*/limits.yaml"), SOURCE / "deploy/sample/limits.yaml"]
        texts = [path.read_text(encoding="utf-8") for path in files]
        for page in (SOURCE / "README.md", *DOCS.glob("*.md"), *DOCS.glob("guides/*.md")):
            texts += re.findall(r"(?ms)^```yaml\n((?:#[^\n]*\n)?limits:\n.*?)^```", page.read_text(encoding="utf-8"))
        limits = [limit for text in texts for limit in yaml.safe_load(text)["limits"]
                  if limit.get("scope") == "global" and "key" in limit]
        self.assertGreater(len(limits), 10)
        self.assertEqual([limit for limit in limits if limit.get("cap") != "loose"], [])


class Pictures(cli.Case):
    def test_each_has_a_title_and_a_description(self):
        pictures = list(DOCS.glob("images/*.svg"))
        self.assertGreaterEqual(len(pictures), 4)
        for path in pictures:
            picture = ElementTree.parse(path)
            self.assertTrue(picture.findtext(f"{SVG}title") and picture.findtext(f"{SVG}desc"), path)

    def test_the_commands_below_the_chart_make_one(self):
        """Its numbers change with the product, so the new chart is not compared with the manual's."""
        section = sections(DOCS / "guides/global-limits.md")["see-it-in-a-simulation"]
        for name in ("docs", "site"):
            os.symlink(SOURCE / name, f"{self.folder}/{name}")
        subprocess.run(["sh", "-ec", re.search(r"(?s)```sh\n(.*?)```", section)[1]], cwd=self.folder, timeout=240,
                       env=os.environ | {"PATH": f"{os.path.dirname(cli.HEADROOM)}:{os.environ['PATH']}"},
                       stdout=subprocess.DEVNULL, check=True)
        chart = ElementTree.parse(pathlib.Path(self.folder, re.search(r"images/(\S+\.svg)", section)[1]))
        self.assertEqual([area.findtext(f"{SVG}title") for area in chart.findall(f".//{SVG}path[@class='share']")],
                         ["eu", "us", "ap"])
        self.assertLessEqual({"admitted in us", "sustained rate", "cut us eu"},
                             {text.text for text in chart.iter(f"{SVG}text")})
        totals = chart.findtext(f"{SVG}desc").replace(",", "")
        admitted, central = map(int, re.search(r"admitted (\d+) of .* limiter (\d+)", totals).groups())
        self.assertTrue(0 < admitted <= central, totals)


if __name__ == "__main__":
    cli.main()
