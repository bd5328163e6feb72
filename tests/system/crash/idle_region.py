"""A crash costs an idle `reserved` counter nothing at its standby: also under a loose cap, and after its period.

    python3 idle_region.py BUILD"""
import collections
import contextlib
import time

import case
import cluster
import regions

IDLE_S = 30
CUSTOMERS = 600
DAILY = f"quota: 1M/day, time_zone: Etc/GMT{time.gmtime().tm_hour - 12:+d}, keep_previous: true"  # it is noon there
LOOSE = ", scope: global, cap: loose"
QUOTAS = {"open": "quota: 1M/year", "open-loose": "quota: 1M/year" + LOOSE, "closed": DAILY,
          "closed-loose": DAILY + LOOSE}
LIMITS = case.limits_file(*(f"name: {name}, key: [{name}], {quota}, durability: reserved"
                            for name, quota in QUOTAS.items()))


def ask_for_all(node, method, names, **params):
    """The answers for all customers of each limit, by the limit's name."""
    with contextlib.closing(node.client()) as client:
        return {name: client.ask_all([(method, {"attributes": {name: f"c{i}"}, **params}) for i in range(CUSTOMERS)])
                for name in names}


class Idle(case.Case):
    def spend(self, node, names):
        for answers in ask_for_all(node, "check", names, cost=7).values():
            self.assertEqual(case.admitted(answers), CUSTOMERS)

    def assert_seven(self, node):
        def read():
            found = ask_for_all(node, "usage", QUOTAS)
            return all(isinstance(one, dict) for answers in found.values() for one in answers) and found
        figures = {name: collections.Counter(one["limits"][0].get("previous" if "closed" in name else "used")
                                             for one in answers)
                   for name, answers in cluster.until("the owners answer", read).items()}
        self.assertEqual(figures, dict.fromkeys(QUOTAS, {7: CUSTOMERS}))

    def test_one_call_of_seven_reads_seven(self):
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, LIMITS, ("eu", "us"), 3,
                                                deadline=cluster.COUNTING_DEADLINE))
        region = world.regions["eu"]
        everyone = region.nodes + world.regions["us"].nodes
        for node in everyone:
            world.write(node, more="chaos: true")
        world.start()
        self.spend(region.nodes[0], ("closed", "closed-loose"))
        for node in everyone:
            node.ask("chaos.clock", wall_offset_ms=24 * 3_600_000)
        self.spend(region.nodes[0], ("open", "open-loose"))
        time.sleep(IDLE_S)
        region.nodes[0].kill()
        region.settle()
        self.assert_seven(region.nodes[1])


if __name__ == "__main__":
    case.main()
