"""What the application declares of its requests: for all of them, and for those of a route. No I/O."""

import inspect
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any

from ._admission import whole
from ._errors import InvalidArgument

type Identity = Mapping[str, object]
"""What `identify` returns. A value is text, a number, or an object with a `__str__` of its own."""

LIMITS_MAX = 32
NOBODY: Identity = MappingProxyType({})


@dataclass(eq=False, slots=True)
class Route:
    """`cost` and `identify` are functions or their values. An `identify` of None leaves the request unchecked."""

    cost: Any
    limits: Sequence[str] | None
    identify: Any
    is_exempt: bool = False

    def evaluated(self, call: Callable[[Any], Any]) -> Route:
        identity = call(self.identify) if callable(self.identify) else self.identify
        cost = call(self.cost) if callable(self.cost) and identity is not None else self.cost
        return self.with_values(cost, identity)

    async def awaited(self, argument: object) -> Route:
        """As `evaluated`, for functions of one argument, of which `identify` may be async."""
        identity = self.identify(argument) if callable(self.identify) else self.identify
        if inspect.isawaitable(identity):
            identity = await identity
        return Route(self.cost, self.limits, identity).evaluated(lambda function: function(argument))

    def with_values(self, cost: object, identity: object) -> Route:
        if identity is None:
            return Route(None, None, None)
        if not isinstance(identity, Mapping):
            raise TypeError(f"identify must return a mapping such as {{'user': 'ann'}} or None, "
                            f"not a {type(identity).__name__}")
        return Route(_whole_cost(cost) if callable(self.cost) else cost, self.limits, identity)


EXEMPT = Route(None, None, NOBODY, is_exempt=True)


def declaration(cost: object, limits: Sequence[str] | None, identify: object) -> Route:
    names = None if limits is None else [limits] if isinstance(limits, str) else list(limits)
    if names is not None and not (0 < len(names) <= LIMITS_MAX and all(map(_is_name, names))):
        raise ValueError(f"limits is a list of 1 to {LIMITS_MAX} names, not {limits!r}")
    return Route(cost if cost is None or callable(cost) else _whole_cost(cost), names,
                 NOBODY if identify is None else identify)


def distinct(routes: Sequence[Route]) -> list[Route]:
    """Each declaration in its first place. An exemption counts only as the innermost."""
    return [*dict.fromkeys(route for route in routes if not route.is_exempt),
            *(route for route in routes[-1:] if route.is_exempt)]


def joined(routes: Sequence[Route]) -> Route:
    """Of evaluated ones, the outermost first. Limits and attributes add up, and the innermost cost counts."""
    if any(route.identify is None for route in routes):
        return Route(None, None, None)
    return Route(next((route.cost for route in reversed(routes) if route.cost is not None), None),
                 list(dict.fromkeys(name for route in routes for name in route.limits or ())) or None,
                 {name: value for route in routes for name, value in route.identify.items()})


def _is_name(name: object) -> bool:
    return isinstance(name, str) and bool(re.fullmatch(r"[A-Za-z0-9_.-]{1,64}", name))


def _whole_cost(cost: object) -> int:
    try:
        return whole("cost", cost)
    except InvalidArgument as error:  # The application's mistake, which must not look like its caller's.
        raise ValueError(error.message) from None
