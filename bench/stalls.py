"""Whether work on a million counters holds up requests. Each scenario fills real nodes, and then stops, adds, restarts
or reloads them while one node is asked at a steady, low rate. Exit status 1: an answer was degraded or an error.
The first error of each second is printed to stderr.

    python3 bench/stalls.py BUILD [SCENARIO...] [--workers N]

BUILD needs the targets headroomd, headroom and load. The nodes have the default deadlines and durability."""
import argparse
import concurrent.futures
import dataclasses
import json
import pathlib
import re
import secrets
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

import lab
import peers

PARTITIONS = 4096
RATE = 2000  # checks a second
PROBE_KEYS = 2000
SETTLE_S = 4  # after the owners have their counters, for the standbys and the other region to get theirs
REST_S = 3
FIGURE = re.compile(r"(degraded|denied|errors|p99|max)(?:,[a-z ]+:)? (\d+)")  # in the output of `headroom bench`

MEMBER = """cluster: {{join: ["tcp://127.0.0.1:{join}"], secret_file: {secret}}}
regions: {{{regions}}}
"""
# Nothing is denied, and a counter that was asked stays alive.
LIMITS = "limits:\n  - {{name: {name}, key: [api_key], quota: {amount}/month{more}}}\n"
LOOSE = ", scope: global, cap: loose"


@dataclasses.dataclass
class Seen:
    """What the probe saw during one event. The 99th percentile is that of the worst second."""
    seconds: float = 0
    degraded: int = 0
    errors: int = 0  # and denials, since no quota is used up
    p99_us: int = 0
    slowest_us: int = 0


class Deployment:
    """Nodes with names such as eu-1. The probe asks the first one."""

    def __init__(self, build: pathlib.Path, folder: pathlib.Path, workers: int) -> None:
        self.build, self.folder, self.workers = build, folder, workers
        self.nodes: dict[str, Any] = {}
        self.gossip: dict[str, int] = {}
        self.regions, self.more, self.keys = "", "", 0
        (folder / "secret").touch(0o600)
        (folder / "secret").write_text(secrets.token_hex(16))
        (folder / "probe").write_text("".join(
            json.dumps({"attributes": {"api_key": f"k{key:010}", "org": f"small-{key}"}}) + "\n"
            for key in range(PROBE_KEYS)))

    def limits(self, name: str = "monthly", amount: str = "1M") -> str:
        return LIMITS.format(name=name, amount=amount, more=self.more)

    def fill(self, names: list[str], keys: int, more: str = "") -> None:
        """Starts the nodes, and asks for each key of one large tenant once."""
        self.regions = ", ".join(sorted({f"{name[:2]}: {{weight: 1}}" for name in names}))
        self.more, self.keys = more, keys
        for name in names:
            self.start(name)
        self.settle()
        load = lab.Load("fill", self.nodes[names[0]], "rpc", peers.check((b"org", b"large")), keys, 4, 64,
                        self.build / "bench" / "load", self.folder, cpus=lab.BOTH)
        load.fill()
        self.until("the counters have not all arrived", lambda: all(
            sum(self.status(name)["counters"] for name in names if name[:2] == region) >= keys * 0.99
            for region in {name[:2] for name in names}))
        time.sleep(SETTLE_S)

    def start(self, name: str) -> None:
        port = self.gossip.setdefault(name, lab.free_port())
        more = MEMBER.format(join=next(iter(self.gossip.values())), secret=self.folder / "secret", regions=self.regions)
        member = peers.Member(name, name[:2], f', gossip: "tcp://127.0.0.1:{port}"', more)
        self.nodes[name] = peers.start_node(self.build, self.folder, name, self.limits(), max(2 * self.keys, 1_000_000),
                                            self.workers, lab.BOTH, member)

    def status(self, name: str) -> Any:
        return peers.status(self.build, self.nodes[name])

    @staticmethod
    def until(failure: str, condition: Callable[[], bool]) -> None:
        end = time.monotonic() + lab.START_S
        while not condition():
            if time.monotonic() > end:
                raise RuntimeError(failure)
            time.sleep(0.5)

    def has_its_part(self, name: str) -> bool:
        nodes = sum(other[:2] == name[:2] for other in self.nodes)
        return bool(abs(self.status(name)["cluster"]["partitions_held"] - PARTITIONS / nodes) < PARTITIONS / 40)

    def settle(self) -> None:
        self.until("the partitions are not shared evenly", lambda: all(map(self.has_its_part, self.nodes)))
        time.sleep(2 * SETTLE_S)  # full copies to new standbys follow

    def stop(self, name: str) -> None:
        self.nodes.pop(name).stop()
        self.settle()

    def join(self, name: str) -> None:
        self.start(name)
        self.settle()

    def restart(self, name: str) -> None:
        self.nodes.pop(name).stop()
        self.join(name)

    def reload(self, limits: str) -> None:
        for name, node in self.nodes.items():
            (self.folder / name / "limits.yaml").write_text(limits)
            node.process.send_signal(signal.SIGHUP)
        time.sleep(2 * SETTLE_S)

    def probe(self, event: Callable[[], None], node: Any) -> Seen:
        """Reads the tool's text, because it does not name the first error with --json."""
        argv = [str(self.build / "headroom"), "bench", "--node", f"127.0.0.1:{node.port}", "--seconds", "1",
                "--file", str(self.folder / "probe"), "--rate", str(RATE), "--connections", "8", "--pipeline", "64"]
        seen, begin = Seen(), time.monotonic()

        def after_probe_has_begun() -> None:
            time.sleep(0.3)
            event()

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            done = pool.submit(after_probe_has_begun)
            while not done.done():
                text = subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=True).stdout
                second = {"degraded": 0} | {name: int(value) for name, value in FIGURE.findall(text)}
                seen = Seen(time.monotonic() - begin, seen.degraded + second["degraded"],
                            seen.errors + second["errors"] + second["denied"], max(seen.p99_us, second["p99"]),
                            max(seen.slowest_us, second["max"]))
            done.result()
        return seen


