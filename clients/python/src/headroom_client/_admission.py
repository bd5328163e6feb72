"""Waiting for an admission, giving it back, and settling its estimated cost. No I/O."""

import math
import threading
from collections.abc import Mapping, Sequence
from typing import Any

from . import _methods
from ._decision import Decision, Limit
from ._errors import Denied, Error, InvalidArgument, unknown_key
from ._event import Event
from ._failover import Failover, Steps
from ._lease import Lease

WAIT_MAX = (2**32 - 1) / 1000  # The protocol's longest max_wait_ms.
AMOUNT_MAX = 2**53 - 1
PAUSE_MIN = 0.01
SLOT_POLL_INTERVAL = 0.1

type Amounts = int | Mapping[str, int]
"""A cost, or the values of the attributes that limits take their cost from."""


class Admission:
    """A request and its latest decision. The client repeats `ask`, and sleeps as it says, until that admits."""

    def __init__(self, core: Failover, attributes: _methods.Attributes, cost: int, limits: Sequence[str] | None
                 ) -> None:
        self.decision = Decision(allowed=False)
        self._core, self._cost, self._limits = core, cost, limits
        self._attributes: _methods.Attributes = _methods.select(attributes, None)["attributes"]
        self._decided_at = core.clock()

    def ask(self) -> Steps[float]:
        """The seconds to sleep. Raises `Denied` if there is no point in asking again."""
        self._conclude((yield from self._check()))
        if not self.decision:
            raise Denied(self.decision)
        return self.decision.delay

    def give_back(self) -> Steps[None]:
        """Undoes an admission that its caller will not use."""
        decision, self.decision = self.decision, Decision(allowed=False)
        if not decision:
            return
        yield from Lease(self._core, decision)._release()
        # A bucket gets no age: it would take its refill off the refund, although the call has not had its turn. It
        # is told when that turn is, and keeps one that others are booked behind, or two calls would leave together.
        turn = {"delay_left_ms": math.ceil(max(0.0, decision.delay - self._age()) * 1000)}
        for refills, more in (True, turn), (False, {"age_ms": round(self._age() * 1000)}):
            if names := [limit.name for limit in decision.limits if limit.refills == refills and not limit.lease]:
                outcome = yield from self._core.call("refund", _methods.select(self._attributes, names,
                                                                               cost=self._cost, **more))
                if isinstance(outcome, Error):
                    self._core.warn(f"cannot give units back: {outcome}")

    def _check(self, **more: Any) -> Steps[Event]:
        return _methods.ask(self._core, "check",
                            _methods.check_params(self._attributes, self._limits, cost=self._cost, **more))

    def _conclude(self, event: Event) -> None:
        self._decided_at = self._core.clock()
        self.decision = _methods.conclude(self._core, event)

    def _age(self) -> float:
        return self._core.clock() - self._decided_at


class Wait(Admission):
    """An admission that may take until a deadline."""

    def __init__(self, core: Failover, attributes: _methods.Attributes, cost: int, limits: Sequence[str] | None,
                 timeout: float | None) -> None:
        super().__init__(core, attributes, cost, limits)
        self._deadline = math.inf if timeout is None else core.clock() + timeout
        self._buckets_wait = True

    def ask(self) -> Steps[float]:
        left = round(min(self._left(), WAIT_MAX), 3)
        self._conclude((yield from self._check_within(left)))
        if not self.decision:
            return (yield from self._pause_after(self.decision))
        if (delay := self.decision.delay) > left:  # An older node ignores the bound.
            yield from self.give_back()
            raise Denied(Decision(allowed=False, retry_after=delay))
        return delay

    def _left(self) -> float:
        return max(0.0, self._deadline - self._core.clock())

    def _check_within(self, left: float) -> Steps[Event]:
        if self._buckets_wait:
            event = yield from self._check(max_wait=left)
            if not isinstance(event.error, InvalidArgument):
                return event
            self._buckets_wait = False  # A strict cap cannot delay. Any other cause comes up again below.
        return (yield from self._check(max_delay=left))

    def _pause_after(self, denial: Decision) -> Steps[float]:
        if any(limit.refills for limit in _denying(denial)):
            # A bucket has only said when its delay will be short enough. A peek says when the call could be made.
            peek = yield from self._check(peek=True, max_delay=0)
            if peek.decision is not None and not (peek.decision or peek.error):
                denial = peek.decision
        if denial.retry_after is None:
            raise Denied(denial)
        pause, denying = denial.retry_after, _denying(denial)
        if denying and all(limit.window is None and limit.reset_after < math.inf for limit in denying):
            pause = min(pause, SLOT_POLL_INTERVAL)  # Slots may be released at any moment.
        if (pause := max(pause, PAUSE_MIN)) > self._left():
            raise Denied(denial)
        return pause


