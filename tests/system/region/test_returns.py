"""A node that joins or returns: with an empty disk, or without what was changed at run time."""
import contextlib
import shutil
import time

import case
import cluster
import regions
import relay
import rpc
from background import background

USERS = [{"user": f"u{i}"} for i in range(40)]
RESERVED = case.limits_file("name: calls, key: [user], quota: 1000/year, durability: reserved")
POLICY = """
lists:
  partners: {values: []}
rules:
  - {name: partners, when: {user: {in: partners}}, action: allow}
limits:
  - {name: calls, key: [user], quota: 10/year}
  - {name: exports, key: [org], quota: 10/year}
"""
OVERRIDES = 40_000  # several slices of a repair
FETCHING = "it is fetching overrides, list edits and run-time limits from the others"


class SlowRelay(relay.Relay):
    """The overrides take a few seconds."""

    pause_s = 0.02

    def pass_on(self, source, sink, copy):  # pylint: disable=arguments-differ
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 15):
                time.sleep(self.pause_s)
                sink.sendall(data)
        sink.close()


class EmptyDisk(case.Case):
    def spend(self, region):
        answers = self.pool(region.nodes[:1]).ask_all([(0, "check", case.check(user, 1000)) for user in USERS])
        self.assertEqual(case.admitted(answers), len(USERS))

    def replace_disk(self, region, node, away_s):
        node.kill()
        shutil.rmtree(node.data)
        time.sleep(away_s)
        node.start()
        region.settle()
        self.assertEqual([user for user in USERS if case.remaining(node, user) > 0], [])

    def test_either_of_two_gets_its_counts_from_the_other(self):
        for index, away_s in ((0, 0), (1, 0), (0, self.times(2, 60)), (1, self.times(2, 60))):
            with (self.subTest(index=index, away_s=away_s),
                  self.region(RESERVED, size=2, deadline=cluster.COUNTING_DEADLINE) as region):
                self.spend(region.start())
                self.replace_disk(region, region.nodes[index], away_s)

    def test_a_node_that_loses_its_disk_in_its_first_second_joins_again(self):
        region = self.region(RESERVED, size=2, deadline=cluster.COUNTING_DEADLINE)
        first, second = region.nodes
        first.start()
        time.sleep(1 - time.time() % 1)
        second.start()
        time.sleep(0.75)
        second.kill()
        shutil.rmtree(second.data)
        second.start()
        region.settle()
        self.spend(region)


class RunTimeChanges(case.Case):
    def change(self, node):
        """Each check that is returned is within its limit only because of a change."""
        for first in range(0, OVERRIDES, 1000):
            node.ask("overrides.set_many", items=[{"limit": "calls", "attributes": {"user": f"u{i}"}, "amount": 10**9}
                                                  for i in range(first, first + 1000)])
        node.ask("lists.add", name="partners", values=["partner"])
        node.ask("limits.put", name="exports", key=["org"], quota="1000000000/year")
        return [case.check(attributes, 11) for attributes in USERS + [{"user": "partner"}, {"org": "o"}]]

    def slow_down(self, node, times=1):
        """Gossip reaches the node over a narrow link."""
        link = SlowRelay(node.host, (node.host, node.gossip_port))
        link.pause_s *= times
        self.addCleanup(link.close)
        with open(node.file, encoding="utf-8") as file:
            weights = [line for line in file if line.startswith("regions:")]
        node.write(advertise={"gossip": f"tcp://{node.host}:{link.port}"})
        with open(node.file, "a", encoding="utf-8") as file:
            file.writelines(weights)
        return node

    def assert_never_denies(self, node, checks):
        """Asks from the node's first moment until it is ready, and so owns counters."""
        client = node.client()
        self.addCleanup(client.close)
        said = set()

        def is_ready():
            said.update((node.fetch("/readyz").text, node.ask("status").get("waiting")))
            return "ok\n" in said

        def answers_all():
            was_ready = watch.done()
            answers = client.ask_all([("check", check) for check in checks])
            decided = [answer for answer in answers if not isinstance(answer, rpc.Refused)]
            self.assertEqual([answer for answer in decided if not answer["allowed"]], [])
            return was_ready and sum(answer["allowed"] for answer in decided) == len(checks)

        with background(cluster.until, "it is ready", is_ready) as watch:  # the first checks wait for seconds
            cluster.until("it admits all", answers_all)
        self.assertLessEqual({FETCHING, f"not ready\n{FETCHING}\n"}, said)

    def test_a_new_node_decides_nothing_without_them(self):
        region = self.region(POLICY, size=2, deadline=cluster.COUNTING_DEADLINE).start()
        checks = self.change(region.nodes[0])
        self.assert_never_denies(self.slow_down(region.add()).start(), checks)

    def test_a_restarted_node_decides_nothing_without_them(self):
        region = self.region(POLICY, deadline=cluster.COUNTING_DEADLINE)
        node = self.slow_down(region.nodes[2])
        region.start()
        node.stop()
        region.settle()
        checks = self.change(region.nodes[0])
        self.assert_never_denies(node.start(), checks)

    def test_the_first_node_of_a_new_region_decides_nothing_without_them(self):
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, POLICY, ("eu", "us"), size=1))
        first = world.regions["eu"].start().nodes[0]
        checks = self.change(first)
        node = self.slow_down(world.regions["us"].nodes[0], times=3)  # it would found its region after 3 s
        self.assert_never_denies(node.start(), checks)


if __name__ == "__main__":
    case.main()
