"""What the tests of gateways share: a real upstream, a region of three nodes, and the checks that every recipe in
deploy/gateways/ must pass. All of it is on loopback. Clients differ by their source addresses."""
import base64
import collections
import contextlib
import http.client
import http.server
import itertools
import pathlib
import re
import resource
import socket
import struct
import subprocess
import sys
import threading

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "system" / "region"))
import cluster  # noqa: E402  its folder is known only now
import credentials
from background import background

RECIPES = HERE.parent.parent / "deploy" / "gateways"
DOCS = HERE.parent.parent / "docs"
TOKEN = credentials.TOKENS["check"]
RECIPES_LACK = "auth", "tls.api", "tls.grpc"  # as published, they send no token and speak cleartext
PASSWORD = [("Authorization", "Basic " + base64.b64encode(b"ann:secret").decode())]
WRONG_PASSWORD = [("Authorization", "Basic " + base64.b64encode(b"ann:wrong").decode())]
LIMIT = 5
LIMITS = f"""limits:
  - {{name: per-key, key: [api_key], algorithm: sliding_log, rate: {LIMIT}/h, when: {{path: "/keyed*"}}}}
  - {{name: login, key: [ip], algorithm: sliding_log, rate: {LIMIT}/h, when: {{path: /login}}}}
  - {{name: plenty, key: [api_key], algorithm: token_bucket, rate: 1M/h, when: {{path: /plenty}}}}
"""
OUTCOME_LIMITS = """\
  - {name: unless-failed, key: [api_key], quota: 100/year, refund_on: [5xx], when: {path: "/status/*/paid"}}
  - {name: unless-good, key: [api_key], quota: 100/year, refund_on: [2xx], when: {path: "/status/*/paid"}}
  - {name: recent, key: [api_key], algorithm: sliding_log, rate: 100/4s, refund_on: [2xx], when: {path: /slow}}
"""
SPELLINGS = ["//login", "/./login", "/x/../login", "/%6cogin", "/x/%2e%2e/login", "/login?a=b", "/login;a=b",
             "/" + "x" * 3000 + "/../login", "/login?" + "x" * 3000]
FORGERIES = [[("X-Forwarded-For", "198.51.100.7")], [("X-Forwarded-For", "10.1.2.3")],
             [("X-Forwarded-For", "198.51.100.7, 127.0.0.1")], [("X-Forwarded-For", "nonsense,")],
             [("X-Forwarded-For", "198.51.100.7"), ("X-Forwarded-For", "198.51.100.8")],
             [("X-Forwarded-Uri", "/other"), ("X-Original-URI", "/other"), ("X-Real-IP", "198.51.100.7")],
             [("Connection", "X-Forwarded-For, X-Forwarded-Uri")], [("X-Headroom-Token", "wrong")]]

Response = collections.namedtuple("Response", "status headers body")
numbers = itertools.count(1)


class Upstream(http.server.ThreadingHTTPServer):
    """The application. It answers 200 with "upstream" and the request's body, /status/N with N, and /crash not at
    all. A context."""
    request_queue_size = 128

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        wbufsize = -1

        def parse_request(self):
            self.server.request_lines.append(self.raw_requestline)
            return super().parse_request()

        def read_body(self):
            if self.headers["Transfer-Encoding"] != "chunked":
                return self.rfile.read(int(self.headers.get("Content-Length", 0)))
            body = b""
            while size := int(self.rfile.readline(), 16):
                body += self.rfile.read(size + 2)[:-2]
            http.client.parse_headers(self.rfile)  # the trailer
            return body

        def do_GET(self):
            body = b"upstream" + self.read_body()
            if self.path == "/crash":
                self.close_connection = True
                return
            if self.path.endswith("?half"):
                self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 90000\r\n\r\n" + bytes(80000))
                self.wfile.flush()
            if self.path.endswith(("?half", "?silent")):  # until the gateway has seen its client leave
                self.server.entered.release()
                self.close_connection = True
                with contextlib.suppress(ConnectionError):
                    self.rfile.read()
                self.server.entered.release()
                return
            if self.path == "/slow":
                self.server.entered.release()
                self.server.leave.wait(cluster.SETTLE_S_MAX)
            self.send_response(int(self.path[8:11]) if self.path.startswith("/status/") else 200)
            self.send_header("Content-Length", str(len(body)))
            if self.path == "/keyed/cors":
                self.send_header("Access-Control-Allow-Origin", self.headers["Origin"])
                self.send_header("Access-Control-Expose-Headers", "X-Own")
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_GET

        def log_message(self, *_):
            pass

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.request_lines = []
        self.entered, self.leave = threading.Semaphore(0), threading.Event()  # /slow waits between them
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def handle_error(self, request, client_address):
        """A gateway that is stopped resets its connections."""

    def __exit__(self, *_):
        self.leave.set()
        self.shutdown()
        self.server_close()


