"""The blocking client. Each call that is under way has a connection to itself; idle ones are kept for the next."""

import contextlib
import functools
import os
import socket
import ssl
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from typing import Concatenate, ParamSpec, Self, TypeVar, Unpack

from . import _methods, _overrides
from ._errors import Denied
from ._failover import Exchange, Failover, Options, Steps
from ._lease import Lease
from ._sockets import CLOSED, reset_on_close, shuffled
from ._wire import Address, Decoder

P = ParamSpec("P")
T = TypeVar("T")


def _blocking(method: Callable[Concatenate[Failover, P], Steps[T]]) -> Callable[Concatenate["Client", P], T]:
    @functools.wraps(method)
    def run(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self._run(method(self._core, *args, **kwargs))

    return run


class Client:
    """A client for the nodes of one region. Threads may share it, and it survives a fork. It connects on first use."""

    def __init__(self, nodes: str | Iterable[str] = "127.0.0.1:7400", **options: Unpack[Options]) -> None:
        self._core = Failover(nodes, options)
        self._idle = {node: deque[_Connection]() for node in self._core.nodes}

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
        lease, ended, pid = Lease(self._core, decision), threading.Event(), os.getpid()
        renewer = threading.Thread(target=self._renew, args=(lease, ended), name="headroom-lease", daemon=True)
        if lease._interval():
            renewer.start()
        try:
            time.sleep(decision.delay)
            yield lease
        finally:
            if renewer.ident and os.getpid() == pid:  # After a fork the slots are still the parent's.
                ended.set()
                renewer.join()
                self._run(lease._release())

    def close(self) -> None:
        """Closes the idle connections. A later call opens a new one."""
        for node in self._idle:
            while connection := self._take_idle(node):
                connection.socket.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _renew(self, lease: Lease, ended: threading.Event) -> None:
        while (interval := lease._interval()) and not ended.wait(interval):
            self._run(lease._renew())

    def _run(self, steps: Steps[T]) -> T:
        while True:
            try:
                step = next(steps)
            except StopIteration as end:
                result: T = end.value
                return result
            if not isinstance(step, Exchange):
                time.sleep(step)
                continue
            try:
                connection = self._take_idle(step.node) or _Connection(self._core, step)
                connection.carry_out(step)
                self._idle[step.node].append(connection)
            except OSError as problem:
                step.problem = problem

    def _take_idle(self, node: Address) -> "_Connection | None":
        while True:
            try:
                connection = self._idle[node].pop()
            except IndexError:
                return None
            if connection.is_usable():
                return connection
            connection.socket.close()


class _Connection:
    def __init__(self, core: Failover, exchange: Exchange) -> None:
        self.socket = _connect(exchange)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if core.tls:
            self.socket = core.tls.wrap_socket(self.socket, server_hostname=exchange.node.host)
        self._unsent = core.greeting
        self._decoder = Decoder()
        self._pid = os.getpid()

    def is_usable(self) -> bool:
        """False if it is the parent process's, or closed by the node: a request would be in doubt for nothing."""
        if self._pid != os.getpid():
            return False
        try:
            self.socket.setblocking(False)
            self.socket.recv(1)
        except OSError as problem:
            return isinstance(problem, BlockingIOError | ssl.SSLWantReadError)
        return False

    def carry_out(self, exchange: Exchange) -> None:
        """Completes the exchange, or closes the connection and raises."""
        try:
            self.socket.settimeout(_time_left(exchange))
            exchange.sent = True
            self.socket.sendall(self._unsent + exchange.data)
            self._unsent = b""
            while not exchange.is_complete:
                self.socket.settimeout(_time_left(exchange))
                if not (data := self.socket.recv(1 << 16)):
                    raise ConnectionError(CLOSED)
                exchange.answers.update(pair for pair in self._decoder.feed(data) if pair[0] in exchange.msgids)
        except BaseException:
            reset_on_close(self.socket)
            self.socket.close()
            raise


def _time_left(exchange: Exchange) -> float:
    now = time.monotonic()
    if now >= exchange.deadline:
        raise TimeoutError
    return exchange.expires_at(now) - now


def _connect(exchange: Exchange) -> socket.socket:
    *others, last = _resolve(exchange.node.host, _time_left(exchange))
    for host in others:
        with contextlib.suppress(OSError):
            return socket.create_connection((host, exchange.node.port), _time_left(exchange))
    return socket.create_connection((last, exchange.node.port), _time_left(exchange))


def _resolve(host: str, timeout: float) -> list[str]:
    """Looks a name up in a thread, because `getaddrinfo` has no timeout."""
    with contextlib.suppress(socket.gaierror):
        return shuffled(socket.getaddrinfo(host, None, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST))
    found = Future[list[str]]()

    def look_up() -> None:
        try:
            found.set_result(shuffled(socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)))
        except OSError as problem:
            found.set_exception(problem)

    threading.Thread(target=look_up, name="headroom-dns", daemon=True).start()
    return found.result(timeout)
