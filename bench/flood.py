"""What three nodes on one core decide when they are offered several times their capacity.

    python3 bench/flood.py BUILD [--only NAME]... [--rounds N] [--seconds S] [--beside BUILD] [--publish]

Prints the tables of docs/reference/benchmarks.md in about half an hour, and each load on standard error.
docs/internals/measuring.md has the method. The exit status is 1 if a required value was missed; an aim that was missed
is only reported. BUILD needs the targets headroomd and load, and headroom-chaos for --beside."""
import argparse
import contextlib
import dataclasses
import os
import pathlib
import resource
import signal
import statistics
import sys
import time
from collections.abc import Callable, Sequence

import flood_chart
import flood_lab
import lab
import page
import speed_probe
from flood_lab import Generator, Group, Region, Result

HEADING, CHART = "## In a flood", page.DOCS / "images/flood.svg"
FLOOD, TENFOLD, CALM = 3, 10, 0.2  # times the capacity
CURVE = (0.1, 0.25, 0.5, 1, 2, 3, 5, 10)
SPENT_PART = 0.01  # of each load is for the spent keys of each plan
DELAY_MS = 2
WARM_S, CAPACITY_S, COLD_S = 2, 1, 1
LOADS_PER_ROUND_MAX = 12
OPTIONAL_LOADS_MAX = 3  # for a figure without a requirement
CRASHES, CRASH_AT_S, CRASH_S = 3, 1, 6
PIPELINED_AIM = 0.95
STOLEN_PART_MAX = 0.02  # a tenth of what nodes behind nginx get
NGINX_USE_MAX = 2 / 3  # of its rate in a closed loop; a flood's thousands of connections cost it more
SLOWER, NODES_PART_MIN = 0.9, 0.02  # each step down of the nodes' part of their core, and where the steps end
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
class Flood:
    """A load, and the capacity that was measured just before it."""
    capacity: float
    result: Result
    is_steady: bool  # the servers' core kept its speed through both

    def exact_part(self) -> float:
        return self.result.exact_per_second() / self.capacity

    def honest_admitted(self) -> float:
        return self.result.honest_admitted()

    def sent_part(self) -> float:
        return self.result.sent_per_second() / self.capacity


def steady(floods: Sequence[Flood]) -> list[Flood]:
    return [one for one in floods if one.is_steady]


@dataclasses.dataclass
class Runs:
    """All of one case."""
    many_keys: list[Flood]
    one_key: list[Flood]
    tenfold: list[Flood]
    crashes: list[Result]

    def threefold(self) -> list[Flood]:
        return self.many_keys + self.one_key

    def spent_admitted(self) -> int:
        """In all loads, steady or not."""
        results = [one.result for one in self.threefold() + self.tenfold] + self.crashes
        return sum(map(Result.spent_admitted, results))


def summary(combine: Callable[[list[float]], float], floods: Sequence[Flood],
            value: Callable[[Flood], float]) -> float | None:
    """Of the steady loads. None: there was none."""
    values = [value(one) for one in steady(floods)]
    return combine(values) if values else None


def failing_open(runs: Runs) -> float | None:
    means = [summary(statistics.mean, floods, lambda one: one.result.failing_open())
             for floods in (runs.many_keys, runs.one_key)]
    return max((mean for mean in means if mean is not None), default=None)


@dataclasses.dataclass(frozen=True)
class Row:
    name: str
    form: str
    value: Callable[[Runs], float | None]
    wanted: str = ""
    holds: Callable[[float], bool] = lambda _: True
    is_aim: bool = False

    def text(self, value: float | None) -> str:
        return "" if value is None else f"{value:{self.form}}".replace("%", " %")

    def verdict(self, value: float | None) -> str:
        """Bold, if it misses what is wanted."""
        return self.text(value) if value is None or self.holds(value) else f"**{self.text(value)}**"


