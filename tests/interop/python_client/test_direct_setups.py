"""Direct routing and remembered denials beside TLS, a balancer, the middleware, threads, forks and other features."""
import asyncio
import collections
import concurrent.futures
import contextlib
import hashlib
import itertools
import os
import pathlib
import socket
import tempfile
import threading
import time
import unittest

import headroom
import msgpack
from headroom._siphash import siphash_first_half
from headroom.asgi import RateLimitMiddleware
from support import BUILD, KINDS, PATIENT, LossyRelay, cluster, credentials, new_key, until
from test_direct import requests_of
from test_middleware import plain_app, scope_of

SECRET_KEY = "sk-live-zqxjmark"
LIMITS = f"""\
signals:
  load: {{gauge: true}}
lists:
  friends: {{values: []}}
rules:
  - {{name: friends, when: {{once: {{in: friends}}}}, action: allow}}
limits:
  - {{name: vip, key: api_key, when: {{api_key: {SECRET_KEY}}}, rate: 1M/d}}
  - {{name: keys, key: api_key, rate: 1/d, burst: 3}}
  - {{name: once, key: once, rate: 1/d, amount: {{from: own}}}}
  - {{name: loaded, key: loaded, rate: 1/d, overrides: [{{when: {{signal.load: {{above: 5}}}}, rate: 9/d}}]}}
  - {{name: loose, key: loose, quota: 1/year, scope: global, cap: loose}}
  - {{name: spread, key: spread, rate: 1/d, jitter: 50%}}
  - {{name: waits, key: waits, rate: 10/s, burst: 1}}
  - {{name: tenant, key: tenant, rate: 1/d, borrow_from: backend}}
  - {{name: backend, key: backend, rate: 10/s, burst: 4}}
  - {{name: lease, key: lease, rate: 1/d}}
"""


class Balancer(LossyRelay):
    """One address that passes each new connection to the next node."""

    def __init__(self, nodes):
        self.nodes = itertools.cycle(nodes)
        super().__init__(None)

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                node = next(self.nodes)
                server = socket.create_connection((node.host, node.rpc_port))
                for ends in (client, server), (server, client):
                    threading.Thread(target=self.copy, args=(*ends, False), daemon=True).start()


