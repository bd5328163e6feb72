"""The scenarios `dead-link` and `clock-skew` in clusters that cannot mask them, and with nodes of release 0.3.0.

Each script is run as: python3 test_SUBJECT.py BUILD [UNITTEST-ARGUMENT...]"""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

BUILD = pathlib.Path(sys.argv[1]).resolve()
RELEASED = pathlib.Path(os.environ.get("HEADROOM_RELEASED_BUILD") or BUILD.parent / "released").resolve()
LIMITS = """limits:
  - {name: rate, key: a, rate: 6 per 3s, scope: global, cap: loose}
  - {name: monthly, key: b, quota: 20/month, scope: global, cap: loose, on_partition: whole}
  - {name: cap, when: {route: pay}, rate: 10/s, scope: global}
"""


def violated(run):
    return {check["check"]: check.get("example") for check in run["checks"] if not check["held"]}


def checks(run):
    return [check["check"] for check in run["checks"]]


class Case(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        self.chaos = BUILD / "headroom-chaos"
        self.write("l.yaml", LIMITS)

    def write(self, name, text):
        (self.folder / name).write_text(text, encoding="utf-8")

    def prints(self, arguments, status):
        result = subprocess.run([self.chaos, *arguments.split()], stdin=subprocess.DEVNULL, capture_output=True,
                                text=True, cwd=self.folder, env={**os.environ, "TMPDIR": str(self.folder)},
                                timeout=150, check=False)
        self.assertEqual((result.returncode, result.stderr), (status, ""), result.stdout)
        return result.stdout

    def result(self, arguments, status):
        return json.loads(self.prints(f"run {arguments} --limits l.yaml --nodes 1 --json", status))


class Shapes(Case):
    def test_a_dead_link_between_the_only_two_regions_is_called_a_split(self):
        run = self.result("dead-link --regions 2 --lasts 10s", 0)
        self.assertIn("no third region can bridge the cut, so it is a network split", run["not_checked"])
        self.assertIn("not judged, since they follow on_partition then: rate, monthly", run["not_checked"])
        self.assertEqual(checks(run), ["counted", "bounds", "answers", "heals", "processes"])

    def test_one_region_shares_nothing_and_its_quotas_follow_its_clocks(self):
        text = self.prints("run clock-skew --limits l.yaml --regions us --nodes 1 --lasts 6s", 0)
        self.assertIn("  - not judged, since they follow the step then: monthly\n", text)
        self.assertRegex(text, r"(?m)^  monthly .*   not shared; [1-9]\d* wrongly admitted")
        self.assertNotIn("exact", text)

    def test_limits_that_the_faults_cannot_affect_are_pointed_out(self):
        self.write("l.yaml", "limits: [{name: rate, key: a, rate: 20/m}]")
        self.write("s.yaml", "lasts: 3s\nexpect: {masked: true}\n"
                             "faults: [{at: 1s, for: 1s, cut: eu us}, {at: 1s, for: 1s, step-wall: ap 40d}]\n")
        gaps = self.result("s.yaml", 0)["not_checked"]
        for gap in ("no limit is global, so none uses the links between regions",
                    "no limit is a quota, so none depends on the date", "faults too short for the check reported: 2"):
            self.assertIn(gap, gaps)

    def test_a_step_of_all_regions_reopens_a_quota_that_is_far_from_exhausted(self):
        self.write("l.yaml", "limits: [{name: large, key: a, quota: 1M/month, cost: 1}]")
        self.write("s.yaml", "cluster: {regions: 2}\nlasts: 8s\nload: 20/s\nexpect: {masked: true}\n"
                             "faults: [{at: 4s, step-wall: eu 32d}, {at: 4s, step-wall: us 32d}]\n")
        run = self.result("s.yaml --report r.html", 1)
        self.assertEqual((run["central"]["wrongly_admitted"], list(violated(run))), (0, ["counted"]))
        self.assertRegex(violated(run)["counted"], r"had room for 9999\d\d of large, but at most 999\d+ were left")
        page = (self.folder / "r.html").read_text(encoding="utf-8")
        self.assertIn(violated(run)["counted"], page)
        self.assertIn("step-wall us-1 32d", page)
        self.write("runs", json.dumps(run) + "\n")
        self.assertIn("counted", self.prints("report runs", 1))


class Released(Case):
    """headroom-chaos starts the headroomd that is beside it."""

    def setUp(self):
        super().setUp()
        self.chaos = shutil.copy(self.chaos, self.folder)
        (self.folder / "headroomd").symlink_to(RELEASED / "level-five" / "headroomd")

    def test_dead_link_fails(self):
        found = violated(self.result("dead-link --lasts 36s", 1))
        self.assertLessEqual({"counted", "denied_under_85", "reported"}, set(found))
        self.assertEqual(found["reported"], "no node had the problem link_down")

    def test_clock_skew_fails(self):
        found = violated(self.result("clock-skew --lasts 24s", 1))
        self.assertRegex(found["counted"], r"had room for \d+ of monthly")
        self.assertEqual(found["reported"], "no node had the problem clock_wrong")


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0]] + sys.argv[2:])
