"""Flask, Django and FastAPI: the documented examples, and each way to declare a route. clients/conformance/ has what
all frameworks share."""
import asyncio
import contextlib
import functools
import gc
import io
import os
import re
import runpy
import socket
import unittest.mock
from typing import Annotated

import django
import django.conf
import django.core.handlers.asgi
import django.core.management
import django.test
import fastapi
import fastapi.middleware.cors
import fastapi.responses
import fastapi.security
import flask
import flask.globals
import flask.views
import headroom
import headroom.django
import headroom.fastapi
import headroom.flask
import initialized
from django.http import FileResponse, HttpResponse, StreamingHttpResponse
from django.urls import path
from django.utils.decorators import method_decorator
from django.views import View
from opentelemetry.instrumentation.flask import FlaskInstrumentor
from opentelemetry.metrics import NoOpMeter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from support import ACCESS, BUILD, EXAMPLES_LACK, PATIENT, ROOT, NodeCase, block, new_key
from werkzeug.exceptions import HTTPException

GUIDE = "docs/guides/clients.md"
PREFLIGHT = {"Origin": "https://shop.example", "Access-Control-Request-Method": "POST"}
urlpatterns = []


class Case(NodeCase):
    LIMITS = block(GUIDE, "yaml") + """\
  - {name: units, key: api_key, rate: 1/d, burst: 1000}
  - {name: users, key: user, rate: 1/d, burst: 20}
  - {name: logins, key: login, rate: 1/d, burst: 20}
  - {name: streams, key: api_key, when: {path: /stream}, slots: 1}
  - {name: orders, key: order, rate: 1/d, burst: 1, overrides: [{when: {order: cus_AbC}, rate: 1/d, burst: 3}]}
  - {name: failures, key: api_key, when: {path: /file}, quota: 100/year, refund_on: [2xx]}
attributes:
  order: {of: path, match: "/orders/{}"}
rules:
  - {name: banned, when: {api_key: banned}, action: deny}
"""

    def setUp(self):
        self.key, self.events = new_key(), []
        self.addCleanup(self.node.ask, "reset", attributes={"ip": "127.0.0.1"}, limits=["per-address"])
        self.options = {"nodes": self.address, "on_event": self.events.append, **PATIENT}

    def example(self, text, page="clients/python/README.md", **names):
        code, names = block(page, "python", text), {"__name__": __name__, **names}
        self.assertLessEqual(len(code.splitlines()), 15)
        exec(re.sub(r"10\.0\.0\.\d:7400", self.address, code), names)
        return names

    def assert_costs(self, send, costs, status=200):
        """Each path's request makes one check at this cost, or none for 0."""
        for target, cost in costs.items():
            with self.subTest(target):
                self.key = new_key()
                self.events.clear()
                self.assertEqual((send(target), 1000 - self.remaining("units", api_key=self.key), len(self.events)),
                                 (status, cost, min(cost, 1)))


class NextFlask(flask.Flask):
    """Has the signatures of Flask 3.2, which passes its context to these methods."""

    def full_dispatch_request(self):
        context = flask.globals.app_ctx._get_current_object()
        try:
            if (result := self.preprocess_request()) is None:
                result = self.dispatch_request(context)
        except HTTPException as error:
            result = self.handle_http_exception(context, error)
        return self.process_response(context, self.make_response(result))

    def dispatch_request(self, ctx):
        assert isinstance(ctx, flask.ctx.AppContext)
        return super().dispatch_request()

    def handle_http_exception(self, ctx, e):
        assert isinstance(ctx, flask.ctx.AppContext)
        return super().handle_http_exception(e)

    def process_response(self, ctx, response):
        assert isinstance(ctx, flask.ctx.AppContext)
        return super().process_response(response)


