"""Deadlines, failover and retries, without I/O.

A call is a generator of steps. The client that drives it carries each step out: it fills in an `Exchange`, or sleeps
for a number of seconds.

A request is *in doubt* if it was sent and nothing says that the node has not carried it out. Such a request is sent
again only if that cannot charge twice: it has an id, or its method is idempotent.
"""

import inspect
import itertools
import logging
import math
import os
import random
import ssl
import time
from collections.abc import Callable, Container, Generator, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, TypedDict

from ._denials import Denials
from ._errors import Error, Unavailable, parse_error, unknown_key
from ._event import Event
from ._placement import Owners
from ._wire import Address, encode

log = logging.getLogger("headroom")

DECIDES = frozenset({"check", "check_many", "throttle"})
TAKES_ID = frozenset({"check", "charge", "refund"})
IDEMPOTENT = frozenset({"renew", "release", "reset", "explain", "status", "members", "hot_keys", "limits.list",
                        "limits.get", "overrides.get", "overrides.list", "placement", "usage", "incidents"})
ROUTED = frozenset({"check", "throttle"})
# No other method leaves remembered denials in force. A release frees only slots, whose denials are not remembered.
KEEPS_DENIALS = DECIDES | {"charge", "report", "renew", "release", "usage"}
TRANSIENT = frozenset({"UNAVAILABLE", "DEADLINE_EXCEEDED"})
# Keys that older nodes refuse and that a request can do without.
HINTS = frozenset({"id_ttl_ms", "windows", "max_wait_ms", "max_delay_ms", "other_path", "full_path",
                   "other_full_path", "delay_left_ms"})
TIMEOUT_MAX = 59.0  # Nodes remember an id for a minute at most.
PIPELINE_MAX = 256  # A node stops reading from a client that leaves many answers unread.
RETURN_AFTER = 30.0  # Clients go back to their first node, so that the load evens out after a rolling restart.
MOVE_INTERVAL = 0.1  # If all nodes give degraded answers, a client moves on no more often than this.
SILENT_FOR = 5.0  # For so long after a timeout, a degraded answer does not lead to that node.
THROTTLE_IDS_AFTER = 30.0  # Once a throttle's id is refused, throttles have none for so long. It saves a round trip.
REPORT_COSTS_AFTER = 30.0  # Likewise for a report's cost of 0, unless a decision is refundable before then.
OUTAGE_NODES = 3  # So many nodes stand for all, since a call has no time for many more silent ones.
WARNING_INTERVAL = 5.0
PLACEMENT_WAIT = 0.05  # In cleartext, a call that asks a silent node for its placement is late by at most this.
DIRECT_PATIENCE = 0.2  # Twice as long as an owner waits for another, since the current node can take over.


class Options(TypedDict, total=False):
    """The keyword arguments of both clients and of the middleware."""

    timeout: float
    """Seconds for one call, with all its retries. Default: 2 for a decision, and 5 for the rest."""
    fail: Literal["open", "closed", "raise"]
    """When no node can answer: admit, deny, or raise `Unavailable`. Default: "open"."""
    token: str | None
    tls: ssl.SSLContext | bool
    """True trusts the system's certificate authorities."""
    direct: bool
    """Send each check to the listed node that owns its counters. Default: True."""
    remember_denials: bool
    """Repeat a denial without asking, for as long as the node permits: 250 ms at most. Default: True."""
    on_event: Callable[[Event], object] | None
    """Is called with each decision and each failed call, in the caller's thread or task. It must not block."""


@dataclass(slots=True, eq=False)
class Exchange:
    """Requests for one node. The client sends `data`, and collects answers until it has all or they expire."""

    node: Address
    data: bytes
    msgids: Sequence[int]
    patience: float
    """A node that sends nothing for so long is silent, and its connection is reset."""
    deadline: float

    sent: bool = False
    answers: dict[int, Any] = field(default_factory=dict)
    problem: OSError | None = None

    @property
    def is_complete(self) -> bool:
        return len(self.answers) == len(self.msgids)

    def expires_at(self, heard_at: float) -> float:
        return min(self.deadline, heard_at + self.patience)


