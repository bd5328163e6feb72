"""`headroom-chaos rehearse` on folders of `headroom init`.

Run as: python3 test_rehearse.py BUILD [UNITTEST-ARGUMENT...]"""
import contextlib
import json
import os
import pathlib
import re
import select
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from typing import Any

import yaml

BUILD = pathlib.Path(sys.argv[1]).resolve()
GUIDE = (pathlib.Path(__file__).resolve().parents[3] / "docs/guides/rehearse.md").read_text(encoding="utf-8")
STRICT = "  - {name: exports, key: customer, quota: 10k/month, scope: global, cap: strict}\n"
LIMITS = re.findall(r"(?s)```yaml\n(.*?)```", GUIDE)[0] + STRICT
FAULTS = ["none", "crash", "restart", "cut", "dead-link", "region-loss", "clocks"]
FIRST_PORT = 9340


def cell(result: dict[str, Any], limit: str, fault: str) -> dict[str, Any]:
    column = next(column for column in result["faults"] if column["fault"] == fault)
    return dict(next(row for row in column["limits"] if row["limit"] == limit))


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.prod, self.scratch = self.folder / "prod", self.folder / "scratch"
        self.scratch.mkdir()
        self.listeners: list[socket.socket] = []

    def init(self, *options: str, **sizes: int) -> None:
        """Writes the folder, and listens on all its addresses."""
        hosts = (f"127.{100 + os.getpid() // 256 % 100}.{os.getpid() % 256}.{number}" for number in range(1, 65))
        regions = {region: [next(hosts) for _ in range(size)] for region, size in sizes.items()}
        operands = [f"{name}=" + ",".join(f"{host}:{FIRST_PORT}" for host in own) for name, own in regions.items()]
        subprocess.run([BUILD / "headroom", "init", self.prod, *operands, "--data", self.prod / "data", *options],
                       check=True, capture_output=True)
        self.listeners = [self.enterContext(socket.create_server((host, FIRST_PORT + i)))
                          for own in regions.values() for host in own for i in range(4)]
        self.write("shared/limits.yaml", LIMITS)

    def write(self, name: str, text: str) -> None:
        (self.prod / name).write_text(text, encoding="utf-8")

    def contents(self) -> dict[pathlib.Path, tuple[int, bytes]]:
        return {path: (path.stat().st_mtime_ns, path.read_bytes() if path.is_file() else b"")
                for path in self.prod.rglob("*")}

    def start(self, arguments: str, *wrapper: str) -> subprocess.Popen[str]:
        process = self.enterContext(subprocess.Popen(
            [*wrapper, BUILD / "headroom-chaos", "rehearse", *arguments.split()], text=True, cwd=self.folder,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, env={**os.environ, "TMPDIR": str(self.scratch)}))
        self.addCleanup(process.terminate)
        return process

    def children(self) -> int:
        count = 0
        for path in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
            with contextlib.suppress(OSError):  # it has ended
                count += bytes(self.scratch) in path.read_bytes()
        return count

    def assert_no_trace(self) -> None:
        self.assertEqual(select.select(self.listeners, [], [], 0)[0], [])
        self.assertEqual((self.children(), list(self.scratch.iterdir())), (0, []))

    def rehearse(self, arguments: str, *wrapper: str, status: int = 0) -> str:
        before = self.contents()
        process = self.start(arguments, *wrapper)
        out, errors = process.communicate(timeout=600)
        self.assertEqual(process.returncode, status, out + errors)
        self.assertEqual(self.contents(), before)
        self.assert_no_trace()
        return out or errors