class Estimate(Admission):
    """An admission whose cost is corrected afterwards."""

    def __init__(self, core: Failover, attributes: _methods.Attributes, estimate: Amounts,
                 limits: Sequence[str] | None, cost_from: str | None) -> None:
        if isinstance(estimate, Mapping) and (cost_from or not estimate):
            raise InvalidArgument("INVALID_ARGUMENT", "an estimate by attributes needs at least one, and no cost_from")
        self._is_by_name, self._cost_from = isinstance(estimate, Mapping), cost_from
        self._estimates = self._by_name("estimate", estimate)
        """By attribute. The name None stands for the request's cost."""
        named = {name: amount for name, amount in self._estimates.items() if name is not None}
        super().__init__(core, {**attributes, **named} if named else attributes, self._estimates.get(None, 1), limits)
        self._once = threading.Lock()

    def settle(self, actual: Amounts) -> Steps[bool] | None:
        """The steps for the first caller, and None for all others."""
        amounts = self._by_name("actual", actual)
        if unknown := amounts.keys() - self._estimates.keys():
            raise InvalidArgument("INVALID_ARGUMENT", f"{unknown.pop()!r} was not estimated")
        return self._settle(amounts)

    def cancel(self) -> Steps[bool] | None:
        return self._settle(dict.fromkeys(self._estimates, 0))

    def keep(self) -> Steps[bool] | None:
        """Lets the estimate stand. Whatever has ended the work, as when its user hung up, most of it may be done."""
        return self._settle({})

    def _by_name(self, what: str, amounts: Amounts) -> dict[str | None, int]:
        if not self._is_by_name:
            return {self._cost_from or None: whole(what, amounts)}
        if not isinstance(amounts, Mapping):
            raise InvalidArgument("INVALID_ARGUMENT", f"{what} must be a mapping, as the estimate was, not {amounts!r}")
        return {name: whole(f"{what}[{name!r}]", amount) for name, amount in amounts.items()}

    def _settle(self, amounts: Mapping[str | None, int]) -> Steps[bool] | None:
        changed = {name: amount for name, amount in amounts.items() if amount != self._estimates[name]}
        return self._correct(changed) if self._once.acquire(blocking=False) else None

    def _correct(self, changed: Mapping[str | None, int]) -> Steps[bool]:
        """The node adjusts each limit in one of the two calls. Attributes can change a price, so they need both."""
        if self.decision.failure:  # Nothing was charged, and it is not known which limits apply.
            return not any({**self._estimates, **changed}.values())
        if not (self.decision.limits and changed):
            return True
        is_done, refusal = True, None
        for method, sign in ("charge", 1), ("refund", -1):
            moves = {name: sign * (amount - self._estimates[name]) for name, amount in changed.items()}
            name, move = max(moves.items(), key=lambda item: item[1])
            params: dict[str, object] = {"actual": changed}
            if len(changed) == 1 and move > 0:  # Older nodes know only this form.
                params = {"settle": True, "cost": move, "cost_from": name}
            elif name is None:
                continue
            try:
                is_done &= yield from (self._charge(params) if method == "charge" else self._send(
                    method, self._limits, params | {"age_ms": int(self._age() * 1000)}))
            except InvalidArgument as error:
                if move > 0 or unknown_key(error) != "actual":
                    refusal = error
        if refusal:
            raise refusal
        return is_done

    def _charge(self, params: Mapping[str, object]) -> Steps[bool]:
        try:
            return (yield from self._send("charge", self._limits, params))
        except InvalidArgument:
            # A strict cap cannot go into debt, which must not keep the other limits from being charged.
            others = [limit.name for limit in self.decision.limits if limit.region_remaining is None]
            if 0 < len(others) < len(self.decision.limits):
                yield from self._send("charge", others, params)
            raise

    def _send(self, method: str, limits: Sequence[str] | None, params: Mapping[str, object]) -> Steps[bool]:
        outcome = yield from self._core.call(method, _methods.select(self._attributes, limits, **params))
        return not _methods.is_outage(self._core, outcome)


def _denying(decision: Decision) -> list[Limit]:
    return [limit for limit in decision.limits if not limit.allowed and limit.mode == "enforce"]


def whole(name: str, amount: object) -> int:
    if not isinstance(amount, int | float) or not 0 <= amount <= AMOUNT_MAX or amount != int(amount):
        raise InvalidArgument("INVALID_ARGUMENT", f"{name} must be a whole number from 0 to 2^53 - 1, not {amount!r}")
    return int(amount)
