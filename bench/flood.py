"""What three nodes on one core decide when they are offered several times their capacity.

    python3 bench/flood.py BUILD [--only NAME]... [--rounds N] [--seconds S] [--beside BUILD] [--publish]

Prints the tables of docs/reference/benchmarks.md in under ten minutes, and each run on standard error.
docs/internals/measuring.md has the method. The exit status is 1 if a required value was missed; an aim that was missed
is only reported. BUILD needs the targets headroomd and load, and headroom-chaos for --beside."""
import argparse
import contextlib
import dataclasses
import os
import pathlib
import re
import resource
import signal
import statistics
import sys
import time
from collections.abc import Callable, Sequence

import everyday
import flood_chart
import flood_lab
import lab
from flood_lab import Generator, Group, Region, Result

DOCS = everyday.BENCH.parent / "docs"
PAGE, HEADING, CHART = DOCS / "reference/benchmarks.md", "## In a flood", DOCS / "images/flood.svg"
FLOOD, TENFOLD, CALM = 3, 10, 0.2  # times the capacity
CURVE = (0.1, 0.25, 0.5, 1, 2, 3, 5, 10)
SPENT_PART = 0.01  # of each load is for the spent keys of each plan
DELAY_MS = 2
WARM_S = 1
CRASH_AT_S, CRASH_S = 1, 6
PIPELINED_AIM = 0.95
SMOKE_CAPACITY = 300  # so that a smoke run is no load


@dataclasses.dataclass(frozen=True)
class Case:
    name: str
    title: str
    workers: int
    has_ids: bool = False
    is_nginx: bool = False  # forward auth has no ids
    has_local_limits: bool = False

    def is_required(self) -> bool:
        """Without local limits nginx is known to fail open, and its column shows by how much."""
        return self.has_local_limits or not self.is_nginx


CASES = (
    Case("rpc", "RPC", 1),
    Case("rpc-ids", "RPC, ids", 1, has_ids=True),
    Case("rpc-2", "RPC, 2 workers", 2),
    Case("rpc-ids-2", "RPC, ids, 2 workers", 2, has_ids=True),
    Case("nginx", "nginx", 1, is_nginx=True, has_local_limits=True),
    Case("nginx-2", "nginx, 2 workers", 2, is_nginx=True, has_local_limits=True),
    Case("nginx-plain", "nginx without local limits", 1, is_nginx=True),
)
NAMES = (*(case.name for case in CASES), "curve", "pipelined")
SMOKE_NAMES = ("rpc-ids-2", "nginx", "curve", "pipelined")


@dataclasses.dataclass
class Round:
    capacity: float
    many_keys: Result
    one_key: Result


@dataclasses.dataclass
class Runs:
    """All of one case."""
    rounds: list[Round]
    tenfold: Result | None
    crash: Result

    def capacity(self) -> float:
        return statistics.median(one.capacity for one in self.rounds)

    def floods(self) -> list[tuple[float, Result]]:
        """Each with the capacity of its round."""
        return [(one.capacity, result) for one in self.rounds for result in (one.many_keys, one.one_key)]

    def spent_admitted(self) -> int:
        results = [*(result for _, result in self.floods()), self.tenfold, self.crash]
        return sum(result.spent_admitted() for result in results if result is not None)


@dataclasses.dataclass(frozen=True)
class Row:
    name: str
    form: str
    value: Callable[[Runs], float | None]
    wanted: str = ""
    holds: Callable[[float], bool] = lambda _: True
    is_aim: bool = False

    def text(self, value: float | None) -> str:
        if value is None:
            return ""
        text = f"{value:{self.form}}".replace("%", " %")
        return text if self.holds(value) else f"**{text}**"


