"""Run-time overrides on real nodes: the commands, several workers and regions, crashes and backups."""
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import regions  # noqa: E402
import rpc  # noqa: E402

DOCS = pathlib.Path(__file__).resolve().parents[3] / "docs"
EXAMPLE = DOCS / "examples" / "support"
DAILY = "name: daily, key: user, algorithm: token_bucket, rate: 10 per 366d"
OTHERS = ("name: org, key: org, algorithm: sliding_log, rate: 10 per 366d, "
          "overrides: [{when: {plan: pro}, scale: 200%}]",
          "name: world, key: team, algorithm: token_bucket, rate: 10 per 366d, scope: global, cap: loose",
          "name: jobs, key: job, shard_by: tenant, slots: 2, ttl: 1h",
          "name: all, when: {route: all}, rate: 10 per 366d",
          "name: half, key: till, rate: 0.5/s",
          "name: strict, key: shop, rate: 10/s, scope: global")
FILE = "attributes: {user: {fold_case: true}}\n" + case.limits_file(DAILY, *OTHERS)


def run(node, *arguments, **options):
    environment = {**os.environ, **node.variables()}
    program = os.path.join(os.path.abspath(case.OPTIONS.build), "headroom")
    return subprocess.run([program, *arguments], env=environment, capture_output=True, text=True, check=False,
                          **options)


def prints(node, *arguments, **options):
    result = run(node, *arguments, **options)
    assert result.returncode == 0, result.stderr
    return result.stdout


def put(node, limit, amount, ttl=None, **attributes):
    return node.ask("overrides.set", limit=limit, attributes=attributes or None, amount=amount, ttl=ttl)


def limit_of(node, **attributes):
    answer = node.ask("check", attributes=attributes, peek=True)
    return None if "degraded" in answer else answer["limits"][0]["limit"]


def admitted(node, count, **attributes):
    client = node.client()
    answers = client.ask_all([("check", case.check(attributes, detail=False))] * count)
    client.close()
    return case.admitted(answers)


def until_all(nodes, limit, **attributes):
    for node in nodes:
        cluster.until(f"{node.region} {node.name} gives {attributes} {limit}",
                      lambda node=node: limit_of(node, **attributes) == limit)


def until_counted(nodes, count):
    for node in nodes:
        cluster.until(f"{node.region} {node.name} has {count}",
                      lambda node=node: node.ask("status")["overrides"] == count)


