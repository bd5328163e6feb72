"""The WSGI middleware with Flask and Django. clients/conformance/ has the rest, with Flask on gunicorn."""
import asyncio
import contextlib
import io
import threading
import types
import wsgiref.simple_server
import wsgiref.util
import wsgiref.validate

import asgiref.testing
import django.conf
import django.core.asgi
import django.core.wsgi
import django.http
import django.urls
import flask
import gateway
import headroom
import headroom.asgi
import werkzeug.middleware.proxy_fix
import werkzeug.test
from headroom.wsgi import RateLimitMiddleware
from support import PATIENT, NodeCase, new_key, until


def flask_app():
    app = flask.Flask(__name__)
    app.logger.setLevel("CRITICAL")
    app.get("/login", endpoint="login")(lambda: flask.request.environ["headroom"].node)
    app.get("/stream", endpoint="stream")(lambda: iter(["a", "b"]))
    app.get("/crash", endpoint="crash")(lambda: 1 / 0)
    return app


def login(request):
    return django.http.HttpResponse(getattr(request, "scope", request.META)["headroom"].node)


urlpatterns = [django.urls.path("login", login),
               django.urls.path("stream", lambda request: django.http.StreamingHttpResponse(iter(["a", "b"]))),
               django.urls.path("crash", lambda request: 1 / 0)]
django.conf.settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="test", LOGGING={
    "version": 1, "disable_existing_loggers": False, "loggers": {"django": {"level": "CRITICAL"}}})
APPS = {"flask": flask_app(), "django": django.core.wsgi.get_wsgi_application()}


def with_both_frameworks(test):
    def run(self):
        for name, app in APPS.items():
            with self.subTest(name):
                self.key = new_key()
                test(self, app)
    return run


class Quiet(wsgiref.simple_server.WSGIRequestHandler):
    def log_message(self, *_):
        pass


