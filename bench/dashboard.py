"""What it costs to watch a region: no decision log, beside one that samples 1 % and an open dashboard.

    python3 bench/dashboard.py BUILD [--rounds N] [--seconds S] [--nodes N]

The policy and the load are those of everyday.py. The two regions take turns. The dashboard is a client that fetches
what the page fetches, as often; no browser shares the processors."""
import argparse
import contextlib
import importlib
import json
import pathlib
import tempfile
import threading
import urllib.request
from collections.abc import Iterator
from typing import Any

everyday = importlib.import_module("everyday")
lab = importlib.import_module("lab")
background = importlib.import_module("background").background  # everyday has put it on the path

POLL_S = 2
WATCHED = "safe_attributes: [route, plan]\naudit: {admitted: 1%, denied: 1%}\n"


@contextlib.contextmanager
def open_dashboard(node: Any) -> Iterator[None]:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    is_closed = threading.Event()

    def fetch(cursor: int) -> int:
        with opener.open(f"http://{node.host}:{node.http_port}/dashboard/activity/{cursor}") as response:
            return int(json.load(response)["cursor"])

    def poll(cursor: int) -> None:
        while not is_closed.wait(POLL_S):
            cursor = fetch(cursor)

    with background(poll, fetch(0), stop=is_closed):
        yield


def restart(region: Any, settings: str) -> None:
    """With an operator's port, and with these lines."""
    for node in region.nodes:
        node.stop()
        file = pathlib.Path(node.file)
        file.write_text(file.read_text().replace("listen: {", f'listen: {{http: "{node.host}:{node.http_port}", ')
                        + settings)
        node.start()
    region.nodes[0].cluster.settle()


def measure(options: argparse.Namespace, requests: pathlib.Path, stack: contextlib.ExitStack) -> None:
    everyday.write_requests(requests)
    variant = everyday.Variant("", options.nodes)
    plain, watched = (stack.enter_context(everyday.region_of(variant, options.build, requests)) for _ in range(2))
    restart(plain, "audit: false\n")
    restart(watched, WATCHED)
    stack.enter_context(open_dashboard(watched.nodes[0]))
    rounds = [(plain.run(options.seconds), watched.run(options.seconds)) for _ in range(options.rounds)]
    rows = [("checks/s", lab.spread([b.per_second / a.per_second for a, b in rounds], ".3f")),
            ("server CPU per check", lab.spread([b.cost_us() / a.cost_us() for a, b in rounds], ".3f"))]
    print(lab.machine(), lab.table(("", "watched / plain"), rows), sep="\n\n")


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--seconds", type=int, default=2)
    parser.add_argument("--nodes", type=int, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        measure(options, pathlib.Path(folder, "requests.jsonl"), stack)


if __name__ == "__main__":
    main()
