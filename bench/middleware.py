"""The processor time that each middleware adds to a request, beside its framework's usual limiter on Redis. The
applications and the client run on one processor; the node and Redis on the other. It needs go and npm.
docs/internals/measuring.md#middleware has the method.

    python3 bench/middleware.py build/release [--starts N] [--rounds N] [--frameworks NAME...]"""
import argparse
import contextlib
import dataclasses
import math
import os
import pathlib
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import lab

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "tests" / "interop"))
import programs  # noqa: E402  its folder is known only now

KEYS = 100
LIMITS = "limits: [{name: per-key, key: [api_key], algorithm: fixed_window, rate: 1M/h}]\n"
IN_FLIGHT = 16
ROUNDS_MIN = 6  # Fewer give no confidence interval.
SETTLE_S = 0.01  # The kernel's count of processor time is exact only for a thread that is not running.
CONTROL = "control"  # a second process of the application "headroom"
OURS, THEIRS = b"\r\nratelimit: ", b"ratelimit-remaining: "


@dataclasses.dataclass
class Framework:
    """Its applications, each with a header that shows the limiter at work."""
    headers: dict[str, bytes]
    requests_per_turn: int
    warm_up_rounds: int
    turns: int = 4  # of each application in a round, so that a round includes garbage collections


FRAMEWORKS = {
    "FastAPI": Framework({"bare": b"", "headroom": OURS, "slowapi_middleware": THEIRS, "slowapi_decorator": b""},
                         requests_per_turn=48, warm_up_rounds=2),
    # Node.js needs about 15,000 requests to reach its final speed.
    "Express": Framework({"bare": b"", "headroom": OURS, "headroom_store": THEIRS, "rate_limit_redis": THEIRS},
                         requests_per_turn=96, warm_up_rounds=5, turns=40),
    "Fastify": Framework({"bare": b"", "headroom": OURS, "fastify_rate_limit": THEIRS},
                         requests_per_turn=384, warm_up_rounds=12),
    "net/http": Framework({"bare": b"", "headroom": OURS, "redis_rate": THEIRS},
                          requests_per_turn=384, warm_up_rounds=2),
}


@dataclasses.dataclass
class App:
    server: lab.Server
    header: bytes


def request(number: int) -> bytes:
    return b"GET /items/7 HTTP/1.1\r\nHost: shop.example\r\nX-Api-Key: key-%d\r\n\r\n" % (number % KEYS)


def start_node(build: pathlib.Path, folder: pathlib.Path) -> lab.Server:
    port = lab.free_port()
    (folder / "limits.yaml").write_text(LIMITS)
    argv = [build / "headroomd", "--dev", "--data", folder / "data", "--limits", folder / "limits.yaml",
            "--rpc", f"127.0.0.1:{port}"]
    return lab.Server("Headroom", port, argv, lambda ask: b"per-key" in ask(b"\x94\x00\x01\xablimits.list\x90"),
                      cpus=lab.CLIENT_CPU)


def start_redis(folder: pathlib.Path) -> lab.Server:
    root = programs.debian("redis", ["redis-server", "redis-tools"])
    port = lab.free_port()
    argv = [root / "usr/bin/redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "", "--dir", folder]
    return lab.Server("Redis", port, argv, lambda ask: b"PONG" in ask(b"PING\r\n"), programs.environment(root),
                      cpus=lab.CLIENT_CPU)


def build_apps(build: pathlib.Path) -> dict[str, list[Any]]:
    """Each framework's command, with {name} and {port} to fill in. It uses the clients of this checkout."""
    python = programs.pypi("slowapi", HERE / "middleware.txt") / "python"
    folder = build / "programs" / "middleware"
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(HERE / "middleware_node", folder)
    client = folder / "node_modules" / "headroom-client"
    subprocess.run(["npm", "ci", "--silent", "--prefer-offline", "--ignore-scripts"], cwd=folder, check=True)
    client.mkdir()
    subprocess.run(["sh", HERE.parent / "tests/interop/adapters/node/build.sh", client], check=True)
    subprocess.run(["go", "build", "-buildvcs=false", "-o", folder / "app"], cwd=HERE / "middleware_go", check=True)
    return {"FastAPI": [python, "-B", "-m", "uvicorn", "--app-dir", HERE, "--factory", "middleware_app:{name}",
                        "--host", "127.0.0.1", "--port", "{port}", "--no-access-log", "--timeout-keep-alive", "600"],
            "Express": ["node", folder / "app.mjs", "express", "{name}", "{port}"],
            "Fastify": ["node", folder / "app.mjs", "fastify", "{name}", "{port}"],
            "net/http": [folder / "app", "{name}", "{port}"]}


def start_app(command: list[Any], name: str, environment: dict[str, str]) -> lab.Server:
    port = lab.free_port()
    argv = [word.format(name=name, port=port) if isinstance(word, str) else word for word in command]
    return lab.Server(name, port, argv, lambda ask: b" 200 " in ask(request(0)), environment)


def keep(stack: contextlib.ExitStack, server: lab.Server) -> lab.Server:
    stack.callback(server.stop)
    return server


def read_response(app: App, connection: socket.socket) -> None:
    response = b""
    while not response.endswith(b"}") and (more := connection.recv(1 << 16)):
        response += more
    if not response.startswith(b"HTTP/1.1 200") or app.header not in response.lower():
        raise RuntimeError(f"{app.server.name}: {response!r}")


def send(app: App, connections: list[socket.socket], requests: int) -> None:
    """Sends bursts of one request on each connection. A burst starts when the last one is answered."""
    for first in range(0, requests, len(connections)):
        for number, connection in enumerate(connections, first):
            connection.sendall(request(number))
        for connection in connections:
            read_response(app, connection)


def connect(stack: contextlib.ExitStack, app: App) -> list[socket.socket]:
    return [stack.enter_context(socket.create_connection(("127.0.0.1", app.server.port), 10)) for _ in range(IN_FLIGHT)]


def cpu_ns(apps: dict[str, App]) -> dict[str, int]:
    time.sleep(SETTLE_S)
    return {name: app.server.cpu_ns() for name, app in apps.items()}


def one_round(apps: dict[str, App], framework: Framework) -> dict[str, float]:
    """Each application's microseconds for a request. Turns go forth and back, which cancels a steady drift."""
    order = random.sample(list(apps), len(apps))
    with contextlib.ExitStack() as stack:
        connections = {name: connect(stack, app) for name, app in apps.items()}
        for name in order:
            send(apps[name], connections[name], IN_FLIGHT)  # Accepting connections is not measured.
        before = cpu_ns(apps)
        for _ in range(framework.turns):
            for name in order:
                send(apps[name], connections[name], framework.requests_per_turn)
            order.reverse()
        after = cpu_ns(apps)
    requests = framework.turns * framework.requests_per_turn
    return {name: (after[name] - before[name]) / requests / 1000 for name in apps}


@contextlib.contextmanager
def without_preemption() -> Iterator[None]:
    """Neither the client nor an application that it starts interrupts the other on waking up. So an application finds
    a whole burst waiting, and never pays for waking another processor to take a response."""
    os.sched_setaffinity(0, {int(lab.SERVER_CPU)})
    os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    try:
        yield
    finally:
        os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))


