"""Two regions of real nodes whose packets pass `headroom-chaos links --netns`."""
import contextlib
import ctypes
import os
import subprocess
import sys
import tempfile
import threading

import cluster
import regions
import scrape
from background import background

CLONE_NEWNET = 0x40000000
SKIPPED = 77
# Tests of links count exactly, but a bad link between regions must not stall an owner for longer than this.
DEADLINE = "1s"


def require_root():
    if os.geteuid() != 0 or not os.path.exists("/dev/net/tun") or subprocess.run(
            ["unshare", "--net", "true"], check=False).returncode != 0:
        print("skipped: real links need root, network namespaces and /dev/net/tun")
        sys.exit(SKIPPED)


def enter(namespace):
    if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


class World(regions.World):
    """The regions eu and us. While it is open, the calling thread and what it starts are in the links' namespace."""

    def __init__(self, build, limits, size, faults, settings="", **options):
        self.settings = settings  # more lines of each node file
        self.stack = contextlib.ExitStack()
        folder = self.stack.enter_context(tempfile.TemporaryDirectory())
        super().__init__(build, folder, limits, ("eu", "us"), size, **options)
        self.all = [node for region in self.regions.values() for node in region.nodes]
        self.file = os.path.join(folder, "links")
        self.chaos = os.path.join(build, "headroom-chaos")
        self.set(*faults)

    def write(self, node, weights=None):
        super().write(node, weights, more=self.settings)

    def set(self, *faults):
        """Lines of the links file, in the place of the earlier ones."""
        lines = [*(f"region {name} {region.host}" for name, region in self.regions.items()), *faults]
        with open(self.file + ".new", "w", encoding="ascii") as file:
            file.write("\n".join(lines) + "\n")
        os.rename(self.file + ".new", self.file)

    def __enter__(self):
        links = self.stack.enter_context(
            subprocess.Popen([self.chaos, "links", "--netns", self.file], stdout=subprocess.PIPE, text=True))
        self.stack.callback(links.kill)
        self.stack.callback(enter, self.stack.enter_context(open("/proc/thread-self/ns/net", "rb")))
        with open(links.stdout.readline().strip(), "rb") as namespace:
            enter(namespace)
        return self

    def __exit__(self, kind, value, trace):
        super().__exit__(kind, value, trace)
        self.stack.close()

    def await_links(self):
        cluster.until("the regions are linked", lambda: all(map(is_linked, self.all)))

    def metric(self, region, name):
        return scrape.Samples(self.nodes(region)).sum(name)


def kill_flows(node, peer):
    """The node's present connections to the peer lose all that it sends, without a reset. The fault `dead_flow` takes
    one of them at random, and that may be the one that carries no reports."""
    rows = subprocess.check_output(["ss", "-tnH", "state", "established", "src", node.host, "dst",
                                    f"{peer.host}:{peer.gossip_port}"], text=True).splitlines()
    assert rows, "there is no connection"
    for port in (row.split()[2].split(":")[1] for row in rows):
        subprocess.run(["ip", "rule", "add", "priority", "0", "from", node.host, "sport", port, "blackhole"],
                       check=True)


def is_linked(node):
    loose = node.ask("status")["loose"]
    return loose and loose["share_percent"] == 100 and all(region["up"] for region in loose["regions"])


@contextlib.contextmanager
def partitions(nodes):
    """Gives a set, which gains each of the nodes that declares a partition meanwhile."""
    seen, is_over = set(), threading.Event()

    def watch():
        while not is_over.wait(0.1):
            for node in nodes:
                with contextlib.suppress(OSError):  # it is being restarted
                    loose = node.ask("status")["loose"]
                    if loose and loose["share_percent"] < 100:
                        seen.add(f"{node.region} {node.name}")

    with background(watch, stop=is_over):
        yield seen


def check(node, attribute, customers, **params):
    """The answers to one check for each customer."""
    with contextlib.closing(node.client()) as client:
        return [answer for first in range(0, len(customers), 500) for answer in client.ask_all(
            [("check", {"attributes": {attribute: str(one)}, **params}) for one in customers[first:first + 500]])]


def remaining(node, attribute, customers):
    """For each customer; None where the answer is not the owner's."""
    return [answer["limits"][0]["remaining"] if isinstance(answer, dict) and "degraded" not in answer else None
            for answer in check(node, attribute, customers, cost=0)]