class Flask(Case):
    def get(self, app, target):
        return app.test_client().get(target, headers={"X-Api-Key": self.key})

    def test_a_declaration_above_the_route_is_logged_once(self) -> None:
        app = flask.Flask(__name__)
        limiter = headroom.flask.Limiter(app, **self.options)

        @limiter.limit(cost=10)
        @app.get("/above")
        def above() -> str:
            return "ok"

        @app.get("/dear", endpoint="dear")
        @limiter.limit(cost=10)
        @app.get("/cheap")
        def shared() -> str:
            return "ok"

        with self.assertLogs("headroom") as logs:
            for target in "/cheap", "/dear", "/above", "/above":
                self.get(app, target)
        self.assertEqual(len(logs.output), 1)
        self.assertIn("above is ignored", logs.output[0])

    def test_blueprints_classes_and_async_views_in_a_factory(self):
        limiter, app = headroom.flask.Limiter(), flask.Flask(__name__)
        outer, inner, free = (flask.Blueprint(name, __name__, url_prefix=f"/{name}") for name in ("a", "b", "free"))
        limiter.limit(cost=2)(outer)
        limiter.exempt(free)

        async def view():
            return "ok"

        @limiter.limit(cost=5)
        class Whole(flask.views.MethodView):
            def get(self):
                return "ok"

        class Method(Whole):
            @limiter.limit(cost=lambda: 6)
            def get(self):
                return "ok"

        class Listed(Whole):
            decorators = (limiter.limit(cost=7),)

        for blueprint in outer, inner, free:
            blueprint.get("/plain", endpoint="plain")(view)
            blueprint.get("/own", endpoint="own")(limiter.limit(cost=3)(view))
        outer.get("/exempt", endpoint="exempt")(limiter.exempt(view))
        outer.get("/both", endpoint="both")(limiter.exempt(limiter.limit(cost=8)(view)))
        outer.register_blueprint(inner)
        paid, gift = (flask.Blueprint(name, __name__, url_prefix=f"/{name}") for name in ("paid", "gift"))
        limiter.exempt(gift).get("/plain")(view)
        limiter.limit(cost=4)(paid).register_blueprint(gift)
        free.register_blueprint(paid)
        for one in Whole, Method, Listed:
            app.add_url_rule(f"/{one.__name__}", view_func=one.as_view(one.__name__))
        app.register_blueprint(outer)
        app.register_blueprint(free)
        app.config["HEADROOM"] = self.options
        limiter.init_app(app)
        self.assert_costs(lambda target: self.get(app, target).status_code, {
            "/a/plain": 2, "/a/own": 3, "/a/exempt": 0, "/a/b/plain": 2, "/free/plain": 0, "/free/own": 3,
            "/Whole": 5, "/Method": 6, "/Listed": 7, "/free/paid/gift/plain": 0, "/a/both": 8})

    def test_a_decorator_that_hides_the_declaration_loses_no_count_and_gets_one_warning(self):
        app = flask.Flask(__name__)
        declared = headroom.flask.Limiter(app, **self.options).limit(cost=10)(lambda: "ok")
        app.get("/", endpoint="hidden")(functools.partial(declared))
        with self.assertLogs("headroom") as logs:
            self.assertEqual([self.get(app, "/").text for _ in range(2)], ["ok"] * 2)
        self.assertEqual((self.remaining("units", api_key=self.key), len(logs.output)), (980, 1))
        self.assertIn("functools.wraps", logs.output[0])

    def test_a_view_that_authenticates_after_the_check_gets_one_warning(self):
        app = flask.Flask(__name__)
        app.secret_key = "test"
        limiter = headroom.flask.Limiter(app, identify=lambda: {"user": flask.g.get("user")}, **self.options)

        @app.get("/late")
        def late():
            flask.g.user = self.key
            return "ok"

        @app.get("/login")
        def login():
            flask.session["user"] = self.key
            return late()

        @app.get("/above")
        @limiter.limit(identify=lambda: {"account": flask.g.get("account")})
        def above():
            flask.g.account = self.key
            return "ok"

        app.get("/public")(lambda: "ok")
        with self.assertLogs("headroom") as logs:
            responses = [self.get(app, target) for target in ("/public", "/login", "/late", "/late", "/above")]
        self.assertEqual((len(logs.output), "Vary" in responses[0].headers), (2, False))
        self.assertIn("the view above", logs.output[1])
        self.assertRegex(logs.output[0], r"the view late authenticates after its check.*limit\(\)")

    def test_a_refusal_reaches_error_handlers_with_the_signatures_of_each_version(self):
        for kind in flask.Flask, NextFlask:
            app, self.key = kind(__name__), new_key()
            headroom.flask.Limiter(app, cost=1000, limits=["units"], **self.options)
            app.errorhandler(429)(lambda error: ("slow down", 429))
            app.before_request(lambda: "early" if flask.request.path == "/early" else None)
            app.get("/")(lambda: "ok")
            responses = [self.get(app, target) for target in ("/", "/", "/early")]
            self.assertEqual([(one.text, "RateLimit" in one.headers) for one in responses],
                             [("ok", True), ("slow down", True), ("slow down", True)])

    def test_a_preflight_pays_a_declared_cost_only_if_it_reaches_the_view(self):
        app, blueprint = flask.Flask(__name__), flask.Blueprint("api", __name__)
        limiter = headroom.flask.Limiter(app, identify=lambda: {"plan": flask.g.plan}, **self.options)
        declare = limiter.limit(cost=10, identify=lambda: {"account": flask.g.plan})

        @app.before_request
        def authenticate():
            if flask.request.path.startswith("/own"):
                flask.g.plan = "pro"

        @declare
        class Whole(flask.views.MethodView):
            def post(self):
                return "ok"

        app.add_url_rule("/class", view_func=Whole.as_view("class"))
        app.post("/view", endpoint="view")(declare(lambda: "ok"))
        app.route("/own", methods=["OPTIONS"], endpoint="own")(declare(lambda: "ok"))
        declare(blueprint).post("/blueprint", endpoint="post")(lambda: "ok")
        blueprint.route("/own/blueprint", methods=["POST", "OPTIONS"], endpoint="own")(lambda: "ok")
        app.register_blueprint(blueprint)
        self.assert_costs(
            lambda target: app.test_client().options(target, headers={"X-Api-Key": self.key, **PREFLIGHT}).status_code,
            {"/class": 1, "/view": 1, "/blueprint": 1, "/own": 10, "/own/blueprint": 10})

    def test_a_key_from_the_path_keeps_its_case(self):
        app = flask.Flask(__name__)
        headroom.flask.Limiter(app, **self.options)
        app.get("/orders/<order>")(lambda order: "ok")
        self.assertEqual([self.get(app, "/orders/cus_AbC").status_code for _ in range(4)], [200] * 3 + [429])

    def test_flask_instrumentor_has_each_decision_in_its_span(self):
        with unittest.mock.patch.dict(os.environ, OTEL_SDK_DISABLED="false"):  # This provider exports to memory.
            app, spans, tracers = flask.Flask(__name__), InMemorySpanExporter(), TracerProvider()
        tracers.add_span_processor(SimpleSpanProcessor(spans))
        example = runpy.run_path(ROOT / "clients/python/examples/opentelemetry_hook.py")
        self.options["on_event"] = example["opentelemetry_hook"](NoOpMeter("headroom"))
        headroom.flask.Limiter(app, cost=1000, limits=["units"], **self.options)
        FlaskInstrumentor().instrument_app(app, tracer_provider=tracers)
        app.get("/")(lambda: "ok")
        for _ in range(2):
            self.get(app, "/")
        self.assertEqual([(span.attributes["http.status_code"], span.events[0].attributes["headroom.outcome"])
                          for span in spans.get_finished_spans()], [(200, "allowed"), (429, "denied")])


