"""An everyday policy in a region, beside the same three limits in a Redis script: the servers' CPU time for a check.

    python3 bench/everyday.py BUILD [--rounds N] [--seconds S] [--only NAME]...
    python3 bench/everyday.py BUILD [--rounds N] [--seconds S] --scaling [--node-rate N] [--publish]

Prints the tables of docs/reference/benchmarks.md in about twelve minutes, and each turn on standard error. --scaling
prints another table instead, in two minutes: regions of several sizes, with the same load for each node.
The exit status is 1 if a turn failed or had errors. docs/internals/measuring.md has the method. BUILD needs the targets
headroomd, headroom, callers and, without --scaling, load."""
import argparse
import contextlib
import dataclasses
import functools
import hashlib
import importlib
import json
import os
import pathlib
import random
import re
import shutil
import statistics
import struct
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterable, Iterator
from typing import Any

BENCH = pathlib.Path(__file__).resolve().parent
lab, page = map(importlib.import_module, ("lab", "page"))
sys.path.insert(0, str(BENCH.parent / "tests" / "system" / "region"))
cluster = importlib.import_module("cluster")  # the tests', which a type checker would take for bench/cluster.py
sys.path.append(str(BENCH.parent / "tests" / "interop"))
programs = importlib.import_module("programs")

KEYS, ORGS, CONNECTIONS, DEPTH = 100_000, 2_000, 12, 64
SLOW, FAST, SATURATED, PIPELINED = "2,000 a second", "10,000 a second", "to saturation", "pipelined"
RATES = {SLOW: 2_000, FAST: 10_000, SATURATED: 0}
# A subject gets the loads in this order, so each warms up for the next: counters become hot, and the first ids expire.
WARM_UP_S = {SLOW: 4, FAST: 4, SATURATED: 3, PIPELINED: 3}
REDIS_WARM_UP_S = 3
SETTLE_S = 5  # new nodes even out their partitions
NODE_RATE = 1_000  # with --scaling; two cores carry it for nine nodes and their callers
KEPT_UP = 0.95  # of an offered rate
REWARM_S = 1  # between two turns of the same load
MARGIN_S = 0.2  # the last sample is taken before the load ends
LIMITS = """\
limits:
  - {{name: per-key, key: [api_key], algorithm: token_bucket, rate: 600/m{tenant}{scope}}}
  - {{name: per-org, key: [org], algorithm: quota, quota: 1G/month{tenant}{scope}{billed}}}
  - {{name: for-all, algorithm: token_bucket, rate: {for_all}{scope}}}
"""
NODE = """\
node: {{name: {node.name}, region: {node.region}, data: {node.data}, workers: {node.cluster.workers}}}
listen: {{rpc: "{node.host}:{node.rpc_port}", gossip: "{node.gossip}"}}
cluster: {{join: {seeds}, secret_file: {node.cluster.secret_file}}}
regions: {{eu: {{weight: 1}}, us: {{weight: 1}}}}
limits: {node.cluster.limits_file}
"""
API = "api: {attributes: {org: X-Org, route: X-Route, plan: X-Plan}}\n"
AUTH = ("GET /v1/auth HTTP/1.1\r\nHost: headroom\r\nX-Forwarded-For: 198.51.100.7\r\nX-Forwarded-Method: GET\r\n"
        "X-Forwarded-Host: api.example\r\nX-Forwarded-Uri: /v1/items\r\nX-Api-Key: {api_key}\r\nX-Org: {org}\r\n"
        "X-Route: {route}\r\nX-Plan: {plan}\r\n\r\n")
SCRIPT = (BENCH / "everyday.lua").read_bytes()
DIGEST = hashlib.sha1(SCRIPT).hexdigest()
PLAIN, REPLICATED, CLUSTER = "Redis, no replica or disk", "Redis, replica and AOF", "Redis Cluster, three primaries"
SLOTS = {"{b}": (0, 5460), "{c}": (5461, 10922), "{a}": (10923, 16383)}  # of each primary, by a hash tag among them


@dataclasses.dataclass(frozen=True)
class Variant:
    name: str
    nodes: int
    tenant: str = ""
    scope: str = ""
    billed: str = ""
    for_all: str = "10M/s"
    is_single_owner: bool = False
    is_forward_auth: bool = False

    def limits(self) -> str:
        return LIMITS.format(**dataclasses.asdict(self))


