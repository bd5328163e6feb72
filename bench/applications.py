"""The everyday policy as applications call it: 12 Python processes, one request at a time, on the client's defaults.

    python3 bench/applications.py BUILD [--rounds N] [--seconds S] [--only TEXT]...

Redis runs the same limits as one script, through redis-py. Servers and clients share all processors, and the subjects
take turns in each round. BUILD needs the target `headroomd`."""
import argparse
import contextlib
import dataclasses
import importlib
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any

everyday, lab = importlib.import_module("everyday"), importlib.import_module("lab")
ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "tests" / "interop"))
programs = importlib.import_module("programs")

CLIENTS = 12
WARM_UP_S = 1.5  # of each turn: counters become hot, and the first ids expire
VARIANTS = everyday.VARIANTS[:3]


@dataclasses.dataclass
class Subject:
    name: str
    library: str
    addresses: list[str]
    pids: list[int]

    def cpu_ns(self) -> int:
        return sum(map(everyday.cpu_ns, self.pids))

    def user_ns(self) -> int:
        """The kernel samples it at each tick, so it is less exact than the total."""
        stats = (pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in self.pids)
        return sum(int(fields[11]) for fields in stats) * 10**9 // os.sysconf("SC_CLK_TCK")

    def sleeps(self) -> int:
        """How often a thread went to sleep, and so had to be woken."""
        tasks = (task for pid in self.pids for task in pathlib.Path(f"/proc/{pid}/task").iterdir())
        lines = (line.split() for task in tasks for line in (task / "status").read_text().splitlines())
        return sum(int(words[1]) for words in lines if words[0] == "voluntary_ctxt_switches:")

    def transfers(self) -> int:
        """Calls of read and write, of any kind."""
        lines = (line.split() for pid in self.pids for line in pathlib.Path(f"/proc/{pid}/io").read_text().splitlines())
        return sum(int(count) for name, count in lines if name in ("syscr:", "syscw:"))

    def totals(self) -> tuple[float, ...]:
        """The time, and the running totals of a Turn's first four fields."""
        return time.monotonic(), self.cpu_ns() / 1000, self.user_ns() / 1000, self.transfers(), self.sleeps()


@dataclasses.dataclass
class Turn:
    cost_us: float
    user_us: float
    transfers: float
    wake_ups: float
    per_second: float
    p50_us: float
    p99_us: float
    denied: int
    degraded: int


def end_interval(clients: list[Any]) -> list[dict[str, Any]]:
    for client in clients:
        print(file=client.stdin, flush=True)
    return [json.loads(client.stdout.readline()) for client in clients]


def run(subject: Subject, python: pathlib.Path, requests: pathlib.Path, seconds: int) -> Turn:
    argv = [python, "-B", ROOT / "bench" / "application_client.py", subject.library, ",".join(subject.addresses),
            requests]
    environment = {**os.environ, "PYTHONPATH": str(ROOT / "clients" / "python" / "src")}
    with contextlib.ExitStack() as stack:
        clients = []
        for number in range(CLIENTS):
            clients.append(stack.enter_context(subprocess.Popen(
                [*map(str, argv), str(number), str(CLIENTS)], env=environment, text=True, stdin=subprocess.PIPE,
                stdout=subprocess.PIPE)))
            stack.callback(clients[-1].kill)
        end_interval(clients)  # all have started
        time.sleep(WARM_UP_S)
        end_interval(clients)
        before = subject.totals()
        time.sleep(seconds)
        seen = end_interval(clients)
        lasted, *used = (end - begin for begin, end in zip(before, subject.totals(), strict=True))
    latencies = [latency for one in seen for latency in one["latencies_us"]]
    quantiles, checks = statistics.quantiles(latencies, n=100), len(latencies)
    cost_us, user_us, transfers, wake_ups = (total / checks for total in used)
    return Turn(cost_us, user_us, transfers, wake_ups, checks / lasted, quantiles[49], quantiles[98],
                sum(one["denied"] for one in seen), sum(one["degraded"] for one in seen))


def table(results: dict[str, list[Turn]]) -> str:
    rows = []
    for name, turns in results.items():
        ratios = [redis.cost_us / turn.cost_us for redis, turn in zip(results[everyday.Redis.name], turns, strict=True)]
        medians = {field: statistics.median(getattr(turn, field) for turn in turns)
                   for field in ("user_us", "transfers", "wake_ups", "per_second", "p50_us", "p99_us")}
        rows.append((name, lab.spread([turn.cost_us for turn in turns], ".1f"),
                     *(f"{medians[key]:.1f}" for key in ("user_us", "transfers", "wake_ups")),
                     lab.spread(ratios, ".2f"), *(f"{medians[key]:,.0f}" for key in ("per_second", "p50_us", "p99_us")),
                     sum(turn.denied for turn in turns), sum(turn.degraded for turn in turns)))
    heads = ("", "server us/check", "in user space", "reads and writes/check", "wake-ups/check", "Redis / this",
             "checks/s", "p50 us", "p99 us", "denied", "degraded")
    return str(lab.table(heads, rows))


def measure(options: argparse.Namespace, folder: pathlib.Path, stack: contextlib.ExitStack) -> None:
    python = programs.pypi(options.build, "slowapi", ROOT / "bench" / "middleware.txt") / "python"
    requests = folder / "requests.jsonl"
    everyday.write_requests(requests)
    redis = everyday.Redis(options.build, folder, lab.BOTH).server
    stack.callback(redis.stop)
    subjects = [Subject(redis.name, "redis", [f"127.0.0.1:{redis.port}"], [redis.process.pid])]
    for variant in VARIANTS:
        if not options.only or variant.name in options.only:
            nodes = stack.enter_context(everyday.region_of(variant, options.build, requests)).nodes
            subjects.append(Subject(variant.name, "headroom", [f"{node.host}:{node.rpc_port}" for node in nodes],
                                    [node.process.pid for node in nodes]))
    time.sleep(everyday.SETTLE_S)
    results: dict[str, list[Turn]] = {subject.name: [] for subject in subjects}
    for _ in range(options.rounds):
        for subject in subjects:
            results[subject.name].append(run(subject, python, requests, options.seconds))
    print(lab.machine(), table(results), sep="\n\n")


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("build", type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=2)
    parser.add_argument("--only", action="append", choices=[variant.name for variant in VARIANTS])
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        measure(parser.parse_args(), pathlib.Path(folder), stack)


if __name__ == "__main__":
    main()
