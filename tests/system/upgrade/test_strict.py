"""Strict caps for each customer keep their counts and their bound while nodes of both versions share them."""
import collections
import time

import case
import cluster
import regions
import stores
from test_rolling import released, upgrade

CAPS = {"units": 60, "tokens": 60, "few": 3}
LIMITS = case.limits_file(
    "name: units, key: [units], algorithm: quota, quota: 60/month, scope: global",
    "name: tokens, key: [tokens], algorithm: token_bucket, rate: 60/d, scope: global",
    "name: few, key: [few], algorithm: token_bucket, rate: 3/d, scope: global",
    "name: quick, key: [quick], algorithm: token_bucket, rate: 3/s, scope: global")
QUIET = range(1000, 1200)


class Strict(case.Case):
    def ask(self, node, limit, customers, **more):
        client = node.client()
        try:
            return client.ask_all([("check", case.check({limit: str(one)}, **more)) for one in customers])
        finally:
            client.close()

    def press(self, world, customers, spent):
        """Asks for more than each cap holds, mostly in one region, so that units are lent."""
        for turn in range(12):
            node = self.dice.choice(world.nodes("us" if turn > 7 else "eu"))
            for limit, cap in CAPS.items():
                cost = cap // 10 + 1
                for customer, answer in zip(customers, self.ask(node, limit, customers, cost=cost)):
                    spent[limit, customer] += cost * (isinstance(answer, dict) and answer["allowed"])
                    self.assertLessEqual(spent[limit, customer], cap, (limit, customer))
            time.sleep(0.15)

    def test_an_upgrade_node_by_node(self):
        self.enterContext(stores.clock_at(case.OPTIONS.build, stores.EPOCH_S))
        world = self.enterContext(regions.World(released(), self.folder, LIMITS, names=("eu", "us"), deadline="5s"))
        eu, us = world.start().nodes("eu"), world.nodes("us")
        self.assertEqual(case.admitted(self.ask(eu[0], "units", QUIET, cost=2)), len(QUIET))
        spent = collections.Counter()
        self.press(world, range(8), spent)
        for step, node in enumerate(eu + us):
            upgrade(node)
            self.press(world, range(8 * (step + 2)), spent)
        cluster.until("all regions spread small limits",
                      lambda: all(regions.caps_of(node)["epoch"] == 2 and regions.knows_its_past(node)
                                  for node in eu + us))
        self.press(world, range(48), spent)
        for limit, cap in CAPS.items():
            self.assertGreater(sum(spent[limit, customer] for customer in range(48)), 48 * cap // 2, limit)
        for answer in self.ask(eu[1], "units", QUIET, peek=True):  # the released version hands over its charge ahead
            self.assertIn(answer["limits"][0]["remaining"], range(54, 59))
        for node in eu[0], us[0]:
            cluster.until("every first request would pass",
                          lambda node=node: case.admitted(self.ask(node, "quick", QUIET, peek=True)) == len(QUIET))


if __name__ == "__main__":
    case.main()
