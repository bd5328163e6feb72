"""Lifted bans leave room for new ones, and all nodes of two regions end with the same table."""
import contextlib
import os
import pathlib
import re
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import regions  # noqa: E402
import rpc  # noqa: E402
from test_lists import FILE, banned  # noqa: E402

ROUNDS = 5
BANS = 60000
CALL = 1000
QUIET_S = 3  # each node compares its table with another's every second
QUIET_BYTES_MAX = 250000  # less than one repair of a full table


def values(number):
    return [f"r{number}-{i}" for i in range(BANS)]


def change(node, method, every):
    with contextlib.closing(node.client()) as client:
        for first in range(0, len(every), CALL):
            client.ask(method, name="banned", values=every[first:first + CALL])


def added(node):
    return node.ask("status")["lists"]["by_list"][0]["added"]


def written_bytes(node):
    """To its store and to other nodes."""
    return int(re.search(r"wchar: (\d+)", pathlib.Path(f"/proc/{node.process.pid}/io").read_text("ascii"))[1])


class LiftedBans(case.Case):
    def await_added(self, nodes, count):
        for node in nodes:
            cluster.until(f"{node.region} {node.name} has {count} bans", lambda node=node: added(node) == count)

    def await_quiet(self, nodes):
        def is_quiet():
            before = [written_bytes(node) for node in nodes]
            time.sleep(QUIET_S)
            return all(written_bytes(node) - was < QUIET_BYTES_MAX for node, was in zip(nodes, before))
        cluster.until("no node repairs another's table", is_quiet)

    def test_five_rounds_a_restart_and_a_node_that_was_away(self):
        world = regions.World(case.OPTIONS.build, self.folder, FILE, ("eu", "us"), 2)
        self.enterContext(world).start()
        nodes = world.nodes("eu") + world.nodes("us")
        nodes[0].ask("lists.add", name="banned", values=["for-good"])
        nodes[0].ask("lists.remove", name="banned", values=["k7"])
        for number in range(ROUNDS):
            change(nodes[number % 4], "lists.add", values(number))
            self.await_added(nodes, BANS + 1)
            if number == ROUNDS - 1:
                nodes[3].stop()
            change(nodes[(number + 2) % 4], "lists.remove", values(number))
            self.await_added([node for node in nodes if node.process is not None], 1)

        # A node that has missed only the last lifts brings no ban back.
        nodes[3].start()
        self.await_added(nodes, 1)
        live = values(ROUNDS)
        change(nodes[1], "lists.add", live)
        self.await_added(nodes, BANS + 1)
        self.await_quiet(nodes)
        with self.assertRaisesRegex(rpc.Refused, "RESOURCE_EXHAUSTED: too many list entries"):
            change(nodes[1], "lists.add", values(ROUNDS + 1)[:6000])
        self.await_added(nodes, BANS + 5001)
        self.await_quiet(nodes)

        for node in nodes:
            node.stop()
        self.assertEqual(added(nodes[3].start()), BANS + 5001)
        cluster.start_all(nodes[:3])
        for region in world.regions.values():
            region.settle()
        self.await_quiet(nodes)
        lifted = [value for number in range(ROUNDS) for value in values(number)[::200]]
        for node in nodes:
            self.assertEqual(banned(node, "k7", "for-good", *live[::50], *lifted), ["for-good", *live[::50]])
            self.assertEqual(node.ask("status")["lists"]["edits"], BANS + 5002)


if __name__ == "__main__":
    case.main()
