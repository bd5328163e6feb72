"""What an operator sees of nodes from `headroom init`: the metrics of the Grafana board, and `status` on a terminal."""
import collections
import contextlib
import http.client
import os
import pty
import re
import signal
import ssl
import subprocess
import sys
import termios
import time
import types

import cli
import made_cluster

sys.path[:0] = [os.path.join(cli.SOURCE, "tests", folder) for folder in ("lib/py", "system/region")]
import rpc
import scrape

NAMES = ("eu-1", "eu-2", "eu-3")
USERS = [f"u{i}" for i in range(20)]
LIMITS = """limits:
  - {name: quota, key: [user], quota: 10/year}
  - {name: trial, key: [guest], rate: 1/d, burst: 2, mode: shadow}
  - {name: bucket, key: [team], rate: 1/d, burst: 4}
  - {name: slots, key: [job], algorithm: concurrency, slots: 2, ttl: 1h}
  - {name: unused, key: [nobody], rate: 1/s}
"""


class Case(made_cluster.Case):
    def tls(self) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=self.path("prod/ca/ca.pem"))

    def token(self, role: str) -> str:
        return self.read(f"prod/clients/eu/{role}/token").strip()

    def connect(self) -> rpc.Client:
        return self.enterContext(contextlib.closing(
            rpc.Client(made_cluster.PORT, host=f"{self.network}.1", context=self.tls(), token=self.token("check"))))

    def scrape(self, *numbers: int) -> scrape.Samples:
        def fetch(number: int, path: str) -> types.SimpleNamespace:
            with contextlib.closing(http.client.HTTPSConnection(f"{self.network}.{number}", made_cluster.PORT + 2,
                                                                context=self.tls(), timeout=30)) as connection:
                connection.request("GET", path, headers={"Authorization": f"Bearer {self.token('read')}"})
                page = connection.getresponse()
                return types.SimpleNamespace(status=page.status, text=page.read().decode())

        return scrape.Samples([types.SimpleNamespace(fetch=lambda path, n=n: fetch(n, path)) for n in numbers])

    def on_terminal(self, *options: str, rows: int = 24) -> str:
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        termios.tcsetwinsize(theirs, (rows, 80))
        printed = b""
        with subprocess.Popen([cli.HEADROOM, "status", "--profile", self.path("eu-1/client"), *options],
                              stdout=theirs) as process, contextlib.suppress(OSError):  # EIO ends a terminal's output
            os.close(theirs)
            while more := os.read(ours, 4096):
                printed += more
        self.assertEqual(process.returncode, 0)
        return printed.decode().replace("\r\n", "\n")


