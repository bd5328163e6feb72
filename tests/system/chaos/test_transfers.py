"""Simulated faults inside transfers, small pools and mixed levels lose no stored count.

Run as: python3 test_transfers.py BUILD [UNITTEST-ARGUMENT...]"""
import json
import pathlib
import shlex
import subprocess
import sys
import tempfile
import typing
import unittest

CHAOS = pathlib.Path(sys.argv[1]).resolve() / "headroom-chaos"
SOURCE = pathlib.Path(__file__).resolve().parents[3]
REGION = "--regions 1 --nodes 3 --lasts 35s --flush 100ms --clocks right --start 2026-01-10T12:00:00Z"
FEW = f"{REGION} --quotas --rps 50 --keys 1000"
MANY = f"{REGION} --limits chaos/defects/custody.yaml --rps 400 --keys 100000"

Report = dict[str, typing.Any]


def simulate(options: str, schedule: str) -> subprocess.CompletedProcess[str]:
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as file:
        print(schedule, file=file, flush=True)
        command = [str(CHAOS), "sim", *shlex.split(options), *(["--schedule", file.name] if schedule else [])]
        return subprocess.run(command, capture_output=True, text=True, cwd=SOURCE, timeout=200, check=False)


def verdict_of(report: Report) -> Report:
    return next(each for each in report["invariants"] if each["name"] == "stored-counts-kept")


class Transfers(unittest.TestCase):
    def passes(self, options: str, schedule: str = "") -> Report:
        done = simulate(f"{options} --json", schedule)
        self.assertIn(done.returncode, (0, 1), done.stderr)
        report: Report = json.loads(done.stdout)
        self.assertEqual({each["name"]: each["first"] for each in report["invariants"] if each["violated"]}, {})
        return report

    def keeps_counts(self, options: str, schedule: str) -> None:
        report = self.passes(options, schedule)
        self.assertEqual(report["triggered"], schedule.count(" on "))
        self.assertGreater(verdict_of(report)["checked"], 50)
        self.assertEqual(verdict_of(report)["skipped"], 0)

    def test_a_hand_over_finds_no_room(self) -> None:
        self.keeps_counts(MANY, "10s 10s small-pools eu 42")

    def test_a_new_owner_crashes_while_copies_are_missing(self) -> None:
        self.keeps_counts(MANY, "10s 15s small-pools eu 62\n15s 3s stop eu-3\n"
                                "18s 4s crash eu-3 on handover 20 receiver")

    def test_a_standby_stops_after_its_owner_has_crashed(self) -> None:
        self.keeps_counts(FEW, "10s 10s crash eu-1\n10100ms 5s stop eu-2")

    def test_a_merge_stalls(self) -> None:
        self.keeps_counts(FEW, "10s 6s crash eu-1\n16s 7s disk-hang eu on merge 1 receiver")

    def test_the_sender_of_a_copy_crashes(self) -> None:
        self.keeps_counts(FEW, "10s 10s crash eu-1\n10s 4s crash eu on copy 5 sender")

    def test_a_region_is_upgraded_and_rolled_back(self) -> None:
        self.keeps_counts(FEW, "0s 10s downgrade eu\n16s 6s downgrade eu\n16s 1s pause eu on hand-over 1 sender")

    def test_a_new_owner_crashes_while_the_standby_still_merges(self) -> None:
        report = self.passes("--seed 107502345068365 --regions 2 --nodes 3 --lasts 50s --rps 100 --keys 1000 "
                             "--flush 1s --workers 2 --route 100 --clocks right --quotas",
                             "0s 20148ms downgrade eu-2\n0s 29301ms downgrade eu-1\n0s 24249ms downgrade eu-3\n"
                             "16575ms 4585ms crash eu-2\n21160ms 2024ms crash eu on merge 45 receiver\n"
                             "21160ms 2625ms crash eu on handover 5 receiver")
        self.assertEqual(report["triggered"], 2)

    def test_a_wiped_store_counts_as_skipped(self) -> None:
        verdict = verdict_of(self.passes(FEW, "10s 5s lose-store eu-1"))
        self.assertEqual(verdict["checked"], 0)
        self.assertGreater(verdict["skipped"], 50)

    def test_a_fault_that_never_struck_is_reported(self) -> None:
        output = simulate(FEW, "10s 5s crash eu on merge 1 sender").stdout
        self.assertIn("faults that were not injected, since their transfer never came: 1\n", output)
        self.assertIn("\nfaults  none\n", output)

    def test_the_printed_command_repeats_drawn_faults(self) -> None:
        report = self.passes(f"{FEW} --lasts 50s --faults transfers,downgrade")
        self.assertTrue(any("on" in fault for fault in report["faults"]))
        self.assertEqual(self.passes(report["command"].removeprefix("headroom-chaos sim"))["trace"], report["trace"])

    def test_a_wrong_trigger_is_refused(self) -> None:
        for fault, message in (("crash eu on merge", "expected on"), ("crash eu on merge 0 sender", "expected on"),
                               ("crash eu on move 1 sender", "expected on"), ("crash eu on copy 1 both", "expected on"),
                               ("restart eu on copy 1 sender", "only a fault of one node")):
            with self.subTest(fault=fault):
                done = simulate(FEW, f"10s 5s {fault}")
                self.assertEqual(done.returncode, 2)
                self.assertIn(message, done.stderr)


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
