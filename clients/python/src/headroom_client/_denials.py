"""Denials that a client repeats without asking, by the rules of docs/internals/clients.md. No I/O."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from ._decision import Decision
from ._wire import encode

DENIALS_MAX = 1024
REQUEST_BYTES_MAX = 2048


@dataclass(frozen=True, slots=True)
class _Denial:
    decision: Decision
    heard_at: float
    expires_at: float


class Denials:
    """Threads share it without a lock. To forget all, the client replaces it: a denial that was under way during a
    refund then ends up in the old one."""

    def __init__(self) -> None:
        self._denials: dict[bytes, _Denial] = {}
        self._expires_at = -math.inf  # Of the last one. Afterwards no request is encoded for a look-up.

    def find(self, method: str, params: Mapping[str, Any], now: float) -> Decision | None:
        denial = self._denials.get(encode(0, method, params)) if now < self._expires_at else None
        if not denial or now >= denial.expires_at:
            return None
        age_ms = math.floor((now - denial.heard_at) * 1000)

        def left(wait: float) -> float:
            return wait if wait == float("inf") else max(0, round(wait * 1000) - age_ms) / 1000

        decision = denial.decision
        limits = tuple(replace(limit, retry_after=limit.retry_after and left(limit.retry_after),
                               reset_after=left(limit.reset_after)) for limit in decision.limits)
        return replace(decision, retry_after=decision.retry_after and left(decision.retry_after), limits=limits,
                       remembered=True)

    def add(self, method: str, params: Mapping[str, Any], decision: Decision, *, now: float, expires_at: float) -> None:
        if now >= expires_at or len(request := encode(0, method, params)) > REQUEST_BYTES_MAX:
            return
        if len(self._denials) >= DENIALS_MAX:
            self._denials.clear()  # A flood is back in it with its next request.
        self._denials[request] = _Denial(decision, now, expires_at)
        self._expires_at = max(self._expires_at, expires_at)
