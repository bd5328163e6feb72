"""What one request has paid. With several instances of the middleware it pays each counter once, at the highest cost
that they name. No I/O."""

from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple, TypeAlias

from ._decision import Decision, Limit
from ._errors import Error, InvalidArgument
from ._event import Event
from ._failover import Failover, Steps
from ._methods import ask

Params: TypeAlias = dict[str, Any]


class Charge(NamedTuple):
    row: Limit
    params: Params
    at: float


@dataclass(slots=True)
class Charges:
    charges: dict[str, Charge] = field(default_factory=dict)
    """By the name of the limit."""

    def check(self, core: Failover, params: Params) -> Steps[Event]:
        """Checks the limits that the request has not paid."""
        if not (paid := list(self.charges)):
            return (yield from ask(core, "check", params))
        event = yield from self._check_rest(core, params)
        if event.decision is not None and event.decision.reason == "rule" and not (
                event.decision or event.decision.degraded):
            # It may be a require_limit rule, which the limits that are paid satisfy.
            peek = yield from _peek(core, params, limits=paid)
            if peek.decision and not peek.error:
                return _as_paid(event, peek.decision)
        return event

    def _check_rest(self, core: Failover, params: Params) -> Steps[Event]:
        peek = yield from _peek(core, params)
        if peek.decision is None or peek.error or peek.decision.reason:
            return peek
        names = [row.name for row in peek.decision.limits]
        paid = {name: self.charges[name] for name in names if name in self.charges}
        for earlier in {id(charge.params): charge.params for charge in paid.values()}.values():
            own = {name: charge for name, charge in paid.items() if charge.params is earlier}
            yield from self._reopen(core, own, earlier, params)
        if unpaid := [name for name in names if name not in self.charges]:
            return (yield from ask(core, "check", params | {"limits": unpaid}))
        return _as_paid(peek, peek.decision)

    def _reopen(self, core: Failover, paid: dict[str, Charge], earlier: Params, params: Params) -> Steps[None]:
        """Forgets those charges of an earlier check that do not cover this one, and refunds them if they are on the
        same counter. Charging the difference instead would make a limit with a cost of its own pay twice. With
        delay_left_ms, a bucket keeps a turn that another call is booked behind."""
        same_counter = yield from _same_counters(core, list(paid), earlier, params)
        may_cost_more = earlier["cost"] < params["cost"] or (
            same_counter is not None and earlier["cost"] == params["cost"])
        refunds = []
        for name, charge in paid.items():
            if same_counter is not None and name not in same_counter:
                del self.charges[name]
            elif may_cost_more and charge.row.allowed and not charge.row.lease:
                del self.charges[name]
                refunds.append(("refund", {**subject(earlier), "cost": earlier["cost"], "limits": [name],
                                           "age_ms": round((core.clock() - charge.at) * 1000), "delay_left_ms": 0}))
        for outcome in (yield from core.pipeline(refunds)) if refunds else ():
            if isinstance(outcome, Error):
                core.warn(f"cannot give units back: {outcome}")


def subject(params: Params) -> Params:
    """What the later calls for a request repeat of its check."""
    return {"attributes": params["attributes"], "full_path": params.get("full_path")}


def _same_counters(core: Failover, limits: list[str], earlier: Params, params: Params) -> Steps[set[str] | None]:
    """None if these limits use no attribute that is new or has changed. Else those whose key has none of them."""
    before, now = _values(earlier), _values(params)
    if not (changed := {name: "it has changed" for name, value in now.items() if before.get(name) != value}):
        return None
    rest = {"attributes": {name: value for name, value in earlier["attributes"].items() if name not in changed},
            "full_path": None if "path" in changed else earlier.get("full_path"), "limits": limits}
    if not isinstance((yield from _peek(core, rest, invalid_attributes=changed)).error, InvalidArgument):
        return None
    peek = yield from _peek(core, rest)
    return set() if peek.decision is None else {row.name for row in peek.decision.limits}


def _values(params: Params) -> Params:
    """The path is the same on both sides of a mount. A text is the same in any type."""
    values = params["attributes"] | ({"path": params["full_path"]} if params.get("full_path") else {})
    return {name: value.encode() if isinstance(value, str) else value for name, value in values.items()}


def _peek(core: Failover, params: Params, **more: object) -> Steps[Event]:
    return ask(core, "check", params | more | {"cost": 0, "peek": True})


def _as_paid(event: Event, peek: Decision) -> Event:
    return replace(event, decision=Decision(allowed=True, warning=peek.warning, node=peek.node, region=peek.region,
                                            degraded=peek.degraded))
