"""Rate limiting for FastAPI, with one check for each request.

    limiter = Limiter(nodes=["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"])
    app.add_middleware(limiter.middleware)

    @app.post("/export", dependencies=[Depends(limiter.limit(cost=10, identify=customer))])
    async def export(): ...
"""

import contextlib
import functools
import inspect
import json
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Annotated, Any

import fastapi.routing
from fastapi import Depends, HTTPException
from starlette.concurrency import run_in_threadpool
from starlette.requests import HTTPConnection, Request
from starlette.routing import Match

from ._failover import log
from ._gate import Refusal
from ._layout import Probe, warn_once
from ._route import EXEMPT, Identity, Route, declaration, distinct, joined
from .asgi import STARTS, App, Message, RateLimitMiddleware, Receive, Scope, Send, _refuse, _Response

__all__ = ["Limiter"]

HANDLER_FAILED = "the handler for status %d has failed"
type Dependency = Callable[..., Awaitable[None]]


class Limiter:
    """Checks a request in its route's last `limit`, or in the middleware if it has none. One that is answered before it
    gets there, as by authentication, is checked then, and a refusal takes the place of that answer. If the application
    has an exception handler for a refusal's status, that makes the response.

    The options are those of `headroom.asgi.RateLimitMiddleware`, but `identify`, `cost` and `on_refusal` get an
    `HTTPConnection`. A response of `on_refusal` takes the place of an exception handler's."""

    def __init__(self, **options: Any) -> None:
        self._options, self._mark = options, f"_headroom_{id(self)}"
        self.exempt = self._dependency(EXEMPT)
        """A dependency that leaves the requests of a route or router unchecked."""

    def middleware(self, app: App) -> App:
        """For `app.add_middleware`."""
        return _Middleware(app, self._mark, self._options)

    def limit(self, *, cost: int | Callable[..., Any] | None = None, limits: Sequence[str] | None = None,
              identify: Identity | Callable[..., Any] | None = None) -> Dependency:
        """A dependency that declares the cost, limits and further attributes of a route, a router or the application.
        A function for `cost` or `identify` is a dependency too, so it can depend on authentication."""
        return self._dependency(declaration(cost, limits, identify))

    def _dependency(self, route: Route) -> Dependency:
        async def reach(connection: HTTPConnection, cost: Annotated[Any, _depends(route.cost)],
                        identity: Annotated[Any, _depends(route.identify)]) -> None:
            if self._mark not in connection.scope:
                raise RuntimeError("the application lacks app.add_middleware(limiter.middleware)")
            await connection.scope[self._mark].reach(connection.scope, route, cost, identity)

        setattr(reach, self._mark, route)
        return reach


def _depends(value: object) -> Any:
    async def constant() -> object:
        return value

    return Depends(value if callable(value) else constant)


class _Middleware(RateLimitMiddleware):
    def __init__(self, app: App, mark: str, options: dict[str, Any]) -> None:
        super().__init__(app, **options)
        self._mark = mark

    def _hook_argument(self, scope: Scope) -> object:
        return HTTPConnection(scope)

    async def _serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        response = _Response(self, scope, receive, send)
        route = _route(getattr(scope.get("app"), "routes", ()), scope)
        declared = distinct(list(self._declarations(getattr(route, "dependant", None))))
        visit = scope[self._mark] = _Visit(response, self._gate.default, declared, scope.get("app", self.app))
        visit.is_preflight = route is None and scope.get("method") == "OPTIONS" and hasattr(scope.get("app"), "routes")
        await response.run(lambda *call: visit.run(self.app, *call))

    def _declarations(self, dependant: Any) -> Iterator[Route]:
        """In the order in which they are called."""
        for one in getattr(dependant, "dependencies", ()):
            yield from self._declarations(one)
            if route := getattr(one.call, self._mark, None):
                yield route


def _route(routes: Any, scope: Scope) -> Any:
    """The route that will get the request, or a mount whose routes are hidden. Older versions of FastAPI copy the
    routes of included routers."""
    for route in getattr(fastapi.routing, "iter_route_contexts", iter)(routes):
        match, child = route.matches(scope)
        if match == Match.FULL:
            return _route(inner, {**scope, **child}) if (inner := getattr(route, "routes", ())) else route
    if scope.get("method") == "HEAD":  # Without a route for HEAD, FastAPI runs the function of its route for GET.
        route = _route(routes, {**scope, "method": "GET"})
        return route if hasattr(route, "dependant") else None
    return None


