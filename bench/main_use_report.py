"""The tables and the chart of main_use.py."""
import dataclasses
import statistics
from collections.abc import Callable, Iterable, Iterator

import bar_chart
import lab
from everyday import KEPT_UP
from main_use_loads import Accuracy, Excess, Seen, Speed
from main_use_subjects import HEADROOM, REGIONAL
from main_use_world import DELAY_MS, REGIONS

MIB = 1 << 20


@dataclasses.dataclass
class Results:
    speed: dict[int, dict[str, list[Speed]]]  # by rate and subject, a turn for each round
    accuracy: dict[str, Accuracy]  # by subject


def latency_ms(turns: list[Speed], quantile: str, choose: Callable[[Iterable[int]], int] = max) -> float:
    """Of the slowest region, unless `choose` takes another."""
    return statistics.median(choose(getattr(seen, f"{quantile}_ns") for seen in turn.regions) for turn in turns) / 1e6


def cost_us(turns: list[Speed]) -> int:
    """As it is printed, so that the ratios follow from the tables."""
    return round(statistics.median(turn.cost_us() for turn in turns))


def memory_mib(turns: list[Speed]) -> float:
    return statistics.median(turn.memory_bytes for turn in turns) / MIB


def per_second(turns: list[Speed]) -> float:
    return statistics.median(turn.per_second() for turn in turns)


def load_name(rate: int) -> str:
    return f"{rate:,} a second in each region" if rate > 0 else "the highest rate"


def remarks(rate: int, name: str, turns: list[Speed]) -> Iterator[str]:
    if per_second(turns) < KEPT_UP * rate * len(REGIONS):
        yield f'The machine did not carry this rate for "{name}", so that latency is time in a queue.'
    for what, words in ("denied", "denials"), ("degraded", "degraded answers"), ("errors", "errors"):
        if count := sum(getattr(seen, what) for turn in turns for seen in turn.regions):
            yield f'"{name}" gave {count:,} {words}.'


def speed_table(rate: int, subjects: dict[str, list[Speed]]) -> str:
    heads = (load_name(rate), "checks/s, all regions", "p50, ms (fastest region)", "p99, ms", "CPU, µs (range)",
             f"÷ {REGIONAL}", "memory, MiB")
    rows = [(name, f"{per_second(turns):,.0f}",
             f"{latency_ms(turns, 'p50'):,.2f} ({latency_ms(turns, 'p50', min):,.2f})",
             f"{latency_ms(turns, 'p99'):,.1f}", lab.spread([turn.cost_us() for turn in turns]),
             f"{cost_us(turns) / cost_us(subjects[REGIONAL]):.2f}" if REGIONAL in subjects else "",
             f"{memory_mib(turns):.0f}") for name, turns in subjects.items()]
    below = " ".join(remark for name, turns in subjects.items() for remark in remarks(rate, name, turns))
    return str(lab.table(heads, rows)) + (f"\n{below}\n" if below else "")


def excess_cell(excess: Excess) -> str:
    cell = f"{excess.percent():.1f} % ({excess.admitted:,} of {excess.cap:,})"
    return cell + (f"; {excess.percent(fails_open=True):.1f} % if callers fail open" if excess.unanswered else "")


def honest_cell(seen: Seen) -> str:
    counts = {"admitted": seen.admitted, "denied": seen.answers - seen.admitted - seen.errors,
              "without an answer": seen.errors}
    return ", ".join(f"{count:,} {what}" for what, count in counts.items() if count > 0)


def accuracy_table(subjects: dict[str, Accuracy]) -> str:
    heads = ("setup", "excess: steady load", "excess: a burst in every region at once",
             "excess: a region is cut off", "checks below the cap, in the cut region", "their p99, ms")
    rows = [(name, *map(excess_cell, (one.steady, one.burst, one.cut)), honest_cell(one.honest),
             f"{one.honest.p99_ns / 1e6:,.1f}") for name, one in subjects.items()]
    return str(lab.table(heads, rows))


def tables(results: Results) -> str:
    return "\n".join([*(speed_table(rate, subjects) for rate, subjects in results.speed.items()),
                      accuracy_table(results.accuracy)])


def chart(results: Results) -> str:
    low, high, *_ = results.speed
    at_low, at_high, accuracy = results.speed[low].values(), results.speed[high].values(), results.accuracy.values()
    panels = [
        bar_chart.Panel("Median latency", f"slowest region, at {low:,} a second", "ms", ".2f",
                        [latency_ms(turns, "p50") for turns in at_low]),
        bar_chart.Panel("Excess over the cap", "steady load in all regions", "%", ".1f",
                        [one.steady.percent() for one in accuracy]),
        bar_chart.Panel("Checks without an answer", "in a region that is cut off", "%", ".0f",
                        [100 * one.honest.errors / one.honest.answers for one in accuracy]),
        bar_chart.Panel("CPU for a check", load_name(low), "µs", ",.0f", [*map(cost_us, at_low)]),
        bar_chart.Panel("CPU for a check", load_name(high), "µs", ",.0f", [*map(cost_us, at_high)]),
        bar_chart.Panel("Memory of all servers", load_name(high), "MiB", ".0f", [*map(memory_mib, at_high)]),
    ]
    return bar_chart.picture(f"A cap for each customer over three regions, {DELAY_MS} ms apart. Shorter is better.",
                             [*results.accuracy], HEADROOM, panels)
