"""The verdicts of `sim` and `run` say what was tested, and both commands take the same input.

Run as: python3 test_verdicts.py BUILD [UNITTEST-ARGUMENT...]"""
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest
from typing import Any

BUILD = pathlib.Path(sys.argv[1]).resolve()
SIM = "sim --limits l.yaml --regions 2 --nodes 2 --lasts 30s --rps 200 --schedule s.txt"
LOOSE = "scope: global, cap: loose"
UNREACHED = ("signals: {cpu: {gauge: true}}\n"
             "limits: [{name: used, key: k, rate: 2/s}, {name: busy, when: {signal.cpu: {above: 80}}, rate: 5/s}]")


def by_name(run: dict[str, Any]) -> dict[str, Any]:
    return {limit["limit"]: limit for limit in run["central"]["limits"]}


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.program = BUILD / "headroom-chaos"

    def write(self, name: str, text: str) -> None:
        (self.folder / name).write_text(text, encoding="utf-8")

    def prints(self, arguments: str, status: int = 0) -> str:
        result = subprocess.run([self.program, *arguments.split()], capture_output=True, text=True, cwd=self.folder,
                                env={"TMPDIR": str(self.folder)}, timeout=200, check=False)
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        return result.stdout or result.stderr

    def result(self, arguments: str, status: int = 0) -> dict[str, Any]:
        return dict(json.loads(self.prints(f"{arguments} --json", status)))

    def assert_names_the_untested(self, command: str) -> None:
        self.write("l.yaml", UNREACHED)
        self.assertRegex(self.prints(f"{command} --report r.html"), r"\nverdict: \w+, but left untested: busy\n$")
        self.assertIn(">1 limit untested; ", (self.folder / "r.html").read_text(encoding="utf-8"))
        limits = by_name(self.result(f"{command} --strict", status=1))
        self.assertEqual([name for name, limit in limits.items() if limit.get("untested")], ["busy"])

    def assert_caveat(self, command: str, schedule: str, caveat: str) -> None:
        self.write("l.yaml", "limits: [{name: q, key: k, quota: 1M/year}]")
        self.write("s.txt", schedule)
        self.assertRegex(self.prints(f"{command} --strict --report r.html", status=1), rf"\nverdict: \w+; {caveat}\n$")
        self.assertRegex((self.folder / "r.html").read_text(encoding="utf-8"), f"badge soft[^<]*; {caveat}<")


class Simulated(Case):
    def test_a_late_fault_is_in_the_verdict(self) -> None:
        self.assert_caveat(SIM, "6s 13s cut us\n1m 3s crash us-1", "faults not injected: 1")

    def test_a_large_quota_shows_the_difference_between_whole_and_share(self) -> None:
        self.write("s.txt", "6s 13s cut us")
        self.write("l.yaml", f"limits: [{{name: whole, key: k, quota: 1M/month, {LOOSE}, on_partition: whole}},"
                             f" {{name: share, key: k, quota: 1M/month, {LOOSE}}}]")
        limits = by_name(self.result(f"{SIM} --strict"))
        self.assertGreater(limits["whole"]["wrongly_admitted"], 2 * limits["share"]["wrongly_admitted"])
        self.assertEqual(limits["whole"]["denied_under_85"], 0)

    def test_limits_of_any_size_run_out_during_a_short_and_early_fault(self) -> None:
        self.write("s.txt", "5s 2s cut us")
        self.write("l.yaml", "limits: [{name: a, key: k, quota: 9000000M/year}, {name: b, key: k, rate: 5M/h},"
                             " {name: c, quota: 250M/month, scope: global}]")
        self.assertNotIn("untested", self.prints(f"{SIM} --strict"))

    def test_unanswered_requests_count_for_their_limit(self) -> None:
        self.write("s.txt", "10s 5s kill us-1")
        self.write("l.yaml", UNREACHED)
        run = self.result(SIM)
        self.write("runs", json.dumps(run) + "\n")
        self.assertEqual([fault["kind"] for fault in run["faults"]], ["crash"])
        self.assertGreater(by_name(run)["used"]["unanswered"], 0)
        attempts = next(int(gap.split()[-1]) for gap in run["not_checked"] if "no answer" in gap)
        self.assertLessEqual(4 * by_name(run)["used"]["unanswered"], attempts)  # each was retried three times
        self.assertEqual(by_name(run)["busy"]["unanswered"], 0)
        self.assertRegex(self.prints("report runs"), f"  used .*; {by_name(run)['used']['unanswered']} unanswered\n")

    def test_an_untested_limit_is_in_the_verdict(self) -> None:
        self.write("s.txt", "10s 5s cut us")
        self.assert_names_the_untested(SIM)

    def test_run_names_a_fault_that_is_only_simulated(self) -> None:
        for line, words in (("clog us", "clog"), ("cut us-1", "cut for single nodes or within a region"),
                            ("crash us on merge 1 sender", "crash on a transfer")):
            self.write("s.txt", f"1s 1s {line}")
            self.assertRegex(self.prints("run --schedule s.txt", status=2), rf"cannot inject {words}: .*\(s.txt\)")


