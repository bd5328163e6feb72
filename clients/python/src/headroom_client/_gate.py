"""What all middleware shares: a request's attributes, its check, and the answers. No I/O.

A request is an ASGI scope, or those of its keys that the WSGI middleware makes from its environ."""

import json
from collections.abc import Callable, Iterable, Mapping, MutableMapping, Sequence
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from typing import Any, Literal, NamedTuple
from urllib.parse import quote

from . import _methods, _normalize, _sources
from ._charges import Charges, Params, subject
from ._decision import Decision
from ._errors import Error, InvalidArgument, Unavailable, unknown_key
from ._failover import Failover, Steps
from ._headers import response_headers
from ._hook import Reply
from ._lease import Lease
from ._route import Identity, declaration

type Request = Mapping[str, Any]
type Cost = int | Callable[[Any], int]
type Status = int | Literal["timeout"]

DEFAULT_HEADERS = {"ip": "X-Forwarded-For", "api_key": "X-Api-Key"}
FULL_DETAIL = "the rate limiter has no room for this request"
HOOKED_KEY = "headroom.hooked"
REASON_BYTES_MAX = 200
LARGE_BYTES = 1 << 16
"""So much of a response fits a socket's buffer. Sending more can take as long as the caller likes."""


class Refusal(NamedTuple):
    status: int
    headers: list[tuple[str, str]]
    body: bytes
    decision: Decision | None = None
    """Set if `on_refusal` may make the response."""
    is_from_hook: bool = False


@dataclass(slots=True)
class Hooked:
    """What all instances must know of a response that `on_refusal` has made, whatever their nodes."""

    status: int | None = None
    usual_status: int = 0
    header_names: frozenset[str] = frozenset()

    def outcome(self, status: Status) -> Status:
        """The hook's status is not the application's, so limits count the usual one."""
        return self.usual_status if status == self.status else status


@dataclass(slots=True)
class Record(Charges):
    """What the instances of the middleware have done for one request. The outermost makes it, and sends its headers."""

    decision: Decision | None = None
    """The latest, with the rows of all."""
    x_ratelimit: bool = False
    attributes: dict[str, Any] = field(default_factory=dict)
    reporter: Gate | None = None
    report: Params = field(default_factory=dict)
    may_refund_by_mistake: bool = False
    """A plain report could refund a limit that was not charged, or that gets a refund of its own."""
    hooked: Hooked = field(default_factory=Hooked)

    def headers(self) -> list[tuple[str, str]]:
        if self.decision is None:
            return []
        headers = response_headers(self.decision, x_ratelimit=self.x_ratelimit)
        return [(name, value) for name, value in headers.items() if name.lower() not in self.hooked.header_names]

    def replace_refusal(self, usual: Refusal, reply: Reply | None) -> Refusal:
        """With the reply of `on_refusal`, unless that has declined."""
        if reply is None:
            return usual
        self.hooked.status, self.hooked.usual_status = reply.status, usual.status
        self.hooked.header_names = frozenset(name.lower() for name, _ in reply.headers)
        return Refusal(*reply, is_from_hook=True)