def identify(request):
    return {"user": request.user.get_username() or None}


class Django(Case):
    @classmethod
    def prepare(cls):
        django.conf.settings.configure(
            ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="test", LOGGING_CONFIG=None,
            INSTALLED_APPS=[f"django.contrib.{name}" for name in ("auth", "contenttypes", "sessions")],
            DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": cls.folder / "db"}})
        django.setup()
        django.core.management.call_command("migrate", verbosity=0)

    def senders(self, **settings):
        """For the sync and the async test client, each with a user of its own."""
        from django.contrib.auth.models import User
        names = self.example("headroom.django")
        names["HEADROOM"] |= ACCESS
        urlpatterns.append(path("export", names["export"]))
        with django.test.override_settings(**{name: names[name] for name in ("MIDDLEWARE", "HEADROOM")} | settings):
            for client in django.test.Client(), django.test.AsyncClient():
                def send(target, client=client):
                    response = client.get(target, headers={"X-Api-Key": self.key})
                    return (asyncio.run(response) if asyncio.iscoroutine(response) else response).status_code

                client.force_login(User.objects.create(username=new_key()))
                yield send

    def test_the_example_limits_each_user_of_the_test_clients(self):
        for send in self.senders():
            self.assertEqual([send(target) for target in ("/export", "/export", "/export", "/missing")],
                             [200, 200, 429, 429])

    def test_classes_async_views_and_the_rest_framework(self):
        from rest_framework.decorators import api_view
        from rest_framework.viewsets import ViewSet
        limit = headroom.django.limit

        async def view(*_):
            return HttpResponse()

        @limit(cost=2)
        class Whole(View):
            get = view

        class Method(Whole):
            get = limit(cost=3)(view)

        @method_decorator(limit(cost=4), name="dispatch")
        class Dispatch(View):
            get = view

        class Set(ViewSet):
            @method_decorator(limit(cost=lambda request: len(request.query_params["rows"])))
            def list(self, request):
                return HttpResponse()

        views = {"plain": view, "async": limit(cost=1)(view), "exempt": headroom.django.exempt(view),
                 "whole": Whole.as_view(), "method": Method.as_view(), "dispatch": Dispatch.as_view(),
                 "set": Set.as_view({"get": "list"}), "api": api_view()(limit(cost=3)(lambda _: HttpResponse()))}
        urlpatterns.extend(path(*one) for one in views.items())
        for send in self.senders(HEADROOM=self.options | {"identify": f"{__name__}.identify"}):
            self.assert_costs(send, {"/plain": 1, "/async": 1, "/exempt": 0, "/whole": 2, "/method": 3, "/dispatch": 4,
                                     "/set?rows=ab": 2, "/api": 3})
            self.assertEqual(self.remaining("users", user=self.events[0].attributes["user"]), 4)

    def test_a_stream_is_refunded_if_its_client_leaves_only_after_the_last_byte(self):
        async def chunks():
            for _ in range(2):
                yield bytes(FileResponse.block_size)

        def under_wsgi(headers, count):
            server, client = socket.socketpair()
            with server, client:
                body = iter(django.test.Client().get("/file", headers=headers, **{"gunicorn.socket": server}))
                for _ in range(count):
                    next(body)
                client.close()
                list(body)

        async def under_asgi(headers, count):
            body = aiter(await django.test.AsyncClient().get("/file?async", headers=headers))
            for _ in range(count):
                await anext(body)

        size = 2 * FileResponse.block_size
        urlpatterns.append(path("file", lambda request: StreamingHttpResponse(
            chunks(), headers={"Content-Length": size}) if request.GET else FileResponse(io.BytesIO(bytes(size)))))
        with django.test.override_settings(MIDDLEWARE=["headroom.django.RateLimitMiddleware"], HEADROOM=self.options):
            for read in under_wsgi, lambda *arguments: asyncio.run(under_asgi(*arguments)):
                for count, left in (2, 100), (1, 99):
                    read({"X-Api-Key": (key := new_key())}, count)
                    self.assertEqual(self.remaining("failures", api_key=key, path="/file"), left)

    def test_a_stream_that_fails_under_asgi_frees_its_slot(self):
        def rows():
            yield b"row"
            raise OSError("no more rows")

        async def async_rows():
            for row in rows():
                yield row

        async def get():
            received = asyncio.Queue()
            received.put_nowait({"type": "http.request"})
            scope = {"type": "http", "method": "GET", "path": "/stream", "headers": [(b"x-api-key", self.key.encode())]}
            await django.core.handlers.asgi.ASGIHandler()(scope, received.get, asyncio.Queue().put)

        gc.disable()  # An idle server collects no garbage.
        self.addCleanup(gc.enable)
        bodies = [rows(), async_rows()]
        urlpatterns.append(path("stream", lambda _: StreamingHttpResponse(bodies.pop())))
        with django.test.override_settings(MIDDLEWARE=["headroom.django.RateLimitMiddleware"], HEADROOM=self.options):
            while bodies:
                with contextlib.suppress(OSError):  # assertRaises would free the response with the traceback.
                    asyncio.run(get())
                self.assertEqual(self.remaining("streams", api_key=self.key, path="/stream"), 1)
        self.assertEqual([event.decision.limits[-1].name for event in self.events], ["streams"] * 2)


class AsgiCase(Case):
    def messages(self, app, target, method="GET", headers=()):
        async def note(message):
            messages.append(message)

        messages = []
        scope = {"type": "http", "method": method, "path": target, "query_string": b"",
                 "headers": [(b"x-api-key", self.key.encode()), *headers]}
        asyncio.run(app(scope, asyncio.Event().wait, note))
        return messages

    def send(self, *arguments, **options):
        return self.messages(*arguments, **options)[0]["status"]


class Examples(AsgiCase):
    OMIT = EXAMPLES_LACK

    def test_the_flask_example_reads_the_form_and_leaves_it(self):
        self.enterContext(initialized.running(BUILD, self.LIMITS, self.folder))
        with contextlib.chdir(self.folder):
            client = self.example("headroom.flask")["app"].test_client()
        responses = [client.post("/login", data={"email": self.key}) for _ in range(3)]
        self.assertEqual([one.status_code for one in responses], [200, 200, 429])
        self.assertEqual((responses[0].text, responses[2].json["decided_by"]), (f"welcome, {self.key}", "logins"))

    def test_the_guide_s_limit_before_authentication(self):
        app = flask.Flask(__name__)
        self.example("per-address", GUIDE, app=app)
        app.get("/<plan>")(lambda plan: "ok")

        @app.before_request
        def authenticate():
            flask.g.customer = flask.g.plan = flask.request.view_args["plan"].removeprefix("nobody") or flask.abort(401)

        client = app.test_client()
        client.environ_base["REMOTE_ADDR"] = "192.0.2.1"
        for plan, statuses in ("free", [200, 200, 429]), ("pro", [200] * 50 + [429]), ("nobody", [401] * 46 + [429]):
            self.assertEqual([client.get(f"/{plan}").status_code for _ in statuses], statuses)

    def test_the_fastapi_example_depends_on_authentication(self):
        app, token = self.example("headroom.fastapi")["app"], [(b"authorization", f"Bearer {self.key}".encode())]
        self.assertEqual([self.send(app, "/export", "POST", headers) for headers in (token, token, token, ())],
                         [200, 200, 429, 401])
        self.assertEqual(self.remaining("units", api_key=self.key), 979)


class FastApi(AsgiCase):
    def refusing_app(self, handlers):
        """Refuses in the middleware, in a dependency, and in place of authentication's answer."""
        limiter = headroom.fastapi.Limiter(cost=1000, limits=["units"], **self.options)
        app, declared = fastapi.FastAPI(exception_handlers=handlers), fastapi.Depends(limiter.limit())
        app.add_middleware(limiter.middleware)
        app.get("/plain")(lambda: self.fail())
        app.get("/declared", dependencies=[declared])(lambda: self.fail())
        app.get("/early", dependencies=[fastapi.Depends(fastapi.security.HTTPBearer()), declared])(lambda: self.fail())
        self.node.ask("check", attributes={"api_key": self.key}, cost=1000)
        return app

    def test_a_handler_for_the_status_makes_the_refusal(self):
        def copying(request, error):
            return fastapi.responses.PlainTextResponse(f"sorry: {error.detail}", error.status_code, error.headers)

        async def plain(request, error):
            return fastapi.responses.PlainTextResponse(f"sorry: {error.detail}", error.status_code)

        for handler in copying, plain:
            self.key = new_key()
            app = self.refusing_app({429: handler, 403: handler})
            for target in "/plain", "/declared", "/early":
                with self.subTest(target, handler=handler.__name__):
                    start, body = self.messages(app, target)
                    self.assertEqual((start["status"], body["body"]), (429, b"sorry: over the limit units"))
                    self.assertEqual(sorted(name for name, _ in start["headers"]), [
                        b"content-length", b"content-type", b"ratelimit", b"ratelimit-policy", b"retry-after"])
                    with unittest.mock.patch.object(self, "key", "banned"):
                        start, body = self.messages(app, target)
                    self.assertEqual((start["status"], body["body"]), (403, b"sorry: denied by the rule banned"))

    def test_other_handlers_leave_the_problem_details(self):
        def other(request, error):
            return fastapi.responses.PlainTextResponse("other", error.status_code)

        app = self.refusing_app({401: other, fastapi.HTTPException: other})
        for target in "/plain", "/declared", "/early":
            self.assertIn(b'"decided_by":"units"', self.messages(app, target)[1]["body"])
        app = self.refusing_app({429: lambda request, error: error.of_another_library})
        for target in "/plain", "/declared", "/early":
            with self.assertLogs("headroom"):
                self.assertIn(b'"decided_by":"units"', self.messages(app, target)[1]["body"])

    def test_a_preflight_pays_a_declared_cost_only_if_it_reaches_the_function(self):
        def authenticate(request: fastapi.Request):
            request.state.plan = "pro"

        limiter = headroom.fastapi.Limiter(identify=lambda request: {"plan": request.state.plan}, **self.options)
        preflight = [(name.lower().encode(), value.encode()) for name, value in PREFLIGHT.items()]
        for has_cors in True, False:
            app = fastapi.FastAPI(dependencies=list(map(fastapi.Depends, [authenticate, limiter.limit(cost=10)])))
            if has_cors:
                app.add_middleware(fastapi.middleware.cors.CORSMiddleware, allow_origins=["*"], allow_methods=["*"])
            app.add_middleware(limiter.middleware)
            app.post("/post")(lambda: "ok")
            app.options("/own")(lambda: "ok")
            send = functools.partial(self.send, app, method="OPTIONS", headers=preflight)
            self.assert_costs(send, {"/post": 1}, status=200 if has_cors else 405)
            self.assert_costs(send, {"/own": 1 if has_cors else 10})

    def test_late_authentication_and_a_hidden_declaration_get_one_warning_each(self):
        def authenticate(request: fastapi.Request):
            request.state.user = self.key

        limiter = headroom.fastapi.Limiter(
            identify=lambda request: {"user": getattr(request.state, "user", None)}, **self.options)
        app, mounted = fastapi.FastAPI(), fastapi.FastAPI()
        app.add_middleware(limiter.middleware)
        app.get("/public")(lambda: "ok")
        app.get("/late", dependencies=[fastapi.Depends(authenticate)])(lambda: "ok")
        app.get("/cured", dependencies=list(map(fastapi.Depends, [authenticate, limiter.limit()])))(lambda: "ok")
        mounted.get("/hidden", dependencies=[fastapi.Depends(limiter.limit(cost=10))])(lambda: "ok")
        app.mount("/wrapped", fastapi.middleware.cors.CORSMiddleware(mounted))
        with self.assertLogs("headroom") as logs:
            for target in ["/public", "/cured", "/late", "/wrapped/hidden"] * 2:
                self.assertEqual(self.send(app, target), 200)
        self.assertEqual((len(logs.output), self.remaining("units", api_key=self.key)), (2, 974))
        self.assertRegex(logs.output[0], r"/late authenticates after its check.*Depends\(limiter.limit\(\)\)")
        self.assertRegex(logs.output[1], "cannot see a declaration of the route /hidden")

    def test_a_request_that_authentication_refuses_is_checked_although_identify_needs_its_user(self):
        limiter = headroom.fastapi.Limiter(identify=lambda request: {"user": request.state.user}, **self.options)
        app = fastapi.FastAPI(dependencies=list(map(fastapi.Depends, [fastapi.security.HTTPBearer(), limiter.limit()])))
        app.add_middleware(limiter.middleware)
        app.get("/")(lambda: "ok")
        self.assert_costs(functools.partial(self.send, app), {"/": 1}, status=401)

    def test_an_exempt_catch_all_does_not_open_a_mount_before_it(self):
        limiter, app = headroom.fastapi.Limiter(**self.options), fastapi.FastAPI()
        app.add_middleware(limiter.middleware)
        app.mount("/graphql", fastapi.responses.PlainTextResponse("data"))
        app.get("/{file:path}", dependencies=[fastapi.Depends(limiter.exempt)])(lambda: "file")
        self.assert_costs(functools.partial(self.send, app), {"/graphql/": 1, "/index.html": 0})

    def test_a_websocket_s_handshake(self):
        async def talk(socket: fastapi.WebSocket):
            await socket.accept()

        async def first_message():
            received, sent = asyncio.Queue(), asyncio.Queue()
            received.put_nowait({"type": "websocket.connect"})
            await app({"type": "websocket", "path": "/", "query_string": b"", "headers": []}, received.get, sent.put)
            return sent.get_nowait()["type"]

        limiter, app = headroom.fastapi.Limiter(**self.options), fastapi.FastAPI()
        app.add_middleware(limiter.middleware)
        app.websocket("/", dependencies=[fastapi.Depends(limiter.limit(cost=20, identify={"user": self.key}))])(talk)
        self.assertEqual([asyncio.run(first_message()) for _ in range(2)], ["websocket.accept", "websocket.close"])

    def test_routers_mounts_and_nested_dependencies(self):
        limiter, app, mounted = headroom.fastapi.Limiter(**self.options), fastapi.FastAPI(), fastapi.FastAPI()
        app.add_middleware(limiter.middleware)

        def costs(cost, **more):
            return [fastapi.Depends(limiter.limit(cost=cost, **more))]

        def rows(count: int):
            return count

        def nested(_: Annotated[None, costs(4)[0]]):
            pass

        router = fastapi.APIRouter()
        for one in router, mounted:
            one.get("/plain")(lambda: "ok")
            one.get("/rows/{count}", dependencies=costs(rows))(lambda: "ok")
            one.get("/nested", dependencies=[fastapi.Depends(nested)])(lambda: "ok")
            one.get("/exempt", dependencies=[fastapi.Depends(limiter.exempt)])(lambda: "ok")
        app.include_router(router, prefix="/router", dependencies=costs(2, identify={"route": "reports"}))
        app.mount("/mounted", mounted)
        free = fastapi.APIRouter(dependencies=[fastapi.Depends(limiter.exempt)])
        free.include_router(router, dependencies=costs(2))
        app.include_router(free, prefix="/free")
        send = functools.partial(self.send, app)
        self.assert_costs(send, {"/mounted/plain": 1, "/mounted/rows/3": 3, "/mounted/exempt": 0, "/router/exempt": 0,
                                 "/router/plain": 2, "/router/nested": 4, "/router/rows/3": 3})
        self.assertEqual(self.events[0].attributes["route"], "reports")
        self.assert_costs(send, {"/free/plain": 2, "/free/exempt": 0})
        self.assert_costs(send, {"/router/rows/many": 1}, status=422)
        self.assert_costs(functools.partial(send, method="HEAD"), {
            "/mounted/rows/3": 3, "/mounted/exempt": 0, "/router/nested": 4, "/router/exempt": 0, "/free/plain": 2})
        self.assertRaisesRegex(RuntimeError, "add_middleware", self.send, mounted, "/nested")
