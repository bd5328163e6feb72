"""Direct routing and remembered denials, with both clients in a region of three nodes."""
import asyncio
import collections
import contextlib
import ipaddress
import tempfile
import time
import unittest
import unittest.mock
import uuid

import headroom
import msgpack
import scrape
from headroom import _methods
from headroom._denials import Denials
from headroom._failover import Exchange
from headroom._placement import _hash, _partition
from headroom._wire import Address
from support import ACCESS, BUILD, KINDS, PATIENT, ROOT, NodeCase, cluster, new_key, until, with_both_clients
from test_core import CHECK, CLOSED, OK, REFUSED, SILENT, Script

A, B, C = map(Address.parse, "abc")
LIMITS = """\
limits:
  - {name: globbed, key: user, when: {route: "/v1/*"}, rate: 1M/d}
  - {name: free, key: api_key, when: {plan: [free, trial]}, rate: 1M/d}
  - {name: paid, key: api_key, when: {plan: {not: [free, trial]}}, rate: 1M/d}
  - {name: pair, key: [left, right], rate: 1M/d}
  - {name: tenant, key: member, shard_by: org, rate: 1M/d}
  - {name: once, key: once, rate: 1/d, burst: 1000}
"""
SHAPES = {
    "a condition that holds": lambda: {"api_key": new_key(), "plan": "trial"},
    "a negated condition": lambda: {"api_key": new_key(), "plan": "business"},
    "a guessed condition": lambda: {"user": new_key(), "route": "/v1/a"},
    "a guess after what is known": lambda: {"user": new_key(), "route": "/v2/a", "once": new_key()},
    "two values": lambda: {"left": new_key()[:5], "right": "é" + new_key()},
    "values that are no text": lambda: {"left": uuid.uuid4().int >> 80, "right": True},
    "values that become text": lambda: {"left": uuid.uuid4(), "right": ipaddress.ip_address("10.0.0.1")},
    "a tenant": lambda: {"member": new_key(), "org": new_key()},
}


def requests_of(node, method):
    """How many such calls the node has had from clients."""
    return sum(count for _, count in scrape.Samples([node]).find("requests_total", method=method))