class Small(Case):
    def test_a_bad_folder_gets_a_clear_error(self) -> None:
        self.assertRegex(self.rehearse("prod", status=2), r"expected the folder that init wrote.*\(prod/nodes\)")
        self.init(fra=2)
        self.assertIn("need more regions than prod has", self.rehearse("prod --faults cut", status=2))
        self.assertIn("--faults must be some of none, crash", self.rehearse("prod --faults fire", status=2))
        original = (self.prod / ".originals/limits.yaml").read_text(encoding="utf-8")
        self.write("nodes/fra-2/limits.yaml", LIMITS)
        for name, text, error in (
                ("shared/limits.yaml", "limits: []", r"no limit to test \(prod/shared/limits.yaml"),
                ("shared/limits.yaml", "limits: [{name: a, rat: 1/s}]", r"rat.*prod/shared/limits.yaml:1"),
                ("shared/limits.yaml", original, r"different limits.*prod/nodes/fra-2/limits.yaml"),
                ("shared/node.yaml", "limits: gone.yaml", r"cannot open the limits file.*gone.yaml"),
                ("shared/node.yaml", "memry: {}", r"memry.*prod/shared/node.yaml"),
                ("nodes/fra-1/node.yaml", "node: [", r"prod/nodes/fra-1/node.yaml:")):
            self.write(name, text)
            self.assertRegex(self.rehearse("prod", status=2), error)

    def test_the_copy_has_the_settings_but_no_path_and_ctrl_c_leaves_nothing(self) -> None:
        self.init(fra=2, iad=1)
        self.write("shared/node.yaml", "regions: {fra: {weight: 3}, new: {weight: 0}, iad: {weight: 1}}\n"
                                       f"cluster: {{call_deadline: 70ms}}\naudit: {{file: {self.prod}/audit.log}}\n")
        process = self.start("prod --lasts 10m")
        deadline = time.monotonic() + 60
        while self.children() < 4 and process.poll() is None and time.monotonic() < deadline:
            time.sleep(0.1)
        self.assertEqual(self.children(), 4)  # with the links
        node = yaml.safe_load(next(self.scratch.glob("*/iad-1.yaml")).read_text(encoding="utf-8"))
        self.assertEqual(node["regions"], {"fra": {"weight": 3}, "iad": {"weight": 1}, "new": {"weight": 0}})
        self.assertEqual((node["cluster"]["call_deadline"], node["cluster"]["tls"]["ca"]), ("70ms", "local-ca.pem"))
        self.assertEqual(node.pop("limits"), str(self.prod / "shared/limits.yaml"))
        self.assertNotIn(str(self.prod), str(node))

        process.send_signal(signal.SIGINT)
        out, errors = process.communicate(timeout=60)
        self.assertEqual((process.returncode, out), (1, ""))
        self.assertRegex(errors, r"^\[1/6\] none: .*\n.*stopped before its end.*\n$")
        self.assert_no_trace()

    def test_it_needs_no_secret_and_names_what_it_left_untested(self) -> None:
        self.init(fra=1)
        for path in [*self.prod.rglob("*.key"), *self.prod.rglob("secret"), *self.prod.rglob("token*")]:
            path.unlink()
        self.write("shared/limits.yaml", "limits: [{name: huge, key: k, quota: 1M/year, cost: 1}]")
        text = self.rehearse("prod --faults none,cut --lasts 1s --rps 50 --strict --report r.html", status=1)
        self.assertRegex(text, r"(?s)huge +over +untested\n.*cut was left out.*1 limit was left untested\n$")
        self.assertIn(">1 limit untested; ", (self.folder / "r.html").read_text(encoding="utf-8"))

    def test_a_large_quota_without_a_cost_is_tested_and_an_unchecked_bound_is_named(self) -> None:
        self.init(fra=1)
        self.write("shared/limits.yaml", "limits: [{name: billed, key: k, quota: 1M/month, anchor_day: 15}]")
        text = self.rehearse("prod --faults none --lasts 2s --rps 100 --strict --report r.html", status=1)
        self.assertRegex(text, "held; no bound was checked for: billed\n$")
        self.assertRegex((self.folder / "r.html").read_text(encoding="utf-8"), "badge soft[^<]*checked for: billed<")


class Large(Case):
    def test_the_advice_fits_the_limit_and_a_regional_quota_gets_a_note(self) -> None:
        self.init(fra=1, iad=1)
        loose = "key: k, scope: global, cap: loose, on_partition: whole"
        self.write("shared/limits.yaml", f"""limits:
            - {{name: regional, key: k, quota: 1M/year}}
            - {{name: credits, quota: 1M/lifetime, {loose}}}
            - {{name: yearly, quota: 1M/year, {loose}}}""")
        result = json.loads(self.rehearse("prod --faults region-loss --lasts 2s --json"))
        self.assertRegex("\n".join(result["notes"]), "(?m)fresh quota.*`scope: global` for: regional$")
        settings = {advice["limit"]: advice.get("setting") for advice in result["advice"]
                    if advice["figure"] == "wrongly_admitted"}
        self.assertEqual((settings["credits"], settings["yearly"]), (None, "cap: strict"))

    def test_a_cluster_is_scaled_down_to_the_machine(self) -> None:
        self.init("--layout", "single-owner", fra=9, iad=1)
        self.write("shared/node.yaml", "node: {workers: 16, host: rack-1}\nmemory: {counters: 500M}")
        text = self.rehearse("prod --faults crash --lasts 10s --rps 200 --report r.html",
                             "taskset", "-c", str(min(os.sched_getaffinity(0))))
        for output in text, (self.folder / "r.html").read_text(encoding="utf-8"):
            self.assertRegex(output, r"(?s)fra \(4 nodes.*iad \(1 node.*5 of the 10 nodes ran.*2 workers.*memory pool")

    def test_following_the_advice_changes_the_cell(self) -> None:
        self.init(fra=3, iad=3, sin=3)
        self.write("shared/node.yaml", f"audit: {{file: {self.prod}/audit.log}}")
        first, again = re.findall(r"(?m)^\$ headroom-chaos rehearse (.*)", GUIDE)
        before = json.loads(self.rehearse(f"{first} --json --strict"))
        self.assertEqual([column["fault"] for column in before["faults"]], FAULTS)
        moved = cell(before, "monthly", "region-loss")
        self.assertLess(moved["unanswered"], moved["decided"] / 20)  # a fifth if the customers stayed

        limits = yaml.safe_load(LIMITS)
        page = (self.folder / "rehearsal.html").read_text(encoding="utf-8")
        for limit in limits["limits"][1:]:
            advice = next(advice for advice in before["advice"] if advice["limit"] == limit["name"])
            self.assertIn(advice["finding"], page)
            limit.update(yaml.safe_load(f"{{{advice['setting']}}}"))
        self.write("shared/limits.yaml", yaml.safe_dump(limits))
        after = json.loads(self.rehearse(f"{again} --json"))
        for name in "monthly", "exports":
            old, new = cell(before, name, "cut"), cell(after, name, "cut")
            print(name, [(old[key], new[key]) for key in ("denied_under_85", "wrongly_admitted")])
            self.assertLess(new["denied_under_85"], old["denied_under_85"] / 2)
        self.assertGreater(cell(after, "exports", "cut")["wrongly_admitted"],
                           cell(before, "exports", "cut")["wrongly_admitted"])  # the price


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
