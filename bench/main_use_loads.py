"""The loads of main_use.py: callers in several regions that begin at the same moment, and what they saw."""
import contextlib
import dataclasses
import json
import math
import subprocess
from collections.abc import Sequence

import everyday
import lab
from main_use_subjects import AMOUNT, PERIOD_S, Subject
from main_use_world import DELAY_MS, REGIONS

CUSTOMERS = 10_000  # who stay below their cap
CALLERS, FAR_CALLERS_MAX = 12, 250
CUT_REGION, CUT_TIMEOUT_MS = REGIONS[-1], 1000
GREEDY_RATE, HONEST_RATE = 20, 200  # a second in a region: of one greedy customer, and of all honest ones in a cut
BURST_S = 0.05


@dataclasses.dataclass(frozen=True)
class Group:
    """The callers of one region, who ask for customers at random."""
    region: str
    kind: str  # the beginning of the customers' names
    customers: int
    rate: int  # 0: as answers come
    is_cut: bool = False

    def far_callers(self) -> int:
        """Half as many again as wait for a server in another region, so that requests need not queue."""
        waiting = self.rate * (CUT_TIMEOUT_MS if self.is_cut else 2 * DELAY_MS) / 1000
        return min(max(round(1.5 * waiting), CALLERS), FAR_CALLERS_MAX) if self.rate > 0 else FAR_CALLERS_MAX


@dataclasses.dataclass
class Seen:
    """What bench/callers.c prints. `answers` includes the errors."""
    ns: int
    answers: int
    admitted: int
    denied: int
    degraded: int
    errors: int
    p50_ns: int
    p99_ns: int


@dataclasses.dataclass
class Speed:
    """One subject under one load in one round."""
    regions: list[Seen]
    cpu_ns_per_second: float  # of all servers
    memory_bytes: int  # the same, after the load

    def per_second(self) -> float:
        return sum(seen.answers - seen.errors for seen in self.regions) * 1e9 / max(seen.ns for seen in self.regions)

    def cost_us(self) -> float:
        return self.cpu_ns_per_second / max(self.per_second(), 1) / 1000


@dataclasses.dataclass
class Excess:
    """Of customers who ask for more than their cap."""
    cap: int  # what one exact limiter could admit in that time
    admitted: int
    unanswered: int

    def percent(self, fails_open: bool = False) -> float:
        return 100 * ((self.admitted + fails_open * self.unanswered) / self.cap - 1)


@dataclasses.dataclass
class Accuracy:
    steady: Excess
    burst: Excess
    cut: Excess
    honest: Seen  # in the region that is cut off


def start_callers(subject: Subject, group: Group, times_ms: Sequence[int],
                  stack: contextlib.ExitStack) -> subprocess.Popen[bytes]:
    world, door = subject.world, subject.doors[group.region]
    path = world.folder / f"{group.kind}-{group.region}"
    if not path.exists():
        requests = [subject.request(f"{group.kind}-{number:05}") for number in range(group.customers)]
        everyday.write_calls(path, ((server, request) for server in range(len(door.servers)) for request in requests))
    timeout = ["--timeout-ms", CUT_TIMEOUT_MS] if group.is_cut else []
    argv = [world.build / "bench/callers", "--pool", "--wait", "--tls-ca", world.ca, *door.options, *timeout,
            subject.protocol, ",".join(map(str, door.servers)), path, group.far_callers() if door.is_far else CALLERS,
            group.rate, *times_ms]
    process = stack.enter_context(subprocess.Popen([*map(str, argv)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                                   bufsize=0))
    stack.callback(process.kill)
    return process


def next_line(process: subprocess.Popen[bytes]) -> bytes:
    assert process.stdout is not None
    if line := process.stdout.readline():
        return line
    raise RuntimeError(f"the callers ended with status {process.wait()}")


def run(subject: Subject, groups: Sequence[Group], warm_up_s: float, seconds: float) -> tuple[list[Seen], float]:
    """Returns what each group saw, and the ns of CPU that the servers used in a second. A group's region is cut off
    only once its callers are connected."""
    times_ms = round(warm_up_s * 1000), round(seconds * 1000)
    with contextlib.ExitStack() as stack:
        processes = [start_callers(subject, group, times_ms, stack) for group in groups]
        for process in processes:  # all are connected
            next_line(process)
        for region in {group.region for group in groups if group.is_cut}:
            subject.world.cut(region)
        for process in processes:
            assert process.stdin is not None
            process.stdin.write(b"\n")
        for process in processes:  # the warm-up is over
            next_line(process)
        meter = everyday.cpu_meter(subject.pids)
        lines = [next_line(process) for process in processes]
        cpu = sum(meter())
    subject.world.require_running()
    return [Seen(**json.loads(line)) for line in lines], cpu


def everywhere(kind: str, customers: int, rate: int, cut_region: str | None = None) -> list[Group]:
    return [Group(region, kind, customers, rate, region == cut_region) for region in REGIONS]


def measure_speed(subject: Subject, rate: int, warm_up_s: float, seconds: float) -> Speed:
    regions, cpu = run(subject, everywhere("honest", CUSTOMERS, rate), warm_up_s, seconds)
    return Speed(regions, cpu, sum(map(lab.memory_bytes, subject.pids)))


def excess_of(regions: Sequence[Seen], customers: int, seconds: float) -> Excess:
    return Excess(customers * math.floor(AMOUNT + AMOUNT * seconds / PERIOD_S),
                  sum(seen.admitted for seen in regions), sum(seen.errors for seen in regions))


def measure_accuracy(subject: Subject, greedy: int, seconds: float) -> Accuracy:
    """Each load has new greedy customers. The last one leaves a region cut off."""
    steady, _ = run(subject, everywhere("steady", greedy, greedy * GREEDY_RATE), 0, seconds)
    burst, _ = run(subject, everywhere("burst", 1, round(AMOUNT / BURST_S)), 0, BURST_S)
    (honest, *cut), _ = run(subject, [Group(CUT_REGION, "honest", CUSTOMERS, HONEST_RATE, is_cut=True),
                                      *everywhere("cut", greedy, greedy * GREEDY_RATE, CUT_REGION)], 0, seconds)
    return Accuracy(excess_of(steady, greedy, seconds), excess_of(burst, 1, BURST_S), excess_of(cut, greedy, seconds),
                    honest)
