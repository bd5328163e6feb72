"""Whether a reload of a loose limit with a million counters holds up the checks of another limit. Three regions of
three real nodes are filled. Then a reload raises the limit, while one region gets 200 checks a second.

    python3 bench/loose_reload.py BUILD [--beside OTHER_BUILD] [--limit quota|bucket] [--keys N] [--smoke]

The exit status is 1 if BUILD is worse than OTHER_BUILD: more checks are degraded or fail, or its slowest check or its
99th percentile is both slower and above 20 ms. BUILD needs the targets headroomd, headroom and load; OTHER_BUILD, such
as a release's, only headroomd. The nodes use cleartext, and have the default deadlines and durability."""
import argparse
import dataclasses
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
from typing import Any

import lab
import peers

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tests", "system", "caps"))
import far  # noqa: E402  its folder is known only now

KEYS, SMOKE_KEYS = 1_000_000, 2_000
RATE = 200  # checks a second
PROBE_KEYS = 2_000
RELOAD_S, SMOKE_S = 12, 1  # the first is longer than a pass of the sweep, which converts the counters
REST_S = 3
FILL_S_MAX = 180
HARMLESS_MS = 20
AMOUNT, RAISED = 100, 200
# A counter that was asked once stays alive. Only the bucket's stored state depends on its numbers.
RULES = {"quota": "quota: {amount}/month", "bucket": "algorithm: token_bucket, rate: {amount}/30d, burst: {amount}"}
LIMITS = """\
limits:
  - {{name: customer, key: [api_key], {rule}, scope: global, cap: loose}}
  - {{name: other, key: [other], rate: 1M/s}}
"""


@dataclasses.dataclass
class Seen:
    """What the checks of the other limit saw. cpu_s: the processor time of all nodes meanwhile."""
    checks: int
    spoiled: int  # degraded, failed or not sent; and denied, since the limit is never reached
    p99_ms: float
    slowest_ms: float
    cpu_s: float

    def is_worse_than(self, other: Seen) -> bool:
        return (self.spoiled > other.spoiled or self.p99_ms > max(other.p99_ms, HARMLESS_MS) or
                self.slowest_ms > max(other.slowest_ms, HARMLESS_MS))


def limits(kind: str, amount: int) -> str:
    return LIMITS.format(rule=RULES[kind].format(amount=amount))


def all_nodes(world: Any) -> list[Any]:
    return [node for name in world.names for node in world.nodes(name)]


def cpu_s(world: Any) -> float:
    return sum(int(path.read_text().split()[0]) for node in all_nodes(world)
               for path in pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/schedstat")) / 1e9


def fill(world: Any, build: pathlib.Path, folder: pathlib.Path, keys: int) -> None:
    """Asks for new keys until the regions have so many, each at an owner and at a standby. The load is an overload, so
    some keys are refused."""
    def total(region: str, what: str) -> int:
        return sum(node.ask("status").get("loose", {}).get(what, 0) for node in world.nodes(region))

    (folder / "request").write_bytes(peers.check())
    servers = ",".join(node.address for node in world.nodes("eu"))
    argv = [build / "bench" / "load", servers, "rpc", folder / "request", 12, 128, 2 * keys, 0, 0]
    with subprocess.Popen(list(map(str, argv)), stdout=subprocess.DEVNULL) as load:
        try:
            far.cluster.until("eu has the counters", lambda: total("eu", "counters") >= 2 * keys, FILL_S_MAX)
        finally:
            load.kill()
    far.cluster.until("all regions have the counters", lambda: all(
        total(region, "counters") >= 2 * keys * 0.99 and total(region, "backlog") == 0 for region in world.names))


def probe(world: Any, build: pathlib.Path, seconds: int, new_limits: str | None = None) -> Seen:
    argv = [build / "headroom", "bench", "--json", "--node", world.nodes("eu")[0].address, "--spread", "--attribute",
            "other", "--keys", PROBE_KEYS, "--rate", RATE, "--seconds", seconds, "--connections", 6, "--pipeline", 64]
    before = cpu_s(world)
    with subprocess.Popen(list(map(str, argv)), stdout=subprocess.PIPE, text=True) as process:
        if new_limits is not None:
            time.sleep(0.3)  # the checks have begun by then
            world.regions[world.names[0]].set_limits(new_limits)
            for node in all_nodes(world):
                node.process.send_signal(signal.SIGHUP)
        output = process.communicate()[0]
    if process.returncode != 0:
        raise RuntimeError(f"headroom bench ended with status {process.returncode}")
    seen = json.loads(output)
    spoiled, us = sum(seen[what] for what in ("degraded", "errors", "unsent", "denied")), seen["latency_us"]
    return Seen(seen["requests"] + seen["unsent"], spoiled, us["p99"] / 1000, us["max"] / 1000, cpu_s(world) - before)


def expect_raised(world: Any) -> None:
    """Every node answers with the new amount, and with the unit that was spent before."""
    for node in all_nodes(world):
        answer = node.ask("check", attributes={"api_key": peers.KEY.decode()}, peek=True, cost=0, detail=True)
        if answer["limits"][0]["remaining"] != RAISED - 1:
            raise RuntimeError(f"after the reload, {node.name} of {node.region} answers {answer}")


def measure(options: argparse.Namespace, nodes: pathlib.Path) -> dict[str, Seen]:
    keys = SMOKE_KEYS if options.smoke else options.keys
    with (tempfile.TemporaryDirectory() as folder,
          far.regions.World(nodes, folder, limits(options.limit, AMOUNT), size=3, counters=max(keys, 20_000),
                            doors=["rpc"], omit=far.cluster.ALL_SECURITY) as world):
        world.start().regions["eu"].await_rest()
        fill(world, options.build, pathlib.Path(folder), keys)
        time.sleep(0 if options.smoke else REST_S)  # the stores catch up
        seen = {"at rest": probe(world, options.build, SMOKE_S if options.smoke else REST_S),
                "reload": probe(world, options.build, SMOKE_S if options.smoke else RELOAD_S,
                                limits(options.limit, RAISED))}
        expect_raised(world)
    return seen


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--beside", type=pathlib.Path, metavar="OTHER_BUILD", help="measure its headroomd too")
    parser.add_argument("--limit", choices=RULES, default="quota", help="the loose limit (default: quota)")
    parser.add_argument("--keys", type=int, default=KEYS, help="counters of that limit (default: a million)")
    parser.add_argument("--smoke", action="store_true", help="only see that it runs: few counters, and no verdict")
    options = parser.parse_args()
    builds = [options.build] + ([options.beside] if options.beside else [])
    for program in options.build / "headroom", options.build / "bench/load", *(one / "headroomd" for one in builds):
        if not program.exists():
            parser.error(f"{program} is not built")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # the nodes are stopped on the way out

    print(f"{lab.machine()}\n")
    print(lab.table(("build", "event", "checks", "degraded or failed", "p99 ms", "slowest ms", "CPU of all nodes, s"),
                    []), end="", flush=True)
    results = []
    for build in builds:
        results.append(measure(options, build))
        for event, seen in results[-1].items():
            print(f"| {build} | {event} | {seen.checks:,} | {seen.spoiled} | {seen.p99_ms:.1f} | "
                  f"{seen.slowest_ms:.1f} | {seen.cpu_s:.1f} |", flush=True)
    is_worse = any(results[0]["reload"].is_worse_than(other["reload"]) for other in results[1:])
    sys.exit(1 if is_worse and not options.smoke else 0)


if __name__ == "__main__":
    main()
