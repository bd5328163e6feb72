"""Runs the simulator under seeds that nobody chose, spread over all its modes, on all cores.

    python3 chaos/scripts/seeds.py HEADROOM-CHAOS [--seeds N] [--first SEED|commit|random] [--longer N] [--mode NAME]
                                   [--clean] [--layout NAME]

A seed decides its mode and every other option. Each failure is printed with the command that repeats it. The summary
gives each mode's share of answers that were judged, and the algorithms that no run exhausted."""
import argparse
import collections
import concurrent.futures
import dataclasses
import json
import os
import pathlib
import random
import secrets
import shlex
import subprocess
import sys
import time
import typing

ROOT = pathlib.Path(__file__).resolve().parents[2]
SECONDS_MAX = 10_800  # simulated
TIMEOUT_S = 600  # most runs take less than a second
CLEAN_JUDGED_MIN = 0.9  # of all denials, with right clocks and only clean stops
RUNS_TO_EXHAUST = 20  # a mode with so many runs must have exhausted a limit of each of its algorithms


@dataclasses.dataclass(frozen=True)
class Mode:
    """What the runs of one mode choose from."""
    name: str
    limits: tuple[str, ...]  # options of the simulator, or limits files
    regions: tuple[int, ...] = (1,)
    nodes: tuple[int, ...] = (2, 3, 3, 3, 4, 5)
    rps: tuple[int, ...] = (10, 50, 100, 300, 1000)
    seconds: tuple[int, ...] = (60, 90, 120)
    faults: tuple[str, ...] = ("all", "half")  # or as for --faults
    workload: str = "mixed"
    more: str = ""


def examples(*names: str) -> tuple[str, ...]:
    return tuple(f"docs/examples/{name}/limits.yaml" for name in names)


def samples(*names: str) -> tuple[str, ...]:
    return tuple(f"chaos/defects/{name}.yaml" for name in names)


REGIONAL = ("", "", "", "--policy", *examples("classic", "plans", "route-cost", "window-edge"))
LAYOUTS = ("spread", "spread", "single-owner")
STORE_FAULTS = "crash,stop,pause,disk-slow,disk-fail,disk-full"
MODES = (
    Mode("alone", REGIONAL, regions=(1, 2, 4), nodes=(1,), rps=(3, 30, 100), seconds=(120, 600, 1800)),
    Mode("region", REGIONAL),
    Mode("long", REGIONAL, nodes=(2, 3), rps=(3, 10, 30), seconds=(300, 600)),
    Mode("regions", REGIONAL, regions=(2, 3, 3, 5), nodes=(2, 3), rps=(30, 100, 300, 600)),
    Mode("policy", ("--policy", *samples("tenants"), *examples("login", "saas", "llm-gateway")), nodes=(1, 2, 3, 3)),
    Mode("stores", ("", "", *samples("stored", "fallback", "slots")), nodes=(1, 2, 3, 3), faults=(STORE_FAULTS,)),
    Mode("fallback", samples("fallback"), nodes=(3, 4, 5), rps=(100, 400)),
    Mode("hot", samples("hot", "hot", "hot-windows", "exhausted", "burst"), nodes=(3, 4), rps=(3000,),
         seconds=(50,)),
    Mode("ids", ("", *samples("hot", "hot-first")), nodes=(1, 3, 3, 4), rps=(1000,), seconds=(150,), more="--ids"),
    Mode("hot-loose", samples("hot-loose"), regions=(2,), nodes=(2, 3), rps=(2000,), seconds=(40,), more="--keys 10"),
    Mode("strict", ("--caps",), regions=(2, 3), nodes=(2, 3), rps=(30, 100, 200), seconds=(60, 90)),
    Mode("loose", ("--loose", *samples("loose-small")), regions=(1, 2, 3), nodes=(2, 3), rps=(30, 100, 200),
         seconds=(60, 90)),
    Mode("customers", ("--loose",), regions=(2, 3), nodes=(2, 3), rps=(100, 200), seconds=(60, 90),
         faults=("all", "half", "cut", "whole-regions"), workload="customers"),
    Mode("across", samples("across"), regions=(2, 3, 3, 4), nodes=(2, 2, 3), rps=(50, 100), seconds=(60, 90),
         faults=("whole-regions", "whole-regions", "whole-regions,crash,stop,pause", "all"), more="--keys 100"),
    Mode("fitted", examples("global", "payments", "plans", "saas"), regions=(2, 3), nodes=(2, 3), rps=(100, 300),
         seconds=(60,), workload="fitted"),
    Mode("amounts", samples("amounts", "overrides", "loans"), regions=(1, 1, 2), nodes=(2, 3), rps=(30, 100, 300)),
    Mode("credits", samples("credits"), regions=(1, 2, 2), nodes=(1, 2, 3, 3), rps=(30, 100, 300)),
    Mode("first-use", samples("first-use"), nodes=(1, 2, 3, 3), rps=(30, 100, 300)),
    Mode("operator", ("", "--caps", "--loose", "--quotas", *samples("loose-small")), regions=(1, 2, 3), nodes=(2, 3),
         rps=(30, 100), more="--operator"),
    Mode("quotas", ("--quotas",), regions=(1, 2, 2, 3), nodes=(2, 3), rps=(30, 50), seconds=(90, 120),
         faults=("none",), more="--operator --keys 30"),
    Mode("shared", samples("shared"), nodes=(2, 3, 3), rps=(5000,), seconds=(50,), more="--keys 100"),
    Mode("reserved", samples("reserved"), nodes=(3, 3, 3, 4), rps=(300, 1000), seconds=(30, 40),
         faults=("starve", "starve", "starve,crash", "all"), more="--ids --keys 1000"),
    Mode("transfers", ("--quotas", *samples("custody")), regions=(1, 1, 2), nodes=(2, 3, 3, 3, 4),
         rps=(50, 100, 300), seconds=(50, 60, 90), faults=("transfers",),
         more="--keys 1000 --start 2026-01-10T12:00:00Z"),
    Mode("pools", samples("custody"), nodes=(3, 3, 4), rps=(600,), seconds=(50,), faults=("transfers,small-pools",),
         more="--keys 100000"),
    Mode("pools-faults", samples("custody"), nodes=(2, 3, 3, 4), rps=(600,), seconds=(50,), more="--keys 100000",
         faults=("small-pools,crash,stop,pause", "small-pools,reboot,power-loss",
                 "small-pools,starve,disk-slow,crash")),
    Mode("levels", ("--quotas",), regions=(1, 1, 2), nodes=(2, 3, 3), rps=(50, 100), seconds=(50, 60),
         faults=("downgrade", "downgrade,transfers"), more="--keys 1000"),
    Mode("slow-links", samples("across", "across", "loose-small"), regions=(3, 3, 4), nodes=(2, 2, 3),
         rps=(50, 100), seconds=(60, 90), faults=("slow-links", "slow-links", "slow-links,whole-regions,crash"),
         more="--keys 100"),
    Mode("moving", ("--loose", *samples("moving", "moving")), regions=(2, 2, 3), nodes=(2, 3), rps=(100, 200),
         seconds=(60, 90), faults=("whole-regions", "whole-regions,power-loss", "all"), workload="moving",
         more="--keys 200"),
    Mode("overload", samples("overload", "overload-quota"), nodes=(2, 3, 3), rps=(100, 200, 1000), seconds=(30, 40),
         faults=("overload", "overload", "overload,crash,pause,disk-slow"), workload="customers", more="--keys 200"),
    Mode("heavy-keys", samples("overload"), nodes=(2, 3, 3), rps=(200, 1000), seconds=(30,), faults=("overload",),
         more="--keys 10"),
)