ROWS = (
    Row("capacity, checks/s", ",.0f", Runs.capacity),
    Row("sent ÷ capacity", ".2f", lambda runs: min(one.sent_per_second() / of for of, one in runs.floods())),
    Row("exact decisions ÷ capacity, with many keys", ".2f",
        lambda runs: statistics.median(one.many_keys.exact_per_second() / one.capacity for one in runs.rounds),
        "at least 0.7", lambda value: value >= 0.7),
    Row("admissions by spent limits", ",", Runs.spent_admitted, "0", lambda value: value == 0),
    Row("honest checks admitted, when one spent key makes the excess", ".1%",
        lambda runs: statistics.mean(one.one_key.honest_admitted() for one in runs.rounds),
        "at least 99 %", lambda value: value >= 0.99),
    Row("answers that are late, missing, or errors on which callers fail open", ".1%",
        lambda runs: max(statistics.mean(one.many_keys.failing_open() for one in runs.rounds),
                         statistics.mean(one.one_key.failing_open() for one in runs.rounds)),
        "under 1 %", lambda value: value < 0.01),
    Row("at ten times the capacity: sent ÷ capacity", ".2f",
        lambda runs: runs.tenfold.sent_per_second() / runs.capacity() if runs.tenfold else None),
    Row("at ten times: exact decisions ÷ capacity", ".2f",
        lambda runs: runs.tenfold.exact_per_second() / runs.capacity() if runs.tenfold else None,
        "aim: 0.9", lambda value: value >= 0.9, is_aim=True),
    Row("a crash at a fifth of the capacity: honest checks admitted", ".1%", lambda runs: runs.crash.honest_admitted(),
        "at least 99 %", lambda value: value >= 0.99),
)


def with_spent(spent: Sequence[Group], *more: Group) -> list[Group]:
    return [Group(), *(dataclasses.replace(group, part=SPENT_PART) for group in spent), *more]


def report(name: str, result: Result) -> Result:
    counts = "; ".join(", ".join(f"{count:,} {what}" for what, count in tally.items() if count > 0)
                       for tally in result.tallies)
    lab.note(f"{name}: {result.exact_per_second():,.0f} exact of {result.sent_per_second():,.0f} a second ({counts})")
    return result


class Trial:
    """Loads on one subject, with a rest after each."""

    def __init__(self, options: argparse.Namespace, name: str, generator: Generator,
                 degraded: Callable[[], int] = lambda: 0) -> None:
        """degraded: counts the degraded decisions so far, where answers do not show them."""
        self.options, self.name, self.generator, self.degraded = options, name, generator, degraded

    def offer(self, what: str, rate: float, groups: Sequence[Group] = (Group(),)) -> Result:
        if not self.options.smoke and not self.options.cold:  # hot blocks are returned in each rest
            self.generator.run(WARM_S)
        before = self.degraded()
        result = self.generator.run(self.options.seconds, round(rate), groups)
        time.sleep(self.options.seconds / 4)
        result.hidden_degraded = self.degraded() - before
        return report(f"{self.name}, {what}", result)

    def warm_up(self) -> None:
        """Counters are made, and become hot."""
        if not self.options.smoke:
            time.sleep(everyday.SETTLE_S)
            self.generator.run(self.options.seconds)

    def capacity(self) -> float:
        capacity = self.offer("closed loop", 0).exact_per_second()
        if self.options.smoke:
            return SMOKE_CAPACITY
        if capacity * CALM < 1:
            raise RuntimeError(f"{self.name} decides next to nothing, even in a closed loop")
        return capacity


def run_round(trial: Trial, region: Region, case: Case) -> Round:
    spent = region.spend()
    capacity = trial.capacity()
    if case.has_local_limits:
        trial = Trial(trial.options, trial.name, region.through_nginx(trial.options.build, capacity), trial.degraded)
    flooder = dataclasses.replace(spent[0], keys=1, part=1 - trial.options.honest / FLOOD - len(spent) * SPENT_PART)
    return Round(capacity, trial.offer("many keys", FLOOD * capacity, with_spent(spent)),
                 trial.offer("one key", FLOOD * capacity, with_spent(spent, flooder)))


def run_crash(trial: Trial, region: Region, rate: int, spent: Sequence[Group]) -> Result:
    """The generator has no failover, so over RPC it asks only the survivors. nginx asks all."""
    victim = region.nodes[-1]
    addresses = [one for one in trial.generator.addresses if one != f"{victim.host}:{victim.rpc_port}"]
    seconds = CRASH_AT_S + 1 if trial.options.smoke else CRASH_S
    load = dataclasses.replace(trial.generator, addresses=addresses).start(seconds, rate, with_spent(spent))
    time.sleep(CRASH_AT_S)
    victim.kill()
    return report(f"{trial.name}, a crash", flood_lab.result_of(load, seconds))


