"""deploy/try.sh on the programs of a build. `.ci/long demo` runs it with its own build.

    python3 test_demo.py BUILD"""
import os
import pathlib
import re
import subprocess
import sys
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(sys.argv[1]).resolve()


class Demo(unittest.TestCase):
    def test_it_shows_progress_percentages_a_verdict_and_the_next_step(self):
        done = subprocess.run(["sh", "deploy/try.sh", "--seconds", "3"], cwd=ROOT, text=True, check=False,
                              env=os.environ | {"HEADROOM_BIN": str(BUILD)}, capture_output=True, timeout=300)
        print(done.stdout, done.stderr)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.assertEqual(re.findall(r"^\[(\d)/7\] .* \.+ done$", done.stdout, re.MULTILINE)[-4:], list("4567"))

        def rows(pattern):
            return [[float(number) for number in row] for row in re.findall(pattern, done.stdout, re.MULTILINE)]

        strict = rows(r"^  \w+ +\d+ +(\d+) +(\d+) +(\d+) +(\d+) +(\d+) +([\d.]+) % +\d+$")
        self.assertEqual(len(strict), 3)
        for *regions, admitted, cap, used in strict:
            self.assertGreater(min(regions), 0)
            self.assertEqual(sum(regions), admitted)
            self.assertLessEqual(admitted, cap)
            self.assertAlmostEqual(used, 100 * admitted / cap, delta=0.06)
        compared = rows(r"^  \w+ +(\d+) +(\d+) +(\d+) +(\d+) +(\d+)$")
        self.assertEqual(len(compared), 4)
        report = (ROOT / "build/try.html").read_text()
        table = report[report.index('id="central"'):].partition("</table>")[0].replace(",", "")
        reported = [[float(cell) for cell in re.findall(r">(\d+)</td>", row)] for row in table.split("<tr><td>")[1:]]
        self.assertEqual(compared, [[decided, *rest] for decided, _, *rest in reported])
        verdict = done.stdout[done.stdout.index("\nVerdict: the limits held"):]
        for what in ("admitted", "denied"):
            rate = re.search(rf"([\d.]+ %) were wrongly {what}", verdict)[1]
            self.assertIn(f">{rate}<", report[report.index(f"wrongly_{what}"):].partition("</tr>")[0])
        honest_denied = int(reported[-1][-1])
        self.assertIn(f"  {honest_denied} of their requests were denied to a customer who had used under 85 %", verdict)
        if honest_denied > 0:
            self.assertIn("some requests within them were denied", verdict)
        self.assertNotIn("of their requests admitted", verdict)
        self.assertTrue((ROOT / re.search(r"docs/\S+\.md", verdict.splitlines()[-1])[0]).is_file())


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
