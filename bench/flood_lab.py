"""The servers and loads of flood.py: three nodes on one core, nginx before them, Redis, and what their answers said."""
import collections
import contextlib
import dataclasses
import importlib
import itertools
import json
import math
import multiprocessing
import os
import pathlib
import secrets
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from typing import Any

import everyday
import lab
import peers

cluster = everyday.cluster
gateway = importlib.import_module("gateway")  # the tests', whose folder everyday.py has added to the path

TIMEOUT_MS = 500  # after this a client library leaves a node
RPC_DEPTH_MAX = 4096  # the default of rpc.in_flight
HTTP_CALLERS = 96  # in a closed loop
CONNECTIONS_MAX = 9_000
SPENT_KEYS, SPENT_AMOUNT = 300, 12  # of each plan
SPENT_PLANS = ("hourly", "yearly")  # the fallback has one rule for periods up to an hour, and one for longer ones
LIMITS = everyday.Variant("", 3).limits() + f"""\
  - {{name: hourly, key: [api_key], when: {{plan: hourly}}, algorithm: token_bucket, rate: {SPENT_AMOUNT}/h}}
  - {{name: yearly, key: [api_key], when: {{plan: yearly}}, algorithm: quota, quota: {SPENT_AMOUNT}/year}}
"""
AMPLE_LIMITS = """\
limits:
  - {name: per-key, key: [api_key], algorithm: token_bucket, rate: 1M/s}
  - {name: per-org, key: [org], algorithm: token_bucket, rate: 1M/s}
  - {name: billed, key: [api_key], when: {plan: billed}, algorithm: quota, quota: 1G/month, durability: reserved}
"""
SLOW_SYNCS = "tests/system/environment/libhang_syncs.so"
REFILL_S = 3600 // SPENT_AMOUNT
KEY, ORG, ID = "k0000000000", "t0000000000", "i0000000000"  # load.c fills these in
SITE_REQUEST = ("GET /v1/items HTTP/1.1\r\nHost: api.example\r\nX-Api-Key: {api_key}\r\nX-Org: {org}\r\n"
                "X-Route: {route}\r\nX-Plan: {plan}\r\n\r\n")
NGINX = """\
daemon off; master_process off; pid nginx.pid;
events {{ worker_connections {connections}; }}
http {{ access_log off; keepalive_requests 1000000000; {temporary} include {recipe}; }}
"""
COMPETE_PERIOD_S = 0.002

Tally = collections.Counter[str]  # struct tally of load.c


@dataclasses.dataclass(frozen=True)
class Group:
    """Requests for some keys of one plan, and their part of a load."""
    plan: str = "team"
    prefix: str = ""
    keys: int = everyday.KEYS
    part: float = 0  # the first group of a load gets the rest


@dataclasses.dataclass
class Result:
    seconds: float
    tallies: list[Tally]  # of each group
    hidden_degraded: int = 0  # decisions that are counted as exact, because nginx does not tell

    def total(self, *names: str) -> int:
        return sum(tally[name] for tally in self.tallies for name in names)

    def sent_per_second(self) -> float:
        return self.total("sent") / self.seconds

    def exact_per_second(self) -> float:
        return max(self.total("exact") - self.hidden_degraded, 0) / self.seconds

    def exact_at_any_time_per_second(self) -> float:
        return self.exact_per_second() + self.total("exact_late") / self.seconds

    def failing_open(self) -> float:
        """The part of the requests that got neither a decision nor a refusal in time, sent or not."""
        answered = self.total("admitted", "denied", "admitted_degraded", "denied_degraded", "refused")
        return 1 - answered / self.total("due")

    def honest_admitted(self) -> float:
        honest = self.tallies[0]
        return (honest["admitted"] + honest["admitted_degraded"]) / honest["due"]

    def spent_admitted(self) -> int:
        return sum(one["admitted"] + one["admitted_degraded"] + one["admitted_late"] for one in self.tallies[1:])