SHARDED, LOOSE = ", shard_by: org", ", scope: global, cap: loose"
VARIANTS = (
    Variant("one node", 1),
    Variant("three nodes", 3),
    Variant("three nodes, `keep_previous`", 3, billed=", keep_previous: true"),
    Variant("three nodes, `shard_by`", 3, tenant=SHARDED),
    Variant("three nodes, single owner", 3, is_single_owner=True),
    Variant("forward auth, three nodes", 3, is_forward_auth=True),
    Variant("forward auth, single owner", 3, is_single_owner=True, is_forward_auth=True),
)
SIZES = (*(Variant(str(nodes), nodes) for nodes in (3, 6, 9)),
         *(Variant(f"{nodes}, `shard_by`", nodes, tenant=SHARDED) for nodes in (3, 9)))
ON_REQUEST = (
    Variant("three nodes, loose global limits", 3, scope=LOOSE),
    Variant("three nodes, shared cap exhausted", 3, for_all="10k/s"),
)


@dataclasses.dataclass
class Turn:
    """What one subject did under one load in one round."""
    per_second: float
    cpu_ns_per_second: list[float]  # of each server process
    denied: int = 0
    degraded: int = 0
    errors: int = 0
    p50_ns: int = 0
    p99_ns: int = 0
    holds: float = 0  # two-phase commits for a check

    def cost_us(self) -> float:
        return sum(self.cpu_ns_per_second) / self.per_second / 1000

    def busiest_percent(self) -> float:
        """Of one core."""
        return max(self.cpu_ns_per_second) / 1e7


Results = dict[str, dict[str, list[Turn]]]  # by load and subject


def cpu_ns(pid: int) -> int:
    """Of all threads and children, also those that have ended: Redis forks to rewrite its file."""
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    used = (int(fields[13]) + int(fields[14])) * 10**9 // os.sysconf("SC_CLK_TCK")
    for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        try:
            used += cpu_ns(int(child))
        except OSError:  # it has just ended, and is now in the parent's figure
            return cpu_ns(pid)
    return used + time.clock_gettime_ns(~pid << 3 | 2)  # as clock_getcpuclockid() makes it


def cpu_meter(pids: list[int]) -> Callable[[], list[float]]:
    """The result says how many ns of CPU each process has used in a second, from now until it is called."""
    before, began = {pid: cpu_ns(pid) for pid in pids}, time.monotonic()
    return lambda: [(cpu_ns(pid) - before[pid]) / (time.monotonic() - began) for pid in pids]


def degraded_at(nodes: Iterable[Any]) -> int:
    """By the metrics, since an answer of forward auth does not say it."""
    opener, count = urllib.request.build_opener(urllib.request.ProxyHandler({})), 0
    for node in nodes:
        with opener.open(f"http://{node.host}:{node.http_port}/metrics", timeout=cluster.ANSWER_S_MAX) as metrics:
            count += int(re.findall(rb"\nheadroom_degraded_decisions_total\S* (\d+)", metrics.read())[0])
    return count


@functools.cache
def all_attributes() -> list[dict[str, str]]:
    """Every key twice, in random order. A key has 12 to 40 characters, and belongs to one organisation."""
    dice = random.Random(1)
    keys = [f"{number}-{dice.randbytes(20).hex()}"[:dice.randint(12, 40)] for number in range(KEYS)]
    routes = ("/v1/search", "/v1/items", "/v1/items/{id}", "/v1/export")
    return [{"api_key": keys[number], "org": f"org-{number % ORGS}", "route": dice.choice(routes),
             "plan": ("free", "team", "business")[number % ORGS % 3]}
            for number in dice.sample([*range(KEYS)] * 2, 2 * KEYS)]


def write_requests(path: pathlib.Path) -> None:
    """For `headroom bench`."""
    path.write_text("".join(json.dumps({"attributes": attributes}) + "\n" for attributes in all_attributes()))


def library_request(attributes: dict[str, str]) -> tuple[int, bytes]:
    return 0, "".join(f"{name}\0{value}\0" for name, value in attributes.items()).encode()


