"""The note about limits that apply to no request: in `replay`, and in `status` at real nodes."""
import json
import os
import pathlib
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
from test_integers import headroom  # noqa: E402

MANY = 100
FILE = """attributes: {order: {of: path, match: "/orders/{}"}}
limits:
  - {name: typo, key: [ORG], quota: 1M/year}
  - {name: per-org, key: [org], quota: 1M/year}
  - {name: trial, key: [org], quota: 1/year, mode: shadow}
  - {name: rare, key: [org], when: {route: login}, quota: 1M/year}
"""


def unused(node):
    return {limit["name"]: limit["requests"] for limit in node.ask("status")["unused_limits"]}


def send(node, count, **attributes):
    for _ in range(count):
        node.ask("check", attributes={"org": "acme", **attributes})


class Replay(case.Case):
    def notes(self, limits, lines, *options):
        paths = pathlib.Path(self.folder, "replayed.yaml"), pathlib.Path(self.folder, "requests.jsonl")
        paths[0].write_text(limits)
        paths[1].write_text("".join(json.dumps({"at_us": 1, **line}) + "\n" for line in lines))
        result = headroom("replay", "--limits", *paths, *options)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertNotIn("note", result.stdout)
        return [line.removeprefix("headroom: note: limit ") for line in result.stderr.splitlines()]

    def test_names_the_limit_and_a_near_spelling(self):
        limits = FILE + """\
  - {name: later, key: [org, user], rate: 1/s}
  - {name: derived, key: [Order], rate: 1/s}
  - {name: condition, when: {plan: {not: free}, ruote: a}, rate: 1/s}
  - {name: charged, key: [tokens], rate: 1/s}
"""
        check = {"attributes": {"org": "acme", "route": "a"}}
        others = [{"op": "charge", "attributes": {"tokens": "t"}}, {"op": "usage", "attributes": {"ORG": "acme"}}]
        self.assertEqual(self.notes(limits, [check] * (MANY - 1) + others), [])
        none = f"has applied to none of {MANY} requests"
        for options in ([], ["--summary", "--json"]):
            self.assertEqual(self.notes(limits, [check] * MANY + others, *options), [
                f"typo {none}; its key is ORG; no request had ORG; did you mean org?",
                f"rare {none}; its key is org; it has conditions on route",
                f"later {none}; its key is org, user; no request had user",
                f"derived {none}; its key is Order; no request had Order; did you mean order?",
                f"condition {none}; it has conditions on plan, ruote; no request had ruote; did you mean route?"])

    def test_a_limit_applies_although_another_denies(self):
        limits = case.limits_file("name: closed, rate: 0/s", "name: behind, key: [org], rate: 1/s")
        self.assertEqual(self.notes(limits, [{"attributes": {"org": "acme"}}] * MANY), [])


class Status(case.Case):
    def reload(self, region, text):
        region.set_limits(text)
        for node in region.nodes:
            node.ask("reload")
            node.ask("status")

    def test_a_lone_node_with_several_workers(self):
        plain = FILE.partition("\n")[2]  # without a policy, matches are cached
        region = self.region(plain, size=1, workers=3, deadline=cluster.COUNTING_DEADLINE).start()
        node = region.nodes[0]
        send(node, MANY - 1)
        self.assertEqual(unused(node), {})
        send(node, 1)
        node.ask("usage", attributes={"ORG": "acme"})
        self.assertEqual(unused(node), {"typo": MANY, "rare": MANY})
        text = headroom("status", node=node).stdout
        self.assertIn("n1 is healthy.\n", text)
        self.assertIn(f"note: limit typo has applied to none of {MANY} requests in this region; its key is ORG\n", text)
        self.assertIn("its key is org; it has conditions on route\n", text)

        send(node, 1, route="login")
        self.reload(region, plain.replace("per-org, key: [org]", "per-org, key: [orgs]") +
                    "  - {name: added, key: [user], rate: 1/s}\n")
        self.assertEqual(unused(node), {"typo": MANY + 1})
        send(node, MANY)
        self.assertEqual(unused(node), {"typo": 2 * MANY + 1, "per-org": MANY, "added": MANY})

    def test_a_limit_that_no_request_names(self):
        limits = case.limits_file("name: named, key: [org], quota: 1M/year", "name: other, key: [org], quota: 1M/year")
        node = self.region(limits, size=1).start().nodes[0]
        for _ in range(MANY):
            node.ask("check", attributes={"org": "acme"}, limits=["named"])
        self.assertEqual(unused(node), {"other": MANY})
        send(node, 1)  # with the same attributes, whose match is cached
        self.assertEqual(unused(node), {})

    def test_a_region_agrees_whoever_owns_the_counter(self):
        region = self.region(FILE, deadline=cluster.COUNTING_DEADLINE).start()
        owner = region.nodes[0].ask("check", attributes={"org": "acme"})["node"]
        first, second, third = sorted(region.nodes, key=lambda node: node.name != owner)

        def all_name(limits):
            cluster.until(f"all name {limits}", lambda: all(set(unused(node)) == limits for node in region.nodes))

        client, = self.pool([second]).clients
        for _ in range(3 * MANY):  # decided where they arrive, since no limit applies
            client.ask("check", attributes={"ip": "192.0.2.1"})
        all_name({"typo", "rare"})
        third.ask("check", attributes={"ORG": "acme"})
        all_name({"rare"})
        self.assertEqual([node.ask("status")["problems"] for node in region.nodes], [[]] * 3)
        first.stop()
        first.start()
        all_name({"rare"})
        cluster.until("the requests are summed", lambda: 3 * MANY <= unused(first).get("rare", 0) <= 3 * MANY + 2)


if __name__ == "__main__":
    case.main()