type Steps[T] = Generator[Exchange | float, None, T]


class Request:
    """One request over all its attempts. `outcome` is its result, or the latest error."""

    def __init__(self, method: str, params: Mapping[str, Any], timeout: float, *, throttle_ids: bool = True,
                 report_costs: bool = True) -> None:
        self.method = method
        self.params = {key: value for key, value in params.items() if value is not None}
        if not report_costs and self._can_do_without("cost"):
            del self.params["cost"]
        self.has_dropped_cost = False
        self.outcome: Any = Unavailable("DEADLINE_EXCEEDED", "the timeout was over before the request was sent")
        self.is_done = self.is_in_doubt = self.was_unauthenticated = self.met_older_node = False
        self.is_repeatable = method in IDEMPOTENT or "id" in self.params or bool(params.get("peek"))
        self.has_generated_id = not self.is_repeatable and (
            (method == "throttle" and throttle_ids) or (method in TAKES_ID and "attributes" in params))
        if self.has_generated_id:
            self.params.update(id=os.urandom(16), id_ttl_ms=math.ceil(timeout * 1000) + 1000)
            self.is_repeatable = True

    @property
    def is_degraded(self) -> bool:
        results = self.outcome if isinstance(self.outcome, list) else [self.outcome]
        return self.method in DECIDES and any(isinstance(one, dict) and one.get("degraded") for one in results)

    def fail(self, error: Error, *, in_doubt: bool) -> None:
        self.outcome = error
        self.is_in_doubt |= in_doubt
        self.is_done = in_doubt and not self.is_repeatable

    def answer(self, outcome: Any) -> None:
        if not isinstance(outcome, Error):
            self.outcome, self.is_done = outcome, True
        elif self._refuses_generated_id(outcome) and not self.is_in_doubt:
            # Nothing was charged. An answer that cannot be retried is better than none.
            del self.params["id"]
            self.params.pop("id_ttl_ms", None)
            self.outcome = outcome
            self.has_generated_id = self.is_repeatable = False
            self.met_older_node = outcome.detail != "IDS_FULL"
        elif self.method == "throttle" and self._refuses_generated_id(outcome):
            self.outcome, self.is_done = Unavailable("UNAVAILABLE", f"its answer was lost, and then: {outcome}"), True
        elif outcome.code in TRANSIENT:
            # A decision is all or nothing. An adjustment may have been carried out in part.
            self.fail(outcome, in_doubt=outcome.code != "UNAVAILABLE" or self.method not in DECIDES)
        elif outcome.code == "UNAUTHENTICATED" and not self.was_unauthenticated:
            # The node may have learnt the token since the connection was opened.
            self.outcome, self.was_unauthenticated = outcome, True
        elif (key := unknown_key(outcome)) and self._can_do_without(key) and self._drop(key):
            self.outcome = outcome
            self.has_dropped_cost |= key == "cost"
        else:
            self.outcome, self.is_done = outcome, True

    def _refuses_generated_id(self, error: Error) -> bool:
        # An older node, or a newer one in its region, cannot remember the id of a throttle.
        is_too_old = self.method == "throttle" and (error.detail == "OLDER_NODE" or unknown_key(error) == "id")
        return self.has_generated_id and (error.detail == "IDS_FULL" or is_too_old)

    def _can_do_without(self, key: str) -> bool:
        """A node that refuses a report's cost of 0 refunds nothing anyway."""
        return key in HINTS or (self.method, key, self.params.get(key)) == ("report", "cost", 0)

    def _drop(self, key: str) -> bool:
        """Removes a key from the request, or from each of a check_many's. False: it was not there."""
        params = {name: value for name, value in self.params.items() if name != key}
        if self.method == "check_many":
            params["requests"] = [{name: value for name, value in check.items() if name != key}
                                  if isinstance(check, Mapping) else check for check in params["requests"]]
        was_there, self.params = params != self.params, params
        return was_there


