"""check_cycles.py BUILD [FILES]: fails if more than FILES (4) source files of the product call each other in a cycle.

No files of the simulator may do so.
A file calls another if its object needs a symbol that the other defines. Objects that are not built are left out.
"""

import json
import subprocess
import sys
from pathlib import Path

PRODUCT = ("base", "limiter", "rpc", "storage", "gossip", "region", "node", "cli", "clients")
SIMULATOR = ("chaos/sim",)


def objects_in(build, folders):
    """The objects of the source files in these folders, by source file."""
    commands = json.loads((build / "compile_commands.json").read_text())
    paths = {}
    for entry in commands:
        words = entry["command"].split()
        output = Path(words[words.index("-o") + 1])
        source = Path(*output.parts[: output.parts.index("CMakeFiles")]) / source_of(output)
        if any(source.is_relative_to(folder) for folder in folders) and (build / output).exists():
            paths[source] = build / output
    return paths


def source_of(output):
    """limiter/CMakeFiles/hr_limiter.dir/decide/check.c.o gives decide/check.c."""
    return Path(*output.parts[output.parts.index("CMakeFiles") + 2 :]).with_suffix("")


def call_graph(objects):
    """For each file, the files that it calls and the symbols that it needs of each."""
    sources = {str(path): str(source) for source, path in objects.items()}
    listing = subprocess.run(
        ["nm", "--plugin=none", "--portability", "--print-file-name", "--extern-only", *sources],
        capture_output=True, text=True, check=True,
    ).stdout
    defined, needed = {}, []
    for line in listing.splitlines():
        path, rest = line.split(": ", 1)
        symbol, kind = rest.split()[:2]
        if kind == "U":
            needed.append((sources[path], symbol))
        else:
            defined[symbol] = sources[path]
    calls = {source: {} for source in sources.values()}
    for source, symbol in needed:
        if symbol in defined:
            calls[source].setdefault(defined[symbol], []).append(symbol)
    return calls


def reachable(calls, start):
    found, waiting = set(), [start]
    while waiting:
        new = calls[waiting.pop()].keys() - found
        found |= new
        waiting += new
    return found


def cycles(calls):
    """The groups of files in which each reaches all others."""
    reach = {source: reachable(calls, source) for source in calls}
    groups = {frozenset(other for other in reach[source] if source in reach[other]) for source in calls}
    return sorted(sorted(group) for group in groups if group)


def report_cycles(objects, files_max):
    """Prints the cycles of more than files_max files, and returns whether there are any."""
    calls = call_graph(objects)
    too_large = [group for group in cycles(calls) if len(group) > files_max]
    for group in too_large:
        print(f"a call cycle of {len(group)} files, {files_max} at most:")
        for source in group:
            for callee in sorted(calls[source].keys() & set(group)):
                print(f"  {source} -> {callee}: {' '.join(calls[source][callee])}")
    return bool(too_large)


def main():
    build = Path(sys.argv[1])
    product, simulator = objects_in(build, PRODUCT), objects_in(build, SIMULATOR)
    if not product:
        sys.exit(f"{build} has no objects: build it first")
    has_failed = report_cycles(product, int(sys.argv[2]) if len(sys.argv) > 2 else 4)
    if simulator:
        has_failed |= report_cycles(simulator, 1)
    return 1 if has_failed else 0


if __name__ == "__main__":
    sys.exit(main())