class _Visit:
    def __init__(self, response: _Response, default: Route, routes: list[Route], application: object) -> None:
        self._response, self._default, self._routes, self._application = response, default, routes, application
        self._reached: list[Route] = []
        self._is_due = not (routes and routes[-1].is_exempt)
        self._refusal: Refusal | None = None
        self._probe: Probe | None = None
        self._is_handled = False
        """The refusal was raised in an application that has a handler for it, so its answer is the refusal."""
        self._has_handler_answered = False
        self.is_preflight = False
        """No route takes this OPTIONS request, and it has no user."""

    async def run(self, app: App, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_unless_refused(message: Message) -> None:
            is_start = message["type"] in STARTS or message["type"] == "websocket.close"
            if is_start and self._is_due:
                await self._check_without_user(scope)
            if not self._refusal:
                await send(message)
            elif self._is_handled:
                self._has_handler_answered = True
                await send(self._without_our_headers(message))
            elif is_start:
                await self._answer(self._refusal, scope, receive, send)

        if not self._routes:
            await (self._check_without_user(scope) if self.is_preflight else self._check(scope))
        if self._refusal:
            await self._answer(self._refusal, scope, receive, send)
            return
        try:
            await app(scope, receive, send_unless_refused)
        except Exception:
            if self._refusal and self._is_handled and not self._has_handler_answered:
                log.exception(HANDLER_FAILED, self._refusal.status)
                await _refuse(scope, receive, send, self._refusal)
                return
            if self._is_due:
                await self._check_without_user(scope)
            raise
        if self._probe:
            await self._probe.run_async(_name(scope), scope.get("session"), HTTPConnection(scope))

    async def reach(self, scope: Scope, route: Route, cost: object, identity: object) -> None:
        """A declaration that the middleware has not found makes a further check, as a second instance does."""
        self._reached.append(route.with_values(cost, identity))
        if not self._routes or not (route.is_exempt or route in self._routes):
            warn_once(f"the middleware cannot see a declaration of {_name(scope)}, so its requests are also checked "
                      "without it. Add the middleware with add_middleware, inside any that changes the path, and mount "
                      "applications without wrapping them")
        if route.is_exempt or route in self._routes[:-1]:
            return
        if refusal := await self._check(scope, self._reached):
            self._is_handled = _handler(scope.get("app"), scope, refusal) is not None
            raise self._exception(refusal)

    async def _answer(self, refusal: Refusal, scope: Scope, receive: Receive, send: Send) -> None:
        """Outside a route, nothing would catch an exception, so the handler is called here."""
        response = None
        if handler := _handler(self._application, scope, refusal):
            call = functools.partial(handler, Request(scope, receive), self._exception(refusal))
            try:
                response = call() if inspect.iscoroutinefunction(handler) else await run_in_threadpool(call)
                response = await response if inspect.isawaitable(response) else response
            except Exception:  # It may be written for the exceptions of another library.
                response = None
                log.exception(HANDLER_FAILED, refusal.status)
        if response is None:
            await _refuse(scope, receive, send, refusal)
        else:
            await response(scope, receive, lambda message: send(self._without_our_headers(message)))

    def _exception(self, refusal: Refusal) -> HTTPException:
        if refusal.is_from_hook:  # The exception only ends the request. The answer that it causes is replaced.
            return HTTPException(refusal.status, "refused")
        is_problem = ("Content-Type", "application/problem+json") in refusal.headers
        detail = json.loads(refusal.body)["detail"] if is_problem else None
        return HTTPException(refusal.status, detail, dict(self._response._record.headers()))

    def _without_our_headers(self, message: Message) -> Message:
        """They are added further out, whether or not the handler has copied them from the exception."""
        if "headers" not in message:
            return message
        ours = {name.lower().encode() for name, _ in self._response._record.headers()}
        return {**message, "headers": [(name, value) for name, value in message["headers"] if name.lower() not in ours]}

    async def _check_without_user(self, scope: Scope) -> None:
        self._is_due, route = False, Route(1, self._default.limits, {})
        with contextlib.suppress(Exception):  # Its functions may need the user that authentication has refused.
            route = await self._default.awaited(HTTPConnection(scope))
        self._refusal = await self._response.check(scope, route)

    async def _check(self, scope: Scope, routes: Sequence[Route] = ()) -> Refusal | None:
        self._is_due = False
        default = await self._default.awaited(HTTPConnection(scope))
        self._probe = Probe(self._default, default.identify, "Add Depends(limiter.limit()) after authentication")
        self._refusal = await self._response.check(scope, joined([default, *routes]))
        return self._refusal


def _name(scope: Scope) -> str:
    return f"the route {getattr(scope.get('route'), 'path', 'of a mounted application')}"


def _handler(application: object, scope: Scope, refusal: Refusal) -> Any:
    if refusal.is_from_hook or scope["type"] != "http":
        return None
    return getattr(application, "exception_handlers", {}).get(refusal.status)
