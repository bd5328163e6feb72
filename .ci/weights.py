"""How many slots of the queue a test takes, from its measured times in weights.tsv.

    python3 .ci/weights.py build/test-times/FILE...

puts the times of the tests that passed in these files into that table, and keeps its other rows."""
import math
import pathlib
import sys
import typing

TABLE = pathlib.Path(__file__).with_name("weights.tsv")
SLOTS_OF_A_BUSY_CORE = 6  # one more than a core has, so that nodes seldom wait for one


class Times(typing.NamedTuple):
    wall_s: float
    cpu_s: float

    def slots(self) -> int:
        return max(1, math.ceil(SLOTS_OF_A_BUSY_CORE * self.cpu_s / max(self.wall_s, 0.01)))


UNMEASURED = Times(wall_s=60, cpu_s=30)


def rows_of(file: pathlib.Path) -> list[list[str]]:
    return [line.split() for line in file.read_text().splitlines() if line and not line.startswith("#")]


def read() -> dict[str, Times]:
    return {name: Times(float(wall_s), float(cpu_s)) for name, wall_s, cpu_s in rows_of(TABLE)}


def update(files: list[str]) -> None:
    table = read() | {name: Times(float(wall_s), float(cpu_s)) for file in files
                      for wall_s, cpu_s, status, name in rows_of(pathlib.Path(file)) if status == "run"}
    rows = [f"{name}\t{times.wall_s:.1f}\t{times.cpu_s:.1f}\n" for name, times in sorted(table.items())]
    TABLE.write_text("# Test, wall seconds, CPU seconds. Written by weights.py.\n" + "".join(rows))


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    update(sys.argv[1:])