class Rules(unittest.TestCase):
    """Without sockets: node "b" owns everything, and the client's current node is "a"."""

    def setUp(self):
        self.script = Script()
        self.script.core._first = self.script.core._current = A
        self.script.play = self.play
        self.events = {A: OK, B: OK, C: OK}
        self.placements = {node: {"region": "eu", "owned": (b"\xff" if node == B else b"\0") * 512, "routes": [
            {"limit": "l", "by": ["k"], "when": {}, "hash_key": bytes(16)}], "throttle_hash_key": bytes(16)}
            for node in self.events}

    def play(self, exchange, _):
        method, event = msgpack.unpackb(exchange.data)[2], self.events[exchange.node]
        self.sent.append((exchange.node, method))
        is_placement = method == "placement" and isinstance(event, dict)
        Script.play(self.script, exchange, self.placements[exchange.node] if is_placement else event)

    def run_for(self, calls, seconds=0):
        self.sent = []
        for _ in range(calls):
            self.assertIsInstance(self.script.call("check", CHECK, [None]), dict)
            self.script.now += seconds / calls
        return collections.Counter(self.sent)

    def test_a_client_asks_once_in_16_calls_and_each_node_every_5_seconds(self):
        self.assertEqual(self.run_for(15), {(A, "check"): 15})
        self.run_for(33)
        self.assertEqual(self.run_for(1000, 4), {(B, "check"): 1000})
        self.assertEqual(self.run_for(1000, 4), {(B, "check"): 1000, **{(node, "placement"): 1 for node in (A, B, C)}})

    def test_the_wait_for_a_placement_has_time_for_a_tls_handshake(self):
        for tls, wait in (None, 0.05), (ACCESS["tls"], 0.2):
            self.setUp()
            self.script.core.tls, self.events[C] = tls, SILENT
            self.assertEqual(self.run_for(48)[C, "placement"], 1)
            self.assertAlmostEqual(self.script.now, wait)

    def test_an_owner_that_fails_gets_one_request_whose_retry_keeps_the_id(self):
        for event in (SILENT, CLOSED, REFUSED, "UNAVAILABLE: x"):
            self.setUp()
            self.run_for(48)
            self.events[B] = event
            self.assertEqual(self.run_for(1), {(B, "check"): 1, (A, "check"): 1})
            self.assertEqual(len({params["id"] for _, params in self.script.attempts}), 1)
            self.assertLessEqual(self.script.now, 0.2)
            sent = self.run_for(10_000, 100)
            self.assertEqual((sent[B, "check"], sent[B, "placement"]), (0, 8))
            self.assertLessEqual(self.script.now, 0.2 + 100 + 8 * 0.05 + 1e-6)
            self.events[B] = OK
            self.run_for(1000, 31)
            self.assertEqual(self.run_for(1)[B, "check"], 1)

    def test_the_partitions_of_the_manual(self):
        key = bytes(range(16))
        self.assertIn(f"`k1` is in partition {_partition(key, bytes([2, 0]) + b'k1')}, and the throttle key `k1` in "
                      f"{_partition(key, b'k1')}. The latter's hash is {_hash(key, b'k1')}.",
                      (ROOT / "docs/internals/clients.md").read_text())

    def test_an_owner_that_degrades_is_left(self):
        self.run_for(48)
        self.events[B] = {"degraded": True}
        self.assertEqual(self.run_for(100), {(B, "check"): 1, (A, "check"): 99})

    def test_placements_that_cannot_be_used(self):
        good = self.placements[B]
        for placement in ({}, None, [], {**good, "region": "us"}, {**good, "owned": b"\xff"}, {**good, "routes": [1]},
                          {**good, "throttle_hash_key": "k" * 16}, {**good, "throttle_hash_key": b"k" * 16},
                          "UNIMPLEMENTED: x", "PERMISSION_DENIED: x"):
            self.setUp()
            self.placements[B] = placement
            self.assertEqual(self.run_for(100)[B, "check"], 0, placement)

    def test_the_waits_of_a_remembered_denial_count_down(self):
        row = {"name": "l", "allowed": False, "mode": "enforce", "limit": 1, "remaining": 0, "retry_after_ms": 900,
               "reset_after_ms": 2000}
        rows = [row, {**row, "allowed": True, "retry_after_ms": 0, "reset_after_ms": 50}, {**row, "retry_after_ms": -1}]
        decision = headroom.Decision.from_wire(
            {"allowed": False, "retry_after_ms": 900, "delay_ms": 0, "node": "n", "region": "r", "limits": rows})
        denials = Denials()
        denials.add("check", CHECK, decision, now=8.0, expires_at=8.25)
        later = denials.find("check", CHECK, 8.125)
        self.assertEqual((later.retry_after, [(one.retry_after, one.reset_after) for one in later.limits]),
                         (0.775, [(0.775, 1.875), (0, 0), (None, 1.875)]))
        self.assertIsNone(denials.find("check", CHECK, 8.25))
        for number in range(3000):
            denials.add("check", {"cost": number}, decision, now=8.0, expires_at=8.25)
        self.assertLessEqual(len(denials._denials), 1024)

    def test_a_denial_that_was_under_way_during_a_refund_is_not_remembered(self):
        core = self.script.core
        steps = _methods.check(core, {"k": "v"})
        exchange = next(steps)
        self.sent = []
        self.script.call("refund", CHECK, [None])
        exchange.answers[exchange.msgids[0]] = {"allowed": False, "retry_after_ms": 900, "delay_ms": 0, "node": "n",
                                                "region": "r", "remember_ms": 250}
        self.assertEqual(list(steps), [])
        self.assertIsInstance(next(_methods.check(core, {"k": "v"})), Exchange)


