"""libheadroom sends a check straight to its owner, and remembers denials."""
import contextlib
import hashlib
import http.client
import pathlib
import re
import subprocess
import tempfile
import time
import unittest
import uuid

import application as app
import cluster

CHOSEN = [f"chosen-{number}" for number in range(16)]
LIMITS = f"""\
limits:
  - {{name: other, key: k, when: {{k: [a, b]}}, rate: 1/d}}
  - {{name: chosen, key: k, when: {{k: {CHOSEN}}}, rate: 1M/s}}
  - {app.bucket('spent', 'k')}
"""


def new_key():
    return uuid.uuid4().hex


def page_of(node, path):
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port, timeout=30)) as connection:
        connection.request("GET", path, headers={"Authorization": "Bearer read"})
        response = connection.getresponse()
        return response.status, response.read().decode()


def checks_of(node):
    """How many checks the node has had from clients."""
    _, page = page_of(node, "/metrics")
    return sum(map(int, re.findall(r'^headroom_requests_total{method="check"} (\d+)$', page, re.MULTILINE)))


class Direct(app.Case):
    def start(self, size, **settings):
        self.region = self.enterContext(cluster.Cluster(app.BUILD, self.folder, LIMITS, size=size, deadline="2s"))
        for node in self.region.nodes:
            node.write(http=True, **settings)
            node.start()
        self.region.settle()
        return self.region.nodes

    def goes_to_owners(self, call):
        nodes, keys = self.region.running(), CHOSEN + [new_key() for _ in range(32)]
        owners = [nodes[0].ask("check", attributes={"k": key}, cost=0, id=new_key())["node"] for key in keys]
        expected = [checks_of(node) + owners.count(node.name) for node in nodes]
        self.assertTrue(all(call("check", key).allowed for key in keys))
        return list(map(checks_of, nodes)) == expected

    def test_checks_follow_a_single_owner_through_a_failover(self):
        nodes = self.start(3, layout="single-owner")
        calls = [self.client(*map(app.address, nodes), order=0) for _ in range(3)]
        cluster.until("the clients know the owner", lambda: all(list(map(self.goes_to_owners, calls))))
        next(node for node in nodes if node.name in self.region.owners(node)).kill()
        self.region.settle()
        cluster.until("they know the next", lambda: all(list(map(self.goes_to_owners, calls))))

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

    def test_tls_tokens_and_a_node_of_another_cluster(self):
        region = self.region = self.enterContext(cluster.Cluster(app.BUILD, self.folder, LIMITS, deadline="2s"))
        other = self.enterContext(cluster.Cluster(app.BUILD, tempfile.mkdtemp(dir=self.folder), LIMITS, size=1))
        subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node -addext "
                       f"subjectAltName=IP:{region.host},IP:{other.host} -keyout node.key -out node.pem".split(),
                       cwd=self.folder, check=True, capture_output=True)
        pathlib.Path(self.folder, "tokens").write_text("".join(
            f"{role} {role} {hashlib.sha256(role.encode()).hexdigest()}\n" for role in ("check", "read")))
        nodes = other.nodes + region.nodes
        for node in nodes:
            node.write(http=True)
            with open(node.file, "a", encoding="utf-8") as file:
                file.write(f"auth: {{tokens_file: {self.folder}/tokens}}\n"
                           f"tls: {{rpc: {{certificate: {self.folder}/node.pem, key: {self.folder}/node.key}}}}\n")
            node.start()

        def client_at_home():
            call = self.client(*map(app.address, nodes), order=0, token="check", tls_ca="node.pem")
            return call("connect").node != app.address(other.nodes[0]) and call

        def spreads():
            before = list(map(checks_of, nodes))
            self.assertTrue(all(call("check", new_key()).allowed for _ in range(100)))
            counts = [checks_of(node) - count for node, count in zip(nodes, before)]
            return counts[0] == 0 and all(counts[1:]) and sum(counts) == 100

        cluster.until("the nodes are ready", lambda: all(page_of(node, "/readyz")[0] == 200 for node in nodes))
        call = cluster.until("a client begins in the region", client_at_home)
        cluster.until("checks go to all nodes of that cluster, and to no other", spreads)
        self.assert_has(call("fork", new_key()), allowed=1, failure=0)
        cluster.until("the parent's connections still work", spreads)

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
