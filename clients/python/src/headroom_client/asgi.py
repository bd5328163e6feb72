"""Rate limiting for FastAPI, Starlette, Django and any other ASGI application that runs on asyncio.

    app.add_middleware(RateLimitMiddleware, nodes=["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"])
"""

import asyncio
import inspect
import json
from collections.abc import Awaitable, Callable, Iterable, Mapping, MutableMapping
from http import HTTPStatus
from typing import Any, Literal, TypeAlias, Unpack
from urllib.parse import quote

from . import _normalize, _sources
from ._async import AsyncClient, Release
from ._decision import Decision
from ._errors import Error, InvalidArgument, Unavailable
from ._failover import Options
from ._headers import response_headers
from ._lease import Lease
from ._methods import Attributes
from ._sync import Client

__all__ = ["RateLimitMiddleware"]

Scope: TypeAlias = MutableMapping[str, Any]
Message: TypeAlias = MutableMapping[str, Any]
Receive: TypeAlias = Callable[[], Awaitable[Message]]
Send: TypeAlias = Callable[[Message], Awaitable[None]]
App: TypeAlias = Callable[[Scope, Receive, Send], Awaitable[None]]
Identify: TypeAlias = Callable[[Scope], Attributes | None | Awaitable[Attributes | None]]
Headers: TypeAlias = list[tuple[bytes, bytes]]
Status: TypeAlias = int | Literal["timeout"]

DEFAULT_HEADERS = {"ip": "X-Forwarded-For", "api_key": "X-Api-Key"}
FULL_DETAIL = "the rate limiter has no room for this request"


