"""Oversized, slow, silent and never-reading clients on every door, and the connection limit."""
import concurrent.futures
import contextlib
import select
import socket
import ssl
import struct
import time

import door_clients as doors
from door_clients import DOORS, TOKENS, case, cluster, grpc_wire, rpc

HTTP2_START = grpc_wire.PREFACE + grpc_wire.frame(grpc_wire.SETTINGS, 0, 0, struct.pack(">HI", 4, grpc_wire.WINDOW_MAX))
BEARER = f"Bearer {TOKENS['admin']}"
CALL_HEADERS = grpc_wire.call_headers(grpc_wire.SHOULD_RATE_LIMIT, authorization=BEARER)
HTTP2_CALL = HTTP2_START + grpc_wire.header_frames(1, CALL_HEADERS)
HEADERS = f"Host: a\r\nAuthorization: {BEARER}\r\n".encode()
GET = b"GET /livez HTTP/1.1\r\n" + HEADERS
LOGIN = {"rpc": rpc.pack([2, "auth", [{"token": TOKENS["check"]}]]), "redis": doors.command("AUTH", TOKENS["check"])}
CHECK_BEGUN = b"\x94\x00\x01\xa5check\x91\x81\xa1a"

# The beginning of a request that may still become a good one.
BEGUN = {"rpc": CHECK_BEGUN + b"\xda\x10\x00", "http": GET + b"X: ", "api": GET + b"X: ",
         "grpc": HTTP2_CALL + grpc_wire.frame(grpc_wire.DATA, 0, 1, bytes(4096))[:9] + b"\0\0\0\x0f\xfb",
         "redis": b"*2\r\n$4\r\nECHO\r\n$900\r\n"}

# Nothing; a part of a frame's header; a part of a known frame, and of one that is ignored.
HALF_FRAMES = [b"", HTTP2_START + b"\0\0", HTTP2_START + grpc_wire.frame(grpc_wire.PING, 0, 0, bytes(8))[:-1],
               HTTP2_START + grpc_wire.frame(0xee, 0, 0, bytes(100))[:-1]]

# The beginning of one that is too large, and what its refusal holds.
HUGE = {"rpc": (CHECK_BEGUN + b"\xdb\x7f\0\0\0", b"RESOURCE_EXHAUSTED"), "http": (GET + b"X: ", b" 431 "),
        "api": (GET + b"X: ", b" 431 "), "grpc": (HTTP2_START + b"\xff\xff\xff\x01\x04\0\0\0\x01", b"\x07\0\0\0\0\0"),
        "redis": (b"*2\r\n$4\r\nECHO\r\n$2000000000\r\n", b"-ERR")}


def endless_requests(door):
    """Yields batches of requests."""
    if door != "grpc":
        one = {"rpc": rpc.pack([0, 1, "check", [{**doors.CHECK, "detail": True}]]),
               "http": b"GET /metrics HTTP/1.1\r\n%s\r\n" % HEADERS,
               "api": b"GET /openapi.json HTTP/1.1\r\n%s\r\n" % HEADERS,
               "redis": doors.command("ECHO", "x" * 900)}[door]
        while True:
            yield one * 100
    yield HTTP2_START + grpc_wire.frame(grpc_wire.WINDOW_UPDATE, 0, 0, struct.pack(">I", grpc_wire.WINDOW_MAX - 65535))
    request = {"domain": "d", "descriptors": doors.ENVOY_REQUEST["descriptors"] * 32}
    body = grpc_wire.prefixed(grpc_wire.encode_request(request))
    head = grpc_wire.header_block(CALL_HEADERS)
    for first in range(1, 2**31 - 200, 200):
        yield b"".join(grpc_wire.frame(grpc_wire.HEADERS, grpc_wire.END_HEADERS, stream, head) +
                       grpc_wire.data_frames(stream, body) for stream in range(first, first + 200, 2))