class Region(Case):
    def test_metrics_and_status_agree_with_the_caller(self) -> None:
        self.prints("init", "prod", f"eu={self.hosts(1, 2, 3)}", "--data", "data")
        for name in NAMES:
            self.write(f"prod/nodes/{name}/limits.yaml", LIMITS)
            self.replace(f"prod/nodes/{name}/node.yaml", "\nnode:\n", "\nnode:\n  workers: 2\n")
            # With this deadline, a busy machine does not make an owner and the fallback both decide one check.
            self.replace(f"prod/nodes/{name}/node.yaml", "\ncluster:\n",
                         "\nsafe_attributes: [plan]\nmetrics: {labels: [plan]}\ncluster:\n  call_deadline: 1s\n")
        self.start(*NAMES)
        self.until_ready(*NAMES)
        self.until(lambda: [self.status(name)["cluster"]["partitions_held"] for name in NAMES],
                   lambda held: min(held) > 1200 and sum(held) == 4096)
        self.client = self.connect()
        for part in (self.check_counts, self.check_other_ways, self.check_healthy_status, self.check_outage,
                     self.check_status_with_problems):
            with self.subTest(part.__name__):
                part()

    def assert_growth(self, before: scrape.Samples, after: scrape.Samples, expected: list[tuple]) -> None:
        for name, labels, count in expected:
            with self.subTest(name, **labels):
                earlier = sum(value for _, value in before.find(name, **labels))
                self.assertEqual(after.sum(name, **labels) - earlier, count)

    def check_counts(self) -> None:
        before = self.scrape(1, 2, 3)
        told: collections.Counter[tuple[str, bool]] = collections.Counter()
        for attribute, values, times in (("user", USERS, 12), ("user", ["modest"], 3), ("guest", USERS[:5], 3),
                                         ("team", USERS[:6], 5), ("job", USERS[:4], 3)):
            for value in values * times:
                answer = self.client.ask("check", attributes={attribute: value, "plan": "free"})
                told[attribute, answer["allowed"]] += 1
        with self.assertRaisesRegex(rpc.Refused, "INVALID_ARGUMENT"):
            self.client.ask("check", attributes={"user": "a"}, cost=-1)

        denied = sum(count for (_, is_allowed), count in told.items() if not is_allowed)
        self.assertEqual((told.total(), denied), (300, 50))
        quota, bucket = {"limit": "quota"}, {"limit": "bucket"}
        self.assert_growth(before, self.scrape(1, 2, 3), [
            ("decision_duration_seconds_count", {}, told.total() + 1),
            ("errors_total", {"code": "INVALID_ARGUMENT"}, 1),
            ("answers_total", {}, told.total()),
            ("answers_total", {"result": "denied"}, denied),
            ("answers_by_label_total", {"plan": "free", "result": "denied"}, denied),
            ("shard_decisions_total", {}, told.total()),
            ("degraded_decisions_total", {}, 0),
            ("decisions_total", quota | {"result": "allowed"}, told["user", True]),
            ("denials_total", quota, told["user", False]),
            ("quota_exhausted_total", quota, told["user", False]),
            ("quota_remaining_ratio_count", quota, told["user", True]),
            ("near_misses_total", quota, 2 * len(USERS)),
            ("shadow_denials_total", {"limit": "trial"}, 5),
            ("burst_used_ratio_count", bucket, told["team", True]),
            ("retry_after_seconds_count", bucket, told["team", False]),
            ("concurrency_active", {"limit": "slots"}, told["job", True]),
        ])

        def gauges() -> list[float]:
            time.sleep(1)  # they lag by up to 20 s
            samples = self.scrape(1, 2, 3)
            return [samples.sum(f"quota_{name}", **quota) for name in ("used", "remaining", "exhausted_keys")]

        self.until(gauges, lambda found: found == [told["user", True], 7, len(USERS)])

    def check_other_ways(self) -> None:
        """Checks that have several owners, and checks through HTTP."""
        before = self.scrape(1, 2, 3)
        allowed = [self.client.ask("check", attributes={"user": f"v{i}", "team": f"t{i % 4}"})["allowed"]
                   for i in range(24)]
        for i in range(6):
            self.assertEqual(self.post(2, "check", self.token("check"), {"attributes": {"user": f"w{i}"}}), 200)
        self.assert_growth(before, self.scrape(1, 2, 3), [
            ("decision_duration_seconds_count", {}, 30),
            ("answers_total", {}, 30),
            ("answers_total", {"result": "denied"}, allowed.count(False)),
            ("denials_total", {"limit": "bucket"}, allowed.count(False)),
        ])

    def check_healthy_status(self) -> None:
        self.until(lambda: self.status("eu-1"), lambda status: not status["problems"] and
                   [limit["name"] for limit in status["unused_limits"]] == ["unused"])
        self.assertEqual(self.on_terminal(),
                         "eu-1 is healthy.\n\nnote: 1 limit has applied to no request.\nAdd --all for the details.\n")
        for whole in self.on_terminal("--all"), self.at("eu-1", "status"):
            self.assertRegex(whole, r"(?s)^eu-1 is healthy.*partitions_held.*note: limit unused has")
        self.assertRegex(self.on_terminal("--json"), r'^\{.*"partitions_held".*\}\n$')

    def check_outage(self) -> None:
        before = self.scrape(1)
        for name in NAMES[1:]:
            self.processes[name].send_signal(signal.SIGSTOP)
            os.waitid(os.P_PID, self.processes[name].pid, os.WSTOPPED)  # else it may still decide some checks
        start = time.monotonic()
        for i in range(30):
            self.client.send("check", {"attributes": {"user": f"x{i}"}})
        answers = [self.client.next()[2] for _ in range(30)]
        took, after = time.monotonic() - start, self.scrape(1)
        degraded = sum(bool(answer.get("degraded")) for answer in answers)
        self.assertGreater(degraded, 0)
        self.assert_growth(before, after, [
            ("decision_duration_seconds_count", {}, 30),
            ("degraded_decisions_total", {}, degraded),
            ("answers_total", {}, 30),
            ("answers_total", {"result": "allowed"}, sum(answer["allowed"] for answer in answers)),
        ])
        waited = after.sum("decision_duration_seconds_sum") - before.sum("decision_duration_seconds_sum")
        self.assertTrue(0.02 < waited < 30 * took, (waited, took))

    def check_status_with_problems(self) -> None:
        self.kill(*NAMES[1:])
        self.write("eu-1/limits.yaml", "limits: [{name: typo}]")
        self.processes["eu-1"].send_signal(signal.SIGHUP)
        self.until(lambda: self.scrape(1).sum("members", state="dead"), lambda dead: dead == 2)
        kinds = {"no_majority", "member_down", "limits_refused"}
        problems = self.until(lambda: self.status("eu-1")["problems"],
                              lambda found: kinds <= {problem["kind"] for problem in found})
        screens = {rows: self.on_terminal(rows=rows) for rows in (12, 24, 60)}
        for rows, screen in screens.items():
            lines = screen.splitlines()
            self.assertEqual(lines[0], "eu-1 needs attention:")
            self.assertLess(len(lines), rows)
            self.assertLessEqual(max(map(len, lines)), 80)
        self.assertRegex(screens[12], r"(?s)no_majority.*- and \d more")
        for problem in problems:
            if problem["kind"] in kinds:
                self.assertIn("{kind}: {what} {advice}".format(**problem), " ".join(screens[24].split()))
                self.assertIn(problem["runbook"], screens[60])


