"""Server CPU for a forward auth call, beside nginx answering `return 204`. Both get the same requests from wrk, and
take turns on one processor.

    python3 bench/forward_auth.py build/release [ROUNDS [SECONDS]]"""
import contextlib
import pathlib
import re
import subprocess
import sys
import tempfile

import lab

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests" / "interop"))
import programs  # noqa: E402  its folder is known only now

KEYS = 10_000
LIMITS = "limits: [{name: per-key, key: [api_key], algorithm: token_bucket, rate: 1M/s}]\n"
REQUESTS = f"""local requests, turn = {{}}, 0
function init()
    for i = 1, {KEYS} do
        requests[i] = wrk.format("GET", "/v1/auth", {{
            ["X-Forwarded-For"] = "198.51.100." .. i % 250, ["X-Forwarded-Method"] = "GET",
            ["X-Forwarded-Uri"] = "/orders/" .. i .. "?page=2", ["X-Forwarded-Host"] = "shop.example",
            ["X-Api-Key"] = "key-" .. i, ["User-Agent"] = "curl/7.88.1", ["Accept"] = "*/*"}})
    end
end
function request()
    turn = turn % #requests + 1
    return requests[turn]
end
"""
PROBE = b"GET /v1/auth HTTP/1.1\r\nHost: a\r\nX-Api-Key: k\r\n\r\n"


def start_headroom(build: pathlib.Path, folder: pathlib.Path) -> lab.Server:
    port = lab.free_port()
    (folder / "limits.yaml").write_text(LIMITS)
    argv = [build / "headroomd", "--dev", "--data", folder / "data", "--limits", folder / "limits.yaml",
            "--rpc", "127.0.0.1:0", "--api", f"127.0.0.1:{port}"]
    return lab.Server("Headroom", port, argv, lambda ask: b'RateLimit: "per-key"' in ask(PROBE))


def start_nginx(root: pathlib.Path, folder: pathlib.Path) -> lab.Server:
    port = lab.free_port()
    temporary = "".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (folder / "nginx.conf").write_text(
        f"daemon off; master_process off; pid nginx.pid; events {{}} http {{ access_log off; {temporary} "
        f"keepalive_requests 1000000000; server {{ listen 127.0.0.1:{port}; location / {{ return 204; }} }} }}")
    argv = [root / "usr/sbin/nginx", "-p", folder, "-e", "stderr", "-c", "nginx.conf"]
    return lab.Server("nginx", port, argv, lambda ask: b" 204 " in ask(PROBE), programs.environment(root))


def cost_us(server: lab.Server, root: pathlib.Path, script: pathlib.Path, connections: int, seconds: int) -> float:
    argv = ["taskset", "-c", lab.CLIENT_CPU, str(root / "usr/bin/wrk"), "-t1", f"-c{connections}", f"-d{seconds}s",
            "-s", str(script), f"http://127.0.0.1:{server.port}"]
    with server.turn():
        before = server.cpu_ns()
        report = subprocess.run(argv, env=programs.environment(root), capture_output=True, text=True, check=True).stdout
        used_ns = server.cpu_ns() - before
    calls = re.search(r"(\d+) requests in", report)
    if calls is None or "Non-2xx" in report or "Socket errors" in report:
        raise RuntimeError(f"{server.name}: {report}")
    return used_ns / 1000 / int(calls[1])


def main(build: pathlib.Path, rounds: int = 5, seconds: int = 2) -> None:
    root = programs.debian("wrk", ["nginx", "wrk"])
    rows = []
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        folder = pathlib.Path(name)
        script = folder / "requests.lua"
        script.write_text(REQUESTS)
        headroom = start_headroom(build, folder)
        stack.callback(headroom.stop)
        nginx = start_nginx(root, folder)
        stack.callback(nginx.stop)
        for connections in (1, 64):
            costs = [[cost_us(server, root, script, connections, seconds) for server in (headroom, nginx)]
                     for _ in range(rounds)]
            ratios = [ours / theirs for ours, theirs in costs]
            rows.append((connections, *(lab.spread(side, ".2f") for side in zip(*costs)), lab.spread(ratios, ".2f")))
    print(lab.machine())
    print(lab.table(("connections", "Headroom us/call", "nginx us/call", "ratio"), rows))


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]).resolve(), *map(int, sys.argv[2:]))
