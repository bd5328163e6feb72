"""What is special to the ASGI middleware, and the FastAPI example. clients/conformance/ has the rest."""
import asyncio
import contextlib
import decimal
import http.client
import itertools
import json
import os
import pathlib
import re
import subprocess
import sys
import time
import uuid

import gateway
import headroom
import websockets.exceptions
import websockets.sync.client
from headroom.asgi import RateLimitMiddleware
from starlette.middleware.base import BaseHTTPMiddleware
from support import ACCESS, EXAMPLES_LACK, PATIENT, ROOT, NodeCase, cluster, new_key, until

EXAMPLES = ROOT / "clients" / "python" / "examples"


async def plain_app(scope, receive, send):
    await send({"type": "http.response.start", "status": 200, "headers": [(b"x-own", b"1")]})
    await send({"type": "http.response.body", "body": b""})


def scope_of(headers=(), path=b"/", peer="127.0.0.1", **more):
    return {"type": "http", "method": "GET", "path": "/", "raw_path": path, "client": peer and (peer, 1),
            "headers": [(name.lower().encode(), value) for name, value in headers], **more}


class MiddlewareCase(NodeCase):
    """Calls the middleware as a server would, with bytes that some servers would refuse."""

    def setUp(self):
        self.runner = self.enterContext(asyncio.Runner())

    def wrap(self, app=plain_app, **options):
        return RateLimitMiddleware(app, **{"nodes": [self.address], **PATIENT, **options})

    def call(self, middleware, scope, on_send=lambda message: None, received="http.request"):
        messages = []

        async def receive():
            return {"type": received}

        async def send(message):
            on_send(message)
            messages.append(message)

        self.runner.run(middleware(scope, receive, send))
        headers = {name.decode(): value.decode() for name, value in messages[0].get("headers", ())} if messages else {}
        return gateway.Response(messages[0].get("status") if messages else None, headers,
                                b"".join(message.get("body", b"") for message in messages))