def write_calls(path: pathlib.Path, requests: Iterable[tuple[int, bytes]]) -> None:
    """For bench/callers.c. Each request has the number of its server."""
    path.write_bytes(b"".join(struct.pack("<HH", server, len(text)) + text for server, text in requests))


class Callers:
    """bench/callers.c with its requests."""

    def __init__(self, build: pathlib.Path, protocol: str, path: pathlib.Path,
                 requests: Iterable[tuple[int, bytes]]) -> None:
        self.program, self.protocol, self.path = build / "bench" / "callers", protocol, path
        write_calls(path, requests)

    def run(self, addresses: list[str], pids: list[int], rate: int, warm_up_s: int, seconds: int,
            once_warm: Callable[[], None] = lambda: None) -> Turn:
        argv = [self.program, self.protocol, ",".join(addresses), self.path, CONNECTIONS, rate, warm_up_s * 1000,
                seconds * 1000]
        with subprocess.Popen([*map(str, argv)], stdout=subprocess.PIPE) as callers:
            assert callers.stdout is not None
            callers.stdout.readline()
            once_warm()
            meter = cpu_meter(pids)
            line = callers.stdout.readline()
            cpu = meter()
        if callers.returncode != 0:
            raise RuntimeError(f"the callers ended with status {callers.returncode}")
        seen = json.loads(line)
        del seen["admitted"]
        return Turn((seen.pop("answers") - seen["errors"]) * 1e9 / seen.pop("ns"), cpu, **seen)


class Region:
    """Nodes of region eu on default settings. With loose limits they report to one node in us, which is not counted."""

    def __init__(self, variant: Variant, servers: Any, build: pathlib.Path, requests: pathlib.Path) -> None:
        self.name, self.variant, self.build, self.requests = variant.name, variant, build, requests
        self.loads = [*RATES] if variant.is_forward_auth else [*RATES, PIPELINED]
        self.nodes = servers.nodes[:variant.nodes]
        for node in servers.nodes[variant.nodes:]:
            node.region = "us"
        for node in servers.nodes:
            pathlib.Path(node.file).write_text(self.node_file(node))
        cluster.start_all(servers.nodes)
        path = pathlib.Path(servers.folder, "calls")
        if variant.is_forward_auth:
            calls = ((i % variant.nodes, AUTH.format(**one).encode()) for i, one in enumerate(all_attributes()))
            self.callers = Callers(build, "http", path, calls)
        else:
            self.callers = Callers(build, "library", path, map(library_request, all_attributes()))
        if variant.is_single_owner:
            self.owners()
        else:
            servers.settle(self.nodes)

    def node_file(self, node: Any) -> str:
        text = NODE.format(node=node, seeds=json.dumps(node.cluster.seeds))
        if self.variant.is_single_owner:
            text = text.replace("cluster: {", "cluster: {layout: single-owner, ")
        if self.variant.is_forward_auth:
            ports = f'http: "{node.host}:{node.http_port}", api: "{self.address(node)}", '
            text = text.replace("listen: {", "listen: {" + ports) + API
        return text

    def address(self, node: Any) -> str:
        return f"{node.host}:{node.http_port + 1 if self.variant.is_forward_auth else node.rpc_port}"

    def owners(self) -> Any:
        """The nodes that a gateway would ask."""
        if not self.variant.is_single_owner:
            return self.nodes
        return cluster.until("one node owns all partitions", lambda: [
            node for node in self.nodes if node.ask("status")["cluster"]["partitions_held"] == cluster.PARTITIONS])

    def pids(self) -> list[int]:
        return [node.process.pid for node in self.nodes]

    def decided(self, limit: str = "for-all") -> int:
        rows = [row for node in self.nodes for row in node.ask("status")["by_limit"] if row["name"] == limit]
        return sum(row["admitted"] + row["denied"] for row in rows)

    def take_turn(self, load: str, seconds: int) -> Turn:
        if load == PIPELINED:
            return self.run(seconds)
        is_http = self.variant.is_forward_auth
        degraded = degraded_at(self.nodes) if is_http else 0
        addresses = [*map(self.address, self.owners() if is_http else self.nodes)]
        turn = self.callers.run(addresses, self.pids(), RATES[load], WARM_UP_S[load], seconds)
        if not all(map(self.decided, ("per-key", "per-org", "for-all"))):
            raise RuntimeError("a limit does not apply to the requests")
        return dataclasses.replace(turn, degraded=degraded_at(self.nodes) - degraded) if is_http else turn

    def holds_and_checks(self) -> tuple[int, int]:
        statuses = [node.ask("status") for node in self.nodes]
        rows = [row for status in statuses for row in status["by_limit"] if row["name"] == "for-all"]
        return (sum(status["cluster"]["requests_led"] for status in statuses),
                sum(row["admitted"] + row["denied"] for row in rows))

    def take_scaling_turn(self, node_rate: int, warm_up_s: int, seconds: int) -> Turn:
        counts = []
        turn = self.callers.run([*map(self.address, self.nodes)], self.pids(), node_rate * len(self.nodes), warm_up_s,
                                seconds, lambda: counts.append(self.holds_and_checks()))
        holds, checks = (now - before for now, before in zip(self.holds_and_checks(), counts[0]))
        return dataclasses.replace(turn, holds=holds / checks)

    def run(self, seconds: int) -> Turn:
        """Pipelined."""
        owners = self.owners()
        argv = [self.build / "headroom", "bench", "--json", "--node", self.address(owners[0]), "--file", self.requests,
                "--connections", CONNECTIONS, "--pipeline", DEPTH, "--seconds", WARM_UP_S[PIPELINED] + seconds,
                *(["--spread"] if len(owners) > 1 else [])]
        idle = self.decided()
        with subprocess.Popen([*map(str, argv)], stdout=subprocess.PIPE) as client:
            cluster.until("the load begins", lambda: self.decided() > idle or client.poll() is not None)
            time.sleep(WARM_UP_S[PIPELINED])
            before, began, meter = self.decided(), time.monotonic(), cpu_meter(self.pids())
            time.sleep(seconds - MARGIN_S)
            per_second, cpu = (self.decided() - before) / (time.monotonic() - began), meter()
            seen = json.loads(client.communicate()[0])
        return Turn(per_second, cpu, seen["denied"], seen["degraded"], seen["errors"])


