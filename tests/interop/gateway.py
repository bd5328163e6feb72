"""What the tests of gateways share: a real upstream, a region of three nodes, and the checks that every recipe in
deploy/gateways/ must pass. All of it is on loopback. Clients differ by their source addresses."""
import collections
import contextlib
import hashlib
import http.client
import http.server
import itertools
import pathlib
import re
import socket
import subprocess
import sys
import threading

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "system" / "region"))
import cluster  # noqa: E402  its folder is known only now

RECIPES = HERE.parent.parent / "deploy" / "gateways"
DOCS = HERE.parent.parent / "docs"
TOKEN = "a-token-for-this-test"
LIMIT = 5
LIMITS = f"""limits:
  - {{name: per-key, key: [api_key], algorithm: sliding_log, rate: {LIMIT}/h, when: {{path: "/keyed*"}}}}
  - {{name: login, key: [ip], algorithm: sliding_log, rate: {LIMIT}/h, when: {{path: /login}}}}
  - {{name: plenty, key: [api_key], algorithm: token_bucket, rate: 1M/h, when: {{path: /plenty}}}}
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
    """The application. It answers 200 with "upstream" and the request's body. A context."""
    request_queue_size = 128

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        wbufsize = -1

        def do_GET(self):
            body = b"upstream" + self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if self.path == "/slow":
                self.server.entered.release()
                self.server.leave.wait(cluster.SETTLE_S_MAX)
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_GET

        def log_message(self, *_):
            pass

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.entered, self.leave = threading.Semaphore(0), threading.Event()  # /slow waits between them
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def handle_error(self, request, client_address):
        """A gateway that is stopped resets its connections."""

    def __exit__(self, *_):
        self.leave.set()
        self.shutdown()
        self.server_close()


class Region(cluster.Cluster):
    """Nodes with the doors node.api and node.grpc (HOST:PORT). more: further lines for their node files."""

    def __init__(self, build, folder, limits=LIMITS, more="", **options):
        super().__init__(build, str(folder), limits, deadline="2s", **options)
        self.ports = itertools.count(cluster.PORT_FIRST + 4000)
        for node in self.nodes:
            node.api, node.grpc = (f"{self.host}:{node.rpc_port + offset}" for offset in (2000, 3000))
            file = pathlib.Path(node.file)
            doors = f'listen: {{api: "{node.api}", grpc: "{node.grpc}", '
            file.write_text(file.read_text().replace("listen: {", doors) + more)

    def free_address(self):
        return f"{self.host}:{next(self.ports)}"


@contextlib.contextmanager
def node_with_auth(build, folder, more=""):
    """A region of one node, which knows TOKEN."""
    folder.mkdir()
    (folder / "tokens").write_text(f"check gateway {hashlib.sha256(TOKEN.encode()).hexdigest()}\n")
    with Region(build, folder, more=more + "auth: {tokens_file: tokens}\n", size=1) as region:
        region.nodes[0].start()
        yield region


def with_tls(name, text):
    """A recipe with the diff, if any, that the manual prints under its name."""
    def side(hunk, other):
        return "".join(line[1:] for line in hunk.splitlines(keepends=True) if line[0] != other)

    manual = (DOCS / "GATEWAYS.md").read_text() + (DOCS / "ENVOY.md").read_text()
    for diff in re.findall(rf"`{re.escape(name)}`[^\n]*:\n\n```diff\n(.*?)```", manual, re.DOTALL):
        for hunk in diff.split("@@\n"):
            assert text.count(side(hunk, "+")) == 1, f"{name} does not fit the manual's\n{hunk}"
            text = text.replace(side(hunk, "+"), side(hunk, "-"))
    return text


def tls_cases(folder):
    """Writes server.pem and server.key. Returns changes to the manual's TLS lines: the right ones, then wrong ones."""
    for name in ("server", "other"):
        subprocess.run(f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} "
                       f"-addext subjectAltName=DNS:headroom.internal -keyout {name}.key -out {name}.pem".split(),
                       cwd=folder, check=True, capture_output=True)
    right = {"/etc/headroom/ca.pem": str(folder / "server.pem")}
    return right, {"name": {**right, "headroom.internal": "other.internal"},
                   "ca": {"/etc/headroom/ca.pem": str(folder / "other.pem")}}


def copy_recipe(name, folder, replacements, tls=False):
    """A recipe as users copy it, with nothing changed but its addresses and paths, or the lines that are offered."""
    text = (RECIPES / name).read_text()
    text = with_tls(name, text) if tls else text
    longest_first = sorted(replacements, key=len, reverse=True)
    text = re.sub("|".join(map(re.escape, longest_first)), lambda found: replacements[found[0]], text)
    assert not re.search(r"10\.0\.0\.\d|[ \"]:80\b|listen 80", text), f"{name} has an address that is not on loopback"
    (folder / name).write_text(text)
    return folder / name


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
            except (ConnectionError, socket.timeout):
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
    threads = [threading.Thread(target=load, args=arguments) for arguments in zip(gateways, keys, counts)]
    for thread in threads:
        thread.start()
    try:
        for node in region.nodes:
            node.stop()
            wait_for_traffic()
            node.start()
            region.settle()
            wait_for_traffic()
    finally:
        done.set()
        for thread in threads:
            thread.join()
    wrong = {gateway.name: collections.Counter(seen) for gateway, seen in zip(gateways, counts)
             if set(seen) != {("honest", 200), ("spent", 429)}}
    assert not wrong, wrong
