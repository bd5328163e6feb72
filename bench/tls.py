"""What TLS and tokens cost three regions of three nodes, 40 ms apart: CPU time and latency, beside cleartext.

    python3 bench/tls.py BUILD [--seconds S] [--smoke]

Each cluster runs alone. It is measured as soon as its nodes know each other, and again once they have stopped opening
connections. All regions get the same load. The latency is that of the last region to get it, so the handshakes of the
load generators are over by then. The exit status is 1 if a check failed, or if the machine could not carry the load.
BUILD needs the targets headroomd, headroom and headroom-chaos."""
import argparse
import contextlib
import dataclasses
import importlib
import json
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import yaml

import everyday
import lab

sys.path.append(str(everyday.BENCH.parent / "tests" / "system" / "caps"))
far = importlib.import_module("far")

LIMITS = """\
limits:
  - {name: per-key, key: [api_key], algorithm: token_bucket, rate: 600/m}
  - {name: per-org, key: [org], algorithm: quota, quota: 1G/month, scope: global, cap: loose}
"""
RATE, SMOKE_RATE = 1_000, 50  # checks a second in each region
CARRIED_PART_MIN = 0.98
CLEARTEXT, TLS = "cleartext", "TLS"
OMITTED = {CLEARTEXT: far.cluster.ALL_SECURITY, TLS: ()}
NEW, SETTLED = "just started", "settled"
MARGIN_S = 1  # for a load to begin
QUIET_S, SETTLE_S_MAX = 3, 15
ESTABLISHED = "01"


@dataclasses.dataclass
class Turn:
    cpu_us: float  # of all nodes, for a check
    wake_ups: float  # likewise
    p50_ms: float
    p99_ms: float
    p99_9_ms: float
    connections: int  # that gossip has opened meanwhile; with TLS, each is a handshake
    degraded: int
    errors: int
    is_saturated: bool  # then the figures say more about the machine than about TLS


def gossip_connections(world: Any) -> set[tuple[str, str]]:
    """The addresses of those that the nodes have accepted, as the kernel prints them."""
    files = (pathlib.Path(world.folder, f"{node.name}.yaml") for node in world.all)
    ports = tuple(f":{int(yaml.safe_load(file.read_text())['listen']['gossip'].rpartition(':')[2]):04X}"
                  for file in files)
    rows = map(str.split, pathlib.Path("/proc/net/tcp").read_text().splitlines())
    return {(row[1], row[2]) for row in rows if row[1].endswith(ports) and row[3] == ESTABLISHED}


def wake_ups(pids: list[int]) -> int:
    threads = (path for pid in pids for path in pathlib.Path(f"/proc/{pid}/task").glob("*/status"))
    return sum(int(path.read_text().split("\nvoluntary_ctxt_switches:")[1].split()[0]) for path in threads)


def start_load(world: Any, region: str, requests: pathlib.Path, rate: int, seconds: int) -> subprocess.Popen[bytes]:
    argv = [pathlib.Path(world.build, "headroom"), "bench", "--json", *world.nodes(region)[0].options(), "--spread",
            "--file", requests, "--connections", everyday.CONNECTIONS, "--rate", rate, "--seconds", seconds]
    return subprocess.Popen([*map(str, argv)], stdout=subprocess.PIPE)


def take_turn(world: Any, requests: list[pathlib.Path], rate: int, seconds: int) -> Turn:
    pids, connections = [node.process.pid for node in world.all], gossip_connections(world)
    *others, timed = zip(world.names, requests, strict=True)
    with contextlib.ExitStack() as stack:
        loads = [stack.enter_context(start_load(world, *other, rate, seconds + 2 * MARGIN_S)) for other in others]
        time.sleep(MARGIN_S)
        loads.append(stack.enter_context(start_load(world, *timed, rate, seconds)))
        time.sleep(MARGIN_S)
        woken, began, meter = wake_ups(pids), time.monotonic(), everyday.cpu_meter(pids)
        time.sleep(seconds - MARGIN_S)
        cpu_ns, woken_a_second = sum(meter()), (wake_ups(pids) - woken) / (time.monotonic() - began)
        seen = [json.loads(load.communicate()[0]) for load in loads]
    checks = sum(one["requests_per_second"] for one in seen)
    degraded, errors = (sum(one[what] for one in seen) for what in ("degraded", "errors"))
    p50, p99, p99_9 = (seen[-1]["latency_us"][quantile] / 1000 for quantile in ("p50", "p99", "p99_9"))
    return Turn(cpu_ns / checks / 1000, woken_a_second / checks, p50, p99, p99_9,
                len(gossip_connections(world) - connections), degraded, errors,
                checks < CARRIED_PART_MIN * rate * len(seen))


