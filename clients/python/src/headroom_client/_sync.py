"""The blocking client. Each call that is under way has a connection to itself; idle ones are kept for the next."""

import contextlib
import contextvars
import errno
import functools
import os
import socket
import threading
import time
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from typing import Concatenate, Self, Unpack

from . import _methods, _overrides
from ._admission import Admission, Amounts, Estimate, Wait
from ._clocks import CallClock
from ._decision import Decision
from ._errors import Denied, Error
from ._failover import Exchange, Failover, Options, Steps
from ._lease import Lease
from ._sockets import CLOSED, Host, Tls, reset_on_close
from ._wire import Address, Decoder

POLL_PAUSE_MIN, POLL_PAUSE_MAX = 0.002, 0.05
HANDSHAKES_MAX = 4  # At a time with one node.

# Not a threading.local: greenlets share one that was made before gevent has patched the standard library.
_clock = contextvars.ContextVar[CallClock]("headroom.clock")


def _blocking[**P, T](method: Callable[Concatenate[Failover, P], Steps[T]]) -> Callable[Concatenate[Client, P], T]:
    @functools.wraps(method)
    def run(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self._run(method(self._core, *args, **kwargs))

    return run


class Client:
    """A client for the nodes of one region. Threads may share it, and it survives a fork. It connects on first use."""

    def __init__(self, nodes: str | Iterable[str] = "127.0.0.1:7400", **options: Unpack[Options]) -> None:
        self._core = Failover(nodes, options)
        self._core.deadline_clock = lambda: _clock.get()()
        self._idle = {node: deque[_Connection]() for node in self._core.nodes}
        self._active = {node: set[Exchange]() for node in self._core.nodes}  # Those that have a socket.
        # The process id of each handshake that is under way, since those from before a fork never end.
        self._handshakes = {node: list[int]() for node in self._core.nodes}
        # The nodes whose old connections answer while new ones hang, each with the time for its next handshake.
        self._hanging: dict[Address, float] = {}
        # The calls that wait for a connection, oldest first, by process id and node.
        self._waiters = defaultdict[tuple[int, Address], deque[Future[_Connection]]](deque)
        self._completed = dict.fromkeys(self._core.nodes, 0)  # Connects and exchanges.
        self._connects = dict.fromkeys(self._core.nodes, 0)
        self._hosts = {node: Host(node.host) for node in self._core.nodes}

    check = _blocking(_methods.check)
    check_many = _blocking(_methods.check_many)
    throttle = _blocking(_methods.throttle)
    charge = _blocking(_methods.charge)
    refund = _blocking(_methods.refund)
    reset = _blocking(_methods.reset)
    report = _blocking(_methods.report)
    usage = _blocking(_methods.usage)
    renew = _blocking(_methods.renew)
    release = _blocking(_methods.release)
    set_override = _blocking(_overrides.set_override)
    get_override = _blocking(_overrides.get_override)
    delete_override = _blocking(_overrides.delete_override)
    list_overrides = _blocking(_overrides.list_overrides)
    call = _blocking(_methods.call)
    pipeline = _blocking(_methods.pipeline)

    @contextlib.contextmanager
    def lease(self, attributes: _methods.Attributes, *, cost: int = 1, limits: Sequence[str] | None = None
              ) -> Iterator[Lease]:
        """Checks a request and waits out its delay, or raises `Denied`. A thread renews its slots during the block,
        and they are released at the end."""
        decision = self.check(attributes, cost=cost, limits=limits)
        if not decision:
            raise Denied(decision)
        slots = Slots(self, Lease(self._core, decision))
        slots.keep()
        try:
            time.sleep(decision.delay)
            yield slots.lease
        finally:
            slots.release()

    def wait(self, attributes: _methods.Attributes, timeout: float | None, *, cost: int = 1,
             limits: Sequence[str] | None = None) -> Decision:
        """Returns when the call may go ahead. Raises `Denied` as soon as it is clear that this takes more than
        `timeout` seconds. An interruption, such as KeyboardInterrupt, gives the units back."""
        return self._admit(Wait(self._core, attributes, cost, limits, timeout))

    def reserve(self, attributes: _methods.Attributes, estimate: Amounts, *, cost_from: str | None = None,
                limits: Sequence[str] | None = None) -> Reservation:
        """Checks a request at an estimated cost and waits out its delay, or raises `Denied`. The estimate is the
        request's cost, the value of the attribute `cost_from`, or a mapping of such attributes to their values."""
        admission = Estimate(self._core, attributes, estimate, limits, cost_from)
        self._admit(admission)
        return Reservation(self, admission)

    def close(self) -> None:
        """Closes the idle connections. A later call opens a new one."""
        for node in self._idle:
            self._discard_idle(node)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _admit(self, admission: Admission) -> Decision:
        try:
            while not admission.decision:
                time.sleep(self._run(admission.ask(), finishes=True))
        except BaseException:
            self._run(admission.give_back())
            raise
        return admission.decision

    def _run[T](self, steps: Steps[T], *, finishes: bool = False) -> T:
        """With `finishes`, the steps run to their end before an interruption is raised, so their outcome is known."""
        token = _clock.set(CallClock(self._core.patience))
        try:
            return self._drive(steps, finishes)
        finally:
            _clock.reset(token)

    def _drive[T](self, steps: Steps[T], finishes: bool) -> T:
        while True:
            try:
                step = next(steps)
            except StopIteration as end:
                result: T = end.value
                return result
            try:
                self._carry_out(step)
            except BaseException:
                if finishes:
                    with contextlib.suppress(Denied, Error):
                        self._drive(steps, False)
                raise

    def _carry_out(self, step: Exchange | float) -> None:
        clock = _clock.get()
        if not isinstance(step, Exchange):
            time.sleep(step)
            clock.has_waited(step)
            return
        wait = 0.0

        def time_left() -> float:
            nonlocal wait
            now = clock()
            if not (wait := max(0.0, step.expires_at(now) - now)):
                raise TimeoutError
            return wait

        try:
            connection = self._connection_for(step, time_left)
            connection.carry_out(step, time_left)
            self._completed[step.node] += 1
            self._give_back(step.node, connection)
        except OSError as problem:
            step.problem = problem
            if isinstance(problem, TimeoutError):
                clock.has_waited(wait)
                if step.sent:  # A load balancer may have forgotten the others too, and each would cost an attempt.
                    self._discard_idle(step.node)
        finally:
            self._active[step.node].discard(step)

    def _connection_for(self, exchange: Exchange, time_left: Callable[[], float]) -> _Connection:
        """A crowd of callers can use up the process's open files. That is no outage, so the call waits for the
        connection of another."""
        node, pause = exchange.node, POLL_PAUSE_MIN
        while True:
            answers = self._core._answers
            self._active[node].add(exchange)
            try:
                return self._take_idle(node) or self._open(exchange, time_left)
            except OSError as problem:
                self._active[node].discard(exchange)
                if problem.errno not in (errno.EMFILE, errno.ENFILE) or not (self._active[node] or self._idle[node]):
                    raise
            time.sleep(pause)
            if self._core._answers == answers:
                _clock.get().has_waited(pause)
            pause = min(2 * pause, POLL_PAUSE_MAX)

    def _open(self, exchange: Exchange, time_left: Callable[[], float]) -> _Connection:
        """If a crowd of callers made their TLS handshakes at once, all would be late, and fail open."""
        node, pid, silence = exchange.node, os.getpid(), 0.0
        if not self._may_connect(node):
            connection, silence = self._await_turn(exchange, time_left())
            if connection:
                return connection
        self._handshakes[node].append(pid)
        exchange.patience -= silence
        completed, connects = self._completed[node], self._connects[node]
        try:
            connection = _Connection(self._core, self._hosts[node], exchange, time_left)
        except TimeoutError:
            if self._completed[node] != completed and self._connects[node] == connects:
                self._hanging[node] = time.monotonic() + self._core.patience / 2  # The retry waits for an old one.
            raise
        finally:
            exchange.patience += silence
            self._handshakes[node].remove(pid)
        self._completed[node] += 1
        self._connects[node] += 1
        self._hanging.pop(node, None)
        return connection

    def _may_connect(self, node: Address) -> bool:
        if (resume_at := self._hanging.get(node)) and time.monotonic() < resume_at:
            return False
        return not self._core.tls or self._handshakes[node].count(os.getpid()) < HANDSHAKES_MAX

    def _await_turn(self, exchange: Exchange, silence_max: float) -> tuple[_Connection | None, float]:
        """Returns the connection of another call, or None when this one may connect, and for how long the node has
        been silent. Only that time counts against the deadline, unless new connections hang: then all time since
        the last handshake does."""
        node, clock = exchange.node, _clock.get()
        stall, stall_max = 0.0, exchange.deadline - clock()
        connection, silence, pause = None, 0.0, POLL_PAUSE_MIN
        while not connection and not self._may_connect(node):
            if node in self._hanging and (stall >= stall_max or silence >= silence_max):
                clock.has_waited(max(0.0, stall - silence_max))  # The caller counts the rest.
                raise TimeoutError
            if silence >= silence_max:
                raise TimeoutError
            completed, connects = self._completed[node], self._connects[node]
            connection = self._await_connection(node, pause)
            silence = silence + pause if self._completed[node] == completed else 0.0
            stall = stall + pause if self._connects[node] == connects else 0.0
            pause = min(2 * pause, POLL_PAUSE_MAX)
        clock.has_waited(stall if node in self._hanging else silence)
        return connection, silence

    def _await_connection(self, node: Address, seconds: float) -> _Connection | None:
        """Handing a connection from thread to thread is slow in a crowd, so it is done only while new ones hang."""
        if node not in self._hanging:
            time.sleep(seconds)
            return self._take_idle(node)
        offer, waiters = Future[_Connection](), self._waiters[os.getpid(), node]
        waiters.append(offer)
        with contextlib.suppress(TimeoutError):
            return offer.result(seconds)
        with contextlib.suppress(ValueError, IndexError):  # Another thread has changed the queue.
            waiters.remove(offer)
        return self._take_idle(node) if offer.cancel() else offer.result()

    def _give_back(self, node: Address, connection: _Connection) -> None:
        """Calls that wait come first. Otherwise a thread that calls in a loop would keep the connection."""
        waiters = self._waiters[os.getpid(), node]
        while waiters:
            try:
                offer = waiters.popleft()
            except IndexError:  # Another thread was first.
                break
            if offer.set_running_or_notify_cancel():
                offer.set_result(connection)
                return
        self._idle[node].append(connection)

    def _discard_idle(self, node: Address) -> None:
        while connection := self._take_idle(node):
            connection.socket.close()

    def _take_idle(self, node: Address) -> _Connection | None:
        while True:
            try:
                connection = self._idle[node].pop()
            except IndexError:
                return None
            if connection.is_usable():
                return connection
            connection.socket.close()


class Reservation:
    """An admitted request whose cost is an estimate. As a context it renews its slots, and releases them at the end.
    The estimate stands unless it is settled or cancelled, however the block ends."""

    def __init__(self, client: Client, estimate: Estimate) -> None:
        self.decision = estimate.decision
        self._client, self._estimate = client, estimate
        self._slots = Slots(client, Lease(client._core, self.decision))

    def settle(self, actual: Amounts) -> bool:
        """Charges or refunds the difference, and releases the slots. An attribute that `actual` omits keeps its
        estimate. False if it was settled before, or if no node answered this call or `reserve`."""
        return self._end(self._estimate.settle(actual))

    def cancel(self) -> bool:
        """Settles with 0, for work that was not done."""
        return self._end(self._estimate.cancel())

    def __enter__(self) -> Self:
        self._slots.keep()
        return self

    def __exit__(self, *_: object) -> None:
        self._end(self._estimate.keep())

    def _end(self, steps: Steps[bool] | None) -> bool:
        if not steps:
            return False
        try:
            return self._client._run(steps, finishes=True)
        finally:
            self._slots.release()


class Slots:
    """The slots of a decision, and the thread that renews them."""

    def __init__(self, client: Client, lease: Lease) -> None:
        self.lease = lease
        self._client, self._pid = client, os.getpid()
        self._ended = threading.Event()
        self._renewer: threading.Thread | None = None

    def keep(self) -> None:
        if self.lease._interval() and not self._renewer:
            self._renewer = threading.Thread(target=self._renew, name="headroom-lease", daemon=True)
            self._renewer.start()

    def release(self) -> None:
        if os.getpid() == self._pid:  # After a fork the slots are still the parent's.
            self._ended.set()
            if self._renewer:
                self._renewer.join()
            self._client._run(self.lease._release())

    def _renew(self) -> None:
        while (interval := self.lease._interval()) and not self._ended.wait(interval):
            self._client._run(self.lease._renew())


class _Connection:
    def __init__(self, core: Failover, host: Host, exchange: Exchange, time_left: Callable[[], float]) -> None:
        self.socket = _connect(host, exchange.node.port, time_left)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._stream = Tls(self.socket, core.tls, exchange.node.host) if core.tls else self.socket
        self._unsent = core.greeting
        self._decoder = Decoder()
        self._pid = os.getpid()

    def is_usable(self) -> bool:
        """False if it is the parent process's, or closed by the node: a request would be in doubt for nothing."""
        if self._pid != os.getpid():
            return False
        try:
            self.socket.setblocking(False)
            self._stream.recv(1)
        except OSError as problem:
            return isinstance(problem, BlockingIOError)
        return False

    def carry_out(self, exchange: Exchange, time_left: Callable[[], float]) -> None:
        """Completes the exchange, or closes the connection and raises."""
        try:
            self.socket.settimeout(time_left())
            exchange.sent = True
            self._stream.sendall(self._unsent + exchange.data)
            self._unsent = b""
            while not exchange.is_complete:
                self.socket.settimeout(time_left())
                if not (data := self._stream.recv(1 << 16)):
                    raise ConnectionError(CLOSED)
                exchange.answers.update(pair for pair in self._decoder.feed(data) if pair[0] in exchange.msgids)
        except BaseException:
            reset_on_close(self.socket)
            self.socket.close()
            raise


def _connect(host: Host, port: int, time_left: Callable[[], float]) -> socket.socket:
    if lookup := host.refresh():
        with contextlib.suppress(TimeoutError):
            lookup.result(host.patience(time_left()))
    *others, last = host.addresses()
    for address in others:
        with contextlib.suppress(OSError):
            return socket.create_connection((address, port), time_left())
    return socket.create_connection((last, port), time_left())
