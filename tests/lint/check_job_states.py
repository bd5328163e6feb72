"""check_job_states.py SOURCE: fails if docs/internals/request.md and the router differ on a job's states or moves.

In the diagram, an arrow is horizontal. Each of its ends is a state, a list of states, or a `|` below a state.
"""

import re
import sys
from pathlib import Path

TABLE = "region/routing/job_state.c"
PAGE = "docs/internals/request.md"
ARROW = re.compile(r"(<?)-{2,}(>?)")
STATES = re.compile(r"[A-Z_]+(?:, [A-Z_]+)*")


def allowed_moves(table: str) -> set[tuple[str, str]]:
    rows = re.findall(r"^ *\[HR_JOB_(\w+)\] =([^,]*),", table, re.MULTILINE)
    return {(state, to) for state, targets in rows for to in re.findall(r"TO\((\w+)\)", targets)}


def states_at(lines: list[str], row: int, column: int) -> list[str]:
    while row > 0 and lines[row][column : column + 1] == "|":
        row -= 1
    found = (match[0] for match in STATES.finditer(lines[row]) if match.start() <= column < match.end())
    return next(found, "nothing").split(", ")


def drawn_moves(page: str) -> set[tuple[str, str]]:
    lines = page.split("```text\n")[1].split("```")[0].splitlines()
    moves = set()
    for row, line in enumerate(lines):
        for arrow in ARROW.finditer(line):
            left = states_at(lines, row, len(line[: arrow.start()].rstrip()) - 1)
            right = states_at(lines, row, len(line) - len(line[arrow.end() :].lstrip()))
            if arrow[1]:
                moves |= {(state, to) for state in right for to in left}
            if arrow[2]:
                moves |= {(state, to) for state in left for to in right}
    return moves


def faults(table: str, page: str) -> list[str]:
    allowed, drawn = allowed_moves(table), drawn_moves(page)
    states, described = {state for state, _ in allowed}, set(re.findall(r"^\| `([A-Z_]+)` \|", page, re.MULTILINE))
    return [
        *(f"the diagram lacks {state} --> {to}" for state, to in sorted(allowed - drawn)),
        *(f"{state} --> {to} is not allowed" for state, to in sorted(drawn - allowed)),
        *(f"{state} is not described" for state in sorted(states - described)),
        *(f"{state} is no state" for state in sorted(described - states)),
    ]


def main() -> int:
    source = Path(sys.argv[1])
    found = faults((source / TABLE).read_text(), (source / PAGE).read_text())
    for fault in found:
        print(f"{PAGE}: {fault} ({TABLE})")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
