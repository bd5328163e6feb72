"""A proxy in front of the gossip ports of real nodes, which can delay or stop the connections between two regions."""
import asyncio
import contextlib
import itertools
import multiprocessing
import time
import typing

PORT_OFFSET = 2000
POLL_S = 0.02
START_S_MAX = 60
FORK = multiprocessing.get_context("fork")


class End(typing.NamedTuple):
    """Where a node listens. The proxy listens PORT_OFFSET above."""
    region: str
    host: str
    port: int


class Proxy:
    """A context. It has a process of its own, so that a busy test does not delay packets. A node dials from its own
    address, so the proxy knows where a connection comes from. `is_dead` and `delay_s` hold a shared value for each
    pair of a dialling and a listening region."""

    def __init__(self, ends: list[End], delay_s: float) -> None:
        self.ends = ends
        pairs = list(itertools.product({end.region for end in ends}, repeat=2))
        self.is_dead = {pair: FORK.RawValue("b") for pair in pairs}
        self.delay_s = {pair: FORK.RawValue("d", 0 if pair[0] == pair[1] else delay_s) for pair in pairs}
        self.is_listening = FORK.Event()
        self.process = FORK.Process(target=lambda: asyncio.run(self.serve()), daemon=True)

    def __enter__(self) -> typing.Self:
        self.process.start()
        assert self.is_listening.wait(START_S_MAX), "the proxy did not start"
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.join()

    async def serve(self) -> None:
        servers = [await self.listen(end) for end in self.ends]
        self.is_listening.set()
        await asyncio.gather(*(server.serve_forever() for server in servers))

    async def listen(self, end: End) -> asyncio.Server:
        async def connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            host = writer.get_extra_info("peername")[0]
            pair = next(other.region for other in self.ends if other.host == host), end.region
            with contextlib.suppress(OSError), contextlib.closing(writer):
                far_reader, far_writer = await asyncio.open_connection(end.host, end.port)
                await asyncio.gather(self.carry(reader, far_writer, pair), self.carry(far_reader, writer, pair))

        return await asyncio.start_server(connect, end.host, end.port + PORT_OFFSET)

    async def carry(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, pair: tuple[str, str]) -> None:
        """What is stuck arrives when the link is back, unless its connection has ended by then."""
        chunks = asyncio.Queue()

        async def deliver() -> None:
            with contextlib.closing(writer):
                while chunk := await chunks.get():
                    due, data = chunk
                    await asyncio.sleep(due - time.monotonic())
                    while self.is_dead[pair].value:
                        if reader.at_eof() or reader.exception():
                            return
                        await asyncio.sleep(POLL_S)
                    if not writer.is_closing():
                        writer.write(data)

        delivering = asyncio.create_task(deliver())
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 16):
                chunks.put_nowait((time.monotonic() + self.delay_s[pair].value, data))
        chunks.put_nowait(None)
        await delivering
