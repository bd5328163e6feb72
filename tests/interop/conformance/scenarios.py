"""Plays the scenarios of calls.json. All agents take each step together, and so share the slow faults of nodes."""
import contextlib
import functools
import itertools
import tempfile
import time
import unittest

import relay
import suite

until = suite.cluster.until
CLIENTS = {"python-sync": "python", "python-asyncio": "python", "c": "c", "go": "go", "node": "node", "java": "java"}
# A scenario that needs what a client leaves out is skipped for that client.
LEFT_OUT = {"c": ("the C agent has no", {"lease", "wait", "waiters", "reserve", "throttle", "flood", "events"}),
            "java": ("the Java client leaves out", {"direct routing", "wait", "waiters", "reserve", "throttle"})}


def start_region(stack, kind, omit=()):
    limits = (suite.DATA / "calls.yaml").read_text(encoding="utf-8")
    return suite.new_region(stack, limits, size=3 if kind == "three" else 1, omit=omit).start()


def has_relay(steps):
    return any(name.startswith("relay") for step in steps for name in step.get("open", {}).get("nodes", ()))


def needs(steps):
    return {"direct routing" if step == {"forwards": False} else step.get("call") for step in steps}


def contains(output, expected):
    return {"error": None, **expected} == {name: output.get(name) for name in ("error", *expected)}


class Player:
    """One agent in one scenario, with a key and relays of its own. Each kind of step is a method."""

    def __init__(self, name, region, access):
        self.access = access
        self.name, self.region, self.key = name, region, suite.new_key()
        self.stack = contextlib.ExitStack()
        self.relays = self.stack.enter_context(relay.Relays())
        self.agent = None

    def take(self, step):
        getattr(self, next(iter(step)))(step)

    def open(self, step):
        options, targets = dict(step["open"]), itertools.cycle(self.region.nodes)
        nodes = {node.name: node.address for node in self.region.nodes}
        others = {"dead": self.region.free_address, "relay": lambda: self.relays.add(next(targets)),
                  "relay to n1": lambda: self.relays.add(self.region.nodes[0]),
                  "healthy": lambda: start_region(self.stack, "one", self.region.omit).nodes[0].address}
        options["nodes"] = [nodes.get(name) or others[name]() for name in options.get("nodes", nodes)]
        if "tls_ca" in options:
            options["tls_ca"] = self.authority(options["tls_ca"])
        if options.get("token") == "right":
            options["token"] = self.region.nodes[0].token("check")
        mode = "asyncio-agent" if self.name == "python-asyncio" else "agent"
        self.agent = self.stack.enter_context(suite.Adapter(CLIENTS[self.name], mode, self.access | options))

    def authority(self, name):
        if name == "node":
            return suite.credentials.ca()
        return suite.gateway.other_ca(self.stack.enter_context(tempfile.TemporaryDirectory()))

    def call(self, step):
        call = {name: step[name] for name in step.keys() - {"key", "expect", "times", "until", "takes_ms"}}
        if "key" in step:
            call["attributes"] = {**step.get("attributes", {}), step["key"]: self.key}
        elif step["call"] == "throttle":
            call["name"] = self.key
        elif "attributes" in step:
            call["attributes"] = {name: suite.expand(text).decode() for name, text in step["attributes"].items()}
        if "id" in step:
            call["id"] += self.key
        if step["call"] == "check":
            call.setdefault("cost", 1)
        expected, began_at = step.get("expect", {}), time.monotonic()
        if step.get("until"):
            until(step, lambda: contains(self.agent.ask(call), expected))
            return
        for _ in range(step.get("times", 1)):
            output = self.agent.ask(call)
            assert contains(output, expected), f"{step} gives {output}\n{self.agent.read_log()}"
        assert (time.monotonic() - began_at) * 1000 >= step.get("takes_ms", 0), f"{step} is too quick"

    def usage(self, limits):
        return {limit: suite.used(self.region.nodes[0], limit, {limit: self.key}) for limit in limits}

    def used(self, step):
        self.wait_for(step, lambda: self.usage(step["used"]), lambda usage: usage == step["used"])

    def used_at_most(self, step):
        most = step["used_at_most"]
        until("all late charges are booked",
              lambda: all(node.ask("status")["cluster"]["fallback_pending"] == 0 for node in self.region.nodes))
        self.wait_for(step, lambda: self.usage(most),
                      lambda usage: all(units is not None and units <= most[limit] for limit, units in usage.items()))

    def sent(self, step):
        self.wait_for(step, lambda: self.relays.sent,
                      lambda sent: all(sent[method] == count for method, count in step["sent"].items()))

    def sent_at_most(self, step):
        assert all(self.relays.sent[method] <= most for method, most in step["sent_at_most"].items()), self.relays.sent

    @staticmethod
    def wait_for(step, observe, is_right):
        try:
            until(step, lambda: is_right(observe()), suite.cluster.ANSWER_S_MAX)
        except AssertionError:
            raise AssertionError(f"{step} does not hold: {observe()}") from None

    def relay(self, step):
        self.relays.set_fault(step["relay"])

    def refuse(self, step):
        self.relays.refuse(step["refuse"])

    def reset(self, step):
        self.region.nodes[0].ask("reset", attributes={step["reset"]: self.key}, limits=[step["reset"]])

    def in_minority(self, step):
        node = next(node for node in self.region.nodes if node.name == step["in_minority"])
        until(step, lambda: not node.ask("status")["cluster"]["has_lease"])

    def outlast_ms(self, step):
        time.sleep(step["outlast_ms"] / 1000)

    def forwards(self, step):
        def is_forwarded():
            attributes = {"many": suite.new_key()}
            owner = self.region.nodes[0].ask("check", attributes=attributes, cost=0, id=suite.new_key())["node"]
            self.call({"call": "check", "attributes": attributes, "expect": {"allowed": True, "failed": False}})
            return self.relays.last_node != owner
        until(step, lambda: any([is_forwarded() for _ in range(32)]) == step["forwards"])


