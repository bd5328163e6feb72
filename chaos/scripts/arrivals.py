"""Shows that the simulator notices damage to a counter on each way into a node.

    python3 chaos/scripts/arrivals.py HEADROOM-CHAOS [--first SEED|commit|random] [--way NAME]

The program must be built with HEADROOM_DEFECTS. Its defects double, empty or age whatever arrives by one way, or drop
half of a standby's changes. Each is tried with each algorithm alone, on 16 seeds that nobody chose, and half of them
must catch it. Without a defect all of those runs must pass."""
import argparse
import concurrent.futures
import dataclasses
import os
import pathlib
import shlex
import subprocess
import sys
import tempfile

import seeds

SEEDS = 16
DAMAGES = ("doubled", "emptied", "aged")
LIMITS = {
    "token_bucket": "rate: 200/h",
    "gcra": "rate: 200/h",
    "leaky_bucket": "rate: 200/h",
    "fixed_window": "rate: 200/h",
    "sliding_window": "rate: 200 per 4m",  # aged early in a longer window, it would count nearly as much
    "sliding_log": "rate: 200/h",
    "quota": "quota: 200/day",
    "concurrency": "slots: 200, ttl: 10m",
}


@dataclasses.dataclass(frozen=True)
class Way:
    """A run in which counters arrive by this way, and no other one repairs them."""
    name: str
    options: str
    schedule: str
    unused_by: tuple[str, ...] = ()
    damages: tuple[str, ...] = DAMAGES
    keys: int = 100


WAYS = (
    Way("store", "--regions 1 --nodes 1 --lasts 40s", "25s 2s stop eu"),
    Way("copy", "--regions 1 --nodes 3 --lasts 45s", "25s 5s lose-store eu-1"),
    # A counter's next change repairs a dropped one, so most keys here are asked once or twice. Slots are not dropped.
    Way("copy", "--regions 1 --nodes 3 --lasts 45s", "25s 5s lose-store eu-1", ("concurrency",), ("halved",), 1000),
    Way("handover", "--regions 1 --nodes 3 --lasts 45s", "25s 5s stop eu-1"),
    # The ledger forgives what was spent during this outage, so much more is spent before it. Slots do not return.
    Way("returning", "--regions 1 --nodes 5 --lasts 170s", "150s 8s crash eu-1\n150s 8s crash eu-2", ("concurrency",)),
    Way("backup", "--regions 2 --nodes 2 --lasts 60s --clocks right", "25s 1ms restore us"),
)


def status_of(command: list[str]) -> int:
    return subprocess.run(command, capture_output=True, check=False, timeout=seeds.TIMEOUT_S).returncode


def commands_for(chaos: str, folder: pathlib.Path, way: Way, algorithm: str, first: int) -> list[list[str]]:
    limits, schedule = folder / f"{algorithm}.yaml", folder / f"{way.name}.txt"
    limits.write_text(f"limits: [{{name: limit, key: customer, algorithm: {algorithm}, {LIMITS[algorithm]}}}]\n")
    schedule.write_text(way.schedule + "\n")
    return [[chaos, "sim", "--workload", "mixed", "--no-shrink", "--seed", str(seed), "--rps", "30",
             "--keys", str(way.keys), "--limits", str(limits), "--schedule", str(schedule), *way.options.split()]
            for seed in range(first, first + SEEDS)]


def check(pool: concurrent.futures.Executor, way: Way, algorithm: str, commands: list[list[str]]) -> bool:
    failed = [command for command, status in zip(commands, pool.map(status_of, commands), strict=True) if status != 0]
    caught = []
    for damage in way.damages:
        statuses = pool.map(status_of, [[*command, "--defect", f"{way.name}-{damage}"] for command in commands])
        caught.append(list(statuses).count(1))  # a crash has another status, and does not count
    is_missed = 2 * min(caught) < SEEDS
    counts = " ".join(f"{damage:>8} {count:2}" for damage, count in zip(way.damages, caught, strict=True))
    print(f"{way.name:10} {algorithm:15} {counts}{' MISSED' if is_missed else ''}", flush=True)
    for command in failed:
        print(f"failed without a defect: {shlex.join(command)}")
    return not failed and not is_missed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("chaos", help="the path of headroom-chaos")
    parser.add_argument("--first", default="commit", help="the first seed, or commit (default), or random")
    parser.add_argument("--way", action="append", choices=sorted({way.name for way in WAYS}), help="only these ways")
    options = parser.parse_args()
    first = seeds.first_seed(options.first)
    print(f"runs that caught each defect, of {SEEDS} seeds from {first}", flush=True)
    with tempfile.TemporaryDirectory() as folder, concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        results = [check(pool, way, algorithm, commands_for(options.chaos, pathlib.Path(folder), way, algorithm, first))
                   for way in WAYS if options.way is None or way.name in options.way
                   for algorithm in LIMITS if algorithm not in way.unused_by]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
