"""The Python client's adapter for clients/conformance/. Its further mode `asyncio-agent` uses the AsyncClient."""
import asyncio
import contextlib
import inspect
import json
import signal
import socket
import ssl
import sys
import threading

import headroom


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


class Agent:
    """Each call is a method. The blocking client blocks the event loop, which has nothing else to do."""

    def __init__(self, client):
        self.client, self.leases = client, contextlib.AsyncExitStack()
        self.is_async = isinstance(client, headroom.AsyncClient)
        self.held = self.reservation = None

    async def check(self, **arguments):
        decision = await result(self.client.check(**arguments))
        return {"allowed": decision.allowed, "failed": decision.failure is not None, "degraded": decision.degraded,
                "remembered": decision.remembered, "decided_by": decision.decided_by,
                "remaining": {limit.name: limit.remaining for limit in decision.limits}}

    async def charge(self, **arguments):
        return {"done": await result(self.client.charge(**arguments))}

    async def refund(self, **arguments):
        return {"done": await result(self.client.refund(**arguments))}

    async def report(self, attributes, status):
        await result(self.client.report(attributes, status))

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

    async def reserve(self, attributes, estimate):
        self.reservation = await result(self.client.reserve(attributes, estimate))
        return {"allowed": True}

    async def settle(self, actual):
        await result(self.reservation.settle(actual))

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
        await result(self.client.aclose() if self.is_async else self.client.close())


def serve(given):
    import uvicorn
    from headroom.asgi import RateLimitMiddleware
    from starlette.applications import Starlette
    from starlette.middleware import Middleware
    from starlette.responses import PlainTextResponse, StreamingResponse
    from starlette.routing import Mount, Route

    async def hold():
        yield "ok"
        await asyncio.Event().wait()

    async def handle(request):
        test = request.headers.get("x-test", "200")
        if test == "crash":
            raise RuntimeError("a crash was asked for")
        return StreamingResponse(hold()) if test == "hold" else PlainTextResponse("ok", int(test))

    options = {name: given[name] for name in ("attributes", "trusted_proxies", "x_ratelimit_headers", "report")
               if name in given}
    if "max_delay_ms" in given:
        options["max_delay"] = given["max_delay_ms"] / 1000
    app = Starlette(routes=[Route("/{rest:path}", handle, methods=["GET", "POST", "DELETE"])],
                    middleware=[Middleware(RateLimitMiddleware, **options, **client_options(given))])
    if "mount" in given:
        app = Starlette(routes=[Mount(given["mount"], app)])
    server = uvicorn.Server(uvicorn.Config(app, proxy_headers=False, log_level="warning"))

    def exit_at_the_end_of_input():
        sys.stdin.read()
        server.should_exit = True

    threading.Thread(target=exit_at_the_end_of_input).start()
    listener = socket.create_server(("127.0.0.1", 0))
    print(listener.getsockname()[1], flush=True)
    server.run([listener])


def main(mode, text):
    if mode == "asgi":
        serve(json.loads(text))
    else:
        kind = {"agent": headroom.Client, "asyncio-agent": headroom.AsyncClient}[mode]
        asyncio.run(Agent(kind(**client_options(json.loads(text)))).run())


if __name__ == "__main__":
    main(*sys.argv[1:])
