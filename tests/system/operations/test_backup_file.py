"""What a backup file holds, and which files and nodes `headroom backup` and `headroom restore` refuse.

With HEADROOM_RECORD_BACKUP=FILE, the test of the golden file first records a new one there. Do that only to add a file
for a new format version, never to make a test pass."""
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys

import deployment

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "upgrade"))
import case
import cluster
import stores

GOLDEN = pathlib.Path(__file__).resolve().parents[2] / "golden" / "backup" / "version-1.backup"
RULES = {
    "token": "rate: 100 per 366d",
    "leaky": "algorithm: leaky_bucket, rate: 100 per 366d",
    "fixed": "algorithm: fixed_window, rate: 100 per 366d",
    "sliding": "algorithm: sliding_window, rate: 100 per 366d",
    "log": "algorithm: sliding_log, rate: 100 per 366d",
    "quota": "quota: 100/year",
    "zoned": "quota: 100/month, time_zone: Asia/Kathmandu",
    "anchored": "quota: 100/month, anchor_day: 20",
    "reserved": "quota: 100/month, durability: reserved",
    "memory": "quota: 100/month, durability: memory",
    "slots": "algorithm: concurrency, slots: 100, ttl: 1d",
    "loose-quota": "quota: 100/month, scope: global, cap: loose",
    "loose-bucket": "rate: 100 per 366d, scope: global, cap: loose",
    "loose-window": "algorithm: fixed_window, rate: 100 per 366d, scope: global, cap: loose",
    "strict-quota": "quota: 200/month, scope: global",
    "strict-bucket": "rate: 200 per 366d, scope: global",
}
LIMITS = """signals: {cpu: {gauge: true, ttl: 1d}}
lists: {banned: []}
rules:
  - {name: banned, when: {ip: {in: banned}}, action: deny}
  - {name: busy, when: {signal.cpu: {above: 80}, batch: "1"}, action: deny}
limits:
  - {name: short, key: short, rate: 100/h}
  - {name: daily, key: daily, quota: 100/day}
  - {name: gone, key: gone, quota: 1/month}
  - {name: tenant, key: [org, user], quota: 100/month, shard_by: org}
  - {name: plan, key: customer, quota: 10/month, overrides: [{when: {plan: pro}, quota: 100/month}]}
  - {name: retries, key: service, algorithm: retry_budget, retry_when: {attempt: "2"}, window: 4d}
  - {name: login, key: login, rate: 1/d, penalty: {within: 1d, steps: [{after: 2, do: block, for: 1d}]}}
""" + "".join(f"  - {{name: {name}, key: {name}, {rule}}}\n" for name, rule in RULES.items())
THROTTLE = {"key": "k", "rate": "100 per 366d"}
SPENDERS = [{name: "a"} for name in (*RULES, "put", "short", "daily")] + [
    {"org": "o", "user": "a"}, {"customer": "a", "plan": "pro"}]


def headroom(node, *arguments):
    program = os.path.join(case.OPTIONS.build, "headroom")
    return subprocess.run([program, *map(str, arguments)], env=os.environ | node.environment,
                          capture_output=True, text=True, check=False, timeout=deployment.COMMAND_S_MAX)


def left(node, attributes):
    row = node.ask("check", attributes=attributes, peek=True)["limits"][0]
    return row.get("region_remaining", row["remaining"])


def allows(node, **attributes):
    return node.ask("check", attributes=attributes, peek=True)["allowed"]


def fill(node):
    node.ask("limits.put", name="put", key=["put"], quota="100/month")
    node.ask("limits.delete", name="gone")
    node.ask("lists.add", name="banned", values=["192.0.2.1"])
    node.ask("signals.set", name="cpu", value=90)
    node.ask("throttle", **THROTTLE, cost=30)
    for attributes in SPENDERS:
        assert node.ask("check", attributes=attributes, cost=30)["allowed"], attributes
    node.ask("check", attributes={"service": "a"}, cost=100)
    assert node.ask("check", attributes={"service": "a", "attempt": "2"}, cost=5)["allowed"]
    for _ in range(3):
        node.ask("check", attributes={"login": "a"})


