"""Shows that seeds which nobody chose catch gross defects: at least one seed in 16 must catch each.

    python3 chaos/scripts/catches.py HEADROOM-CHAOS [--first SEED|commit|random] [--seeds N] [--defect NAME] [--measure]

The program must be built with HEADROOM_DEFECTS. The runs are those of seeds.py, in the modes that use the defective
feature (MODES_OF). A seed catches a defect if an invariant is violated with it, and none without it. The search for a
defect ends once it has its catches, unless --measure is given."""
import argparse
import collections
import concurrent.futures
import dataclasses
import functools
import math
import os
import shlex
import sys

import seeds

ONE_IN = 16
MODES_OF = {
    "shedding-stays": ("heavy-keys",),
    "window-leaks": ("region", "fallback"),
    "detour-stays": ("across", "slow-links"),
    "relay-drops": ("across", "slow-links"),
    "step-stays-held": ("across",),
    "step-hold-ends": ("across",),
    "reset-repeats": ("across", "loose"),
    "reset-once": ("across", "loose"),
    "silence-stays": ("across", "customers", "moving"),
    "reports-stall": ("across", "customers", "moving"),
    "no-custody": ("transfers", "pools", "pools-faults"),
}


@dataclasses.dataclass(frozen=True)
class Trial:
    """One seed with one defect."""
    violated: tuple[str, ...] = ()  # the invariants that caught it
    failure: str = ""  # of the same run without the defect


@functools.cache
def failure_without_defect(command: tuple[str, ...]) -> str:
    """Empty if the run passes. Several defects share their runs."""
    report = seeds.report_of([*command, "--no-shrink"])
    return "" if report["passed"] else f"failed without a defect: {shlex.join(command)}\n{report['failure']}"


def try_defect(defect: str, run: seeds.Run) -> Trial:
    """A crash has no invariants, and so catches nothing."""
    report = seeds.report_of([*run.command, "--no-shrink", "--defect", defect])
    violated = tuple(each["name"] for each in report.get("invariants", ()) if each["violated"])
    failure = failure_without_defect(tuple(run.command)) if violated else ""
    return Trial(failure=failure) if failure else Trial(violated)


def search(defect: str, runs: list[seeds.Run], jobs: int, measures: bool) -> bool:
    needed = math.ceil(len(runs) / ONE_IN)
    trials: list[Trial] = []
    caught = 0
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        while len(trials) < len(runs) and (measures or caught < needed):
            trials += pool.map(functools.partial(try_defect, defect), runs[len(trials):len(trials) + jobs])
            caught = sum(bool(trial.violated) for trial in trials)
    invariants = collections.Counter(name for trial in trials for name in trial.violated)
    failures = [trial.failure for trial in trials if trial.failure]
    names = ", ".join(f"{name} {count}" for name, count in invariants.most_common())
    print(f"{defect:16} {caught:3} of {len(trials):3} {'MISSED ' if caught < needed else ''}{names}", *failures,
          sep="\n", flush=True)
    return caught >= needed and not failures


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("chaos", help="the path of headroom-chaos")
    parser.add_argument("--first", default="commit", help="the first seed, or commit (default), or random")
    parser.add_argument("--seeds", type=int, default=64, help="how many for each defect, at most (default 64)")
    parser.add_argument("--defect", action="append", choices=list(MODES_OF), help="only these defects")
    parser.add_argument("--measure", action="store_true", help="run all seeds")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="runs at a time (default: all cores)")
    options = parser.parse_args()
    if options.seeds < 1 or options.jobs < 1:
        parser.error("--seeds and --jobs must be at least 1")
    chaos, first = os.path.abspath(options.chaos), seeds.first_seed(options.first)
    kinds = seeds.fault_kinds(chaos)
    print(f"seeds from {first} that caught each defect; commands run in {seeds.ROOT}", flush=True)
    results = []
    for defect in options.defect or MODES_OF:
        modes = [mode for mode in seeds.MODES if mode.name in MODES_OF[defect]]
        runs = [seeds.draw(chaos, seed, modes[seed % len(modes)], kinds, longer=1)
                for seed in range(first, first + options.seeds)]
        results.append(search(defect, runs, options.jobs, options.measure))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