class Failover:
    """The nodes of a region, and which of them is in use.

    Threads share it without a lock. Each field is replaced whole, and a lost update costs one more attempt."""

    def __init__(self, nodes: str | Iterable[str], options: Options, clock: Callable[[], float] = time.monotonic):
        if unknown := options.keys() - Options.__optional_keys__:
            raise TypeError(f"unknown option {min(unknown)!r}")
        self.nodes = list(dict.fromkeys(map(Address.parse, nodes.split(",") if isinstance(nodes, str) else nodes)))
        self.timeout = options.get("timeout", 2.0)
        self._long_timeout = options.get("timeout", 5.0)  # Some methods must wait for a failover to end.
        self.fail = options.get("fail", "open")
        if not self.nodes:
            raise ValueError("nodes is empty")
        if not isinstance(self.timeout, int | float) or not 0 < self.timeout <= TIMEOUT_MAX:
            raise ValueError(f"timeout is in seconds, above 0 and at most {TIMEOUT_MAX:g}, not {self.timeout!r}")
        if self.fail not in ("open", "closed", "raise"):
            raise ValueError(f"fail is 'open', 'closed' or 'raise', not {self.fail!r}")
        tls, token = options.get("tls"), options.get("token")
        if not isinstance(tls, ssl.SSLContext | bool | None):
            raise TypeError("tls is True or an ssl.SSLContext, such as ssl.create_default_context(cafile=...)")
        self._on_event = hook = options.get("on_event")
        if hook is not None and (not callable(hook) or inspect.iscoroutinefunction(hook)):
            raise TypeError(f"on_event is a function that is not async, not {hook!r}")
        self.tls = ssl.create_default_context() if tls is True else tls or None
        self.greeting = encode(0, "auth", {"token": token.strip()}) if token else b""
        """The first bytes of each connection. Nobody waits for their answer."""
        self.patience = self.timeout / 4
        self.clock = clock
        self.deadline_clock = clock
        """The time of deadlines. A client sets one that leaves out its own process's delays."""
        self.denials = Denials() if options.get("remember_denials", True) else None
        self._owners = Owners(self.nodes, clock) if options.get("direct", True) and len(self.nodes) > 1 else None
        self._msgids = itertools.count(1)
        self._first = self._current = random.SystemRandom().choice(self.nodes)
        self._outage: str | None = None
        self._silent_until = dict.fromkeys(self.nodes, -math.inf)
        self._answers = 0
        self._probe_at = self._return_at = self._move_at = self._warn_at = self._throttle_ids_at = -math.inf
        self._report_costs_at = -math.inf

    def warn(self, message: str) -> None:
        if self.clock() >= self._warn_at:
            self._warn_at = self.clock() + WARNING_INTERVAL
            log.warning("%s", message)

    def emit(self, event: Event) -> None:
        if self._on_event:
            try:
                self._on_event(event._for_hook())
            except Exception as error:
                self.warn(f"on_event has raised {error!r}")

    def call(self, method: str, params: Mapping[str, Any]) -> Steps[Any]:
        """The result, or an Error."""
        return (yield from self.pipeline([(method, params)]))[0]

    def pipeline(self, calls: Iterable[tuple[str, Mapping[str, Any]]]) -> Steps[list[Any]]:
        """For each call its result, or an Error, of which the hook is told."""
        calls, started_at = list(calls), self.clock()

        def note(method: str, params: Mapping[str, Any], outcome: object) -> None:
            if isinstance(outcome, Error) and (method, outcome.code) != ("overrides.get", "NOT_FOUND"):
                self.emit(Event(method, params.get("attributes") or {}, None, outcome, self.clock() - started_at))

        try:
            requests = yield from self.send(calls)
        except Error as error:
            for call in calls:
                note(*call, error)
            raise
        for request in requests:
            note(request.method, request.params, request.outcome)
        return [request.outcome for request in requests]

    def send(self, calls: Sequence[tuple[str, Mapping[str, Any]]]) -> Steps[list[Request]]:
        """The finished requests. Raises if one cannot be encoded."""
        timeout = self.timeout if all(method in DECIDES for method, _ in calls) else self._long_timeout
        now = self.clock()
        requests = [Request(method, params, timeout, throttle_ids=now >= self._throttle_ids_at,
                            report_costs=now >= self._report_costs_at) for method, params in calls]
        try:
            yield from self._complete(requests, self.deadline_clock() + timeout)
        finally:
            if self.denials and any(method not in KEEPS_DENIALS for method, _ in calls):
                self.denials = Denials()
        for request in requests:
            if request.met_older_node:
                self._throttle_ids_at = self.clock() + THROTTLE_IDS_AFTER
            if request.has_dropped_cost:
                self._report_costs_at = self.clock() + REPORT_COSTS_AFTER
            elif isinstance(request.outcome, dict) and request.outcome.get("refundable"):
                self._report_costs_at = -math.inf
        return requests

    def check_many(self, checks: Iterable[Mapping[str, Any]]) -> Steps[list[Request]]:
        """The finished checks. Those that fail within the batch are retried on their own."""
        deadline = self.deadline_clock() + self.timeout
        requests = [Request("check", params, self.timeout) for params in checks]
        if not requests:
            return []
        batch = Request("check_many", {"requests": [request.params for request in requests]}, self.timeout)
        batch.is_repeatable = True
        yield from self._complete([batch], deadline)
        if isinstance(batch.outcome, Error):
            return [batch] * len(requests)
        for request, params, result in zip(requests, batch.params["requests"], batch.outcome):
            request.params, request.is_in_doubt = params, batch.is_in_doubt
            request.answer(parse_error(result["error"]) if "error" in result else result)
        yield from self._complete([request for request in requests if not request.is_done], deadline)
        return requests

    def _complete(self, requests: list[Request], deadline: float) -> Steps[None]:
        if requests and (outage := self._outage):
            if self.clock() < self._probe_at:
                for request in requests:
                    request.outcome = Unavailable("UNAVAILABLE", outage)
                return
            self._probe_at = self.clock() + self.patience  # This call is the probe.
        for start in range(0, len(requests), PIPELINE_MAX):
            yield from self._retry(requests[start:start + PIPELINE_MAX], deadline)

    def _retry(self, pending: list[Request], deadline: float) -> Steps[None]:
        started_at, answers = self.clock(), self._answers
        if started_at >= self._return_at:
            self._current = self._first
        failures: dict[Address, str] = {}
        if self._owners and not self._outage and len(pending) == 1 and pending[0].method in ROUTED:
            yield from self._ask_placement(self._owners, deadline)
            yield from self._try_owner(self._owners, pending[0], deadline, failures)
            if pending[0].is_done:
                return
        node, pause, refusals = self._current, 0.01, 0
        # One refusal more than there are nodes, because the first may be an old connection's to a node that is back.
        while pending and refusals <= len(self.nodes) and self.deadline_clock() < deadline:
            exchange = yield from self._attempt(node, pending, deadline)
            pending = [request for request in pending if not request.is_done]
            if exchange.is_complete:
                self._outage, refusals = None, 0
                failures.pop(node, None)
                if any(request.outcome.code in TRANSIENT for request in pending):
                    yield max(0.0, min(random.uniform(pause / 2, pause), deadline - self.deadline_clock()))
                    node, pause = self._after(node, failures), min(2 * pause, 0.2)
            else:
                refusals += not isinstance(exchange.problem, TimeoutError)
                failures[node] = _describe(exchange)
                node = self._leave(node, failures)
        # A request that is done although its answer was lost has had only one attempt.
        if pending and self._answers == answers and len(failures) >= min(len(self.nodes), OUTAGE_NODES):
            self._begin_outage("; ".join(failures.values()), self.clock() - started_at)

    def _ask_placement(self, owners: Owners, deadline: float) -> Steps[None]:
        if node := owners.next_to_ask():
            request = Request("placement", {}, self.timeout)
            # A late connection is dropped, so the wait must cover a busy node's handshake.
            wait = min(DIRECT_PATIENCE if self.tls else PLACEMENT_WAIT, self.patience)
            yield from self._attempt(node, [request], min(deadline, self.deadline_clock() + wait))
            owners.learn(node, request.outcome)

    def _try_owner(self, owners: Owners, request: Request, deadline: float, failures: dict[Address, str]
                   ) -> Steps[None]:
        """One attempt, which leaves the current node as it is."""
        if request.is_repeatable and (node := owners.find(self._current, request.method, request.params)):
            exchange = yield from self._attempt(node, [request], deadline, DIRECT_PATIENCE)
            if not exchange.is_complete:
                failures[node] = _describe(exchange)
            if not request.is_done or request.is_degraded:
                owners.forget(node)

    def _attempt(self, node: Address, requests: list[Request], deadline: float, patience_max: float = math.inf
                 ) -> Steps[Exchange]:
        msgids = [next(self._msgids) for _ in requests]
        data = b"".join(encode(msgid, one.method, one.params) for msgid, one in zip(msgids, requests))
        if any(one.was_unauthenticated for one in requests):
            data = self.greeting + data
        # What cannot be sent again gains nothing from giving up early.
        patience = self.patience * (1 if all(one.is_repeatable for one in requests) else 2)
        exchange = Exchange(node, data, msgids, min(patience, patience_max), deadline)
        yield exchange
        self._answers += len(exchange.answers)
        for msgid, request in zip(msgids, requests):
            if msgid in exchange.answers:
                request.answer(exchange.answers[msgid])
            else:
                request.fail(Unavailable("UNAVAILABLE", _describe(exchange)), in_doubt=exchange.sent)
        if isinstance(exchange.problem, TimeoutError):
            self._silent_until[node] = self.clock() + SILENT_FOR
        elif node == self._current and any(one.is_degraded for one in requests):
            self._move_on()
        return exchange

    def _move_on(self) -> None:
        """A node with degraded answers may be in a minority. Or the cause is a silent node, which is passed over."""
        if (now := self.clock()) >= self._move_at:
            silent = [node for node, until in self._silent_until.items() if now < until and node != self._current]
            self._current = self._after(self._current, silent)
            self._move_at, self._return_at = now + MOVE_INTERVAL, now + RETURN_AFTER

    def _after(self, node: Address, failed: Container[Address]) -> Address:
        """The next node in the ring, but one that has failed only if all have."""
        place = self.nodes.index(node) + 1
        return min(self.nodes[place:] + self.nodes[:place], key=lambda other: other in failed)

    def _leave(self, node: Address, failures: dict[Address, str]) -> Address:
        following = self._after(node, failures)
        if self._owners:
            self._owners.forget(node)
        if self._current == node != following:
            self._current, self._return_at = following, self.clock() + RETURN_AFTER
            log.info("%s; moving to %s", failures[node], following)
        return following

    def _begin_outage(self, why: str, took: float) -> None:
        """Calls fail at once for a while, so that an outage does not cost each of them the whole timeout."""
        self._probe_at = self.clock() + min(max(took, 0.1), 1.0)
        self._outage = why


def _describe(exchange: Exchange) -> str:
    if isinstance(exchange.problem, TimeoutError):
        return f"{exchange.node} did not answer in time"
    return f"{exchange.node}: {exchange.problem or 'the call was interrupted'}"
