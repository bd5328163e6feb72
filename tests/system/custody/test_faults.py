"""A spent and stored quota stays spent through a fault inside a hand-over, a failover or a merge. No disk is lost.

A disk that hangs holds the transfer at the step where the crash must fall. Run as region/case.py describes."""
import time
from pathlib import Path

import case
import cluster
import quotas

SHORT_POOL = 2000
STALLED_S = 5


class Disk:
    """The disk of a node that has not been started."""

    def __init__(self, node: cluster.Node) -> None:
        self.flag = Path(node.data + ".hangs")
        library = Path(case.OPTIONS.build, "tests/system/environment/libhang_syncs.so").resolve(strict=True)
        node.environment = {"LD_PRELOAD": str(library), "HANG_SYNCS": str(self.flag),
                            "ASAN_OPTIONS": "verify_asan_link_order=0"}

    def hang(self) -> None:
        self.flag.touch()

    def release(self) -> None:
        self.flag.unlink()


class Faults(case.Case):
    def start(self, customers: int, pool: int) -> list[cluster.Node]:
        self.cluster = self.region(quotas.LIMITS, deadline=cluster.COUNTING_DEADLINE, counters=pool)
        self.disks = {node: Disk(node) for node in self.cluster.nodes}
        self.spent = quotas.keys(customers)
        quotas.start(self.cluster)
        quotas.spend(self.cluster.nodes[0], self.spent)
        quotas.await_stored(self.cluster.nodes)
        return list(self.cluster.nodes)

    def start_with_missing_copies(self, customers: int) -> list[cluster.Node]:
        nodes = self.start(customers, SHORT_POOL)
        cluster.until("each node lacks copies",
                      lambda: all(quotas.total([node], "memory", "copies_missing") > 100 for node in nodes))
        return nodes

    def restart(self, node: cluster.Node) -> None:
        node.start()
        quotas.assert_spent(self.cluster, self.spent)
        quotas.await_receipts(self.cluster)


class Join(Faults):
    def join_without_storing(self) -> tuple[cluster.Node, Disk]:
        """A new node takes its partitions. The move cannot end, because its disk hangs."""
        node = self.cluster.add()
        disk = Disk(node)
        node.start()
        disk.hang()
        cluster.until("the new node has its partitions", lambda: 0 < quotas.total([node], "cluster", "partitions_held")
                      == self.cluster.owners(node).count(node.name))
        status = node.ask("status")
        self.assertGreater(status["counters"], len(self.spent) // 5)
        self.assertGreater(status["store"]["lag_ms"], 0, "it has stored the hand-over")
        return node, disk

    def test_a_new_node_crashes_while_it_takes_its_partitions(self) -> None:
        self.start_with_missing_copies(3600)
        node, disk = self.join_without_storing()
        node.kill()
        disk.release()
        quotas.await_rest(self.cluster)
        self.restart(node)

    def test_a_new_node_crashes_as_its_move_ends(self) -> None:
        """The voters' disks delay the map that ends the move until the new owner is dead."""
        voters = self.start_with_missing_copies(3600)
        node, disk = self.join_without_storing()
        for voter in voters:
            self.disks[voter].hang()
        version = quotas.total(voters[:1], "cluster", "charter")
        disk.release()
        quotas.await_stored([node])
        time.sleep(0.5)  # for the heartbeat that tells the leader
        node.kill()
        self.assertEqual(quotas.total(voters[:1], "cluster", "charter"), version, "the move ended before the crash")
        for voter in voters:
            self.disks[voter].release()
        cluster.until("there is a new map", lambda: quotas.total(voters[:1], "cluster", "charter") > version)
        self.assertTrue(node.name in self.cluster.owners(voters[0]), "the move was aborted")

        quotas.assert_spent(self.cluster, self.spent)
        self.restart(node)


class Failover(Faults):
    def test_a_standby_restarts_just_after_its_owner_has_crashed_for_good(self) -> None:
        third, crashed, standby = nodes = self.start(800, 20_000)
        cluster.until("each counter has a copy",
                      lambda: sum(node.ask("status")["counters"] for node in nodes) == 2 * len(self.spent))
        quotas.await_stored(nodes)
        crashed.kill()
        time.sleep(0.1)
        standby.process.terminate()
        self.assertTrue(crashed.name in self.cluster.owners(third), "the failover came before the stop")
        self.assertEqual(standby.process.wait(cluster.STOP_S_MAX), 0)
        standby.start()
        quotas.assert_spent(self.cluster, self.spent)

    def test_a_merge_stalls_and_its_receiver_crashes(self) -> None:
        """The receiver is n2, which is not the leader while n1 runs. A leader needs its disk to make a map."""
        third, receiver, sender = self.start_with_missing_copies(3400)
        sender.kill()
        quotas.await_rest(self.cluster)
        reopened = quotas.undenied(third, self.spent, peek=True).values()
        self.assertIn(receiver.name, {answer["node"] for answer in reopened}, "the receiver needs no merge")

        self.disks[receiver].hang()
        began = time.monotonic()
        sender.start()
        cluster.until("the sender is given partitions", lambda: sender.name in self.cluster.owners(third))
        self.assertGreater(time.monotonic() - began, STALLED_S, "the merge has not stalled")
        with self.subTest("status"):
            problem = cluster.until("status names the stall", lambda: quotas.problems(sender).get("counters_retained"),
                                    quotas.MERGE_S_MAX)
            self.assertIn("have not stored them", str(problem))

        receiver.kill()
        self.disks[receiver].release()
        quotas.await_rest(self.cluster)
        self.restart(receiver)


if __name__ == "__main__":
    case.main()
