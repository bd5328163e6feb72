"""Two regions of three nodes under load and random faults, on links with 150 ms and 1 % loss.

Every quota must have counted what was admitted. Memory, descriptors and the stores must stay flat while keys come and
go (churn.py), and the decision log must stay within its rotation. After each kind of fault the callers pause, and the
nodes must go idle.
Faults that make counts inexact come last, and only idleness is judged after them."""
import argparse
import collections
import contextlib
import os
import pathlib
import random
import resource
import threading
import time

import churn
import cluster
import idle
import wan

QUOTA = 100_000_000
SMALL = 40_000  # the strict quota: it lasts for the hour, and is spent at the end to find what is left
LIMITS = f"""limits:
  - {{name: regional, key: [regional], quota: {QUOTA}/month, durability: reserved, on_unavailable: deny}}
  - {{name: loose, key: [loose], quota: {QUOTA}/month, scope: global, cap: loose, on_unavailable: deny}}
  - {{name: strict, key: [strict], quota: {SMALL}/month, scope: global, on_unavailable: deny}}
  - {{name: brief, key: [brief], rate: 5/s, scope: global, cap: loose}}
{churn.LIMITS}"""
KINDS = ("regional", "loose", "strict")
CUSTOMERS = range(100)
OCCASIONAL = range(100, 200)  # these ask only before each fault, so that no request repairs their counters
FAR = ("delay 150ms", "loss 1%")
LINK_FAULTS = ("cut us", "mute eu", "deaf eu", "dead_flow eu", "dead_flow us", "bandwidth 200kbit/s", "loss 10%",
               "delay 400ms")
FAULTS = (*LINK_FAULTS, "restart", "restart", "reboot")
INEXACT_FAULTS = ("crash", "pause", "failing disk", "clock step", "flood")
INEXACT_FAULT_S = 8
FLOOD_CLIENTS = 10
UNKNOWN_PART_MAX = 0.05  # each check without a clean answer makes the ledger less exact
# What the second half may need beyond the first: a factor and a constant.
GROWTH = {"memory": (1.1, 4 << 20), "descriptors": (1, 8), "store": (1.25, 1 << 20)}
# The decision log grows until it rotates, and its buffer becomes resident as entries pass through it. Both are small
# here, so that the log does rotate, and the buffer neither looks like a leak nor hides one.
LOG_FILES, LOG_FILE_MIB = 2, 1
SETTINGS = f"chaos: true\naudit: {{buffer: 1MiB, file_max: {LOG_FILE_MIB}MiB, files: {LOG_FILES}}}\n"


class Load(threading.Thread):
    """One region's clients. A check without a clean answer may or may not have been counted."""

    def __init__(self, nodes, dice, repeats):
        super().__init__(daemon=True)
        self.churn = churn.Churn(repeats, dice)
        self.nodes, self.dice, self.is_over = nodes, dice, threading.Event()
        self.is_paused = False
        self.admitted, self.unknown, self.denied = (collections.Counter() for _ in range(3))

    def run(self):
        while not self.is_over.wait(0.2):
            if self.is_paused:
                continue
            node = self.dice.choice(self.nodes)
            with contextlib.suppress(OSError):
                self.ask_as_strangers(node)
                self.churn.ask(node)
                for kind in KINDS:
                    self.spend(node, kind)

    def ask_as_strangers(self, node):
        """Ever new keys, with ids."""
        keys = [str(self.dice.getrandbits(48)) for _ in CUSTOMERS]
        with contextlib.closing(node.client()) as client:
            client.ask_all([("check", {"attributes": {"brief": key}, "id": key}) for key in keys])

    def spend(self, node, kind):
        self.unknown.update((kind, one) for one in CUSTOMERS)
        for one, answer in zip(CUSTOMERS, wan.check(node, kind, CUSTOMERS)):
            if isinstance(answer, dict) and "degraded" not in answer:
                self.unknown[kind, one] -= 1
                self.admitted[kind, one] += answer["allowed"]
                self.denied[kind] += not answer["allowed"]


def ask_occasionally(world):
    for name in world.names:
        for kind in KINDS:
            wan.check(world.nodes(name)[0], kind, OCCASIONAL)


