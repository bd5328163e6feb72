"""A region of real nodes on loopback: each a headroomd with its own files, joined by gossip.

As from `headroom init`, the nodes have TLS, tokens and the default deadlines. A test that needs something else asks for
it with `omit` or `deadline`, and says why.

Nodes end by their process id. Each cluster listens on a loopback address of its own, so that clusters that run at the
same time do not take each other's ports."""
import concurrent.futures
import contextlib
import functools
import http.client
import itertools
import json
import os
import queue
import random
import re
import secrets
import selectors
import shutil
import signal
import socket
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib", "py"))
import credentials  # noqa: E402  its folder is known only now
import rpc  # noqa: E402

START_S_MAX = 30
SETTLE_S_MAX = 60
STOP_S_MAX = 40
ANSWER_S_MAX = 20
PARTITIONS = 4096

ALL_DOORS = ("rpc", "http", "api", "grpc", "redis")
SHIPPED_DOORS = ("rpc", "http", "api")

# For `omit`: keys of the node file.
CLIENT_SECURITY = ("auth", *(f"tls.{door}" for door in ALL_DOORS))
ALL_SECURITY = ("cluster.tls", *CLIENT_SECURITY)

# For `deadline`, in a test of counting: every answer must be the owner's, also if a busy machine delays the owner.
# A test of what callers get while an owner is silent keeps the default.
COUNTING_DEADLINE = "5s"


def until(what, condition, seconds=SETTLE_S_MAX):
    """Asks again and again. Returns what the condition gave; fails where it never holds."""
    begin = time.monotonic()
    while True:
        result = condition()
        if result:
            return result
        waited = time.monotonic() - begin
        if waited >= seconds:
            raise AssertionError(f"not within {seconds} s: {what}")
        time.sleep(min(max(0.02, waited / 10), 0.2))


def start_all(nodes):
    """Side by side, since each new node waits for the next second."""
    with concurrent.futures.ThreadPoolExecutor(len(nodes) + 1) as pool:
        list(pool.map(lambda node: node.start(), nodes))


def own_host():
    dice = random.SystemRandom()
    return f"127.{dice.randint(1, 254)}.{dice.randint(0, 254)}.{dice.randint(2, 254)}"


# Below those that the system gives to clients: no connection of anybody can have taken one.
PORT_FIRST = 7001


class Client(rpc.Client):
    """One connection to a node at any address."""

    def __init__(self, host, port, timeout=ANSWER_S_MAX, **security):
        super().__init__(port, timeout, host, **security)

    def ask_all(self, calls):
        """Sends all (method, params) at once. The answers in the order of the calls: results, or rpc.Refused."""
        first = self.msgid + 1
        self.socket.sendall(b"".join(rpc.pack([0, first + i, method, [params]])
                                     for i, (method, params) in enumerate(calls)))
        self.msgid += len(calls)
        answers = {}
        while len(answers) < len(calls):
            msgid, error, result = self.next()
            answers[msgid] = result if error is None else rpc.Refused(error)
        return [answers[first + i] for i in range(len(calls))]


class Pool:
    """A connection to each of some nodes. ask_all sends everything before it reads the first answer, so that requests
    at different nodes are under way at the same time."""

    def __init__(self, nodes):
        self.clients = [node.client() for node in nodes]

    def close(self):
        for client in self.clients:
            client.close()

    def ask_all(self, calls):
        """calls: (which client, method, params). Returns the answers in the order of the calls."""
        places, buffers = {}, [[] for _ in self.clients]
        for i, (which, method, params) in enumerate(calls):
            client = self.clients[which]
            client.msgid += 1
            places[which, client.msgid] = i
            buffers[which].append(rpc.pack([0, client.msgid, method, [params]]))
        answers = [None] * len(calls)
        unsent = {which: b"".join(parts) for which, parts in enumerate(buffers) if parts}
        left = {which: len(parts) for which, parts in enumerate(buffers) if parts}
        with selectors.DefaultSelector() as selector:
            for which in left:
                selector.register(self.clients[which].socket, selectors.EVENT_READ | selectors.EVENT_WRITE, which)
            while left:
                ready = selector.select(ANSWER_S_MAX)
                assert ready, f"no answer within {ANSWER_S_MAX} s; {sum(left.values())} are missing"
                for key, events in ready:
                    self.step(selector, key.data, events, unsent)
                    for msgid, error, result in self.clients[key.data].answers():
                        answers[places.pop((key.data, msgid))] = result if error is None else rpc.Refused(error)
                        left[key.data] -= 1
                    if left[key.data] == 0:
                        selector.unregister(self.clients[key.data].socket)
                        del left[key.data]
        return answers

    def step(self, selector, which, events, unsent):
        client = self.clients[which]
        if events & selectors.EVENT_WRITE:
            sent = client.socket.send(unsent[which][:1 << 16])
            unsent[which] = unsent[which][sent:]
            if not unsent[which]:
                selector.modify(client.socket, selectors.EVENT_READ, which)
        if events & selectors.EVENT_READ:
            client.receive()


