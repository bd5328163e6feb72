"""Warnings of layouts in which a limit may not apply. Each names the cure, and is logged once in a process."""

import collections
import contextlib
import functools
from collections.abc import Callable
from typing import Any, NamedTuple

from ._failover import log
from ._route import Identity, Route

WRAP_CURE = "Let the middleware that authenticates run before RateLimitMiddleware"
FIRST_PROBES, LATER_PROBE_INTERVAL = 20, 100
"""Of a view's requests with an incomplete identity, the first 20 are probed, and then every 100th."""

_incomplete: collections.Counter[str] = collections.Counter()


@functools.cache
def warn_once(message: str) -> None:
    """The message must hold nothing that a caller can vary."""
    log.warning("%s", message)


def name_of(function: object) -> str:
    named = function if hasattr(function, "__qualname__") else type(function)
    return f"{named.__module__}.{getattr(named, '__qualname__', '')}"


class Probe(NamedTuple):
    """Finds authentication that comes after the check: once the view has answered, `identify` knows more than it did.
    That is normal only for a login, which modifies the session."""

    declaration: Route
    at_check: Identity | None
    cure: str

    def run(self, view: str, session: object, call: Callable[[Any], Any]) -> None:
        if self._is_due(view):
            with contextlib.suppress(Exception):
                self._compare(view, session, call(self.declaration.identify))

    async def run_async(self, view: str, session: object, argument: object) -> None:
        if self._is_due(view):
            with contextlib.suppress(Exception):
                afterwards = await Route(None, None, self.declaration.identify).awaited(argument)
                self._compare(view, session, afterwards.identify)

    def _is_due(self, view: str) -> bool:
        is_complete = self.at_check and all(value is not None for value in self.at_check.values())
        if is_complete or not callable(self.declaration.identify):
            return False
        _incomplete[view] += 1
        return _incomplete[view] <= FIRST_PROBES or _incomplete[view] % LATER_PROBE_INTERVAL == 0

    def _compare(self, view: str, session: object, afterwards: Identity | None) -> None:
        # The session is read last, since Flask then adds a Vary header.
        if _names(afterwards) - _names(self.at_check) and not getattr(session, "modified", False):
            warn_once(f"{view} authenticates after its check, so limits by user do not apply to it. {self.cure}")


def _names(identity: Identity | None) -> set[str]:
    return {name for name, value in (identity or {}).items() if value is not None}