class Real(Case):
    def test_an_unchecked_bound_and_a_late_fault_are_in_the_verdict(self) -> None:
        command = "run --limits l.yaml --regions eu --nodes 1 --schedule s.txt --rps 100 --lasts 3s"
        self.assert_caveat(command, "500 2000 drift eu-1 10", "no bound was checked for: q")
        self.assert_caveat(command, "1m 3s crash eu-1", "faults not injected: 1")

    def test_a_schedule_and_a_rate_of_sim_work_and_unanswered_requests_count(self) -> None:
        self.write("l.yaml", "limits: [{name: q, key: k, quota: 1M/year}]")
        self.write("s.txt", "1s 2s crash iad-1\n1s 1s cut fra\n2s 1s step-wall fra -1h\n2s 1s loss fra iad 20%\n"
                            "3s 1s delay all 20ms\n1m 1s pause all")
        run = self.result("run --limits l.yaml --regions fra,iad --nodes 1 --schedule s.txt --rps 100 --lasts 5s "
                          "--strict", status=1)  # for the late pause
        self.assertNotIn("untested", by_name(run)["q"])
        regions = [region for phase in run["phases"] for region in phase["regions"]]
        self.assertAlmostEqual(sum(region["offered"] for region in regions), 450, delta=60)
        self.assertGreater(by_name(run)["q"]["unanswered"], 0)
        self.assertEqual(by_name(run)["q"]["unanswered"], sum(region["no_answer"] for region in regions))
        self.assertIn("faults that were not injected, being after the run's end: 2", run["not_checked"])

    def test_the_default_scenario_takes_any_names(self) -> None:
        self.write("l.yaml", "limits: [{name: q, key: k, rate: 1/s}]")
        self.assertIn(" cut iad\n", self.prints("run --limits l.yaml --regions fra,iad,sin --nodes 1 --lasts 3s"))

    def test_an_untested_limit_is_in_the_verdict(self) -> None:
        self.write("s.yaml", "{cluster: {regions: 2, nodes: 1}, lasts: 4s, faults: [{for: 1500ms, crash: us-1}]}")
        self.assert_names_the_untested("run s.yaml --limits l.yaml")

    def test_nodes_that_break_a_guarantee_fail_the_default_scenario(self) -> None:
        """The nodes get other limits than the judge, through a script that stands in the place of headroomd."""
        pairs = {"regional": ("quota: 40/year", "quota: 42/year"),
                 "early": ("quota: 40/year", "quota: 20/year"),
                 "rate": ("rate: 2/s", "rate: 3/s"),
                 "strict": ("quota: 40/year, scope: global", f"quota: 40/year, {LOOSE}, on_partition: whole"),
                 "loose": (f"quota: 60/year, {LOOSE}", "quota: 60/year"),
                 "right": (f"quota: 40/year, {LOOSE}, on_partition: whole",) * 2}
        for side, file in enumerate(("l.yaml", "other.yaml")):
            self.write(file, "limits:\n" + "".join(f"- {{name: {name}, key: {name}, {pair[side]}}}\n"
                                                   for name, pair in pairs.items()))
        self.program = pathlib.Path(shutil.copy(self.program, self.folder))
        self.write("headroomd", f'#!/bin/sh\nsed -i s,/l.yaml,/other.yaml, "$2"\nexec "{BUILD}/headroomd" "$@"\n')
        (self.folder / "headroomd").chmod(0o755)
        run = self.result("run --limits l.yaml --nodes 1 --lasts 20s", status=1)
        self.assertEqual([(check["check"], check["measured"]) for check in run["checks"] if not check["held"]],
                         [("bounds", "1 of 6")])


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