@dataclasses.dataclass(frozen=True)
class Run:
    mode: str
    seconds: int
    command: list[str]


@dataclasses.dataclass
class Summary:
    """Of the runs of one mode."""
    runs: int = 0
    seconds: int = 0
    failed: int = 0
    counts: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    exhausted: dict[str, bool] = dataclasses.field(default_factory=dict)  # by algorithm

    def add(self, run: Run, report: dict[str, typing.Any]) -> None:
        self.runs += 1
        self.seconds += run.seconds
        self.failed += not report["passed"]
        for kind in ("admissions", "denials"):
            self.counts.update({f"{kind} {key}": count for key, count in report.get(kind, {}).items()})
        for each in report.get("invariants", ()):
            if each["name"] == "usage-exact":
                self.counts.update({"figures judged": each["checked"], "figures skipped": each["skipped"]})
            if each["name"] == "stored-counts-kept":
                self.counts.update({"stored judged": each["checked"], "stored skipped": each["skipped"]})
        self.counts.update({key: report.get(key, 0) for key in ("triggered", "untriggered")})
        for limit in report.get("central", {}).get("limits", ()):
            if limit["decided"] > 0 and not limit.get("shadow"):
                algorithm = limit["algorithm"]
                self.exhausted[algorithm] = limit["exhausted"] or self.exhausted.get(algorithm, False)

    def judged(self, kind: str) -> float:
        judged, skipped = self.counts[f"{kind} judged"], self.counts[f"{kind} skipped"]
        return judged / max(judged + skipped, 1)


def output_of(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, cwd=ROOT).stdout


def fault_kinds(chaos: str) -> list[str]:
    section = next(text for text in output_of(chaos, "list").split("\n\n") if text.startswith("faults"))
    return [line.split()[0] for line in section.splitlines()[1:]]


def first_seed(text: str) -> int:
    if text == "random":
        return secrets.randbits(48)
    if text == "commit":
        return int(output_of("git", "-c", f"safe.directory={ROOT}", "rev-parse", "HEAD")[:12], 16)
    return int(text)


