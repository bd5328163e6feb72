"""The accuracy of usage after a node is lost for good, and is replaced or forgotten."""
import os
import pathlib
import shutil
import time

import case
import cluster
import regions
from test_usage_faults import FLUSH_S, Usage, call, customers

CREDITS = "name: tokens, key: [customer], quota: 10M/lifetime"
EARLIER = customers(300)  # so many that the last of their copies is about the last of all
LATER = [f"later-{name}" for name in EARLIER]


class Lost(Usage):
    def spend_and_copy(self, nodes):
        self.spend(nodes, [call(name, 7) for name in EARLIER])
        cluster.until("each counter has its copy",
                      lambda: sum(node.ask("status")["counters"] for node in nodes) == 2 * len(EARLIER))
        self.await_rest()
        time.sleep(FLUSH_S)

    @staticmethod
    def lose(node):
        node.kill()
        shutil.rmtree(node.data)

    def replace(self, node):
        node.start()
        self.await_healing()
        self.spend(self.cluster.nodes, [call(name) for name in LATER])

    def settled_figures(self, node):
        """The figures, once none has been pending for longer than a node takes to end its failovers."""
        def read():
            figures = self.figures(node)
            return all(figure.accuracy != "pending" for figure in figures.values()) and figures
        cluster.until("no figure is pending", read)
        time.sleep(1.5)
        return cluster.until("no figure is pending", read)

    def assert_brief(self, node):
        figures = self.settled_figures(node)
        self.assertEqual({figure.accuracy for figure in figures.values()}, {"brief"})
        self.assert_as_told(figures)
        self.assertNotIn("lost_store", self.causes())


class Replacement(Lost):
    def test_credits_are_brief_after_a_replacement_and_a_restart(self):
        nodes = self.start(CREDITS)
        self.spend_and_copy(nodes)
        self.lose(nodes[2])
        self.cluster.settle()
        self.replace(nodes[2])
        self.assert_brief(nodes[0])
        nodes[2].stop()
        nodes[2].start()
        self.await_healing()
        self.assert_brief(nodes[2])


class OtherWays(Lost):
    def test_a_replacement_that_starts_before_the_failover(self):
        nodes = self.start(CREDITS, workers=2)
        self.spend_and_copy(nodes)
        self.lose(nodes[2])
        self.replace(nodes[2])
        self.assert_brief(nodes[0])

    def test_each_node_of_two_is_replaced(self):
        for lost in 0, 1:
            with self.subTest(lost=lost):
                self.ledger.clear()
                nodes = self.start(CREDITS, size=2)
                self.spend_and_copy(nodes)
                self.lose(nodes[lost])
                self.replace(nodes[lost])
                self.assert_brief(nodes[0])

    def test_a_forgotten_node(self):
        nodes = self.start(CREDITS)
        self.spend_and_copy(nodes)
        self.lose(nodes[2])
        cluster.until("it is dead", lambda: self.cluster.states(nodes[0])["n3"] == "dead")
        self.cluster.settle()
        nodes[0].ask("members.forget", name="n3")
        self.spend(nodes[:2], [call(name) for name in LATER])
        self.assert_brief(nodes[1])

    def test_a_loose_cap_is_brief_in_the_other_region_too(self):
        limits = case.limits_file(CREDITS + ", scope: global, cap: loose")
        world = regions.World(case.OPTIONS.build, self.folder, limits, ("eu", "us"), 3,
                              deadline=cluster.COUNTING_DEADLINE)
        self.cluster = self.enterContext(world).start().regions["eu"]
        self.await_rest()
        self.spend_and_copy(self.cluster.nodes)
        self.lose(self.cluster.nodes[2])
        self.cluster.settle()
        self.replace(self.cluster.nodes[2])
        far = world.nodes("us")[0]
        cluster.until("the other region has the usage", lambda: all(one.used for one in self.figures(far).values()))
        self.assert_brief(far)
        self.assert_brief(self.cluster.nodes[0])

    def test_what_a_hanging_disk_kept_from_the_standbys_is_a_loss(self):
        flag = pathlib.Path(self.folder, "hang")
        self.cluster = self.region(case.limits_file(CREDITS), deadline=cluster.COUNTING_DEADLINE)
        nodes = self.cluster.nodes
        nodes[2].environment = {
            "LD_PRELOAD": os.path.abspath(f"{case.OPTIONS.build}/tests/system/environment/libhang_syncs.so"),
            "HANG_SYNCS": str(flag), "ASAN_OPTIONS": "verify_asan_link_order=0"}
        self.cluster.start()
        self.await_rest()
        self.spend_and_copy(nodes)
        owned = self.owned_by(nodes[2], EARLIER + LATER)
        flag.touch()
        for _ in range(2):  # the batch that hangs may still be copied
            self.spend(nodes[:2], [call(name) for name in EARLIER])
            time.sleep(2)
        self.lose(nodes[2])
        flag.unlink()
        self.cluster.settle()
        self.replace(nodes[2])
        figures = self.settled_figures(nodes[0])
        lost = {key: figure for key, figure in figures.items() if key[1] in owned}
        others = {key: figure for key, figure in figures.items() if key not in lost}
        self.assertTrue(any(figure.used < self.ledger[key] for key, figure in lost.items()))
        self.assertEqual([{figure.accuracy for figure in part.values()} for part in (lost, others)],
                         [{"loss"}, {"brief"}])
        self.assert_as_told(others)
        self.assertIn("lost_store", self.causes())

    def test_an_owner_that_is_lost_with_its_standby_is_a_loss(self):
        nodes = self.start(CREDITS, size=5, counters="20k")
        self.spend_and_copy(nodes)
        for node in nodes[3:]:
            self.lose(node)
        self.cluster.settle()
        nodes[3].start()
        self.replace(nodes[4])
        figures = self.settled_figures(nodes[0])
        self.assertEqual({figure.accuracy for key, figure in figures.items() if figure.used != self.ledger[key]},
                         {"loss"})
        self.assertIn("brief", {figure.accuracy for figure in figures.values()})


if __name__ == "__main__":
    case.main()