def cleartext_cluster(*arguments: Any, **options: Any) -> Any:
    """For nodes with the file NODE. The published figures are without TLS and tokens, as are those of Redis."""
    return cluster.Cluster(*arguments, omit=cluster.ALL_SECURITY, **options)


@contextlib.contextmanager
def region_of(variant: Variant, build: pathlib.Path, requests: pathlib.Path) -> Iterator[Region]:
    size = variant.nodes + (variant.scope == LOOSE)
    with tempfile.TemporaryDirectory() as folder, cleartext_cluster(build, folder, variant.limits(), size) as servers:
        yield Region(variant, servers, build, requests)


def command(*words: object) -> bytes:
    texts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(texts) + b"".join(b"$%d\r\n%s\r\n" % (len(text), text) for text in texts)


def script_call(key: str, org: str, tag: str = "") -> bytes:
    month_end_ms = int(time.time() + 30 * 86400) * 1000
    return command("EVALSHA", DIGEST, 3, tag + key, tag + org, tag + "all", 100_000, 600, 10**9, month_end_ms, 0.1,
                   10**7)


def redis_program() -> tuple[str, dict[str, str] | None]:
    """The installed redis-server, or else Debian's with the environment that it needs."""
    if program := shutil.which("redis-server"):
        return program, None
    root = programs.debian("redis", ["redis-server", "redis-tools"])
    return str(root / "usr/bin/redis-server"), programs.environment(root)