class RegionCase(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.region = cls.enterClassContext(cluster.Cluster(BUILD, str(cls.folder), LIMITS,
                                                           deadline=cluster.COUNTING_DEADLINE)).start()
        cls.nodes, cls.addresses = cls.region.nodes, [node.address for node in cls.region.nodes]

    def clients(self, nodes=None, **options):
        return [self.enterContext(contextlib.closing(kind(nodes or self.addresses, **PATIENT | options)))
                for kind in KINDS.values()]

    def asked(self):
        return collections.Counter({node.name: requests_of(node, "check") for node in self.nodes})

    def learn(self, decide):
        """`decide` takes a key."""
        def goes_to_owners():
            before = self.asked()
            return collections.Counter(decide(new_key()).node for _ in range(48)) == self.asked() - before
        until("checks go to their owners", goes_to_owners)


class Roles(RegionCase):
    def call(self, method, role):
        with headroom.Client(self.addresses, **PATIENT | {"token": credentials.TOKENS.get(role)}) as client:
            return client.call(method)

    def test_checks_go_to_their_owners(self):
        for client in self.clients(token=credentials.TOKENS["check"]):
            self.learn(lambda key, client=client: client.check({"api_key": key}))

    def test_placement_needs_the_role_and_shows_no_value_of_a_condition(self):
        for role in None, "read":
            self.assertRaises(headroom.Unauthorized, self.call, "placement", role)
        placement = self.call("placement", "check")
        self.assertIn("api_key", placement["routes"][0]["when"])
        self.assertNotIn(SECRET_KEY.encode(), msgpack.packb(placement))

    def test_a_limit_named_like_an_internal_key_does_not_reveal_that_key(self):
        root = hashlib.blake2b((self.folder / "secret").read_bytes(), digest_size=16).digest()
        placement = self.call("placement", "check")
        keys = [placement["throttle_hash_key"], *(route["hash_key"] for route in placement["routes"])]
        halves = [int.from_bytes(key[:8], "little") for key in keys]
        self.assertEqual(halves[0], siphash_first_half(root, b"on the spot"))  # So `root` is the nodes' own.
        self.assertNotIn(root, keys)
        self.assertEqual({siphash_first_half(root, name) for name in (b"counter", b"lease")} & set(halves), set())


class Features(RegionCase):
    def spend(self, client, key):
        self.assertEqual([client.check({"api_key": key}).allowed for _ in range(5)], [True] * 3 + [False] * 2)

    def test_balancers_change_no_answer(self):
        balancers = [self.enterContext(contextlib.closing(Balancer(self.nodes))) for _ in range(2)]
        for count in 1, 2:
            for client in self.clients([balancer.address for balancer in balancers[:count]]):
                for _ in range(3):
                    for key in [new_key() for _ in range(10)]:
                        self.spend(client, key)
                    until("a denial is remembered", lambda c=client, key=key: c.check({"api_key": key}).remembered)
                    if isinstance(client, headroom.Client):
                        client.close()  # The same address then leads to another node.

    def test_a_client_stays_in_one_cluster(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        other = self.enterContext(cluster.Cluster(BUILD, folder, LIMITS, size=1)).start().nodes[0]
        for client in self.clients([other.address, *self.addresses]):
            core = getattr(client, "client", client)._core
            core._first = core._current = core.nodes[1]
            self.learn(lambda key, client=client: client.check({"api_key": key}))

    def test_the_middleware(self):
        runner = self.enterContext(asyncio.Runner())
        middleware = RateLimitMiddleware(plain_app, self.addresses, **PATIENT)

        def request(key):
            scope, messages = scope_of([("X-Api-Key", key.encode())]), []

            async def send(message):
                messages.append(message)
            runner.run(middleware(scope, None, send))
            return scope["headroom"], messages[0]["status"], dict(messages[0]["headers"])

        self.learn(lambda key: request(key)[0])
        key = new_key()
        self.assertEqual([request(key)[1] for _ in range(3)], [200] * 3)
        _, status, headers = request(key)
        _, same_status, same_headers = until("it is remembered", lambda: (one := request(key))[0].remembered and one)
        self.assertEqual((status, same_status, headers.keys()), (429, 429, same_headers.keys()))
        self.assertIn(int(headers[b"retry-after"]) - int(same_headers[b"retry-after"]), range(60))
        self.assertEqual(request(new_key())[1], 200)

    def test_threads_and_forks_share_a_client(self):
        client = self.enterContext(headroom.Client(self.addresses, **PATIENT))
        self.learn(lambda key: client.check({"api_key": key}))

        def work(_):
            for _ in range(20):
                key = new_key()
                self.spend(client, key)
                self.assertTrue(client.refund({"api_key": key}) and client.check({"api_key": key}))

        if (child := os.fork()) == 0:
            try:
                work(None)
                os._exit(0)
            finally:
                os._exit(1)
        with concurrent.futures.ThreadPoolExecutor(4) as threads:
            list(threads.map(work, range(4)))
        self.assertEqual(os.waitpid(child, 0)[1], 0)

    def test_a_change_through_the_same_client_ends_its_remembered_denials(self):
        client = self.enterContext(headroom.Client(self.addresses[0], **PATIENT))
        for name, change in (
                ("once", lambda key: client.call("overrides.set", limit="once", attributes={"once": key}, amount=9)),
                ("once", lambda key: client.call("lists.add", name="friends", values=[key])),
                ("loaded", lambda _: client.call("signals.set", name="load", value=9)),
                ("loose", lambda key: client.refund({"loose": key}))):
            attributes = {name: new_key()}
            until("it is remembered", lambda attributes=attributes: client.check(attributes).remembered)
            change(attributes[name])
            self.assertFalse((decision := client.check(attributes)).remembered)
            until("it is admitted", lambda attributes=attributes, first=decision: first or client.check(attributes))

    def test_a_higher_amount_is_another_request(self):
        for client in self.clients():
            attributes = {"once": new_key(), "own": 1}
            until("it is remembered", lambda c=client, attributes=attributes: c.check(attributes).remembered)
            self.assertTrue(client.check({**attributes, "own": 9}))

    def test_no_denial_is_remembered_beyond_a_turn_or_a_loan(self):
        """Both come within 100 ms, sooner than the longest time that a denial is remembered."""
        for client in self.clients():
            for attributes, options in (({"waits": new_key()}, {"max_wait": 0.3}),
                                        ({"tenant": new_key(), "backend": new_key()}, {})):
                def remembered(client=client, attributes=attributes, options=options):
                    decisions = (client.check(attributes, **options) for _ in range(20))
                    return next(([one] for one in decisions if one.remembered), None)

                wait = until("it is remembered", remembered)[0].retry_after
                self.assertLessEqual(wait, 0.101)
                time.sleep(wait + 0.001)
                self.assertTrue(client.check(attributes, **options))

    def test_callers_that_are_denied_together_get_their_own_jitter(self):
        for client in self.clients():
            attributes = {"spread": new_key()}
            self.assertTrue(client.check(attributes))
            waits = [client.check(attributes).retry_after for _ in range(20)]
            self.assertGreater(len({round(wait) for wait in waits}), 15)
