"""Rate limiting for any WSGI application.

    app.wsgi_app = RateLimitMiddleware(app.wsgi_app, nodes=["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"])
"""

import http.client
import select
import time
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping, MutableMapping, Sequence
from typing import Any, Unpack
from urllib.parse import quote, unquote_to_bytes
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from . import _hook, _normalize, _sources
from ._async import AsyncClient
from ._decision import Decision
from ._failover import Options
from ._gate import LARGE_BYTES, Cost, Gate, Refusal, Request, Status, body_bytes
from ._layout import WRAP_CURE, Probe
from ._route import Identity, Route
from ._sync import Client, Slots

__all__ = ["RateLimitMiddleware"]


type CallHook = Callable[[Callable[..., Any], Decision], _hook.Reply | None]
"""Calls `on_refusal` as a framework's users expect, and reads its response."""


class _Middleware[A]:
    """The options of all middleware that blocks."""

    def __init__(self, app: A, nodes: str | Iterable[str] | Client = "127.0.0.1:7400", *,
                 attributes: Mapping[str, _sources.Specs] | None = None,
                 identify: Callable[[Any], Identity | None] | None = None,
                 limits: Sequence[str] | None = None, cost: Cost = 1, trusted_proxies: Iterable[str] | None = None,
                 max_delay: float = 5.0, x_ratelimit_headers: bool = False, report: bool = False,
                 on_refusal: Callable[..., Any] | None = None, **options: Unpack[Options]) -> None:
        if isinstance(nodes, AsyncClient):
            raise TypeError("this middleware takes a Client, not an AsyncClient")
        if isinstance(nodes, Client) and options:
            raise TypeError(f"give {min(options)!r} to the client, not to the middleware that shares it")
        self.app = app
        self._on_refusal = _hook.checked_hook(on_refusal)
        self.client = nodes if isinstance(nodes, Client) else Client(nodes, **options)
        if self.client is not nodes:  # Tests make many applications, and WSGI has no shutdown.
            weakref.finalize(self, self.client.close)
        self._gate = Gate(self.client._core, attributes=attributes, trusted_proxies=trusted_proxies, limits=limits,
                          cost=cost, max_delay=max_delay, x_ratelimit_headers=x_ratelimit_headers, report=report,
                          identify=identify)