class Scenarios(unittest.TestCase):
    """The scenarios of one kind of region, which they share."""
    REGION = None

    def __init_subclass__(cls):
        super().__init_subclass__()
        for one in suite.load("calls.json"):
            if one["region"] == cls.REGION:
                suite.add_test(cls, one["name"], lambda self, one=one: self.play(one["steps"]))

    @classmethod
    def setUpClass(cls):
        cls.names = suite.chosen(CLIENTS)
        stack = cls.enterClassContext(contextlib.ExitStack())
        cls.region_without = staticmethod(functools.cache(lambda omit: start_region(stack, cls.REGION, omit)))

    def play(self, steps):
        is_about_access = self.REGION == "secured"
        self.region = self.region_without(relay.OMIT if has_relay(steps) and not is_about_access else ())
        access = {} if is_about_access else suite.access(self.region.nodes[0])
        everyone = playing = [Player(name, self.region, access) for name in self.names if not self.skips(name, steps)]
        try:
            for step in steps:
                if step.keys() & {"kill", "start", "pause", "resume"}:
                    self.change_node(*next(iter(step.items())))
                else:
                    playing = self.each(playing, lambda player, step=step: player.take(step))
            self.each(playing, lambda player: player.relays.assert_struck())
        finally:
            self.each(everyone, lambda player: player.stack.close())

    def skips(self, name, steps):
        """Counts the scenario as skipped if the client cannot play it."""
        why, features = LEFT_OUT.get(name, ("", set()))
        if missing := needs(steps) & features:
            reason = f"{why} {' and '.join(sorted(missing))}"
            print(f"\nskipped: {self.id().rpartition('.')[2]}: {reason}", flush=True)
            with self.subTest(name):
                self.skipTest(reason)
        return bool(missing)

    def each(self, players, function):
        """Returns the players that have not failed."""
        futures = suite.at_once(function, players)
        for player, future in zip(players, futures):
            with self.subTest(player.name):
                future.result()
        return [player for player, future in zip(players, futures) if not future.exception()]

    def change_node(self, action, name):
        getattr(next(node for node in self.region.nodes if node.name == name), action)()
        if action in ("start", "resume"):
            self.region.settle()