def await_connections(world: Any) -> None:
    """Until none has been opened for QUIET_S. Any that come later show in the table."""
    end, before = time.monotonic() + SETTLE_S_MAX, None
    while (connections := gossip_connections(world)) != before and time.monotonic() < end:
        before = connections
        time.sleep(QUIET_S)


@contextlib.contextmanager
def world_of(build: pathlib.Path, kind: str, size: int) -> Iterator[Any]:
    with (tempfile.TemporaryDirectory() as folder,
          far.World(build, folder, LIMITS, size=size, delay="40ms", omit=OMITTED[kind]) as world):
        yield world


def write_requests(folder: str, count: int) -> list[pathlib.Path]:
    """A file for each region. Their keys differ, and their organisations are the same."""
    paths = [pathlib.Path(folder, f"requests-{region}.jsonl") for region in range(3)]
    for region, path in enumerate(paths):
        checks = everyday.all_attributes()[region::len(paths)][:count]
        path.write_text("".join(json.dumps({"attributes": attributes}) + "\n" for attributes in checks))
    return paths


def table(turns: dict[tuple[str, str], Turn]) -> str:
    figures = ("cpu_us", "wake_ups", "p50_ms", "p99_ms", "p99_9_ms")
    rows = []
    for age in (NEW, SETTLED):
        for kind in OMITTED:
            turn = turns[age, kind]
            rows.append((f"{age}, {kind}", *(f"{getattr(turn, figure):.2f}" for figure in figures), turn.connections,
                         turn.degraded))
        ratios = (getattr(turns[age, TLS], figure) / getattr(turns[age, CLEARTEXT], figure) for figure in figures)
        rows.append((f"{age}, TLS ÷ cleartext", *(f"{ratio:.2f}" for ratio in ratios), "", ""))
    heads = ("", "CPU, µs a check", "wake-ups a check", "p50, ms", "p99, ms", "p99.9, ms", "new gossip connections",
             "degraded")
    return str(lab.table(heads, rows))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--seconds", type=int, default=10, help="of each turn")
    parser.add_argument("--smoke", action="store_true", help="only see that it runs: few nodes, and no real load")
    options = parser.parse_args()
    for program in ("headroomd", "headroom", "headroom-chaos"):
        if not (options.build / program).exists():
            parser.error(f"{options.build / program} is not built")
    if options.seconds <= MARGIN_S:
        parser.error(f"--seconds must be above {MARGIN_S}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # the servers are stopped on the way out
    size, rate, seconds = (1, SMOKE_RATE, 2) if options.smoke else (3, RATE, options.seconds)

    machine, turns = lab.machine(), {}
    with tempfile.TemporaryDirectory() as folder:
        requests = write_requests(folder, rate * (seconds + 2 * MARGIN_S))
        for kind in OMITTED:
            with world_of(options.build, kind, size) as world:
                turns[NEW, kind] = take_turn(world, requests, rate, seconds)
                if not options.smoke:
                    await_connections(world)
                turns[SETTLED, kind] = take_turn(world, requests, rate, seconds)
    print(f"{machine}\n\n{table(turns)}")
    if any(turn.errors for turn in turns.values()):
        sys.exit("a check failed")
    if not options.smoke and any(turn.is_saturated for turn in turns.values()):
        sys.exit("the machine could not carry the load, so these figures do not count")


if __name__ == "__main__":
    main()
