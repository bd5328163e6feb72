"""What a loose cap costs beside a regional limit, on three regions of one real node, 40 ms apart: CPU time of a check,
resident memory of a counter, bytes of a report, and reports while idle.

    python3 loose.py BUILD [--turns N] [--seconds N]"""
import argparse
import json
import os
import pathlib
import statistics
import sys
import tempfile
import time
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tests", "system", "caps"))
import far  # noqa: E402  its folder is known only now

RULES = {"bucket": "token_bucket, rate: 1000/d, burst: 1000000", "quota": "quota, quota: 1000000/month"}
SCOPES = {"region": "scope: region", "loose": "scope: global, cap: loose"}
LIMITS = "limits:\n" + "".join(f"  - {{name: {rule}-{kind}, key: [{rule}-{kind}], algorithm: {text}, {scope}}}\n"
                               for rule, text in RULES.items() for kind, scope in SCOPES.items())
REPORTED_S = 5.2  # by then everything has been reported
KEYS = 100_000
OMIT = far.cluster.ALL_SECURITY  # the published figures are for cleartext


def cpu_ns(node: Any) -> int:
    return sum(int(path.read_text().split()[0])
               for path in pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/schedstat"))


def anonymous_bytes(node: Any) -> int:
    return 1024 * int(pathlib.Path(f"/proc/{node.process.pid}/status").read_text().split("RssAnon:")[1].split()[0])


def load(world: Any, **options: object) -> int:
    """Loads the first node, and waits for its reports. Returns the number of checks."""
    node = world.all[0]
    flags = [word for name, value in options.items() for word in (f"--{name}", str(value))]
    answer = json.loads(world.headroom("bench", "--json", "--node", f"{node.host}:{node.rpc_port}", *flags))
    time.sleep(REPORTED_S)
    return int(answer["requests"])


def cost(world: Any, **options: object) -> list[float]:
    """CPU nanoseconds a check: of the node that decides, and of all three."""
    before = [cpu_ns(node) for node in world.all]
    checks = load(world, keys=KEYS, **options)
    used = [cpu_ns(node) - then for node, then in zip(world.all, before, strict=True)]
    return [used[0] / checks, sum(used) / checks]


def measure_cpu(world: Any, turns: int, seconds: int) -> None:
    for rule, pipeline in (("bucket", 1), ("bucket", 64), ("quota", 64)):
        pairs = [[cost(world, attribute=f"{rule}-{kind}", pipeline=pipeline, seconds=seconds) for kind in SCOPES]
                 for _ in range(turns)]
        here, everywhere = (statistics.median(loose[i] / region[i] for region, loose in pairs) for i in range(2))
        print(f"{rule}, pipeline {pipeline}: loose / regional CPU {here:.2f} at the deciding node, {everywhere:.2f} "
              f"in all regions (regional: {statistics.median(pair[0][0] for pair in pairs):.0f} ns)", flush=True)


def measure_size(world: Any) -> None:
    """At a node that only imports, with its table nearly full."""
    sender, receiver = world.all[:2]
    before = anonymous_bytes(receiver)
    keys = receiver.ask("status")["counters_max"] * 44 // 100
    for rule in RULES:
        start = sender.ask("status")["loose"]
        load(world, attribute=f"{rule}-loose", pipeline=64, keys=keys, requests=5 * keys)
        end = sender.ask("status")["loose"]
        size, reports = (end[key] - start[key] for key in ("bytes_sent", "reports_sent"))
        print(f"{rule}: {size / reports:.1f} bytes a report")
    counters = receiver.ask("status")["counters"]
    print(f"{(anonymous_bytes(receiver) - before) / counters:.0f} resident bytes a counter, with {counters} counters")
    time.sleep(REPORTED_S)
    sent = sum(node.ask("status")["loose"]["reports_sent"] for node in world.all)
    time.sleep(REPORTED_S)
    print(f"{sum(node.ask('status')['loose']['reports_sent'] for node in world.all) - sent} reports while idle")


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("build")
    parser.add_argument("--turns", type=int, default=3, help="0: sizes only")
    parser.add_argument("--seconds", type=int, default=5)
    options = parser.parse_args()
    with (tempfile.TemporaryDirectory() as folder,
          far.World(options.build, folder, LIMITS, size=1, delay="40ms", omit=OMIT) as world):
        measure_size(world)
    if options.turns > 0:
        with (tempfile.TemporaryDirectory() as folder,
              far.World(options.build, folder, LIMITS, size=1, delay="40ms", omit=OMIT) as world):
            measure_cpu(world, options.turns, options.seconds)


if __name__ == "__main__":
    main()
