"""Server CPU for CL.THROTTLE, beside Redis answering INCR. They take turns on one processor.

    python3 bench/cl_throttle.py build/release [ROUNDS]"""
import contextlib
import pathlib
import sys
import tempfile

import lab
import peers

KEYS = 100_000
CONNECTIONS = 50
ROUND_S = 0.5
THROTTLE = peers.command(b"CL.THROTTLE", peers.KEY, b"999", b"1000", b"86400")


def start_headroom(build: pathlib.Path, folder: pathlib.Path) -> lab.Server:
    port = lab.free_port()
    argv = [build / "headroomd", "--dev", "--data", folder / "data", "--rpc", "127.0.0.1:0",
            "--redis", f"127.0.0.1:{port}"]
    return lab.Server("Headroom", port, argv, lambda ask: ask(THROTTLE).startswith(b"*5\r\n:0\r\n"))


def main(build: pathlib.Path, rounds: int = 9) -> None:
    rows = []
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        folder = pathlib.Path(name)
        headroom = start_headroom(build, folder)
        stack.callback(headroom.stop)
        redis = peers.start_redis(folder)
        stack.callback(redis.stop)
        for depth in (1, 64):
            ours = lab.Load("ours", headroom, "resp", THROTTLE, KEYS, CONNECTIONS, depth, build / "bench/load", folder)
            results = lab.alternate([ours, ours.named("redis", server=redis, request=peers.INCR)], rounds, ROUND_S)
            costs = [lab.spread([seen.cost_ns / 1000 for seen in side], ".2f") for side in results.values()]
            rows.append((depth, *costs, lab.spread(lab.ratio(results, "ours", "redis", "cost_ns"), ".2f")))
    print(lab.machine())
    print(lab.table(("in flight", "CL.THROTTLE us/call", "INCR us/call", "ratio"), rows))


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]).resolve(), *map(int, sys.argv[2:]))
