#!/usr/bin/env python3
"""What a call to Envoy's rate limit service costs a node, beside an unpipelined MessagePack check in the same run.

usage: envoy.py BUILD [--rounds N] [--seconds S] [--keys N]

The cost is the server's processor time for one call. The server has processor 0, the client (load.c) processor 1. All
take turns in each round, and a ratio is the median of the rounds' ratios."""
import argparse
import contextlib
import pathlib
import tempfile

import peers
from lab import Load, Server, alternate, free_port, machine, rate_table, ratio, spread, table
from peers import field

CONFIG = "domain: folder\ndescriptors: [{key: api_key, rate_limit: {unit: day, requests_per_unit: 1000}}]\n"
CHECK = "MessagePack check, 50 connections, 1 in flight on each"


def should_rate_limit(domain: bytes) -> bytes:
    entry = field(1, field(1, b"api_key") + field(2, peers.KEY))
    path = b"/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit"
    return peers.rpc(path, field(1, domain) + field(2, entry))


def start(build: pathlib.Path, folder: pathlib.Path, keys: int) -> tuple[Server, int]:
    """The node, and its gRPC port."""
    (folder / "envoy.yaml").write_text(CONFIG)
    port = free_port()
    member = peers.Member("bench", "here", f', grpc: "127.0.0.1:{port}"',
                          f"envoy: {{config: {folder / 'envoy.yaml'}, native_domains: [native]}}\n")
    return peers.start_node(build, folder, "headroomd", peers.limits_text("periodic"), 4 * keys, member=member), port


class Door:
    """Another port of a server, as a load sees it."""

    def __init__(self, server: Server, port: int) -> None:
        self.port, self.cpu_ns, self.turn = port, server.cpu_ns, server.turn


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("build", type=pathlib.Path, help="a release build, with the target load")
    parser.add_argument("--rounds", type=int, default=21)
    parser.add_argument("--seconds", type=float, default=0.25, help="of each load in each round")
    parser.add_argument("--keys", type=int, default=100_000)
    options = parser.parse_args()
    build = options.build.resolve()
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="headroom-bench-")))
        node, port = start(build, folder, options.keys)
        stack.callback(node.stop)
        check = Load(CHECK, node, "rpc", peers.check(), options.keys, 50, 1, build / "bench" / "load", folder)
        grpc = check.named("gRPC, config folder, 64 in flight", server=Door(node, port), tongue="grpc",
                           request=should_rate_limit(b"folder"), connections=1, depth=64)
        judged = [grpc, grpc.named("gRPC, native domain, 64 in flight", request=should_rate_limit(b"native"))]
        unpipelined = grpc.named("gRPC, config folder, 50 connections, 1 in flight on each", connections=50, depth=1)
        results = alternate([check, *judged, unpipelined], options.rounds, options.seconds)
    print(f"{machine()}; medians of {options.rounds} rounds of {options.seconds} s (least-most)\n")
    print(rate_table(results))
    ratios = {load.name: ratio(results, load.name, CHECK, "cost_ns") for load in judged}
    print(table(("", "server time, in checks"), [(name, spread(values, ".2f")) for name, values in ratios.items()]))


if __name__ == "__main__":
    main()