class RateLimitMiddleware:
    """Checks each HTTP request and WebSocket handshake with the attributes `ip`, `method`, `path`, `host` and
    `api_key`, and answers as forward auth does. The application finds the decision in `scope["headroom"]`.

    nodes: the region's RPC addresses, with `options` as for `AsyncClient`; or a client to share.
    attributes: more attributes, or other sources for a default one. A source is a header's name, {"query": NAME},
        {"cookie": NAME} or {"bearer": True}. Of a list the first that is present counts; None reads nothing.
    identify: returns further attributes for a request's scope, or None to leave it unchecked. It may be async.
    trusted_proxies: addresses, networks, "loopback" and "private", whose X-Forwarded-For is believed.
    max_delay: the longest wait for a leaky bucket, in seconds. A request with a longer delay is denied.
    x_ratelimit_headers: also send X-RateLimit-Limit, -Remaining and -Reset.
    report: tell breakers and penalties the status of each admitted request.
    """

    def __init__(self, app: App, nodes: str | Iterable[str] | AsyncClient = "127.0.0.1:7400", *,
                 attributes: Mapping[str, _sources.Specs] | None = None, identify: Identify | None = None,
                 trusted_proxies: Iterable[str] | None = None, max_delay: float = 5.0,
                 x_ratelimit_headers: bool = False, report: bool = False, **options: Unpack[Options]) -> None:
        if isinstance(nodes, Client):
            raise TypeError("the middleware takes an AsyncClient: a Client would block the event loop")
        if isinstance(nodes, AsyncClient) and options:
            raise TypeError(f"give {min(options)!r} to the client, not to the middleware that shares it")
        self.app = app
        # A FastAPI that is wrapped from outside puts its root path into the scope only after this middleware has run.
        self._own_root: str = root if isinstance(root := getattr(app, "root_path", ""), str) else ""
        self.client = nodes if isinstance(nodes, AsyncClient) else AsyncClient(nodes, **options)
        specs: dict[str, _sources.Specs] = {**DEFAULT_HEADERS, **(attributes or {})}
        self._sources = {name: _sources.parse(name, spec) for name, spec in specs.items()}
        self._ip_header = next((source.name for source in self._sources.pop("ip")), b"")
        self._identify = identify
        self._proxies = _normalize.Proxies(trusted_proxies)
        self._max_delay = max_delay
        self._x_ratelimit_headers = x_ratelimit_headers
        self._reports = report

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] in ("http", "websocket"):
            await self._serve(scope, receive, send)
            return

        async def close_at_shutdown(message: Message) -> None:
            if message["type"].startswith("lifespan.shutdown."):
                await self.client.aclose()
            await send(message)

        await self.app(scope, receive, close_at_shutdown)

    async def _serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        more = self._identify(scope) if self._identify else {}
        if inspect.isawaitable(more):
            more = await more
        if more is None:
            await self.app(scope, receive, send)
            return
        if b"#" in (scope.get("raw_path") or b"") + scope.get("query_string", b""):
            # HTTP forbids it. This server takes it for a letter and forward auth for the end, so no reading is safe.
            await _respond(scope, receive, send, 400, [(b"content-type", b"text/plain")],
                           b"400 Bad Request: the target has a fragment\n")
            return
        try:
            attributes = self._attributes(scope, more)
            lease, release = await self._acquire(scope, attributes, more)
        except InvalidArgument as error:
            await _refuse(scope, receive, send, 400, [], detail=error.message, code=error.code)
            return
        except Unavailable as error:
            self.client._core.warn(f"failing closed: {error}")
            if error.code == "RESOURCE_EXHAUSTED":
                await _deny(scope, receive, send, Decision.full(), self._headers(Decision.full()))
            else:
                await _refuse_in_outage(scope, receive, send)
            return
        decision = scope["headroom"] = lease.decision
        headers = self._headers(decision)
        if not decision:
            await _deny(scope, receive, send, decision, headers)
            return

        async def report(status: Status) -> None:
            if self._reports:
                try:
                    await self.client.report(attributes, status)
                except Error as error:
                    self.client._core.warn(f"cannot report an outcome: {error}")

        try:
            if decision.delay:  # Only a node of an older release answers with more than max_delay.
                await asyncio.sleep(min(decision.delay, self._max_delay))
            await _Response(scope, receive, send, headers, release, report).run(self.app)
        finally:
            await release()

    async def _acquire(self, scope: Scope, attributes: Attributes, more: Attributes) -> tuple[Lease, Release]:
        """An allow rule must hold for the literal path too. It has charged nothing, so that check takes its place."""
        target = b"/" if "path" in more else self._target(scope)
        lease, release = await self.client._acquire(attributes, max_delay=self._max_delay,
                                                    other_path=_normalize.other_path(target))
        if lease.decision and lease.decision.reason == "rule" and "path" not in more:
            literal = _normalize.literal_path(target)
            if literal != attributes["path"]:
                return await self.client._acquire({**attributes, "path": literal}, max_delay=self._max_delay)
        return lease, release

    def _headers(self, decision: Decision) -> Headers:
        return [(name.lower().encode(), value.encode()) for name, value in
                response_headers(decision, x_ratelimit=self._x_ratelimit_headers).items()]

    def _target(self, scope: Scope) -> bytes:
        """The path that the application routes on, as the client wrote it: without a root path or a mount."""
        target = scope.get("raw_path") or quote(scope["path"], errors="replace").encode()
        root = self._own_root or scope.get("root_path")
        return _normalize.without_root(target, scope["path"], root) if root else target

    def _raw_values(self, scope: Scope) -> dict[str, bytes]:
        """All attributes but `ip`, as the client wrote them."""
        # The request line is the application's own. Headers such as X-Forwarded-Uri would let a client forge it.
        raw = {
            "method": scope.get("method", "GET").encode(),
            "path": self._target(scope),
            "host": [b"", *_sources.header_values(scope, b"host")][-1],
        }
        for name, sources in self._sources.items():
            if value := _sources.first_value(scope, name, sources):
                raw[name] = value
        return raw

    def _attributes(self, scope: Scope, more: Attributes) -> Attributes:
        raw = self._raw_values(scope)
        peer, _ = scope.get("client") or ("", 0)
        return {
            "ip": self._proxies.client(peer, _sources.header_values(scope, self._ip_header)),
            "method": _normalize.value(raw.pop("method")).upper(),
            "path": _normalize.path(raw.pop("path")),
            "host": _normalize.host(raw.pop("host")),
            **{name: _normalize.value(value) for name, value in raw.items()},
            **{name: _bounded(value) for name, value in more.items()},
        }


def _bounded(value: Any) -> Any:
    raw = value.encode(errors="surrogatepass") if isinstance(value, str) else value
    return _normalize.value(raw) if isinstance(raw, bytes) else value


