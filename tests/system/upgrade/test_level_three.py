"""Stores and backups of release 0a5154af open whole, and a cluster of it is upgraded node by node under load."""
import contextlib
import os
import shutil
import subprocess
import time

import case
import cluster
import level_two
import regions
import rpc
import state
import stores
from releases import install, released, upgrade

DAY_S = 86_400
BILLED = {"billed": "quota: 100/day, keep_previous: true",
          "billed-loose": "quota: 100/day, keep_previous: true, scope: global, cap: loose"}
BUSY = {"busy-regional": "quota: 1M/year", "busy-loose": "quota: 1M/year, scope: global, cap: loose"}
LIMITS = level_two.LIMITS + state.limit_lines(BILLED | BUSY)
WITH_DORMANT = LIMITS + state.limit_lines({"dormant": "quota: 100/year"})
USERS = range(state.USERS)


def old_build():
    return released("level-three")


def usage(node, limit, user):
    row = node.ask("usage", attributes={limit: f"u{user}"})["limits"][0]
    return row["used"], row.get("previous"), row["limit"], row.get("estimate", False)


def spend(node, limits, cost):
    for limit in limits:
        for user in USERS:
            assert state.check(node, limit, user, cost=cost + user)["allowed"], (limit, user)


def run(build, node, *arguments):
    subprocess.run([os.path.join(build, "headroom"), *arguments, *node.options()], check=True,
                   timeout=cluster.SETTLE_S_MAX)


class LevelThree(case.Case):
    release = staticmethod(old_build)
    marks_crashes = False  # whether its store tells a start that the last run crashed

    def create(self, **shape):
        """The release runs yesterday and today. Besides the state of level_two.py, it gets previous periods, an
        override and dormant counters."""
        # Before 0.5.0, two regions with TLS may never settle on busy cores. test_level_six.py has TLS, on quiet ones.
        omit = ["cluster.tls"]
        self.world = self.enterContext(regions.World(self.release(), self.folder, WITH_DORMANT, omit=omit,
                                                     deadline=cluster.COUNTING_DEADLINE, **shape))
        with stores.clock_at(case.OPTIONS.build, stores.EPOCH_S - DAY_S):
            spend(stores.start(self.world), [*BILLED, "dormant"], 20)
            self.end_all(cluster.Node.stop)
        self.enterContext(stores.clock_at(case.OPTIONS.build, stores.EPOCH_S))
        self.world.regions["eu"].set_limits(LIMITS)
        node = stores.start(self.world)
        spend(node, BILLED, 1)
        for limit in BILLED:
            node.ask("overrides.set", limit=limit, attributes={limit: "u0"}, amount=77)
        self.created = level_two.create(self.world)
        return node

    def end_all(self, end):
        time.sleep(1)  # ten flush intervals
        for node in stores.all_nodes(self.world):
            end(node)

    def start_new(self):
        for region in self.world.regions.values():
            install(region)
        return stores.start(self.world)

    def await_usage(self, node, limit, expected):
        found, end = None, time.monotonic() + cluster.ANSWER_S_MAX
        while found != expected and time.monotonic() < end:
            time.sleep(0.02)
            with contextlib.suppress(rpc.Refused):
                found = [usage(node, limit, user) for user in range(len(expected))]
        self.assertEqual(found, expected, limit)

    def verify(self, crashed=False, estimate=False):
        level_two.verify(self, self.world, self.created, crashed)
        firsts = stores.first_nodes(self.world)
        for node, limit in (firsts[0], "billed"), (firsts[-1], "billed-loose"):
            self.await_usage(node, limit, [(1 + user, 20 + user, 100 if user else 77, estimate) for user in USERS])

    def verify_last(self, estimate=False):
        """Wakes the dormant counters, and releases the leases."""
        nodes = stores.all_nodes(self.world)
        state.verify_leases(self, nodes[0], self.created)
        self.world.regions["eu"].set_limits(WITH_DORMANT)
        for node in nodes:
            node.ask("reload")
        self.await_usage(nodes[0], "dormant", [(20 + user, None, 100, estimate) for user in USERS])

    def test_the_store_of_a_crashed_node(self):
        self.create(names=("eu",), size=1, workers=2)
        self.end_all(cluster.Node.kill)
        self.start_new()
        self.verify(crashed=True, estimate=self.marks_crashes)
        self.verify_last(estimate=self.marks_crashes)

    def test_the_stores_of_two_regions(self):
        self.create(names=("eu", "us"), size=1)
        self.end_all(cluster.Node.stop)
        self.start_new()
        self.verify()
        self.verify_last()
        state.verify_global(self, stores.first_nodes(self.world))

    def test_a_backup(self):
        node, file = self.create(names=("eu",), size=1), os.path.join(self.folder, "eu.backup")
        run(self.release(), node, "backup", file)
        node.kill()
        shutil.rmtree(node.data)
        run(case.OPTIONS.build, self.start_new(), "restore", file)
        self.verify(estimate=True)
        self.verify_last(estimate=True)

    def test_two_regions_are_upgraded_node_by_node(self):
        first = self.create(names=("eu", "us"), size=2)
        loads = {limit: regions.Load(self.world, "eu", {limit: "u0"}, 100) for limit in BUSY}
        for load in loads.values():
            load.start()
        for node in stores.all_nodes(self.world):
            upgrade(node)
            self.verify()
        for limit, load in loads.items():
            load.end()
            self.assertGreater(len(load.admitted), load.failed, limit)
            self.assertEqual((load.denied, load.degraded), (0, 0), limit)
            used = usage(first, limit, 0)[0]
            self.assertIn(used - len(load.admitted), range(load.failed + 1), limit)  # a stop ends a connection
            self.await_usage(first, limit, [(used, None, 1_000_000, False)])
        self.verify_last()
        state.verify_global(self, stores.first_nodes(self.world))


if __name__ == "__main__":
    case.main()
