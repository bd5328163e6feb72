"""Rate limiting for Flask, Django and any other WSGI application.

    app.wsgi_app = RateLimitMiddleware(app.wsgi_app, nodes=["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"])
"""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from http import HTTPStatus
from typing import Any, Unpack
from urllib.parse import quote, unquote_to_bytes
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from . import _normalize, _sources
from ._async import AsyncClient
from ._failover import Options
from ._gate import LARGE_BYTES, Cost, Gate, Identity, Record, Refusal, Request, Status, body_bytes
from ._sync import Client, Slots

__all__ = ["RateLimitMiddleware"]


class RateLimitMiddleware:
    """As `headroom.asgi.RateLimitMiddleware`, with a `Client`. `identify` and `cost` get the request's environ, and
    the application finds the decision in `environ["headroom"]`."""

    def __init__(self, app: WSGIApplication, nodes: str | Iterable[str] | Client = "127.0.0.1:7400", *,
                 attributes: Mapping[str, _sources.Specs] | None = None,
                 identify: Callable[[WSGIEnvironment], Identity | None] | None = None,
                 limits: Sequence[str] | None = None, cost: Cost = 1, trusted_proxies: Iterable[str] | None = None,
                 max_delay: float = 5.0, x_ratelimit_headers: bool = False, report: bool = False,
                 **options: Unpack[Options]) -> None:
        if isinstance(nodes, AsyncClient):
            raise TypeError("the WSGI middleware takes a Client, not an AsyncClient")
        if isinstance(nodes, Client) and options:
            raise TypeError(f"give {min(options)!r} to the client, not to the middleware that shares it")
        self.app = app
        self.client = nodes if isinstance(nodes, Client) else Client(nodes, **options)
        self._identify = identify
        self._gate = Gate(self.client._core, attributes=attributes, trusted_proxies=trusted_proxies, limits=limits,
                          cost=cost, max_delay=max_delay, x_ratelimit_headers=x_ratelimit_headers, report=report)

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        identity = self._identify(environ) if self._identify else {}
        if identity is None:
            return self.app(environ, start_response)
        response = _Response(self.client, self._gate, environ, start_response)
        try:
            return response.run(self.app, identity)
        except BaseException as error:
            response.fail(error)
            response.close()
            raise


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


class _Response:
    """Checks a request, and watches its response: adds the headers, frees the slots, reports the outcome."""

    def __init__(self, client: Client, gate: Gate, environ: WSGIEnvironment, start_response: StartResponse) -> None:
        self._client, self._gate, self._environ, self._start_response = client, gate, environ, start_response
        self._is_outermost = gate.record_key not in environ
        self._record: Record = environ.setdefault(gate.record_key, Record())
        self._slots: Slots | None = None
        self._body: Iterable[bytes] = ()
        self._status: Status | None = None
        self._bytes_left = float("inf")

    def run(self, app: WSGIApplication, identity: Identity) -> Iterable[bytes]:
        gate, environ = self._gate, self._environ
        verdict = self._client._run(gate.admit(_request(environ), identity, gate.cost_of(environ), self._record))
        if self._record.decision is not None:
            environ["headroom"] = self._record.decision
        if isinstance(verdict, Refusal):
            self._start(f"{verdict.status} {HTTPStatus(verdict.status).phrase}",
                        [("Content-Length", str(len(verdict.body))), *verdict.headers])
            self._end()
            return [] if environ["REQUEST_METHOD"] == "HEAD" else [verdict.body]
        if holds_slots := verdict._interval() is not None:
            self._slots = Slots(self._client, verdict)
            self._slots.keep()
        if delay := gate.delay_of(verdict):
            time.sleep(delay)
        self._body = app(environ, self._start)
        if holds_slots or self._record.reporter is gate or self._status is None:
            return self
        self._end()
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
                    self._end()
                yield chunk
        except Exception as error:
            self.fail(error)
            raise
        self._end()

    def fail(self, error: BaseException) -> None:
        if isinstance(error, Exception):
            self._status = "timeout" if isinstance(error, TimeoutError) else 500

    def close(self) -> None:
        """The server calls this also if the caller has hung up, which is not the application's failure."""
        try:
            if close := getattr(self._body, "close", None):
                close()
        finally:
            self._end()

    def _start(self, status: str, headers: list[tuple[str, str]], *exc_info: Any, **named: Any
               ) -> Callable[[bytes], object]:
        self._status = int(status[:3])
        length = next((value for name, value in headers if name.lower() == "content-length"), None)
        self._bytes_left = body_bytes(self._environ["REQUEST_METHOD"], self._status, length)
        own = self._record.headers() if self._is_outermost else []
        return self._start_response(status, [*headers, *own], *exc_info, **named)

    def _end(self) -> None:
        if self._is_outermost:
            self._environ.pop(self._gate.record_key, None)
        slots, self._slots = self._slots, None
        if slots:
            slots.release()
        if self._status:
            self._client._run(self._gate.report(self._record, self._status))
