"""The option on_refusal, in each framework."""
import asyncio
import contextlib
import json
import socket
import tempfile
import unittest.mock

from django_site import SiteCase  # First, since it configures Django.

# isort: split
import django.core.wsgi
import django.http
import fastapi
import flask
import headroom
import headroom.asgi
import headroom.django
import headroom.fastapi
import headroom.flask
import headroom.wsgi
import regions
import starlette.responses
import werkzeug.test
from django.urls import path
from rest_framework.decorators import api_view
from support import BUILD, PATIENT, LossyRelay, cluster, new_key, until

LIMITS = """limits:
  - {name: credits, key: api_key, quota: 1/year}
  - {name: outer, key: api_key, quota: 100/year, refund_on: [429]}
  - {name: guesses, key: api_key, rate: 100/d,
     penalty: {within: 10m, on_status: [401], steps: [{after: 1, do: block, for: 15m}]}}
"""
OUTER = {"limits": ["outer", "guesses"], "report": True}


def pay_in_django(decision, request):
    response = django.http.JsonResponse({"error": decision.decided_by}, status=402)
    response.set_cookie("offer", "1", httponly=True)
    return response


class Case(SiteCase):
    """`request` serves one request with these options, maybe behind an `outer` instance, and gives its status, headers
    and body. `response` makes the framework's response. Each of `paths` is another way to the check."""
    LIMITS = LIMITS
    paths = ("/",)

    def refused(self, target="/", **options):
        self.key = new_key()
        self.node.ask("check", attributes={"api_key": self.key}, limits=["credits"])
        status, headers, body = self.request(target, **{"nodes": self.address, "limits": ["credits"], **PATIENT,
                                                        **options})
        self.assertEqual(self.handled, [])
        names = [name.lower() for name, _ in headers if "outer" not in options]  # Other nodes add their own limits.
        self.assertEqual(len(names), len(set(names)), headers)
        return status, {name.lower(): value for name, value in headers}, body

    def pay(self, decision, *_):
        return self.response(402, json.dumps({"error": decision.decided_by}), {"Content-Type": "application/json"})

    def handle(self):
        self.handled.append(True)
        return self.response(200, "served", {})

    def request_wsgi(self, app, target, outer):
        if outer:
            app = headroom.wsgi.RateLimitMiddleware(app, **outer)
        response = werkzeug.test.Client(app).get(target, headers={"X-Api-Key": self.key}, buffered=True)
        return response.status_code, list(response.headers), response.data

    def request_asgi(self, app, target, outer):
        if outer:
            app = headroom.asgi.RateLimitMiddleware(app, **outer)
        is_socket, sent = target == "/socket", []
        scope = {"type": "websocket" if is_socket else "http", "method": "GET", "path": target, "query_string": b"",
                 "headers": [(b"x-api-key", self.key.encode())], "extensions": {"websocket.http.response": {}}}
        unread = [{"type": "websocket.connect" if is_socket else "http.request"}]
        lifespan = [{"type": "lifespan.shutdown"}, {"type": "lifespan.startup"}]

        async def receive():
            return unread.pop() if unread else await asyncio.Future()

        async def send(message):
            sent.append(message)

        async def run():
            await app(scope, receive, send)
            await app({"type": "lifespan"}, lambda: asyncio.sleep(0, lifespan.pop()), lambda _: asyncio.sleep(0))

        asyncio.run(run())
        start, body = sent
        return start["status"], [(name.decode(), value.decode()) for name, value in start["headers"]], body["body"]


