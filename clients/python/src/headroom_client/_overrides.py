"""The methods for run-time overrides, without I/O. They raise every error, whatever `fail` says."""

from typing import Literal, TypedDict, cast

from ._errors import Error
from ._failover import Failover, Steps
from ._methods import Attributes, call


class Override(TypedDict):
    """One key's own amount of a limit."""

    id: str
    limit: str | None
    amount: int
    ttl_ms: int | None
    note: str | None
    set_at_ms: int
    state: Literal["active", "no_limit", "other_key", "unsupported"]


def set_override(core: Failover, /, limit: str, attributes: Attributes, amount: int | str, *,
                 ttl: float | None = None, note: str | None = None) -> Steps[Override]:
    """Gives the key its own amount in all regions, for `ttl` seconds or for good. `note` is stored in clear."""
    period = None if ttl is None else f"{round(ttl * 1000)}ms"
    return cast(Override, (yield from call(core, "overrides.set", limit=limit, attributes=attributes or None,
                                           amount=amount, ttl=period, note=note)))


def get_override(core: Failover, /, limit: str, attributes: Attributes) -> Steps[Override | None]:
    """None if the key has no override, or there is no such limit."""
    try:
        return cast(Override, (yield from call(core, "overrides.get", limit=limit, attributes=attributes or None)))
    except Error as error:
        if error.code != "NOT_FOUND":
            raise
        return None


def delete_override(core: Failover, /, limit: str, attributes: Attributes) -> Steps[bool]:
    """False if the key had no override."""
    return bool((yield from call(core, "overrides.delete", limit=limit, attributes=attributes or None))["deleted"])


def list_overrides(core: Failover, /, limit: str | None = None) -> Steps[list[Override]]:
    """All overrides, or those of one limit, from as many pages as they fill."""
    overrides: list[Override] = []
    after = None
    while True:
        page = yield from call(core, "overrides.list", limit=limit, after=after, count=1000)
        overrides += page["overrides"]
        if (after := page["next"]) is None:
            return overrides