class _Response:
    """Watches the application answer an admitted request: adds the headers, frees the slots, reports the outcome."""

    def __init__(self, scope: Scope, receive: Receive, send: Send, headers: Headers,
                 release: Release, report: Callable[[Status], Awaitable[None]]) -> None:
        self._scope, self._receive, self._send = scope, receive, send
        self._headers, self._release, self._report = headers, release, report
        self._status: int | None = None
        self._bytes_left = float("inf")
        self._is_reported = self._is_disconnected = False

    async def run(self, app: App) -> None:
        try:
            await app(self._scope, self._watch_receive, self._watch_send)
        except Exception as error:
            await self._end("timeout" if isinstance(error, TimeoutError) else 500)
            raise
        await self._end(self._status or 500)

    async def _watch_receive(self) -> Message:
        message = await self._receive()
        self._is_disconnected |= message["type"] in ("http.disconnect", "websocket.disconnect")
        return message

    async def _watch_send(self, message: Message) -> None:
        if message["type"] in ("http.response.start", "websocket.http.response.start", "websocket.accept"):
            message = {**message, "headers": [*message.get("headers", ()), *self._headers]}
        is_last = self._note(message)
        if is_last:
            await self._release()  # First, or the client's next request could find its own slot still taken.
        try:
            await self._send(message)
        except OSError:
            self._is_disconnected = True
            raise
        if is_last and self._status:
            await self._end(self._status)

    def _note(self, message: Message) -> bool:
        """True if the client has the whole response after this message."""
        match message["type"]:
            case "http.response.start" | "websocket.http.response.start":
                self._status = message["status"]
                for name, value in message["headers"]:
                    if name.lower() == b"content-length" and value.isdigit():
                        self._bytes_left = int(value)
                return self._bytes_left == 0 or self._status in (204, 304) or self._scope.get("method") == "HEAD"
            case "http.response.body" | "websocket.http.response.body":
                self._bytes_left -= len(message.get("body", b""))
                return self._bytes_left <= 0 or not message.get("more_body", False)
            case "websocket.accept":
                self._status = 101
            case "websocket.close":
                self._status = self._status or 403
                return True
        return False

    async def _end(self, status: Status) -> None:
        """A client that hangs up is not the application's failure, and must not be able to open a breaker."""
        outcome = self._status if self._is_disconnected else status
        await self._release()
        if outcome and not self._is_reported:
            self._is_reported = True
            await self._report(outcome)


async def _deny(scope: Scope, receive: Receive, send: Send, decision: Decision, headers: Headers) -> None:
    if decision.failure:
        await _refuse_in_outage(scope, receive, send)
        return
    status, cause = (403, "denied by the rule") if decision.reason == "rule" else (429, "over the limit")
    detail = FULL_DETAIL if decision.reason == "full" else f"{cause} {decision.decided_by}"
    await _refuse(scope, receive, send, status, headers, detail=detail,
                  decided_by=decision.decided_by or "", **({"reason": decision.reason} if decision.reason else {}),
                  retry_after_ms=-1 if decision.retry_after is None else round(decision.retry_after * 1000))


async def _refuse_in_outage(scope: Scope, receive: Receive, send: Send) -> None:
    # The cause names the nodes, so it goes to the log only.
    await _refuse(scope, receive, send, 503, [(b"retry-after", b"1")], detail="the rate limiter cannot decide now",
                  code="UNAVAILABLE")


async def _refuse(scope: Scope, receive: Receive, send: Send, status: int, headers: Headers, **members: object) -> None:
    """Answers with an RFC 9457 problem."""
    problem = {"type": "about:blank", "title": HTTPStatus(status).phrase, "status": status, **members}
    await _respond(scope, receive, send, status, [(b"content-type", b"application/problem+json"), *headers],
                   json.dumps(problem, separators=(",", ":")).encode() + b"\n")


async def _respond(scope: Scope, receive: Receive, send: Send, status: int, headers: Headers, body: bytes) -> None:
    if scope["type"] == "websocket":
        await receive()  # websocket.connect
        if "websocket.http.response" not in (scope.get("extensions") or {}):
            await send({"type": "websocket.close"})  # The server answers 403.
            return
    kind = "websocket.http.response" if scope["type"] == "websocket" else "http.response"
    await send({"type": f"{kind}.start", "status": status,
                "headers": [(b"content-length", b"%d" % len(body)), *headers]})
    await send({"type": f"{kind}.body", "body": body})