class RateLimitMiddleware(_Middleware[WSGIApplication]):
    """As `headroom.asgi.RateLimitMiddleware`, with a `Client`. `identify` and `cost` get the request's environ, and
    the application finds the decision in `environ["headroom"]`. `on_refusal` gets the decision and the environ, and
    returns a WSGI application, such as a Response of Werkzeug."""

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        def checked(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
            if not (refusal := response.check(_request(environ), route)):
                return self.app(environ, start_response)
            start_response(f"{refusal.status} {http.client.responses.get(refusal.status, 'Refused')}",
                           [("Content-Length", str(len(refusal.body))), *refusal.headers])
            return [] if environ["REQUEST_METHOD"] == "HEAD" else [refusal.body]

        def call_hook(hook: Callable[..., Any], decision: Decision) -> _hook.Reply | None:
            return _hook.read_wsgi(hook(decision, environ), environ, self.app)

        if (route := self._gate.default.evaluated(lambda function: function(environ))).identify is None:
            body = self.app(environ, start_response)
        else:
            response = _Response(self, environ, start_response, call_hook)
            body = response.run(checked)
        probe = Probe(self._gate.default, route.identify, WRAP_CURE)
        probe.run("the WSGI application", None, lambda function: function(environ))
        return body


def _request(environ: WSGIEnvironment) -> Request:
    """WSGI has bytes as Latin-1 text. The target as it was written is no part of WSGI, and counts only if it agrees
    with what the application routes on."""
    root, routed = (environ.get(name, "").encode("latin-1") for name in ("SCRIPT_NAME", "PATH_INFO"))
    target = (environ.get("RAW_URI") or environ.get("REQUEST_URI") or "").encode("latin-1")
    written = _normalize.target_path(target)
    if unquote_to_bytes(written) != root + routed:
        written = quote(root).encode() + (written if unquote_to_bytes(written) == routed else quote(routed).encode())
    return {
        "method": environ["REQUEST_METHOD"],
        "path": (root + routed).decode(errors="replace"),
        "root_path": root.decode(errors="replace").rstrip("/"),
        "raw_path": target if b"#" in target else written or b"/",
        "query_string": environ.get("QUERY_STRING", "").encode("latin-1"),
        "client": (environ.get("REMOTE_ADDR") or "", 0),
        "headers": [(name.removeprefix("HTTP_").replace("_", "-").encode("latin-1"), _header_bytes(value))
                    for name, value in environ.items()
                    if name.startswith("HTTP_") or name in ("CONTENT_TYPE", "CONTENT_LENGTH")],
    }


def _header_bytes(value: object) -> bytes:
    """Other middleware may have put anything there."""
    try:
        return value if isinstance(value, bytes) else str(value).encode("latin-1")
    except UnicodeEncodeError:
        return str(value).encode(errors="surrogatepass")


def _has_hung_up(environ: Mapping[str, Any]) -> bool:
    """WSGI tells this only by a write that fails, but some servers show their socket."""
    connection = environ.get("gunicorn.socket") or environ.get("werkzeug.socket")
    if connection is None or not hasattr(select, "POLLRDHUP"):
        return False
    if connection.fileno() < 0:
        return True
    poll = select.poll()
    poll.register(connection, select.POLLRDHUP)
    return bool(poll.poll(0))


class _Checks:
    """Checks a request. At its end it frees the slots and reports the outcome. `store` is its environ or scope."""

    def __init__(self, middleware: _Middleware[Any], store: MutableMapping[str, Any], call_hook: CallHook) -> None:
        self._client, self.gate, self._store = middleware.client, middleware._gate, store
        self._is_outermost = self.gate.record_key not in store
        self._record = self.gate.record_in(store)
        self._on_refusal, self._call_hook = middleware._on_refusal, call_hook
        self._slots: list[Slots] = []

    def check(self, request: Request, route: Route) -> Refusal | None:
        if route.identify is None:
            return None
        verdict = self._client._run(self.gate.admit(request, route.identify, route.cost, self._record, route.limits))
        if self._record.decision is not None:
            self._store["headroom"] = self._record.decision
        if isinstance(verdict, Refusal):
            return self._ask_hook(verdict)
        if verdict._interval() is not None:
            self._slots.append(slots := Slots(self._client, verdict))
            slots.keep()
        if delay := self.gate.delay_of(verdict):
            time.sleep(delay)
        return None

    def _ask_hook(self, usual: Refusal) -> Refusal:
        if usual.decision is None or self._on_refusal is None:
            return usual
        try:
            return self._record.replace_refusal(usual, self._call_hook(self._on_refusal, usual.decision))
        except Exception as error:
            self.gate.warn_of_hook(error)
            return usual

    def headers(self) -> list[tuple[str, str]]:
        return self._record.headers() if self._is_outermost else []

    @property
    def owes_refund(self) -> bool:
        return self._is_outermost and self._record.is_refundable

    def refund(self, status: Status | None) -> None:
        """For a response that is complete but for its last bytes, or has failed."""
        if status and self.owes_refund and not _has_hung_up(self._store):
            self._client._run(self.gate.refund(self._record, status))

    def end(self, status: Status | None) -> None:
        if self._is_outermost:
            self.gate.drop_record(self._store)
        while self._slots:
            self._slots.pop().release()
        if status and self._record.reporter is self.gate:
            self._client._run(self.gate.report(self._record, status))


class _Response(_Checks):
    """Watches a response, to add the headers and to find its end."""

    def __init__(self, middleware: _Middleware[Any], environ: WSGIEnvironment, start_response: StartResponse,
                 call_hook: CallHook) -> None:
        super().__init__(middleware, environ, call_hook)
        self._start_response = start_response
        self._environ = environ
        self._body: Iterable[bytes] = ()
        self._status: Status | None = None
        self._bytes_left = float("inf")

    def run(self, app: WSGIApplication) -> Iterable[bytes]:
        try:
            self._body = app(self._environ, self._start)
        except BaseException as error:
            self.fail(error)
            self.close()
            raise
        if self._slots or self._record.reporter is self.gate or self.owes_refund or self._status is None:
            return self
        self.end(self._status)
        return self._body  # As it is, so that the server can tell a file.

    def __iter__(self) -> Iterator[bytes]:
        try:
            for chunk in self._body:
                self._bytes_left -= len(chunk)
                if self._bytes_left <= 0:
                    # The slot is held while a large chunk is written. Yet it is free, and a penalty holds, before the
                    # caller's next request.
                    if self._slots and len(chunk) > LARGE_BYTES:
                        yield chunk[:-1]
                        chunk = chunk[-1:]
                    self.refund(self._status)
                    self.end(self._status)
                yield chunk
        except Exception as error:
            self.fail(error)
            raise
        self.refund(self._status)
        self.end(self._status)

    def fail(self, error: BaseException) -> None:
        if isinstance(error, Exception):
            self._status = "timeout" if isinstance(error, TimeoutError) else 500
            self.refund(self._status)

    def close(self) -> None:
        """The server calls this also if the caller has hung up, which is not the application's failure."""
        try:
            if close := getattr(self._body, "close", None):
                close()
        finally:
            self.end(self._status)

    def _start(self, status: str, headers: list[tuple[str, str]], *exc_info: Any, **named: Any
               ) -> Callable[[bytes], object]:
        self._status = int(status[:3])
        length = next((value for name, value in headers if name.lower() == "content-length"), None)
        self._bytes_left = body_bytes(self._environ["REQUEST_METHOD"], self._status, length)
        return self._start_response(status, [*headers, *self.headers()], *exc_info, **named)
