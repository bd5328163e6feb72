"""What the Flask extension and the Django middleware share: declarations on views, and the one check that knows them.

A request is checked in its view's innermost decorator, or just before the view if that has none. One that is answered
before it gets there is checked then, and a refusal takes the place of that answer."""

import contextlib
from collections.abc import Callable, Sequence
from typing import Any

from ._gate import Refusal, Request
from ._layout import Probe, name_of, warn_once
from ._route import Route, distinct, joined
from .wsgi import _Checks

CURE = "Put the decorator limit() on its handler, below authentication"


def declare[T](mark: str, route: Route, target: T, wrap: Callable[[Any], Any] | None) -> T:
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
        self._reached: list[Route] = []
        self._is_checked = False
        self._probes: list[Probe] = []
        self.due: Route | None = None
        """The decorator that will make the check."""
        self.fallback: Sequence[Route] = ()
        """The declarations that apply even if the request is answered before that."""
        self.is_preflight = False
        """The framework answers this OPTIONS request without a handler, so no declaration applies."""

    def dispatch(self, groups: list[Route], decorators: list[Route], call: Callable[[Any], Any]) -> Refusal | None:
        self._routes, self._reached = groups + decorators, groups.copy()
        self.due = decorators[-1] if decorators else None
        return None if decorators else self._check(self._routes, call)

    def reach(self, route: Route, function: object, call: Callable[[Any], Any]) -> Refusal | None:
        """A decorator that `dispatch` was not told of makes a further check, as a second instance does."""
        if route.is_exempt:
            if self._is_checked:
                _warn_of_hidden(function)
            return None
        refusal = None
        if route is self.due:
            refusal = self._check(self._routes, call)
            self.due = route if refusal else None
        elif route not in self._routes and route not in self._reached:
            _warn_of_hidden(function)
            self.is_preflight = False  # It may be a handler, if something has changed the method.
            refusal = self._check([*self._reached, route], call)
        if not refusal:
            self._reached.append(route)
        return refusal

    def check_unless_checked(self, call: Callable[[Any], Any]) -> Refusal | None:
        """For a request that may have no user, such as one that authentication has refused."""
        if self._is_checked or (self._routes and self._routes[-1].is_exempt):
            return None
        declarations = [self._default] if self.is_preflight else [self._default, *self.fallback]
        routes = []
        for route in declarations:
            evaluated = Route(1 if callable(route.cost) else route.cost, route.limits, {})
            with contextlib.suppress(Exception):  # Its functions may need the user.
                evaluated = route.evaluated(call)
            routes.append(evaluated)
        self._is_checked = True
        return self._checks.check(self._describe(), joined(routes))

    def probe(self, view: str, session: object, call: Callable[[Any], Any]) -> None:
        """After the view, warns if authentication has come after the latest check."""
        for probe in self._probes:
            probe.run(view, session, call)

    def _check(self, routes: list[Route], call: Callable[[Any], Any]) -> Refusal | None:
        if self.is_preflight:
            return self.check_unless_checked(call)
        if routes and routes[-1].is_exempt:
            return None
        evaluated = {route: route.evaluated(call) for route in (self._default, *routes)}
        self._probes = [Probe(route, result.identify, CURE) for route, result in evaluated.items()]
        self._is_checked = True
        return self._checks.check(self._describe(), joined(list(evaluated.values())))


def _warn_of_hidden(function: object) -> None:
    warn_once(f"the declaration on {name_of(function)} cannot be seen from the route, so its requests are also checked "
              "without it. Put it on the view or its handler, and use functools.wraps in the decorators above it")