class Gate:
    def __init__(self, core: Failover, *, attributes: Mapping[str, _sources.Specs] | None,
                 trusted_proxies: Iterable[str] | None, limits: Sequence[str] | None, cost: Cost, max_delay: float,
                 x_ratelimit_headers: bool, report: bool, identify: object = None, own_root: str = "") -> None:
        self.record_key = "headroom.record " + ",".join(sorted(map(str, core.nodes)))
        """Where a request keeps its record. Other nodes have other counters, whatever their limits are called."""
        specs: dict[str, _sources.Specs] = {**DEFAULT_HEADERS, **(attributes or {})}
        self._sources = {name: _sources.parse(name, spec) for name, spec in specs.items()}
        self._ip_header = next((source.name for source in self._sources.pop("ip")), b"")
        self._proxies = _normalize.Proxies(trusted_proxies)
        self.default = declaration(1 if cost is None else cost, limits, identify)
        self._core, self._max_delay, self._own_root = core, max_delay, own_root
        self._x_ratelimit, self._reports = x_ratelimit_headers, report

    def record_in(self, store: MutableMapping[str, Any]) -> Record:
        """`store` is a request's scope or environ."""
        record: Record = store.setdefault(self.record_key, Record(hooked=store.setdefault(HOOKED_KEY, Hooked())))
        return record

    def drop_record(self, store: MutableMapping[str, Any]) -> None:
        store.pop(self.record_key, None)
        store.pop(HOOKED_KEY, None)

    def warn_of_hook(self, error: Exception) -> None:
        self._core.warn(f"on_refusal has failed: {error!r}")

    def delay_of(self, lease: Lease) -> float:
        return min(lease.decision.delay, self._max_delay)  # Only a node of an older release answers with more.

    def admit(self, request: Request, identity: Identity, cost: int, record: Record,
              limits: Sequence[str] | None = None) -> Steps[Lease | Refusal]:
        """A refusal lacks the headers of the record."""
        earlier = record.charges.copy()
        verdict = yield from self._decide(request, identity, cost, record, limits)
        if isinstance(verdict, Decision):
            own = tuple(charge.row for charge in record.charges if charge not in earlier)
            return Lease(self._core, replace(verdict, limits=own) if earlier else verdict)
        if verdict.status != HTTPStatus.SERVICE_UNAVAILABLE:
            yield from record.undo(self._core, limits)
        return verdict

    def _decide(self, request: Request, identity: Identity, cost: int, record: Record,
                limits: Sequence[str] | None) -> Steps[Decision | Refusal]:
        if b"#" in (request.get("raw_path") or b"") + request.get("query_string", b""):
            # HTTP forbids it. This server takes it for a letter and forward auth for the end, so no reading is safe.
            return Refusal(400, [("Content-Type", "text/plain")], b"400 Bad Request: the target has a fragment\n")
        try:
            params, targets = self.describe(request, identity)
        except InvalidArgument as error:
            return _problem(400, detail=error.message, code=error.code)
        params |= {"cost": cost, "limits": limits, "windows": True, "max_delay_ms": round(self._max_delay * 1000)}
        asked_at = self._core.clock()
        event = yield from record.check(self._core, params)
        if targets and event.decision and event.decision.reason == "rule":
            # An allow rule must hold for the literal path too. It has charged nothing, so that check takes its place.
            literal = _with_paths(params, *map(_normalize.literal_path, targets))
            if literal != params:
                literal |= {"other_path": None, "other_full_path": None}
                event = yield from record.check(self._core, literal)
        try:
            decision = _methods.conclude(self._core, event)
        except InvalidArgument as error:
            self._core.warn(f"answering 400: {error}")
            is_older_node = unknown_key(error) == "invalid_attributes"
            detail = min(params["invalid_attributes"].values()) if is_older_node else error.message
            return _problem(400, detail=detail, code=error.code)
        except Unavailable as error:
            self._core.warn(f"failing closed: {error}")
            decision = (Decision.full() if error.code == "RESOURCE_EXHAUSTED" else
                        Decision.without_node(allowed=False, failure=str(error)))
        self._note(record, decision, params, asked_at)
        return decision or _denial(decision)

    def report(self, record: Record, status: Status) -> Steps[None]:
        if record.reporter is self:
            record.reporter = None
            cost = 0 if record.may_refund_by_mistake else None
            yield from self._tell("report", [record.report | {"cost": cost}], record.hooked.outcome(status))

    def refund(self, record: Record, status: Status) -> Steps[None]:
        """For a request whose caller has not hung up. Further calls do nothing."""
        if refunds := record.take_refunds(self._core):
            yield from self._tell("refund", refunds, record.hooked.outcome(status))

    def _tell(self, method: str, calls: list[Params], status: Status) -> Steps[None]:
        try:
            for outcome in (yield from self._core.pipeline((method, one | {"status": status}) for one in calls)):
                _methods.is_outage(self._core, outcome)
        except Error as error:
            self._core.warn(f"cannot report an outcome: {error}")

    def describe(self, request: Request, identity: Identity) -> tuple[Params, tuple[bytes, ...]]:
        """The params that say what the request is, and its routed and full targets unless `identify` gives the path."""
        more = {name: _identified(name, value) for name, value in identity.items()}
        found, invalid = self._read_sources(request)
        # The request line is the application's own. Headers such as X-Forwarded-Uri would let a client forge it.
        targets = (found.pop("path"),) * 2 if "path" in found else self._targets(request)
        peer, _ = request.get("client") or ("", 0)
        attributes = {
            "ip": self._proxies.client(peer, _sources.header_values(request, self._ip_header)),
            "method": _normalize.value(found.pop("method", request.get("method", "GET").encode())).upper(),
            "host": _normalize.host(found.pop("host", [b"", *_sources.header_values(request, b"host")][-1])),
            **{name: _normalize.value(value) for name, value in found.items()},
            **more,
        }
        params = _methods.select(attributes, None, invalid_attributes={
            name: reason for name, reason in invalid.items() if name not in more} or None)
        if "path" in more:
            return params, ()
        routed, full = targets
        path = _normalize.path(routed)
        params = _with_paths(params, path, path if full == routed else _normalize.path(full))
        params["other_path"] = _normalize.other_path(routed)
        params["other_full_path"] = params["full_path"] and _normalize.other_path(full)
        return params, targets

    def _read_sources(self, request: Request) -> tuple[dict[str, bytes], dict[str, str]]:
        """The values, and for the ambiguous ones a reason. Only the node knows whether a limit or rule uses those."""
        found, invalid = {}, {}
        for name, sources in self._sources.items():
            try:
                if value := _sources.first_value(request, name, sources):
                    found[name] = value
            except InvalidArgument as error:
                if name in _sources.REQUEST_LINE:
                    raise
                invalid[name] = error.message.encode()[:REASON_BYTES_MAX].decode(errors="ignore")
        return found, invalid

    def _targets(self, request: Request) -> tuple[bytes, bytes]:
        """As the client wrote them: the path that the application routes on, and that with its root path or mount."""
        target = request.get("raw_path") or quote(request["path"], errors="replace").encode()
        if not (root := self._own_root or request.get("root_path")):
            return target, target
        if (routed := _normalize.without_root(target, request["path"], root)) is None:
            return target, quote(root.rstrip("/"), errors="replace").encode() + _normalize.target_path(target)
        return routed, target

    def _note(self, record: Record, decision: Decision, params: Params, asked_at: float) -> None:
        rows = {charge.row.name: charge.row for charge in record.charges}
        merged = rows | {row.name: row for row in decision.limits}
        record.decision = replace(decision, limits=tuple(merged.values())) if rows else decision
        record.x_ratelimit |= self._x_ratelimit
        if decision:
            record.add(self._core, decision, params, asked_at)
            record.may_refund_by_mistake = bool(
                record.attributes or params["limits"] or decision.degraded or decision.refundable)
            record.attributes |= params["attributes"]
            if self._reports:
                record.reporter, record.report = self, subject(params) | {"attributes": record.attributes.copy()}


