"""How fast a core is over time. On a shared host that changes by half within seconds, without any trace in the guest.

A process of its own times a short fixed loop by its processor time, so other processes on the core do not matter."""
import contextlib
import multiprocessing
import os
import statistics
import time
from typing import Any

PERIOD_S = 0.02
LOOP_STEPS = 1000  # 1 or 2 % of the core
SLICE_S = 0.25
TOLERANCE = 0.1
STEAL_FIELD = 8
SAMPLES_MAX = 1 << 12  # a ring of over a minute


def loop_ns() -> int:
    table = dict.fromkeys(range(64), 0)
    began_ns = time.thread_time_ns()
    for step in range(LOOP_STEPS):
        table[step & 63] = step >> 1
    return time.thread_time_ns() - began_ns


def sample(cpu: int, taken_at: Any, took_ns: Any) -> None:
    os.sched_setaffinity(0, {cpu})
    index = 0
    while True:
        loop_ns()  # fills the caches, so that what the servers have done to them does not matter
        took_ns[index] = loop_ns()
        taken_at[index] = time.monotonic()
        index = (index + 1) % SAMPLES_MAX
        time.sleep(PERIOD_S)


def stolen_s(cpu: int) -> float:
    """The time so far in which the host ran something else on this core. A process's own time leaves that out."""
    with open("/proc/stat", encoding="ascii") as lines:
        fields = next(line.split() for line in lines if line.startswith(f"cpu{cpu} "))
    return int(fields[STEAL_FIELD]) / os.sysconf("SC_CLK_TCK")


class SpeedProbe:
    """It ends with the stack."""

    def __init__(self, stack: contextlib.ExitStack, cpu: int) -> None:
        context = multiprocessing.get_context("fork")
        self.taken_at, self.took_ns = context.RawArray("d", SAMPLES_MAX), context.RawArray("d", SAMPLES_MAX)
        process = context.Process(target=sample, args=(cpu, self.taken_at, self.took_ns), daemon=True)
        process.start()
        stack.callback(process.join)
        stack.callback(process.kill)

    def speeds(self, began_at: float, ended_at: float) -> list[float]:
        """Loops a second, for each slice between two readings of time.monotonic()."""
        slices: dict[int, list[float]] = {}
        for at, took_ns in zip(self.taken_at, self.took_ns, strict=True):
            if began_at <= at <= ended_at:
                slices.setdefault(int((at - began_at) / SLICE_S), []).append(took_ns)
        return [1e9 / statistics.median(times) for _, times in sorted(slices.items())]

    def has_kept(self, speed: float, began_at: float, ended_at: float) -> bool:
        """True if no slice was much slower than `speed`, and the whole time was not much faster."""
        speeds = self.speeds(began_at, ended_at)
        return min(speeds) >= speed * (1 - TOLERANCE) and statistics.mean(speeds) <= speed * (1 + TOLERANCE)
