"""The verdicts of deploy/try.sh when its run with 10,000 customers goes wrong. The programs are real, and the run gets
a scenario that brings the fault about.

    python3 test_demo_verdicts.py BUILD"""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(sys.argv[1]).resolve()
SCENARIO = """cluster: {regions: [eu, us], nodes: 1, delay: 40ms}
customers: {count: 50, rate: 6/h, cap: loose}
load: 200/s
lasts: 3s
expect: {wrongly_admitted: 0%}
"""


class Verdicts(unittest.TestCase):
    def verdict(self, faults):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "deploy").mkdir()
        shutil.copy(ROOT / "deploy/try.sh", folder / "deploy")
        shutil.copy(ROOT / "deploy/leave-root.sh", folder / "deploy")
        (folder / "scenario.yaml").write_text(f"{SCENARIO}faults: [{faults}]\n")
        (folder / "headroom").symlink_to(BUILD / "headroom")
        chaos = folder / "headroom-chaos"
        chaos.write_text(f'#!/bin/sh\nshift 2\nexec "{BUILD}/headroom-chaos" run scenario.yaml "$@"\n')
        chaos.chmod(0o755)
        done = subprocess.run(["sh", folder / "deploy/try.sh", "--seconds", "1"], text=True, check=False,
                              env=os.environ | {"HEADROOM_BIN": str(folder)}, stdout=subprocess.PIPE, timeout=300)
        verdict = done.stdout[done.stdout.index("Verdict: "):]
        print(verdict)
        self.assertRegex(verdict, r"check wrongly_admitted did not hold: it measured [\d.]+ %, and its bound is")
        return done.returncode, verdict

    def test_nodes_that_stand_still_are_starved(self):
        status, verdict = self.verdict("{at: 0s, for: 2s, cut: us}, {at: 2s, for: 600ms, pause: us-1}")
        self.assertEqual(status, 3)
        self.assertRegex(verdict, r"(?s)^Verdict: INCONCLUSIVE. The nodes were starved.* took \d{3,} ms.* load average")

    def test_a_wrong_result_of_prompt_nodes_is_a_failure(self):
        status, verdict = self.verdict("{at: 0s, for: 2s, cut: us}")
        if re.search(r" took \d{3,} ms", verdict):
            self.skipTest("this machine did starve the nodes")
        self.assertEqual(status, 1)
        self.assertRegex(verdict, r"(?s)^Verdict: FAILED. .* a wrong result.* not starved: .* within (\d\d?|100) ms")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1], verbosity=2)
