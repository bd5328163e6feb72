"""The adapter's servers: Starlette on uvicorn, and Flask on gunicorn."""
import asyncio
import contextlib
import os
import signal
import socket
import sys
import threading
import time

LARGE = 32 << 20


class ObjectId:
    def __init__(self, text):
        self.text = text

    def __str__(self):
        return self.text


def instances(given, client_options, key_of):
    """The options of each middleware, from the outside in."""
    def options_of(given):
        names = "attributes", "trusted_proxies", "x_ratelimit_headers", "report", "limits", "cost"
        options = {name: given[name] for name in names if name in given}
        if "max_delay_ms" in given:
            options["max_delay"] = given["max_delay_ms"] / 1000
        if "identify" in given:
            options["identify"] = lambda request: {
                "user": ObjectId(key_of(request)) if given["identify"] == "object" else object()}
        return options | client_options

    return [options_of(one) for one in (given, given.get("inner")) if one]


def work(test):
    with socket.create_connection(("127.0.0.1", int(test.removeprefix("work:")))) as connection:
        connection.recv(1)


def listen(stop):
    """Calls `stop` at the end of the input."""
    def wait():
        while os.read(sys.stdin.fileno(), 1):
            pass
        stop()

    threading.Thread(target=wait, daemon=True).start()
    listener = socket.create_server(("127.0.0.1", 0))
    print(listener.getsockname()[1], flush=True)
    return listener


def on_uvicorn(app):
    import uvicorn

    def authentication(app):
        async def authenticate(scope, receive, send):
            for name, value in list(scope.get("headers", ())):
                if name == b"x-login":
                    scope["headers"] = [pair for pair in scope["headers"] if pair[0] != b"x-api-key"]
                    scope["headers"].append((b"x-api-key", value))
            await app(scope, receive, send)
        return authenticate

    server = uvicorn.Server(uvicorn.Config(authentication(app), proxy_headers=False, log_level="warning"))
    server.run([listen(lambda: setattr(server, "should_exit", True))])


def on_gunicorn(app, **more):
    import gunicorn.app.base

    def authenticate(environ, start_response):
        with contextlib.suppress(KeyError):
            environ["HTTP_X_API_KEY"] = environ["HTTP_X_LOGIN"]
        return app(environ, start_response)

    class Server(gunicorn.app.base.BaseApplication):
        def load_config(self):
            settings = {"bind": f"fd://{listener.detach()}", "threads": 8, "loglevel": "warning", "keepalive": 0,
                        "limit_request_line": 0, "limit_request_field_size": 1 << 16, "control_socket_disable": True}
            for name, value in (settings | more).items():
                self.cfg.set(name, value)

        def load(self):
            return authenticate

    listener = listen(lambda: os.kill(os.getpid(), signal.SIGTERM))
    Server().run()


async def hold_async():
    yield "ok"
    await asyncio.Event().wait()


def hold():
    """Only a write tells a WSGI application that its caller has hung up."""
    while True:
        yield "ok"
        time.sleep(0.02)


def outcome(request):
    """The body and the status. A body of None is to be held open."""
    match request.headers.get("x-test", "200"):
        case "crash":
            raise RuntimeError("a crash was asked for")
        case "hold":
            return None, 200
        case "large":
            return bytes(LARGE), 200
        case test if test.startswith("work:"):
            work(test)
            return "ok", 200
        case test:
            return "ok", int(test)


async def starlette_view(request):
    from starlette.responses import Response, StreamingResponse
    body, status = await asyncio.to_thread(outcome, request)
    return Response(body, status) if body else StreamingResponse(hold_async())


async def accept(websocket):
    await websocket.accept()
    await websocket.receive()


def flask_view(*_):
    import flask
    body, status = outcome(flask.request)
    return body or hold(), status


def asgi(given, client_options):
    from headroom.asgi import RateLimitMiddleware
    from starlette.applications import Starlette
    from starlette.middleware import Middleware
    from starlette.routing import Mount, Route, WebSocketRoute

    options = instances(given, client_options, lambda scope: dict(scope["headers"])[b"x-api-key"].decode())
    app = Starlette(routes=[Route("/{rest:path}", starlette_view, methods=["GET", "POST", "DELETE"]),
                            WebSocketRoute("/{rest:path}", accept)],
                    middleware=[Middleware(RateLimitMiddleware, **one) for one in options])
    on_uvicorn(Starlette(routes=[Mount(given["mount"], app)]) if "mount" in given else app)


def wsgi(given, client_options, **settings):
    import flask
    from headroom.wsgi import RateLimitMiddleware
    from werkzeug.middleware.dispatcher import DispatcherMiddleware

    app = flask.Flask(__name__)
    app.before_request(flask_view)
    for options in reversed(instances(given, client_options, lambda environ: environ["HTTP_X_API_KEY"])):
        app.wsgi_app = RateLimitMiddleware(app.wsgi_app, **options)
    on_gunicorn(DispatcherMiddleware(None, {given["mount"]: app}) if "mount" in given else app, **settings)


def gevent(given, client_options):
    """The application is made before the worker patches the standard library."""
    wsgi(given, client_options, worker_class="gevent", preload_app=True)