class Region(cluster.Cluster):
    """Its nodes have the address of a door in node.api and node.grpc. more: further lines for their node files."""

    def __init__(self, build, folder, limits=LIMITS, more="", **options):
        super().__init__(build, str(folder), limits, **options)
        self.ports = itertools.count(cluster.PORT_FIRST + 1000 * len(cluster.ALL_DOORS))
        for node in self.nodes:
            node.api, node.grpc = (f"{self.host}:{node.port(door)}" for door in ("api", "grpc"))
            node.write(more=more)

    def free_address(self):
        return f"{self.host}:{next(self.ports)}"


class RecipeRegion(Region):
    """For the recipes. added: those of RECIPES_LACK that the test adds to its recipe."""

    def __init__(self, *arguments, added=(), **options):
        super().__init__(*arguments, doors=(*cluster.SHIPPED_DOORS, "grpc"), omit=set(RECIPES_LACK) - set(added),
                         **options)


def is_ready(node):
    """Until a node is ready, its doors refuse or reset connections."""
    with contextlib.suppress(OSError):
        return node.fetch("/readyz").status == 200


def edit(node, pattern, replacement):
    """Changes one place of its node file."""
    file = pathlib.Path(node.file)
    text, count = re.subn(pattern, replacement, file.read_text())
    assert count == 1, f"{pattern} is in the node file {count} times"
    file.write_text(text)


@contextlib.contextmanager
def node_with_auth(build, folder, more=""):
    """A region of one node, which knows TOKEN."""
    folder.mkdir()
    with RecipeRegion(build, folder, more=more, size=1, added=["auth"]) as region:
        yield region.start()


@contextlib.contextmanager
def node_with_failing_disk(build, folder):
    """A node that is ready, but answers 503 to every check with an API key."""
    limits = "limits: [{name: stored, key: [api_key], quota: 1000/year, durability: reserved}]\n"
    with RecipeRegion(build, folder, limits, size=1) as region:
        node = region.start().nodes[0]
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (0, 0))
        assert ask(node.api, "/v1/auth", new_key()).status == 503 and ask(node.api, "/readyz").status == 200
        yield node


def changes_of(diff):
    """A diff of the manual, as each old text with its new one."""
    def side(hunk, other):
        return "".join(line[1:] for line in hunk.splitlines(keepends=True) if line[0] != other)

    return {side(hunk, "+"): side(hunk, "-") for hunk in diff.split("@@\n")}


def local_limits(capacity, total_capacity=None):
    """The notes' change to nginx.conf for floods, scaled to so many checks a second. total_capacity: another scale for
    the total rate, so that a test can reach one bound at a time."""
    def scale(line):
        factor = (total_capacity if total_capacity and "headroom_all" in line else capacity) / 4000
        return re.sub(r"(rate=|burst=|max_conns=)(\d+)",
                      lambda found: f"{found[1]}{max(round(int(found[2]) * factor), 1)}", line)

    diff = re.search(r"# Local rate limits.*?```diff\n(.*?)```", (RECIPES / "README.md").read_text(), re.DOTALL)[1]
    return changes_of("".join(map(scale, diff.splitlines(keepends=True))))