def strike(world, fault, dice):
    """Stops are clean, so that the ledger can be exact. The first node of eu runs throughout, so that a leak shows."""
    region = dice.choice(list(world.regions.values()))
    print(time.strftime("%T"), fault, region.region if fault == "restart" else "", flush=True)
    if fault in LINK_FAULTS:
        world.set(*FAR, fault)
        time.sleep(dice.uniform(2, 12))
        world.set(*FAR)
    else:
        nodes = dice.sample(region.nodes[1:], 1) if fault == "restart" else world.regions["us"].nodes
        for node in nodes:
            node.process.terminate()
        for node in nodes:
            assert node.process.wait(cluster.STOP_S_MAX) == 0, node.read_log()[-3000:]
        for node in nodes:
            time.sleep(2)
            node.start()
    settle(world)


def strike_inexactly(world, fault, dice):
    node = dice.choice(world.all)
    print(time.strftime("%T"), fault, node.region, node.name, flush=True)
    if fault == "crash":
        node.kill()
        time.sleep(INEXACT_FAULT_S)
        node.start()
    elif fault == "pause":
        node.pause()
        time.sleep(INEXACT_FAULT_S)
        node.resume()
    elif fault == "failing disk":
        before = resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (0, resource.RLIM_INFINITY))
        time.sleep(INEXACT_FAULT_S)
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, before)
    elif fault == "clock step":
        node.ask("chaos.clock", wall_offset_ms=60_000)
        time.sleep(INEXACT_FAULT_S)
        node.ask("chaos.clock", wall_offset_ms=0)
    else:
        flood(node)
    settle(world)


def flood(node):
    """Sends bursts until the node has refused checks for overload."""
    burst = [(client, "check", {"attributes": dict.fromkeys(KINDS, str(one))})
             for client in range(FLOOD_CLIENTS) for one in OCCASIONAL] * 20
    with contextlib.closing(cluster.Pool([node] * FLOOD_CLIENTS)) as pool:
        cluster.until("the node is overloaded", lambda: any("[OVERLOADED]" in str(one) for one in pool.ask_all(burst)))


def settle(world):
    for region in world.regions.values():
        region.settle()
    world.await_links()


def assert_idle(world, loads, after):
    began = time.monotonic()
    for load in loads.values():
        load.is_paused = True
    work = idle.endless_work(world.all, idle.COMMITS_AND_REPORTS)
    assert not work, f"{time.monotonic() - began:.0f} s after {after} and the last request:\n" + "\n".join(work)
    print(f"  idle within {time.monotonic() - began:.0f} s", flush=True)
    for load in loads.values():
        load.is_paused = False


def measure(node):
    process = pathlib.Path(f"/proc/{node.process.pid}")
    status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
    disk = {"store": 0, "log": 0}
    for file in pathlib.Path(node.data).rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # the log is being rotated
            if file.name.startswith("audit."):
                disk["log"] += file.stat().st_size
            else:
                disk["store"] += file.stat().st_blocks * 512
    return {"memory": int(status["RssAnon"].split()[0]) << 10, "descriptors": len(os.listdir(process / "fd")), **disk}


def growth(samples):
    """samples: measurements of all nodes, in order of time. The node that never stops is also judged alone."""
    middle = len(samples) // 2
    for whose, nodes in ("any node", slice(None)), ("the first node", slice(1)):
        for name, (factor, constant) in GROWTH.items():
            first, second = (max(node[name] for sample in half for node in sample[nodes])
                             for half in (samples[:middle], samples[middle:]))
            print(f"{name} of {whose}: at most {first} in the first half, {second} in the second")
            if second > first * factor + constant:
                yield f"{name} of {whose} grew from {first} to {second}"
    log = max(node["log"] for sample in samples for node in sample)
    print(f"decision log of any node: at most {log}")
    if log > LOG_FILES * LOG_FILE_MIB << 20:
        yield f"a decision log has {log} bytes"


def bad_answers(loads):
    """A strict quota may deny while its shares move. The others are never near their end."""
    for name, load in loads.items():
        for kind in KINDS:
            admitted, unknown = (sum(counts[kind, one] for one in CUSTOMERS)
                                 for counts in (load.admitted, load.unknown))
            text = f"{name} {kind}: {admitted} admitted, {load.denied[kind]} denied, {unknown} without a clean answer"
            print(text)
            if unknown >= admitted * UNKNOWN_PART_MAX or (load.denied[kind] > 0 and kind != "strict"):
                yield text


