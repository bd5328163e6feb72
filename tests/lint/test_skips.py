"""tests/ctest.sh on planted tests: it reports each kind of skip, and under CI fails on those that are not listed."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

TESTS = pathlib.Path(__file__).resolve().parents[1]
CASES = '''
import sys, unittest
class Cases(unittest.TestCase):
    @unittest.skip("no <tool> & no disk")
    def test_plain(self): pass
    def test_noisy(self):
        """A docstring."""
        print("noise", file=sys.stderr)
        self.skipTest("it's late")
    def test_parts(self):
        for part in 1, 2:
            with self.subTest(part=part):
                self.skipTest("not this part")
    def test_runs(self): pass
class Whole(unittest.TestCase):
    @classmethod
    def setUpClass(cls): raise unittest.SkipTest("no class")
    def test_any(self): pass
unittest.main()
'''
CMOCKA = ("[ RUN      ] told\nskipped: no disk (a+b) [c]\n[  SKIPPED ] told\n[ RUN      ] silent\n[  SKIPPED ] silent\n"
          "[ RUN      ] runs\n[       OK ] runs\n[  SKIPPED ] 2 test(s), listed below:\n[  SKIPPED ] told\n")
PROJECT = f"""
add_test(passes sh -c "echo 'lines were skipped: 2'")
add_test(whole sh -c "echo 'skipped: no root' && exit 77")
add_test(silent sh -c "exit 77")
set_tests_properties(whole silent PROPERTIES SKIP_RETURN_CODE 77)
add_test(matched bash timed.sh sh -c "echo 'it needs root' && exit 1")
set_tests_properties(matched PROPERTIES SKIP_REGULAR_EXPRESSION "needs root")
add_test(off true)
set_tests_properties(off PROPERTIES DISABLED ON)
add_test(late sh -c "seq 100000 && echo 'skipped: after much output'")
add_test(cmocka cat cmocka.txt)
add_test(verbose "{sys.executable}" cases.py -v)
add_test(terse "{sys.executable}" cases.py)
"""
SKIPS = ["whole: no root", "silent: no reason given", "matched: it needs root", "off: disabled",
         "late: after much output", "cmocka, told: no disk (a+b) [c]", "cmocka, silent: no reason given",
         "verbose, test_noisy: it's late", "verbose, test_parts: not this part",
         "verbose, test_plain: no <tool> & no disk", "verbose, setUpClass: no class",
         "terse: 5 of its cases; unittest.main(verbosity=2) names them"]


class Skips(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in "ctest.sh", "quiet.sh", "skips.awk", "timed.sh":
            shutil.copy(TESTS / name, self.folder)
        for name, text in {"CTestTestfile.cmake": PROJECT, "cases.py": CASES, "cmocka.txt": CMOCKA}.items():
            (self.folder / name).write_text(text)

    def ctest(self, listed, *arguments, **variables):
        """The exit status, the skips that are reported, and the lines that are asked for."""
        (self.folder / "skips.txt").write_text("".join(f"{line}\n" for line in listed))
        done = subprocess.run(["sh", "ctest.sh", *arguments], cwd=self.folder, text=True, capture_output=True,
                              env={"PATH": os.environ["PATH"], **variables}, check=False)
        printed, _, asked = done.stdout.partition("skips.txt:\n")
        reported = [line.removeprefix("skipped ") for line in printed.splitlines() if line.startswith("skipped ")]
        return done.returncode, sorted(reported), sorted(asked.splitlines())

    def test_outside_ci_skips_are_only_reported(self):
        self.assertEqual(self.ctest([]), (0, sorted(SKIPS), []))

    def test_under_ci_the_lines_that_are_asked_for_make_it_pass(self):
        self.assertEqual(self.ctest(["# a comment", ""], CI="true"), (1, sorted(SKIPS), sorted(SKIPS)))
        self.assertEqual(self.ctest([*SKIPS, "absent: need not happen"], CI="true"), (0, sorted(SKIPS), []))

    def test_a_line_must_match_the_test_and_the_whole_reason(self):
        for line, status in [("whole: no", 1), ("hole: no root", 1), ("whole: no r..t", 1), ("w*: no *", 0)]:
            with self.subTest(line):
                self.assertEqual(self.ctest([line], "-R", "whole", CI="true")[0], status)

    def test_a_failed_test_fails_the_run_and_each_time_is_kept(self):
        (self.folder / "CTestTestfile.cmake").write_text(f"""
            add_test(waits bash timed.sh sleep 0.2)
            add_test(fails bash timed.sh false)
            add_test(spins bash timed.sh "{sys.executable}" -c "import time\nwhile time.process_time() < 0.3: pass")""")
        self.assertNotEqual(self.ctest([], CI="true", HEADROOM_TEST_TIMES="times")[0], 0)
        rows = [line.split("\t") for line in (self.folder / "times").read_text().splitlines()]
        self.assertEqual([row[2:] for row in rows], [["run", "waits"], ["fail", "fails"], ["run", "spins"]])
        self.assertGreaterEqual(float(rows[0][0]), 0.2)
        self.assertEqual([float(row[1]) >= 0.2 for row in rows], [False, False, True])


if __name__ == "__main__":
    unittest.main()
