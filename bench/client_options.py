"""What direct routing and remembered denials save three nodes: the applications of applications.py with and without
them, under the everyday traffic and under a flood by one key.

    python3 bench/client_options.py BUILD [--rounds N] [--seconds S]"""
import argparse
import contextlib
import importlib
import json
import pathlib
import statistics
import tempfile
import time
from typing import Any

applications, everyday, lab = map(importlib.import_module, ("applications", "everyday", "lab"))

FLOOD = {"attributes": {"api_key": "flood", "org": "org-1", "route": "/v1/search", "plan": "free"}}
HEADS = ("", "traffic", "client", "server us/check", "% of a processor", "reads and writes/check", "checks/s", "p50 us",
         "denied", "degraded")


def row(turns: list[Any]) -> tuple[object, ...]:
    def median(field: str) -> float:
        return float(statistics.median(getattr(turn, field) for turn in turns))
    return (lab.spread([turn.cost_us for turn in turns], ".1f"),
            f"{median('cost_us') * median('per_second') / 1e4:.0f}",
            f"{median('transfers'):.2f}", f"{median('per_second'):,.0f}", f"{median('p50_us'):,.0f}",
            sum(turn.denied for turn in turns), sum(turn.degraded for turn in turns))


def measure(options: argparse.Namespace, folder: pathlib.Path, stack: contextlib.ExitStack) -> None:
    python = applications.programs.pypi(options.build, "slowapi", applications.ROOT / "bench" / "middleware.txt")
    everyday.write_requests(folder / "everyday")
    (folder / "flood").write_text(f"{json.dumps(FLOOD)}\n" * applications.CLIENTS)
    subjects = {}
    for variant in applications.VARIANTS[1:]:
        nodes = stack.enter_context(everyday.region_of(variant, options.build, folder / "everyday")).nodes
        for traffic in ("everyday", "flood") if variant.tenant else ("everyday",):
            for client, library in (("both off", "plain"), ("defaults", "headroom")):
                subjects[variant.name, traffic, client] = applications.Subject(
                    variant.name, library, [f"{node.host}:{node.rpc_port}" for node in nodes],
                    [node.process.pid for node in nodes])
    time.sleep(everyday.SETTLE_S)
    results: dict[tuple[str, str, str], list[Any]] = {case: [] for case in subjects}
    for _ in range(options.rounds):
        for case, subject in subjects.items():
            results[case].append(applications.run(subject, python / "python", folder / case[1], options.seconds))
    print(lab.machine(), lab.table(HEADS, [(*case, *row(turns)) for case, turns in results.items()]), sep="\n\n")


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("build", type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--seconds", type=int, default=2)
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        measure(parser.parse_args(), pathlib.Path(folder), stack)


if __name__ == "__main__":
    main()
