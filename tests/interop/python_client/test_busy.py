"""A process's own delay is not its node's silence."""
import asyncio
import collections
import concurrent.futures
import contextlib
import os
import resource
import socket
import sys
import time

import fastapi
import headroom
from background import background
from headroom.asgi import RateLimitMiddleware
from support import ACCESS, NodeCase, new_key


def compute(seconds):
    ends_at = time.thread_time() + seconds
    while time.thread_time() < ends_at:
        pass


@contextlib.contextmanager
def no_more_files():
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (3, limits[1]))  # It also bounds the sockets of one poll.
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


class Busy(NodeCase):
    LIMITS = "limits: [{name: one, key: k, rate: 1/d}, {name: thousand, key: api_key, rate: 1/d, burst: 1000}]"

    def check_beside_a_task_that_blocks(self, seconds, timeout):
        async def block():
            while True:
                await asyncio.sleep(0)
                time.sleep(seconds)

        async def check():
            async with headroom.AsyncClient(self.address, timeout=timeout, **ACCESS) as client:
                blocker = asyncio.create_task(block())
                decision = await client.check({"k": new_key()})
                blocker.cancel()
                return decision

        return asyncio.run(check())

    def check_beside_a_thread_that_blocks(self, seconds, timeout):
        """Whenever the caller has sent something, another thread computes for so long before it may go on."""
        def after_a_send(_frame, event, function):
            if event == "c_return" and function.__name__ == "sendall":
                with background(compute, seconds) as delay:
                    delays.append(delay)

        delays = []
        with headroom.Client(self.address, timeout=timeout, **ACCESS) as client:
            sys.setprofile(after_a_send)
            try:
                decision = client.check({"k": new_key()})
            finally:
                sys.setprofile(None)
        self.assertTrue(delays)
        return decision

    def test_a_healthy_node_decides(self):
        for check in self.check_beside_a_task_that_blocks, self.check_beside_a_thread_that_blocks:
            with self.subTest(check.__name__):
                self.assertIsNone(check(0.5, 0.4).failure)

    def test_fastapi_admits_its_limit_of_5000_requests_at_once(self):
        app, statuses = fastapi.FastAPI(), collections.Counter()
        app.add_middleware(RateLimitMiddleware, nodes=self.address, **ACCESS)
        scope = {"type": "http", "method": "GET", "path": "/", "query_string": b"", "headers": [(b"x-api-key", b"k")]}

        @app.get("/")
        async def work():
            compute(0.002)

        async def send(message):
            if "status" in message:
                statuses[message["status"]] += 1

        async def flood():
            await asyncio.gather(*(app(dict(scope), asyncio.Event().wait, send) for _ in range(5000)))

        asyncio.run(flood())
        self.assertEqual(statuses, {200: 1000, 429: 4000})

    def test_calls_share_a_connection_when_the_process_has_no_more_files(self):
        def failures():
            with concurrent.futures.ThreadPoolExecutor(20) as pool, no_more_files():
                return set(pool.map(lambda _: client.check({"k": new_key()}).failure, range(400)))

        with headroom.Client(self.address, timeout=40, **ACCESS) as client:
            client.check({})
            self.assertEqual(failures(), {None})
            client.close()
            self.assertEqual({"Too many open files" in failure for failure in failures()}, {True})

    def test_a_crowd_begins_few_handshakes_with_a_silent_node_and_gives_it_up(self):
        callers, connections = 200, 0
        with socket.create_server(("127.0.0.1", 0), backlog=10 * callers) as silent:
            with (headroom.Client(f"127.0.0.1:{silent.getsockname()[1]}", **ACCESS) as client,
                  concurrent.futures.ThreadPoolExecutor(callers) as pool):
                failures = set(pool.map(lambda _: client.check({"k": new_key()}).failure, range(callers)))
            silent.setblocking(False)
            with contextlib.suppress(BlockingIOError):
                while True:
                    silent.accept()[0].close()
                    connections += 1
        self.assertEqual({"in time" in failure for failure in failures}, {True})
        self.assertIn(connections, range(1, callers))

    def test_a_hung_node_is_still_given_up(self):
        self.node.pause()
        try:
            os.waitid(os.P_PID, self.node.process.pid, os.WSTOPPED)
            for check in self.check_beside_a_task_that_blocks, self.check_beside_a_thread_that_blocks:
                self.assertIn("in time", check(0.005, 0.1).failure)
        finally:
            self.node.resume()
            self.region.settle()
