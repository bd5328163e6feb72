"""lists.add and lists.remove on real nodes: over two regions, and across crashes."""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import regions  # noqa: E402
import rpc  # noqa: E402

FILE = """
lists:
  banned: {values: [k7, 10.0.0.0/8]}
rules:
  - {name: no-key, when: {key: {in: banned}}, action: deny}
limits: []
"""
MANY = [f"user-{i}" for i in range(1000)]


def banned(node, *values):
    """Those of the values that are."""
    client = node.client()
    answers = client.ask_all([("check", case.check({"key": value})) for value in values])
    client.close()
    for answer in answers:
        assert isinstance(answer, dict), answer
    return [value for value, answer in zip(values, answers) if not answer["allowed"]]


class Lists(case.Case):
    def test_changes_reach_every_region_and_a_node_that_was_down(self):
        world = regions.World(case.OPTIONS.build, self.folder, FILE, ("eu", "us"), 2, workers=2)
        self.enterContext(world).start()
        nodes = world.nodes("eu") + world.nodes("us")

        def all_ban(values, of, among):
            for node in among:
                cluster.until(f"{node.region} {node.name} has it", lambda node=node: banned(node, *of) == values)

        self.assertEqual(nodes[0].ask("lists.add", name="banned", values=["k1", 42, "2001:DB8::/32"]), {"added": True})
        asked = ["k1", "k2", "42", "k7", "2001:db8::1", "10.1.2.3", "10.1.2.4"]
        all_ban(["k1", "42", "k7", "2001:db8::1", "10.1.2.3", "10.1.2.4"], asked, nodes)
        nodes[1].kill()
        answer = nodes[2].ask("lists.remove", name="banned", values=["k1", "k7", "10.1.2.3"])
        self.assertEqual(answer, {"removed": True})
        nodes[3].ask("lists.add", name="banned", values=MANY, ttl="1h")
        nodes[1].start()
        world.regions["eu"].settle()
        all_ban(["42", "2001:db8::1", "10.1.2.4"] + MANY, asked + MANY, nodes)

        for node in nodes:
            node.stop()
        self.assertEqual(banned(nodes[0].start(), *asked, *MANY), ["42", "2001:db8::1", "10.1.2.4"] + MANY)
        self.assertEqual(nodes[0].ask("status")["lists"]["by_list"],
                         [{"name": "banned", "in_file": 2, "added": 1002, "removed": 2}])

    def test_an_answered_change_survives_a_crash_and_a_ttl_ends(self):
        node = self.region(FILE, size=1, workers=2).start().nodes[0]
        node.ask("lists.add", name="banned", values=["brief"], ttl="1s")
        node.ask("lists.remove", name="banned", values=["k7"], ttl="1s")
        node.ask("lists.add", name="banned", values=["k1"], ttl="1h")
        node.kill()
        self.assertEqual(banned(node.start(), "k1"), ["k1"])
        cluster.until("both ttls end", lambda: banned(node, "brief", "k7") == ["k7"])

    def test_spellings_are_read_and_a_doubtful_list_is_logged(self):
        node = self.region(FILE.replace("k7", "'allow 192.0.2.1;'"), size=1).start().nodes[0]
        node.ask("lists.add", name="banned", values=["203.0.113.*", "192.0.2.2:80"])
        self.assertEqual(banned(node, "192.0.2.1", "192.0.2.2", "203.0.113.9"), ["192.0.2.2", "203.0.113.9"])
        cluster.until("it warns", lambda: "the list banned has entries that contain an address" in node.read_log())

    def test_a_bad_call_changes_nothing(self):
        node = self.region(FILE, size=1).start().nodes[0]
        with self.assertRaisesRegex(rpc.Refused, 'NOT_FOUND: the limits file has no list "baned"'):
            node.ask("lists.add", name="baned", values=["k1"])
        for value in ("192.0.2.1/24", "192.0.2.0/33"):
            with self.assertRaisesRegex(rpc.Refused, f"INVALID_ARGUMENT: .*{value}"):
                node.ask("lists.add", name="banned", values=["k1", value])
        self.assertEqual(banned(node, "k1"), [])


if __name__ == "__main__":
    case.main()