class Server:
    """What can be asked: has name, host, rpc_port, and log (a path); process, where it runs."""

    omit = ()  # which of ALL_SECURITY its node file lacks
    workers = 1

    @property
    def address(self):
        return f"{self.host}:{self.rpc_port}"

    def port(self, door):
        return self.rpc_port + 1000 * ALL_DOORS.index(door)

    def tls_context(self, door):
        return None if f"tls.{door}" in self.omit else credentials.client_context()

    def token(self, role="admin"):
        return None if "auth" in self.omit else credentials.TOKENS[role]

    def options(self):
        """The options with which `headroom` reaches the node."""
        tls = ["--tls-ca", credentials.ca()] if self.tls_context("rpc") else []
        token = ["--token", self.token()] if self.token() else []
        return ["--node", self.address, *tls, *token]

    def variables(self):
        """The same as environment variables."""
        words = self.options()
        return {"HEADROOM_" + name[2:].upper().replace("-", "_"): value for name, value in zip(words[::2], words[1::2])}

    def connect(self, door):
        return rpc.connect(self.host, self.port(door), ANSWER_S_MAX, self.tls_context(door))

    def fetch(self, path, body=None, headers=None, door="http", method=None):
        """One HTTP request with the token, by default a POST if it has a body. The response has its body as `text`."""
        sent = {}
        if self.token() and path.startswith("/v1/auth"):
            sent["X-Headroom-Token"] = self.token("check")
        elif self.token():
            sent["Authorization"] = f"Bearer {self.token()}"
        with contextlib.closing(http.client.HTTPConnection(self.host, self.port(door))) as connection:
            connection.sock = self.connect(door)
            connection.request(method or ("GET" if body is None else "POST"), path, body, sent | (headers or {}))
            response = connection.getresponse()
            response.text = response.read().decode()
        return response

    def listens(self):
        assert self.process.poll() is None, f"{self.name} ended at its start:\n{self.read_log()[-3000:]}"
        try:
            self.client().close()
            return True
        except OSError:
            return False

    def client(self):
        return Client(self.host, self.rpc_port, context=self.tls_context("rpc"), token=self.token())

    @functools.cached_property
    def idle_clients(self):
        return queue.SimpleQueue()

    def take_client(self):
        """The connection that has been idle longest, unless the node has closed it; or a new one."""
        with contextlib.suppress(queue.Empty):  # another thread was first
            while self.idle_clients.qsize() >= self.workers:
                client = self.idle_clients.get_nowait()
                if client.is_idle():
                    return client
                client.close()
        return self.client()

    def ask(self, method, **params):
        """Keeps as many connections as the node has workers, since a handshake costs far more than a request."""
        client = self.take_client()
        try:
            result = client.ask(method, **params)
        except BaseException:
            client.close()
            raise
        self.idle_clients.put(client)
        return result

    def disconnect(self):
        """Closes the connections that `ask` has kept."""
        with contextlib.suppress(queue.Empty):
            while True:
                self.idle_clients.get_nowait().close()

    def read_log(self):
        with open(self.log, encoding="utf-8", errors="replace") as log:
            return log.read()