RESULT_ROWS = (
    Row("capacity, checks/s", ",.0f",
        lambda runs: summary(statistics.median, runs.threefold(), lambda one: one.capacity)),
    Row("exact decisions ÷ capacity, with many keys", ".2f",
        lambda runs: summary(statistics.median, runs.many_keys, Flood.exact_part),
        "at least 0.7", lambda value: value >= 0.7),
    Row("admissions by spent limits", ",", Runs.spent_admitted, "0", lambda value: value == 0),
    Row("honest checks admitted, when one spent key makes the excess", ".1%",
        lambda runs: summary(statistics.mean, runs.one_key, Flood.honest_admitted),
        "at least 95 %; aim: 99 %", lambda value: value >= 0.95),
    Row("answers that are late, missing, or errors on which callers fail open", ".1%", failing_open,
        "under 1 %", lambda value: value < 0.01),
    Row("at ten times the capacity: exact decisions ÷ capacity", ".2f",
        lambda runs: summary(statistics.median, runs.tenfold, Flood.exact_part),
        "aim: 0.9", lambda value: value >= 0.9, is_aim=True),
    Row("a crash at a fifth of the capacity: honest checks admitted", ".1%",
        lambda runs: statistics.median(map(Result.honest_admitted, runs.crashes)),
        "at least 99 %", lambda value: value >= 0.99),
)
METHOD_ROWS = (
    Row("loads measured", "d", lambda runs: len(steady(runs.threefold()))),
    Row("loads skipped, because the host's speed changed", "d",
        lambda runs: len(runs.threefold()) - len(steady(runs.threefold()))),
    Row("sent ÷ capacity", ".2f", lambda runs: summary(min, runs.threefold(), Flood.sent_part)),
    Row("honest checks admitted beside one spent key, with the skipped loads", ".1%",
        lambda runs: statistics.mean(map(Flood.honest_admitted, runs.one_key))),
    Row("honest checks admitted in the worst crash", ".1%",
        lambda runs: min(map(Result.honest_admitted, runs.crashes))),
)
ROWS = RESULT_ROWS + METHOD_ROWS


def with_spent(spent: Sequence[Group], *more: Group) -> list[Group]:
    return [Group(), *(dataclasses.replace(group, part=SPENT_PART) for group in spent), *more]


def report(name: str, result: Result) -> Result:
    counts = "; ".join(", ".join(f"{count:,} {what}" for what, count in tally.items() if count > 0)
                       for tally in result.tallies)
    lab.note(f"{name}: {result.exact_per_second():,.0f} exact of {result.sent_per_second():,.0f} a second ({counts})")
    return result


class Trial:
    """Loads on one subject."""

    def __init__(self, options: argparse.Namespace, name: str, generator: Generator,
                 degraded: Callable[[], int] = lambda: 0) -> None:
        """degraded: counts the degraded decisions so far, where answers do not show them."""
        self.options, self.name, self.generator, self.degraded = options, name, generator, degraded

    def offer(self, what: str, rate: float, groups: Sequence[Group] = (Group(),)) -> Result:
        before = self.degraded()
        result = self.generator.run(self.options.seconds, round(rate), groups)
        result.hidden_degraded = self.degraded() - before
        return report(f"{self.name}, {what}", result)

    def warm_up(self) -> None:
        """Counters are made, and become hot. Half a second without checks ends that."""
        if not self.options.smoke:
            self.generator.run(WARM_S)

    def capacity(self) -> tuple[float, float]:
        """With the speed that the servers' core had meanwhile."""
        self.warm_up()
        began_at = time.monotonic()
        capacity = self.generator.run(CAPACITY_S).exact_per_second()
        speed = statistics.mean(self.options.probe.speeds(began_at, time.monotonic()))
        if self.options.smoke:
            return SMOKE_CAPACITY, speed
        if capacity * CALM < 1:
            raise RuntimeError(f"{self.name} decides next to nothing, even in a closed loop")
        return capacity, speed

    def offer_at_speed(self, speed: float, what: str, rate: float,
                       groups: Sequence[Group] = (Group(),)) -> tuple[Result, bool]:
        """Also tells whether the servers' core has kept this speed."""
        began_at, stolen_before_s = time.monotonic(), speed_probe.stolen_s(int(lab.SERVER_CPU))
        result = self.offer(what, rate, groups)
        stolen_s = speed_probe.stolen_s(int(lab.SERVER_CPU)) - stolen_before_s
        is_steady = self.options.probe.has_kept(speed, began_at, began_at + self.options.seconds)
        is_steady &= stolen_s <= STOLEN_PART_MAX * self.options.seconds
        if not is_steady:
            lab.note(f"    the host's speed changed; it took the core for {stolen_s:.2f} s")
        return result, is_steady or self.options.smoke


def run_flood(trial: Trial, region: Region, case: Case, what: str, times: float, groups: Sequence[Group]) -> Flood:
    capacity, speed = trial.capacity()
    if trial.options.cold:
        time.sleep(COLD_S)
    with contextlib.ExitStack() as stack:
        if case.has_local_limits:
            generator = region.through_nginx(stack, trial.options.build, capacity)
            trial = Trial(trial.options, trial.name, generator, trial.degraded)
        return Flood(capacity, *trial.offer_at_speed(speed, f"{what} at {capacity:,.0f}", times * capacity, groups))


