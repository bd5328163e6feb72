"""Stores of release 71c0c58 open whole, and a cluster of it is upgraded node by node under load."""
import json
import os
import subprocess

import case
import cluster
import level_two
import regions
import rpc
import state
import stores
from test_rolling import released, upgrade

BUSY = {"busy-regional": "quota: 1M/year", "busy-loose": "quota: 1M/year, scope: global, cap: loose"}


class LevelTwo(case.Case):
    def open_stores(self, name, **changes):
        world = self.enterContext(level_two.make_world(case.OPTIONS.build, name, **changes))
        created = stores.unpack(world, name)
        self.enterContext(stores.clock_at(case.OPTIONS.build, created["ended_s"]))
        node = stores.start(world)
        level_two.verify(self, world, created, crashed=name.endswith("crashed"))
        state.verify_leases(self, node, created)
        return world

    def test_the_store_of_a_crashed_node(self):
        self.open_stores("71c0c58-crashed", workers=1)

    def test_the_stores_of_two_regions(self):
        state.verify_global(self, stores.first_nodes(self.open_stores("71c0c58-regions")))

    def test_two_regions_are_upgraded_node_by_node(self):
        self.enterContext(stores.clock_at(case.OPTIONS.build, stores.EPOCH_S))  # no period ends during the test
        old, limits = os.path.join(released(), "level-two"), level_two.LIMITS + state.limit_lines(BUSY)
        world = self.enterContext(regions.World(old, self.folder, limits, ("eu", "us"), deadline="5s"))
        created = level_two.create(world.start())
        loads = {limit: regions.Load(world, "eu", {limit: "u0"}, 100) for limit in BUSY}
        for load in loads.values():
            load.start()
        override = {"limit": "busy-loose", "attributes": {"busy-loose": "own"}, "amount": 7}
        first = stores.all_nodes(world)[0]
        for node in stores.all_nodes(world):
            if node is not first:
                with self.assertRaisesRegex(rpc.Refused, "does not support overrides.set; upgrade every node first"):
                    first.ask("overrides.set", **override)
            upgrade(node)
            level_two.verify(self, world, created)
            self.assert_all_logs_are_searched(world)
        for limit, load in loads.items():
            load.end()
            self.assertEqual((load.denied, load.degraded), (0, 0), limit)
            spent = 1_000_000 - state.remaining(world.nodes("eu")[0], limit, 0)
            self.assertIn(spent - len(load.admitted), range(load.failed + 1), limit)  # a stop ends a connection
        left = state.remaining(world.nodes("eu")[0], "busy-loose", 0)
        cluster.until("us knows what eu spent", lambda: state.remaining(world.nodes("us")[0], "busy-loose", 0) == left)
        state.verify_global(self, stores.first_nodes(world))
        self.assertEqual(first.ask("overrides.set", **override)["state"], "active")

    def test_ids_behind_a_limit_without_a_key_are_charged_once_during_an_upgrade(self):
        """The last step changes the counter whose owner remembers them."""
        self.enterContext(stores.clock_at(case.OPTIONS.build, stores.EPOCH_S))
        limits = "limits:\n  - {name: all, quota: 1M/year}\n  - {name: user, key: user, quota: 1M/year}\n"
        old = os.path.join(released(), "level-two")
        region = self.enterContext(cluster.Cluster(old, self.folder, limits, deadline="5s")).start()

        def left_after(node, number):
            answer = node.ask("check", attributes={"user": f"u{number}"}, id=f"id{number}")
            return answer["limits"][0]["remaining"]

        for step, upgraded in enumerate([*region.nodes, None]):
            numbers = range(12 * step, 12 * step + 12)
            expected = [999_999 - number for number in numbers]
            self.assertEqual([left_after(region.nodes[number % 3], number) for number in numbers], expected)
            if upgraded is not None:
                upgrade(upgraded)
            for node in region.nodes:
                self.assertEqual([left_after(node, number) for number in numbers], expected)

    def assert_all_logs_are_searched(self, world):
        """Through an old node or a new one."""
        for node in stores.first_nodes(world):
            command = [os.path.join(case.OPTIONS.build, "headroom"), "audit", "--all-regions", "--json", "--node",
                       f"{node.host}:{node.rpc_port}"]
            lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
            self.assertEqual(len({(entry["region"], entry["node"]) for entry in map(json.loads, lines)}), 4)


if __name__ == "__main__":
    case.main()
