"""A cluster of the released version is upgraded node by node under load, and loses nothing.

HEADROOM_RELEASED_BUILD names a folder with the released headroomd; by default it is BUILD/../released, where
build_released.sh puts it."""
import os

import case
import cluster
import load
import regions
import rpc
import state
import stores

THROTTLE = {"key": "k", "rate": "100 per 366d"}
LOOSE = {"name": "loose", "key": ["loose"], "algorithm": "quota", "quota": "9/year", "scope": "global", "cap": "loose"}
RATE = 200  # of the strict cap under load, and its burst


def released():
    return os.environ.get("HEADROOM_RELEASED_BUILD") or os.path.join(case.OPTIONS.build, "..", "released")


def upgrade(node):
    node.stop()
    node.cluster.settle()
    node.cluster.program = os.path.join(os.path.abspath(case.OPTIONS.build), "headroomd")
    node.start()
    node.cluster.settle()


def put_loose(node):
    """The error, or None."""
    try:
        node.ask("limits.put", **LOOSE)
    except rpc.Refused as refusal:
        return str(refusal)
    return None


class Rolling(case.Case):
    def setUp(self):
        super().setUp()
        self.enterContext(stores.clock_at(case.OPTIONS.build, stores.EPOCH_S))  # no period ends during the test

    def upgrade_region(self, durability, workers):
        limits = load.limits(durability) + state.limit_lines(state.REGIONAL | state.OTHERS)
        region = self.enterContext(cluster.Cluster(released(), self.folder, limits, deadline="1s", workers=workers))
        created = state.create(region.start().nodes)
        region.nodes[0].ask("throttle", cost=7, **THROTTLE)
        traffic = load.Load(region.nodes, self.dice.random())
        traffic.start()
        self.addCleanup(traffic.finish)
        for node in region.nodes:
            traffic.mark(f"{node.name} is upgraded")
            answers = state.ask_with_ids(node, node.name)
            upgrade(node)
            phase = traffic.mark(f"{node.name} is new")
            for asked in region.nodes:
                self.assertEqual(state.ask_with_ids(asked, node.name), answers)
                state.verify(self, asked, created)
                self.assertEqual(asked.ask("throttle", cost=0, **THROTTLE)["limits"][0]["remaining"], 93)
            cluster.until("the load is served", lambda phase=phase: phase.admitted > 500)
        traffic.finish()
        print("", *(phase.line() for phase in traffic.phases), sep="\n")
        state.verify_leases(self, region.nodes[0], created)
        self.assertEqual(traffic.unanswered, [])
        errors = {error.split(":")[0] for phase in traffic.phases for error in phase.refused}
        self.assertLessEqual(errors, set(load.NOT_NOW))
        counts = traffic.audit(region.nodes[0])
        degraded = sum(phase.degraded for phase in traffic.phases)
        for counter, (admitted, spent) in counts.items():
            self.assertIn(spent - admitted, range(degraded + 1), counter)
        self.assertLessEqual(*traffic.most_tight())

    def test_the_policy_language_waits_for_every_node(self):
        region = self.enterContext(cluster.Cluster(released(), self.folder, "limits: []\n", size=2, deadline="1s"))
        new, old = region.start().nodes
        upgrade(new)
        calls = {"limits.put": {"name": "priced", "key": "ip", "rate": "9/h", "cost": 2},
                 "signals.set": {"name": "cpu", "value": 1}, "lists.add": {"name": "banned", "values": ["a"]}}
        for method, params in calls.items():
            with self.assertRaisesRegex(rpc.Refused, "node n2 in eu does not support.*upgrade every node first"):
                new.ask(method, **params)
        new.ask("limits.put", name="spelled", key="ip", rate="100/minute")
        cluster.until("the old node reads a new spelling", lambda: "spelled" in state.limit_names(old))
        upgrade(old)
        cluster.until("all nodes are known to be new", lambda: put_loose(new) is None)
        self.assertEqual(new.ask("limits.put", **calls["limits.put"])["name"], "priced")

    def test_new_parameters_do_not_reach_an_old_owner(self):
        limits = "limits:\n  - {name: user, key: [user], algorithm: token_bucket, rate: 9 per 366d}\n"
        region = self.enterContext(cluster.Cluster(released(), self.folder, limits, size=2, deadline="1s"))
        new, old = region.start().nodes
        upgrade(new)
        with self.assertRaisesRegex(rpc.Refused, 'unknown key "id_ttl_ms"'):
            old.ask("check", attributes={"user": "a"}, id="a", id_ttl_ms=3000)
        deciders, refusals = set(), set()
        for user in map(str, range(40)):
            check = {"attributes": {"user": user}, "id": user, "id_ttl_ms": 3000}  # as both clients send it
            answer = new.ask("check", windows=True, **check)
            deciders.add(answer["node"])
            self.assertEqual((answer["limits"][0]["remaining"], new.ask("check", windows=True, **check)), (8, answer))
            self.assertTrue(new.ask("refund", cost=1, **check | {"id": f"refund {user}"})["refunded"])
            throttle = {"key": user, "rate": "9/h", "scope": "global"}
            self.assertTrue(new.ask("throttle", cap="strict", **throttle)["allowed"])
            try:
                new.ask("throttle", cap="loose", **throttle)
            except rpc.Refused as refusal:
                refusals.add(str(refusal))
        self.assertEqual(deciders, {new.name, old.name})
        self.assertEqual(refusals, {"UNAVAILABLE: an older node of this region does not support this request; "
                                    "upgrade every node first [OLDER_NODE]"})

    def test_a_region(self):
        self.upgrade_region("periodic", workers=1)

    def test_a_region_with_reserved_limits_and_two_workers(self):
        self.upgrade_region("reserved", workers=2)

    def test_two_regions_with_strict_caps(self):
        rate = {"rate": f"algorithm: token_bucket, rate: {RATE}/s, scope: global"}
        limits = "limits:\n" + state.limit_lines(state.GLOBAL | rate)
        world = self.enterContext(regions.World(released(), self.folder, limits, names=("eu", "us"), deadline="1s"))
        state.create_global(stores.first_nodes(world.start()))
        loads = [regions.Load(world, "eu", {"rate": "all"}, 2 * RATE),
                 regions.Load(world, "us", {"rate": "all"}, RATE // 4)]
        for traffic in loads:
            traffic.start()
        nodes = stores.all_nodes(world)
        for node in nodes:
            upgrade(node)
            if node is not nodes[-1]:
                self.assertIn("upgrade every node first", put_loose(node) or "accepted")
            goals = [(traffic, len(traffic.admitted) + RATE // 4) for traffic in loads]
            cluster.until("both regions admit", lambda goals=goals: all(len(one.admitted) > n for one, n in goals))
        for traffic in loads:
            traffic.end()
        self.assertLessEqual(regions.peak(loads[0].admitted + loads[1].admitted, RATE), RATE * 1.002)
        state.verify_global(self, stores.first_nodes(world))
        cluster.until("a loose limit is accepted", lambda: put_loose(nodes[0]) is None)
        cluster.until("all nodes have it", lambda: all("loose" in state.limit_names(node) for node in nodes))
        self.assertTrue(state.check(nodes[0], "loose", 0, cost=9)["allowed"])
        cluster.until("it is spent in the other region", lambda: state.remaining(nodes[-1], "loose", 0) == 0)


if __name__ == "__main__":
    case.main()