def run_floods(rounds: int, loads_max: int, run_one: Callable[[], Flood]) -> list[Flood]:
    """Until so many were steady. Whether one counts never depends on its result."""
    floods: list[Flood] = []
    while len(steady(floods)) < rounds and len(floods) < loads_max:
        floods.append(run_one())
    return floods


def slow_down_behind_nginx(region: Region, trial: Trial) -> None:
    """Until nginx can carry a flood of the nodes. Otherwise the load would stall in nginx, and the nodes be idle."""
    def rate() -> float:
        return statistics.median(trial.generator.run(CAPACITY_S).exact_per_second() for _ in range(3))

    nginx_rate = rate()  # with a whole core, the nodes are faster than nginx
    part = region.slow_down(trial.options.nginx_core)
    while FLOOD * rate() > NGINX_USE_MAX * nginx_rate:
        part.value *= SLOWER
        if part.value < NODES_PART_MIN:
            raise RuntimeError(f"the nodes cannot be made slow enough for nginx's {nginx_rate:,.0f} requests a second")
    lab.note(f"{trial.name}: nginx carries {nginx_rate:,.0f} a second; the nodes get {part.value:.2f} of their core")


def start_case(stack: contextlib.ExitStack, options: argparse.Namespace, case: Case) -> tuple[Region, Trial]:
    region = Region(stack, options.nodes, case.workers)
    region.start()
    if case.is_nginx:
        trial = Trial(options, case.name, region.through_nginx(stack, options.build), region.degraded)
    else:
        trial = Trial(options, case.name, region.over_rpc(options.build, case.has_ids))
    if case.is_nginx and options.nginx_core < 1:
        slow_down_behind_nginx(region, trial)
    trial.warm_up()
    return region, trial


def run_crash(options: argparse.Namespace, case: Case) -> Result:
    """In a region of its own. The generator has no failover, so over RPC it asks only the survivors. nginx asks all."""
    with contextlib.ExitStack() as stack:
        region, trial = start_case(stack, options, case)
        groups, victim = with_spent(region.spend()), region.nodes[-1]
        capacity, _ = trial.capacity()
        generator = region.through_nginx(stack, options.build, capacity) if case.has_local_limits else trial.generator
        addresses = [one for one in generator.addresses if one != f"{victim.host}:{victim.rpc_port}"]
        seconds = CRASH_AT_S + 1 if options.smoke else CRASH_S
        load = dataclasses.replace(generator, addresses=addresses).start(seconds, round(CALM * capacity), groups)

        time.sleep(CRASH_AT_S)
        victim.kill()
        return report(f"{case.name}, a crash at {capacity:,.0f}", flood_lab.result_of(load, seconds))


def run_case(options: argparse.Namespace, case: Case) -> Runs:
    with contextlib.ExitStack() as stack:
        region, trial = start_case(stack, options, case)

        def floods(rounds: int, what: str, times: float, has_flooder: bool = False) -> list[Flood]:
            spent = region.spend()
            flooder = dataclasses.replace(spent[0], keys=1, part=1 - options.honest / FLOOD - len(spent) * SPENT_PART)
            groups = with_spent(spent, flooder) if has_flooder else with_spent(spent)
            loads_max = rounds * LOADS_PER_ROUND_MAX if case.is_required() and times == FLOOD else OPTIONAL_LOADS_MAX
            return run_floods(rounds, loads_max, lambda: run_flood(trial, region, case, what, times, groups))

        rounds = options.rounds if case.is_required() else 1
        many_keys, one_key = floods(rounds, "many keys", FLOOD), floods(rounds, "one key", FLOOD, has_flooder=True)
        tenfold = [] if case.is_nginx else floods(1, "ten times", TENFOLD)
    crashes = [run_crash(options, case) for _ in range(1 if options.smoke else CRASHES)]
    return Runs(many_keys, one_key, tenfold, crashes)


def flood_table(cases: dict[Case, Runs]) -> str:
    rows = [(row.name, *(row.verdict(row.value(runs)) for runs in cases.values()), row.wanted) for row in ROWS]
    return str(lab.table(("at three times the capacity", *(case.title for case in cases), "required"), rows))


