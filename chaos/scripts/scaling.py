"""Whether a region scales: under the same load, the busiest node must handle fewer messages, and fewer bytes, at 10
nodes than at 3, and at 20 than at 10. Counts are the simulator's, of all that a node sends to other nodes and receives.

    python3 chaos/scripts/scaling.py HEADROOM-CHAOS [--rps N]"""
import argparse
import itertools
import json
import pathlib
import subprocess
import sys
import tempfile

SIZES = (3, 10, 20)
SECONDS = 60  # long against the seconds in which a new region hands partitions over
LIMITS = """\
limits:
  - {{name: per-key, key: [api_key], rate: 600/m{0}}}
  - {{name: per-org, key: [org], quota: 1G/month{0}}}
  - {{name: for-all, rate: 10M/s}}
"""
VARIANTS = {"everyday": "", "shard_by": ", shard_by: org"}


def busiest(chaos: str, limits: pathlib.Path, nodes: int, rps: int) -> tuple[float, float]:
    """Messages and bytes for each request to the region."""
    argv = [chaos, "sim", "--seed", 1, "--regions", 1, "--nodes", nodes, "--rps", rps, "--lasts", f"{SECONDS}s",
            "--workload", "customers", "--keys", 20_000, "--route", 0, "--flush", "100ms", "--faults", "none",
            "--limits", limits, "--json"]
    run = json.loads(subprocess.run([str(word) for word in argv], stdout=subprocess.PIPE, check=True).stdout)
    return run["busiest_node"]["messages"] / run["asked"], run["busiest_node"]["bytes"] / run["asked"]


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("chaos")
    parser.add_argument("--rps", type=int, default=20_000)
    options = parser.parse_args()
    print("| busiest node, for each request |", " | ".join(f"{size} nodes" for size in SIZES), "|")
    print("|" + " --- |" * (1 + len(SIZES)))
    falls = True
    with tempfile.TemporaryDirectory() as folder:
        limits = pathlib.Path(folder, "limits.yaml")
        for name, tenant in VARIANTS.items():
            limits.write_text(LIMITS.format(tenant))
            loads = [busiest(options.chaos, limits, size, options.rps) for size in SIZES]
            print(f"| {name} |", " | ".join(f"{count:.2f} messages, {size:.0f} B" for count, size in loads), "|")
            falls &= all(more[0] < fewer[0] and more[1] < fewer[1] for fewer, more in itertools.pairwise(loads))
    if not falls:
        print("the busiest node's load does not fall as nodes are added", file=sys.stderr)
    return 0 if falls else 1


if __name__ == "__main__":
    sys.exit(main())
