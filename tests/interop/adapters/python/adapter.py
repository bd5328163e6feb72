"""The Python client's adapter for clients/conformance/. Its further mode `asyncio-agent` uses the AsyncClient."""
import asyncio
import concurrent.futures
import contextlib
import inspect
import json
import os
import signal
import ssl
import sys
import time

import headroom

FLOOD_THREADS = 500


def client_options(given):
    options = {name: given[name] for name in ("nodes", "fail", "token", "direct", "remember_denials") if name in given}
    if "timeout_ms" in given:
        options["timeout"] = given["timeout_ms"] / 1000
    if "tls_ca" in given:
        options["tls"] = ssl.create_default_context(cafile=given["tls_ca"])
    return options


async def result(value):
    return await value if inspect.isawaitable(value) else value


def interrupt(*_):
    raise KeyboardInterrupt


def compute(ms):
    ends_at = time.thread_time() + ms / 1000
    while time.thread_time() < ends_at:
        pass


class Waiter:
    """A blocking `wait` in a process of its own, since only a main thread can be interrupted."""

    def __init__(self, client, *arguments):
        self.pid = os.fork()
        if self.pid == 0:
            with contextlib.suppress(BaseException):
                signal.signal(signal.SIGTERM, interrupt)
                client.wait(*arguments)
            os._exit(0)

    def cancel(self):
        os.kill(self.pid, signal.SIGTERM)
        os.waitpid(self.pid, 0)


class Agent:
    """Each call is a method. The blocking client blocks the event loop, which has nothing else to do."""

    def __init__(self, kind, options):
        self.seen, self.waiting = [], []
        self.client, self.leases = kind(**options, on_event=self.seen.append), contextlib.AsyncExitStack()
        self.is_async = kind is headroom.AsyncClient
        self.held = self.reservation = None

    async def check(self, **arguments):
        decision = await result(self.client.check(**arguments))
        return {"allowed": decision.allowed, "failed": decision.failure is not None, "degraded": decision.degraded,
                "remembered": decision.remembered, "refundable": decision.refundable,
                "decided_by": decision.decided_by,
                "remaining": {limit.name: limit.remaining for limit in decision.limits}}

    async def throttle(self, name, rate):
        decision = await result(self.client.throttle(name, rate))
        return {"allowed": decision.allowed, "policy": headroom.response_headers(decision)["RateLimit-Policy"]}

    async def flood(self, attributes, calls, work_ms):
        def work(decision):
            compute(work_ms * decision.allowed)
            return decision

        async def handle():
            return work(await self.client.check(attributes))

        if self.is_async:
            decisions = await asyncio.gather(*(handle() for _ in range(calls)))
        else:
            with concurrent.futures.ThreadPoolExecutor(FLOOD_THREADS) as pool:
                decisions = list(pool.map(lambda _: work(self.client.check(attributes)), range(calls)))
        return {"allowed": sum(map(bool, decisions)), "failed": sum(bool(one.failure) for one in decisions)}

    async def events(self):
        events = [{"method": event.method, "allowed": getattr(event.decision, "allowed", None),
                   "error": event.error and event.error.code} for event in self.seen]
        self.seen.clear()
        return {"events": events}

    async def charge(self, **arguments):
        return {"done": await result(self.client.charge(**arguments))}

    async def refund(self, **arguments):
        return {"done": await result(self.client.refund(**arguments))}

    async def report(self, attributes, status, age_ms=None, **more):
        await result(self.client.report(attributes, status, age=age_ms and age_ms / 1000, **more))

    async def lease(self, attributes):
        enter = self.leases.enter_async_context if self.is_async else self.leases.enter_context
        self.held = await result(enter(self.client.lease(attributes)))
        return {"allowed": True}

    async def lost(self):
        return {"lost": self.held.lost}

    async def release(self):
        await self.leases.aclose()

    async def wait(self, attributes, timeout_ms, cancel_after_ms=None):
        """A signal is what cancels a blocking call."""
        seconds = cancel_after_ms and cancel_after_ms / 1000
        if seconds and not self.is_async:
            signal.signal(signal.SIGALRM, interrupt)
            signal.setitimer(signal.ITIMER_REAL, seconds)
        try:
            async with asyncio.timeout(seconds):
                return {"allowed": (await result(self.client.wait(attributes, timeout_ms / 1000))).allowed}
        except (KeyboardInterrupt, TimeoutError):
            return {"cancelled": True}

    async def waiters(self, attributes, calls, timeout_ms):
        arguments = attributes, timeout_ms / 1000
        self.waiting += [asyncio.create_task(self.client.wait(*arguments)) if self.is_async
                         else Waiter(self.client, *arguments) for _ in range(calls)]

    async def cancel_waiters(self, calls):
        for waiter in self.waiting[:calls]:
            waiter.cancel()
            if self.is_async:
                await asyncio.wait([waiter])
        del self.waiting[:calls]

    async def reserve_and_fail(self, attributes, estimate):
        with contextlib.suppress(BrokenPipeError):
            async with contextlib.AsyncExitStack() as stack:
                enter = stack.enter_async_context if self.is_async else stack.enter_context
                await result(enter(self.client.reserve(attributes, estimate)))
                raise BrokenPipeError

    async def cancel(self):
        await result(self.reservation.cancel())

    async def reserve(self, attributes, estimate):
        self.reservation = await result(self.client.reserve(attributes, estimate))
        return {"allowed": True}

    async def settle(self, actual):
        return {"done": await result(self.reservation.settle(actual))}

    async def run(self):
        while line := await asyncio.to_thread(sys.stdin.readline):
            arguments = json.loads(line)
            try:
                output = await getattr(self, arguments.pop("call"))(**arguments) or {}
            except headroom.Denied:
                output = {"allowed": False}
            except headroom.Error as error:
                output = {"error": error.code}
            print(json.dumps(output), flush=True)
        await self.cancel_waiters(len(self.waiting))
        await result(self.client.aclose() if self.is_async else self.client.close())


def main(mode, text):
    given = json.loads(text)
    if not mode.endswith("agent"):
        import frameworks
        import servers
        (frameworks.SERVERS.get(mode) or getattr(servers, mode))(given, client_options(given))
    else:
        kind = {"agent": headroom.Client, "asyncio-agent": headroom.AsyncClient}[mode]
        asyncio.run(Agent(kind, client_options(given)).run())


if __name__ == "__main__":
    main(*sys.argv[1:])
