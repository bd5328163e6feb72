"""A global limit for each of many customers, on three regions of three real nodes that are 40 ms apart.

Every customer is served, and every count is read back after a rolling restart and after a kill -9. All customers call
one region, which is the worst case for its memory. Half of them have a quota and half a slow bucket.

Settings are the defaults, except cluster.call_deadline: nine nodes share this machine's processors, and only
an owner's answer has the exact count. --defaults keeps that too, and checks only that every customer is served."""
import argparse
import collections
import re
import tempfile
import time

import far
from far import cluster

rpc = cluster.rpc

LIMIT = 999
HOME = "eu"
WINDOW = 500  # requests in flight at each node
MSGID = 0xF1000000  # plus the customer, so that an answer is found without decoding the one before
ANSWER = b"\x94\x01\xce\xf1"
REMAINING = b"\xa9remaining"


def limits(cap):
    """No token comes in during a run."""
    common = "scope: global" + (", cap: loose" if cap == "loose" else "")
    return (f"limits:\n  - {{name: units, key: [q], algorithm: quota, quota: {LIMIT}/month, {common}}}\n"
            f"  - {{name: tokens, key: [b], algorithm: token_bucket, rate: 3/d, burst: {LIMIT}, {common}}}\n")


def cost_of(customer):
    return 1 + customer % 3


def request(customer, peek):
    return (b"\x94\x00\xce%b\xa5check\x91\x83\xaaattributes\x81\xa1%b\xa8%08d\xa4cost%c\xa4peek%c" %
            ((MSGID + customer).to_bytes(4, "big"), b"q" if customer % 2 else b"b", customer, cost_of(customer),
             0xC3 if peek else 0xC2))


def read_answers(client, count):
    data = b""
    while True:
        more = client.socket.recv(1 << 20)
        assert more, "a node has closed the connection"
        data += more
        if data.count(ANSWER) == count:
            try:
                rpc.unpack(data, data.rindex(ANSWER))
                return data.split(ANSWER)[1:]
            except rpc.Short:
                pass


def outcome(answer):
    """How many units are missing beyond the customer's cost; or what went wrong."""
    if answer[3] != 0xC0:
        return rpc.unpack(answer, 3)[0]
    if b"\xa7allowed\xc2" in answer:
        return "denied"
    if b"\xa8degraded" in answer:
        return "degraded"
    remaining = rpc.unpack(answer, answer.index(REMAINING) + len(REMAINING))[0]
    return LIMIT - cost_of(int.from_bytes(answer[:3], "big")) - remaining


def ask(nodes, customers, peek):
    outcomes = collections.Counter()
    clients = [node.client() for node in nodes]
    for at in range(0, len(customers), WINDOW * len(clients)):
        parts = [customers[at + i * WINDOW:at + (i + 1) * WINDOW] for i in range(len(clients))]
        for client, part in zip(clients, parts):
            client.socket.sendall(b"".join(request(customer, peek) for customer in part))
        for client, part in zip(clients, parts):
            outcomes.update(map(outcome, read_answers(client, len(part)) if part else ()))
    for client in clients:
        client.close()
    return outcomes


def expect(what, nodes, customers, peek=True, lost_max=0):
    began = time.monotonic()
    outcomes = ask(nodes, customers, peek)
    print(f"{what}: {len(customers)} customers in {time.monotonic() - began:.1f} s, by units lost: {dict(outcomes)}",
          flush=True)
    assert set(outcomes) <= set(range(lost_max + 1)), what


def settle(nodes):
    def is_settled():
        parts = [node.ask("status")["cluster"] for node in nodes]
        maps = [cluster.Cluster.owners(node) for node in nodes]
        return (all(one == maps[0] for one in maps) and set(maps[0]) == {node.name for node in nodes} and
                all(part["has_lease"] and part["partitions_held"] == maps[0].count(node.name)
                    for node, part in zip(nodes, parts)))
    cluster.until("the region has settled", lambda: time.sleep(0.2) or is_settled())


def wait_for_copies(nodes, cap, count):
    """Until each counter is at its owner and at its standby, and nowhere else."""
    def held(node):
        status = node.ask("status")
        return status["caps"]["counters"] if cap == "strict" else status["counters"]
    cluster.until("each counter has a copy", lambda: time.sleep(0.2) or sum(map(held, nodes)) == 2 * count)


def memory_bytes(nodes):
    total = 0
    for node in nodes:
        with open(f"/proc/{node.process.pid}/status", encoding="ascii") as status:
            total += 1024 * int(re.search(r"RssAnon:\s*(\d+)", status.read())[1])
    return total


def configure(world, options):
    if options.defaults:
        return
    for node in world.all:
        node.configure(node={"workers": options.workers if node.region == HOME else 1},
                       cluster={"call_deadline": options.deadline})
        if options.counters:
            node.configure(memory={"counters": options.counters})


def restart_in_turn(nodes, options):
    for node in nodes:
        began = time.monotonic()
        node.process.terminate()
        assert node.process.wait(120) == 0, node.read_log()[-3000:]
        node.start()
        settle(nodes)
        wait_for_copies(nodes, options.cap, options.customers)
        print(f"{node.name} restarted in {time.monotonic() - began:.1f} s", flush=True)


def run(world, options):
    customers, nodes = range(options.customers), world.nodes(HOME)
    for name in world.names:
        settle(world.nodes(name))
    if options.defaults:
        outcomes = ask(nodes, customers, peek=False)
        print(f"first requests, by units lost: {dict(outcomes)}")
        assert outcomes[0] + outcomes["degraded"] == len(customers)
        return
    before = memory_bytes(nodes)
    expect("first requests", nodes, customers, peek=False)
    wait_for_copies(nodes, options.cap, len(customers))
    print(f"memory grew by {(memory_bytes(nodes) - before) / (2 * len(customers)):.0f} bytes for each counter that a "
          "node holds as owner or standby", flush=True)
    restart_in_turn(nodes, options)
    expect("after a rolling restart", nodes, customers)
    late = range(len(customers), len(customers) + 3000)
    if options.cap == "strict":
        expect("just before a crash", nodes, late, peek=False)
    nodes[0].kill()
    settle(nodes[1:])
    expect("after kill -9", nodes[1:], customers)
    if options.cap == "strict":  # nothing is forgotten, but what was reserved ahead is lost
        expect("those from just before", nodes[1:], late, lost_max=LIMIT // 24)
    else:
        expect("in another region", world.nodes("us"), customers)
    expect("new customers", nodes[1:], range(late.stop, late.stop + 3000), peek=False)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--cap", choices=("strict", "loose"), default="strict")
    parser.add_argument("--customers", type=int, default=20000)
    parser.add_argument("--counters", help="memory.counters")
    parser.add_argument("--defaults", action="store_true")
    parser.add_argument("--deadline", default=cluster.COUNTING_DEADLINE, help="cluster.call_deadline")
    parser.add_argument("--workers", type=int, default=1)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        world = far.World(options.build, folder, limits(options.cap), size=3, delay="40ms")
        configure(world, options)
        with world:
            try:
                run(world, options)
            except (AssertionError, OSError):
                for node in world.nodes(HOME):
                    print(node.read_log()[-1000:], node.process.poll() or node.ask("status")["caps"])
                raise


if __name__ == "__main__":
    main()
