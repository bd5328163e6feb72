"""The answer to a check. Times are in seconds, as everywhere in Python."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Literal, Self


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
    window: float | None = None
    """The time that `limit` is for. None for slots."""
    lease: str | None = None
    """Set if slots were taken."""
    region_remaining: int | None = None
    """For a strict cap, whose `remaining` is an estimate over all regions."""
    share: bool = False
    """A global limit denies because this region's share is spent."""

    @classmethod
    def from_wire(cls, row: Mapping[str, Any]) -> Self:
        return cls(
            name=row["name"],
            allowed=row["allowed"],
            mode=row["mode"],
            limit=row["limit"],
            remaining=row["remaining"],
            retry_after=_wait(row["retry_after_ms"]),
            reset_after=row["reset_after_ms"] / 1000,
            window=row["window_ms"] / 1000 if row.get("window_ms") else None,
            lease=row.get("lease"),
            region_remaining=row.get("region_remaining"),
            share=row.get("share", False),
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
    reason: Literal["rule", "challenge", "block"] | None = None
    warning: bool = False
    limits: tuple[Limit, ...] = ()
    node: str | None = None
    region: str | None = None
    degraded: bool = False
    """The owner of a counter could not be asked."""
    failure: str | None = None
    """Why no node decided. If this is set, `allowed` comes from the client's `fail` option."""

    def __bool__(self) -> bool:
        return self.allowed

    @classmethod
    def from_wire(cls, result: Mapping[str, Any]) -> Self:
        return cls(
            allowed=result["allowed"],
            retry_after=_wait(result["retry_after_ms"]),
            delay=result["delay_ms"] / 1000,
            decided_by=result.get("decided_by"),
            reason=result.get("reason"),
            warning=result.get("warning", False),
            limits=tuple(map(Limit.from_wire, result.get("limits", ()))),
            node=result["node"],
            region=result["region"],
            degraded=result.get("degraded", False),
        )
