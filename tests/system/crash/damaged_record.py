"""A flipped bit in a stored record: the node counts it, marks its usage, and does not meet it again.

    python3 damaged_record.py BUILD"""
import pathlib
import shutil
import struct

import case
import cluster
from node import Node

# A crash alone does not mark a customer who has no counter of this limit.
LIMITS = case.limits_file("name: q, key: [k], quota: 1M/year, durability: reserved")
COUNTERS, RECORD_HEAD_BYTES = 3, 12


def keys_of(data):
    """The offset and the length of each key of an LMDB file that has one leaf page, in order."""
    page_bytes, = struct.unpack_from("<I", data, 40)
    _, root = max((struct.unpack_from("<Q", data, meta + 144), struct.unpack_from("<Q", data, meta + 128)[0])
                  for meta in (0, page_bytes))
    page = root * page_bytes
    flags, lower = struct.unpack_from("<HH", data, page + 10)
    assert flags == 2, "the root is no leaf"
    nodes = [page + at for at in struct.unpack_from(f"<{(lower - 16) // 2}H", data, page + 16)]
    return [(node + 8, struct.unpack_from("<H", data, node + 6)[0]) for node in nodes]


def store_of(node):
    return pathlib.Path(node.data, "store", "data.mdb")


def flip(node, offset, bit):
    data = bytearray(store_of(node).read_bytes())
    data[offset] ^= 1 << bit
    store_of(node).write_bytes(data)


def is_marked(client):
    return client.ask("usage", attributes={"k": "stranger"})["limits"][0].get("estimate", False)


def damaged(client):
    return client.ask("status")["store"]["damaged_records"]


class Damage(case.Case):
    def lone_node(self):
        """A stopped node with one counter."""
        node = Node(case.OPTIONS.build, self.folder, LIMITS)
        self.addCleanup(node.kill)
        node.start()
        client = node.client()
        self.assertTrue(client.ask("check", attributes={"k": "ann"})["allowed"])
        self.assertFalse(is_marked(client))
        client.close()
        node.stop()
        return node

    @staticmethod
    def run_once(node):
        node.start()
        client = node.client()
        found = damaged(client), is_marked(client)
        client.close()
        node.stop()
        return found

    def test_a_damaged_value_is_met_once_and_its_mark_stays(self):
        node = self.lone_node()
        data = store_of(node).read_bytes()
        at, length = next(key for key in keys_of(data) if data[key[0]] == COUNTERS)
        flip(node, at + length + RECORD_HEAD_BYTES, 0)
        self.assertEqual([self.run_once(node) for _ in range(3)], [(1, True), (0, True), (0, True)])

    def test_no_damaged_key_goes_unseen(self):
        """A key that is out of order makes the node refuse the store."""
        node = self.lone_node()
        whole = shutil.copytree(node.data, f"{self.folder}/whole")
        keys = keys_of(store_of(node).read_bytes())
        flips = [(at, bit) for at, _ in keys for bit in range(8)] + [(at + length - 1, 7) for at, length in keys]
        started = 0
        for offset, bit in flips:
            with self.subTest(offset=offset, bit=bit):
                shutil.copytree(whole, node.data, dirs_exist_ok=True)
                flip(node, offset, bit)
                try:
                    found = self.run_once(node)
                except AssertionError as refusal:
                    self.assertIn("the store is damaged", str(refusal).splitlines()[-1])
                    continue
                started += 1
                self.assertEqual(found, (1, True))
                if bit == 7:
                    self.assertEqual(self.run_once(node), (0, True))
        self.assertGreater(started, len(keys))

    def test_a_crash_before_the_region_has_the_mark_does_not_lose_it(self):
        region = self.region(LIMITS).start()
        node = region.nodes[0]
        self.assertFalse(is_marked(node))
        for one in region.nodes:
            one.stop()
        flip(node, keys_of(store_of(node).read_bytes())[-1][0], 7)
        node.start()
        self.assertEqual(damaged(node), 1)
        node.kill()
        region.start()
        self.assertEqual(damaged(node), 0)
        cluster.until("the usage is marked", lambda: is_marked(node), 20)


if __name__ == "__main__":
    case.main()
