"""Runs a unittest script without the cases that other ctest entries run, so a new class needs no entry of its own.

    python3 rest.py CLASS[.METHOD],... SCRIPT [ARGUMENT...]"""
import os
import runpy
import sys
import unittest


def main() -> None:
    elsewhere = set(sys.argv[1].split(","))
    kept: list[str] = []
    all_names = unittest.defaultTestLoader.getTestCaseNames

    def other_names(case: type[unittest.TestCase]) -> list[str]:
        names = [name for name in all_names(case) if not {case.__name__, f"{case.__name__}.{name}"} & elsewhere]
        kept.extend(names)
        return names

    unittest.defaultTestLoader.getTestCaseNames = other_names
    del sys.argv[:2]
    sys.path[0] = os.path.dirname(os.path.realpath(sys.argv[0]))
    try:
        runpy.run_path(sys.argv[0], run_name="__main__")
    except SystemExit as end:
        if end.code:
            raise
    if not kept:
        sys.exit("no case is left for this entry: name fewer in headroom_divide()")


if __name__ == "__main__":
    main()