def logged_in(node, door):
    connection = doors.connect(node, door)
    if node.token() and door in LOGIN:
        connection.sendall(LOGIN[door])
    return connection


# Each of these returns once the node has ended the connection, and else times out.

def stalls(node, door):
    with logged_in(node, door) as connection:
        connection.sendall(BEGUN[door])
        return doors.read_to_end(connection)


def trickles(node, door, first=None, drop=b"x"):
    with logged_in(node, door) as connection, contextlib.suppress(ConnectionError):
        connection.sendall(BEGUN[door] if first is None else first)
        end = time.monotonic() + doors.TIMEOUT_S
        while not select.select([connection], [], [], 0.5)[0] or connection.recv(1 << 16):
            assert time.monotonic() < end, f"{door} lets a request trickle in"
            connection.sendall(drop)


def is_silent(node, door, first=b""):
    with doors.connect(node, door, context=None) as connection:
        connection.sendall(first)
        doors.read_to_end(connection)


def never_reads(node, door):
    with logged_in(node, door) as connection, contextlib.suppress(ConnectionError, ssl.SSLError):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        for batch in endless_requests(door):
            connection.sendall(batch)


class BadClients(doors.Case):
    def clear_and_secure(self, **options):
        """A node reads cleartext and TLS by different paths."""
        nodes = self.nodes(omit=cluster.CLIENT_SECURITY, **options) + self.nodes(**options)
        cluster.start_all(nodes)
        return nodes

    def test_slow_silent_and_deaf_clients_are_closed_and_idle_ones_stay(self):
        clear, secure = self.clear_and_secure()
        idle = [self.closing(doors.client(node, door)) for node in (clear, secure) for door in DOORS]
        self.assertTrue(all(client.works() for client in idle))
        idle += [self.closing(doors.client(node, door)) for node in (clear, secure) for door in ("rpc", "redis")]
        jobs = [(act, node, door) for act in (stalls, never_reads) for node in (clear, secure) for door in DOORS]
        jobs += [(trickles, clear, door) for door in DOORS[1:]]
        jobs += [(trickles, clear, door, first, b"\r\n") for door in ("http", "api") for first in (b"", GET + b"\r\n")]
        jobs += [(is_silent, clear, door, first) for door in ("http", "api") for first in (b"", b"\r\n")]
        jobs += [(is_silent, clear, "grpc", first) for first in HALF_FRAMES]
        jobs += [(is_silent, secure, door, first) for door in DOORS for first in (b"", b"\x16\x03\x01")]
        with_empty_line = self.closing(doors.Http(clear))
        self.assertTrue(with_empty_line.works())
        with_empty_line.connection.sock.sendall(b"\r\n")
        idle.append(with_empty_line)
        with concurrent.futures.ThreadPoolExecutor(len(jobs)) as pool:
            futures = {job: pool.submit(*job) for job in jobs}
            for job, future in futures.items():
                self.assertIsNone(future.exception(), job)
        self.assertIn(b" 408 ", futures[stalls, clear, "api"].result())
        self.assertTrue(all(client.works() for client in idle))

    def test_oversized_requests_are_refused_with_a_reason(self):
        for node in self.clear_and_secure():
            for door, (beginning, refusal) in HUGE.items():
                with logged_in(node, door) as connection:
                    connection.sendall(beginning + b"x" * (3 << 20))
                    self.assertIn(refusal, doors.read_to_end(connection), door)
                self.assertTrue(doors.works(node, door))

    def test_a_body_of_many_small_values_is_refused_unparsed(self):
        api = self.closing(doors.Http(self.node()))
        for path in ("/v1/check_many", "/json"):
            for value in ({}, [], 0, {"": {"": {"": {}}}}):
                response = api.ask(path, {"requests": [value] * (1_000_000 // len(f"{value}, "))})
                self.assertEqual(response.status, 400)
                self.assertIn("more values than any call takes", response.text)
        one = {"attributes": {f"a{i}": "{[,\\\"" for i in range(32)}, "limits": ["day"] * 32, "cost": 1, "peek": True}
        self.assertEqual(api.ask("/v1/check_many", {"requests": [one] * 1000}).status, 200)

    def test_unfinished_requests_share_one_bound(self):
        for node in self.clear_and_secure(workers=1, more="rpc: {partial_max: 4MiB}"):
            self.exceed_partial_max(node)

    def exceed_partial_max(self, node):
        body = b"POST /v1/check HTTP/1.1\r\n%sContent-Type: application/json\r\nContent-Length: 999999\r\n\r\n"
        for beginning in (BEGUN["api"], body % HEADERS):
            with contextlib.ExitStack() as stack:
                clients = [stack.enter_context(contextlib.closing(doors.Http(node))) for _ in range(12)]
                self.assertTrue(all(client.works() for client in clients))  # strangers would be evicted instead
                connections = [client.connection.sock for client in clients]
                for connection in connections:
                    connection.sendall(beginning + b" " * 900_000)
                self.assertTrue(all(doors.works(node, door) for door in DOORS))
                cluster.until("all but what fits are refused",
                              lambda all_=connections: len(select.select(all_, [], [], 0)[0]) >= 9)
                refused = select.select(connections, [], [], 0)[0]
                self.assertIn(b"HTTP/1.1 503", [connection.recv(12) for connection in refused])

    def test_at_the_limit_clients_are_told_and_probes_and_nodes_get_in(self):
        node = self.node(workers=1, more="rpc: {connections: 8}", omit=["tls.api", "tls.redis"])  # only cleartext tells
        cluster.until("no client is left", lambda: doors.metric(node, 'headroom_connections{listener="rpc"}') == 0)
        for door in ("api", "grpc", "redis", "api", "grpc", "redis", "api"):
            self.assertTrue(self.closing(doors.client(node, door)).works())
        for door, refusal in (("api", b"HTTP/1.1 503 "), ("redis", b"-ERR max number of clients"), ("grpc", b"")):
            self.assertIn(refusal, doors.read_to_end(self.closing(doors.connect(node, door, context=None))))
            self.assertEqual(doors.metric(node, f'headroom_connections_refused_total{{listener="{door}"}}'), 1)
        self.assertTrue(self.closing(doors.Rpc(node)).works())
        self.assertFalse(doors.works(node, "rpc"))
        for _ in range(150):
            self.closing(doors.connect(node, "http", context=None))
        self.assertEqual(self.closing(doors.Http(node, "http")).ask("/readyz").status, 200)
        self.assertGreater(doors.metric(node, 'headroom_connections_closed_total{reason="evicted"}'), 0)

    def test_rpc_connections_go_to_the_worker_that_has_room(self):
        node, = self.nodes(workers=4, more="rpc: {connections: 16}")
        node.start()
        clients = []
        for kept in 0, 5, 10:
            while len(clients) > kept:
                clients.pop(0).close()
            cluster.until("they are closed",
                          lambda: doors.metric(node, 'headroom_connections{listener="rpc"}') == len(clients))
            while len(clients) < 16:
                clients.append(self.closing(doors.Rpc(node)))
                self.assertTrue(clients[-1].works())
            self.assertFalse(doors.works(node, "rpc"))

    def test_clients_without_a_token_make_room(self):
        node = self.node(workers=1, more="rpc: {connections: 8}")
        kept = self.closing(doors.Redis(node, TOKENS["check"]))
        self.assertTrue(kept.works())
        for door in ("rpc", "redis") * 5:
            self.closing(socket.create_connection((node.host, node.port(door))))
        for door in DOORS:
            cluster.until(f"{door} has room", lambda door=door: doors.works(node, door, token=TOKENS["check"]))
        self.assertTrue(kept.works())


if __name__ == "__main__":
    case.main()
