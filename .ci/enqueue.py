"""Prints a CTestTestfile.cmake, with which one ctest runs the tests of several builds.

    enqueue.py RUN SLOTS <SELECTIONS

A selection is a line "STEP PRESET CTEST-ARGUMENT...". Each test gets its weight. To passes.py, which describes RUN, it
is the check PRESET/NAME. Nothing is printed if all have passed before."""
import dataclasses
import json
import os
import pathlib
import subprocess
import sys
import typing

import passes
import weights

ON_ONE_CORE = {"heavy", "lint", "sim"}  # labels of tests that never wait


@dataclasses.dataclass
class Test:
    name: str
    command: list[str]
    properties: dict[str, typing.Any]

    def values(self, key: str) -> set[str]:
        return set(self.properties.get(key, ()))


def tests_of(preset: str, *arguments: str) -> list[Test]:
    shown = subprocess.check_output(["ctest", "--show-only=json-v1", *arguments], cwd=passes.ROOT / "build" / preset)
    return [Test(test["name"], test["command"], {each["name"]: each["value"] for each in test["properties"]})
            for test in json.loads(shown)["tests"]]


def due_tests(records: passes.Passes, preset: str, *arguments: str) -> list[Test]:
    """Those of a selection that must run, and their fixtures."""
    selected = [test for test in tests_of(preset, *arguments) if not test.values("FIXTURES_SETUP")]
    if not selected:
        sys.exit(f"no test of {preset} is selected by {' '.join(arguments)}")

    due = [test for test in selected if not records.leave_out(f"{preset}/{test.name}")]
    for test in due:
        if records.record_of(check := f"{preset}/{test.name}"):
            test.command[:0] = [sys.executable, "-B", passes.__file__, str(records.folder), "run", check]

    required = {fixture for test in due for fixture in test.values("FIXTURES_REQUIRED")}
    return [test for test in tests_of(preset) if test.values("FIXTURES_SETUP") & required] + due


def weight_of(test: Test, times: weights.Times, slots: int) -> int:
    if test.values("FIXTURES_SETUP") or test.values("LABELS") & {"quiet", "long"}:  # a fixture may compile a release
        return slots
    if test.values("LABELS") & ON_ONE_CORE:
        return max(1, slots // len(os.sched_getaffinity(0)))
    return min(slots, times.slots())


def quoted(value: object) -> str:
    return f"[==[{';'.join(value) if isinstance(value, list) else value}]==]"


def main(folder: pathlib.Path, slots: int) -> None:
    records, table = passes.Passes(folder), weights.read()
    for selection in sys.stdin.read().splitlines():
        for test in due_tests(records, *selection.split()[1:]):
            times = table.get(test.name, weights.UNMEASURED)
            print("add_test(", *map(quoted, [test.name, *test.command]), ")")
            test.properties |= {"PROCESSORS": weight_of(test, times, slots), "COST": times.wall_s}
            print("set_tests_properties(", quoted(test.name), "PROPERTIES",
                  *(f"{key} {quoted(value)}" for key, value in test.properties.items()), ")")


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]), int(sys.argv[2]))