class Shared:
    def test_empty_credits_get_the_402(self):
        for target in self.paths:
            with self.subTest(target), self.assertNoLogs("headroom"):
                status, headers, body = self.refused(target, on_refusal=self.pay)
                self.assertEqual((status, headers["content-type"], json.loads(body)),
                                 (402, "application/json", {"error": "credits"}))
                self.assertEqual(int(headers.get("content-length", len(body))), len(body))
                self.assertRegex(headers["ratelimit"], r'^"credits";r=0;t=\d+$')
                self.assertGreater(int(headers["retry-after"]), 0)
                self.assertNotIn("www-authenticate", headers)

    def test_the_hook_s_headers_replace_the_usual_ones(self):
        for target in self.paths:
            with self.subTest(target):
                status, headers, body = self.refused(
                    target, on_refusal=lambda *_: self.response(499, "pay", {"retry-after": "7"}))
                self.assertEqual((status, headers["retry-after"], body), (499, "7", b"pay"))

    def test_a_hook_that_declines_or_fails_gives_the_usual_answer(self):
        def declines(*_):
            return None

        for target in self.paths:
            for hook in declines, lambda *_: 1 / 0, lambda *_: 402, lambda *_: self.response(200, "ok", {}):
                logs = self.assertNoLogs if hook is declines else self.assertLogs
                with self.subTest(target), logs("headroom"):
                    status, headers, body = self.refused(target, on_refusal=hook, fail="open")
                    self.assertEqual((status, json.loads(body)["decided_by"]), (429, "credits"))
                    self.assertIn("retry-after", headers)

    def test_an_outage_in_the_hook_does_not_fail_open(self):
        def hook(*_):
            raise headroom.Unavailable("UNAVAILABLE", "the hook's own call has failed")

        self.assertEqual(self.refused(on_refusal=hook, fail="open")[0], 429)

    def test_faults_and_bad_requests_keep_the_usual_answer(self):
        self.assertEqual(self.refused(on_refusal=self.pay, identify={"a bad name": "x"})[0], 400)
        with socket.socket() as silent:
            silent.bind(("127.0.0.1", 0))
            nodes = f"127.0.0.1:{silent.getsockname()[1]}"
            self.assertEqual(self.refused(on_refusal=self.pay, nodes=nodes, fail="closed", timeout=0.05)[0], 503)
        read = headroom.Decision.from_wire
        for fields in {"degraded": True}, {"reason": "full"}:
            def amended(result, fields=fields, **options):
                return read(result | fields, **options)

            with self.subTest(fields), unittest.mock.patch.object(headroom.Decision, "from_wire", amended):
                self.assertEqual(self.refused(on_refusal=self.pay)[0], 429)

    def test_an_outer_instance_counts_the_usual_status(self):
        relay = self.enterContext(contextlib.closing(LossyRelay(self.node)))
        for nodes in self.address, relay.address:  # With other nodes, it shares no charges.
            with self.subTest(nodes):
                outer = {"nodes": nodes, **PATIENT, **OUTER}
                self.assertEqual(self.refused(on_refusal=lambda *_: self.response(401, "", {}), outer=outer)[0], 401)
                self.assertEqual(self.remaining("outer", api_key=self.key), 100)
                self.assertTrue(self.node.ask("check", attributes={"api_key": self.key}, limits=["guesses"])["allowed"])


class Wsgi(Shared, Case):
    def response(self, status, body, headers):
        return werkzeug.Response(body, status, headers)

    def app(self, environ, start_response):
        return self.handle()(environ, start_response)

    def request(self, target, outer=None, app=None, **options):
        return self.request_wsgi(headroom.wsgi.RateLimitMiddleware(app or self.app, **options), target, outer)

    def test_a_hook_cannot_answer_with_the_application(self):
        app = self.app
        self.assertEqual(self.refused(app=app, on_refusal=lambda *_: app)[0], 429)

    def test_a_hook_that_is_no_function(self):
        self.assertRaisesRegex(TypeError, "on_refusal", headroom.wsgi.RateLimitMiddleware, self.app, on_refusal=402)


class Flask(Shared, Case):
    paths = "/", "/declared", "/private"

    def response(self, status, body, headers):
        return body, status, headers

    def request(self, target, outer=None, handlers=(), **options):
        app = flask.Flask(__name__)
        limiter = headroom.flask.Limiter(app, **options)
        app.get("/", endpoint="plain")(self.handle)
        app.get("/declared")(limiter.limit()(self.handle))
        app.before_request(lambda: ("who?", 401, {"WWW-Authenticate": "Bearer"}) if target == "/private" else None)
        for handled in handlers:
            app.register_error_handler(handled, lambda error: ("the handler's", 429))
        return self.request_wsgi(app, target, outer)

    def test_error_handlers_get_only_what_the_hook_declines(self):
        for target in self.paths:
            handlers = 429, Exception
            self.assertEqual(self.refused(target, handlers=handlers, on_refusal=self.pay)[0], 402)
            self.assertEqual(self.refused(target, handlers=handlers, on_refusal=lambda _: None)[2], b"the handler's")

    def app_of_the_guide(self, nodes):
        app = flask.Flask(__name__)
        app.get("/")(lambda: "served")
        self.example("docs/guides/clients.md", "on_refusal", app=app, nodes=nodes,
                     Limiter=lambda *given, **options: headroom.flask.Limiter(*given, **options, **PATIENT))
        return app

    def test_the_guide_s_example(self):
        app = self.app_of_the_guide(self.address)
        responses = [app.test_client().get("/", headers={"X-Api-Key": self.key}) for _ in range(2)]
        self.assertEqual([one.status_code for one in responses], [200, 402])
        self.assertEqual(responses[1].json, {"error": "out_of_credits"})

    def test_the_guide_s_example_asks_for_no_payment_while_a_region_borrows(self):
        def ask():
            statuses.append(app.test_client().get("/", headers={"X-Api-Key": self.key}).status_code)
            return statuses[-1]

        limits = "limits: [{name: credits, key: api_key, quota: 100/year, cost: 60, scope: global}]"
        folder = self.enterContext(tempfile.TemporaryDirectory())
        world = self.enterContext(regions.World(BUILD, folder, limits, ("eu", "us"), size=1))
        cluster.start_all([region.nodes[0] for region in world.regions.values()])
        for region in world.regions.values():
            region.settle()
        app, statuses = self.app_of_the_guide(world.regions["eu"].nodes[0].address), []
        until("a request is served", lambda: ask() == 200)
        self.assertEqual(set(statuses), {429, 200})
        until("payment is asked for", lambda: ask() == 402)