def run_case(options: argparse.Namespace, case: Case) -> Runs:
    with contextlib.ExitStack() as stack:
        region = Region(stack, options.nodes, case.workers)
        region.start()
        if case.is_nginx:
            trial = Trial(options, case.name, region.through_nginx(options.build), region.degraded)
        else:
            trial = Trial(options, case.name, region.over_rpc(options.build, case.has_ids))
        if case.is_nginx and options.nginx_core < 1:
            region.slow_down(options.nginx_core)
        trial.warm_up()
        rounds = [run_round(trial, region, case) for _ in range(options.rounds)]

        capacity, spent = statistics.median(one.capacity for one in rounds), region.spend()
        trial.offer("calm", CALM * capacity, with_spent(spent))
        tenfold = None if case.is_nginx else trial.offer("ten times", TENFOLD * capacity, with_spent(spent))
        region.servers.settle()
        return Runs(rounds, tenfold, run_crash(trial, region, round(CALM * capacity), spent))


def flood_table(cases: dict[Case, Runs]) -> str:
    rows = [(row.name, *(row.text(row.value(runs)) for runs in cases.values()), row.wanted) for row in ROWS]
    return str(lab.table(("at three times the capacity", *(case.title for case in cases), "required"), rows))


def misses(cases: dict[Case, Runs]) -> list[str]:
    return [f"{case.name}: {row.name}" for case, runs in cases.items() for row in ROWS
            if case.is_required() and not row.is_aim and (value := row.value(runs)) is not None
            and not row.holds(value)]


def run_curve(options: argparse.Namespace) -> str:
    """Both get the same rates, which are multiples of the region's capacity. Returns the chart."""
    with contextlib.ExitStack() as stack:
        region = Region(stack, options.nodes)
        region.start()
        trial = Trial(options, "curve", region.over_rpc(options.build))
        trial.warm_up()
        capacity = trial.capacity()
        rates = [times * capacity for times in (CURVE[-1:] if options.smoke else CURVE)]
        ours = [(rate, trial.offer(f"{rate:,.0f} a second", rate)) for rate in rates]
    with contextlib.ExitStack() as stack:
        trial = Trial(options, "Redis", flood_lab.start_redis(stack, options.build))
        theirs = [(rate, trial.offer(f"{rate:,.0f} a second", rate)) for rate in rates]
    in_time = f"within {flood_lab.TIMEOUT_MS} ms"
    return flood_chart.picture("Exact decisions a second, on one core", "checks offered a second", [
        flood_chart.Line(f"three nodes, {in_time}", "r0", [(rate, one.exact_per_second()) for rate, one in ours]),
        flood_chart.Line(f"plain Redis, {in_time}", "cap", [(rate, one.exact_per_second()) for rate, one in theirs]),
        flood_chart.Line("plain Redis, however late", "cap",
                         [(rate, one.exact_at_any_time_per_second()) for rate, one in theirs], is_dashed=True)])


def pipelined_row(options: argparse.Namespace, delay_ms: int) -> tuple[str, ...]:
    """Both regions run throughout, and take turns."""
    with contextlib.ExitStack() as stack:
        trials = []
        for name, build in ("this build", options.nodes), ("the other", options.beside):
            region = Region(stack, build)
            if delay_ms > 0:
                region.delay(options.build / "headroom-chaos", delay_ms)
            region.start()
            trials.append(Trial(options, f"{name}, {delay_ms} ms", region.over_rpc(options.build)))
        for trial in trials:
            trial.warm_up()
        pairs = [[trial.offer("pipelined", 0).exact_per_second() for trial in trials] for _ in range(options.rounds)]
    ratios = [ours / max(other, 1) for ours, other in pairs]
    if statistics.median(ratios) < PIPELINED_AIM:
        lab.note(f"an aim is missed: pipelined throughput, with {delay_ms} ms between nodes")
    return (f"{delay_ms} ms between nodes" if delay_ms > 0 else "loopback",
            *(lab.spread(side) for side in zip(*pairs, strict=True)), lab.spread(ratios, ".2f"))