Events = Iterator[tuple[str, Callable[[], None]]]


def regional(nodes: Deployment) -> Events:
    nodes.fill(["eu-1", "eu-2", "eu-3"], 1_000_000)
    yield "at rest", lambda: time.sleep(REST_S)
    yield "clean stop", lambda: nodes.stop("eu-3")
    yield "join", lambda: nodes.join("eu-4")


def loose(nodes: Deployment) -> Events:
    nodes.fill(["eu-1", "eu-2", "eu-3", "us-1"], 1_000_000, LOOSE)
    yield "at rest", lambda: time.sleep(REST_S)
    yield "clean stop", lambda: nodes.stop("eu-3")
    yield "join", lambda: nodes.join("eu-4")


def amount(nodes: Deployment) -> Events:
    nodes.fill(["eu-1", "eu-2", "us-1"], 2_000_000, LOOSE)
    yield "at rest", lambda: time.sleep(REST_S)
    yield "reload with another amount", lambda: nodes.reload(nodes.limits(amount="2M"))


def rename(nodes: Deployment) -> Events:
    nodes.fill(["eu-1", "eu-2", "eu-3"], 1_000_000)
    yield "at rest", lambda: time.sleep(REST_S)
    yield "reload that makes all counters dormant", lambda: nodes.reload(nodes.limits(name="renamed"))
    yield "reload that wakes them", lambda: nodes.reload(nodes.limits())


def tenant(nodes: Deployment) -> Events:
    """The probe's tenants are small, and its node is not restarted."""
    nodes.fill(["eu-1", "eu-2", "eu-3"], 200_000, ", shard_by: org")
    yield "at rest", lambda: time.sleep(REST_S)
    yield "restart of one node", lambda: nodes.restart("eu-2")
    yield "restart of another", lambda: nodes.restart("eu-3")


SCENARIOS = {scenario.__name__: scenario for scenario in (regional, loose, amount, rename, tenant)}


def run(name: str, build: pathlib.Path, workers: int) -> bool:
    """Prints a row for each event. False: an answer was degraded or an error."""
    is_clean = True
    with tempfile.TemporaryDirectory() as folder:
        nodes = Deployment(build, pathlib.Path(folder), workers)
        try:
            for what, event in SCENARIOS[name](nodes):
                seen = nodes.probe(event, nodes.nodes["eu-1"])
                print(f"| {name} | {nodes.keys:,} | {what} | {seen.seconds:.0f} | {seen.degraded} | {seen.errors} | "
                      f"{seen.p99_us / 1000:.1f} | {seen.slowest_us / 1000:.1f} |", flush=True)
                is_clean &= seen.degraded + seen.errors == 0
        finally:
            for node in nodes.nodes.values():
                node.process.kill()
                node.process.wait()
    return is_clean


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("scenarios", nargs="*", help=f"of {', '.join(SCENARIOS)}; default: all")
    parser.add_argument("--workers", type=int, default=1, help="of each node")
    options = parser.parse_args()
    for name in set(options.scenarios) - set(SCENARIOS):
        parser.error(f"there is no scenario {name}")
    print(lab.table(("scenario", "counters", "event", "s", "degraded", "errors", "p99 ms, worst second", "slowest ms"),
                    []), end="", flush=True)
    results = [run(name, options.build.resolve(), options.workers) for name in options.scenarios or SCENARIOS]
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
