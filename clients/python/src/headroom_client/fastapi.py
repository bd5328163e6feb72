"""Rate limiting for FastAPI, with one check for each request.

    limiter = Limiter(nodes=["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"])
    app.add_middleware(limiter.middleware)

    @app.post("/export", dependencies=[Depends(limiter.limit(cost=10, identify=customer))])
    async def export(): ...
"""

import contextlib
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Annotated, Any, TypeAlias

import fastapi.routing
from fastapi import Depends, HTTPException
from starlette.requests import HTTPConnection
from starlette.routing import Match

from ._gate import Refusal
from ._route import EXEMPT, Identity, Route, declaration, distinct, joined
from .asgi import STARTS, App, Message, RateLimitMiddleware, Receive, Scope, Send, _refuse, _Response

__all__ = ["Limiter"]

Dependency: TypeAlias = Callable[..., Awaitable[None]]


class Limiter:
    """Checks a request in its route's last `limit`, or in the middleware if it has none. One that is answered before it
    gets there, as by authentication, is checked then, and a refusal takes the place of that answer.

    The options are those of `headroom.asgi.RateLimitMiddleware`, but `identify` and `cost` get an `HTTPConnection`."""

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

    async def _serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        response = _Response(self, scope, receive, send)
        routes = self._declarations(_dependant(getattr(scope.get("app"), "routes", ()), scope))
        visit = scope[self._mark] = _Visit(response, self._gate.default, distinct(list(routes)))
        await response.run(lambda *call: visit.run(self.app, *call))

    def _declarations(self, dependant: Any) -> Iterator[Route]:
        """In the order in which they are called."""
        for one in getattr(dependant, "dependencies", ()):
            yield from self._declarations(one)
            if route := getattr(one.call, self._mark, None):
                yield route


def _dependant(routes: Any, scope: Scope) -> Any:
    """That of the route that will get the request. Older versions of FastAPI copy the routes of included routers."""
    for route in getattr(fastapi.routing, "iter_route_contexts", iter)(routes):
        match, child = route.matches(scope)
        if match == Match.FULL:
            return getattr(route, "dependant", None) or _dependant(getattr(route, "routes", ()), {**scope, **child})
    return None


class _Visit:
    def __init__(self, response: _Response, default: Route, routes: list[Route]) -> None:
        self._response, self._default, self._routes = response, default, routes
        self._reached: list[Route] = []
        self._is_due = not (routes and routes[-1].is_exempt)
        self._refusal: Refusal | None = None

    async def run(self, app: App, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_unless_refused(message: Message) -> None:
            is_start = message["type"] in STARTS or message["type"] == "websocket.close"
            if is_start and self._is_due:
                await self._check_late(scope)
            if not self._refusal:
                await send(message)
            elif is_start:
                await _refuse(scope, receive, send, self._refusal)

        if not self._routes and (refusal := await self._check(scope)):
            await _refuse(scope, receive, send, refusal)
            return
        try:
            await app(scope, receive, send_unless_refused)
        except Exception:
            if self._is_due:
                await self._check_late(scope)
            raise

    async def reach(self, scope: Scope, route: Route, cost: object, identity: object) -> None:
        """A declaration that the middleware has not found makes a further check, as a second instance does."""
        self._reached.append(route.with_values(cost, identity))
        if route.is_exempt or route in self._routes[:-1]:
            return
        if refusal := await self._check(scope, self._reached):
            raise HTTPException(refusal.status)

    async def _check_late(self, scope: Scope) -> None:
        self._is_due, route = False, Route(1, self._default.limits, {})
        with contextlib.suppress(Exception):  # Its functions may need the user that authentication has refused.
            route = await self._default.awaited(HTTPConnection(scope))
        self._refusal = await self._response.check(scope, route)

    async def _check(self, scope: Scope, routes: Sequence[Route] = ()) -> Refusal | None:
        self._is_due = False
        default = await self._default.awaited(HTTPConnection(scope))
        self._refusal = await self._response.check(scope, joined([default, *routes]))
        return self._refusal
