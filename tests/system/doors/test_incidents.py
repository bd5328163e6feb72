"""Incidents and the guide's billing run, on real nodes that are killed."""
import csv
import json
import os
import pathlib
import re
import shlex
import subprocess
import time

import door_clients as doors
import regions
from door_clients import case, cluster, rpc

DOCS = pathlib.Path(__file__).resolve().parents[3] / "docs"
GUIDE = (DOCS / "guides/plans-and-usage.md").read_text().partition("## Usage for bills")[2]
LIMITS = re.search(r"(?s)```yaml\n(.*?)```", GUIDE)[1]
RUN, INCIDENTS, ACCEPTING_RUN = (shlex.split(line)
                                 for line in re.findall(r"\$ headroom (.*)", GUIDE.partition("### A billing run")[2]))
CUSTOMERS = [f"c{i}" for i in range(30)]
DAY_MS = 86_400_000


def set_clocks(nodes, offset_ms):
    for node in nodes:
        node.ask("chaos.clock", wall_offset_ms=offset_ms)


def incidents(node, cause=None):
    return [one for one in node.ask("incidents")["incidents"] if cause in (None, one["cause"])]


class Incidents(doors.Case):
    def headroom(self, node, *arguments):
        program = os.path.abspath(f"{case.OPTIONS.build}/headroom")
        return subprocess.run([program, *arguments, *node.options()], cwd=self.folder,
                              capture_output=True, text=True, check=False, env={}, timeout=120)

    def await_run(self, node, arguments, status, **wanted):
        """Until the row of every customer has these columns."""
        def is_wanted():
            result = self.headroom(node, *arguments)
            rows = list(csv.DictReader(result.stdout.splitlines()))
            return len(rows) == len(CUSTOMERS) and all(wanted.items() <= row.items() for row in rows) and result

        result = cluster.until(f"{arguments} prints {wanted}", is_wanted)
        self.assertEqual(result.returncode, status, result.stderr)
        return result

    def spend(self, node, cost):
        client = self.closing(node.client())
        for customer in CUSTOMERS:
            self.assertTrue(client.ask("charge", attributes={"customer": customer}, cost=cost)["charged"])

    def test_the_billing_run_of_the_guide_after_a_crash(self):
        nodes = first, second, victim = self.nodes(size=3, limits=LIMITS, more="chaos: true",
                                                   deadline=cluster.COUNTING_DEADLINE)
        region = first.cluster.start()
        pathlib.Path(self.folder, "customers.csv").write_text("\n".join(["Customer", *CUSTOMERS]))
        plain = [argument for argument in RUN if argument != "--previous"]
        self.await_run(first, RUN, 1, previous="", accuracy="",
                       note="unknown: the limit has no keep_previous or did not keep the last period")

        def month_end_ms(client, customer):
            return client.ask("usage", attributes={"customer": customer})["limits"][0]["reset_after_ms"]

        clients = [self.closing(node.client()) for node in nodes]
        left_ms = month_end_ms(clients[0], "c0")
        set_clocks(nodes, left_ms - (40 if left_ms > 18 * DAY_MS else 55) * DAY_MS)  # to another day of the month
        cluster.until("it is last month", lambda: all(
            abs(month_end_ms(client, customer) - left_ms) > DAY_MS for client in clients for customer in CUSTOMERS))
        self.spend(first, 1300)
        set_clocks(nodes, 0)
        result = self.await_run(first, RUN, 0, previous="1300", note="", accuracy="exact")
        self.assertIn(f"    {result.stdout.splitlines()[0]}\n", GUIDE)
        self.spend(first, 20)
        victim.stop()  # which stores that the month is over
        victim.start().cluster.settle()
        self.await_run(first, plain, 0, used="20", note="")
        self.assertEqual(self.headroom(first, *INCIDENTS).stdout, "no incidents\n")

        killed_ms = time.time() * 1000
        victim.kill()
        region.settle()
        self.await_run(first, ACCEPTING_RUN, 1, previous="1300", accuracy="pending")
        cluster.until("the failover is ongoing", lambda: any(one.get("ongoing") for one in incidents(first)))
        self.assertRegex(self.headroom(first, *INCIDENTS).stdout,
                         r"(?m)^\d{4}-\S{14}Z  .* failover +brief  eu +n3  \(ongoing: the node is away\)$")

        victim.start().cluster.settle()
        self.await_run(second, RUN, 0, previous="1300", accuracy="exact")
        self.await_run(second, plain, 1, used="20", previous="1300", note="estimate")
        self.await_run(second, [*plain, "--accept", "brief"], 0, used="20", accuracy="brief")
        cluster.until("all nodes agree", lambda: incidents(first) == incidents(second) == incidents(victim))
        listed = incidents(first)
        self.assertEqual(listed, sorted(listed, key=lambda one: -one["start_ms"]))
        for cause in "crash", "failover":
            [one] = incidents(first, cause)
            self.assertEqual(one, {"start_ms": one["start_ms"], "end_ms": one["start_ms"] + one["length_ms"],
                                   "length_ms": one["length_ms"], "region": "eu", "node": "n3", "cause": cause,
                                   "class": "brief", "count": 1})
            self.assertTrue(killed_ms - 60_000 < one["start_ms"] < killed_ms < one["end_ms"] + 1000, one)
        self.assertIn(f"    {self.headroom(first, *INCIDENTS).stdout.splitlines()[0]}\n", GUIDE)
        self.assertEqual(json.loads(self.headroom(first, *INCIDENTS, "--json").stdout), {"incidents": listed})

        set_clocks(nodes, left_ms + DAY_MS)
        result = self.await_run(first, RUN, 1, previous="20", accuracy="brief")
        self.assertIn("30 of 30 keys have no exact figure", result.stderr)
        self.await_run(first, ACCEPTING_RUN, 0, previous="20", accuracy="brief")

        for command in "backup", "restore":
            self.assertEqual(self.headroom(first, command, "backup").returncode, 0)
        self.await_run(first, ACCEPTING_RUN, 1, previous="20", accuracy="loss")
        cluster.until("the restore is listed", lambda: [incidents(first)[0][key] for key in ("cause", "class")] ==
                      ["restore", "loss"])

    def test_a_node_lists_the_incidents_of_another_region(self):
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, LIMITS, names=("eu", "us"), size=1))
        world.start()
        [eu], [us] = world.nodes("eu"), world.nodes("us")
        us.kill()
        us.start()
        cluster.until("eu knows whose crash it was",  # the parts of an incident travel separately
                      lambda: any(one["node"] for one in incidents(eu, "crash")))
        [one] = incidents(eu, "crash")
        self.assertEqual((one["region"], one["node"]), ("us", us.name))

    def test_a_standalone_node_over_http_and_a_sum_of_older_incidents(self):
        node = self.node(limits=LIMITS, more="chaos: true")
        node.kill()
        node.start()
        [one] = cluster.until("the crash is listed", lambda: incidents(node))
        self.assertEqual((one["cause"], one["region"], one["node"]), ("crash", "eu", "n1"))
        self.assertEqual(json.loads(self.closing(doors.Http(node)).ask("/v1/incidents", {}).text), {"incidents": [one]})
        with self.assertRaisesRegex(rpc.Refused, 'unknown key "region"'):
            node.ask("incidents", region="eu")

        self.assertEqual(self.headroom(node, "backup", "backup").returncode, 0)
        for count in range(1, 36):
            set_clocks([node], count * 60_000)
            self.assertEqual(self.headroom(node, "restore", "backup").returncode, 0)
            cluster.until(f"{count} restores", lambda count=count: sum(
                one["count"] for one in incidents(node, "restore")) == count)
        self.assertEqual([(one["count"], one["node"]) for one in incidents(node, "restore")],
                         [(1, "n1")] * 32 + [(3, None)])
        self.assertRegex(self.headroom(node, "incidents").stdout, r"restore +loss +eu +-  \(3 older incidents in all\)")

    def test_the_reference_has_every_cause(self):
        source = (DOCS.parent / "limiter/memory/incidents.c").read_text()
        reference = (DOCS / "reference/cli-and-status.md").read_text()
        self.assertEqual(re.findall(r"(?m)^\| `(\w+)` \| `(?:brief|loss)` \|", reference),
                         re.findall(r'\[HR_CAUSE_\w+\] = "(\w+)"', source))


if __name__ == "__main__":
    case.main()
