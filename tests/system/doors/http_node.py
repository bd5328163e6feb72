"""One node with the HTTP door, and clients for it: an ordinary one, and one that sends any bytes."""
import collections
import http.client
import json
import pathlib
import ssl
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "region"))
import cluster  # noqa: E402  its folder is known only now
from credentials import TOKENS  # noqa: E402

BUILD = sys.argv.pop(1)


class Response(collections.namedtuple("Response", "status headers body")):
    def json(self):
        return json.loads(self.body)


class Connection:
    def __init__(self, node):
        self.socket = node.connect("api")
        self.file = self.socket.makefile("rb")

    def close(self):
        self.file.close()
        self.socket.close()

    def send(self, data):
        self.socket.sendall(data)
        return self

    def read(self, has_body=True):
        status = int(self.file.readline().split()[1])
        headers = http.client.parse_headers(self.file)
        return Response(status, headers, self.file.read(int(headers.get("Content-Length", 0)) if has_body else 0))

    def is_closed(self):
        return self.file.read(1) == b""


def as_bytes(text):
    return text if isinstance(text, bytes) else str(text).encode()


def token_header(target):
    if as_bytes(target).startswith((b"/v1/auth", b"/v1/outcome")):
        return "X-Headroom-Token", TOKENS["check"]
    return "Authorization", f"Bearer {TOKENS['admin']}"


def request(method, target, headers=(), body=b"", has_token=True):
    pairs = [("Host", "headroom"), *([token_header(target)] if has_token else [])]
    pairs += headers.items() if isinstance(headers, dict) else headers
    pairs += [("Content-Length", len(body))] if body else []
    lines = [as_bytes(method) + b" " + as_bytes(target) + b" HTTP/1.1"]
    return b"\r\n".join(lines + [as_bytes(name) + b": " + as_bytes(value) for name, value in pairs] + [b"", body])


def call(method, **params):
    return request("POST", "/v1/" + method, body=json.dumps(params).encode())


class NodeCase(unittest.TestCase):
    """The tests of a class share a node with two workers."""
    LIMITS = ""
    MORE = ""  # lines of the node file
    DEADLINE = None

    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        region = cls.enterClassContext(cluster.Cluster(BUILD, folder, cls.LIMITS, size=1, workers=2,
                                                       deadline=cls.DEADLINE))
        cls.node = region.nodes[0]
        cls.node.write(more=cls.MORE)
        cls.node.start()
        cluster.until("the node is ready", cls.is_ready)

    @classmethod
    def tearDownClass(cls):
        if cls.node.process is not None:
            cls.node.stop()  # a sanitizer's finding shows in the exit status

    @classmethod
    def is_ready(cls):
        try:
            return cls.send(request("GET", "/readyz")).status == 200
        except (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError):  # an unready node may hang up
            return False

    @classmethod
    def send(cls, data):
        connection = Connection(cls.node)
        try:
            return connection.send(data).read()
        finally:
            connection.close()

    def connect(self):
        connection = Connection(self.node)
        self.addCleanup(connection.close)
        return connection

    def result(self, method, **params):
        response = self.send(call(method, **params))
        self.assertEqual((response.status, response.headers["Content-Type"]), (200, "application/json"), response)
        return response.json()

    def assert_problem(self, response, status, detail):
        self.assertEqual((response.status, response.headers["Content-Type"]), (status, "application/problem+json"))
        self.assertEqual(response.json()["status"], status)
        self.assertIn(detail, response.json()["detail"])
