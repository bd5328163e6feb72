"""The latency that the ASGI middleware adds to a FastAPI route under uvicorn, beside slowapi on Redis. The
applications run on one processor; the node, Redis and the client on the other. They take turns in each round.

    python3 bench/middleware.py build/release [ROUNDS [REQUESTS]]"""
import contextlib
import os
import pathlib
import socket
import sys
import tempfile
import time

import lab

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "tests" / "interop"))
import programs  # noqa: E402  its folder is known only now

KEYS = 100
LIMITS = "limits: [{name: per-key, key: [api_key], algorithm: fixed_window, rate: 1M/h}]\n"
# Each application of middleware_app.py, and a header that shows its limiter at work.
APPS = {"bare": b"", "headroom": b"ratelimit: ", "slowapi_middleware": b"x-ratelimit-remaining: ",
        "slowapi_decorator": b""}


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


def start_app(tools: pathlib.Path, name: str, environment: dict[str, str]) -> lab.Server:
    port = lab.free_port()
    argv = [tools / "python", "-B", "-m", "uvicorn", "--app-dir", HERE, "--factory", f"middleware_app:{name}",
            "--host", "127.0.0.1", "--port", port, "--no-access-log"]
    return lab.Server(name, port, argv, lambda ask: b" 200 " in ask(request(0)), environment)


def latency_us(app: lab.Server, requests: int) -> float:
    """The median of requests that are sent one after another."""
    times = []
    with socket.create_connection(("127.0.0.1", app.port), 10) as connection:
        for number in range(requests):
            began_at, response = time.perf_counter(), b""
            connection.sendall(request(number))
            while not response.endswith(b"}") and (more := connection.recv(1 << 16)):
                response += more
            times.append(time.perf_counter() - began_at)
            if not response.startswith(b"HTTP/1.1 200") or APPS[app.name] not in response:
                raise RuntimeError(f"{app.name}: {response!r}")
    return float(lab.median(times)) * 1e6


def main(build: pathlib.Path, rounds: int = 15, requests: int = 300) -> None:
    tools = programs.pypi(build, "slowapi", HERE / "middleware.txt")
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        def keep(server: lab.Server) -> lab.Server:
            stack.callback(server.stop)
            return server

        node, redis = keep(start_node(build, pathlib.Path(name))), keep(start_redis(pathlib.Path(name)))
        environment = {"NODES": f"127.0.0.1:{node.port}", "REDIS": f"redis://127.0.0.1:{redis.port}",
                       "PYTHONPATH": str(HERE.parent / "clients" / "python" / "src"), "OTEL_SDK_DISABLED": "true"}
        apps = [keep(start_app(tools, app, environment)) for app in APPS]
        os.sched_setaffinity(0, {int(lab.CLIENT_CPU)})
        results = [{app.name: latency_us(app, requests) for app in apps} for _ in range(rounds + 1)][1:]
    added = {app: [result[app] - result["bare"] for result in results] for app in APPS}
    rows = [("bare", lab.spread([result["bare"] for result in results]), "", "")]
    for app in list(APPS)[1:]:
        ratios = [ours / theirs for ours, theirs in zip(added["headroom"], added[app])]
        rows.append((app, lab.spread([result[app] for result in results]), lab.spread(added[app]),
                     "" if app == "headroom" else lab.spread(ratios, ".2f")))
    print(lab.machine())
    print(lab.table(("application", "median us", "added us", "Headroom's added / this"), rows))


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]).resolve(), *map(int, sys.argv[2:]))
