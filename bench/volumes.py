"""Bytes that a region writes to its disks at 10,000 checks a second, and sends to another region at 1,000.

    python3 bench/volumes.py BUILD [--seconds S]

Three nodes on default settings, and one in a second region. The policy and requests are those of everyday.py, with
regional or loose limits, spread over the three nodes. Disk writes are `write_bytes` of /proc/PID/io. Traffic is
`loose.bytes_sent` of the nodes' status, without TCP and TLS. Both are read after a warm-up."""
import argparse
import concurrent.futures
import importlib
import itertools
import json
import pathlib
import secrets
import tempfile
import time
from typing import Any

import everyday

cluster = everyday.cluster
rpc = importlib.import_module("rpc")  # cluster has put it on the path

BATCH = 20
ID_HEAD = rpc.pack("id_ttl_ms") + rpc.pack(3000) + rpc.pack("id") + b"\xc4\x10"  # as the Python client sends them
WARM_UP_S = 20


def send(node: Any, requests: list[bytes], has_ids: bool, seconds: int, rate: float) -> None:
    """The answers are read by another thread and dropped; the nodes' status says what was decided."""
    head = b"\x94\x00\x01" + rpc.pack("check") + b"\x91" + (b"\x83" if has_ids else b"\x81") + rpc.pack("attributes")
    cycle, begin = itertools.cycle(requests), time.monotonic()
    with node.client().socket as connection, concurrent.futures.ThreadPoolExecutor(1) as reader:
        reader.submit(lambda: all(iter(lambda: connection.recv(1 << 16), b"")))
        for sent in range(0, int(seconds * rate), BATCH):
            time.sleep(max(0.0, begin + sent / rate - time.monotonic()))
            connection.sendall(b"".join(
                head + next(cycle) + (ID_HEAD + secrets.token_bytes(16) if has_ids else b"")
                for _ in range(BATCH)))
        connection.shutdown(2)


def sample(near: list[Any]) -> list[float]:
    """Seconds, checks, reports, their bytes, and bytes to disk."""
    states = [node.ask("status") for node in near]
    return [time.monotonic(), sum(state["decisions"] for state in states),
            *(sum((state["loose"] or {}).get(key, 0) for state in states) for key in ("reports_sent", "bytes_sent")),
            sum(int(pathlib.Path(f"/proc/{node.process.pid}/io").read_text().split("write_bytes:")[1].split()[0])
                for node in near)]


def measure(build: str, requests: list[bytes], scope: str, has_ids: bool, seconds: int) -> None:
    rate = 1_000 if scope else 10_000
    limits = everyday.Variant("", 3, scope=scope).limits()
    with tempfile.TemporaryDirectory() as folder, everyday.cleartext_cluster(build, folder, limits, 4) as servers:
        *near, far = servers.nodes
        far.region = "us"
        for node in servers.nodes:
            pathlib.Path(node.file).write_text(everyday.NODE.format(node=node, seeds=json.dumps(servers.seeds)))
        cluster.start_all(servers.nodes)
        servers.settle(near)
        time.sleep(everyday.SETTLE_S)
        with concurrent.futures.ThreadPoolExecutor(len(near)) as pool:
            loads = [pool.submit(send, node, requests[i::len(near)], has_ids, WARM_UP_S + seconds + 1, rate / len(near))
                     for i, node in enumerate(near)]
            time.sleep(WARM_UP_S)
            before = sample(near)
            time.sleep(seconds)
            took, checks, reports, out, disk = (b - a for a, b in zip(before, sample(near), strict=True))
            for load in loads:
                load.result()
    if abs(checks / took - rate) > rate / 20:
        raise SystemExit("the nodes did not keep up: the machine is too busy")
    print(f"| {'loose' if scope else 'regional'} | {'yes' if has_ids else 'no'} | {checks / took:,.0f} | "
          f"{disk / took / len(near) / 1e6:.1f} | {reports / took:,.0f} | {out / took / 1e3:.0f} | "
          f"{f'{out / reports:.1f}' if reports else ''} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--seconds", type=int, default=30)
    options = parser.parse_args()
    with tempfile.NamedTemporaryFile() as file:
        everyday.write_requests(pathlib.Path(file.name))
        requests = [rpc.pack(json.loads(line)["attributes"]) for line in file]
    print(everyday.lab.table(("limits", "ids", "checks/s", "disk MB/s, each node", "reports/s", "kB/s out",
                              "bytes a report"), []), end="", flush=True)
    for scope, has_ids in (("", False), ("", True), (everyday.LOOSE, False)):
        measure(options.build, requests, scope, has_ids, options.seconds)


if __name__ == "__main__":
    main()
