"""The asyncio client. An event loop has one connection to a node, and writes the calls of one turn together."""

import asyncio
import contextlib
import functools
from collections.abc import AsyncIterator, Callable, Collection, Coroutine, Generator, Iterable, Sequence
from typing import Any, Concatenate, Self, Unpack, cast

from . import _methods, _overrides
from ._admission import Admission, Amounts, Estimate, Wait
from ._clocks import LoopClock, LoopClocks
from ._decision import Decision
from ._dial import dial
from ._errors import Denied
from ._failover import Exchange, Failover, Options, Steps
from ._lease import Lease
from ._sockets import CLOSED, Host, reset_on_close
from ._wire import Address, Decoder

TURNS_MIN = 16  # A node is silent only after so many turns of the event loop. Connecting with TLS takes half of them.


def _awaitable[**P, T](method: Callable[Concatenate[Failover, P], Steps[T]]
                       ) -> Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]]:
    @functools.wraps(method)
    async def run(self: AsyncClient, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await self._run(method(self._core, *args, **kwargs))

    return run


class AsyncClient:
    """A client for the nodes of one region. It connects on first use, so it may be made before the event loop."""

    def __init__(self, nodes: str | Iterable[str] = "127.0.0.1:7400", **options: Unpack[Options]) -> None:
        self._core = Failover(nodes, options)
        self._clocks = clocks = LoopClocks(self._core.patience / TURNS_MIN)
        self._core.deadline_clock = lambda: clocks.current()()
        self._connections: dict[tuple[asyncio.AbstractEventLoop, Address], _Connection] = {}
        self._hosts = {node: Host(node.host) for node in self._core.nodes}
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
        decision = await self._run(_methods.check(self._core, attributes, cost=cost, limits=limits),
                                   on_cancel=lambda late: Lease(self._core, late)._release())
        if not decision:
            raise Denied(decision)
        slots = AsyncSlots(self, Lease(self._core, decision))
        slots.keep()
        try:
            await asyncio.sleep(decision.delay)
            yield slots.lease
        finally:
            await slots.release()

    async def wait(self, attributes: _methods.Attributes, timeout: float | None, *, cost: int = 1,
                   limits: Sequence[str] | None = None) -> Decision:
        """Returns when the call may go ahead. Raises `Denied` as soon as it is clear that this takes more than
        `timeout` seconds. A cancellation gives the units back."""
        return await self._admit(Wait(self._core, attributes, cost, limits, timeout))

    def reserve(self, attributes: _methods.Attributes, estimate: Amounts, *, cost_from: str | None = None,
                limits: Sequence[str] | None = None) -> _Reserving:
        """Checks a request at an estimated cost and waits out its delay, or raises `Denied`. The estimate is the
        request's cost, the value of the attribute `cost_from`, or a mapping of such attributes to their values. Use it
        with `await` or `async with`."""
        return _Reserving(self, Estimate(self._core, attributes, estimate, limits, cost_from))

    async def aclose(self) -> None:
        """Finishes releases and refunds that are under way, and closes this event loop's connections. A later call
        opens anew."""
        loop = asyncio.get_running_loop()
        while tasks := [task for task in self._tasks.copy() if task.get_loop() is loop and not task.done()]:
            await asyncio.wait(tasks)
        for node in self._core.nodes:
            if connection := self._connections.get((loop, node)):
                connection.task.cancel()
                await asyncio.wait([connection.task])

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def _admit(self, admission: Admission) -> Decision:
        while not admission.decision:
            pause = await self._run(admission.ask(), on_cancel=lambda _: admission.give_back())
            try:
                if pause:
                    await asyncio.sleep(pause)
            except asyncio.CancelledError:
                await self._clean_up(admission.give_back())
                raise
        return admission.decision

    async def _clean_up(self, steps: Steps[None]) -> None:
        """While an owner fails over, the steps go on in the background."""
        await asyncio.wait([self._spawn(self._run(steps))], timeout=self._core.patience)

    async def _undo[T](self, steps: Steps[T], finished: asyncio.Event, undo: Callable[[T], Steps[None]]) -> None:
        with contextlib.suppress(Exception):  # Its caller is gone.
            await finished.wait()
            await self._run(undo(await self._run(steps)))

    def _spawn[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """A task that outlives its caller's cancellation."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _run[T](self, steps: Steps[T], on_cancel: Callable[[T], Steps[None]] | None = None) -> T:
        """With `on_cancel`, a task of its own finishes the steps after a cancellation, and has their result undone."""
        with self._clocks.current():
            while True:
                try:
                    step = next(steps)
                except StopIteration as end:
                    result: T = end.value
                    return result
                finished = self._start(step)
                try:
                    await finished.wait()
                except asyncio.CancelledError:
                    if on_cancel:
                        self._spawn(self._undo(steps, finished, on_cancel))
                    raise

    def _start(self, step: Exchange | float) -> asyncio.Event:
        if isinstance(step, Exchange):
            return self._connection_to(step.node).start(step)
        finished = asyncio.Event()
        asyncio.get_running_loop().call_later(step, finished.set)
        return finished

    def _connection_to(self, node: Address) -> _Connection:
        key = asyncio.get_running_loop(), node
        if key not in self._connections:
            self._connections[key] = _Connection(self._core, node, self._hosts[node], self._clocks.current(),
                                                 on_end=lambda: self._connections.pop(key))
        return self._connections[key]


class AsyncReservation:
    """An admitted request whose cost is an estimate. As a context it renews its slots, and releases them at the end.
    The estimate stands unless it is settled or cancelled, however the block ends."""

    def __init__(self, client: AsyncClient, estimate: Estimate) -> None:
        self.decision = estimate.decision
        self._client, self._estimate = client, estimate
        self._slots = AsyncSlots(client, Lease(client._core, self.decision))

    async def settle(self, actual: Amounts) -> bool:
        """Charges or refunds the difference, and releases the slots, also if the caller is cancelled meanwhile. An
        attribute that `actual` omits keeps its estimate. False if it was settled before, or if no node answered this
        call or `reserve`."""
        return await self._end(self._estimate.settle(actual))

    async def cancel(self) -> bool:
        """Settles with 0, for work that was not done."""
        return await self._end(self._estimate.cancel())

    async def __aenter__(self) -> Self:
        self._slots.keep()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._end(self._estimate.keep())

    async def _end(self, steps: Steps[bool] | None) -> bool:
        return steps is not None and await asyncio.shield(self._client._spawn(self._settle(steps)))

    async def _settle(self, steps: Steps[bool]) -> bool:
        try:
            return await self._client._run(steps)
        finally:
            await self._slots.release()


class _Reserving:
    """Lets `reserve` follow both `await` and `async with`."""

    def __init__(self, client: AsyncClient, estimate: Estimate) -> None:
        self._client, self._estimate = client, estimate

    def __await__(self) -> Generator[Any, None, AsyncReservation]:
        yield from self._client._admit(self._estimate).__await__()
        return AsyncReservation(self._client, self._estimate)

    async def __aenter__(self) -> AsyncReservation:
        self._reservation = await self
        return await self._reservation.__aenter__()

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._reservation.__aexit__(kind, error, traceback)


class AsyncSlots:
    """The slots of a decision, and the task that renews them."""

    def __init__(self, client: AsyncClient, lease: Lease) -> None:
        self.lease = lease
        self._client = client
        self.are_held = self.lease._interval() is not None
        self._renewer: asyncio.Task[None] | None = None

    def keep(self) -> None:
        if self.are_held and not self._renewer:
            self._renewer = asyncio.create_task(self._renew())

    async def release(self) -> None:
        if self.are_held:
            self.are_held = False
            if self._renewer:
                self._renewer.cancel()
            await self._client._clean_up(self.lease._release())

    async def _renew(self) -> None:
        while interval := self.lease._interval():
            await asyncio.sleep(interval)
            await self._client._run(self.lease._renew())


class _Connection(asyncio.Protocol):
    """Its task connects, and ends with the connection. So the end of the event loop closes it too."""

    def __init__(self, core: Failover, node: Address, host: Host, clock: LoopClock, on_end: Callable[[], object]
                 ) -> None:
        self._loop, self._clock = asyncio.get_running_loop(), clock
        self._greeting = core.greeting
        self._batch: dict[Exchange, None] = {}  # To be written at the end of this turn.
        self._on_end = on_end
        self._transport: asyncio.Transport | None = None
        self._decoder = Decoder()
        self._heard_at = self._clock()
        self._has_ended = False
        self._waiters: dict[Exchange, asyncio.Event] = {}
        self._timers: dict[Exchange, asyncio.TimerHandle] = {}
        self._exchanges: dict[int, Exchange] = {}  # By msgid.
        self.task = self._loop.create_task(self._stay_open(core, node, host), name=f"headroom-{node}")
        self.task.add_done_callback(lambda _: self._end(ConnectionError("the client was closed")))

    def start(self, exchange: Exchange) -> asyncio.Event:
        """The event is set when the exchange is complete or has a problem."""
        is_busy = bool(self._transport and self._waiters)
        self._exchanges.update(dict.fromkeys(exchange.msgids, exchange))
        self._waiters[exchange] = finished = asyncio.Event()
        if is_busy:
            if not self._batch:
                self._loop.call_soon(self._send_batch)
            self._batch[exchange] = None
        else:
            self._send([exchange])
            self._set_timer(exchange, self._clock())
        return finished

    def _send_batch(self) -> None:
        batch, self._batch, now = self._batch, {}, self._clock()
        self._send(batch)
        for exchange in batch:
            self._set_timer(exchange, now)

    def _set_timer(self, exchange: Exchange, quiet_since: float) -> None:
        delay = exchange.expires_at(quiet_since) - self._clock()
        self._timers[exchange] = self._loop.call_later(delay, self._on_timer, exchange, quiet_since)

    def _on_timer(self, exchange: Exchange, quiet_since: float) -> None:
        now, quiet_since = self._clock(), max(quiet_since, self._heard_at)
        if now < exchange.expires_at(quiet_since):
            self._set_timer(exchange, quiet_since)
        elif exchange.sent and now >= quiet_since + exchange.patience:
            self._end(TimeoutError())
        else:
            self._finish(exchange, TimeoutError())

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._heard_at = self._clock()
        if self._has_ended:
            self._transport.abort()
            return
        self._transport.write(self._greeting)
        self._send(self._waiters)

    def data_received(self, data: bytes) -> None:
        self._heard_at = self._clock()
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

    async def _stay_open(self, core: Failover, node: Address, host: Host) -> None:
        try:
            if lookup := host.refresh():
                with contextlib.suppress(TimeoutError):
                    async with self._clock.timeout(host.patience(core.timeout)):
                        await asyncio.wrap_future(lookup)
            async with self._clock.timeout(core.timeout):
                await dial(self, core, node, host.addresses(), self._clock)
            await self._loop.create_future()
        except OSError as problem:
            self._end(problem)

    def _send(self, exchanges: Collection[Exchange]) -> None:
        if self._transport and not self._transport.is_closing():  # Else it is not open yet, or about to end.
            for exchange in exchanges:
                exchange.sent = True
            self._transport.write(b"".join(exchange.data for exchange in exchanges))

    def _finish(self, exchange: Exchange, problem: OSError | None = None) -> None:
        exchange.problem = problem
        for msgid in exchange.msgids:
            del self._exchanges[msgid]
        if exchange in self._batch:
            del self._batch[exchange]
        else:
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
