"""Lifted bans and a lost node, beside a node of release 0.3.0 and after its upgrade."""
import case
import cluster
import rpc
from releases import install, released, upgrade
from test_replacement import CREDITS, Lost


class BesideLevelFive(Lost):
    def start_mixed(self):
        self.cluster = self.region("lists: {banned: []}\n" + case.limits_file(CREDITS),
                                   deadline=cluster.COUNTING_DEADLINE)
        install(self.cluster, released("level-five"))
        self.cluster.nodes[0].start()
        install(self.cluster)
        cluster.start_all(self.cluster.nodes[1:])
        self.cluster.settle()
        self.await_rest()
        return self.cluster.nodes

    def test_lifted_bans_count_until_the_old_node_is_upgraded(self):
        old, new, _ = self.start_mixed()
        for first in range(0, 65000, 1000):  # a removal without a ban leaves the same tombstone
            old.ask("lists.remove", name="banned", values=list(range(first, first + 1000)))
        new.ask("lists.add", name="banned", values=["kept"])
        old.ask("lists.add", name="banned", values=["last"])
        cluster.until("all have both", lambda: all(node.ask("status")["lists"]["by_list"][0]["added"] == 2
                                                   for node in self.cluster.nodes))
        more = [f"more-{i}" for i in range(1000)]
        with self.assertRaisesRegex(rpc.Refused, 'RESOURCE_EXHAUSTED: .* until node "n1" is upgraded'):
            new.ask("lists.add", name="banned", values=more)
        upgrade(old)
        new.ask("lists.add", name="banned", values=more)
        cluster.until("the upgraded node has them", lambda: old.ask("status")["lists"]["edits"] == 1002)

    def assert_loss_after_replacing(self, index):
        nodes = self.start_mixed()
        self.spend_and_copy(nodes)
        self.lose(nodes[index])
        self.cluster.settle()
        self.replace(nodes[index])
        self.assert_class(nodes[1], "loss")

    def test_a_node_that_is_lost_beside_an_old_one_is_a_loss(self):
        self.assert_loss_after_replacing(2)

    def test_an_old_node_that_is_lost_is_a_loss(self):
        self.assert_loss_after_replacing(0)


if __name__ == "__main__":
    case.main()
