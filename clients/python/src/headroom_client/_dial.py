"""How the asyncio client opens a connection."""

import asyncio
import contextlib
import itertools
from collections.abc import Sequence

from ._clocks import LoopClock
from ._failover import Failover
from ._wire import Address


class _Race(asyncio.Protocol):
    """Gives the first connection that is ready to the real protocol, and drops the others."""

    def __init__(self, protocol: asyncio.Protocol) -> None:
        self._protocol = protocol
        self._is_over = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        if self._is_over:
            transport.close()
            return
        self._is_over = True
        transport.set_protocol(self._protocol)
        self._protocol.connection_made(transport)


async def dial(protocol: asyncio.Protocol, core: Failover, node: Address, hosts: Sequence[str], clock: LoopClock
               ) -> None:
    """Tries the addresses in turn. An attempt that is silent goes on beside the next, because its node may only be
    slow. The next may be at the same address, where a load balancer chooses another node. The caller sets a timeout."""
    race = _Race(protocol)

    async def attempt(host: str) -> OSError | None:
        try:
            await asyncio.get_running_loop().create_connection(
                lambda: race, host, node.port, ssl=core.tls, server_hostname=node.host if core.tls else None)
        except OSError as problem:
            return problem
        return None

    pending = set[asyncio.Task[OSError | None]]()
    try:
        for begun, host in enumerate(itertools.cycle(hosts), 1):
            pending.add(asyncio.create_task(attempt(host)))
            problem = None
            with contextlib.suppress(TimeoutError):
                async with clock.timeout(core.patience):
                    while pending and not (problem and begun < len(hosts)):
                        done, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
                        for task in done:
                            if not (problem := task.result()):
                                return
            if problem and not pending and begun >= len(hosts):
                raise problem
    finally:
        for task in pending:
            task.cancel()