class Redis:
    """A script's keys must be in one slot. So in the cluster a key is kept with its organisation, and each primary has
    its own bucket for all: a check stays one call, which is to Redis' advantage."""

    def __init__(self, name: str, build: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.name, self.build, self.stack = name, build, stack
        self.folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.loads = [*RATES] if name == CLUSTER else [*RATES, PIPELINED]
        self.pids: list[int] = []
        if name == CLUSTER:
            self.primaries = self.start_cluster()
        else:
            self.primaries = [self.start_replicated() if name == REPLICATED else self.start()]
        tags = [*SLOTS] if name == CLUSTER else [""]
        placed = ((int(one["org"].removeprefix("org-")) % len(tags), one) for one in all_attributes())
        calls = ((i, script_call(one["api_key"], one["org"], tags[i])) for i, one in placed)
        self.callers = Callers(build, "resp", self.folder / "calls", calls)

    def start(self, *options: object) -> Any:
        (program, environment), port = redis_program(), lab.free_port()
        argv = [program, "--bind", "127.0.0.1", "--port", port, "--save", "",
                "--dir", tempfile.mkdtemp(dir=self.folder), *options]
        server = lab.Server(self.name, port, argv,
                            lambda ask: DIGEST.encode() in ask(command("SCRIPT", "LOAD", SCRIPT)), environment,
                            ",".join(map(str, os.sched_getaffinity(0))))
        self.stack.callback(server.stop)
        self.pids.append(server.process.pid)
        return server

    def start_replicated(self) -> Any:
        primary = self.start("--appendonly", "yes", "--repl-diskless-sync-delay", 0)
        self.start("--replicaof", "127.0.0.1", primary.port)
        cluster.until("the replica is online", lambda: b"state=online" in primary.ask(command("INFO", "replication")))
        return primary

    def start_cluster(self) -> list[Any]:
        primaries: list[Any] = []
        for slots in SLOTS.values():
            bus_port = lab.free_port()
            server = self.start("--cluster-enabled", "yes", "--cluster-port", bus_port)
            server.ask(command("CLUSTER", "ADDSLOTSRANGE", *slots))
            for other in primaries:
                other.ask(command("CLUSTER", "MEET", "127.0.0.1", server.port, bus_port))
            primaries.append(server)
        cluster.until("the Redis Cluster is up", lambda: all(
            b"cluster_state:ok" in server.ask(command("CLUSTER", "INFO")) for server in primaries))
        return primaries

    def take_turn(self, load: str, seconds: int) -> Turn:
        if load != PIPELINED:
            addresses = [f"127.0.0.1:{server.port}" for server in self.primaries]
            return self.callers.run(addresses, self.pids, RATES[load], REDIS_WARM_UP_S, seconds)
        meter = cpu_meter(self.pids)
        seen = lab.Load(self.name, self.primaries[0], "resp", script_call("k0000000000", "t0000000000"), KEYS,
                        CONNECTIONS, DEPTH, self.build / "bench" / "load", self.folder, cpus=lab.BOTH).run(seconds)
        return Turn(seen.per_second, meter(), errors=seen.errors)


def cost_us(turns: list[Turn]) -> float:
    """As it is printed, so that the ratios follow from the tables."""
    return round(statistics.median(turn.cost_us() for turn in turns), 1)


def load_table(load: str, subjects: dict[str, list[Turn]]) -> str:
    quantiles = () if load == PIPELINED else ("p50", "p99")
    rows, remarks = [], []
    for name, turns in subjects.items():
        rate = statistics.median(turn.per_second for turn in turns)
        rows.append((name, lab.spread([turn.cost_us() for turn in turns], ".1f"),
                     f"{cost_us(turns) / cost_us(subjects[PLAIN]):.2f}" if PLAIN in subjects else "", f"{rate:,.0f}",
                     *(f"{statistics.median(getattr(turn, f'{q}_ns') for turn in turns) / 1e6:.2f}"
                       for q in quantiles)))
        counts = {what: sum(getattr(turn, what) for turn in turns) for what in ("denied", "degraded", "errors")}
        remarks += [f"{count:,} {what} ({name})" for what, count in counts.items() if count > 0]
    heads = (load, "CPU, µs (range)", "÷ plain Redis", "checks/s", *(f"{q}, ms" for q in quantiles))
    return str(lab.table(heads, rows)) + (f"\nAmong the answers were {'; '.join(remarks)}.\n" if remarks else "")


def scaling_table(sizes: dict[str, list[Turn]]) -> str:
    rows = [(name, f"{statistics.median(turn.per_second for turn in turns):,.0f}",
             lab.spread([turn.cost_us() for turn in turns], ".1f"),
             lab.spread([turn.busiest_percent() for turn in turns], ".1f"),
             f"{statistics.median(turn.holds for turn in turns):.2f}", f"{sum(turn.degraded for turn in turns):,}")
            for name, turns in sizes.items()]
    heads = ("nodes", "checks/s", "CPU, µs (range)", "busiest node, % of a core (range)", "holds a check", "degraded")
    return str(lab.table(heads, rows))


def take_turns(subjects: list[Redis | Region], seconds: int, results: Results) -> bool:
    """One round. A turn that fails is left out, and the others go on. False: one has failed, or had errors."""
    is_clean = True
    for subject in subjects:
        for load in subject.loads:
            try:
                turn = subject.take_turn(load, seconds)
                lab.note(f"{subject.name}, {load}: {turn.cost_us():.1f} µs, {turn.per_second:,.0f} checks/s, "
                         f"{turn.degraded} degraded, {turn.errors} errors")
                results[load].setdefault(subject.name, []).append(turn)
                is_clean &= turn.errors == 0
            except (OSError, RuntimeError, ValueError, AssertionError, ZeroDivisionError, cluster.rpc.Refused) as error:
                print(f"FAILED: {subject.name}, {load}: {error!r}", flush=True)
                is_clean = False
    return is_clean


def measure(options: argparse.Namespace, requests: pathlib.Path, stack: contextlib.ExitStack) -> bool:
    machine = lab.machine()
    write_requests(requests)
    names = options.only or [PLAIN, REPLICATED, CLUSTER, *(variant.name for variant in VARIANTS)]
    regions = [stack.enter_context(region_of(variant, options.build, requests))
               for variant in VARIANTS + ON_REQUEST if variant.name in names]
    redises = [Redis(name, options.build, stack) for name in (PLAIN, REPLICATED, CLUSTER) if name in names]
    os.sync()  # or the request files would be written during a turn
    time.sleep(SETTLE_S)
    results: Results = {load: {} for load in (*RATES, PIPELINED)}
    rounds = [take_turns([*redises, *regions], options.seconds, results) for _ in range(options.rounds)]
    print(f"{machine}\n", *(load_table(load, subjects) for load, subjects in results.items()), sep="\n", flush=True)
    return all(rounds)


def measure_scaling(options: argparse.Namespace, requests: pathlib.Path, _: contextlib.ExitStack) -> bool:
    """One region at a time, since even idle nodes would take a part of the two cores."""
    machine = lab.machine()
    sizes: dict[str, list[Turn]] = {}
    for variant in SIZES:
        with region_of(variant, options.build, requests) as region:
            os.sync()
            region.nodes[0].cluster.await_rest()
            warm_ups = [WARM_UP_S[FAST]] + [REWARM_S] * (options.rounds - 1)
            turns = [region.take_scaling_turn(options.node_rate, warm_up_s, options.seconds) for warm_up_s in warm_ups]
            lab.note(f"nodes: {variant.name}: {cost_us(turns)} µs, {sum(turn.errors for turn in turns)} errors")
            sizes[variant.name] = turns
    print(f"{machine}\n", scaling_table(sizes), sep="\n", flush=True)
    is_clean = not any(turn.errors for turns in sizes.values() for turn in turns)
    for variant in SIZES:
        rate = statistics.median(turn.per_second for turn in sizes[variant.name])
        if rate < KEPT_UP * options.node_rate * variant.nodes:
            print(f"FAILED: {variant.name}: the machine did not carry the load", flush=True)
            is_clean = False
    if is_clean and options.publish:
        page.publish("### How a region scales", scaling_table(sizes))
    return is_clean


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=2)
    parser.add_argument("--only", action="append",
                        choices=[PLAIN, REPLICATED, CLUSTER, *(variant.name for variant in VARIANTS + ON_REQUEST)])
    parser.add_argument("--scaling", action="store_true")
    parser.add_argument("--node-rate", type=int, default=NODE_RATE, help="checks a second for each node in --scaling")
    parser.add_argument("--publish", action="store_true", help="write the table of --scaling into the manual")
    options = parser.parse_args()
    if options.publish and not (options.scaling and options.node_rate == NODE_RATE):
        parser.error("--publish needs --scaling at the default rate")
    for program in ("headroomd", "headroom", "bench/callers", *([] if options.scaling else ["bench/load"])):
        if not (options.build / program).exists():
            parser.error(f"{options.build / program} is not built")
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        run = measure_scaling if options.scaling else measure
        is_clean = run(options, pathlib.Path(folder, "requests.jsonl"), stack)
    sys.exit(0 if is_clean else "a turn failed, or had errors")


if __name__ == "__main__":
    main()
