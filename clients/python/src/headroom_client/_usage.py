"""The answer to `usage`. Times are in seconds."""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self


@dataclass(frozen=True, slots=True)
class Usage:
    """What a key has used of one limit."""

    name: str
    used: int | None
    """May exceed `limit`. None for a strict global cap, whose total no region knows."""
    limit: int
    reset_after: float | None
    """`math.inf` for a quota per lifetime."""
    previous: int | None = None
    """`used` of the last period. None without `keep_previous`."""
    estimate: bool = False
    """The figures may differ from what was spent, as while a region is cut off."""
    accuracy: str = "exact"
    """How far `used` may be off: "exact", "brief", "pending" or "loss". Treat any other as a loss."""
    previous_accuracy: str = "exact"
    """The same for `previous`."""

    @classmethod
    def from_wire(cls, row: Mapping[str, Any]) -> Self:
        reset_ms = math.inf if row["reset_after_ms"] == -1 else row["reset_after_ms"]
        unnamed = "loss" if row.get("estimate") else "exact"  # a node of an earlier release names no class
        return cls(row["name"], row["used"], row["limit"], None if reset_ms is None else reset_ms / 1000,
                   row.get("previous"), row.get("estimate", False),
                   row.get("accuracy", unnamed), row.get("previous_accuracy", unnamed))
