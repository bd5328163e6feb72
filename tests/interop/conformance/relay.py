"""TCP relays between one client and real nodes, for the faults of a network."""
import collections
import contextlib
import socket
import threading

import suite

rpc = suite.cluster.rpc
CHARGING = {"check", "charge", "refund", "report"}
# For a node behind a relay, which reads each request to count it or to strike it. It knows no login.
OMIT = "auth", "tls.rpc"


class Relays:
    """A fault strikes whichever relay the client uses next, since a client chooses its node at random. A context."""

    def __init__(self):
        self.sockets, self.hung = [], set()
        self.fault = self.refusal = self.last_node = None
        self.spared = 0
        """So many calls pass before the refusal."""
        self.sent = collections.Counter()
        """How often the client has sent each method."""

    def add(self, node):
        """The address of a new relay to this node. The node's certificate does not name it."""
        listener = socket.create_server((suite.cluster.own_host(), 0))
        self.sockets.append(listener)
        spawn(self.accept, listener, node)
        return "{}:{}".format(*listener.getsockname())

    def set_fault(self, fault):
        self.assert_struck()
        if fault == "heal":
            self.hung.clear()
        else:
            self.fault = fault

    def refuse(self, error, after=0):
        self.assert_struck()
        self.refusal, self.spared = error, after

    def assert_struck(self):
        assert not (self.fault or self.refusal), f"no request has met {self.fault or self.refusal}"

    def accept(self, listener, node):
        while True:
            client, _ = listener.accept()
            server = socket.create_connection((node.host, node.rpc_port))
            self.sockets += client, server
            for end in client, server:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            loses = threading.Event()
            spawn(self.pass_requests, client, server, loses, (listener, node))
            spawn(self.pass_answers, server, client, loses)

    def pass_requests(self, client, server, loses, relay):
        try:
            for data, msgid, method in requests_of(client):
                self.sent[method] += 1
                if method in CHARGING and self.spared:
                    self.spared -= 1
                elif method in CHARGING:
                    fault, refusal, self.fault, self.refusal = self.fault, self.refusal, None, None
                    self.last_node = relay[1].name
                    if fault == "hang":
                        self.hung.add(relay)
                    if fault == "lose_answer":
                        loses.set()
                    if refusal:
                        client.sendall(rpc.pack([1, msgid, refusal, None]))
                        continue
                if relay not in self.hung:
                    server.sendall(data)
        finally:
            server.shutdown(socket.SHUT_RDWR)

    def pass_answers(self, server, client, loses):
        try:
            while (data := server.recv(1 << 16)) and not loses.is_set():
                client.sendall(data)
        finally:
            client.shutdown(socket.SHUT_RDWR)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for one in self.sockets:
            with one, contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)


def requests_of(client):
    """Yields each request's bytes, msgid and method. Of a TLS connection it yields the bytes as they come."""
    data = client.recv(1 << 16)
    is_tls = data.startswith(b"\x16")
    while data and is_tls:
        yield data, None, None
        data = client.recv(1 << 16)
    while True:
        try:
            (_, msgid, method, _), end = rpc.unpack(data, 0)
        except rpc.Short:
            if not (more := client.recv(1 << 16)):
                return
            data += more
        else:
            yield data[:end], msgid, method
            data = data[end:]


def spawn(function, *arguments):
    def run():
        with contextlib.suppress(OSError):  # Either end may close at any time.
            function(*arguments)
    threading.Thread(target=run, daemon=True).start()