class RegionCase(unittest.TestCase):
    DEADLINE = None

    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.region = cls.enterClassContext(cluster.Cluster(BUILD, folder, LIMITS, deadline=cls.DEADLINE)).start()

    def clients(self, nodes=None, **options):
        nodes = nodes or [node.address for node in self.region.nodes]
        return [self.enterContext(contextlib.closing(kind(nodes, **PATIENT | options))) for kind in KINDS.values()]

    def asked(self, method="check"):
        return {node.name: requests_of(node, method) for node in self.region.nodes}

    def goes_to_owners(self, call, method="check"):
        """True if each of 48 calls was decided by the node that the client sent it to."""
        before = self.asked(method)
        deciders = [call().node for _ in range(48)]
        return all(count - before[name] == deciders.count(name) for name, count in self.asked(method).items())

    def learn(self, client):
        until("the client knows the owners", lambda: self.goes_to_owners(lambda: client.check({"once": new_key()})))


class Region(RegionCase):
    DEADLINE = cluster.COUNTING_DEADLINE

    def test_new_keys_go_to_their_owners(self):
        for client in self.clients():
            for name, shape in SHAPES.items():
                until(name, lambda c=client, shape=shape: self.goes_to_owners(lambda: c.check(shape())))
            until("a selected limit", lambda c=client: self.goes_to_owners(
                lambda: c.check({"api_key": new_key(), "once": new_key()}, limits=["once"])))
            until("a throttle",
                  lambda c=client: self.goes_to_owners(lambda: c.throttle(new_key(), "1/d"), "throttle"))

    def test_one_address_or_the_option_keeps_a_client_at_one_node(self):
        for options in ({"nodes": self.region.nodes[0].address}, {"direct": False}):
            for client in self.clients(**options):
                checks, questions = self.asked(), self.asked("placement")
                self.assertEqual(len({client.check({"once": new_key()}).node for _ in range(100)}), 3)
                self.assertEqual(sorted(count - checks[name] for name, count in self.asked().items()), [0, 0, 100])
                self.assertEqual(self.asked("placement"), questions)

    def test_a_node_that_is_not_listed_is_not_dialled(self):
        *listed, unlisted = self.region.nodes
        for client in self.clients([node.address for node in listed]):
            before = self.asked()[unlisted.name]
            self.assertIn(unlisted.name, {client.check({"once": new_key()}).node for _ in range(200)})
            self.assertEqual(self.asked()[unlisted.name], before)

    def test_an_owner_stops_and_returns(self):
        for client in self.clients():
            self.learn(client)
            home = client.call("status")["node"]
            victim = next(node for node in self.region.nodes if node.name != home)
            keys = [new_key() for _ in range(30)]
            for step in (lambda: None, victim.stop, victim.start):
                step()
                self.region.settle()
                decisions = [client.check({"once": key}) for key in keys]
                self.assertEqual([decision for decision in decisions if decision.degraded or not decision], [])
            self.assertEqual({decision.limits[0].remaining for decision in decisions}, {997})
            self.learn(client)


class PausedOwner(RegionCase):
    def test_a_paused_owner_gets_one_request_and_none_is_charged_twice(self):
        for client in self.clients():
            self.learn(client)
            home = client.call("status")["node"]
            victim = next(node for node in self.region.nodes if node.name != home)
            keys, before = [new_key() for _ in range(60)], requests_of(victim, "check")
            victim.pause()
            try:
                self.assertTrue(all(client.check({"once": key}) for key in keys))
            finally:
                victim.resume()
            self.region.settle()
            self.assertLessEqual(requests_of(victim, "check") - before, 1)
            self.assertGreaterEqual(min(client.check({"once": key}, cost=0).limits[0].remaining for key in keys), 999)