def pipelined_table(options: argparse.Namespace) -> str:
    rows = [pipelined_row(options, delay_ms) for delay_ms in ((DELAY_MS,) if options.smoke else (0, DELAY_MS))]
    return str(lab.table(("pipelined, exact decisions/s", "this build", "the other", "ratio"), rows))


def publish(table: str) -> None:
    """Replaces what follows the command in the page's section."""
    chart = f"![Exact decisions against offered load, for three nodes and plain Redis](../images/{CHART.name})"
    text, count = re.subn(rf"(?s)(\n{HEADING}\n.*?\n    python3 [^\n]*\n\n).*?(?=## )",
                          lambda found: f"{found[1]}{table}\n{chart}\n\n", PAGE.read_text(encoding="utf-8"))
    if count != 1:
        raise RuntimeError(f"{PAGE} has no section `{HEADING}` with a command")
    PAGE.write_text(text, encoding="utf-8")


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--only", action="append", choices=NAMES)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3, help="of each load")
    parser.add_argument("--honest", type=float, default=0.5, help="the honest load beside one key, in capacities")
    parser.add_argument("--nginx-core", type=float, default=0.25, help="the part of their core for nodes behind nginx")
    parser.add_argument("--cold", action="store_true", help="begin each load on an idle region")
    parser.add_argument("--nodes", type=pathlib.Path, help="take headroomd from this folder, such as a release's")
    parser.add_argument("--beside", type=pathlib.Path, help="compare pipelined throughput with this folder's headroomd")
    parser.add_argument("--chart", type=pathlib.Path, help="where the curve goes (default: flood.svg in BUILD)")
    parser.add_argument("--publish", action="store_true", help="write the table and the chart into the manual")
    parser.add_argument("--smoke", action="store_true", help="only see that it runs: no real load, and no verdict")
    options = parser.parse_args()
    if options.publish and (options.only or options.smoke or options.chart or options.nodes or options.cold):
        parser.error("--publish needs a whole run of BUILD")
    if not (0 < options.nginx_core <= 1 and 0 < options.honest <= 1 and options.rounds > 0):
        parser.error("--nginx-core and --honest must be above 0 and at most 1, and --rounds at least 1")
    if not 0 < options.seconds <= flood_lab.REFILL_S / 5:
        parser.error(f"--seconds must be above 0 and at most {flood_lab.REFILL_S // 5}, or spent keys would refill")
    options.build = options.build.resolve()
    options.nodes = options.nodes or options.build
    options.chart = CHART if options.publish else options.chart or options.build / "flood.svg"
    if options.smoke:
        options.rounds, options.seconds, options.nginx_core, options.beside = 1, 0.5, 1, options.build
    if "pipelined" in (options.only or ()) and not options.beside:
        parser.error("pipelined needs --beside")
    options.only = options.only or (SMOKE_NAMES if options.smoke else NAMES)
    programs = [options.nodes / "headroomd", options.build / "bench/load"]
    for program in programs + ([options.beside / "headroomd", options.build / "headroom-chaos"] if options.beside
                               else []):
        if not program.exists():
            parser.error(f"{program} is not built")
    return options


def main() -> None:
    options = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # the servers are stopped on the way out
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    os.sched_setaffinity(0, {int(lab.CLIENT_CPU)})
    print(f"{lab.machine()}\n", flush=True)
    cases: dict[Case, Runs] = {}
    try:
        for case in CASES:
            if case.name in options.only:
                cases[case] = run_case(options, case)
    finally:  # a case that breaks must not hide those before it
        if cases:
            print(flood_table(cases), flush=True)
    if "curve" in options.only:
        options.chart.write_text(run_curve(options), encoding="utf-8")
        print(f"The chart is in {options.chart}.\n", flush=True)
    if options.publish:
        publish(flood_table(cases))
    if "pipelined" in options.only and options.beside:
        print(pipelined_table(options), flush=True)
    if options.smoke:
        silent = [case.name for case, runs in cases.items()
                  if not all(sum(one.total(what) for _, one in runs.floods()) for what in ("admitted", "denied"))]
        sys.exit(f"no admission or no denial: {', '.join(silent)}" if silent else 0)
    sys.exit("\n  ".join(["missed:", *misses(cases)]) if misses(cases) else 0)


if __name__ == "__main__":
    main()