class Behaviour(MiddlewareCase):
    LIMITS = """signals:
  errors: {when: {path: /report}, errors: [500], above: 99%, min_requests: 1000, window: 10m, cool_down: 1m}
limits:
  - {name: slot, key: api_key, slots: 1, ttl: 1h}
  - {name: user, key: user, rate: 1/d}
  - {name: smooth, key: path, when: {path: "/smooth*"}, algorithm: leaky_bucket, rate: 1/h, burst: 5}
  - {name: quick, when: {path: /quick}, algorithm: leaky_bucket, rate: 5/s, burst: 5}
  - {name: paid, key: api_key, when: {path: /paid}, quota: 100/year, refund_on: [5xx, timeout]}
  - {name: credits, key: api_key, when: {path: /credits}, quota: 5/lifetime}
"""

    def setUp(self):
        super().setUp()
        self.key = new_key()
        self.scope = scope_of([("X-Api-Key", self.key.encode())])

    def free_slots(self):
        return self.remaining("slot", api_key=self.key)

    def test_a_slot_is_free_just_before_the_client_has_the_whole_response(self):
        for headers, expected in ([], [0, 0, 0, 1]), ([(b"Content-Length", b"2")], [0, 0, 1, 1]):
            async def stream(scope, receive, send, headers=headers):
                await send({"type": "http.response.start", "status": 200, "headers": headers})
                for chunk in b"a", b"b", b"":
                    await send({"type": "http.response.body", "body": chunk, "more_body": bool(chunk)})
            free = []
            response = self.call(self.wrap(stream), self.scope, lambda _, free=free: free.append(self.free_slots()))
            self.assertEqual((response.body, free), (b"ab", expected))

    def test_a_head_request_holds_its_slot_while_the_handler_streams(self):
        free = []
        self.call(self.wrap(), {**self.scope, "method": "HEAD"}, lambda _: free.append(self.free_slots()))
        self.assertEqual(free, [0, 1])

    def test_a_large_body_arrives_whole_and_holds_its_slot_until_the_last_byte(self):
        async def large(scope, receive, send):
            await send({"type": "http.response.start", "status": 200})
            await send({"type": "http.response.body", "body": body})

        body, sent = os.urandom(1 << 20), []
        response = self.call(self.wrap(large), self.scope,
                             lambda message: sent.append((len(message.get("body", b"")), self.free_slots())))
        self.assertEqual((response.body, [size for size, free in sent if free]), (body, [1]))

    def test_identify_may_give_whatever_has_a_text(self):
        for value in decimal.Decimal("1.50"), 2.5, 1 << 70, pathlib.PurePath("a"), uuid.uuid4():
            self.call(self.wrap(identify=lambda scope, value=value: {"user": value}), scope_of())
            self.assertEqual(self.remaining("user", user=str(value)), 0, value)

    def test_an_error_frees_the_slot_and_reaches_the_server(self):
        for error in KeyError, asyncio.CancelledError:
            async def broken(scope, receive, send, error=error):
                self.assertEqual((self.free_slots(), scope["headroom"].allowed), (0, True))
                raise error
            self.assertRaises(error, self.call, self.wrap(broken), self.scope)
            self.assertEqual(self.free_slots(), 1)

    def test_a_crash_is_reported_but_a_hang_up_is_not(self):
        async def broken(scope, receive, send):
            await receive()
            raise KeyError

        def counts():
            signals = self.node.ask("status")["signals"]
            return signals[0]["requests"], signals[0]["errors"]

        scope = scope_of(path=b"/report")
        self.call(self.wrap(), scope)
        self.assertRaises(KeyError, self.call, self.wrap(broken, report=True), scope, received="http.disconnect")
        self.assertRaises(KeyError, self.call, self.wrap(broken, report=True), scope)
        self.call(self.wrap(report=True), scope)
        until("both reports are counted", lambda: counts() == (2, 1))

    def test_a_failure_is_refunded_but_not_after_a_hang_up_or_a_cancellation(self):
        for error, received, left in ((KeyError, "http.request", 100), (TimeoutError, "http.request", 100),
                                      (KeyError, "http.disconnect", 99), (TimeoutError, "http.disconnect", 98),
                                      (asyncio.CancelledError, "http.request", 97)):
            async def broken(scope, receive, send, error=error):
                raise error
            scope = scope_of([("X-Api-Key", self.key.encode())], path=b"/paid")
            self.assertRaises(error, self.call, self.wrap(broken, report=True), scope, received=received)
            self.assertEqual(self.remaining("paid", api_key=self.key, path="/paid"), left)

    def test_a_hang_up_is_seen_through_starlette_s_middleware(self):
        async def failing(scope, receive, send):
            if scope["reads"]:
                await receive()
            if hangs_up:
                received.put_nowait({"type": "http.disconnect"})
            await send({"type": "http.response.start", "status": 503})
            await send({"type": "http.response.body"})

        app = self.wrap(failing)
        for layers in range(5):
            for hangs_up, reads in itertools.product((False, True), repeat=2):
                key, received = new_key(), asyncio.Queue()
                received.put_nowait({"type": "http.request", "body": b"a"})
                scope = scope_of([("X-Api-Key", key.encode())], path=b"/paid")
                self.runner.run(app(scope | {"reads": reads}, received.get, asyncio.Queue().put))
                self.assertEqual(self.remaining("paid", api_key=key, path="/paid"), 100 - hangs_up, layers)
            app = BaseHTTPMiddleware(app, lambda request, call_next: call_next(request))

    def test_a_quota_per_lifetime_has_no_window(self):
        scope = scope_of([("X-Api-Key", self.key.encode())], path=b"/credits")
        self.assertIn('"credits";q=5', self.call(self.wrap(), scope).headers["ratelimit-policy"].split(", "))
        self.assertEqual([limit.window for limit in scope["headroom"].limits if limit.name == "credits"], [None])

    def test_a_delay_is_waited_out_and_one_beyond_max_delay_is_denied(self):
        middleware, began_at = self.wrap(), time.monotonic()
        self.assertEqual([self.call(middleware, scope_of(path=b"/quick")).status for _ in range(2)], [200, 200])
        self.assertGreater(time.monotonic() - began_at, 0.19)
        first, second = (self.call(middleware, scope_of(path=b"/smooth")) for _ in range(2))
        self.assertEqual((first.status, second.status), (200, 429))
        self.assertIn(int(second.headers["retry-after"]), range(3500, 3596))

    def test_identify_adds_attributes_of_any_length_or_skips_the_check(self):
        async def identify(scope):
            return scope["user"] and {"user": scope["user"]}
        middleware = self.wrap(identify=identify)
        users = ["u" * 5000, "u" * 5000, "u" * 5001, None, None]
        statuses = [self.call(middleware, scope_of(user=user)).status for user in users]
        self.assertEqual(statuses, [200, 429, 200, 200, 200])

    def test_a_client_cannot_forge_its_address_or_the_request_line(self):
        forged = [("X-Forwarded-For", b"198.51.100.7"), ("X-Forwarded-Uri", b"/b"), ("X-Forwarded-Method", b"PUT")]
        self.assertEqual(self.wrap()._attributes(scope_of(forged, b"/a", "203.0.113.1"), {}),
                         {"ip": "203.0.113.1", "method": b"GET", "path": b"/a", "host": b""})
        unix_socket = {**scope_of(forged, None, None), "path": "/a;b%20"}
        self.assertEqual(self.wrap()._attributes(unix_socket, {}),
                         {"ip": "198.51.100.7", "method": b"GET", "path": b"/a;b%20", "host": b""})

    def test_a_bad_source_is_refused_at_once(self):
        for attributes in ({"user": {"param": "a"}}, {"user": {"query": "a", "cookie": "b"}}, {"user": [["a"]]},
                           {"user": {"bearer": False}}, {"ip": {"query": "ip"}}):
            self.assertRaises(ValueError, self.wrap, attributes=attributes)

    def test_an_outage(self):
        nowhere = self.region.free_address()
        for fail, status in ("open", 200), ("closed", 503), ("raise", 503):
            response = self.call(self.wrap(nodes=nowhere, fail=fail, report=True), self.scope)
            self.assertEqual(response.status, status)
            self.assertNotIn(nowhere.encode(), response.body)

    def test_a_websocket_is_closed_if_the_server_cannot_send_a_response(self):
        sent = []
        with headroom.Client(self.address, **PATIENT) as client, client.lease({"api_key": self.key}):
            self.call(self.wrap(), {**self.scope, "type": "websocket"}, sent.append, "websocket.connect")
        self.assertEqual(sent, [{"type": "websocket.close"}])