@dataclasses.dataclass
class Generator:
    """bench/load.c for some servers."""
    build: pathlib.Path
    folder: pathlib.Path
    protocol: str
    addresses: list[str]
    has_ids: bool = False

    def request(self, group: Group) -> bytes:
        attributes = {"api_key": group.prefix + KEY, "org": ORG, "route": "/v1/items", "plan": group.plan}
        if self.protocol == "http":
            return SITE_REQUEST.format(**attributes).encode()
        if self.protocol == "resp":
            return everyday.script_call(KEY, ORG)
        params = [peers.attributes([(name.encode(), value.encode()) for name, value in attributes.items()])]
        if self.has_ids:  # as the client libraries send them
            params += [peers.packed(b"id") + peers.packed((secrets.token_hex(8) + ID).encode()),
                       peers.packed(b"id_ttl_ms") + b"\xcd" + (3000).to_bytes(2, "big")]
        return b"\x94\x00\xce\0\0\0\0" + peers.packed(b"check") + bytes([0x91, 0x80 | len(params)]) + b"".join(params)

    def windows(self, rate: int) -> tuple[int, int]:
        """Connections, and their depth. At a fixed rate they hold all that is due within the timeout, so a request
        stays unsent only behind one that is late."""
        is_http = self.protocol == "http"
        if rate == 0:
            return (HTTP_CALLERS, 1) if is_http else (everyday.CONNECTIONS, everyday.DEPTH)
        depth = 1 if is_http else RPC_DEPTH_MAX
        needed = math.ceil(rate * TIMEOUT_MS / 1000 / depth / everyday.CONNECTIONS) * everyday.CONNECTIONS
        return min(needed, CONNECTIONS_MAX), depth

    def start(self, seconds: float, rate: int, groups: Sequence[Group]) -> subprocess.Popen[str]:
        """rate 0: a closed loop."""
        paths = [self.folder / f"request-{i}" for i in range(len(groups))]
        for path, group in zip(paths, groups, strict=True):
            path.write_bytes(self.request(group))
        argv = [self.build / "bench" / "load", ",".join(self.addresses), self.protocol, paths[0], *self.windows(rate),
                groups[0].keys, round(seconds * 1000), rate, TIMEOUT_MS]
        for path, group in zip(paths[1:], groups[1:], strict=True):
            argv += [path, group.keys, round(group.part * 1e6)]
        return subprocess.Popen([*map(str, argv)], stdout=subprocess.PIPE, text=True)

    def run(self, seconds: float, rate: int = 0, groups: Sequence[Group] = (Group(),)) -> Result:
        return result_of(self.start(seconds, rate, groups), seconds)


def result_of(load: subprocess.Popen[str], seconds: float) -> Result:
    output, _ = load.communicate()
    if load.returncode != 0:
        raise RuntimeError(f"the load ended with status {load.returncode}")
    return Result(seconds, [*map(collections.Counter, json.loads(output)["groups"])])