def draw(chaos: str, seed: int, mode: Mode, kinds: list[str], longer: int, clean: bool = False,
         layout: str | None = None) -> Run:
    """The simulator draws the rest from the seed: keys, the flush interval, routing and the faults' schedule."""
    rng = random.Random(seed)
    seconds = min(rng.choice(mode.seconds) * longer, SECONDS_MAX)
    limits, faults = rng.choice(mode.limits), rng.choice(mode.faults)
    if faults == "half":
        faults = ",".join(rng.sample(kinds, len(kinds) // 2))
    if clean:
        faults = "stop,reboot --clocks right"
    options = (f"--seed {seed} --regions {rng.choice(mode.regions)} --nodes {rng.choice(mode.nodes)} "
               f"--workers {rng.choice((1, 1, 2, 3))} --rps {rng.choice(mode.rps)} --lasts {seconds}s {mode.more} "
               f"{'--limits ' if limits.endswith('.yaml') else ''}{limits} "
               f"{'' if faults == 'all' else '--faults ' + faults}")
    options += f" --layout {layout or rng.choice(LAYOUTS)}"
    return Run(mode.name, seconds, [chaos, "sim", "--workload", mode.workload, *options.split()])


def report_of(command: list[str]) -> dict[str, typing.Any]:
    """The run's JSON, and under "failure" the text to print if it has not passed."""
    try:
        done = subprocess.run([*command, "--json"], capture_output=True, text=True, check=False, cwd=ROOT,
                              timeout=TIMEOUT_S)
    except subprocess.TimeoutExpired:
        return {"passed": False, "failure": f"  no end after {TIMEOUT_S} s"}
    if done.returncode not in (0, 1):
        return {"passed": False, "failure": f"  exit status {done.returncode}: {done.stderr.strip()}"}
    report: dict[str, typing.Any] = json.loads(done.stdout)
    report["failure"] = "\n".join(f"  {each['name']}, {each['violated']} times, first at {each['first_ms']} ms: "
                                  f"{each['first']}" for each in report["invariants"] if each["violated"])
    return report


def print_summary(summaries: dict[str, Summary]) -> None:
    print(f"{'mode':10} {'runs':>6} {'hours':>7} {'failed':>7} {'admissions judged':>18} {'denials judged':>15} "
          f"{'figures judged':>15} {'stored judged':>14}")
    for name, summary in summaries.items():
        print(f"{name:10} {summary.runs:6} {summary.seconds / 3600:7.1f} {summary.failed:7} "
              f"{summary.judged('admissions'):18.1%} {summary.judged('denials'):15.1%} "
              f"{summary.judged('figures'):15.1%} {summary.judged('stored'):14.1%}")


def gaps_of(summaries: dict[str, Summary], total: Summary, clean: bool) -> list[str]:
    """Why the runs show too little, although they may have passed."""
    gaps = []
    for name, summary in summaries.items():
        spared = sorted(algorithm for algorithm, was in summary.exhausted.items() if not was)
        if spared and summary.runs >= RUNS_TO_EXHAUST:
            gaps.append(f"mode {name} never exhausted {', '.join(spared)}")
        if summary.counts["untriggered"] > summary.counts["triggered"] and summary.runs >= RUNS_TO_EXHAUST:
            gaps.append(f"in mode {name}, most faults that waited for a transfer never struck")
    if clean and total.judged("denials") < CLEAN_JUDGED_MIN:
        gaps.append(f"less than {CLEAN_JUDGED_MIN:.0%} of the denials were judged")
    return gaps


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("chaos", help="the path of headroom-chaos")
    parser.add_argument("--seeds", type=int, default=1000, help="how many (default 1000)")
    parser.add_argument("--first", default="commit", help="the first seed, or commit (default), or random")
    parser.add_argument("--longer", type=int, default=1, help="make each run so many times as long")
    parser.add_argument("--mode", action="append", choices=[mode.name for mode in MODES], help="only these modes")
    parser.add_argument("--clean", action="store_true", help="right clocks, and no fault but clean stops")
    parser.add_argument("--layout", choices=sorted(set(LAYOUTS)), help="only this layout")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="runs at a time (default: all cores)")
    options = parser.parse_args()
    chaos, first, began = os.path.abspath(options.chaos), first_seed(options.first), time.monotonic()
    modes = [mode for mode in MODES if options.mode is None or mode.name in options.mode]
    kinds = fault_kinds(chaos)
    runs = [draw(chaos, seed, modes[seed % len(modes)], kinds, options.longer, options.clean, options.layout)
            for seed in range(first, first + options.seeds)]
    print(f"{len(runs)} seeds from {first}; commands run in {ROOT}", flush=True)
    summaries = {mode.name: Summary() for mode in modes if any(run.mode == mode.name for run in runs)}
    total = Summary()
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        for run, report in zip(runs, pool.map(report_of, [run.command for run in runs]), strict=True):
            summaries[run.mode].add(run, report)
            total.add(run, report)
            if not report["passed"]:
                print(f"failed: {shlex.join(run.command)}\n{report['failure']}", flush=True)
    print_summary({**summaries, "all": total})
    print(f"{total.counts['triggered']} faults struck inside a transfer; {total.counts['untriggered']} never struck")
    gaps = gaps_of(summaries, total, options.clean)
    for gap in gaps:
        print(gap)
    print(f"{total.runs - total.failed} of {total.runs} seeds passed in {time.monotonic() - began:.0f} s")
    return 1 if total.failed or gaps else 0


if __name__ == "__main__":
    sys.exit(main())
