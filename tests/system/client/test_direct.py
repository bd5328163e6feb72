"""libheadroom sends a check straight to its owner, and remembers denials."""
import contextlib
import tempfile
import time
import unittest
import uuid

import application as app
import cluster
import credentials
import relay
import scrape

CHOSEN = [f"chosen-{number}" for number in range(16)]
LIMITS = f"""\
limits:
  - {{name: other, key: k, when: {{k: [a, b]}}, rate: 1/d}}
  - {{name: chosen, key: k, when: {{k: {CHOSEN}}}, rate: 1M/s}}
  - {app.bucket('spent', 'k')}
"""


def new_key():
    return uuid.uuid4().hex


def checks_of(node):
    """How many checks the node has had from clients."""
    return sum(count for _, count in scrape.Samples([node]).find("requests_total", method="check"))


class SlowToConnect(relay.Relay):
    """Delays the handshake, as a busy node does."""

    def lead(self, near):
        time.sleep(0.06)
        super().lead(near)


class Direct(app.Case):
    def start(self, size, deadline=None, **settings):
        self.region = self.enterContext(cluster.Cluster(app.BUILD, self.folder, LIMITS, size=size, deadline=deadline))
        for node in self.region.nodes:
            node.write(**settings)
        return self.region.start().nodes

    def goes_to_owners(self, call):
        nodes, keys = self.region.running(), CHOSEN + [new_key() for _ in range(32)]
        with contextlib.closing(nodes[0].client()) as client:
            owners = [client.ask("check", attributes={"k": key}, cost=0, id=new_key())["node"] for key in keys]
        expected = [checks_of(node) + owners.count(node.name) for node in nodes]
        self.assertTrue(all(call("check", key).allowed for key in keys))
        return list(map(checks_of, nodes)) == expected

    def test_checks_follow_a_single_owner_through_a_failover(self):
        nodes = self.start(3, layout="single-owner")
        calls = [self.client_of(*nodes, order=0) for _ in range(3)]
        cluster.until("the clients know the owner", lambda: all(list(map(self.goes_to_owners, calls))))
        next(node for node in nodes if node.name in self.region.owners(node)).kill()
        self.region.settle()
        cluster.until("they know the next", lambda: all(list(map(self.goes_to_owners, calls))))

    def test_checks_go_to_their_owners_while_those_answer(self):
        nodes = self.start(3)
        call = self.client_of(*nodes, order=0)
        cluster.until("the client knows the owners", lambda: self.goes_to_owners(call))
        home = call("connect").node
        victim = next(node for node in nodes if node.address != home)
        keys, before = [new_key() for _ in range(60)], checks_of(victim)
        victim.pause()
        try:
            for key in keys:
                self.assert_has(call("check", key), allowed=1, failure=0)
        finally:
            victim.resume()
        self.region.settle()
        self.assertLessEqual(checks_of(victim) - before, 1)
        self.assertGreaterEqual(min(call("peek", key, 0).spent for key in keys), app.BURST - 1)
        cluster.until("the owner is asked again", lambda: self.goes_to_owners(call))

    def test_a_client_learns_the_owners_in_spite_of_slow_handshakes(self):
        nodes = self.start(3, deadline=cluster.COUNTING_DEADLINE)
        relays = [self.enterContext(contextlib.closing(SlowToConnect(node.host, (node.host, node.rpc_port))))
                  for node in nodes]
        call = self.client(*(f"{self.region.host}:{one.port}" for one in relays), order=0,
                           token=nodes[0].token("check"), tls_ca=credentials.ca())
        cluster.until("the client knows the owners", lambda: self.goes_to_owners(call))

    def test_a_flag_keeps_a_client_at_one_node(self):
        nodes = self.start(3, deadline=cluster.COUNTING_DEADLINE)
        for order in (app.IN_ORDER, app.NO_DIRECT):
            call, before = self.client_of(*nodes, order=order), list(map(checks_of, nodes))
            self.assertTrue(all(call("check", new_key()).allowed for _ in range(100)))
            self.assertEqual(sorted(checks_of(node) - count for node, count in zip(nodes, before)), [0, 0, 100])

    def test_a_fork_and_a_node_of_another_cluster(self):
        other = self.enterContext(cluster.Cluster(app.BUILD, tempfile.mkdtemp(dir=self.folder), LIMITS, size=1))
        nodes = other.start().nodes + self.start(3, deadline=cluster.COUNTING_DEADLINE)

        def client_at_home():
            call = self.client_of(*nodes, order=0)
            return call("connect").node != other.nodes[0].address and call

        def spreads():
            before = list(map(checks_of, nodes))
            self.assertTrue(all(call("check", new_key()).allowed for _ in range(100)))
            counts = [checks_of(node) - count for node, count in zip(nodes, before)]
            return counts[0] == 0 and all(counts[1:]) and sum(counts) == 100

        call = cluster.until("a client begins in the region", client_at_home)
        cluster.until("checks go to all nodes of that cluster, and to no other", spreads)
        self.assert_has(call("fork", new_key()), allowed=1, failure=0)
        cluster.until("the parent's connections still work", spreads)

    def test_a_denial_is_remembered(self):
        [node] = self.start(1)
        call = self.client_of(node)
        self.assert_has(call("check", "a"), allowed=1)
        before, began = checks_of(node), time.monotonic()
        flood = [call("check", "a") for _ in range(1000)]
        self.assertLessEqual(checks_of(node) - before, (time.monotonic() - began) / 0.249 + 1)
        self.assertEqual(checks_of(node) - before, sum(not one.remembered for one in flood))
        self.assertEqual({one.allowed for one in flood}, {0})
        cluster.until("a remembered wait counts down", lambda: (
            (first := call("check", "a")).remembered and (second := call("check", "a")).remembered
            and second.retry_after_ms < first.retry_after_ms))
        for other in (("check", "a", 0), ("check", new_key()), ("peek", "a"), ("check", "a", 1, new_key())):
            cluster.until("it is remembered", lambda: call("check", "a").remembered)
            self.assert_has(call(*other), remembered=0)
        self.assert_has(call("refund", "a"), done=1)
        self.assert_has(call("check", "a"), allowed=1)
        call = self.client_of(node, flags=app.NO_REMEMBER)
        self.assertEqual([call("check", "a").remembered for _ in range(3)], [0, 0, 0])


if __name__ == "__main__":
    unittest.main()
