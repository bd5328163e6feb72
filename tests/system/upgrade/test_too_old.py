"""Members of release 0.1.0 are refused, and both upgrades that the refusal advises keep the counts."""
import subprocess

import case
import cluster
import regions
import state
import stores
from releases import FIRST_RELEASE_OPTIONS, install, released, upgrade

ADVICE = "Upgrade through 0.2.0, or stop the whole region and start it with this release."


class TooOld(case.Case):
    def create(self, release, size, **options):
        self.enterContext(stores.clock_at(case.OPTIONS.build, stores.EPOCH_S))  # no period ends during the test
        world = regions.World(release, self.folder, stores.LIMITS, ("eu", "us"), size=size,
                              deadline=cluster.COUNTING_DEADLINE, **options)
        self.enterContext(world).start()
        state.create_global(stores.first_nodes(world))
        return world, state.create(stores.all_nodes(world))

    def assert_exits(self, node):
        done = subprocess.run([node.cluster.program, "--config", node.file], capture_output=True, text=True,
                              check=False, timeout=cluster.SETTLE_S_MAX)
        self.assertEqual(done.returncode, 2, done.stderr)
        self.assertIn(f"node n1 runs release 0.1.0, which is too old. {ADVICE}", done.stderr)

    def test_a_node_is_refused_until_its_whole_region_has_stopped(self):
        world, created = self.create(released("level-two"), size=2)
        eu, us = world.regions.values()
        first, second = eu.nodes
        second.stop()
        eu.settle()
        install(eu)
        self.assert_exits(second)
        newcomer = eu.add()
        world.write(newcomer)
        self.assert_exits(newcomer)
        eu.nodes.remove(newcomer)
        state.verify(self, first, created)

        first.stop()
        eu.start()
        state.verify(self, second, created)
        cluster.until("the log names the other region's nodes", lambda: ADVICE in first.read_log())
        cluster.until("status does too",
                      lambda: ("2 nodes are refused for running release 0.1.0: n1, n2.", ADVICE) in
                      [(one["what"], one["advice"]) for one in first.ask("status")["problems"]])

        for node in us.nodes:
            node.stop()
        install(us)
        us.start()
        state.verify_global(self, stores.first_nodes(world))

    def test_an_upgrade_through_the_next_release_with_a_dead_member(self):
        world, created = self.create(released(), size=3, **FIRST_RELEASE_OPTIONS)
        first, _, dead = world.regions["eu"].nodes
        others = [node for node in stores.all_nodes(world) if node is not dead]
        for node in others:
            upgrade(node, released("level-four"))
        dead.kill()
        cluster.until("all know that it is dead",
                      lambda: all("dead" in str(node.ask("members")["members"]) for node in others))
        first.cluster.settle()
        for node in others:
            upgrade(node)
            state.verify(self, first, created, crashed=True)
        first.ask("limits.put", name="summed", key="summed", rate="9/s", cost={"sum": {"input": 1, "output": 2}})
        self.assertNotIn(ADVICE, first.read_log())
        state.verify_global(self, stores.first_nodes(world), may_be_empty={"token-global"})


if __name__ == "__main__":
    case.main()
