"""The table of excuses (chaos/check/excuses.h): each quoted text stands on its page, and each excuse is used."""
import pathlib
import re
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
HEADER = ROOT / "chaos/check/excuses.h"
TABLE = HEADER.read_text().replace("\\\n", " ")
GROUNDS = dict(re.findall(r'X\((\w+), "([^"]+)"\)', TABLE))
EXCUSES = [(excuse, name, ground, "".join(re.findall(r'"([^"]*)"', text)))
           for excuse, name, ground, text in re.findall(r'X\((\w+), +"([^"]+)", +(\w+),((?: +"[^"]*")+)\)', TABLE)]


def plain(markdown: str) -> str:
    """On one line, without the targets of links and without emphasis."""
    return " ".join(re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", markdown).replace("*", "").split())


class Excuses(unittest.TestCase):
    def test_every_row_is_read(self) -> None:
        self.assertGreater(len(EXCUSES), 0)
        self.assertEqual(len(GROUNDS) + len(EXCUSES), len(re.findall(r"\bX\([A-Z]", TABLE)))

    def test_each_quoted_text_stands_on_its_page(self) -> None:
        pages = {ground: plain((ROOT / page).read_text())
                 for ground, page in GROUNDS.items() if ground not in ("JUDGE", "UNSTATED")}
        for _, name, ground, text in EXCUSES:
            with self.subTest(name):
                self.assertGreater(len(text), 20)
                self.assertTrue(ground not in pages or text in pages[ground], f"{GROUNDS[ground]} lacks: {text}")

    def test_each_excuse_is_used(self) -> None:
        sources = (path.read_text() for path in ROOT.glob("chaos/**/*.[ch]") if path != HEADER)
        used = {excuse for source in sources for excuse in re.findall(r"\bHR_EXCUSE_(\w+)", source)}
        self.assertEqual({excuse for excuse, *_ in EXCUSES} - used, set())

    def test_each_name_follows_its_constant(self) -> None:
        for excuse, name, *_ in EXCUSES:
            self.assertEqual(name, excuse.lower().replace("_", "-"))


if __name__ == "__main__":
    unittest.main()