def misses(cases: dict[Case, Runs]) -> list[str]:
    """A required value that could not be measured is missed too."""
    return [f"{case.name}: {row.name}" for case, runs in cases.items() for row in ROWS
            if case.is_required() and not row.is_aim and ((value := row.value(runs)) is None or not row.holds(value))]


def curve_point(trial: Trial, speed: float, rate: float) -> tuple[float, Result]:
    """The first load at this speed, or else the last one."""
    for _ in range(OPTIONAL_LOADS_MAX):
        if trial.generator.protocol == "rpc":
            trial.warm_up()
        result, is_steady = trial.offer_at_speed(speed, f"{rate:,.0f} a second", rate)
        if is_steady:
            break
    return rate, result


def run_curve(options: argparse.Namespace) -> str:
    """Both get the same rates, which are multiples of the region's capacity. Returns the chart."""
    with contextlib.ExitStack() as stack:
        region = Region(stack, options.nodes)
        region.start()
        trial = Trial(options, "curve", region.over_rpc(options.build))
        trial.warm_up()
        capacity, speed = trial.capacity()
        rates = [times * capacity for times in (CURVE[-1:] if options.smoke else CURVE)]
        ours = [curve_point(trial, speed, rate) for rate in rates]
    with contextlib.ExitStack() as stack:
        trial = Trial(options, "Redis", flood_lab.start_redis(stack, options.build))
        theirs = [curve_point(trial, speed, rate) for rate in rates]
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
        pairs = [[trial.capacity()[0] for trial in trials] for _ in range(3 * options.rounds)]
    ratios = [ours / max(other, 1) for ours, other in pairs]
    if statistics.median(ratios) < PIPELINED_AIM:
        lab.note(f"an aim is missed: pipelined throughput, with {delay_ms} ms between nodes")
    return (f"{delay_ms} ms between nodes" if delay_ms > 0 else "loopback",
            *(lab.spread(side) for side in zip(*pairs, strict=True)), lab.spread(ratios, ".2f"))


def pipelined_table(options: argparse.Namespace) -> str:
    rows = [pipelined_row(options, delay_ms) for delay_ms in ((DELAY_MS,) if options.smoke else (0, DELAY_MS))]
    return str(lab.table(("pipelined, exact decisions/s", "this build", "the other", "ratio"), rows))


def manual_table(rows: Sequence[Row], cases: dict[Case, Runs]) -> str:
    lines = [(row.name, *(row.text(row.value(runs)) for runs in cases.values())) for row in rows]
    return str(lab.table(("at three times the capacity", *(case.title for case in cases)), lines))


def publish(cases: dict[Case, Runs]) -> None:
    chart = f"![Exact decisions against offered load, for three nodes and plain Redis](../images/{CHART.name})"
    recommended = {case: runs for case, runs in cases.items() if case.is_required()}
    page.publish(HEADING, f"{manual_table(RESULT_ROWS, recommended)}\n{chart}")
    page.publish(HEADING, manual_table(METHOD_ROWS, cases), page.MEASURING)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--only", action="append", choices=NAMES)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=2, help="of each load")
    parser.add_argument("--honest", type=float, default=0.5, help="the honest load beside one key, in capacities")
    parser.add_argument("--nginx-core", type=float, default=0.2, help="the most of their core for nodes behind nginx")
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
    load_s = WARM_S + CAPACITY_S + COLD_S + options.seconds
    if options.seconds <= 0 or options.rounds * LOADS_PER_ROUND_MAX * load_s > flood_lab.REFILL_S:
        parser.error("--seconds must be above 0; with so many or so long rounds, spent keys would refill")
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


def run(options: argparse.Namespace) -> None:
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
        publish(cases)
    if "pipelined" in options.only and options.beside:
        print(pipelined_table(options), flush=True)
    if options.smoke:
        silent = [case.name for case, runs in cases.items()
                  if not all(sum(one.result.total(what) for one in runs.threefold())
                             for what in ("admitted", "denied"))]
        sys.exit(f"no admission or no denial: {', '.join(silent)}" if silent else 0)
    sys.exit("\n  ".join(["missed:", *misses(cases)]) if misses(cases) else 0)


def main() -> None:
    options = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # the servers are stopped on the way out
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    os.sched_setaffinity(0, {int(lab.CLIENT_CPU)})
    with contextlib.ExitStack() as stack:
        options.probe = speed_probe.SpeedProbe(stack, int(lab.SERVER_CPU))
        run(options)


if __name__ == "__main__":
    main()
