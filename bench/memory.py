"""A node's own memory as its counters grow, and how long it then takes to start: one of three nodes.

    python3 bench/memory.py BUILD

Each key of the load has a token bucket. A node owns a third of the counters, and has copies of another third."""
import importlib
import json
import pathlib
import subprocess
import sys
import tempfile
import time
from typing import Any

everyday, lab = importlib.import_module("everyday"), importlib.import_module("lab")
background = importlib.import_module("background").background  # everyday has put it on the path

LIMITS = "limits: [{name: per-key, key: [key], rate: 10 per 300d}]\n"
KEYS = (0, 10_000, 100_000, 1_000_000)


def own_mib(pid: int) -> float:
    """Without the mapped pages of the store and the program, which the kernel can take back."""
    status = dict(line.split(":", 1) for line in pathlib.Path(f"/proc/{pid}/status").read_text().splitlines())
    return sum(int(status[name].split()[0]) for name in ("RssAnon", "RssShmem")) / 1024


def load(build: pathlib.Path, node: Any, keys: range, folder: pathlib.Path) -> None:
    path = folder / "requests.jsonl"
    path.write_text("".join(f'{{"attributes": {{"key": "{key}"}}}}\n' for key in keys))
    subprocess.run([build / "headroom", "bench", "--node", f"{node.host}:{node.rpc_port}", "--file", path, "--requests",
                    str(len(keys)), "--pipeline", "8"], check=True, stdout=subprocess.DEVNULL)


def start_s(node: Any) -> float:
    """Until it listens. node.start looks too seldom to measure that."""
    began = time.monotonic()
    with background(node.start) as start:
        while not start.done() and not (node.process and node.listens()):
            time.sleep(0.02)
        return time.monotonic() - began


def measure(build: pathlib.Path, size: str, folder: pathlib.Path) -> list[tuple[str, ...]]:
    rows: list[tuple[str, ...]] = []
    with everyday.cleartext_cluster(build, folder, LIMITS) as servers:
        for node in servers.nodes:
            text = everyday.NODE.format(node=node, seeds=json.dumps(servers.seeds))
            pathlib.Path(node.file).write_text(f"{text}memory: {{counters: {size}}}\n")
        node = servers.start().nodes[0]
        for before, keys in zip((0, *KEYS), KEYS, strict=False):
            if keys > 0:
                load(build, node, range(before, keys), folder)
            time.sleep(everyday.SETTLE_S)
            counters = node.ask("status")["memory"]["pools"][0]["used"]
            rows.append((size, f"{counters:,}", f"{own_mib(node.process.pid):.0f}", ""))
        node.kill()
        rows[-1] = (*rows[-1][:-1], f"{start_s(node):.2f}")
    return rows


def main(build: pathlib.Path) -> None:
    rows = []
    for size in ("1M", "20M"):
        with tempfile.TemporaryDirectory() as folder:
            rows += measure(build, size, pathlib.Path(folder))
    print(lab.machine(), lab.table(("memory.counters", "counters", "MiB", "start, s"), rows), sep="\n\n")


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]).resolve())
