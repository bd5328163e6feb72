"""The protocol's methods, without I/O. Each is written once here, and becomes a method of both clients."""

import uuid
from collections.abc import Iterable, Mapping, Sequence
from ipaddress import IPv4Address, IPv6Address
from typing import Any, Literal, Required, TypedDict

from ._decision import Decision
from ._errors import Error, Unavailable
from ._event import Event
from ._failover import Failover, Request, Steps
from ._usage import Usage

# Not a `type` statement, which could not be a base class.
Attributes = Mapping[str, str | bytes | int | uuid.UUID | IPv4Address | IPv6Address | None]
"""What limits know of a request. None stands for an absent attribute."""


class Check(TypedDict, total=False):
    """One request of `check_many`: the arguments of `check`."""

    attributes: Required[Attributes]
    cost: int
    limits: Sequence[str]
    peek: bool
    id: str | bytes
    max_wait: float


def check(core: Failover, /, attributes: Attributes, *, cost: int = 1, limits: Sequence[str] | None = None,
          peek: bool = False, id: str | bytes | None = None, max_wait: float | None = None,
          max_delay: float | None = None, other_path: str | bytes | None = None) -> Steps[Decision]:
    """Decides a request, and charges `cost` if it is admitted.

    `limits` names the only limits that apply. `peek` charges nothing. The client's own retries need no `id`: give one
    to get the same answer when you repeat the call within a minute. With `max_wait`, buckets admit with a `delay` of up
    to so many seconds, which the caller waits out. `max_delay` only bounds the delay of leaky buckets.
    `other_path` is a second reading of the attribute `path`."""
    params = check_params(attributes, limits, cost=cost, peek=peek or None, id=id, other_path=other_path,
                          max_wait=max_wait, max_delay=max_delay)
    return conclude(core, (yield from ask(core, "check", params)))


def check_many(core: Failover, /, requests: Iterable[Check]) -> Steps[list[Decision]]:
    """Decides up to 1,000 requests in one round trip. If one is malformed, none is charged."""
    checks = [_select_one_of_many(request) for request in requests]
    asked_at = core.clock()
    try:
        events = [_event(core, "check", params, request, asked_at)
                  for params, request in zip(checks, (yield from core.check_many(checks)))]
    except Error as error:
        events = [Event("check", params["attributes"], None, error, 0.0) for params in checks]
    for event in events:
        core.emit(event)
    return list(map(_decision_of, events))


def throttle(core: Failover, /, key: str, rate: str, *, cost: int = 1, burst: int | None = None, peek: bool = False,
             id: str | bytes | None = None, max_wait: float | None = None, **more: str | bool) -> Steps[Decision]:
    """Decides by a rate such as "10/m" that needs no configured limit. `more`: the method's other parameters.

    `peek`, `id` and `max_wait` are as in `check`. The `fail` option decides if the key's owner stays silent."""
    params = {"key": key, "rate": rate, "cost": cost, "burst": burst, "peek": peek or None, "id": id,
              "max_wait_ms": _ms(max_wait), **more}
    return conclude(core, (yield from ask(core, "throttle", params)))


def charge(core: Failover, /, attributes: Attributes, *, cost: int | None = None, limits: Sequence[str] | None = None,
           id: str | bytes | None = None) -> Steps[bool]:
    """Books a cost that is known only after the work, into debt if need be."""
    return _confirmed(core, "charged", (yield from core.call("charge", select(attributes, limits, cost=cost, id=id))))


def refund(core: Failover, /, attributes: Attributes, *, cost: int = 1, limits: Sequence[str] | None = None,
           age: float | None = None, id: str | bytes | None = None) -> Steps[bool]:
    """Gives a cost back. With `age`, the seconds since the charge, nothing is credited to a later window."""
    params = select(attributes, limits, cost=cost, age_ms=_ms(age), id=id)
    return _confirmed(core, "refunded", (yield from core.call("refund", params)))


def reset(core: Failover, /, attributes: Attributes, *, limits: Sequence[str]) -> Steps[bool]:
    """Clears one key's counters, leases and penalties in these limits."""
    return _confirmed(core, "reset", (yield from core.call("reset", select(attributes, limits))))


def report(core: Failover, /, attributes: Attributes, status: int | Literal["timeout"], *, cost: int | None = None,
           limits: Sequence[str] | None = None, age: float | None = None, id: str | bytes | None = None
           ) -> Steps[bool]:
    """Tells breakers and penalties how a request ended. Limits whose `refund_on` has the status give its cost back.

    The options are those of `refund`, for a decision that is `refundable`. Older nodes refuse them. After
    `settle`, send the settled cost and the settled attributes: a limit with `cost: {from: tokens}` gives back the
    `tokens` of this report."""
    params = select(attributes, limits, status=status, cost=cost, age_ms=_ms(age), id=id)
    return _confirmed(core, "reported", (yield from core.call("report", params)))


