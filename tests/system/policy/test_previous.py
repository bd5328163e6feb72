"""`previous` and `used` on real nodes, when a quota's zone, period or keep_previous changes: the count, or no claim.

The quota is daily, in a zone where it is about noon. The nodes reach the next day by a step of their clocks."""
import contextlib
import csv
import io
import json
import os
import pathlib
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import regions  # noqa: E402
import rpc  # noqa: E402

NOON = time.gmtime().tm_hour - 12
HOUR_MS = 3_600_000
KEYS = [f"k{i}" for i in range(9)]  # enough for every node to own some counters


def quota(period="day", zone=NOON, keeps=True, more=""):
    return (f"name: calls, key: [api_key], quota: 10k/{period}, time_zone: Etc/GMT{zone:+d}, "
            f"keep_previous: {str(keeps).lower()}{more}")


OTHER_ZONE = NOON + (1 if NOON < 0 else -1)


def usage(node, keys):
    with contextlib.closing(node.client()) as client:
        return {key: client.ask("usage", attributes={"api_key": key})["limits"][0] for key in keys}


class Quota(case.Case):
    def setUp(self):
        super().setUp()
        self.nodes, self.hours = [], 0

    def prepare(self, nodes, write=cluster.Node.write):
        self.nodes = nodes
        for node in nodes:
            write(node, more="chaos: true")

    def start(self, *limits):
        region = self.region(case.limits_file(*limits), deadline=cluster.COUNTING_DEADLINE, workers=2)
        self.prepare(region.nodes)
        return region.start()

    def reload(self, *limits):
        pathlib.Path(self.nodes[0].cluster.limits_file).write_text(case.limits_file(*limits), "utf-8")
        for node in self.nodes:
            node.ask("reload")

    def step_clocks(self, hours):
        self.hours += hours
        for node in self.nodes:
            node.ask("chaos.clock", wall_offset_ms=self.hours * HOUR_MS)

    def charge(self, cost):
        for key in KEYS:
            self.assertEqual(self.nodes[0].ask("charge", attributes={"api_key": key}, cost=cost), {"charged": True})

    def expect(self, used, previous, accuracy="exact"):
        """At every node. A key that has spent nothing has 0 for each figure that is known."""
        def figures():
            try:
                rows = [pair for node in self.nodes for pair in usage(node, KEYS + ["idle"]).items()]
            except rpc.Refused as refused:
                return str(refused)
            return {(key == "idle", row["used"], row.get("previous"), row.get("accuracy", "exact"),
                     row.get("estimate", False))
                    for key, row in rows}

        mark = accuracy, accuracy != "exact"
        wanted = {(False, used, previous, *mark), (True, 0, previous and 0, *mark)}
        end = time.monotonic() + 20
        while (found := figures()) != wanted and time.monotonic() < end:
            time.sleep(0.05)
        self.assertEqual(found, wanted)

    def spend_two_days(self):
        self.charge(1300)
        self.expect(1300, None)
        self.step_clocks(24)
        self.expect(0, 1300)

    def assert_rollbacks_keep_the_counts(self, more=""):
        for used, wrong in enumerate((quota(zone=OTHER_ZONE, more=more), quota("year", more=more)), 1):
            self.reload(wrong)
            self.charge(1)
            self.expect(used, None, "loss")
            self.reload(quota(more=more))
            self.expect(used, 1300)
        self.reload(quota(keeps=False, more=more))
        self.charge(1)
        self.reload(quota(more=more))
        self.expect(3, 1300)


class Region(Quota):
    def test_a_change_that_is_rolled_back_keeps_both_counts(self):
        self.start(quota())
        self.spend_two_days()
        self.assert_rollbacks_keep_the_counts()

    def test_a_period_that_ends_under_a_wrong_calendar_is_an_estimate(self):
        self.start(quota())
        self.spend_two_days()
        self.charge(5)
        self.reload(quota("hour"))
        self.step_clocks(3)
        self.expect(0, 0)
        self.charge(1)
        self.reload(quota())
        self.expect(1, None, "loss")

    def test_keep_previous_that_comes_late_is_absent_at_every_door(self):
        self.start(quota(keeps=False))
        self.charge(1300)
        self.step_clocks(24)
        self.expect(0, None)
        self.charge(5)
        self.reload(quota())
        self.expect(5, None)

        node = self.nodes[0]
        answer = node.fetch("/v1/usage", '{"attributes": {"api_key": "k1"}}', door="api")
        self.assertNotIn("previous", json.loads(answer.text)["limits"][0])
        text, lines, table = (subprocess.run(
            [os.path.join(case.OPTIONS.build, "headroom"), "usage", "--keys", "-", *form, *node.options()],
            input="k1\n", capture_output=True, text=True, check=True,
            timeout=60).stdout for form in ([], ["--json"], ["--csv"]))
        self.assertRegex(text, r"^k1  calls  5 of 10000, resets in [^,]*$")
        self.assertNotIn("previous", json.loads(lines)["limits"][0])
        self.assertEqual([(row["used"], row["previous"]) for row in csv.DictReader(io.StringIO(table))], [("5", "")])

        self.step_clocks(24)
        self.expect(0, 5)

    def test_what_is_known_outlives_a_restart_with_another_file_and_a_new_node(self):
        """The nodes begin yesterday, since a restart ends the step of their clocks."""
        region = self.start(quota().replace("calls", "clock"))
        self.step_clocks(-16)
        cluster.until("it is yesterday evening", lambda: all(
            row["reset_after_ms"] < 6 * HOUR_MS for node in self.nodes for row in usage(node, KEYS).values()))
        self.reload(quota())
        self.charge(1300)
        self.step_clocks(16)
        self.expect(0, 1300)
        self.charge(5)
        for limit, previous, accuracy in (quota(zone=OTHER_ZONE), None, "loss"), (quota(), 1300, "exact"):
            region.set_limits(case.limits_file(limit))
            for node in self.nodes:
                node.stop()
                node.start()
                region.settle()
            self.expect(5, previous, accuracy)
        region.add().start()
        region.settle()
        self.expect(5, 1300)


class Regions(Quota):
    def test_a_loose_cap_keeps_both_counts_through_a_rollback(self):
        more = ", scope: global, cap: loose"
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, case.limits_file(quota(more=more)),
                                                names=("eu", "us"), size=1))
        self.prepare([region.nodes[0] for region in world.regions.values()], world.write)
        world.start()
        self.spend_two_days()
        self.assert_rollbacks_keep_the_counts(more)


if __name__ == "__main__":
    case.main()