class Flooded(Case):
    """flood/late_reads tests the rule without a flood."""

    def setUp(self) -> None:
        super().setUp()
        self.prints("init", "prod", f"eu={self.hosts(1)}", "--data", "data")
        # With one limit, a release build decides checks faster than one thread can send them, and is not flooded.
        limits = "".join(f"  - {{name: l{i}, key: [api_key], rate: 1000/s}}\n" for i in range(16))
        self.write("prod/nodes/eu-1/limits.yaml", "limits:\n" + limits)

    def check_flood(self) -> None:
        def kinds() -> list[str]:
            return [problem["kind"] for problem in self.status("eu-1").get("problems", [])]

        self.start("eu-1")
        self.until_ready("eu-1")
        self.assertNotIn("overloaded", kinds())
        flood = self.enterContext(subprocess.Popen(
            [cli.HEADROOM, "bench", "--profile", self.path("eu-1/client"), "--connections", "500", "--pipeline", "1024",
             "--keys", "10000", "--seconds", "20"]))
        self.addCleanup(flood.kill)
        self.assertIn("overloaded", self.until(kinds, lambda found: "overloaded" in found or flood.poll() is not None))

    def test_the_only_node_of_a_cluster_is_overloaded(self) -> None:
        self.check_flood()

    def test_a_standalone_node_is_overloaded(self) -> None:
        file = "prod/nodes/eu-1/node.yaml"
        self.write(file, re.sub(r"(?m)^  (gossip:|tls:|bootstrap_expect:|join:|  - ).*\n", "", self.read(file)))
        self.check_flood()


if __name__ == "__main__":
    cli.main()
