"""What direct routing and remembered denials save three nodes: the callers of everyday.py with and without them, at
10,000 checks a second, under the everyday traffic and under a flood by one key.

    python3 bench/client_options.py BUILD [--rounds N] [--seconds S]"""
import argparse
import contextlib
import importlib
import pathlib
import tempfile
import time
from typing import Any

everyday, lab = map(importlib.import_module, ("everyday", "lab"))

FLOOD = {"api_key": "flood", "org": "org-1", "route": "/v1/search", "plan": "free"}
WARM_UP_S = 3


def measure(options: argparse.Namespace, folder: pathlib.Path, stack: contextlib.ExitStack) -> None:
    cases: dict[str, tuple[Any, Any]] = {}
    for variant in everyday.VARIANTS[1:3]:
        region = stack.enter_context(everyday.region_of(variant, options.build, folder))
        for traffic, requests in (("everyday", everyday.all_attributes()), ("flood", [FLOOD])):
            for client, protocol in (("both off", "plain"), ("defaults", "library")):
                cases[f"{variant.name}, {traffic}, {client}"] = region, everyday.Callers(
                    options.build, protocol, folder / traffic, map(everyday.library_request, requests))
    time.sleep(everyday.SETTLE_S)
    results: dict[str, list[Any]] = {name: [] for name in cases}
    for _ in range(options.rounds):
        for name, (region, callers) in cases.items():
            results[name].append(callers.run([*map(region.address, region.nodes)], region.pids(),
                                             everyday.RATES[everyday.FAST], WARM_UP_S, options.seconds))
    print(lab.machine(), everyday.load_table(everyday.FAST, results), sep="\n\n")


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("build", type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--seconds", type=int, default=2)
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        measure(parser.parse_args(), pathlib.Path(folder), stack)


if __name__ == "__main__":
    main()
