"""The clocks of deadlines. They leave out the delay that a busy process causes itself, which is not a node's silence:
a client that took it for that would fail open just when its limits are needed."""

import asyncio
import contextlib
import time
import weakref
from collections.abc import AsyncIterator

TICK = 0.01


class LoopClock:
    """While calls are under way, it gains at most `step` in one turn of its event loop."""

    def __init__(self, step: float) -> None:
        self._step, self._calls, self._lost = step, 0, 0.0
        self._ticked_at: float | None = None

    def __call__(self) -> float:
        now = time.monotonic()
        return (now if self._ticked_at is None else min(now, self._ticked_at + self._step)) - self._lost

    def __enter__(self) -> None:
        """For the time of a call."""
        self._calls += 1
        if self._ticked_at is None:
            self._tick()

    def __exit__(self, *_: object) -> None:
        self._calls -= 1

    @contextlib.asynccontextmanager
    async def timeout(self, seconds: float) -> AsyncIterator[None]:
        """As `asyncio.timeout`, by this clock."""
        timer: asyncio.TimerHandle

        def look() -> None:
            nonlocal timer
            if (left := ends_at - self()) > 0:
                timer = loop.call_later(left, look)
            else:
                limit.reschedule(loop.time())

        loop, ends_at = asyncio.get_running_loop(), self() + seconds
        async with asyncio.timeout(None) as limit:
            timer = loop.call_later(seconds, look)
            try:
                yield
            finally:
                timer.cancel()

    def _tick(self) -> None:
        now = time.monotonic()
        if self._ticked_at is not None:
            self._lost += max(0.0, now - self._ticked_at - self._step)
        self._ticked_at = now if self._calls else None
        if self._calls:
            asyncio.get_running_loop().call_later(min(TICK, self._step / 2), self._tick)


class LoopClocks:
    """A clock for each event loop that uses a client."""

    def __init__(self, step: float) -> None:
        self._step = step
        self._clocks = weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, LoopClock]()

    def current(self) -> LoopClock:
        loop = asyncio.get_running_loop()
        return self._clocks.get(loop) or self._clocks.setdefault(loop, LoopClock(self._step))


class CallClock:
    """Each blocking call's own. It stands still while the process computes, since the caller then waits for its turn,
    and it gains at most `step` between two readings. A wait that has run out counts in full."""

    def __init__(self, step: float) -> None:
        self._step = step
        self._base = self._latest = 0.0
        self._wall, self._cpu = time.monotonic(), time.process_time()

    def __call__(self) -> float:
        gain = time.monotonic() - self._wall
        if gain > TICK:  # Reading the processor's time is a system call.
            cpu = time.process_time()
            self._restart(max(self._latest, self._base + min(gain - (cpu - self._cpu), self._step)))
        else:
            self._latest = self._base + gain
        return self._latest

    def has_waited(self, seconds: float) -> None:
        """A wait that began at the last reading has run out."""
        self._restart(self._latest + seconds)

    def _restart(self, now: float) -> None:
        self._base = self._latest = now
        self._wall, self._cpu = time.monotonic(), time.process_time()
