"""Three regions on loopback for main_use.py: their addresses, the files of `headroom init`, the processes, and the
delayed links between them."""
import contextlib
import dataclasses
import pathlib
import random
import ssl
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable, Mapping

import everyday

REGIONS = ("eu", "us", "ap")
NODES = 3  # of a region
DELAY_MS = 40  # each way
CUT_S = 0.2  # the relay looks at its file every 50 ms
PORT = 17400  # the first of a host; below the ports that the kernel hands out
LOG_CHARACTERS = 2000


@dataclasses.dataclass(frozen=True)
class Address:
    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"

    def plus(self, ports: int) -> Address:
        return Address(self.host, self.port + ports)


class World:
    """It has loopback addresses and a folder of its own. Its processes end with the stack."""

    def __init__(self, build: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.build, self.stack = build, stack
        self.folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.prod = self.folder / "prod"
        self.ca = self.prod / "ca/ca.pem"
        self.links = self.folder / "links"
        self.network = "127.{}.{}".format(*random.SystemRandom().sample(range(1, 255), 2))
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def host(self, region: str, number: int = 0) -> str:
        """The links know a region by its host number 0."""
        return f"{self.network}.{10 * (REGIONS.index(region) + 1) + number}"

    def init(self, nodes: Mapping[str, Iterable[Address]]) -> None:
        """Runs `headroom init`. The other servers use its certificates too, so that TLS costs all the same."""
        regions = [f"{region}={','.join(map(str, addresses))}" for region, addresses in nodes.items()]
        subprocess.run([self.build / "headroom", "init", self.prod, *regions, "--data", "data"], check=True,
                       stdout=subprocess.DEVNULL)

    def node_folder(self, region: str, number: int) -> pathlib.Path:
        return self.prod / "nodes" / f"{region}-{number + 1}"

    def tls_context(self) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=self.ca)

    def spawn(self, name: str, argv: Iterable[object], environment: Mapping[str, str] | None = None) -> int:
        """Returns the process id."""
        with open(self.folder / f"{name}.log", "wb") as log:
            process = subprocess.Popen([*map(str, argv)], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                       cwd=self.folder, env=environment)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        self.processes[name] = process
        return process.pid

    def require_running(self) -> None:
        for name, process in self.processes.items():
            if process.poll() is not None:
                log = (self.folder / f"{name}.log").read_text(errors="replace")[-LOG_CHARACTERS:]
                raise RuntimeError(f"{name} has ended with status {process.returncode}:\n{log}")

    def until(self, what: str, condition: Callable[[], bool]) -> None:
        """A server that cannot be reached is not ready yet."""
        def holds() -> bool:
            self.require_running()
            try:
                return condition()
            except OSError:
                return False
        everyday.cluster.until(what, holds)

    def link(self, relays: Iterable[tuple[str, Address, Address]] = ()) -> None:
        """A relay leads from one address to a server of its region. It delays connections from the other regions."""
        lines = [f"delay {DELAY_MS}ms", *(f"region {region} {self.host(region)}" for region in REGIONS),
                 *(f"relay {region} {outer} {inner}" for region, outer, inner in relays)]
        self.links.write_text("\n".join(lines) + "\n")
        self.spawn("links", [self.build / "headroom-chaos", "links", self.links])

    def cut(self, region: str) -> None:
        new = self.links.with_suffix(".new")
        new.write_text(f"{self.links.read_text()}cut {region}\n")
        new.replace(self.links)
        time.sleep(CUT_S)
