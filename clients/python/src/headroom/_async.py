"""The asyncio client. An event loop has one connection to a node, and writes the calls of one turn together."""

import asyncio
import contextlib
import functools
import socket
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Coroutine, Iterable, Sequence
from typing import Any, Concatenate, ParamSpec, Self, TypeAlias, TypeVar, Unpack, cast

from . import _methods, _overrides
from ._decision import Decision
from ._errors import Denied
from ._failover import Exchange, Failover, Options, Steps
from ._lease import Lease
from ._sockets import CLOSED, reset_on_close, shuffled
from ._wire import Address, Decoder

P = ParamSpec("P")
T = TypeVar("T")
Release: TypeAlias = Callable[[], Awaitable[None]]


def _awaitable(method: Callable[Concatenate[Failover, P], Steps[T]]
               ) -> Callable[Concatenate["AsyncClient", P], Coroutine[Any, Any, T]]:
    @functools.wraps(method)
    async def run(self: "AsyncClient", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await self._run(method(self._core, *args, **kwargs))

    return run


class AsyncClient:
    """A client for the nodes of one region. It connects on first use, so it may be made before the event loop."""

    def __init__(self, nodes: str | Iterable[str] = "127.0.0.1:7400", **options: Unpack[Options]) -> None:
        self._core = Failover(nodes, options)
        self._connections: dict[tuple[asyncio.AbstractEventLoop, Address], _Connection] = {}
        self._tasks: set[asyncio.Task[Any]] = set()

    check = _awaitable(_methods.check)
    check_many = _awaitable(_methods.check_many)
    throttle = _awaitable(_methods.throttle)
    charge = _awaitable(_methods.charge)
    refund = _awaitable(_methods.refund)
    reset = _awaitable(_methods.reset)
    report = _awaitable(_methods.report)
    usage = _awaitable(_methods.usage)
    renew = _awaitable(_methods.renew)
    release = _awaitable(_methods.release)
    set_override = _awaitable(_overrides.set_override)
    get_override = _awaitable(_overrides.get_override)
    delete_override = _awaitable(_overrides.delete_override)
    list_overrides = _awaitable(_overrides.list_overrides)
    call = _awaitable(_methods.call)
    pipeline = _awaitable(_methods.pipeline)

    @contextlib.asynccontextmanager
    async def lease(self, attributes: _methods.Attributes, *, cost: int = 1, limits: Sequence[str] | None = None
                    ) -> AsyncIterator[Lease]:
        """Checks a request and waits out its delay, or raises `Denied`. A task renews its slots during the block, and
        they are released at the end, also after a cancellation."""
        lease, release = await self._acquire(attributes, cost, limits)
        if not lease.decision:
            raise Denied(lease.decision)
        try:
            await asyncio.sleep(lease.decision.delay)
            yield lease
        finally:
            await release()

    async def aclose(self) -> None:
        """Finishes releases that are under way, and closes this event loop's connections. A later call opens anew."""
        loop = asyncio.get_running_loop()
        if tasks := [task for task in self._tasks.copy() if task.get_loop() is loop]:
            await asyncio.wait(tasks)
        for node in self._core.nodes:
            if connection := self._connections.get((loop, node)):
                connection.task.cancel()
                await asyncio.wait([connection.task])

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def _acquire(self, attributes: _methods.Attributes, cost: int = 1, limits: Sequence[str] | None = None,
                       max_delay: float | None = None, other_path: bytes | None = None) -> tuple[Lease, Release]:
        """Checks a request, and renews its slots until the returned function is called."""
        check = _methods.check(self._core, attributes, cost=cost, limits=limits, max_delay=max_delay,
                               other_path=other_path)
        lease = Lease(self._core, await self._run(check, on_cancel=self._release_unwanted))
        renewer = asyncio.create_task(self._renew(lease)) if lease._interval() else None

        async def release() -> None:
            nonlocal renewer
            if renewer:
                renewer.cancel()
                renewer = None
                # While the owner fails over, the release goes on in the background.
                await asyncio.wait([self._spawn(self._run(lease._release()))], timeout=self._core.patience)

        return lease, release

    async def _renew(self, lease: Lease) -> None:
        while interval := lease._interval():
            await asyncio.sleep(interval)
            await self._run(lease._renew())

    async def _release_unwanted(self, check: Steps[Decision], finished: asyncio.Event) -> None:
        with contextlib.suppress(Exception):  # Its caller is gone.
            await finished.wait()
            await self._run(Lease(self._core, await self._run(check))._release())

    def _spawn(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """A task that outlives its caller's cancellation."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _run(self, steps: Steps[T],
                   on_cancel: Callable[[Steps[T], asyncio.Event], Coroutine[Any, Any, None]] | None = None) -> T:
        """After a cancellation, `on_cancel` takes over the remaining steps in a task of its own."""
        while True:
            try:
                step = next(steps)
            except StopIteration as end:
                result: T = end.value
                return result
            if isinstance(step, Exchange):
                finished = self._connection_to(step.node).start(step)
            else:
                finished = asyncio.Event()
                asyncio.get_running_loop().call_later(step, finished.set)
            try:
                await finished.wait()
            except asyncio.CancelledError:
                if on_cancel:
                    self._spawn(on_cancel(steps, finished))
                raise

    def _connection_to(self, node: Address) -> "_Connection":
        key = asyncio.get_running_loop(), node
        if key not in self._connections:
            self._connections[key] = _Connection(self._core, node, on_end=lambda: self._connections.pop(key))
        return self._connections[key]


class _Connection(asyncio.Protocol):
    """Its task connects, and ends with the connection. So the end of the event loop closes it too."""

    def __init__(self, core: Failover, node: Address, on_end: Callable[[], object]) -> None:
        self._loop = asyncio.get_running_loop()
        self._greeting = core.greeting
        self._batch: dict[Exchange, float] = {}  # To be written at the end of this turn; when each was started.
        self._on_end = on_end
        self._transport: asyncio.Transport | None = None
        self._decoder = Decoder()
        self._heard_at = time.monotonic()
        self._has_ended = False
        self._waiters: dict[Exchange, asyncio.Event] = {}
        self._timers: dict[Exchange, asyncio.TimerHandle] = {}
        self._exchanges: dict[int, Exchange] = {}  # By msgid.
        self.task = self._loop.create_task(self._stay_open(core, node), name=f"headroom-{node}")
        self.task.add_done_callback(lambda _: self._end(ConnectionError("the client was closed")))

    def start(self, exchange: Exchange) -> asyncio.Event:
        """The event is set when the exchange is complete or has a problem."""
        is_busy = bool(self._transport and self._waiters)
        self._exchanges.update(dict.fromkeys(exchange.msgids, exchange))
        self._waiters[exchange] = finished = asyncio.Event()
        if is_busy:
            if not self._batch:
                self._loop.call_soon(self._send_batch)
            self._batch[exchange] = time.monotonic()
        else:
            self._send([exchange])
            self._set_timer(exchange, time.monotonic())
        return finished

    def _send_batch(self) -> None:
        """The time that other tasks took until now does not count against the node."""
        batch, self._batch, now = self._batch, {}, time.monotonic()
        self._send(batch)
        for exchange, started_at in batch.items():
            exchange.deadline += now - started_at
            self._set_timer(exchange, now)

    def _set_timer(self, exchange: Exchange, quiet_since: float) -> None:
        """The loop reads before it runs timers, so a stall of its own is not taken for the node's silence."""
        delay = exchange.expires_at(quiet_since) - time.monotonic()
        self._timers[exchange] = self._loop.call_later(delay, self._on_timer, exchange, quiet_since)

    def _on_timer(self, exchange: Exchange, quiet_since: float) -> None:
        now, quiet_since = time.monotonic(), max(quiet_since, self._heard_at)
        if now < exchange.expires_at(quiet_since):
            self._set_timer(exchange, quiet_since)
        elif exchange.sent and now >= quiet_since + exchange.patience:
            self._end(TimeoutError())
        else:
            self._finish(exchange, TimeoutError())

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._heard_at = time.monotonic()
        if self._has_ended:
            self._transport.abort()
            return
        self._transport.write(self._greeting)
        self._send(self._waiters)

    def data_received(self, data: bytes) -> None:
        self._heard_at = time.monotonic()
        try:
            responses = self._decoder.feed(data)
        except ConnectionError as problem:
            self._end(problem)
            return
        for msgid, outcome in responses:
            if exchange := self._exchanges.get(msgid):
                exchange.answers[msgid] = outcome
                if exchange.is_complete:
                    self._finish(exchange)

    def eof_received(self) -> None:
        self._end(ConnectionError(CLOSED))

    def connection_lost(self, exc: Exception | None) -> None:
        self._end(ConnectionError(str(exc or CLOSED)))

    async def _stay_open(self, core: Failover, node: Address) -> None:
        try:
            async with asyncio.timeout(core.timeout):
                resolved = await self._loop.getaddrinfo(node.host, None, type=socket.SOCK_STREAM)
            *others, last = shuffled(resolved)
            for host in others:
                with contextlib.suppress(OSError):
                    await self._connect(core, node, host, core.patience)
                    break
            else:
                await self._connect(core, node, last, core.timeout)
            await self._loop.create_future()
        except OSError as problem:
            self._end(problem)

    async def _connect(self, core: Failover, node: Address, host: str, timeout: float) -> None:
        async with asyncio.timeout(timeout):
            await self._loop.create_connection(lambda: self, host, node.port, ssl=core.tls,
                                               server_hostname=node.host if core.tls else None)

    def _send(self, exchanges: Collection[Exchange]) -> None:
        if self._transport and not self._transport.is_closing():  # Else it is not open yet, or about to end.
            for exchange in exchanges:
                exchange.sent = True
            self._transport.write(b"".join(exchange.data for exchange in exchanges))

    def _finish(self, exchange: Exchange, problem: OSError | None = None) -> None:
        exchange.problem = problem
        for msgid in exchange.msgids:
            del self._exchanges[msgid]
        if self._batch.pop(exchange, None) is None:
            self._timers.pop(exchange).cancel()
        self._waiters.pop(exchange).set()

    def _end(self, problem: OSError) -> None:
        if self._has_ended:
            return
        self._has_ended = True
        self._on_end()
        self.task.cancel()
        if self._transport and not self._transport.is_closing():
            if self._waiters:
                reset_on_close(self._transport.get_extra_info("socket"))
            self._transport.abort()
        for exchange in list(self._waiters):
            self._finish(exchange, problem)