class Node(Server):
    def __init__(self, cluster, name, region):
        self.cluster = cluster
        self.name = name
        self.region = region
        self.host = cluster.host
        self.rpc_port = PORT_FIRST + 2 * len(cluster.nodes)  # the cluster's host is its own
        self.gossip_port = self.rpc_port + 1
        self.http_port, self.api_port, self.grpc_port, self.redis_port = map(self.port, ALL_DOORS[1:])
        self.omit = cluster.omit
        self.gossip = f"tcp://{self.host}:{self.gossip_port}"
        self.data = os.path.join(cluster.folder, name)
        self.file = self.data + ".yaml"
        self.log = self.data + ".log"
        self.environment = {}  # further variables for its process
        self.process = None
        self.is_stopped = False

    def write(self, **changes):
        """The node file. changes: what is other than in the cluster's other ones. With `standalone` the node has no
        gossip, and `more` has further lines."""
        settings = {"cluster": self.cluster.name, "region": self.region, "secret_file": self.cluster.secret_file,
                    "join": self.cluster.seeds, "limits": self.cluster.limits_file, "deadline": self.cluster.deadline,
                    "workers": self.cluster.workers, "advertise": {}, "counters": self.cluster.counters,
                    "doors": self.cluster.doors, "layout": None, "standalone": False, "more": ""}
        assert changes.keys() <= settings.keys(), changes
        settings.update(changes)
        self.workers = int(settings["workers"])
        identity = credentials.identity(self.host)
        listen = {door: f"{self.host}:{self.port(door)}" for door in settings["doors"]}
        tls = {door: identity for door in settings["doors"] if f"tls.{door}" not in self.omit}
        cluster = [f"name: {settings['cluster']}"]
        if not settings["standalone"]:
            listen["gossip"] = self.gossip
            cluster.append(f"join: {json.dumps(settings['join'])}")
            if "cluster.tls" not in self.omit:
                cluster.append(f"tls: {flow({'ca': credentials.ca(), **identity})}")
        cluster.append(f"secret_file: {settings['secret_file']}")
        if settings["deadline"]:
            cluster.append(f"call_deadline: {settings['deadline']}")
        if settings["layout"]:
            cluster.append(f"layout: {settings['layout']}")
        lines = [f"node: {{name: {self.name}, region: {settings['region']}, data: {self.data}, "
                 f"workers: {settings['workers']}}}",
                 f"listen: {flow(listen)}",
                 f"advertise: {flow(settings['advertise'])}" if settings["advertise"] else "",
                 f"cluster: {{{', '.join(cluster)}}}",
                 f"limits: {settings['limits']}",
                 f"memory: {{counters: {settings['counters']}, leases: 4k, log_blocks: 4k, reserved: 4k, global: 2k}}",
                 "storage: {map_max: 1GiB}",
                 f"auth: {{tokens_file: {credentials.TOKENS_FILE}}}" if "auth" not in self.omit else "",
                 f"tls: {flow(tls)}" if tls else "",
                 settings["more"]]
        with open(self.file, "w", encoding="utf-8") as file:
            file.write("\n".join(lines) + "\n")

    def start(self):
        with open(self.log, "ab") as log:
            # pylint: disable-next=consider-using-with
            self.process = subprocess.Popen([self.cluster.program, "--config", self.file], stdin=subprocess.DEVNULL,
                                            stdout=subprocess.DEVNULL, stderr=log, env=os.environ | self.environment)
        until(f"{self.name} listens", lambda: self.listens() and self.has_all_listeners(), START_S_MAX)
        return self

    def has_all_listeners(self):
        """A node opens its ports one by one. This asks the kernel, since a connection would show in the metrics."""
        with open(self.file, encoding="utf-8") as file:
            listen = "".join(line for line in file if line.startswith("listen:"))
        wanted = {f"{int.from_bytes(socket.inet_aton(host), sys.byteorder):08X}:{int(port):04X}"
                  for host, port in re.findall(r'"(\d+\.\d+\.\d+\.\d+):([1-9]\d*)"', listen)}
        with open("/proc/net/tcp", encoding="ascii") as table:
            rows = map(str.split, itertools.islice(table, 1, None))
            return wanted <= {row[1] for row in itertools.takewhile(lambda row: row[3] == "0A", rows)}  # listed first

    def end(self, number):
        """Its exit status."""
        self.disconnect()
        if self.process is None:
            return None
        self.resume()
        self.process.send_signal(number)
        try:
            return self.process.wait(STOP_S_MAX)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
            return "it hung"
        finally:
            self.process = None

    def kill(self):
        self.end(signal.SIGKILL)

    def stop(self):
        status = self.end(signal.SIGTERM)
        assert status == 0, f"{self.name}, told to stop, ended with status {status}:\n{self.read_log()[-3000:]}"

    def pause(self):
        assert self.process.poll() is None, f"{self.name} has ended before its pause:\n{self.read_log()[-3000:]}"
        self.process.send_signal(signal.SIGSTOP)
        self.is_stopped = True

    def resume(self):
        if self.is_stopped:
            self.process.send_signal(signal.SIGCONT)
            self.is_stopped = False


