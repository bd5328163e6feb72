"""A node of a region whose disk refuses writes: no count that a good disk had is lost.

    python3 failing_store.py BUILD [UNITTEST-ARGUMENT...], with ../region in PYTHONPATH"""
import resource
import shlex
import signal
from pathlib import Path

import case
import cluster
import regions

QUOTA, SPENT, USERS = 1000, 700, 300
LIMITS = case.limits_file(
    f"name: periodic, key: [periodic], quota: {QUOTA}/year, on_unavailable: deny",
    f"name: reserved, key: [reserved], quota: {QUOTA}/year, on_unavailable: deny, durability: reserved",
    f"name: rate, key: [rate], rate: {QUOTA} per 720h, on_unavailable: deny")
STRICT = case.limits_file(f"name: strict, key: [strict], quota: {2 * QUOTA}/year, scope: global")


def refuse_writes(node):
    """A file size limit of 0 fails every write, also within a file. It ends with the process."""
    resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (0, resource.RLIM_INFINITY))


def store(node):
    return node.ask("status")["store"]


def counters(nodes):
    return sum(node.ask("status")["counters"] for node in nodes)


def await_flush(nodes):
    cluster.until("all is stored", lambda: all(store(node)["lag_ms"] == 0 for node in nodes))


class FailingStore(case.Case):
    """Of two nodes, only the one with the lower id can vote alone. That is n1."""

    def prepare(self, region):
        """Its nodes survive the signal of a write beyond the file size limit."""
        script = Path(region.folder, "headroomd")
        script.write_text(f'#!/bin/sh\ntrap "" XFSZ\nexec {shlex.quote(region.program)} "$@"\n', encoding="utf-8")
        script.chmod(0o755)
        region.program = str(script)
        self.nodes = region
        return region

    def start(self, layout, size=3, workers=1):
        """With a single owner, the last node is neither the owner nor the standby."""
        region = self.prepare(self.region(LIMITS, size, deadline=cluster.COUNTING_DEADLINE, workers=workers))
        for node in region.nodes:
            node.write(layout=layout)
        cluster.start_all(region.nodes[:2])
        region.settle()
        cluster.start_all(region.nodes[2:])
        region.settle()
        return region.nodes

    def owner_first(self, nodes):
        return sorted(nodes, key=lambda node: -node.ask("status")["cluster"]["partitions_held"])

    def ask_all(self, names, users, **more):
        pool = self.pool(self.nodes.running())
        calls = [(user % len(pool.clients), "check", case.check({name: f"u{user}"}, **more))
                 for name in names for user in users]
        return [answer for i in range(0, len(calls), 100) for answer in pool.ask_all(calls[i:i + 100])]

    def spend(self, names, users, cost):
        self.assertEqual(case.admitted(self.ask_all(names, users, cost=cost)), len(names) * len(users))

    def restart(self, nodes):
        cluster.start_all(nodes)
        self.nodes.settle()
        cluster.until("all are ready", lambda: all(node.ask("status")["ready"] for node in self.nodes.nodes))

    def assert_spent(self, names):
        """A crash may leave a reserved counter's preallocated units charged: an eighth of the quota and one request."""
        for name in names:
            left = [answer["limits"][0]["remaining"] for answer in self.ask_all([name], range(USERS), peek=True)]
            least = 0 if name == "reserved" else QUOTA - SPENT
            wrong = [one for one in left if not least <= one <= QUOTA - SPENT]
            self.assertEqual(len(wrong), 0, f"{name}: {len(wrong)} of {USERS} have {set(wrong)} left")


