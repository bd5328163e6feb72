"""libheadroom sends a check straight to its owner, and remembers denials."""
import contextlib
import http.client
import re
import time
import unittest
import uuid

import application as app
import cluster

LIMITS = f"""\
limits:
  - {{name: other, key: k, when: {{k: [a, b]}}, rate: 1/d}}
  - {app.bucket('spent', 'k')}
"""


def new_key():
    return uuid.uuid4().hex


def checks_of(node):
    """How many checks the node has had from clients."""
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port, timeout=30)) as connection:
        connection.request("GET", "/metrics")
        page = connection.getresponse().read().decode()
    return sum(map(int, re.findall(r'^headroom_requests_total{method="check"} (\d+)$', page, re.MULTILINE)))


class Direct(app.Case):
    def start(self, size):
        self.region = self.enterContext(cluster.Cluster(app.BUILD, self.folder, LIMITS, size=size, deadline="2s"))
        for node in self.region.nodes:
            node.write(http=True)
            node.start()
        self.region.settle()
        return self.region.nodes

    def goes_to_owners(self, call):
        nodes, keys = self.region.nodes, [new_key() for _ in range(48)]
        owners = [nodes[0].ask("check", attributes={"k": key}, peek=True)["node"] for key in keys]
        expected = [checks_of(node) + owners.count(node.name) for node in nodes]
        self.assertTrue(all(call("check", key).allowed for key in keys))
        return list(map(checks_of, nodes)) == expected

    def test_checks_go_to_their_owners_while_those_answer(self):
        nodes = self.start(3)
        call = self.client(*map(app.address, nodes), order=0)
        cluster.until("the client knows the owners", lambda: self.goes_to_owners(call))
        home = call("connect").node
        victim = next(node for node in nodes if app.address(node) != home)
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

        for order in (app.IN_ORDER, app.NO_DIRECT):
            call, before = self.client(*map(app.address, nodes), order=order), list(map(checks_of, nodes))
            self.assertTrue(all(call("check", new_key()).allowed for _ in range(100)))
            self.assertEqual(sorted(checks_of(node) - count for node, count in zip(nodes, before)), [0, 0, 100])

    def test_a_denial_is_remembered(self):
        [node] = self.start(1)
        call = self.client(app.address(node))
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
        call = self.client(app.address(node), flags=app.NO_REMEMBER)
        self.assertEqual([call("check", "a").remembered for _ in range(3)], [0, 0, 0])


if __name__ == "__main__":
    unittest.main()
