"""A cap for each customer over three regions: Headroom from `headroom init`, beside Redis and Gubernator, all with TLS.

    python3 bench/main_use.py BUILD [--only NAME]... [--rounds N] [--rates LOW HIGH] [--smoke] [--publish]

Prints the first tables of docs/reference/benchmarks.md in about seven minutes, and each turn on standard error. The
first run also builds Gubernator, if Go is installed. docs/internals/measuring.md has the method. The exit status is 1
if a check failed outside a cut, or the method did not work. BUILD needs the targets headroomd, headroom, headroom-chaos
and callers."""
import argparse
import contextlib
import dataclasses
import pathlib
import sys
from collections.abc import Iterator

import lab
import main_use_report
import page
import peers
from main_use_loads import measure_accuracy, measure_speed
from main_use_report import Results
from main_use_subjects import CENTRAL, GUBERNATOR, HEADROOM, STARTS
from main_use_world import DELAY_MS, World

HEADING, CHART = "## The main use", page.DOCS / "images/main-use.svg"
CHART_TEXT = "Latency, excess over the cap, answers in a cut, CPU and memory of Headroom, Redis and Gubernator"


@dataclasses.dataclass(frozen=True)
class Plan:
    rates: tuple[int, int]  # checks a second in each region
    seconds: tuple[float, float, float]  # of those two loads, and of the highest rate
    warm_up_s: float
    headroom_warm_up_s: float  # longer, since small spending is reported to the other regions within 5 s
    greedy: int  # customers
    greedy_s: float

    def loads(self) -> dict[int, float]:
        """Seconds by rate; 0: as answers come."""
        return dict(zip((*self.rates, 0), self.seconds))


FULL = Plan((200, 2000), (5, 4, 3), warm_up_s=1.5, headroom_warm_up_s=5, greedy=10, greedy_s=10)
SMOKE = Plan((20, 200), (0.5, 0.5, 0.2), warm_up_s=0.1, headroom_warm_up_s=0.1, greedy=1, greedy_s=2.5)


def take_turns(name: str, build: pathlib.Path, plan: Plan, is_last: bool, results: Results) -> None:
    """The subject runs alone, since even idle servers would take a part of the cores."""
    with contextlib.ExitStack() as stack:
        subject = STARTS[name](World(build, stack))
        warm_up_s = plan.headroom_warm_up_s if name == HEADROOM else plan.warm_up_s
        for rate, seconds in plan.loads().items():
            turn = measure_speed(subject, rate, warm_up_s, seconds)
            lab.note(f"{name}, {main_use_report.load_name(rate)}: {turn.cost_us():.0f} µs, "
                     f"{turn.per_second():,.0f} checks/s, {sum(seen.errors for seen in turn.regions)} errors")
            results.speed[rate].setdefault(name, []).append(turn)
        if is_last:
            results.accuracy[name] = measure_accuracy(subject, plan.greedy, plan.greedy_s)


def faults(results: Results) -> Iterator[str]:
    """What makes a run invalid. The central Redis is the control: it is exact, far away, and lost in a cut."""
    for rate, subjects in results.speed.items():
        for name, turns in subjects.items():
            if any(seen.errors for turn in turns for seen in turn.regions):
                yield f"{name} had errors at {main_use_report.load_name(rate)}"
            if name == CENTRAL and main_use_report.latency_ms(turns, "p50") < 1.9 * DELAY_MS:
                yield "the links do not delay"
    for name, one in results.accuracy.items():
        if one.steady.unanswered or one.burst.unanswered:
            yield f"{name} had errors for greedy customers"
        if name == CENTRAL and not 0.9 < one.steady.admitted / one.steady.cap < 1.1:
            yield "the central Redis does not enforce the cap"
        if name == CENTRAL and one.honest.errors < one.honest.answers:
            yield "the cut lets checks through"


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("build", type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("--only", action="append", choices=[*STARTS])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--rates", type=int, nargs=2, default=FULL.rates, metavar=("LOW", "HIGH"),
                        help="checks a second in each region")
    parser.add_argument("--smoke", action="store_true", help="one short round, with Gubernator only if it is built")
    parser.add_argument("--chart", type=pathlib.Path, help=f"where the chart goes (default: {CHART.name} in BUILD)")
    parser.add_argument("--publish", action="store_true", help="write the tables and the chart into the manual")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if not 0 < options.rates[0] < options.rates[1]:
        parser.error("--rates must be above 0, and ascend")
    if options.publish and (options.only or options.smoke):
        parser.error("--publish needs a whole run")
    for program in ("headroomd", "headroom", "headroom-chaos", "bench/callers"):
        if not (options.build / program).exists():
            parser.error(f"{options.build / program} is not built")
    return options


def subjects_of(options: argparse.Namespace) -> list[str]:
    names = [name for name in STARTS if name in (options.only or STARTS)]
    if GUBERNATOR in names and not (peers.tool("gubernator").exists() if options.smoke else
                                    peers.is_there("gubernator")):
        if options.publish or options.only:
            sys.exit("Gubernator is needed, but not built")
        names.remove(GUBERNATOR)
    return names


def main() -> None:
    options = parse()
    names = subjects_of(options)
    plan = SMOKE if options.smoke else dataclasses.replace(FULL, rates=tuple(options.rates))
    rounds = 1 if options.smoke else options.rounds
    machine = lab.machine()
    results = Results({rate: {} for rate in plan.loads()}, {})
    for number in range(1, rounds + 1):
        for name in names:
            take_turns(name, options.build, plan, number == rounds, results)

    tables, chart = main_use_report.tables(results), main_use_report.chart(results)
    print(machine, tables, sep="\n\n", flush=True)
    (options.chart or options.build / CHART.name).write_text(chart, encoding="utf-8")
    if problems := [*faults(results)]:
        sys.exit("\n".join(problems))
    if options.publish:
        CHART.write_text(chart, encoding="utf-8")
        page.publish(HEADING, f"![{CHART_TEXT}](../images/{CHART.name})\n\n{tables}")


if __name__ == "__main__":
    main()