class Remembered(NodeCase):
    LIMITS = """\
limits:
  - {name: plain, key: plain, rate: 1/d}
  - {name: counted, key: counted, rate: 1/d, count_denied: true}
  - {name: audited, key: audited, rate: 1/d, audit: true}
  - {name: punished, key: punished, rate: 1/d, penalty: {within: 1m, steps: [{after: 1000, do: block, for: 1m}]}}
  - {name: shadow, key: shadow, rate: 1/d, mode: shadow}
  - {name: slots, key: slots, algorithm: concurrency, slots: 1, ttl: 1h}
"""

    def remember(self, client, attributes):
        until("a denial is remembered", lambda: client.check(attributes).remembered)

    @with_both_clients
    def test_a_flood_reaches_the_node_four_times_a_second(self, connect):
        client, key = connect(), {"plain": new_key()}
        for method, call in (("check", lambda: client.check(key)),
                             ("throttle", lambda: client.throttle(key["plain"], "1/d"))):
            self.assertTrue(call())
            before, began = requests_of(self.node, method), time.monotonic()
            decisions = [call() for _ in range(2000)]
            asked = requests_of(self.node, method) - before
            self.assertEqual(asked, sum(not decision.remembered for decision in decisions))
            self.assertLessEqual(asked, (time.monotonic() - began) * 4 + 1)
            self.assertFalse(any(decisions))

    @with_both_clients
    def test_denials_that_count_reach_the_node(self, connect):
        client = connect()
        for names in (["counted"], ["audited"], ["punished"], ["slots"], ["plain", "shadow"], ["plain", "counted"]):
            attributes = dict.fromkeys(names, new_key())
            self.assertTrue(client.check(attributes))
            self.assertEqual({(one.allowed, one.remembered) for one in (client.check(attributes) for _ in range(5))},
                             {(False, False)}, names)

    @with_both_clients
    def test_what_the_client_can_see_is_never_denied(self, connect):
        client, key = connect(), {"plain": new_key()}
        for admitted in (lambda: client.check(key, cost=0), lambda: client.check({"plain": new_key()}),
                         lambda: client.check(key, limits=["shadow"]),
                         lambda: client.refund(key) and client.check(key),
                         lambda: client.reset(key, limits=["plain"]) and client.check(key),
                         lambda: client.call("reset", attributes=key, limits=["plain"]) and client.check(key)):
            self.remember(client, key)
            self.assertTrue(admitted())
        self.remember(client, key)
        self.assertFalse(client.check(key, peek=True).remembered or client.check(key, id=new_key()).remembered)

    @with_both_clients
    def test_a_reset_from_elsewhere_counts_within_250_ms(self, connect):
        client, key = connect(), {"plain": new_key()}
        self.remember(client, key)
        self.node.ask("reset", attributes=key, limits=["plain"])
        time.sleep(0.25)
        self.assertTrue(client.check(key))

    @with_both_clients
    def test_the_option_turns_it_off(self, connect):
        client, key = connect(remember_denials=False), {"plain": new_key()}
        self.assertFalse(any(client.check(key).remembered for _ in range(5)))

    def test_concurrent_calls_are_written_together(self):
        async def run():
            async with headroom.AsyncClient(self.address, **PATIENT) as client:
                await client.call("status")
                transport = next(iter(client._connections.values()))._transport
                with unittest.mock.patch.object(transport, "write", wraps=transport.write) as write:
                    decisions = await asyncio.gather(*(client.check({"plain": new_key()}) for _ in range(50)))
                self.assertEqual((all(decisions), write.call_count), (True, 2))
        asyncio.run(run())

    def test_a_stall_of_the_loop_is_not_the_nodes(self):
        async def stall():
            time.sleep(2.1)  # noqa: ASYNC251

        async def run():
            async with headroom.AsyncClient(self.address, fail="raise", **ACCESS) as client:
                await client.call("status")
                *decisions, _ = await asyncio.gather(*(client.check({"plain": new_key()}) for _ in range(3)), stall())
                self.assertTrue(all(decisions))
        asyncio.run(run())


class DenialsOff(NodeCase):
    LIMITS = "limits: [{name: plain, key: plain, rate: 1/d}]\n"
    MORE = "rpc: {remember_denials: false}"

    def test_the_node_names_no_time(self):
        answers = [self.node.ask("check", attributes={"plain": "k"}) for _ in range(2)]
        self.assertEqual((answers[1]["allowed"], answers[1].get("remember_ms")), (False, None))


class DenialsAllLogged(DenialsOff):
    MORE = "audit: {denied: 100%}"


class DenialsOfAnAuditedRule(DenialsOff):
    LIMITS = DenialsOff.LIMITS + "rules: [{name: r, when: {plain: k}, action: require_limit, audit: true}]\n"
    MORE = ""
