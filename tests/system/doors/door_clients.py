"""Real nodes with every door open, and the least client for each protocol, over TLS or not."""
import contextlib
import hashlib
import http.client
import json
import pathlib
import re
import signal
import socket
import ssl
import subprocess
import sys
import threading
from unittest import mock

TESTS = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TESTS / "system" / "region"), str(TESTS / "system" / "environment")]
import case
import cluster
import fixtures
import grpc_wire
import rpc

DOORS = ("rpc", "http", "api", "grpc", "redis")
TOKENS = {role: f"hr_{role}_0123456789" for role in ("check", "read", "admin")}
LIMITS = case.limits_file("name: day, key: [user], rate: 1000000/day")
CHECK = {"attributes": {"user": "ann"}}
ENVOY_REQUEST = {"domain": "d", "descriptors": [{"entries": [{"key": "k", "value": "v"}]}]}
ALLOWED = 'headroom_decisions_total{limit="day",result="allowed"}'
TIMEOUT_S = 60


def port(node, door):
    return node.rpc_port + 1000 * DOORS.index(door)


def write_tokens(folder, tokens):
    lines = [f"{role} {role}-user {hashlib.sha256(token.encode()).hexdigest()}\n" for role, token in tokens.items()]
    pathlib.Path(folder, "tokens").write_text("".join(lines))


def certify_server(folder, host, name="server"):
    """NAME.pem and NAME.key for that address, signed by doors-ca.pem."""
    fixtures.certify(folder, name, key=f"{fixtures.ECDSA} -addext subjectAltName=IP:{host}", ca="doors-ca")


def client_context(folder, certificate=None):
    context = ssl.create_default_context(cafile=pathlib.Path(folder, "doors-ca.pem"))
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the CA that docs/operate/security.md makes has no key usage
    context.set_alpn_protocols(["h2", "http/1.1"])
    if certificate:
        context.load_cert_chain(pathlib.Path(folder, f"{certificate}.pem"), pathlib.Path(folder, f"{certificate}.key"))
    return context


def append(node, text):
    with open(node.file, "a", encoding="utf-8") as file:
        file.write(text + "\n")


class Tap:
    """Stands before a node's RPC port, and records what passes in both directions."""

    def __init__(self, node):
        self.target, self.chunks = (node.host, node.rpc_port), []
        self.listener = socket.create_server((node.host, 0))
        append(node, f'advertise: {{rpc: "{node.host}:{self.listener.getsockname()[1]}"}}')
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.relay, args=self.listener.accept()[:1], daemon=True).start()

    def relay(self, near):
        with contextlib.suppress(OSError), near, socket.create_connection(self.target) as far:
            back = threading.Thread(target=self.copy, args=(far, near), daemon=True)
            back.start()
            self.copy(near, far)
            back.join()

    def copy(self, source, sink):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while chunk := source.recv(1 << 16):
                self.chunks.append(chunk)
                sink.sendall(chunk)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


class Case(case.Case):
    def nodes(self, size=1, workers=2, has_auth=False, tls=None, limits=LIMITS, more=""):
        """Not started yet. `tls`: further keys for each listener, "" for none; None: cleartext."""
        region = self.region(limits, size, deadline="10s", workers=workers)
        write_tokens(region.folder, TOKENS)
        if tls is not None:
            certify_server(region.folder, region.host)
            fixtures.certify(region.folder, "client", ca="doors-ca")
        for node in region.nodes:
            listen = "".join(f'{door}: "{node.host}:{port(node, door)}", ' for door in DOORS[1:])
            fixtures.edit(node, "listen: {", "listen: {" + listen)
            if size == 1:
                fixtures.edit(node, f', gossip: "{node.gossip}"', "")
                fixtures.edit(node, f'join: ["{node.gossip}"], ', "")
            append(node, more + ("\nauth: {tokens_file: tokens}" if has_auth else ""))
            if tls is not None:
                append(node, "tls:\n" + "".join(f"  {door}: {{certificate: server.pem, key: server.key, {tls}}}\n"
                                                for door in DOORS))
            node.context = None if tls is None else client_context(region.folder, "client")
            node.client = lambda node=node: Rpc(node, TOKENS["admin"] if has_auth else None)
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


def connect(node, door, context=...):
    """context: by default the node's; None: cleartext."""
    context = node.context if context is ... else context
    connection = socket.create_connection((node.host, port(node, door)), TIMEOUT_S)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return context.wrap_socket(connection, server_hostname=node.host) if context else connection


def read_to_end(connection):
    received = b""
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        while more := connection.recv(1 << 16):
            received += more
    return received


class Rpc(cluster.Client):
    def __init__(self, node, token=None, context=...):
        self.socket, self.data, self.msgid = connect(node, "rpc", context), b"", 0
        if token:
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
    def __init__(self, node, door="api", token=None, context=...):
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
    def __init__(self, node, token=None, context=...):
        self.headers = {"authorization": f"Bearer {token}"} if token else {}
        with mock.patch.object(socket, "create_connection", return_value=connect(node, "grpc", context)):
            try:
                super().__init__(node.host, 0)
            except (OSError, AssertionError):
                self.close()
                raise

    def close(self):
        self.__exit__()

    def status(self):
        return self.call(grpc_wire.SHOULD_RATE_LIMIT, grpc_wire.encode_request(ENVOY_REQUEST), **self.headers).status

    def works(self):
        return self.status() == 0


def command(*words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word.encode()) for word in words)


class Redis:
    def __init__(self, node, token=None, context=...):
        self.socket = connect(node, "redis", context)
        self.file = self.socket.makefile("rb")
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


def metric(node, name, token=None):
    with contextlib.closing(Http(node, "http", token)) as operator:
        return int(re.search(f"^{re.escape(name)} ([0-9]+)$", operator.ask("/metrics").text, re.MULTILINE)[1])
