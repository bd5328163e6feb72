"""Reconnecting to a real node while DNS or asyncio's thread pool is of no use."""
import asyncio
import concurrent.futures
import contextlib
import socket
import threading
import unittest.mock

import headroom
from support import PATIENT, LossyRelay, NodeCase, new_key, with_both_clients

NAME = "headroom.internal"  # in the node's certificate


class Names(NodeCase):
    LIMITS = "limits: [{name: daily, key: k, rate: 5/d}]"

    def setUp(self):
        self.relay = self.enterContext(contextlib.closing(LossyRelay(self.node)))
        self.by_name = self.relay.address.replace("127.0.0.1", NAME)
        self.dns, self.lookups, self.ended = "up", 0, threading.Event()
        self.addCleanup(self.ended.set)
        self.enterContext(unittest.mock.patch("socket.getaddrinfo", self.getaddrinfo))

    def getaddrinfo(self, host, *arguments, real=socket.getaddrinfo, **options):
        if host != NAME:
            return real(host, *arguments, **options)
        self.lookups += 1
        if self.dns == "slow":
            self.ended.wait()
        if self.dns != "up":
            raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
        return real("127.0.0.1", *arguments, **options)

    @with_both_clients
    def test_the_last_addresses_serve_while_dns_is_down_or_slow(self, connect):
        client, attributes, self.dns, self.lookups = connect(self.by_name), {"k": new_key()}, "up", 0
        for self.dns, remaining in ("up", 4), ("down", 3), ("slow", 2), ("slow", 1), ("slow", 0):
            self.relay.losses = int(self.dns != "up")
            self.assertEqual(client.check(attributes).limits[0].remaining, remaining)
            self.assertEqual(self.relay.losses, 0)
        self.assertLessEqual(self.lookups, 3)  # Connections share a lookup that hangs.

    @with_both_clients
    def test_a_name_that_never_resolved_is_an_outage_with_its_cause(self, connect):
        self.dns = "down"
        self.assertIn("name resolution", connect(self.by_name, fail="open").check({"k": "k"}).failure)
        self.dns = "slow"
        self.assertIn("in time", connect(self.by_name, fail="open", timeout=0.2).check({"k": "k"}).failure)

    def test_a_name_is_looked_up_if_no_thread_can_start(self):
        """As in an atexit handler, from Python 3.12 on."""
        def start(thread, real=threading.Thread.start):
            if thread.name == "headroom-dns":
                raise RuntimeError("can't create new thread at interpreter shutdown")
            real(thread)

        with unittest.mock.patch("threading.Thread.start", start), headroom.Client(self.by_name, **PATIENT) as client:
            self.assertTrue(client.charge({"k": new_key()}))

    def test_connecting_needs_no_thread_of_the_default_pool(self):
        async def check(nodes):
            loop, is_done = asyncio.get_running_loop(), threading.Event()
            loop.set_default_executor(concurrent.futures.ThreadPoolExecutor(1))
            loop.run_in_executor(None, is_done.wait)
            try:
                async with headroom.AsyncClient(nodes, **PATIENT) as client:
                    await client.check({})
                    self.relay.losses = 1
                    return await client.check({"k": new_key()})
            finally:
                is_done.set()

        for nodes in self.relay.address, self.by_name:
            self.assertEqual(asyncio.run(check(nodes)).limits[0].remaining, 4)
            self.assertEqual(self.relay.losses, 0)