def with_tls(name, text):
    """A recipe with the diff, if any, that the manual prints under its name."""
    manual = (DOCS / "guides/gateways.md").read_text() + (DOCS / "reference/envoy-and-redis.md").read_text()
    for diff in re.findall(rf"`{re.escape(name)}`[^\n]*:\n\n```diff\n(.*?)```", manual, re.DOTALL):
        for old, new in changes_of(diff).items():
            assert text.count(old) == 1, f"{name} does not fit the manual's\n{old}"
            text = text.replace(old, new)
    return text


def other_ca(folder):
    """The file of an authority that has signed no node's certificate."""
    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=other "
                   "-keyout other.key -out other.pem".split(), cwd=folder, check=True, capture_output=True)
    return f"{folder}/other.pem"


def tls_cases(folder):
    """Changes to the manual's TLS lines: the right ones, then wrong ones."""
    right = {"/etc/headroom/ca.pem": credentials.ca()}
    return right, {"name": {**right, "headroom.internal": "other.internal"},
                   "ca": {"/etc/headroom/ca.pem": other_ca(folder)}}


def copy_recipe(name, folder, replacements, tls=False, on_change=lambda old: None):
    """A recipe as users copy it, with nothing changed but its addresses and paths, or the lines that are offered.
    on_change gets each text that is replaced."""
    def replace(found):
        on_change(found[0])
        return replacements[found[0]]

    text = (RECIPES / name).read_text()
    text = with_tls(name, text) if tls else text
    longest_first = sorted(replacements, key=len, reverse=True)
    text = re.sub("|".join(map(re.escape, longest_first)), replace, text)
    text = re.sub(r"10\.0\.0\.\d:7403", lambda found: replacements[found[0]], text)  # in the changed lines
    assert not re.search(r"10\.0\.0\.\d|[ \"]:80\b|listen 80", text), f"{name} has an address that is not on loopback"
    copy = folder / pathlib.Path(name).name
    copy.write_text(text)
    return copy


def ask(address, path, headers=(), source="127.0.0.1", method="GET", body=None):
    host, port = address.split(":")
    connection = http.client.HTTPConnection(host, int(port), cluster.ANSWER_S_MAX, (source, 0))
    try:
        connection.putrequest(method, path, skip_accept_encoding=True)
        for name, value in [*headers, *([("Content-Length", len(body))] if body else [])]:
            connection.putheader(name, value)
        connection.endheaders(body)
        response = connection.getresponse()
        return Response(response.status, response.headers, response.read())
    finally:
        connection.close()


