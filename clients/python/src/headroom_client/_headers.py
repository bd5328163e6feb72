"""A decision as HTTP response headers, the same as forward auth sends (draft-ietf-httpapi-ratelimit-headers)."""

import math

from ._decision import Decision, Limit

POLICIES_MAX = 8
FIELD_INTEGER_MAX = 999_999_999_999_999  # RFC 9651, 3.3.1


def response_headers(decision: Decision, *, x_ratelimit: bool = False) -> dict[str, str]:
    """`RateLimit-Policy`, `RateLimit` and `Retry-After`. With `x_ratelimit`, also the three `X-RateLimit-` headers."""
    shown = (limit for limit in decision.limits if limit.mode == "enforce" and not limit.hidden)
    limits = sorted(shown, key=_tightness)[:POLICIES_MAX]
    headers = {}
    if limits:
        headers["RateLimit-Policy"] = ", ".join(map(_policy, limits))
        headers["RateLimit"] = ", ".join(map(_state, limits))
    if limits and x_ratelimit:
        headers["X-RateLimit-Limit"] = str(limits[0].limit)
        headers["X-RateLimit-Remaining"] = str(limits[0].remaining)
        if _has_reset(limits[0]):
            headers["X-RateLimit-Reset"] = str(_reset(limits[0]))
    if not decision.allowed and decision.retry_after:
        headers["Retry-After"] = str(math.ceil(decision.retry_after))
    return headers


def _has_reset(limit: Limit) -> bool:
    """False for a quota per lifetime, unless it denies for a while only. Its headers then name no time."""
    return limit.reset_after != math.inf or bool(limit.retry_after)


def _reset(limit: Limit) -> int:
    """For a limit that denies, when a retry fits, so that it agrees with Retry-After."""
    return max(0, math.ceil(limit.retry_after if not limit.allowed and limit.retry_after else limit.reset_after))


def _more_in(limit: Limit) -> int:
    """The draft's `t`. A bucket or a sliding limit gains its next unit long before it is whole."""
    if limit.allowed and limit.more_after:
        return math.ceil(limit.more_after)
    if not (limit.allowed and limit.refills and limit.window and limit.remaining < limit.limit and limit.reset_after):
        return _reset(limit)
    later_ms = (limit.limit - limit.remaining - 1) * round(limit.window * 1000) // limit.limit
    return math.ceil(max(1, round(limit.reset_after * 1000) - later_ms) / 1000)


def _tightness(limit: Limit) -> tuple[bool, float]:
    if limit.allowed:
        return True, limit.remaining
    return False, -_reset(limit) if _has_reset(limit) else -math.inf


def _policy(limit: Limit) -> str:
    unit = "" if limit.window_unknown else ';qu="concurrent-requests"'
    window = f";w={math.ceil(limit.window)}" if limit.window else unit
    window = "" if limit.reset_after == math.inf else window
    return f'"{limit.name}";q={min(limit.limit, FIELD_INTEGER_MAX)}{window}'  # No name needs an escape.


def _state(limit: Limit) -> str:
    more_in = f";t={_more_in(limit)}" if _has_reset(limit) else ""
    return f'"{limit.name}";r={min(limit.remaining, FIELD_INTEGER_MAX)}{more_in}'