class Cluster:
    """In a folder that is there. A context: its nodes are killed at the end."""

    def __init__(self, build, folder, limits, size=3, region="eu", deadline=None, workers=1, counters="20k",
                 doors=SHIPPED_DOORS, omit=()):
        assert set(omit) <= set(ALL_SECURITY), omit
        self.omit = omit
        self.doors = doors
        self.program = os.path.join(os.path.abspath(build), "headroomd")
        self.folder = folder
        self.name = "c" + secrets.token_hex(4)
        self.region = region
        self.host = own_host()
        self.deadline = deadline  # for another node's answer; None: the node's default
        self.workers = workers  # of each node
        self.counters = counters  # memory.counters
        self.limits_file = os.path.join(folder, "limits.yaml")
        self.secret_file = os.path.join(folder, "secret")
        self.nodes = []
        self.seeds = []
        self.set_limits(limits)
        write_secret(self.secret_file)
        for _ in range(size):
            self.add()
        self.seeds = [node.gossip for node in self.nodes]
        for node in self.nodes:
            node.write()

    def __enter__(self):
        return self

    def __exit__(self, kind, value, trace):
        for node in self.nodes:
            node.kill()
        if kind is not None and os.environ.get("REGION_LOGS"):
            shutil.copytree(self.folder, os.environ["REGION_LOGS"], dirs_exist_ok=True)

    def set_limits(self, limits):
        with open(self.limits_file, "w", encoding="utf-8") as file:
            file.write(limits)

    def add(self):
        """One more node, which knows of those before it, and is not started yet."""
        node = Node(self, f"n{len(self.nodes) + 1}", self.region)
        self.nodes.append(node)
        node.write()
        return node

    def start(self):
        start_all(self.nodes)
        self.settle()
        return self

    def running(self):
        return [node for node in self.nodes if node.process is not None and not node.is_stopped]

    def settle(self, nodes=None):
        """Waits until these nodes (those that run) answer for all partitions among themselves, and all say so alike."""
        nodes = self.running() if nodes is None else nodes
        until(f"{', '.join(node.name for node in nodes)} share the partitions", lambda: self.is_settled(nodes))

    def await_rest(self):
        """Waits for the moves that follow a founding or a join. `settle` may return between two of them."""
        def is_at_rest():
            before = self.nodes[0].ask("status")["cluster"]["charter"]
            time.sleep(0.5)  # longer than the leader waits between two maps
            return self.nodes[0].ask("status")["cluster"]["charter"] == before
        until("the partition map stays the same", is_at_rest)

    def is_settled(self, nodes):
        try:
            maps = [self.owners(node) for node in nodes]
            statuses = [node.ask("status") for node in nodes]
        except (OSError, rpc.Refused):
            return False
        if any("waiting" in status for status in statuses):
            return False
        parts = [status["cluster"] for status in statuses]
        names = {node.name for node in nodes}
        owners = 1 if parts[0].get("layout") == "single-owner" else len(names)
        return (all(one == maps[0] for one in maps) and set(maps[0]) <= names and len(set(maps[0])) == owners and
                [part["partitions_held"] for part in parts] == [maps[0].count(node.name) for node in nodes] and
                all(part["has_lease"] for part in parts))

    @staticmethod
    def owners(node):
        """The name of each partition's owner, or None, as this node knows it."""
        answer = node.ask("members", partitions=True)
        names = [member["name"] for member in answer["members"]]
        return [names[i] if i >= 0 else None for i in answer["partitions"]["owners"]]

    @staticmethod
    def states(node):
        return {member["name"]: member["state"] for member in node.ask("members")["members"]}


def flow(settings):
    """A mapping as one line of YAML."""
    return "{" + ", ".join(f"{key}: {flow(value) if isinstance(value, dict) else json.dumps(value)}"
                           for key, value in settings.items()) + "}"


def write_secret(path):
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="ascii") as file:
        file.write(secrets.token_hex(32))
