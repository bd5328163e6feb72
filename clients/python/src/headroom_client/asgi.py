"""Rate limiting for Starlette and any other ASGI application that runs on asyncio.

    app.add_middleware(RateLimitMiddleware, nodes=["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"])
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, MutableMapping, Sequence
from typing import Any, Unpack

from . import _hook, _sources
from ._async import AsyncClient, AsyncSlots
from ._decision import Decision
from ._failover import Options, Steps
from ._gate import LARGE_BYTES, Cost, Gate, Refusal, Status, body_bytes
from ._layout import WRAP_CURE, Probe
from ._lease import Lease
from ._route import Identity, Route
from ._sync import Client

__all__ = ["RateLimitMiddleware"]

type Scope = MutableMapping[str, Any]
type Message = MutableMapping[str, Any]
type Receive = Callable[[], Awaitable[Message]]
type Send = Callable[[Message], Awaitable[None]]
type App = Callable[[Scope, Receive, Send], Awaitable[None]]
type Identify = Callable[[Scope], Identity | None | Awaitable[Identity | None]]
type OnRefusal = Callable[[Decision, Scope], App | None | Awaitable[App | None]]

STARTS = frozenset({"http.response.start", "websocket.http.response.start", "websocket.accept"})
RECEIVE_TURNS = 32  # Of the event loop. Each Starlette BaseHTTPMiddleware further out takes some to pass a message on.


class RateLimitMiddleware:
    """Checks each HTTP request and WebSocket handshake with the attributes `ip`, `method`, `path`, `host` and
    `api_key`, and answers as forward auth does. The application finds the decision in `scope["headroom"]`.

    nodes: the region's RPC addresses, with `options` as for `AsyncClient`; or a client to share.
    attributes: more attributes, or other sources for a default one. A source is a header's name, {"query": NAME},
        {"cookie": NAME} or {"bearer": True}. Of a list the first that is present counts; None reads nothing.
    identify: returns further attributes for a request's scope, or None to leave it unchecked. It may be async.
    limits: the names of the only limits that apply.
    cost: a request's cost, or a function of its scope. With several instances, a request pays each counter once, at
        the highest cost that they name for it.
    trusted_proxies: addresses, networks, "loopback" and "private", whose X-Forwarded-For is believed.
    max_delay: the longest wait for a leaky bucket, in seconds. A request with a longer delay is denied.
    x_ratelimit_headers: also send X-RateLimit-Limit, -Remaining and -Reset.
    report: tell breakers and penalties the status of each admitted request. `refund_on` works without it.
    on_refusal: gets a denial that is not degraded and the scope, and returns the response as an ASGI application, such
        as a Response of Starlette. It may be async. If it returns None or fails, the usual response is sent.
    """

    def __init__(self, app: App, nodes: str | Iterable[str] | AsyncClient = "127.0.0.1:7400", *,
                 attributes: Mapping[str, _sources.Specs] | None = None, identify: Identify | None = None,
                 limits: Sequence[str] | None = None, cost: Cost = 1, trusted_proxies: Iterable[str] | None = None,
                 max_delay: float = 5.0, x_ratelimit_headers: bool = False, report: bool = False,
                 on_refusal: OnRefusal | None = None, **options: Unpack[Options]) -> None:
        if isinstance(nodes, Client):
            raise TypeError("the middleware takes an AsyncClient: a Client would block the event loop")
        if isinstance(nodes, AsyncClient) and options:
            raise TypeError(f"give {min(options)!r} to the client, not to the middleware that shares it")
        self.app = app
        self._on_refusal = _hook.checked_hook(on_refusal)
        self.client = nodes if isinstance(nodes, AsyncClient) else AsyncClient(nodes, **options)
        # A FastAPI that is wrapped from outside puts its root path into the scope only after this middleware has run.
        own_root = root if isinstance(root := getattr(app, "root_path", ""), str) else ""
        self._gate = Gate(self.client._core, attributes=attributes, trusted_proxies=trusted_proxies, limits=limits,
                          cost=cost, max_delay=max_delay, x_ratelimit_headers=x_ratelimit_headers, report=report,
                          identify=identify, own_root=own_root)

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
        async def checked(scope: Scope, receive: Receive, send: Send) -> None:
            if refusal := await response.check(scope, route):
                await _refuse(scope, receive, send, refusal)
            else:
                await self.app(scope, receive, send)

        if (route := await self._gate.default.awaited(scope)).identify is None:
            await self.app(scope, receive, send)
        else:
            response = _Response(self, scope, receive, send)
            await response.run(checked)
        probe = Probe(self._gate.default, route.identify, WRAP_CURE)
        await probe.run_async("the ASGI application", scope.get("session"), scope)

    def _hook_argument(self, scope: Scope) -> object:
        return scope

    def _attributes(self, scope: Scope, identity: Identity) -> Identity:
        params, _ = self._gate.describe(scope, identity)
        return dict(params["attributes"])


def _release(verdict: Lease | Refusal) -> Steps[None]:
    if isinstance(verdict, Lease):
        yield from verdict._release()


class _Response:
    """Checks a request, and watches its response: adds the headers, frees the slots, reports the outcome."""

    def __init__(self, middleware: RateLimitMiddleware, scope: Scope, receive: Receive, send: Send) -> None:
        self._middleware, self._client, self._gate = middleware, middleware.client, middleware._gate
        self._scope, self._receive, self._send = scope, receive, send
        self._is_outermost = self._gate.record_key not in scope
        self._record = self._gate.record_in(scope)
        self._slots: list[AsyncSlots] = []
        self._status: int | None = None
        self._bytes, self._bytes_expected = 0, float("inf")
        self._is_disconnected = False
        self._receivers = 0
        self._unread: list[Message] = []

    async def check(self, scope: Scope, route: Route) -> Refusal | None:
        if route.identify is None:
            return None
        steps = self._gate.admit(scope, route.identify, route.cost, self._record, route.limits)
        verdict = await self._client._run(steps, on_cancel=_release)
        if self._record.decision is not None:
            scope["headroom"] = self._record.decision
        if isinstance(verdict, Refusal):
            return await self._ask_hook(verdict, scope)
        if (slots := AsyncSlots(self._client, verdict)).are_held:
            self._slots.append(slots)
            slots.keep()
        if delay := self._gate.delay_of(verdict):
            await asyncio.sleep(delay)
        return None

    async def _ask_hook(self, usual: Refusal, scope: Scope) -> Refusal:
        if usual.decision is None or (hook := self._middleware._on_refusal) is None:
            return usual
        try:
            response = hook(usual.decision, self._middleware._hook_argument(scope))
            return self._record.replace_refusal(usual, await _hook.read_asgi(response, scope, self._middleware.app))
        except Exception as error:
            self._gate.warn_of_hook(error)
            return usual

    async def run(self, app: App) -> None:
        try:
            await app(self._scope, self._watch_receive, self._watch_send)
        except Exception as error:
            await self._end("timeout" if isinstance(error, TimeoutError) else 500, await self._may_refund())
            raise
        else:
            await self._end(self._status or 500, self._status is None and await self._may_refund())
        finally:
            if self._is_outermost:
                self._gate.drop_record(self._scope)
            await self._release()

    async def _watch_receive(self) -> Message:
        return self._unread.pop(0) if self._unread else await self._receive_new()

    async def _receive_new(self) -> Message:
        self._receivers += 1
        try:
            message = await self._receive()
        finally:
            self._receivers -= 1
        self._is_disconnected |= message["type"] in ("http.disconnect", "websocket.disconnect")
        return message

    async def _may_refund(self) -> bool:
        """Not after a hang-up, of which a server tells only those who receive. Ask before the response is complete."""
        if not (self._is_outermost and self._record.is_refundable):
            return False
        if not (self._is_disconnected or self._receivers or self._unread):
            with contextlib.suppress(TimeoutError):
                async with _timeout_in_turns(RECEIVE_TURNS):
                    self._unread.append(message := await self._receive_new())
                    if message["type"] == "http.request" and not message.get("more_body"):  # A body may come first.
                        self._unread.append(await self._receive_new())
        return not self._is_disconnected

    async def _watch_send(self, message: Message) -> None:
        is_last = self._note(message)
        may_refund = (is_last or message["type"] == "websocket.accept") and await self._may_refund()
        if self._is_outermost and message["type"] in STARTS:
            message = {**message, "headers": [*message.get("headers", ()), *_encoded(self._record.headers())]}
        try:
            if is_last and self._slots:
                if self._bytes > LARGE_BYTES and message["type"] == "http.response.body":
                    message = await self._send_all_but_the_end(message)
                await self._release()  # First, or the client's next request could find its own slot still taken.
            await self._send(message)
        except OSError:
            self._is_disconnected = True
            raise
        if is_last and self._status:
            await self._end(self._status, may_refund)
        elif may_refund:
            await self._client._run(self._gate.refund(self._record, 101))

    async def _send_all_but_the_end(self, message: Message) -> Message:
        """A server may buffer a body of any size, and wait for its reader only at the next message."""
        body = message.get("body", b"")
        for part in body[:-1], b"":
            await self._send({**message, "body": part, "more_body": True})
        return {**message, "body": body[-1:]}

    def _note(self, message: Message) -> bool:
        """True if the client has the whole response after this message."""
        match message["type"]:
            case "http.response.start" | "websocket.http.response.start":
                self._status = message["status"]
                message["headers"] = headers = list(message.get("headers", ()))  # It may be an iterator.
                length = next((value for name, value in headers if name.lower() == b"content-length"), None)
                self._bytes_expected = body_bytes(self._scope.get("method", "GET"), message["status"], length)
                return self._bytes_expected == 0
            case "http.response.body" | "websocket.http.response.body":
                self._bytes += len(message.get("body", b""))
                return self._bytes >= self._bytes_expected or not message.get("more_body", False)
            case "websocket.accept":
                self._status = 101
            case "websocket.close":
                self._status = self._status or 403
                return True
        return False

    async def _end(self, status: Status, may_refund: bool) -> None:
        """A client that hangs up is not the application's failure, and must not be able to open a breaker."""
        outcome = self._status if self._is_disconnected else status
        await self._release()
        if outcome and self._record.reporter is self._gate:
            await self._client._run(self._gate.report(self._record, outcome))
        if may_refund:
            await self._client._run(self._gate.refund(self._record, status))

    async def _release(self) -> None:
        while self._slots:
            await self._slots.pop().release()