class HandOver(FailingStore):
    """The good nodes stop one by one, and then the one with the failing disk."""

    def stop_all(self, nodes):
        *good, failing = nodes
        refuse_writes(failing)
        for node in reversed(self.owner_first(good)):
            node.stop()
        cluster.until("its writes fail", lambda: store(failing)["batches_failed"] > 0)
        self.assertNotEqual(failing.end(signal.SIGTERM), "it hung")
        self.restart(nodes)

    def check(self, layout, workers):
        names = ("periodic", "reserved", "rate")
        nodes = self.start(layout, workers=workers)
        self.spend(names, range(USERS), SPENT)
        cluster.until("each counter has a copy", lambda: counters(nodes) == 2 * len(names) * USERS)
        await_flush(nodes)
        self.stop_all(nodes)
        self.assert_spent(names)

    def test_a_single_owner_keeps_its_counters(self):
        self.check("single-owner", workers=1)

    def test_several_owners_with_two_workers_keep_their_counters(self):
        self.check("spread", workers=2)

    def test_a_good_node_that_restarts_gets_its_partitions_back(self):
        """Had it been removed, the failing node would have the deciding vote of the remaining two."""
        failing, restarted, other = self.start("spread")
        self.spend(["periodic"], range(USERS), 200)
        await_flush([failing])
        refuse_writes(failing)
        self.spend(["periodic"], range(USERS), SPENT - 200)
        cluster.until("its writes fail", lambda: store(failing)["batches_failed"] > 10)
        restarted.stop()
        restarted.start()
        cluster.until("it has partitions", lambda: restarted.ask("status")["cluster"]["partitions_held"] > 0)
        await_flush([restarted, other])
        failing.kill()
        self.restart([failing])
        self.assert_spent(["periodic"])

    def test_a_region_keeps_its_share_of_a_strict_quota(self):
        def admits(cost):
            return [isinstance(answer, dict) and answer["allowed"]
                    for answer in self.ask_all(["strict"], range(USERS), cost=cost)]

        world = regions.World(case.OPTIONS.build, self.folder, STRICT, ("eu", "us"), size=3,
                              deadline=cluster.COUNTING_DEADLINE)
        nodes = self.prepare(self.enterContext(world).regions["eu"]).nodes
        world.start()
        self.spend(["strict"], range(USERS), SPENT)
        for node in world.nodes("us"):  # so that nothing can be borrowed
            node.kill()
        self.stop_all(nodes)
        cluster.until("nothing is forfeited", lambda: all(regions.caps_of(node)["forfeited"] == 0 for node in nodes))
        self.assertEqual(admits(QUOTA - SPENT + 1), [False] * USERS)
        self.assertEqual(admits(1), [True] * USERS)


class NewerCopy(FailingStore):
    """An owner goes on from memory, so only its standbys store what is spent.

    The standbys start before the owner, which waits only 2 s for them: on a busy machine a process can take longer to
    start. unit/node/core/incidents tests that wait, and a standby that misses it, under virtual time."""

    NAMES = ("periodic", "rate")

    def spend_unstored(self, nodes):
        """The store has a part of half of the counts. Returns the failing node and the others."""
        failing, *good = self.owner_first(nodes)
        old, new = range(USERS // 2), range(USERS // 2, USERS)
        self.spend(self.NAMES, old, 200)
        await_flush(nodes)
        refuse_writes(failing)
        self.spend(self.NAMES, old, SPENT - 200)
        self.spend(self.NAMES, new, SPENT)
        failed = store(failing)["batches_failed"]  # each batch goes to the standbys before the next is made
        cluster.until("it has sent them all", lambda: store(failing)["batches_failed"] > failed + 10)
        await_flush(good)
        return failing, good

    def crash_and_return(self, nodes):
        failing, _ = self.spend_unstored(nodes)
        failing.kill()
        failing.start()
        admitted = [answer for answer in self.ask_all(["periodic"], range(USERS), cost=QUOTA - SPENT + 1)
                    if isinstance(answer, dict) and answer["allowed"]]
        self.assertEqual(len(admitted), 0)
        self.restart([])
        self.assert_spent(self.NAMES)

    def test_one_of_several_owners_with_two_workers_crashes(self):
        self.crash_and_return(self.start("spread", workers=2))

    def test_the_single_owner_of_two_nodes_crashes(self):
        self.crash_and_return(self.start("single-owner", size=2))

    def test_all_nodes_crash(self):
        """The standbys merge their copies, or take over with them if the owner is slow to start."""
        nodes = self.start("spread")
        failing, good = self.spend_unstored(nodes)
        for node in nodes:
            node.pause()
        for node in nodes:
            node.process.kill()
            node.kill()
        cluster.start_all(good)
        self.restart([failing])
        self.assert_spent(self.NAMES)

    def test_the_standby_stops_before_the_owner_crashes(self):
        failing, good = self.spend_unstored(self.start("single-owner"))
        other, standby = sorted(good, key=lambda node: counters([node]))
        other.stop()
        standby.stop()
        failing.kill()
        standby.start()
        failing.start()  # before the third node, with which the standby could take over instead of merging
        self.restart([other])
        self.assert_spent(self.NAMES)


if __name__ == "__main__":
    case.main()
