"""What one request has paid. With several instances of the middleware it pays each counter once, at the highest cost
that they name, and nothing if one refuses it. No I/O."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from ._decision import Decision, Limit
from ._errors import Error, InvalidArgument
from ._event import Event
from ._failover import Failover, Steps
from ._methods import ask

type Params = dict[str, Any]


class Charge(NamedTuple):
    row: Limit
    params: Params
    at: float
    asked_at: float
    is_refundable: bool


@dataclass(slots=True)
class Charges:
    charges: list[Charge] = field(default_factory=list)
    """Those that stand, the oldest first. A limit has several if instances have found different keys."""

    @property
    def is_refundable(self) -> bool:
        return any(charge.is_refundable for charge in self.charges)

    def add(self, core: Failover, decision: Decision, params: Params, asked_at: float) -> None:
        self.charges += [Charge(row, params, core.clock(), asked_at, decision.refundable) for row in decision.limits]

    def take_refunds(self, core: Failover) -> list[Params]:
        """For each check the params of a refund, which with a `status` gives back what `refund_on` allows."""
        due = [charge for charge in self.charges if charge.is_refundable]
        self.charges = [charge for charge in self.charges if not charge.is_refundable]
        return [{**subject(earlier), "cost": earlier["cost"], "limits": _names(spent),
                 "age_ms": math.ceil((core.clock() - spent[0].asked_at) * 1000)}
                for earlier, spent in _by_check(charge for charge in due if not charge.row.lease)]

    def check(self, core: Failover, params: Params) -> Steps[Event]:
        """Checks the limits that the request has not paid."""
        if not (paid := list(self._latest())):
            return (yield from ask(core, "check", params))
        event = yield from self._check_rest(core, params)
        if event.decision is not None and event.decision.reason == "rule" and not (
                event.decision or event.decision.degraded):
            # It may be a require_limit rule, which the limits that are paid satisfy.
            peek = yield from _peek(core, params, limits=paid)
            if peek.decision and not peek.error:
                return _as_paid(event, peek.decision)
        return event

    def undo(self, core: Failover, limits: Sequence[str] | None) -> Steps[None]:
        """After a refusal by an instance with these limits. One that names only others has made a check of its own,
        as by address before authentication, and that still counts."""
        yield from self._give_back(core, [
            charge for charge in self.charges
            if charge.row.lease or not charge.params["limits"] or set(charge.params["limits"]) & set(limits or ())])

    def _latest(self) -> dict[str, Charge]:
        return {charge.row.name: charge for charge in self.charges}

    def _check_rest(self, core: Failover, params: Params) -> Steps[Event]:
        paid = self._latest()
        if params["limits"] and paid.keys().isdisjoint(params["limits"]):
            return (yield from ask(core, "check", params))
        peek = yield from _peek(core, params)
        if peek.decision is None or peek.error or peek.decision.reason:
            return peek
        names = [row.name for row in peek.decision.limits]
        for earlier, charges in _by_check(paid[name] for name in names if name in paid):
            same = yield from _same_counters(core, _names(charges), earlier, params)
            may_cost_more = earlier["cost"] < params["cost"] or (same is not None and earlier["cost"] == params["cost"])
            on_same = [charge for charge in charges if same is None or charge.row.name in same]
            if not may_cost_more:
                names = [name for name in names if name not in _names(on_same)]
            elif refusal := (yield from self._reopen(core, on_same, earlier)):
                return refusal
        return (yield from ask(core, "check", params | {"limits": names})) if names else _as_paid(peek, peek.decision)

    def _reopen(self, core: Failover, charges: list[Charge], earlier: Params) -> Steps[Event | None]:
        """Gives charges back so that they can be made anew: charging the difference would make a limit with a cost of
        its own pay twice. The slots that share a lease with them are taken again, which may be refused."""
        leases = {charge.row.lease for charge in charges if charge.row.lease}
        others = [charge for charge in self.charges if charge.row.lease in leases and charge not in charges]
        yield from self._give_back(core, charges + others)
        if others:
            asked_at = core.clock()
            event = yield from ask(core, "check", earlier | {"limits": _names(others)})
            if not event.decision:
                return event
            self.add(core, event.decision, earlier, asked_at)
        return None

    def _give_back(self, core: Failover, charges: list[Charge]) -> Steps[None]:
        """With delay_left_ms, a bucket keeps a turn that another call is booked behind."""
        self.charges = [charge for charge in self.charges if charge not in charges]
        calls: list[tuple[str, Params]] = [("release", {"lease": lease})
                                           for lease in {charge.row.lease for charge in charges} if lease]
        calls += [("refund", {**subject(earlier), "cost": earlier["cost"], "limits": _names(spent),
                              "age_ms": int((core.clock() - spent[0].at) * 1000), "delay_left_ms": 0})
                  for earlier, spent in _by_check(charge for charge in charges if not charge.row.lease)]
        for outcome in (yield from core.pipeline(calls)) if calls else ():
            if isinstance(outcome, Error):
                core.warn(f"cannot give units back: {outcome}")


def _names(charges: list[Charge]) -> list[str]:
    return [charge.row.name for charge in charges]


def _by_check(charges: Iterable[Charge]) -> list[tuple[Params, list[Charge]]]:
    groups: dict[int, list[Charge]] = {}
    for charge in charges:
        groups.setdefault(id(charge.params), []).append(charge)
    return [(group[0].params, group) for group in groups.values()]


def subject(params: Params) -> Params:
    """What the later calls for a request repeat of its check."""
    return {"attributes": params["attributes"], "full_path": params.get("full_path")}


def _same_counters(core: Failover, limits: list[str], earlier: Params, params: Params) -> Steps[set[str] | None]:
    """None if these limits use no attribute that is new or has changed. Else those whose key has none of them.
    Only a node's answer shows that a counter is the same: without one, the set is empty."""
    before, now = _values(earlier), _values(params)
    if not (changed := {name: "it has changed" for name, value in now.items() if before.get(name) != value}):
        return None
    rest = {"attributes": {name: value for name, value in earlier["attributes"].items() if name not in changed},
            "full_path": None if "path" in changed else earlier.get("full_path"), "limits": limits}
    error = (yield from _peek(core, rest, invalid_attributes=changed)).error
    if not isinstance(error, InvalidArgument):
        return None if error is None else set()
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
                                            degraded=peek.degraded, warning_percent=peek.warning_percent))
