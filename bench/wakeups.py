"""What a region with little to do costs, beside another build: wake-ups, messages and two-phase commits.

    python3 bench/wakeups.py BUILD --beside OTHER [--seconds S]

Prints the table of docs/reference/benchmarks.md in about three minutes. docs/internals/measuring.md has the method.
The exit status is 1 if a ratio is above its bound, which is set for 0.4.0 as OTHER. BUILD needs the targets headroomd
and callers, OTHER only headroomd."""
import argparse
import concurrent.futures
import importlib
import pathlib
import random
import re
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import Any

import everyday
import lab

regions = importlib.import_module("regions")  # the tests', whose folder everyday has put on the path

RATE = 200  # checks a second in a region
SETTLE_S, WARM_UP_S = 8, 4
LIMITS = """\
limits:
  - {{name: per-key, key: [api_key], algorithm: token_bucket, rate: 600/m{0}}}
  - {{name: per-org, key: [org], algorithm: quota, quota: 1G/month{0}}}
"""
IDLE = "wake-ups a second of three idle nodes"
IDLE_LOOSE = "the same, in one of three regions with a loose cap"
MESSAGES = f"that region's gossip messages for each check, at {RATE} a second"
COMMITS = f"two-phase commits for each check with `shard_by`, at {RATE} a second"
RATIOS_MAX = {IDLE: 0.4, IDLE_LOOSE: 0.7, MESSAGES: 0.7, COMMITS: 0.1}


def wake_ups(nodes: Sequence[Any]) -> int:
    """How often their threads have gone to sleep so far."""
    tasks = [task for node in nodes for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir()]
    return sum(int(re.findall(r"\nvoluntary_ctxt_switches:\s+(\d+)", (task / "status").read_text())[0])
               for task in tasks)


def total(nodes: Sequence[Any], name: str) -> int:
    return sum(node.ask("status")["cluster"][name] for node in nodes)


def per_second(count: Callable[[], int], seconds: float) -> float:
    before, began = count(), time.monotonic()
    time.sleep(seconds)
    return (count() - before) / (time.monotonic() - began)


def ask(nodes: Sequence[Any], seconds: float) -> None:
    """Checks of the everyday customers at a fixed rate, to each node in turn."""
    dice, began = random.Random(nodes[0].region), time.monotonic()
    for number in range(round(RATE * seconds)):
        time.sleep(max(0, began + number / RATE - time.monotonic()))
        answer = nodes[number % len(nodes)].ask("check", attributes=dice.choice(everyday.all_attributes()))
        if not answer["allowed"]:
            raise RuntimeError(f"a check was denied: {answer}")


def measure_one_region(options: argparse.Namespace, build: pathlib.Path, folder: str) -> dict[str, float]:
    with everyday.cluster.Cluster(build, folder, LIMITS.format("")) as region:
        region.start()
        time.sleep(options.settle_s)
        return {IDLE: per_second(lambda: wake_ups(region.nodes), options.seconds)}


def measure_three_regions(options: argparse.Namespace, build: pathlib.Path, folder: str) -> dict[str, float]:
    with regions.World(build, folder, LIMITS.format(everyday.LOOSE), size=3) as world:
        world.start()
        time.sleep(options.settle_s)
        nodes = world.nodes("eu")
        idle = per_second(lambda: wake_ups(nodes), options.seconds)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            loads = [pool.submit(ask, world.nodes(name), options.warm_up_s + options.seconds) for name in world.names]
            time.sleep(options.warm_up_s)
            messages = per_second(lambda: total(nodes, "gossip_sent"), options.seconds)
            for load in loads:
                load.result()
        return {IDLE_LOOSE: idle, MESSAGES: messages / RATE}


def measure_commits(options: argparse.Namespace, build: pathlib.Path, folder: str) -> dict[str, float]:
    variant = everyday.Variant("", 3, tenant=everyday.SHARDED)
    with everyday.cleartext_cluster(build, folder, variant.limits(), variant.nodes) as servers:
        region = everyday.Region(variant, servers, options.build, pathlib.Path(folder, "unused"))
        time.sleep(options.settle_s)
        addresses = [*map(region.address, region.nodes)]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            load = pool.submit(region.callers.run, addresses, region.pids(), RATE, options.warm_up_s,
                               options.seconds + 1)
            time.sleep(options.warm_up_s)
            commits = per_second(lambda: total(region.nodes, "requests_led"), options.seconds)
            return {COMMITS: commits / load.result().per_second}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--beside", type=pathlib.Path, required=True, help="the folder of another headroomd")
    parser.add_argument("--seconds", type=int, default=8, help="of each count")
    parser.add_argument("--smoke", action="store_true", help="only see that it runs, with no verdict")
    options = parser.parse_args()
    options.settle_s, options.warm_up_s = (0, 1) if options.smoke else (SETTLE_S, WARM_UP_S)
    options.seconds = 1 if options.smoke else options.seconds
    everyday.all_attributes()  # made now, and not during a count
    print(f"{lab.machine()}\n", flush=True)
    ours: dict[str, float] = {}
    other: dict[str, float] = {}
    for measure in measure_one_region, measure_three_regions, measure_commits:
        for build, counts in (options.build, ours), (options.beside, other):
            with tempfile.TemporaryDirectory() as folder:
                found = measure(options, build, folder)
            lab.note(f"{build}: {found}")
            counts.update(found)
    rows = [(name, f"{ours[name]:,.2f}", f"{other[name]:,.2f}",
             f"{ours[name] / other[name]:.2f}" if other[name] > 0 else "") for name in RATIOS_MAX]
    print(lab.table(("", "this build", "the other", "ratio"), rows))
    missed = [name for name, ratio in RATIOS_MAX.items() if ours[name] > ratio * other[name]]
    sys.exit("\n  ".join(["missed:", *missed]) if missed and not options.smoke else 0)


if __name__ == "__main__":
    main()
