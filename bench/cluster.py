"""What it costs a node to be one of many: global caps, forwards, and partitions that move. Sections of
side_by_side.py."""
import contextlib
import pathlib
import secrets
import time

import cost
import peers
from lab import CLIENT_CPU, SERVER_CPU, START_S, free_port, median, ratio, spread, table

PARTITIONS = 4096
CAP_KEYS = 1000
LEASE_S = 6  # a node that has just started spends only its reserve of a cap
MOVING_S = 2
SETTLE_S = 3  # standbys get their copies when the owners have their counters

MEMBER = """cluster: {{join: ["tcp://127.0.0.1:{join}"], secret_file: {secret}}}
regions: {{{regions}}}
"""
# Nothing is denied, and a counter that was asked stays alive.
SCOPED = ("  - {{name: {0}, key: [{0}], algorithm: token_bucket, rate: 1000/d, burst: 1000M, durability: memory, "
          "scope: {0}}}\n")


class Cluster:
    """Nodes that find each other. They never stand still, for the others would take them for dead."""

    def __init__(self, lab, regions, limits):
        self.lab, self.limits, self.gossip = lab, limits, {}
        self.regions = ", ".join(f"{region}: {{weight: 1}}" for region in regions)
        self.secret = lab.folder / "secret"
        self.secret.touch(0o600)
        self.secret.write_text(secrets.token_hex(16))

    def start(self, name, cpus):
        """name: as eu-1."""
        port = self.gossip.setdefault(name, free_port())
        more = MEMBER.format(join=next(iter(self.gossip.values())), secret=self.secret, regions=self.regions)
        member = peers.Member(name, name.split("-")[0], f', gossip: "tcp://127.0.0.1:{port}"', more)
        node = peers.start_node(self.lab.build, self.lab.folder, name, self.limits, 2 * self.lab.keys, 1, cpus, member)
        node.turn = contextlib.nullcontext
        return self.lab.keep(node)

    def count(self, node, what):
        return peers.status(self.lab.build, node)["cluster"][what]

    def wait_for_part(self, node, nodes):
        """Until it owns about what one of so many does."""
        end = time.monotonic() + START_S
        while abs(self.count(node, "partitions_held") * nodes - PARTITIONS) > PARTITIONS / 10:
            if time.monotonic() > end:
                raise RuntimeError(f"{node.name} does not get its part of the partitions")
            time.sleep(0.2)


def section_caps(lab):
    """One node decides both; there is another region, in which nobody asks."""
    scopes = ("region", "global")
    cluster = Cluster(lab, ("eu", "us"), "limits:\n" + "".join(map(SCOPED.format, scopes)))
    node, _ = cluster.start("eu-1", SERVER_CPU), cluster.start("us-1", CLIENT_CPU)
    cluster.wait_for_part(node, 1)
    time.sleep(LEASE_S)
    rows = []
    for depth in (1, 64):
        results = lab.alternate([lab.load(scope, node, "rpc", peers.check(key=scope.encode()), keys=CAP_KEYS,
                                          depth=depth) for scope in scopes])
        costs = ratio(results, "global", "region", "cost_ns")
        rows.append((f"{depth} deep", *(f"{median([seen.cost_ns for seen in results[scope]]):,.0f}"
                                        for scope in scopes),
                     spread(costs, ".2f")))
    if peers.status(lab.build, node)["denied"] > 0:
        raise RuntimeError("checks were denied, which costs more than what is to be compared")
    yield (f"### A global bucket beside one of a region, {CAP_KEYS:,} keys\n\n" +
           table(("server ns/check", *scopes, "ratio"), rows))


def writes(node):
    """System calls of its worker so far."""
    pid = node.process.pid
    return int(pathlib.Path(f"/proc/{pid}/task/{pid}/io").read_text().split("syscw:")[1].split()[0])


def section_forward(lab):
    """One key, so that one of two nodes forwards all. One write of each batch is the answer to the client.
    warn_at keeps the counter from becoming hot, which would end the forwarding."""
    cluster = Cluster(lab, ("eu",), peers.limits_text("memory").replace("}", ", warn_at: 99%}"))
    nodes = [cluster.start("eu-1", SERVER_CPU), cluster.start("eu-2", CLIENT_CPU)]
    for node in nodes:
        cluster.wait_for_part(node, 2)
    other = next(node for node in nodes if node.name.encode() not in node.ask(peers.check()))
    before = sum(map(writes, nodes))
    batches = lab.load("", other, "rpc", peers.check(), keys=1, connections=1).run(1).per_second / 64
    each = round((sum(map(writes, nodes)) - before) / batches - 1, 1)
    yield "### 64 requests that are forwarded\n\n" + table(("writes between the nodes, there and back",), [(each,)])


def section_moving(lab):
    """A second node, on the same processor, takes half of the partitions, and gives them back."""
    cluster = Cluster(lab, ("eu",), peers.limits_text("memory"))
    node = cluster.start("eu-1", SERVER_CPU)
    cluster.wait_for_part(node, 1)
    load = lab.load("", node, "rpc", peers.check(), depth=1)
    load.named("", depth=64).fill()
    results = {"two nodes at rest": [], "one hands all over": []}
    for _ in range(lab.long_rounds):
        second = cluster.start("eu-2", SERVER_CPU)
        cluster.wait_for_part(second, 2)
        time.sleep(SETTLE_S)
        load.rate = load.rate or round(load.run(1).per_second * cost.PACE)
        results["two nodes at rest"].append(load.run(MOVING_S))
        second.process.terminate()
        results["one hands all over"].append(load.run(MOVING_S))
        second.process.wait()
    yield (f"### Partitions that move, {lab.keys:,} keys, at {load.rate:,} requests a second (half of the peak)\n\n" +
           cost.disturbed_table(results))
