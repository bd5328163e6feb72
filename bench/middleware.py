"""The latency that each middleware adds to a route, beside its ecosystem's usual limiter on Redis. The applications
run on one processor; the node, Redis and the client on the other. They take turns in each round. It
needs redis-server, go and npm. docs/internals/measuring.md#middleware has the method.

    python3 bench/middleware.py build/release [--rounds N] [--requests N]"""
import argparse
import contextlib
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from typing import Any

import lab

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "tests" / "interop"))
import programs  # noqa: E402  its folder is known only now

KEYS = 100
LIMITS = "limits: [{name: per-key, key: [api_key], algorithm: fixed_window, rate: 1M/h}]\n"
WARM_UP_REQUESTS = 20000  # Node.js needs about 15,000 requests to reach its final speed.
# Each framework's applications, and a header that shows the limiter at work.
OURS, THEIRS = b"\r\nratelimit: ", b"ratelimit-remaining: "
APPS = {
    "FastAPI": {"bare": b"", "headroom": OURS, "slowapi_middleware": THEIRS, "slowapi_decorator": b""},
    "Express": {"bare": b"", "headroom": OURS, "headroom_store": THEIRS, "rate_limit_redis": THEIRS},
    "Fastify": {"bare": b"", "headroom": OURS, "fastify_rate_limit": THEIRS},
    "net/http": {"bare": b"", "headroom": OURS, "redis_rate": THEIRS},
}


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
    port = lab.free_port()
    argv = ["redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "", "--dir", folder]
    return lab.Server("Redis", port, argv, lambda ask: b"PONG" in ask(b"PING\r\n"), cpus=lab.CLIENT_CPU)


def build_apps(build: pathlib.Path) -> dict[str, list[Any]]:
    """Each framework's command, with {name} and {port} to fill in. It uses the clients of this checkout."""
    python = programs.pypi(build, "slowapi", HERE / "middleware.txt") / "python"
    folder = build / "programs" / "middleware"
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(HERE / "middleware_node", folder)
    client = folder / "node_modules" / "headroom-client"
    subprocess.run(["npm", "ci", "--silent", "--prefer-offline", "--ignore-scripts"], cwd=folder, check=True)
    client.mkdir()
    subprocess.run(["sh", HERE.parent / "tests/interop/adapters/node/build.sh", client], check=True)
    subprocess.run(["go", "build", "-buildvcs=false", "-o", folder / "app"], cwd=HERE / "middleware_go", check=True)
    return {"FastAPI": [python, "-B", "-m", "uvicorn", "--app-dir", HERE, "--factory", "middleware_app:{name}",
                        "--host", "127.0.0.1", "--port", "{port}", "--no-access-log"],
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


def latency_us(app: lab.Server, header: bytes, requests: int) -> float:
    """The median of requests that are sent one after another."""
    times = []
    with socket.create_connection(("127.0.0.1", app.port), 10) as connection:
        for number in range(requests):
            began_at, response = time.perf_counter(), b""
            connection.sendall(request(number))
            while not response.endswith(b"}") and (more := connection.recv(1 << 16)):
                response += more
            times.append(time.perf_counter() - began_at)
            if not response.startswith(b"HTTP/1.1 200") or header not in response.lower():
                raise RuntimeError(f"{app.name}: {response!r}")
    return float(lab.median(times)) * 1e6


def measure(framework: str, apps: list[lab.Server], rounds: int, requests: int) -> list[tuple[str, ...]]:
    """The framework's rows of the table."""
    def one_round(count: int) -> dict[str, float]:
        return {app.name: latency_us(app, APPS[framework][app.name], count) for app in apps}

    one_round(WARM_UP_REQUESTS)
    results = [one_round(requests) for _ in range(rounds)]
    added = {app.name: [result[app.name] - result["bare"] for result in results] for app in apps}
    return [(framework, name, lab.spread([result[name] for result in results]),
             "" if name == "bare" else lab.spread(added[name]),
             "" if name in ("bare", "headroom") else
             lab.spread([ours / theirs for ours, theirs in zip(added["headroom"], added[name])], ".2f"))
            for name in added]


def main(build: pathlib.Path, rounds: int, requests: int) -> None:
    commands, rows = build_apps(build), []
    os.sched_setaffinity(0, {int(lab.CLIENT_CPU)})
    for framework, names in APPS.items():
        with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
            node = keep(stack, start_node(build, pathlib.Path(folder)))
            redis = keep(stack, start_redis(pathlib.Path(folder)))
            environment = {"NODES": f"127.0.0.1:{node.port}", "REDIS": f"redis://127.0.0.1:{redis.port}",
                           "PYTHONPATH": str(HERE.parent / "clients" / "python" / "src"), "OTEL_SDK_DISABLED": "true",
                           "NODE_ENV": "production"}
            apps = [keep(stack, start_app(commands[framework], name, environment)) for name in names]
            rows += measure(framework, apps, rounds, requests)
    print(lab.machine())
    print(lab.table(("framework", "limiter", "median us", "added us", "Headroom's added / this"), rows))


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("build", type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("--rounds", type=int, default=15)
    parser.add_argument("--requests", type=int, default=300)
    main(**vars(parser.parse_args()))
