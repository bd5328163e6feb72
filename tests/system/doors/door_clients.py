"""Real nodes with every door open, and the least client for each protocol, over TLS or not.

A client has the admin's token and the door's TLS, unless it is given another `token` or `context`, or None."""
import contextlib
import http.client
import json
import pathlib
import re
import signal
import ssl
import subprocess
import sys

TESTS = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TESTS / "system" / "region"), str(TESTS / "system" / "environment")]
import case
import cluster
import grpc_wire
import rpc
import scrape
from credentials import TOKENS as TOKENS

DOORS = cluster.ALL_DOORS
LIMITS = case.limits_file("name: day, key: [user], rate: 1000000/day")
CHECK = {"attributes": {"user": "ann"}}
ENVOY_REQUEST = {"domain": "d", "descriptors": [{"entries": [{"key": "k", "value": "v"}]}]}
ALLOWED = 'headroom_decisions_total{limit="day",result="allowed"}'
TIMEOUT_S = 60


class Case(case.Case):
    def nodes(self, size=1, workers=2, limits=LIMITS, more="", **options):
        """Not started yet. A single one is standalone. options: those of a Cluster."""
        region = self.region(limits, size, workers=workers, doors=DOORS, **options)
        for node in region.nodes:
            node.write(standalone=size == 1, more=more)
        self.addCleanup(stop_all, region.nodes)
        return region.nodes

    def node(self, **options):
        return self.nodes(**options)[0].start()

    def closing(self, thing):
        return self.enterContext(contextlib.closing(thing))


def stop_all(nodes):
    """Sanitizers report leaks at a clean stop."""
    for node in nodes:
        if node.process is not None:
            node.stop()


def failed_start(node):
    """What it says."""
    ended = subprocess.run([node.cluster.program, "--config", node.file], capture_output=True, text=True, check=False,
                           timeout=TIMEOUT_S)
    assert ended.returncode == 2, ended
    return ended.stderr


def reload(node, event):
    """Sends SIGHUP, and waits for one more such line in the log."""
    before = node.read_log().count(event)
    node.process.send_signal(signal.SIGHUP)
    cluster.until(event, lambda: node.read_log().count(event) > before)


def given(value, default):
    return default if value is ... else value


def connect(node, door, context=...):
    return rpc.connect(node.host, node.port(door), TIMEOUT_S, given(context, node.tls_context(door)))


def read_to_end(connection):
    received = bytearray()
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        while more := connection.recv(1 << 16):
            received += more
    return bytes(received)


class Rpc(cluster.Client):
    def __init__(self, node, token=..., context=...):
        super().__init__(node.host, node.rpc_port, TIMEOUT_S, context=given(context, node.tls_context("rpc")))
        if token := given(token, node.token()):
            self.notify("auth", token=token)

    def code(self, method, **params):
        """The error's code, or OK."""
        self.send(method, params)
        return (self.next()[1] or "OK").split(":")[0]

    def notify(self, method, **params):
        self.socket.sendall(rpc.pack([2, method, [params]]))

    def works(self):
        return self.ask("check", **CHECK)["allowed"]


class Http:
    def __init__(self, node, door="api", token=..., context=...):
        token = given(token, node.token())
        self.door, self.headers = door, {"Authorization": f"Bearer {token}"} if token else {}
        self.connection = http.client.HTTPConnection(node.host)
        self.connection.auto_open = False
        self.connection.sock = connect(node, door, context)

    def close(self):
        self.connection.close()

    def ask(self, path, params=None, **headers):
        """The response, with its body as `text`."""
        method, body = ("GET", None) if params is None else ("POST", json.dumps(params).encode())
        self.connection.request(method, path, body, {"Content-Type": "application/json", **self.headers, **headers})
        response = self.connection.getresponse()
        response.text = response.read().decode()
        return response

    def works(self):
        return (self.ask("/livez") if self.door == "http" else self.ask("/v1/check", CHECK)).status == 200


class Grpc(grpc_wire.Connection):
    def __init__(self, node, token=..., context=...):
        super().__init__(node.host, node.grpc_port, timeout=TIMEOUT_S, context=given(context, node.tls_context("grpc")),
                         token=given(token, node.token()))

    def status(self):
        return self.call(grpc_wire.SHOULD_RATE_LIMIT, grpc_wire.encode_request(ENVOY_REQUEST)).status

    def works(self):
        return self.status() == 0


def command(*words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word.encode()) for word in words)


class Redis:
    def __init__(self, node, token=..., context=...):
        self.socket = connect(node, "redis", context)
        self.file = self.socket.makefile("rb")
        token = given(token, node.token())
        self.logs_in = bool(token)
        if token:
            self.socket.sendall(command("AUTH", token))

    def close(self):
        self.file.close()
        self.socket.close()

    def next(self):
        """A list, or the line with its type: ":1", "-ERR no"."""
        line = self.file.readline().decode().rstrip()
        if not line:
            raise ConnectionResetError("the node has closed the connection")
        if line[0] == "$":
            return self.file.read(int(line[1:]) + 2).decode()[:-2]
        return [self.next() for _ in range(int(line[1:]))] if line[0] == "*" else line

    def ask(self, *words):
        self.socket.sendall(command(*words))
        if self.logs_in:
            self.logs_in = not self.next()
        return self.next()

    def works(self):
        return self.ask("CL.THROTTLE", "k", "1000000", "1", "3600")[0] == ":0"


def client(node, door, **options):
    kind = {"rpc": Rpc, "grpc": Grpc, "redis": Redis}.get(door)
    return kind(node, **options) if kind else Http(node, door, **options)


def works(node, door, **options):
    """Does a new connection get a decision, or a page?"""
    try:
        with contextlib.closing(client(node, door, **options)) as one:
            return one.works()
    except (OSError, AssertionError, rpc.Refused, http.client.HTTPException):
        return False


def metric(node, name):
    return int(re.search(f"^{re.escape(name)} ([0-9]+)$", scrape.text(node), re.MULTILINE)[1])