class Files(deployment.Case):
    def setUp(self):
        super().setUp()
        self.file = pathlib.Path(self.folder, "eu.backup")

    def run_ok(self, node, *arguments):
        result = headroom(node, *arguments)
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout

    def run_refused(self, status, cause, node, *arguments):
        result = headroom(node, *arguments)
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        self.assertIn(cause, result.stderr)

    def lone(self, limits=LIMITS, workers=1):
        [node] = self.deploy(limits, eu=1).nodes
        node.make_standalone()
        node.write(node={"workers": workers}, regions=None, memory={"counters": "200k"})
        return node

    @staticmethod
    def restart_empty(nodes, hours_later=None):
        for node in nodes:
            if node.process is not None:
                node.kill()
            shutil.rmtree(node.data, ignore_errors=True)
        for node in nodes:
            if hours_later is None:
                node.start()
                continue
            with stores.clock_at(case.OPTIONS.build, stores.EPOCH_S + int(3600 * hours_later)):
                node.start()

    def assert_filled(self, node, short, daily, share=70):
        expected = {"short": short, "daily": daily, "strict-quota": share, "strict-bucket": share}
        for attributes in SPENDERS:
            self.assertEqual(left(node, attributes), expected.get(next(iter(attributes)), 70), attributes)
        self.assertEqual(node.ask("throttle", **THROTTLE, peek=True)["limits"][0]["remaining"], 70)
        self.assertEqual(node.ask("check", attributes={"login": "a"}, peek=True)["reason"], "block")
        self.assertEqual(left(node, {"service": "a"}), 3 + 10 - 5)
        self.assertNotIn("gone", [limit["name"] for limit in node.ask("limits.list")])
        cluster.until("the list has its edit", lambda: not allows(node, ip="192.0.2.1"))
        cluster.until("the gauge is set", lambda: not allows(node, batch="1"))

    def test_the_golden_file_restores_every_kind_of_state_as_time_has_passed(self):
        where = self.deploy(LIMITS, eu=2, us=1, deadline=cluster.COUNTING_DEADLINE)
        for node, workers in zip(where.nodes, (1, 3, 1)):
            node.put("secret", "0123456789abcdef" * 4)
            node.write(node={"workers": workers})
        golden = os.environ.get("HEADROOM_RECORD_BACKUP", GOLDEN)
        if golden != GOLDEN:
            self.restart_empty(where.nodes, 0)
            where.settle()
            fill(where.nodes[0])
            self.run_ok(where.nodes[0], "backup", golden)
        self.restart_empty(where.nodes, 15)  # on the next day
        where.settle()
        for node in where.of("eu"):
            self.assertEqual(json.loads(self.run_ok(node, "restore", golden, "--json")),
                             {"counters": 25, "leases": 1, "limits": 2, "list_edits": 1, "overrides": 0, "gauges": 1,
                              "left_out": 0})
        for node in where.of("eu"):
            self.assert_filled(node, short=100, daily=100)
        for name in ("loose-quota", "loose-window"):
            cluster.until(f"us knows {name}", lambda name=name: left(where.nodes[2], {name: "a"}) == 70)

    def test_a_lone_node_gets_everything_back_and_keeps_later_changes(self):
        node = self.lone(workers=2)
        self.restart_empty([node], 0)
        fill(node)
        users = [{"attributes": {"org": "big", "user": str(user)}, "cost": 5} for user in range(9000)]
        for first in range(0, len(users), 1000):  # one partition that takes several steps
            node.ask("check_many", requests=users[first:first + 1000])
        self.assertIn("9025 counters", self.run_ok(node, "backup", self.file))
        self.assertEqual(self.file.stat().st_mode & 0o777, 0o600)
        node.write(node={"workers": 3})
        self.restart_empty([node], 1)
        self.run_ok(node, "restore", self.file)
        node.kill()
        with stores.clock_at(case.OPTIONS.build, stores.EPOCH_S + 3700):
            node.start()
        self.run_ok(node, "backup", self.file.with_suffix(".2"))
        self.assertEqual({left(node, user["attributes"]) for user in users[::100]}, {95})
        self.assertEqual(left(node, {"quota": "a"}), 70)
        self.run_ok(node, "restore", self.file)
        self.assert_filled(node, short=100, daily=70, share=170)

        node.ask("check", attributes={"quota": "a"}, cost=10)
        node.ask("limits.put", name="put", key=["put"], quota="200/month")
        self.run_ok(node, "restore", self.file)
        self.assertEqual((left(node, {"quota": "a"}), left(node, {"put": "a"})), (60, 170))

    def test_bad_files_are_refused_whole_and_missing_limits_are_named(self):
        node = self.lone().start()
        fill(node)
        self.run_ok(node, "backup", self.file)
        good, bad = self.file.read_bytes(), self.file.with_suffix(".bad")
        self.restart_empty([node])
        late = len(good) - 40
        for content, cause in ((b"", "not a Headroom backup"), (good[:-27], "truncated"), (good[:late], "truncated"),
                               (good + b"\0", "damaged"), (good[:8] + b"\2" + good[9:], "newer version"),
                               (good[:late] + bytes([good[late] ^ 1]) + good[late + 1:], "checksum")):
            bad.write_bytes(content)
            self.run_refused(2, cause, node, "restore", bad)
        self.run_refused(2, "regular file", node, "backup", self.folder)
        self.run_refused(2, "No such file", node, "backup", self.file.with_name("missing") / "eu.backup")
        self.assertTrue(allows(node, ip="192.0.2.1"))
        self.assertEqual(left(node, {"quota": "a"}), 100)

        node.put("limits.yaml", LIMITS.replace("name: zoned", "name: zone").replace("name: short", "name: brief"))
        self.restart_empty([node])
        self.run_refused(1, "(limit zoned)", node, "restore", self.file)
        self.run_refused(1, "(limit short)", node, "restore", self.file)
        self.assertEqual(left(node, {"quota": "a"}), 70)
        node.put("limits.yaml", LIMITS)
        node.systemctl("restart")
        self.assertEqual(left(node, {"zoned": "a"}), 70)  # it was kept as a dormant counter
        self.run_ok(node, "restore", self.file)

        for change, cause in ((lambda: node.put("secret", "another" * 8), "another secret"),
                              (lambda: node.write(node={"region": "us"}), "in region us"),
                              (lambda: node.write(node={"region": "eu"}, cluster={"name": "staging"}), "of staging")):
            change()
            self.restart_empty([node])
            self.run_refused(2, cause, node, "restore", self.file)
            self.assertEqual(left(node, {"quota": "a"}), 100)

    def test_a_restore_that_does_not_fit_says_so_and_evicts_nothing(self):
        node = self.lone("lists: {banned: []}\nlimits: [{name: a, key: a, rate: 10/d}, {name: b, key: b, rate: 10/h}]")

        def use(prefix, counters, cost, names):
            for first in range(0, counters, 500):
                node.ask("check_many", requests=[{"attributes": dict.fromkeys(names, f"{prefix}{key}"), "cost": cost}
                                                 for key in range(first, first + 500)])
            for first in range(0, 65000, 250):
                node.ask("lists.add", name="banned", values=[f"{prefix}{key}" for key in range(first, first + 250)])

        self.restart_empty([node], 0)
        use("old", 8000, 9, "ab")
        self.run_ok(node, "backup", self.file)
        node.write(memory={"counters": "2k"})
        self.restart_empty([node], 1)
        use("new", 500, 5, "a")
        result = headroom(node, "restore", self.file)
        self.assertEqual(result.returncode, 1)
        self.assertRegex(result.stderr, r"no room.*\(limit a\)")
        self.assertNotIn("(limit b)", result.stderr)  # those have refilled
        self.assertIn("list edits is full", result.stderr)
        self.assertEqual({left(node, {"a": f"new{key}"}) for key in range(500)}, {5})

    def test_a_region_without_a_majority_leaves_the_last_backup_in_place(self):
        where = self.deploy(LIMITS, eu=3).start()
        self.run_ok(where.nodes[0], "backup", self.file)
        good = self.file.read_bytes()
        for node in where.nodes[1:]:
            node.kill()
        self.run_refused(3, "without progress", where.nodes[0], "backup", self.file, "--timeout", "400ms")
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            command = [os.path.join(case.OPTIONS.build, "headroom"), "backup", self.file]
            with subprocess.Popen(["env", "--default-signal", *command, *where.nodes[0].options()]) as backup:
                cluster.until("it writes", lambda: any(
                    path.stat().st_size > 0 for path in self.file.parent.glob("eu.backup.*")))
                backup.send_signal(number)
                self.assertEqual(backup.wait(), -number)
        self.assertEqual([path.read_bytes() for path in self.file.parent.glob("eu.backup*")], [good])


class Access(deployment.Case):
    def test_one_address_and_an_admin_token_reach_the_whole_region_over_tls(self):
        limits = case.limits_file("name: a, key: a, quota: 9/year")
        nodes = self.deploy(limits, eu=2, deadline=cluster.COUNTING_DEADLINE).start().nodes
        file = pathlib.Path(self.folder, "eu.backup")
        for key in range(50):
            nodes[0].ask("check", attributes={"a": str(key)})
        for command in ("backup", "restore"):
            arguments = (nodes[1], command, file, "--token")
            self.assertIn("PERMISSION_DENIED", headroom(*arguments, nodes[1].token("read")).stderr)
            self.assertIn("50 counters", headroom(*arguments, nodes[1].token("admin")).stdout)


if __name__ == "__main__":
    deployment.main()
