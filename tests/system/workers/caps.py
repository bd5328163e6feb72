"""Regions under global caps whose nodes have several workers each. What concerns a whole node one worker does, while
the others stand still; built with the thread sanitizer, this finds what does not wait for that.

    python3 caps.py BUILD [--seconds S]

Exit status: 0 the quota held, and every node ended as one that has nothing to report."""
import argparse
import os
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import cluster  # noqa: E402  its folder is known only now
import regions  # noqa: E402
import rpc  # noqa: E402
import scrape  # noqa: E402
from background import background  # noqa: E402

KEYS = 40
QUOTA = 200  # of each key, in all regions
LIMITS = f"""limits:
  - {{name: units, key: [api_key], algorithm: quota, quota: {QUOTA}/day, scope: global, on_unavailable: deny}}
  - {{name: pace, key: [api_key], algorithm: token_bucket, rate: 100000/s, durability: reserved}}
  - {{name: user, key: [user], algorithm: token_bucket, rate: 1000/s}}
  - {{name: visits, key: [user], quota: 1M/day, scope: global, cap: loose}}
"""


def spend(world, seconds):
    """Every key in each region, through every worker. Returns how often each was admitted."""
    pools = [cluster.Pool(world.nodes(name) * 4) for name in world.names]
    admitted, end = [0] * KEYS, time.monotonic() + seconds
    while time.monotonic() < end:
        for pool in pools:
            calls = [("check", {"attributes": {"api_key": f"k{i}"}}) for i in range(KEYS)]
            calls += [("check", {"attributes": {"user": f"u{i}"}, "detail": False}) for i in range(KEYS)]
            answers = pool.ask_all([(i % len(pool.clients), *call) for i, call in enumerate(calls)])
            for i, answer in enumerate(answers[:KEYS]):
                admitted[i] += not isinstance(answer, rpc.Refused) and answer["allowed"]
    for pool in pools:
        pool.close()
    return admitted


def read_metrics(nodes, seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for node in nodes:
            assert "headroom_" in scrape.text(node)
        time.sleep(0.2)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("build")
    parser.add_argument("--seconds", type=int, default=10)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        with regions.World(options.build, folder, LIMITS, names=("eu", "us"), workers=2) as world:
            nodes = [node for region in world.regions.values() for node in region.nodes]
            world.start()
            with background(read_metrics, nodes, options.seconds):
                admitted = spend(world, options.seconds)
            for node in nodes:
                node.stop()
    print(f"of each key {min(admitted)} to {max(admitted)} units were admitted, of {QUOTA}")
    return 0 if 0 < max(admitted) <= QUOTA else 1


if __name__ == "__main__":
    raise SystemExit(main())