@contextlib.contextmanager
def on_server_core() -> Iterator[None]:
    """For the processes that are started meanwhile."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {int(lab.SERVER_CPU)})
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


def compete(free_part: Any) -> None:
    """Uses every period of its core, but for free_part.value."""
    while True:
        end = time.monotonic() + (1 - free_part.value) * COMPETE_PERIOD_S
        while time.monotonic() < end:
            pass
        time.sleep(free_part.value * COMPETE_PERIOD_S)


class Region:
    """Three nodes on default settings, on the servers' core. They end with the stack."""

    def __init__(self, stack: contextlib.ExitStack, build: pathlib.Path, workers: int = 1,
                 limits: str = LIMITS) -> None:
        self.stack = stack
        self.folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="headroom-flood-")))
        self.servers = stack.enter_context(everyday.cleartext_cluster(build, self.folder, limits, workers=workers))
        self.nodes: list[Any] = self.servers.nodes
        self.relays: dict[str, str] = {}  # by a node's name
        self.rounds = itertools.count()

    def delay(self, chaos: pathlib.Path, delay_ms: int) -> None:
        """Before start. The relays of `headroom-chaos links` know a sender by its host, and run on the load's core."""
        lines = [f"delay {delay_ms}ms"]
        for node in self.nodes:
            node.host = cluster.own_host()
            node.gossip = f"tcp://{node.host}:{node.gossip_port}"
            self.relays[node.name] = f"{node.host}:{node.gossip_port + 2000}"
            lines += [f"region {node.name} {node.host}",
                      f"relay {node.name} {self.relays[node.name]} {node.host}:{node.gossip_port}"]
        self.servers.seeds = [f"tcp://{relay}" for relay in self.relays.values()]
        (self.folder / "links").write_text("\n".join(lines) + "\n")
        links = self.stack.enter_context(subprocess.Popen([chaos, "links", self.folder / "links"]))
        self.stack.callback(links.terminate)

    def slow_syncs(self, tools: pathlib.Path, sync_ms: int) -> None:
        """Before start."""
        for node in self.nodes:
            node.environment = {"LD_PRELOAD": str(tools / SLOW_SYNCS), "SLOW_SYNCS_MS": str(sync_ms)}

    def start(self) -> None:
        for node in self.nodes:
            ports = f'http: "{node.host}:{node.http_port}", api: "{self.api_of(node)}", '
            text = everyday.NODE.format(node=node, seeds=json.dumps(self.servers.seeds)) + everyday.API
            if self.relays:
                text += f'advertise: {{gossip: "tcp://{self.relays[node.name]}"}}\n'
            pathlib.Path(node.file).write_text(text.replace("listen: {", "listen: {" + ports))
        with on_server_core():
            cluster.start_all(self.nodes)
        self.servers.settle()

    @staticmethod
    def api_of(node: Any) -> str:
        return f"{node.host}:{node.http_port + 1}"

    def slow_down(self, part: float) -> Any:
        """Leaves the nodes this part of their core. Under SCHED_IDLE they yield at once to a process that takes the
        rest, in periods so short that they run slower and do not pause. The result's `value` changes the part."""
        for node in self.nodes:
            for thread in os.listdir(f"/proc/{node.process.pid}/task"):
                os.sched_setscheduler(int(thread), os.SCHED_IDLE, os.sched_param(0))
        context = multiprocessing.get_context("fork")
        shared_part = context.RawValue("d", part)
        competitor = context.Process(target=compete, args=(shared_part,), daemon=True)
        with on_server_core():
            competitor.start()
        self.stack.callback(competitor.join)
        self.stack.callback(competitor.kill)
        return shared_part

    def over_rpc(self, tools: pathlib.Path, has_ids: bool = False) -> Generator:
        return Generator(tools, self.folder, "rpc", [f"{node.host}:{node.rpc_port}" for node in self.nodes], has_ids)

    def through_nginx(self, stack: contextlib.ExitStack, tools: pathlib.Path,
                      capacity: float | None = None) -> Generator:
        """The shipped recipe with this region's addresses, and a site that answers 204. It runs on the load's core.
        With a capacity, it has the notes' local limits for that."""
        root = everyday.programs.debian("nginx", ["nginx"])
        folder = pathlib.Path(tempfile.mkdtemp(prefix="nginx-", dir=self.folder))
        port = lab.free_port()
        names = {f"10.0.0.{i + 1}:7403": self.api_of(node) for i, node in enumerate(self.nodes)}
        names |= {"listen 80": f"listen 127.0.0.1:{port} backlog={CONNECTIONS_MAX}",
                  "127.0.0.1:7413": f"127.0.0.1:{lab.free_port()}", "proxy_pass http://10.0.0.9:8080;": "return 204;"}
        if capacity is not None:
            names |= gateway.local_limits(capacity)
        temporary = " ".join(f"{name}_temp_path {name};"
                             for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        recipe = gateway.copy_recipe("nginx.conf", folder, names)
        (folder / "main.conf").write_text(
            NGINX.format(connections=2 * CONNECTIONS_MAX, temporary=temporary, recipe=recipe))
        generator = Generator(tools, self.folder, "http", [f"127.0.0.1:{port}"])
        argv = [root / "usr/sbin/nginx", "-p", folder, "-e", "nginx.log", "-c", "main.conf"]
        nginx = lab.Server("nginx", port, argv, lambda ask: b"RateLimit: " in ask(generator.request(Group())),
                           everyday.programs.environment(root), lab.CLIENT_CPU)
        stack.callback(nginx.stop)
        return generator

    def spend(self) -> list[Group]:
        """New keys that have nothing left, for REFILL_S: a group for each plan."""
        groups = [Group(plan, f"{plan}{next(self.rounds)}-", SPENT_KEYS) for plan in SPENT_PLANS]
        left = [{"api_key": f"{group.prefix}k{key:010}", "plan": group.plan}
                for group in groups for key in range(group.keys)]

        def is_spent(attributes: dict[str, str], answer: Any) -> bool:
            return isinstance(answer, dict) and not answer.get("degraded") and any(
                row["name"] == attributes["plan"] and row["remaining"] == 0 for row in answer["limits"])

        def spend_some() -> bool:
            some = left[:everyday.DEPTH]
            answers = client.ask_all([("check", {"attributes": one, "cost": SPENT_AMOUNT}) for one in some])
            left[:len(some)] = [one for one, answer in zip(some, answers, strict=True) if not is_spent(one, answer)]
            return not left

        with contextlib.closing(self.nodes[0].client()) as client:
            cluster.until("the keys are spent", spend_some)
        return groups

    def degraded(self) -> int:
        return everyday.degraded_at(self.servers.running())


def start_redis(stack: contextlib.ExitStack, build: pathlib.Path) -> Generator:
    """Without a replica or a disk, on the servers' core."""
    with on_server_core():
        redis = everyday.Redis(everyday.PLAIN, build, stack)
    return Generator(build, redis.folder, "resp", [f"127.0.0.1:{redis.primaries[0].port}"])