class Gateway:
    """A gateway's process, which listens at `address`. A context."""

    def __init__(self, name, address, command, folder, env=None):
        self.name, self.address, self.log = name, address, folder / "gateway.log"
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(command, cwd=folder, env=env, stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        self.process.terminate()
        try:
            self.process.wait(cluster.STOP_S_MAX)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        if kind is not None:
            print(f"--- {self.name}\n{self.log.read_text(errors='replace')[-1500:]}")

    def ask(self, path, headers=(), **options):
        return ask(self.address, path, headers, **options)

    def wait_for(self, *statuses):
        """Until a client that keeps asking with one key gets one of these."""
        def answers():
            assert self.process.poll() is None, f"{self.name} has ended"
            try:
                return self.ask("/keyed", key).status in statuses
            except (TimeoutError, ConnectionError):
                return False
        key = new_key()
        cluster.until(f"{self.name} answers one of {statuses}", answers)

    def wait_until_limiting(self):
        """It may listen, and fail open, before it has found the nodes."""
        self.wait_for(429)


def new_key():
    return [("X-Api-Key", f"key-{next(numbers)}")]


def new_source():
    number = next(numbers)
    return f"127.0.{1 + number // 250}.{1 + number % 250}"


def expect(gateway, status, path, headers=(), **options):
    response = gateway.ask(path, headers, **options)
    assert response.status == status, f"{gateway.name}: {path[:40]} {str(headers)[:120]}: {response}, not {status}"
    assert response.body.startswith(b"upstream") == (status == 200), f"{gateway.name}: {response}"
    return response


def spend(gateway, path, headers=(), **options):
    """Exactly the limit passes. Returns the first denial."""
    for _ in range(LIMIT):
        expect(gateway, 200, path, headers, **options)
    return expect(gateway, 429, path, headers, **options)


def check_limit(gateway):
    denial = spend(gateway, "/keyed", new_key())
    assert 3000 < int(denial.headers["Retry-After"]) <= 3600, f"{gateway.name}: {denial.headers}"
    assert expect(gateway, 200, "/keyed", new_key(), method="POST", body=b"data").body == b"upstreamdata"


def check_evasion(gateway, spellings=SPELLINGS):
    source = new_source()
    spend(gateway, "/login", source=source)
    for headers in FORGERIES:
        expect(gateway, 429, "/login", headers, source=source)
    for path in spellings:
        expect(gateway, 429, path, source=source)
    expect(gateway, 200, "/login", [("X-Forwarded-For", source)], source=new_source())
    for value in (b"\xff\xfe", b"k" * 5000):
        spend(gateway, "/keyed", [("X-Api-Key", new_key()[0][1].encode() + value)])


def connect(gateway, source):
    host, port = gateway.address.split(":")
    return socket.create_connection((host, int(port)), cluster.ANSWER_S_MAX, (source, 0))


def send_raw(gateway, source, data, ending):
    """Sends bytes, and then ends as told: "read" the answer, "half-close" and read, "close", or "reset"."""
    with connect(gateway, source) as connection, contextlib.suppress(ConnectionError):
        connection.sendall(data)
        if ending == "reset":
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        if ending == "half-close":
            with contextlib.suppress(OSError):  # the gateway has already reset the connection
                connection.shutdown(socket.SHUT_WR)
        if ending in ("read", "half-close"):
            connection.recv(1)


def raw_request(target, rest=b"\r\n", method=b"POST"):
    return method + b" " + target + b" HTTP/1.1\r\nHost: site\r\n" + rest


def broken_bodies(target):
    """Cases for check_hostile_requests: (name, bytes, ending)."""
    chunked, sized = b"Transfer-Encoding: chunked\r\n\r\n", b"Content-Length: 100\r\n\r\npart"
    yield "malformed chunk", raw_request(target, chunked + b"zz\r\n"), "read"
    for path in (b"/v1/auth", b"/_headroom"):  # Caddy sends the body along if the request looks like its own call
        yield f"malformed chunk to {path}", raw_request(path, chunked + b"zz\r\n", b"GET"), "read"
        yield f"part of a body to {path}", raw_request(path, sized, b"GET"), "half-close"
    yield "malformed second chunk", raw_request(target, chunked + b"1\r\na\r\nzz\r\n"), "read"
    yield "malformed trailer", raw_request(target, chunked + b"0\r\n\x00\r\n\r\n"), "read"
    for ending in ("half-close", "close", "reset"):
        yield f"no body, {ending}", raw_request(target), ending
        yield f"part of a body, {ending}", raw_request(target, sized), ending
        yield f"part of a chunk, {ending}", raw_request(target, chunked + b"10\r\npart"), ending


def odd_heads(target):
    """More cases. The sizes are around the proxies' buffers, where a request fits and the call about it may not."""
    for line in (b"X-Api-Key: a\x00b", b"X-Api-Key: a\rb", b"X-Api-Key: a\r\n b", b"X-Api-Key : a", b"X-\xff: a",
                 b"X-Api-Key: \x01", b"X-Api-Key: {a} %[b] $c", b"X-Forwarded-For: \x7f", b"X-Forwarded-For:",
                 b"Connection: Upgrade\r\nUpgrade: \xff", b"Connection: Upgrade\r\nUpgrade: h2c", b"Expect: other",
                 b"Connection: close, X-Forwarded-Method", b"TE: trailers\r\nTrailer: X-Api-Key", b"Content-Length: -1",
                 b"Content-Type: application/grpc", b"X-Envoy-Upstream-Rq-Timeout-Ms: 1", b"Range: bytes=9-"):
        yield repr(line), raw_request(target, line + b"\r\n\r\n"), "read"
    yield "no host", b"GET " + target + b" HTTP/1.0\r\n\r\n", "read"
    yield "absolute form", raw_request(b"http://site" + target), "read"
    for count in (97, 98, 99, 100, 101, 999, 2000):
        yield f"{count} headers", raw_request(target, b"X-A: a\r\n" * count + b"\r\n"), "read"
    for size in (8000, *range(15000, 16500, 100), 32000, 60000, 600000, 1040000, 1100000):
        yield f"a query of {size}", raw_request(target + b"&" + b"x" * size), "read"
        for name in (b"X-Api-Key", b"X-Forwarded-For", b"Origin"):
            yield f"{name} of {size}", raw_request(target, name + b": " + b"1" * size + b"\r\n\r\n"), "read"


def check_hostile_requests(gateway, upstream, cases):
    """Sent by a client that is over its limit, none reaches the application. Sent by any client, none lets another
    pass. Each is sent often enough to meet every node."""
    spent, other, wrong = new_source(), new_key(), []
    limited = b"/login?" + spent.encode()
    spend(gateway, "/login", source=spent)
    spend(gateway, "/keyed", other)
    send_raw(gateway, spent, raw_request(b"/free?" + spent.encode()), "read")
    assert spent.encode() in upstream.request_lines[-1], f"{gateway.name}: a sound request does not get through"
    for source, target in ((spent, limited), (new_source(), b"/free?")):
        for name, data, ending in cases(target):
            upstream.request_lines.clear()
            for _ in range(3):
                send_raw(gateway, source, data, ending)
            if (status := gateway.ask("/keyed", other).status) != 429:
                wrong.append(f"{name}: another client got {status}")
                gateway.wait_until_limiting()
            if any(limited in line for line in upstream.request_lines):
                wrong.append(f"{name}: it passed")
    assert not wrong, f"{gateway.name}: {wrong}"


def check_slow_bodies(gateway, upstream):
    """Requests whose bodies never end are limited, and hold up no other check."""
    source, other = new_source(), new_key()
    target = b"/login?" + source.encode()
    spend(gateway, "/login", source=source)
    spend(gateway, "/keyed", other)
    with contextlib.ExitStack() as stack:
        for rest in (b"Content-Length: 100\r\n\r\npart", b"Transfer-Encoding: chunked\r\n\r\n10\r\npart") * 6:
            stack.enter_context(connect(gateway, source)).sendall(raw_request(target, rest))
            expect(gateway, 429, "/keyed", other)
    expect(gateway, 429, "/keyed", other)
    assert not any(target in line for line in upstream.request_lines), gateway.name


def check_failing_application(gateway):
    """The application's failure reaches the client, and is not taken for a node's."""
    other = new_key()
    spend(gateway, "/keyed", other)
    for _ in range(3):
        response = gateway.ask("/crash")
        assert response.status in (500, 502, 503), f"{gateway.name}: {response}"
        expect(gateway, 429, "/keyed", other)


def check_refunds(gateway, upstream, node):
    """For a gateway that reports, with OUTCOME_LIMITS. Each step ends with a refund, which shows that all before it
    was reported."""
    key = new_key()

    def request(status, unless_failed, unless_good):
        def used():
            rows = node.ask("usage", attributes={"api_key": key[0][1], "path": "/status/200/paid"})["limits"]
            return {row["name"]: row["used"] for row in rows if row["name"].startswith("unless-")}
        assert gateway.ask(f"/status/{status}/paid", key).status == status, gateway.name
        expected = {"unless-failed": unless_failed, "unless-good": unless_good}
        cluster.until(f"{gateway.name}: {expected} after {status}", lambda: used() == expected)

    request(404, 1, 1)
    request(503, 1, 2)
    request(200, 2, 2)
    while upstream.entered.acquire(blocking=False):
        pass
    for query in (b"silent", b"half"):
        with connect(gateway, "127.0.0.1") as connection:
            connection.sendall(raw_request(b"/status/200/paid?" + query, b"X-Api-Key: %s\r\n\r\n" % key[0][1].encode()))
            assert upstream.entered.acquire(timeout=cluster.SETTLE_S_MAX)
            assert query == b"silent" or connection.recv(12) == b"HTTP/1.1 200"
        assert upstream.entered.acquire(timeout=cluster.SETTLE_S_MAX)
    request(503, 4, 5)
    request(200, 5, 5)


def check_late_refund(gateway, upstream, node):
    """The refund of a charge that has left the window takes nothing from a later charge."""
    key = new_key()
    attributes = {"api_key": key[0][1], "path": "/slow"}

    def used():
        return node.ask("usage", attributes=attributes, limits=["recent"])["limits"][0]["used"]

    def slot_is_free():
        return node.ask("check", attributes=attributes, peek=True)["allowed"]

    upstream.leave.clear()
    while upstream.entered.acquire(blocking=False):
        pass
    with background(expect, gateway, 200, "/slow", key, stop=upstream.leave):
        assert upstream.entered.acquire(timeout=cluster.SETTLE_S_MAX) and not slot_is_free()
        cluster.until("the charge has left the window", lambda: used() == 0)
        assert node.ask("check", attributes=attributes, limits=["recent"], cost=5)["allowed"]
    cluster.until("the end of the request has reached the node", slot_is_free)
    seen = set()
    cluster.until("the later charge has left the window", lambda: seen.add(used()) or 0 in seen)
    assert seen == {5, 0}, f"{gateway.name}: {seen}"


def check_no_node_is_trusted(gateway):
    """For a gateway that fails closed."""
    gateway.wait_for(500, 502, 503)
    for _ in range(LIMIT):
        assert gateway.ask("/free").status in (500, 502, 503), gateway.name


def check_rolling_restart(region, gateways):
    """A gateway that fails open would hide every fault, so a client that is over its limit must stay denied, too."""
    def load(gateway, spent, seen):
        honest = new_key()
        while not done.is_set():
            for name, path, key in (("honest", "/plenty", honest), ("spent", "/keyed", spent)):
                try:
                    seen.append((name, gateway.ask(path, key).status))
                except (OSError, http.client.HTTPException) as problem:
                    seen.append((name, repr(problem)))
            done.wait(0.01)

    def wait_for_traffic():
        """Three of these outlast the second for which gateways avoid a node that was down."""
        goals = [len(seen) + 100 for seen in counts]
        cluster.until("traffic", lambda: all(len(seen) >= goal for seen, goal in zip(counts, goals)))

    done, counts, keys = threading.Event(), [[] for _ in gateways], [new_key() for _ in gateways]
    for gateway, key in zip(gateways, keys):
        spend(gateway, "/keyed", key)
    with contextlib.ExitStack() as loads:
        for arguments in zip(gateways, keys, counts):
            loads.enter_context(background(load, *arguments, stop=done))
        wait_for_traffic()
        for node in region.nodes:
            node.stop()
            wait_for_traffic()
            node.start()
            region.settle()
            wait_for_traffic()
    wrong = {gateway.name: collections.Counter(seen) for gateway, seen in zip(gateways, counts)
             if set(seen) != {("honest", 200), ("spent", 429)}}
    assert not wrong, wrong
