"""When to renew the slots of a decision, and what to make of the answers. No I/O."""

from typing import Any

from ._decision import Decision
from ._errors import Error
from ._failover import Failover, Steps

INTERVAL_MIN = 0.01
FIRST_TTL_MAX = 3.0


class Lease:
    """An admitted request, with the concurrency slots that it holds, if any."""

    def __init__(self, core: Failover, decision: Decision) -> None:
        self.decision = decision
        self._core = core
        self._is_lost = False
        # A limit resets when its last lease expires. That is this one, unless the ttl was lowered just now, so the
        # first renewal comes early and learns the ttl.
        resets = {limit.lease: limit.reset_after for limit in decision.limits if limit.lease}
        self._expiries = {lease: core.clock() + reset for lease, reset in resets.items()}
        self._ttls = {lease: min(reset, FIRST_TTL_MAX) for lease, reset in resets.items()}

    @property
    def lost(self) -> bool:
        """Slots have expired or were taken away, so that others may have them now."""
        return self._is_lost or any(self._core.clock() >= expiry for expiry in self._expiries.copy().values())

    def _interval(self) -> float | None:
        """The seconds until the next renewal. None if there is nothing to renew."""
        return max(min(self._ttls.values()) / 3, INTERVAL_MIN) if self._ttls else None

    def _renew(self) -> Steps[None]:
        asked_at = self._core.clock()
        for lease, outcome in (yield from self._call_each("renew")):
            if outcome["renewed"]:
                self._ttls[lease] = outcome["ttl_ms"] / 1000
                self._expiries[lease] = asked_at + self._ttls[lease]
            else:
                self._is_lost = True
                del self._ttls[lease]

    def _release(self) -> Steps[None]:
        self._is_lost = self.lost
        self._expiries.clear()
        yield from self._call_each("release")
        self._ttls.clear()

    def _call_each(self, method: str) -> Steps[list[tuple[str, Any]]]:
        """The calls that succeeded. A failure must not break the work that holds the lease, which expires by itself."""
        if not (leases := list(self._ttls)):
            return []
        outcomes = yield from self._core.pipeline((method, {"lease": lease}) for lease in leases)
        for outcome in outcomes:
            if isinstance(outcome, Error):
                self._core.warn(f"cannot {method} a lease: {outcome}")
        return [(lease, outcome) for lease, outcome in zip(leases, outcomes) if not isinstance(outcome, Error)]