class Wsgi(NodeCase):
    LIMITS = """limits:
  - {name: login, key: api_key, when: {path: /login, method: GET}, rate: 2/d}
  - {name: full, key: api_key, when: {path: /api/login}, rate: 1/d}
  - {name: slot, key: api_key, when: {path: [/stream, /crash]}, slots: 1, ttl: 1h}
  - {name: crashes, key: api_key, when: {path: /crash}, rate: 100/s,
     penalty: {within: 1h, on_status: [500], steps: [{after: 1, do: block, for: 1h}]}}
  - {name: rows, key: user, rate: 1/d, burst: 10}
"""

    def setUp(self):
        self.client, self.key = self.enterContext(headroom.Client(self.address, **PATIENT)), new_key()

    def wrap(self, app, **options):
        return RateLimitMiddleware(app, self.client, **options)

    def ask(self, app, path, headers=(), **options):
        return werkzeug.test.Client(app).open(path, headers={"X-Api-Key": self.key, **dict(headers)},
                                              **{"buffered": True, **options})

    def free_slots(self):
        return self.remaining("slot", api_key=self.key, path="/stream")

    @with_both_frameworks
    def test_a_server_that_tells_only_the_decoded_path(self, app):
        checked = wsgiref.validate.validator(self.wrap(app))
        with wsgiref.simple_server.make_server("127.0.0.1", 0, checked, handler_class=Quiet) as server:
            threading.Thread(target=server.serve_forever, args=(0.02,)).start()
            try:
                responses = [gateway.ask(f"127.0.0.1:{server.server_port}", path, [("X-Api-Key", self.key)], method=how)
                             for how, path in [("GET", "/login"), ("HEAD", "/%6cogin"), ("GET", "/login?a")]]
            finally:
                server.shutdown()
        self.assertEqual([one.status for one in responses], [200, 200, 429])
        self.assertEqual((responses[0].body, responses[0].headers["RateLimit"]), (b"n1", '"login";r=1;t=43200'))

    @with_both_frameworks
    def test_a_prefix_from_the_server_or_from_a_proxy(self, app):
        behind_proxy = werkzeug.middleware.proxy_fix.ProxyFix(self.wrap(app), x_prefix=1)
        first = self.ask(self.wrap(app), "/login", base_url="http://h/api")
        self.assertEqual(first.headers["RateLimit-Policy"], '"full";q=1;w=86400, "login";q=2;w=86400')
        self.assertEqual(self.ask(behind_proxy, "/login", {"X-Forwarded-Prefix": "/api"}).json["decided_by"], "full")

    @with_both_frameworks
    def test_a_stream_holds_its_slot_until_it_ends_or_is_closed(self, app):
        for reads in True, False:
            with self.ask(self.wrap(app), "/stream", buffered=False) as response:
                self.assertEqual(self.ask(self.wrap(app), "/stream").status_code, 429)
                if reads:
                    self.assertEqual((b"".join(response.response), self.free_slots()), (b"ab", 1))
            self.assertEqual(self.free_slots(), 1)

    @with_both_frameworks
    def test_a_crash_frees_the_slot_and_is_reported(self, app):
        self.assertEqual((self.ask(self.wrap(app, report=True), "/crash").status_code, self.free_slots()), (500, 1))
        self.assertEqual(self.ask(self.wrap(app), "/crash").json["reason"], "block")

    def test_flask_s_test_client_which_closes_no_response_sees_a_penalty(self):
        app = flask_app()
        app.wsgi_app = self.wrap(app.wsgi_app, report=True)
        statuses = [app.test_client().get("/crash", headers={"X-Api-Key": self.key}).status_code for _ in range(2)]
        self.assertEqual(statuses, [500, 429])

    def test_an_error_that_reaches_the_server_frees_the_slot_and_is_reported(self):
        def at_once(environ, start_response):
            raise KeyError

        def in_the_body(environ, start_response):
            start_response("200 OK", [])
            yield b"a"
            raise KeyError

        for app in at_once, in_the_body:
            self.key = new_key()
            self.assertRaises(KeyError, self.ask, self.wrap(app, report=True), "/crash")
            self.assertEqual(self.free_slots(), 1)
            until("it is blocked", lambda: self.ask(self.wrap(APPS["flask"]), "/crash").status_code == 429)

    @with_both_frameworks
    def test_a_cost_by_the_request_inside_another_instance(self, app):
        user = {"identify": lambda environ: {"user": self.key}}
        inner = self.wrap(app, **user, limits=["rows"], cost=lambda environ: int(environ["QUERY_STRING"]))
        statuses = [self.ask(self.wrap(inner, **user), f"/stream?{rows}").status_code for rows in (6, 0, 4, 3)]
        self.assertEqual((statuses, self.remaining("rows", user=self.key)), ([200, 200, 429, 200], 0))

    def test_django_s_asgi_application_is_wrapped_alike(self):
        async def status():
            scope = {"type": "http", "method": "GET", "path": "/login", "headers": [(b"x-api-key", self.key.encode())]}
            exchange = asgiref.testing.ApplicationCommunicator(app, scope)
            await exchange.send_input({"type": "http.request"})
            await exchange.wait(60)
            return (await exchange.receive_output())["status"]

        app = headroom.asgi.RateLimitMiddleware(django.core.asgi.get_asgi_application(), self.address, **PATIENT)
        self.assertEqual([asyncio.run(status()) for _ in range(3)], [200, 200, 429])

    def test_a_file_reaches_the_server_as_it_is(self):
        def app(environ, start_response):
            start_response("200 OK", [])
            return file

        file, environ = wsgiref.util.FileWrapper(io.BytesIO()), {}
        wsgiref.util.setup_testing_defaults(environ)
        self.assertIs(self.wrap(app)(environ, lambda *_: None), file)

    def test_the_application_s_mistakes_are_no_bad_requests(self):
        app = APPS["flask"]
        for options in {"limits": []}, {"limits": [1]}, {"limits": "a, b"}, {"cost": -1}, {"cost": "2"}:
            self.assertRaises(ValueError, self.wrap, app, **options)
        self.assertRaisesRegex(TypeError, "takes a Client", RateLimitMiddleware, app, headroom.AsyncClient())
        for error, text, options in [
                (headroom.Error, "no limit is named typo", {"limits": ["typo"]}),
                (ValueError, "cost", {"cost": lambda environ: 1.5}),
                (TypeError, "mapping", {"identify": lambda environ: "ann"}),
                (TypeError, "'user'.*list", {"identify": lambda environ: {"user": ["ann"]}}),
                (TypeError, "'user'", {"identify": lambda environ: {"user": types.SimpleNamespace()}})]:
            self.assertRaisesRegex(error, text, self.ask, self.wrap(app, **options), "/login")

    def test_a_request_that_the_node_refuses_is_logged(self):
        with self.assertLogs("headroom") as logs, contextlib.closing(
                self.ask(self.wrap(APPS["flask"], identify=lambda environ: {"bad name": 1}), "/login")) as response:
            self.assertEqual(response.status_code, 400)
        self.assertIn("answering 400", logs.output[0])

    def test_authentication_inside_the_middleware_gets_one_warning(self):
        def authenticating(environ, start_response):
            environ["REMOTE_USER"] = self.key
            return APPS["django"](environ, start_response)

        def identify(environ):
            return {"user": environ.get("REMOTE_USER")}

        def get(app):
            return werkzeug.test.Client(RateLimitMiddleware(app, self.client, identify=identify)).get("/login").text

        with self.assertNoLogs("headroom"):
            self.assertEqual(get(APPS["django"]), "n1")
        with self.assertLogs("headroom") as logs:
            self.assertEqual([get(authenticating) for _ in range(2)], ["n1"] * 2)
        self.assertEqual(len(logs.output), 1)
        self.assertIn("run before RateLimitMiddleware", logs.output[0])
