"""What the Flask extension and the Django middleware share: declarations on views, and the one check that knows them.

A request is checked in its view's innermost decorator, or just before the view if that has none. One that is answered
before it gets there is checked then, and a refusal takes the place of that answer."""

import contextlib
from collections.abc import Callable
from typing import Any, TypeVar

from ._gate import Refusal, Request
from ._route import Route, distinct, joined
from .wsgi import _Checks

T = TypeVar("T")


def declare(mark: str, route: Route, target: T, wrap: Callable[[Any], Any] | None) -> T:
    """Notes the route in the attribute `mark`: of a function's wrapper, or without `wrap` of the target itself."""
    routes = getattr(target, mark, ())
    marked: T = wrap(target) if wrap else target
    setattr(marked, mark, (route, *routes) if wrap else (*routes, route))
    return marked


def declared(mark: str, *targets: object) -> list[Route]:
    return distinct([route for target in targets for route in getattr(target, mark, ())])


def handler_of(view_class: object, method: str) -> Any:
    name = method.lower()
    return getattr(view_class, "get" if name == "head" and not hasattr(view_class, name) else name, None)


class Visit:
    """One request on its way to a view. `call` calls an `identify` or a `cost` as the framework's users expect."""

    def __init__(self, checks: _Checks, describe: Callable[[], Request]) -> None:
        self._checks, self._default, self._describe = checks, checks.gate.default, describe
        self._routes: list[Route] = []
        self._is_checked = False

    def dispatch(self, groups: list[Route], decorators: list[Route], call: Callable[[Any], Any]) -> Refusal | None:
        self._routes = groups + decorators
        return None if decorators else self._check(self._routes, call)

    def reach(self, route: Route, call: Callable[[Any], Any]) -> Refusal | None:
        """A decorator that `dispatch` was not told of makes a further check, as a second instance does."""
        if route.is_exempt:
            return None
        if route not in self._routes:
            self._routes.append(route)
        elif self._is_checked or route is not self._routes[-1]:
            return None
        return self._check(self._routes, call)

    def finish(self, call: Callable[[Any], Any]) -> Refusal | None:
        if self._is_checked or (self._routes and self._routes[-1].is_exempt):
            return None
        route = Route(1, self._default.limits, {})
        with contextlib.suppress(Exception):  # Its functions may need the user that authentication has refused.
            route = self._default.evaluated(call)
        self._is_checked = True
        return self._checks.check(self._describe(), route)

    def _check(self, routes: list[Route], call: Callable[[Any], Any]) -> Refusal | None:
        if routes and routes[-1].is_exempt:
            return None
        route = joined([one.evaluated(call) for one in (self._default, *routes)])
        self._is_checked = True
        return self._checks.check(self._describe(), route)