class Full(MiddlewareCase):
    LIMITS = "limits: [{name: monthly, key: api_key, quota: 100/month}]\n"

    @classmethod
    def prepare(cls):
        gateway.edit(cls.node, "memory: .*", "memory: {counters: 1000}")

    def test_new_keys_are_denied_and_known_ones_served(self):
        known, new = (scope_of([("Host", b"h"), ("X-Api-Key", key)]) for key in (b"known", b"new"))
        self.call(self.wrap(), known)
        with headroom.Client(self.address, timeout=40, **ACCESS) as client:
            for batch in range(4):
                flood = client.check_many({"attributes": {"api_key": f"{batch}-{n}"}} for n in range(1000))
        self.assertEqual({(one.allowed, one.reason, one.failure) for one in flood}, {(False, "full", None)})
        theirs = self.node.fetch("/v1/auth", headers={"X-Api-Key": "new"}, door="api")
        for fail in "open", "closed", "raise":
            ours = self.call(self.wrap(fail=fail), new)
            self.assertEqual((ours.status, ours.headers["retry-after"], ours.body),
                             (429, "5", theirs.text.encode()))
            self.assertEqual(self.call(self.wrap(fail=fail), known).status, 200)


class Example(NodeCase):
    LIMITS = (EXAMPLES / "limits.yaml").read_text()
    OMIT = EXAMPLES_LACK

    @classmethod
    def setUpClass(cls):
        def answers():
            with contextlib.suppress(ConnectionRefusedError):
                return gateway.ask(cls.app, "/health").status == 200

        super().setUpClass()
        cls.app = cls.region.free_address()
        host, port = cls.app.split(":")
        cls.log = cls.folder / "uvicorn.log"
        with open(cls.log, "wb") as log:
            cls.server = subprocess.Popen(
                [sys.executable, "-B", "-W", "always::ResourceWarning", "-m", "uvicorn", "fastapi_app:app",
                 "--host", host, "--port", port, "--lifespan", "on"],
                cwd=EXAMPLES, env={**os.environ, "HEADROOM_NODES": cls.address}, stdout=log, stderr=log)
        cls.addClassCleanup(cls.server.kill)
        until("uvicorn answers", answers)

    @classmethod
    def tearDownClass(cls):
        cls.server.terminate()
        cls.server.wait(cluster.STOP_S_MAX)
        log = cls.log.read_text()
        assert "Application shutdown complete" in log and not re.search("Traceback|ResourceWarning", log), log

    def setUp(self):
        self.key = new_key()

    def ask(self, path, **options):
        return gateway.ask(self.app, path, [("X-Api-Key", self.key)], **options)

    def slot_is_free(self):
        return self.remaining("streams", api_key=self.key, path="/live/") == 1

    def test_a_key_gets_429_when_it_is_spent(self):
        first = self.ask("/items/1")
        self.assertEqual((first.status, first.body), (200, b'{"number":1}'))
        self.assertEqual(first.headers["RateLimit"], '"per-key";r=99;t=36')
        self.node.ask("charge", attributes={"api_key": self.key}, cost=1000)
        denied = self.ask("/items/1")
        self.assertEqual((denied.status, json.loads(denied.body)["decided_by"]), (429, "per-key"))
        self.assertGreater(int(denied.headers["Retry-After"]), 0)
        self.assertEqual(self.ask("/health").status, 200)

    def test_reported_failures_block_a_login(self):
        self.assertEqual([self.ask("/login", method="POST").status for _ in range(3)], [401] * 3)
        peek = {"attributes": {"ip": "127.0.0.1", "method": "POST", "path": "/login"}, "peek": True}
        until("the last report has arrived", lambda: not self.node.ask("check", **peek)["allowed"])
        self.assertEqual(json.loads(self.ask("//x/../%6cogin", method="POST").body)["reason"], "block")

    def test_a_handler_charges_what_the_work_cost(self):
        self.assertEqual(self.ask("/summaries?text=a+b+c+d+e", method="POST").body, b'"a b c"')
        self.assertEqual(self.remaining("words", api_key=self.key, path="/summaries"), 995)

    def test_a_stream_holds_its_slot_until_the_client_hangs_up(self):
        with contextlib.closing(http.client.HTTPConnection(self.app, timeout=cluster.ANSWER_S_MAX)) as connection:
            connection.request("GET", "/live/ticks", headers={"X-Api-Key": self.key})
            with connection.getresponse() as response:
                self.assertEqual(response.readline(), b"tick\n")
                self.assertEqual(self.ask("/live/ticks").status, 429)
        until("the slot is free", self.slot_is_free)

    def test_a_websocket_holds_its_slot_and_another_gets_429(self):
        def connect():
            return websockets.sync.client.connect(f"ws://{self.app}/live/echo", proxy=None,
                                                  additional_headers={"X-Api-Key": self.key})
        with connect() as first:
            first.send("hello")
            self.assertEqual(first.recv(), "hello")
            self.assertIn('"streams";r=0', first.response.headers["RateLimit"])
            with self.assertRaises(websockets.exceptions.InvalidStatus) as refusal, connect():
                pass
            self.assertEqual(refusal.exception.response.status_code, 429)
        until("the slot is free", self.slot_is_free)


class LateAuthentication(MiddlewareCase):
    LIMITS = "limits: [{name: per-user, key: user, rate: 2/h}]"

    def test_it_gets_one_warning(self):
        async def authenticating(scope, receive, send):
            scope["user"] = "ann"
            await plain_app(scope, receive, send)

        def statuses(app):
            middleware = self.wrap(app, identify=lambda scope: {"user": scope["user"]} if "user" in scope else None)
            return [self.call(middleware, scope_of()).status for _ in range(2)]

        with self.assertNoLogs("headroom"):
            self.assertEqual(statuses(plain_app), [200, 200])
        with self.assertLogs("headroom") as logs:
            self.assertEqual(statuses(authenticating), [200, 200])
        self.assertEqual(len(logs.output), 1)
        self.assertIn("run before RateLimitMiddleware", logs.output[0])