@contextlib.asynccontextmanager
async def _timeout_in_turns(turns: int) -> AsyncIterator[None]:
    """Counts turns of the event loop, since on a busy one any short time may pass within a single turn."""
    handle: asyncio.Handle

    def count(left: int) -> None:
        nonlocal handle
        if left > 0:
            handle = loop.call_soon(count, left - 1)
        else:
            timeout.reschedule(loop.time())

    loop = asyncio.get_running_loop()
    async with asyncio.timeout(None) as timeout:
        handle = loop.call_soon(count, turns)
        try:
            yield
        finally:
            handle.cancel()


def _encoded(headers: Iterable[tuple[str, str]]) -> list[tuple[bytes, bytes]]:
    return [(name.lower().encode(), value.encode()) for name, value in headers]


async def _refuse(scope: Scope, receive: Receive, send: Send, refusal: Refusal) -> None:
    if scope["type"] == "websocket":
        await receive()  # websocket.connect
        if "websocket.http.response" not in (scope.get("extensions") or {}):
            await send({"type": "websocket.close"})  # The server answers 403.
            return
    kind = "websocket.http.response" if scope["type"] == "websocket" else "http.response"
    await send({"type": f"{kind}.start", "status": refusal.status,
                "headers": _encoded([("Content-Length", str(len(refusal.body))), *refusal.headers])})
    await send({"type": f"{kind}.body", "body": refusal.body})
