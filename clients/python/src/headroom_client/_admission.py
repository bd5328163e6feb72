"""Waiting for an admission, giving it back, and settling its estimated cost. No I/O."""

import math
import threading
from collections.abc import Sequence

from . import _methods
from ._decision import Decision, Limit
from ._errors import Denied, Error, InvalidArgument
from ._failover import Failover, Steps
from ._lease import Lease

WAIT_MAX = (2**32 - 1) / 1000  # The protocol's longest max_wait_ms.
AMOUNT_MAX = 2**53 - 1
PAUSE_MIN = 0.01
SLOT_POLL_INTERVAL = 0.1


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
        yield from self._check()
        if not self.decision:
            raise Denied(self.decision)
        return self.decision.delay

    def give_back(self) -> Steps[None]:
        """Undoes an admission that its caller will not use."""
        decision, self.decision = self.decision, Decision(allowed=False)
        if not decision:
            return
        yield from Lease(self._core, decision)._release()
        # A bucket gets no age: it would take its refill off the refund, although the call has not had its turn.
        for refills, age in (True, None), (False, self._age()):
            if names := [limit.name for limit in decision.limits if limit.refills == refills and not limit.lease]:
                try:
                    yield from _methods.refund(self._core, self._attributes, cost=self._cost, limits=names, age=age)
                except Error as error:
                    self._core.warn(f"cannot give units back: {error}")

    def _check(self, max_wait: float | None = None, max_delay: float | None = None) -> Steps[None]:
        self.decision = yield from _methods.check(self._core, self._attributes, cost=self._cost, limits=self._limits,
                                                  max_wait=max_wait, max_delay=max_delay)
        self._decided_at = self._core.clock()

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
        yield from self._check_within(left)
        if not self.decision:
            return (yield from self._pause_after(self.decision))
        if (delay := self.decision.delay) > left:  # An older node ignores the bound.
            yield from self.give_back()
            raise Denied(Decision(allowed=False, retry_after=delay))
        return delay

    def _left(self) -> float:
        return max(0.0, self._deadline - self._core.clock())

    def _check_within(self, left: float) -> Steps[None]:
        if self._buckets_wait:
            try:
                return (yield from self._check(max_wait=left))
            except InvalidArgument:  # A strict cap cannot delay. Any other cause is raised again below.
                self._buckets_wait = False
        return (yield from self._check(max_delay=left))

    def _pause_after(self, denial: Decision) -> Steps[float]:
        if any(limit.refills for limit in _denying(denial)):
            # A bucket has only said when its delay will be short enough. A peek says when the call could be made.
            peek = yield from _methods.check(self._core, self._attributes, cost=self._cost, limits=self._limits,
                                             peek=True, max_delay=0)
            denial = denial if peek or peek.failure else peek
        if denial.retry_after is None:
            raise Denied(denial)
        pause, denying = denial.retry_after, _denying(denial)
        if denying and all(limit.window is None for limit in denying):  # Slots may be released at any moment.
            pause = min(pause, SLOT_POLL_INTERVAL)
        if (pause := max(pause, PAUSE_MIN)) > self._left():
            raise Denied(denial)
        return pause


class Estimate(Admission):
    """An admission whose cost is corrected afterwards."""

    def __init__(self, core: Failover, attributes: _methods.Attributes, estimate: int, limits: Sequence[str] | None,
                 cost_from: str | None) -> None:
        self.amount = _whole("estimate", estimate)
        super().__init__(core, {**attributes, cost_from: self.amount} if cost_from else attributes,
                         1 if cost_from else self.amount, limits)
        self._cost_from = cost_from
        self._once = threading.Lock()

    def settle(self, actual: int) -> Steps[bool] | None:
        """The steps for the first caller, and None for all others."""
        difference = _whole("actual", actual) - self.amount
        return self._correct(difference) if self._once.acquire(blocking=False) else None

    def amount_after(self, error: BaseException | None) -> int:
        """For a block that has not settled. A cancellation is no failure: a user who hangs up has caused the work."""
        return 0 if isinstance(error, Exception) else self.amount

    def _correct(self, difference: int) -> Steps[bool]:
        if difference == 0 or not self.decision.limits:  # A decision that failed open has none.
            return True
        try:
            return (yield from self._send(difference, self._limits))
        except InvalidArgument:
            # A strict cap cannot go into debt, which must not keep the other limits from being charged.
            others = [limit.name for limit in self.decision.limits if limit.region_remaining is None]
            if difference > 0 and 0 < len(others) < len(self.decision.limits):
                yield from self._send(difference, others)
            raise

    def _send(self, difference: int, limits: Sequence[str] | None) -> Steps[bool]:
        method, age_ms = ("charge", None) if difference > 0 else ("refund", round(self._age() * 1000))
        params = _methods.select(self._attributes, limits, cost=abs(difference), age_ms=age_ms, settle=True,
                                 cost_from=self._cost_from)
        return not _methods.is_outage(self._core, (yield from self._core.call(method, params)))


def _denying(decision: Decision) -> list[Limit]:
    return [limit for limit in decision.limits if not limit.allowed and limit.mode == "enforce"]


def _whole(name: str, amount: object) -> int:
    if not isinstance(amount, int | float) or not 0 <= amount <= AMOUNT_MAX or amount != int(amount):
        raise InvalidArgument("INVALID_ARGUMENT", f"{name} must be a whole number from 0 to 2^53 - 1, not {amount!r}")
    return int(amount)