def body_bytes(method: str, status: int, length: str | bytes | None) -> float:
    """After so many bytes of the body the caller has the whole response. Infinite if only the body's end tells."""
    if status in (204, 304):
        return 0
    if length is None or not (length.isascii() and length.isdigit()):
        return float("inf")  # Also for HEAD: a handler that streams goes on working.
    return 0 if method == "HEAD" else int(length)


def _with_paths(params: Params, routed: bytes, full: bytes) -> Params:
    attributes = params["attributes"] | {"path": routed}
    return params | {"attributes": attributes, "full_path": None if full == routed else full}


def _identified(name: str, value: object) -> bytes | bool | None:
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, bytes | bytearray):
        return _normalize.value(bytes(value))
    if isinstance(value, int | float):
        value = int(value) if value % 1 == 0 else value
    elif type(value).__str__ is object.__str__:
        raise TypeError(f"identify has given {name!r} a value of type {type(value).__name__}, which has no text")
    return _normalize.value((value if isinstance(value, str) else str(value)).encode(errors="surrogatepass"))


def _denial(decision: Decision) -> Refusal:
    if decision.failure:  # The cause names the nodes, so it goes to the log only.
        return _problem(503, detail="the rate limiter cannot decide now", code="UNAVAILABLE")
    status, cause = (403, "denied by the rule") if decision.reason == "rule" else (429, "over the limit")
    refusal = _problem(status, detail=FULL_DETAIL if decision.reason == "full" else f"{cause} {decision.decided_by}",
                       decided_by=decision.decided_by or "", **({"reason": decision.reason} if decision.reason else {}),
                       retry_after_ms=-1 if decision.retry_after is None else round(decision.retry_after * 1000))
    if decision.degraded or decision.reason == "full":  # A fault must not tell a customer to pay.
        return refusal
    return refusal._replace(decision=decision)


def _problem(status: int, /, **members: object) -> Refusal:
    """As in RFC 9457."""
    problem = {"type": "about:blank", "title": HTTPStatus(status).phrase, "status": status, **members}
    return Refusal(status, [("Content-Type", "application/problem+json")],
                   json.dumps(problem, separators=(",", ":")).encode() + b"\n")
