"""With `auth`, callers without a token never take the places or the memory of those with one."""
import contextlib
import ssl

import door_clients as doors
from door_clients import DOORS, TOKENS, case, cluster, grpc_wire, rpc

WATCH = "/grpc.health.v1.Health/Watch"
EVICTED = 'headroom_connections_closed_total{reason="evicted"}'
UNSEALED = [rpc.pack([2, "peer", [params]]) for params in ({"listens": True}, {"m": "HRE" + "x" * 100}, {})]


class Strangers(doors.Case):
    def stranger(self, node, door, first):
        with contextlib.suppress(ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError):  # it was evicted or refused
            self.closing(doors.connect(node, door)).sendall(first)

    def assert_token_holders_get_in(self, node):
        for door in DOORS:
            self.assertTrue(doors.works(node, door, token=TOKENS["check"]), door)

    def test_unsealed_peer_notifications_hold_no_place_and_real_nodes_keep_theirs(self):
        for workers in (1, 2):
            nodes = self.nodes(size=3, workers=workers, more="rpc: {connections: 40}",
                               deadline=cluster.COUNTING_DEADLINE)
            nodes[0].cluster.start()
            node, kept = nodes[0], self.closing(doors.Rpc(nodes[0], TOKENS["check"]))
            self.assertTrue(kept.works())
            for first in UNSEALED:
                for _ in range(60):
                    self.stranger(node, "rpc", first)
                self.assert_token_holders_get_in(node)
            self.assertGreater(doors.metric(node, EVICTED), 100)
            for user in range(30):
                self.assertNotIn("degraded", kept.ask("check", attributes={"user": f"u{user}"}))

    def test_idle_watches_give_their_memory_up(self):
        node = self.node(workers=1, more="rpc: {partial_max: 4MiB}")
        for _ in range(40):
            watcher = self.closing(doors.Grpc(node, token=None))
            for _ in range(400):
                watcher.begin(WATCH, b"")
            watcher.call("/grpc.health.v1.Health/Check", b"")
        self.assert_token_holders_get_in(node)
        self.assert_long_requests_pass(node)
        self.assertGreater(doors.metric(node, EVICTED), 0)

    def test_unfinished_requests_give_their_memory_up(self):
        node = self.node(workers=1, more="rpc: {partial_max: 8MiB}")
        for door, first in (("rpc", UNSEALED[0] + b"\x94\x00\x01\xa5check\x91\x81\xa1a\xdb\0\x0f\0\0"),
                            ("api", b"GET / HTTP/1.1\r\nX: "), ("redis", b"*2\r\n$4\r\nECHO\r\n$900000\r\n")):
            evicted = doors.metric(node, EVICTED)
            for _ in range(200):
                self.stranger(node, door, first + b"x" * 50_000)
            cluster.until("memory is full", lambda least=evicted: doors.metric(node, EVICTED) > least)
            self.assert_long_requests_pass(node)

    def assert_long_requests_pass(self, node):
        many = {"requests": [{"attributes": {"user": "ann", "note": "x" * 500}}] * 1000}
        self.assertEqual(self.closing(doors.Rpc(node, TOKENS["check"])).code("check_many", **many), "OK")
        self.assertEqual(self.closing(doors.Http(node, token=TOKENS["check"])).ask("/v1/check_many", many).status, 200)
        envoy = self.closing(doors.Grpc(node, TOKENS["check"]))
        request = {"domain": "d", "descriptors": [{"entries": [{"key": "k", "value": "v" * 500}]}] * 700}
        reply = envoy.call(grpc_wire.SHOULD_RATE_LIMIT, grpc_wire.encode_request(request))
        self.assertEqual(reply.status, 0)


if __name__ == "__main__":
    case.main()