def measure(build: pathlib.Path, framework: Framework, command: list[Any], rounds: int) -> list[dict[str, float]]:
    """Starts all processes, and returns their rounds after the warm-up."""
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        node = keep(stack, start_node(build, pathlib.Path(folder)))
        redis = keep(stack, start_redis(pathlib.Path(folder)))
        environment = {"NODES": f"127.0.0.1:{node.port}", "REDIS": f"redis://127.0.0.1:{redis.port}",
                       "PYTHONPATH": str(HERE.parent / "clients" / "python" / "src"), "OTEL_SDK_DISABLED": "true",
                       "NODE_ENV": "production"}
        stack.enter_context(without_preemption())
        apps = {name: App(keep(stack, start_app(command, name, environment)), header)
                for name, header in framework.headers.items()}
        apps[CONTROL] = App(keep(stack, start_app(command, "headroom", environment)), OURS)
        for _ in range(framework.warm_up_rounds):
            one_round(apps, framework)
        return [one_round(apps, framework) for _ in range(rounds)]


def median_with_interval(values: list[float]) -> str:
    """The interval is the sign test's at 95 %, which assumes no distribution."""
    ordered, count = sorted(values), len(values)
    outside = 0
    while 40 * sum(math.comb(count, below) for below in range(outside + 2)) <= 2 ** count:  # 2.5 % on each side
        outside += 1
    return f"{lab.median(ordered):.2f} ({ordered[outside]:.2f} to {ordered[-1 - outside]:.2f})"


def row(name: str, results: list[dict[str, float]]) -> tuple[str, ...]:
    total = f"{lab.median([result[name] for result in results]):.0f}"
    if name == "bare":
        return name, total, "", ""
    added = [result[name] - result["bare"] for result in results]
    ratios = [(result["headroom"] - result["bare"]) / other if other > 0 else math.inf
              for result, other in zip(results, added)]
    return name, total, f"{lab.median(added):.0f}", "" if name == "headroom" else median_with_interval(ratios)


def main(build: pathlib.Path, starts: int, rounds: int, frameworks: list[str]) -> None:
    commands, rows = build_apps(build), []
    for title in frameworks:
        results = []
        for _ in range(starts):  # Two processes of one program differ, as by what their compilers have optimized.
            lab.note(f"measuring {title}")
            results += measure(build, FRAMEWORKS[title], commands[title], rounds)
        rows += [(title, *row(name, results)) for name in results[0]]
    print(lab.machine())
    print(lab.table(("framework", "limiter", "CPU us", "added us", "Headroom's added / this (95 % interval)"), rows))


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("build", type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("--starts", type=int, default=2)
    parser.add_argument("--rounds", type=int, default=30, help="after each start")
    parser.add_argument("--frameworks", nargs="+", choices=FRAMEWORKS, default=list(FRAMEWORKS))
    arguments = parser.parse_args()
    if arguments.starts < 1 or arguments.rounds < ROUNDS_MIN:
        parser.error(f"a confidence interval needs at least 1 start and {ROUNDS_MIN} rounds")
    main(**vars(arguments))
