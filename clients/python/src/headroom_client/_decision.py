"""The answer to a check. Times are in seconds, as everywhere in Python."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, Self

FULL_RETRY_AFTER = 5.0  # As in node/door/common/common.h.


def _unpickle(self: Any, values: list[object]) -> None:
    """The pickles of an earlier version lack the last fields, which get their defaults."""
    self.__init__(*values)


def _wait(ms: int) -> float | None:
    return None if ms < 0 else ms / 1000


@dataclass(frozen=True, slots=True)
class Limit:
    """What one limit says about a request."""

    name: str
    allowed: bool
    mode: Literal["enforce", "shadow"]
    limit: int
    remaining: int
    retry_after: float | None
    reset_after: float
    """`math.inf` for a quota per lifetime."""
    window: float | None = None
    """The time that `limit` is for. None for slots, for a quota per lifetime, or with `window_unknown`."""
    lease: str | None = None
    """Set if slots were taken."""
    region_remaining: int | None = None
    """For a strict cap, whose `remaining` is an estimate over all regions."""
    share: bool = False
    """A global limit denies because this region's share is spent."""
    refills: bool = field(default=False, compare=False)
    """Its units return one by one over `window`."""
    hidden: bool = False
    """Response headers leave it out."""
    window_unknown: bool = field(default=False, compare=False)
    """The node has told no windows, as for a throttle, so the lack of one does not stand for slots."""
    more_after: float | None = field(default=None, compare=False)
    """For a sliding limit that admits, the time until `remaining` grows."""

    __setstate__ = _unpickle

    @classmethod
    def from_wire(cls, row: Mapping[str, Any], *, windows: bool = True) -> Self:
        return cls(
            name=row["name"],
            allowed=row["allowed"],
            mode=row["mode"],
            limit=row["limit"],
            remaining=row["remaining"],
            retry_after=_wait(row["retry_after_ms"]),
            reset_after=row["reset_after_ms"] / 1000 if row["reset_after_ms"] >= 0 else math.inf,
            window=row["window_ms"] / 1000 if row.get("window_ms") and row["reset_after_ms"] >= 0 else None,
            lease=row.get("lease"),
            region_remaining=row.get("region_remaining"),
            share=row.get("share", False),
            refills=row.get("refills", False),
            hidden=row.get("hidden", False),
            window_unknown=not windows and "lease" not in row,
            more_after=_wait(row.get("more_after_ms", -1)),
        )


@dataclass(frozen=True, slots=True)
class Decision:
    """True in a condition if the request is admitted."""

    allowed: bool
    retry_after: float | None = 0.0
    """How long to wait after a denial. None if waiting does not help."""
    delay: float = 0.0
    """How long an admitted request must wait before it goes on."""
    decided_by: str | None = None
    reason: Literal["rule", "challenge", "block", "full"] | None = None
    """It is "full" if the node has no room for the request, as after a flood of new keys."""
    warning: bool = False
    limits: tuple[Limit, ...] = ()
    node: str | None = None
    region: str | None = None
    degraded: bool = False
    """The owner of a counter could not be asked."""
    failure: str | None = None
    """Why no node decided. If this is set, `allowed` comes from the client's `fail` option."""
    remembered: bool = field(default=False, compare=False)
    """The client has repeated a recent denial of the same request, without asking a node."""
    warning_percent: int = 0
    """With `warning`, the highest level of warn_at that is reached."""
    refundable: bool = field(default=False, compare=False)
    """A limit has `refund_on`, so a `report` may give the cost back."""

    __setstate__ = _unpickle

    def __bool__(self) -> bool:
        return self.allowed

    @classmethod
    def full(cls) -> Self:
        """Stands for RESOURCE_EXHAUSTED, which end users can cause and which is therefore no outage."""
        return cls(allowed=False, retry_after=FULL_RETRY_AFTER, reason="full")

    @classmethod
    def without_node(cls, *, allowed: bool, failure: str) -> Self:
        return cls(allowed, retry_after=0.0 if allowed else 1.0, degraded=True, failure=failure)

    @classmethod
    def from_wire(cls, result: Mapping[str, Any], *, windows: bool = True) -> Self:
        return cls(
            allowed=result["allowed"],
            retry_after=_wait(result["retry_after_ms"]),
            delay=result["delay_ms"] / 1000,
            decided_by=result.get("decided_by"),
            reason=result.get("reason"),
            warning=result.get("warning", False),
            warning_percent=result.get("warning_percent", 0),
            limits=tuple(Limit.from_wire(row, windows=windows) for row in result.get("limits", ())),
            node=result["node"],
            region=result["region"],
            degraded=result.get("degraded", False),
            refundable=result.get("refundable", False),
        )