class Asgi(Shared, Case):
    paths = "/", "/socket"

    def response(self, status, body, headers):
        return starlette.responses.Response(body, status, headers)

    def request(self, target, outer=None, **options):
        app = fastapi.FastAPI()
        app.get("/")(lambda: self.handle())
        app.websocket("/socket")(lambda: self.handle())
        return self.request_asgi(headroom.asgi.RateLimitMiddleware(app, **options), target, outer)

    def test_an_async_hook_with_a_stream(self):
        async def hook(decision, request):
            return starlette.responses.StreamingResponse(iter([request["path"], decision.decided_by]), 402)

        status, headers, body = self.refused(on_refusal=hook)
        self.assertEqual((status, headers["content-length"], body), (402, "8", b"/credits"))


class FastApi(Asgi):
    paths = "/", "/declared", "/private", "/socket"

    def request(self, target, outer=None, handlers=(), **options):
        def authenticate():
            raise fastapi.HTTPException(401, headers={"WWW-Authenticate": "Bearer"})

        app, limiter = fastapi.FastAPI(), headroom.fastapi.Limiter(**options)
        app.add_middleware(limiter.middleware)
        declared = fastapi.Depends(limiter.limit())
        app.get("/")(lambda: self.handle())
        app.get("/declared", dependencies=[declared])(lambda: self.handle())
        app.get("/private", dependencies=[fastapi.Depends(authenticate), declared])(lambda: self.handle())
        app.websocket("/socket", dependencies=[declared])(lambda: self.handle())
        for status in handlers:
            app.add_exception_handler(status, lambda *_: self.response(429, "the handler's", {}))
        return self.request_asgi(app, target, outer)

    def test_exception_handlers_get_only_what_the_hook_declines(self):
        for target in "/", "/declared", "/private":
            self.assertEqual(self.refused(target, handlers=(402, 429), on_refusal=self.pay)[0], 402)
            self.assertEqual(self.refused(target, handlers=(429,), on_refusal=lambda *_: None)[2], b"the handler's")


class Django(Shared, Case):
    paths = "/", "/declared", "/rest", "/private"
    is_async = False

    def response(self, status, body, headers):
        return django.http.HttpResponse(body, status=status, headers=headers)

    def request(self, target, outer=None, **options):
        def view(request):
            return self.handle()

        key = self.key
        self.serve(path("", view), path("declared", headroom.django.limit()(view)),
                   path("rest", api_view()(view)), path("private", api_view()(view)))
        self.configure(**options)
        self.key = key
        if outer:
            return self.request_wsgi(django.core.wsgi.get_wsgi_application(), target, outer)
        self.sent = self.send("get", target, self.new_token() if target == "/rest" else None, self.is_async)
        return self.sent.status_code, list(self.sent.items()), self.sent.content

    def test_a_dotted_path_and_a_cookie(self):
        self.assertEqual(self.refused(on_refusal=f"{__name__}.pay_in_django")[0], 402)
        self.assertEqual(self.sent.cookies["offer"].OutputString(), "offer=1; HttpOnly; Path=/")

    def test_an_async_hook(self):
        async def hook(decision, request):
            return self.pay(decision)

        self.assertEqual(self.refused(on_refusal=hook)[0], 402)


class DjangoUnderAsgi(Django):
    is_async = True
