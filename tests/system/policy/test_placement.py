"""shard_by in a region, and `headroom bench --file` on such a policy."""
import json
import os
import pathlib
import re
import signal
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import rpc  # noqa: E402

LIMITS = """
limits:
  - {{name: per-key, key: [api_key], rate: 10 per 360d{0}}}
  - {{name: per-org, key: [org], quota: 1000/year{0}}}
"""
ORGS = [f"org-{number}" for number in range(12)]


def left(node, **attributes):
    answer = node.ask("check", attributes=attributes, peek=True)
    return {row["name"]: row["remaining"] for row in answer["limits"]}


class Placement(case.Case):
    def start(self, shard_by, size=3):
        return self.region(LIMITS.format(shard_by), size, deadline=cluster.COUNTING_DEADLINE).start()

    def assert_one_owner(self, region, org):
        """The owner of the quota answers also for each key alone, whichever node is asked. A new region still evens
        out its shares, so the tenant may move between two requests."""
        def owner():
            return region.nodes[0].ask("check", attributes={"org": org}, peek=True)["node"]

        for key, node in enumerate(region.nodes * 2):
            before = owner()
            answer = node.ask("check", attributes={"org": org, "api_key": key}, limits=["per-key"], peek=True)
            self.assertIn(answer["node"], {before, owner()})
        return owner()

    def test_a_tenant_has_one_owner_and_survives_a_restart(self):
        region = self.start(", shard_by: org")
        self.assertGreater(len({self.assert_one_owner(region, f"org-{number}") for number in range(40)}), 1)
        for org in ORGS:
            answers = [node.ask("check", attributes={"org": org, "api_key": "k"}) for node in region.nodes * 4]
            self.assertEqual(case.admitted(answers), 10)
        for node in region.nodes:
            node.stop()
            node.start()
            region.settle()
        for org in ORGS:
            self.assertEqual(left(region.nodes[1], org=org, api_key="k"), {"per-key": 0, "per-org": 990})

    def test_a_request_without_the_tenant_is_limited_and_a_reset_needs_it(self):
        node = self.start(", shard_by: [org]", 1).nodes[0]
        self.assertEqual(node.ask("limits.get", name="per-key")["shard_by"], "org")
        self.assertEqual(case.admitted([node.ask("check", attributes={"api_key": "k"}) for _ in range(12)]), 10)
        node.ask("check", attributes={"api_key": "k", "org": "a"}, cost=10)
        with self.assertRaisesRegex(rpc.Refused, "attribute org is the limit's shard_by, but is missing"):
            node.ask("reset", attributes={"api_key": "k"}, limits=["per-key"])
        node.ask("reset", attributes={"api_key": "k", "org": "a"}, limits=["per-key"])
        self.assertEqual(left(node, api_key="k", org="a"), {"per-key": 10, "per-org": 990})

    def test_a_quota_keeps_its_counters_when_the_others_join_it(self):
        region = self.start("")
        for org in ORGS:
            region.nodes[0].ask("check", attributes={"org": org}, cost=7)
        with self.assertRaisesRegex(rpc.Refused, "restart the counters of per-org.*{attribute: org, with: per-org}"):
            region.nodes[0].ask("limits.put", name="per-org", key=["org"], quota="1000/year", shard_by="org")
        joined = ", shard_by: {attribute: org, with: per-org}"
        with self.assertRaisesRegex(rpc.Refused, "restart the counters of per-key; if that is meant, rename it"):
            region.nodes[0].ask("limits.put", name="per-key", key=["api_key"], rate="10 per 360d", shard_by="org")
        region.set_limits(LIMITS.format("").replace("10 per 360d", "10/h"))  # a short rate may start afresh
        self.reload(region, lambda limit: limit["rate"] == "10/h")
        region.set_limits(LIMITS.format(joined).replace("10 per 360d", "10/h"))
        self.reload(region, lambda limit: limit.get("shard_by") == {"attribute": "org", "with": "per-org"})
        for org in ORGS:
            self.assertEqual(left(region.nodes[2], org=org), {"per-org": 993})
            self.assert_one_owner(region, org)

    @staticmethod
    def reload(region, is_new):
        for node in region.nodes:
            node.process.send_signal(signal.SIGHUP)
        cluster.until("the reload", lambda: all(is_new(node.ask("limits.get", name="per-key"))
                                                for node in region.nodes))

    def test_bench_sends_a_file_in_a_cycle(self):
        node = self.start(", shard_by: org", 1).nodes[0]
        lines = [{"attributes": {"api_key": "k", "org": "a"}, "id": "same"},
                 {"at_us": 1, "attributes": {"org": "a-longer-name"}, "cost": 3},
                 {"op": "charge", "attributes": {"org": "a"}, "cost": 1}]
        done = self.bench(node, "\n".join(map(json.dumps, lines)), "--json", "--requests", "30", "--pipeline", "4")
        seen = json.loads(done.stdout)
        self.assertEqual([seen[key] for key in ("allowed", "denied", "errors", "degraded")], [25, 5, 0, 0])
        self.assertIn("not checks are left out: 1", done.stderr)
        self.assertEqual(left(node, org="a-longer-name"), {"per-org": 955})
        for text, options, message in (("", (), "it has no checks"), ("{}\n", (), "standard input:1"),
                                       ("", ("--keys", "5"), "either --file or --keys")):
            done = self.bench(node, text, *options)
            self.assertEqual(done.returncode, 2)
            self.assertIn(message, done.stderr)
        done = self.bench(node, '{"attributes": {"org": "a"}, "limits": ["none"]}', "--requests", "2")
        self.assertIn("the first error was NOT_FOUND", done.stderr)

    def test_the_sizing_guide_measures_a_region_at_a_fixed_rate(self):
        guide = (pathlib.Path(__file__).resolve().parents[3] / "docs/operate/sizing.md").read_text(encoding="utf-8")
        options = re.search(r"(?m)^    headroom bench --node \S+ (.*)", guide)[1].split()
        for option, value in ("--file", "-"), ("--rate", "100"), ("--seconds", "1"):
            options[options.index(option) + 1] = value
        done = self.bench(self.start("").nodes[0], '{"attributes": {"api_key": "k"}}', *options)
        self.assertIn("allowed 10, denied 90, errors 0, unsent 0\nof 3 nodes", done.stdout, done.stderr)

    @staticmethod
    def bench(node, text, *options):
        argv = [os.path.join(case.OPTIONS.build, "headroom"), "bench", *node.options(),
                "--connections", "2", "--file", "-", *options]
        return subprocess.run(argv, input=text, capture_output=True, text=True, check=False)


if __name__ == "__main__":
    case.main()
