"""Seeded runs of a dozen overlapping crashes, stops, pauses, restarts and joins on a region with spent and stored
quotas. At rest, with all disks back, every quota must still be spent.

Odd seeds starve the nodes. Two seeds in four have pools that are too small for all copies. A seed fixes the faults and
the waits between them, but not the nodes' timing. It needs ../region in PYTHONPATH."""
import argparse
import concurrent.futures
import multiprocessing
import random
import shutil
import signal
import sys
import tempfile
import threading
import time
import traceback

import cluster
import quotas
from background import background

FAULTS = 12
NODES_MAX = 5
SHORT_POOL, AMPLE_POOL = 1000, 20_000
SPENT = quotas.keys(1200) + quotas.keys(150, ["reserved", "strict"])
WAITS_S = (0, 0.1, 0.3, 0.6, 1.2, 2.5)  # a failover takes about a second
PAUSES_S = (0.3, 1.5, 3, 6)
SLICE_S = 0.05
STARVED_SHARE = 0.3  # of the slices, in which a starved node runs


class Run:
    """Each node has a thread that carries out its faults in order, so those of different nodes overlap."""

    def __init__(self, region: cluster.Cluster, seed: int) -> None:
        self.region = region
        self.seed = seed
        self.dice = random.Random(seed)
        self.down: list[cluster.Node] = []
        self.paused: set[cluster.Node] = set()
        self.history: list[str] = []
        self.began = time.monotonic()

    def schedule(self, is_over: threading.Event) -> int:
        """Suspends the nodes that are paused or starved, slice by slice. Returns the number of starved slices."""
        dice, starved, is_last = random.Random(self.seed), 0, False
        while not is_last:
            is_last = is_over.wait(SLICE_S)
            for node in self.region.nodes:
                if process := node.process:
                    is_starved = self.seed % 2 == 1 and not is_last and dice.random() > STARVED_SHARE
                    process.send_signal(signal.SIGSTOP if is_starved or node in self.paused else signal.SIGCONT)
                    starved += is_starved
        return starved

    def draw(self) -> tuple[str, cluster.Node]:
        up = [node for node in self.region.nodes if node not in self.down]
        faults = ["start"] * 3 * len(self.down)
        if up:
            faults += ["crash", "crash", "stop", "pause", "restart", "crash and restart"]
        if len(self.region.nodes) < NODES_MAX:
            faults.append("join")
        fault = self.dice.choice(faults)
        if fault == "join":
            return fault, self.region.add()
        if fault == "start":
            return fault, self.down.pop(self.dice.randrange(len(self.down)))
        node = self.dice.choice(up)
        if fault in ("crash", "stop"):
            self.down.append(node)
        return fault, node

    def strike(self, fault: str, node: cluster.Node, pause_s: float) -> None:
        self.history.append(f"{time.monotonic() - self.began:.1f} s {fault} {node.name}")
        if fault == "pause":
            self.paused.add(node)
            time.sleep(pause_s)
            self.paused.remove(node)
        elif fault in ("stop", "restart"):
            node.stop()
        elif fault in ("crash", "crash and restart"):
            status = node.end(signal.SIGKILL)
            assert status == -signal.SIGKILL, f"{node.name} had ended with {status}:\n{node.read_log()[-3000:]}"
        if fault in ("join", "start", "restart", "crash and restart"):
            node.start()

    def strike_all(self) -> None:
        threads = [concurrent.futures.ThreadPoolExecutor(1) for _ in range(NODES_MAX)]
        strikes, count = [], 0
        while count < FAULTS:
            fault, node = self.draw()
            count += fault != "start"  # that only ends a crash or a stop
            thread = threads[self.region.nodes.index(node)]
            strikes.append(thread.submit(self.strike, fault, node, self.dice.choice(PAUSES_S)))
            time.sleep(self.dice.choice(WAITS_S) * self.dice.uniform(0.7, 1.3))
        for thread in threads:
            thread.shutdown()
        for strike in strikes:
            strike.result()

    def check(self) -> None:
        region, is_over = self.region, threading.Event()
        quotas.start(region)
        quotas.spend(region.nodes[0], SPENT)
        if region.counters == SHORT_POOL:
            cluster.until("copies are missing", lambda: quotas.total(region.nodes, "memory", "copies_missing"))
        quotas.await_stored(region.nodes)

        with background(self.schedule, is_over, stop=is_over) as starved:
            self.strike_all()
            cluster.start_all(self.down)
        assert starved.result() > 0 or self.seed % 2 == 0, "no node was starved"

        quotas.assert_spent(region, SPENT)
        quotas.await_receipts(region)


def passes(build: str, seed: int) -> bool:
    """Keeps the logs and stores of a run that fails."""
    folder = tempfile.mkdtemp(prefix=f"custody-{seed}-")
    pool = SHORT_POOL if seed % 4 >= 2 else AMPLE_POOL
    with cluster.Cluster(build, folder, quotas.LIMITS, deadline=cluster.COUNTING_DEADLINE, counters=pool) as region:
        run = Run(region, seed)
        try:
            run.check()
        except Exception:  # the other seeds still run
            print(f"seed {seed} FAILED, see {folder}: {', '.join(run.history)}\n{traceback.format_exc()}", flush=True)
            return False
    shutil.rmtree(folder)
    print(f"seed {seed} passed: {', '.join(run.history)}", flush=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--runs", type=int, default=40)
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument("--jobs", type=int, default=4, help="runs at a time")
    options = parser.parse_args()
    if options.runs < 1 or options.jobs < 1:
        parser.error("--runs and --jobs must be at least 1")
    seeds = range(options.first, options.first + options.runs)
    context = multiprocessing.get_context("spawn")  # forks would share one folder of credentials
    with concurrent.futures.ProcessPoolExecutor(options.jobs, context) as pool:
        passed = sum(pool.map(passes, [options.build] * options.runs, seeds))
    print(f"{passed} of {options.runs} runs passed")
    return 0 if passed == options.runs else 1


if __name__ == "__main__":
    sys.exit(main())
