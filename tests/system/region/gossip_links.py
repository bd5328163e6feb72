"""Regions of real nodes whose gossip passes a proxy, which delays it and can stop it from one region to another."""
import asyncio
import contextlib
import itertools
import multiprocessing
import time

import cluster
import regions
import scrape

PROXY_PORT_OFFSET = 2000
POLL_S = 0.02
FORK = multiprocessing.get_context("fork")


def address(node):
    return f"tcp://{node.host}:{node.gossip_port + PROXY_PORT_OFFSET}"


class World(regions.World):
    """The proxy has a process of its own, so that a busy test does not delay packets. A node dials from its region's
    address, so the proxy knows where a connection comes from."""

    def __init__(self, build, folder, limits, names, delay_s=0.02, **options):
        self.delay_s = delay_s
        self.is_dead = {pair: FORK.RawValue("b") for pair in itertools.product(names, names)}
        self.is_listening = FORK.Event()
        self.proxy = FORK.Process(target=lambda: asyncio.run(self.serve()), daemon=True)
        super().__init__(build, folder, limits, names, **{"size": 1, **options})
        self.all = [node for region in self.regions.values() for node in region.nodes]

    def write(self, node, weights=None):
        seeds = [address(other) for region in self.regions.values() for other in region.nodes]
        super().write(node, weights, join=seeds, advertise={"gossip": address(node)})

    def __enter__(self):
        self.proxy.start()
        assert self.is_listening.wait(cluster.START_S_MAX), "the proxy did not start"
        return self

    def __exit__(self, kind, value, trace):
        try:
            super().__exit__(kind, value, trace)
        finally:
            self.proxy.kill()
            self.proxy.join()

    def cut(self, *pairs):
        """Pairs such as "eu us", in the place of the earlier ones. The connections that eu dials to us are stuck, as
        behind a firewall that drops their packets. Those that us dials go on."""
        for pair, is_dead in self.is_dead.items():
            is_dead.value = " ".join(pair) in pairs

    def metrics(self, name):
        return scrape.Samples(self.nodes(name))

    async def serve(self):
        servers = [await self.listen(node) for node in self.all]
        self.is_listening.set()
        await asyncio.gather(*(server.serve_forever() for server in servers))

    async def listen(self, node):
        async def connect(reader, writer):
            host = writer.get_extra_info("peername")[0]
            pair = next(name for name, region in self.regions.items() if region.host == host), node.region
            with contextlib.suppress(OSError), contextlib.closing(writer):
                far_reader, far_writer = await asyncio.open_connection(node.host, node.gossip_port)
                await asyncio.gather(self.carry(reader, far_writer, pair), self.carry(far_reader, writer, pair))

        return await asyncio.start_server(connect, node.host, node.gossip_port + PROXY_PORT_OFFSET)

    async def carry(self, reader, writer, pair):
        """What is stuck arrives when the link is back, unless its connection has ended by then."""
        chunks = asyncio.Queue()
        delay_s = 0 if pair[0] == pair[1] else self.delay_s

        async def deliver():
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
                chunks.put_nowait((time.monotonic() + delay_s, data))
        chunks.put_nowait(None)
        await delivering