def miscounts(world, loads):
    for name, kind in ((name, kind) for name in world.names for kind in ("regional", "loose")):
        counted = [loads[name]] if kind == "regional" else loads.values()
        for one, left in zip(CUSTOMERS, wan.remaining(world.nodes(name)[0], kind, CUSTOMERS)):
            least = sum(load.admitted[kind, one] for load in counted)
            most = least + sum(load.unknown[kind, one] for load in counted)
            if left is None or not 0 < least <= QUOTA - left <= most:
                yield f"{name} has {left} left of {kind} {one}, after {least} to {most} admissions"


def strict_miscounts(world, loads):
    """Spends what is left in ever smaller amounts. Each amount is offered until no region has admitted it for 3 s."""
    spent = {one: sum(load.admitted["strict", one] for load in loads.values()) for one in CUSTOMERS}
    for cost in 10_000, 1000, 100, 10, 1:
        end = time.monotonic() + 3
        while time.monotonic() < end:
            for name in world.names:
                for one, answer in zip(CUSTOMERS, wan.check(world.nodes(name)[0], "strict", CUSTOMERS, cost=cost)):
                    if answer["allowed"]:
                        spent[one] += cost
                        end = time.monotonic() + 3
            time.sleep(0.05)
    for one, units in spent.items():
        if not SMALL - sum(load.unknown["strict", one] for load in loads.values()) <= units <= SMALL:
            yield f"strict {one} could spend {units} of {SMALL}"


def start_loads(world, dice):
    loads = {name: Load(world.regions[name].nodes, random.Random(dice.random()), repeats)
             for name, repeats in zip(world.names, (3, 1), strict=True)}
    for load in loads.values():
        load.start()
    return loads


def stop_loads(loads):
    for load in loads.values():
        assert load.is_alive()
        load.is_over.set()
        load.join()


def soak(world, seconds, dice):
    """Returns the wrong results."""
    loads = start_loads(world, dice)
    samples, kinds_seen, end = [], set(), time.monotonic() + seconds
    assert_idle(world, loads, "the start")  # so that the first fault finds standbys with complete copies
    # A fault's first occurrence makes pages of fixed pools resident. So each half has every fault.
    while time.monotonic() < end or len(samples) < 2 * len(FAULTS):
        for fault in dice.sample(FAULTS, len(FAULTS)):
            ask_occasionally(world)
            strike(world, fault, dice)
            time.sleep(3)
            samples.append([measure(node) for node in world.all])
            print("  memory in KiB:", *(node["memory"] >> 10 for node in samples[-1]), flush=True)
            if fault not in kinds_seen:  # now, since a later restart would end the work
                kinds_seen.add(fault)
                assert_idle(world, loads, fault)
    assert_idle(world, loads, "all faults")
    stop_loads(loads)
    print(len(samples), "faults")
    churns = [load.churn for load in loads.values()]
    with contextlib.suppress(AssertionError):  # the list below says what is wrong
        cluster.until("the last reports arrive", lambda: not any(miscounts(world, loads)))
        cluster.until("the last keys are freed", lambda: not any(churn.leftovers(world.all, churns)), idle.PATIENCE_S)
    return [*growth(samples), *churn.unused_limits(churns), *churn.leftovers(world.all, churns), *bad_answers(loads),
            *miscounts(world, loads), *strict_miscounts(world, loads)]


def assert_idle_after_inexact_faults(world, dice):
    loads = start_loads(world, dice)
    for fault in dice.sample(INEXACT_FAULTS, len(INEXACT_FAULTS)):
        ask_occasionally(world)
        strike_inexactly(world, fault, dice)
        time.sleep(3)
        assert_idle(world, loads, fault)
    stop_loads(loads)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--seconds", type=int, default=3600)
    parser.add_argument("--seed", type=int, default=random.getrandbits(32))
    options = parser.parse_args()
    wan.require_root()
    print("seed", options.seed)
    with wan.World(os.path.abspath(options.build), LIMITS, 3, FAR, SETTINGS, counters="100k") as world:
        world.start().await_links()
        dice = random.Random(options.seed)
        wrong = soak(world, options.seconds, dice)
        print(f"{len(wrong)} wrong results", *wrong[:20], sep="\n", flush=True)
        assert_idle_after_inexact_faults(world, dice)
        assert not wrong, "see the wrong results above"
    print("passed")


if __name__ == "__main__":
    main()