class Overrides(case.Case):
    def alone(self, limits=FILE):
        return self.region(limits, size=1, workers=2, deadline=cluster.COUNTING_DEADLINE).start().nodes[0]

    def test_the_commands_of_the_docs(self):
        node = self.alone((EXAMPLE / "limits.yaml").read_text())
        blocks = re.findall(r"```sh\n(.*?)```", (DOCS / "guides/plans-and-usage.md").read_text(), re.DOTALL)
        shown = [prints(node, *shlex.split(line)[1:], cwd=EXAMPLE) for line in "".join(blocks).splitlines()]
        was_set, got, explained, listed, deleted, imported, replayed = shown
        for table in (was_set, got, listed):
            self.assertRegex(table, r"^ID .* NOTE\n[0-9a-f]{32}  monthly +5000  \dd.* active +Acme, ticket 4711\n$")
        self.assertRegex(explained, r'run-time override.*"Acme, ticket 4711".*: limit 5000\n')
        self.assertEqual((deleted, imported), ("deleted\n", "overrides set: 2\n"))
        self.assertEqual([json.loads(line).get("allowed") for line in replayed.splitlines()],
                         [True, False, None, True, True])
        self.assertEqual(run(node, "override", "delete", "monthly", "customer=acme").returncode, 1)
        row = node.ask("explain", attributes={"customer": "globex", "plan": "pro"})["limits"][1]
        self.assertEqual((row["amount"], row["limit"], row["run_time_override"]["note"]),
                         (100, 200, "Globex, contract 2024"))
        for path in pathlib.Path(node.data).rglob("*.mdb"):
            self.assertNotIn(b"globex", path.read_bytes())

    def test_spending_is_kept_and_an_answered_change_survives_a_crash(self):
        node = self.alone()
        self.assertEqual(admitted(node, 12, user="ann"), 10)
        put(node, "daily", 25, user="ANN")
        self.assertEqual((admitted(node, 30, user="ann"), admitted(node, 30, user="bob")), (15, 10))
        put(node, "org", 3, org="o")
        self.assertEqual(admitted(node, 30, org="o", plan="pro", user="cy"), 3)
        put(node, "jobs", 5, job="j", tenant="a")
        self.assertEqual((admitted(node, 9, job="j", tenant="a"), admitted(node, 9, job="j", tenant="b")), (5, 2))
        put(node, "all", 0)
        self.assertEqual(admitted(node, 1, route="all"), 0)
        put(node, "daily", 99, ttl="1s", user="brief")
        node.ask("overrides.delete", limit="org", attributes={"org": "o"})
        put(node, "daily", "1k", user="last")
        node.kill()
        until_all([node.start()], 1000, user="last")
        self.assertEqual(limit_of(node, org="o", plan="pro"), 20)
        until_all([node], 10, user="brief")

    def test_bad_input_names_its_cause_and_changes_nothing(self):
        node = self.alone()
        good = {"limit": "daily", "attributes": {"user": "a"}, "amount": 5}
        for cause, wrong in {
            "NOT_FOUND: no limit is named dayly": {"limit": "dayly"},
            "attribute user is in the key, but is missing": {"attributes": {"usr": "a"}},
            "attribute tenant is the limit's shard_by": {"limit": "jobs", "attributes": {"job": "a"}},
            "strict cap, which takes no override": {"limit": "strict", "attributes": {"shop": "a"}},
            "half has a rate with a fraction": {"limit": "half", "attributes": {"till": "a"}},
            "limit all has no key": {"limit": "all"},
            "sliding log, whose amount is at most 100000": {"limit": "org", "attributes": {"org": 1}, "amount": "1M"},
            "amount must be .* without a period": {"amount": "5/s"},
            "amount must be a whole number from 0": {"amount": -1},
            "ttl must be": {"ttl": 60},
            "note must be .* 64": {"note": "n" * 65},
            "note must be UTF-8": {"note": "a\0b"},
        }.items():
            with self.assertRaisesRegex(rpc.Refused, cause):
                node.ask("overrides.set", **good | wrong)
            with self.assertRaisesRegex(rpc.Refused, r"items\[1\]: .*" + cause.removeprefix("NOT_FOUND: ")):
                node.ask("overrides.set_many", items=[good, good | wrong])
        for cause, params in (("either limit", {}), ("32 hexadecimal", {"id": "1"}), ("NOT_FOUND", {"id": "0" * 32})):
            with self.assertRaisesRegex(rpc.Refused, cause):
                node.ask("overrides.get", **params)
        for cause, line in ((r"no limit is named x .*:3\)", good | {"limit": "x"}),
                            (r"amount is missing .*:3", {"limit": "x"})):
            result = run(node, "override", "import", "-", input=f"{json.dumps(good)}\n\n{json.dumps(line)}\n")
            self.assertEqual(result.returncode, 2)
            self.assertRegex(result.stderr, cause)
        self.assertEqual(node.ask("overrides.list"), {"overrides": [], "next": None})

    def test_an_override_waits_for_its_limit(self):
        node = self.alone()
        entry = put(node, "daily", 25, user="ann")
        for state, limit, attributes, others in (
                ("no_limit", 10, {"user": "ann"}, DAILY.replace("daily", "renamed")),
                ("other_key", 10, {"email": "ann"}, DAILY.replace("user", "email")),
                ("unsupported", 10, {"user": "ann"}, DAILY + ", scope: global"),
                ("active", 25, {"user": "ann"}, DAILY)):
            node.cluster.set_limits(case.limits_file(others, *OTHERS))
            node.ask("reload")
            self.assertEqual([one["state"] for one in node.ask("overrides.list", limit="daily")["overrides"]], [state])
            self.assertEqual(limit_of(node, **attributes), limit, state)
        node.ask("limits.delete", name="daily")
        self.assertIsNone(node.ask("overrides.get", id=entry["id"])["limit"])
        self.assertEqual(prints(node, "override", "delete", "--id", entry["id"]), "deleted\n")

    def test_regions_crashes_and_backups(self):
        world = regions.World(case.OPTIONS.build, self.folder, FILE, ("eu", "us"), 2, workers=2,
                              deadline=cluster.COUNTING_DEADLINE)
        self.enterContext(world).start()
        nodes = world.nodes("eu") + world.nodes("us")
        for i, node in enumerate(nodes):
            put(node, "daily", 20 + i, user=f"u{i}")
        put(nodes[0], "world", 30, team="t")
        until_counted(nodes, 5)
        for i, node in enumerate(nodes):
            self.assertEqual(admitted(node, 40, user=f"u{(i + 1) % 4}"), 20 + (i + 1) % 4)
        self.assertEqual(admitted(nodes[0], 18, team="t", user="u0"), 18)
        cluster.until("us knows the usage", lambda: case.remaining(nodes[3], {"team": "t"}) == 12)
        self.assertEqual(admitted(nodes[3], 40, team="t"), 12)

        backup = os.path.join(self.folder, "eu.backup")
        self.assertEqual(json.loads(prints(nodes[0], "backup", backup, "--json"))["overrides"], 5)
        nodes[1].kill()
        self.assertEqual(nodes[2].ask("overrides.delete", limit="daily", attributes={"user": "u0"}), {"deleted": True})
        put(nodes[3], "daily", 77, ttl="1s", user="u1")
        world.regions["eu"].nodes[1].start()
        world.regions["eu"].settle()
        until_counted(nodes, 3)
        prints(nodes[1], "restore", backup)
        until_all(nodes, 10, user="u0")
        until_all(nodes, 10, user="u1")

        for node in nodes:
            node.kill()
            shutil.rmtree(node.data)
        world.start()
        prints(nodes[0], "restore", backup)
        nodes[0].kill()
        nodes[0].start()
        cluster.until("the node is ready", lambda: nodes[0].ask("status")["ready"])
        until_all(nodes, 20, user="u0")

    def test_a_hot_counter_follows_its_override(self):
        limits = case.limits_file("name: hot, key: user, algorithm: token_bucket, rate: 200k per 366d")
        nodes = self.region(limits, size=3, deadline=cluster.COUNTING_DEADLINE).start().nodes
        pool, spent = self.pool(nodes), [0]

        def spend():
            calls = [(i % 3, "check", case.check({"user": "u"}, detail=False)) for i in range(900)]
            spent[0] += case.admitted(pool.ask_all(calls))
            return spent[0]

        def total(name):
            return sum(node.ask("status")["cluster"][name] for node in nodes)

        cluster.until("nodes hold blocks", lambda: spend() and total("hot_advanced") > 0)
        amount = spent[0] + 500
        put(nodes[0], "hot", amount, user="u")
        until_counted(nodes, 1)
        cluster.until("the rest is admitted", lambda: spend() >= amount - total("hot_lost"))
        self.assertLessEqual(spend(), amount + 1)  # one token may have refilled


if __name__ == "__main__":
    case.main()
