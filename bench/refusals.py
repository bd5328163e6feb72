"""How many checks three nodes with time to spare refuse for overload, while a disk is slow or a node pauses.

    python3 bench/refusals.py BUILD [--nodes FOLDER] [--smoke]

Prints the table of docs/reference/benchmarks.md. The exit status is 1 if a row has more refusals than it may.
BUILD needs the targets headroomd, load and hang_syncs."""
import argparse
import contextlib
import os
import pathlib
import signal
import sys
import time

import flood_lab
import lab
from flood_lab import Group, Region, Result

REFUSED_PART_MAX = 0.001
SYNC_MS, SYNC_RATE, SYNC_LOAD_S = 120, 3_000, 5
PAUSE_S, PAUSES, PAUSE_RATE, PAUSE_LOAD_S, TENANT_PART = 0.3, 8, 10_000, 2, 0.3
SMOKE_RATE = 100


def with_slow_syncs(options: argparse.Namespace) -> list[Result]:
    """Nearly every billed check is the first of its key, so it waits for the store."""
    with contextlib.ExitStack() as stack:
        region = Region(stack, options.nodes, limits=flood_lab.AMPLE_LIMITS)
        region.slow_syncs(options.build, SYNC_MS)
        region.start()
        seconds, rate = (0.5, SMOKE_RATE) if options.smoke else (SYNC_LOAD_S, SYNC_RATE)
        return [region.over_rpc(options.build).run(seconds, rate, [Group(), Group("billed", part=0.5)])]


def with_pauses(options: argparse.Namespace) -> list[Result]:
    """The nodes pause in turn, each in the middle of a load of its own."""
    results = []
    with contextlib.ExitStack() as stack:
        region = Region(stack, options.nodes, limits=flood_lab.AMPLE_LIMITS)
        region.start()
        groups = [Group(), Group(prefix="large-", keys=1, part=TENANT_PART)]
        pauses, rate = (1, SMOKE_RATE) if options.smoke else (PAUSES, PAUSE_RATE)
        for turn in range(pauses):
            node = region.nodes[turn % len(region.nodes)]
            load = region.over_rpc(options.build).start(PAUSE_LOAD_S, rate, groups)
            time.sleep(PAUSE_LOAD_S / 2)
            node.pause()
            time.sleep(PAUSE_S)
            node.resume()
            results.append(flood_lab.result_of(load, PAUSE_LOAD_S))
    return results


def refused_part(result: Result) -> float:
    if result.total("admitted") == 0:
        raise RuntimeError("the nodes admitted nothing")
    return result.total("refused") / result.total("sent")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--nodes", type=pathlib.Path, help="take headroomd from this folder, such as a release's")
    parser.add_argument("--smoke", action="store_true", help="only see that it runs: no real load, and no verdict")
    options = parser.parse_args()
    options.build = options.build.resolve()
    options.nodes = options.nodes or options.build
    for program in options.nodes / "headroomd", options.build / "bench/load", options.build / flood_lab.SLOW_SYNCS:
        if not program.exists():
            parser.error(f"{program} is not built")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # the servers are stopped on the way out
    os.sched_setaffinity(0, {int(lab.CLIENT_CPU)})

    rows = {f"each sync takes {SYNC_MS} ms; half of the checks touch a `reserved` quota": with_slow_syncs(options),
            f"one node pauses for {PAUSE_S * 1000:.0f} ms; one tenant sends {TENANT_PART * 100:.0f} % of the checks":
                with_pauses(options)}
    worst = {name: max(map(refused_part, results)) for name, results in rows.items()}
    print(f"{lab.machine()}\n")
    print(lab.table(("three nodes with time to spare", "loads", "checks", "refused", "in the worst load"), [
        (name, str(len(results)), *(f"{sum(one.total(what) for one in results):,}" for what in ("sent", "refused")),
         f"{worst[name] * 100:.2f} %") for name, results in rows.items()]))
    sys.exit(0 if options.smoke or max(worst.values()) <= REFUSED_PART_MAX else 1)


if __name__ == "__main__":
    main()