def usage(core: Failover, /, attributes: Attributes, *, limits: Sequence[str] | None = None) -> Steps[dict[str, Usage]]:
    """What a key has used, by the name of the limit. Charges nothing. Raises every error, whatever `fail` says."""
    result = yield from call(core, "usage", **select(attributes, limits))
    return {row["name"]: Usage.from_wire(row) for row in result["limits"]}


def renew(core: Failover, /, lease: str) -> Steps[bool]:
    """Extends a lease that `check` returned."""
    return _confirmed(core, "renewed", (yield from core.call("renew", {"lease": lease})))


def release(core: Failover, /, lease: str) -> Steps[bool]:
    """Frees the slots of a lease that `check` returned."""
    return _confirmed(core, "released", (yield from core.call("release", {"lease": lease})))


def call(core: Failover, method: str, /, **params: Any) -> Steps[Any]:
    """Any method of the protocol, with its result as the node sent it. Raises every error, whatever `fail` says."""
    outcome = yield from core.call(method, params)
    if isinstance(outcome, Error):
        raise outcome
    return outcome


def pipeline(core: Failover, /, calls: Iterable[tuple[str, Mapping[str, Any]]]) -> Steps[list[Any]]:
    """Sends (method, params) pairs without waiting for each answer. Returns their results in order, with an `Error`
    in the place of each call that failed. The node may carry them out in any order."""
    return (yield from core.pipeline(calls))


def select(attributes: Attributes, limits: Sequence[str] | None, **more: object) -> dict[str, Any]:
    if not isinstance(attributes, Mapping):
        raise TypeError(f"attributes is a mapping such as {{'api_key': 'k1'}}, not a {type(attributes).__name__}")
    present = {name: value for name, value in attributes.items() if value is not None}
    if not present:  # Rules and limits without a key still apply, but nodes refuse an empty map.
        present = {"no_attributes": True}
    return {"attributes": present, "limits": [limits] if isinstance(limits, str) else limits, **more}


def check_params(attributes: Attributes, limits: Sequence[str] | None, *, max_wait: float | None = None,
                 max_delay: float | None = None, **more: object) -> dict[str, Any]:
    return select(attributes, limits, **more, windows=True, max_wait_ms=_ms(max_wait), max_delay_ms=_ms(max_delay))


def _select_one_of_many(request: Check) -> dict[str, Any]:
    if "attributes" not in request:
        raise TypeError("each request of check_many has the form {'attributes': {...}}")
    params = dict[str, Any]({"limits": None, **request})
    max_wait_ms = _ms(params.pop("max_wait", None))
    return select(**params, windows=True, max_wait_ms=max_wait_ms)


def _ms(seconds: float | None) -> int | None:
    return None if seconds is None else round(seconds * 1000)


def is_outage(core: Failover, outcome: object) -> bool:
    """Raises an error that the `fail` option does not cover."""
    if not isinstance(outcome, Error):
        return False
    if core.fail == "raise" or not isinstance(outcome, Unavailable):
        raise outcome
    core.warn(f"failing {core.fail}: {outcome}")
    return True


def ask(core: Failover, method: str, params: Mapping[str, Any]) -> Steps[Event]:
    """A check or throttle that raises nothing and is not yet told to the hook, so that it can serve as a probe.

    A peek asks how things are now, and a caller's id may have an answer already, so neither is remembered."""
    denials = core.denials if params.get("peek") is None and params.get("id") is None else None
    asked_at = core.clock()
    try:
        if denials and (remembered := denials.find(method, params, asked_at)) is not None:
            return Event(method, params.get("attributes", {}), remembered, None, core.clock() - asked_at)
        request, = yield from core.send([(method, params)])
    except Error as error:
        return Event(method, params.get("attributes", {}), None, error, core.clock() - asked_at)
    event = _event(core, method, params, request, asked_at)
    if denials and event.decision is not None and not (event.decision or event.error) and (
            ms := request.outcome.get("remember_ms")):
        denials.add(method, params, event.decision, now=core.clock(), expires_at=asked_at + ms / 1000)
    return event


def conclude(core: Failover, event: Event) -> Decision:
    """Tells the hook. Raises the error if there is no decision."""
    core.emit(event)
    return _decision_of(event)


def _decision_of(event: Event) -> Decision:
    if event.decision is None:
        assert event.error
        raise event.error
    return event.decision


def _event(core: Failover, method: str, params: Mapping[str, Any], request: Request, asked_at: float) -> Event:
    if isinstance(error := request.outcome, Error):
        decision = _without_node(core, error)
    else:
        decision, error = Decision.from_wire(request.outcome, windows="windows" in request.params), None
    return Event(method, params.get("attributes", {}), decision, error, core.clock() - asked_at)


def _without_node(core: Failover, error: Error) -> Decision | None:
    if core.fail == "raise" or not isinstance(error, Unavailable):
        return None
    if error.code == "RESOURCE_EXHAUSTED":
        core.warn(f"denying: {error}")
        return Decision.full()
    core.warn(f"failing {core.fail}: {error}")
    return Decision.without_node(allowed=core.fail == "open", failure=str(error))


def _confirmed(core: Failover, key: str, outcome: Any) -> bool:
    return not is_outage(core, outcome) and bool(outcome[key])
