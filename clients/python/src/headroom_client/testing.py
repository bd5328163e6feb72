"""Nodes for the tests of an application. Without one, a client fails open and a test passes with no limiter at all.

    with DevNode("limits: [{name: per-key, key: api_key, rate: 2/h}]") as node:
        assert node.client().check({"api_key": "k1"})
"""

import contextlib
import os
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile
import threading
import time
from collections import deque
from typing import Any, NamedTuple, Self, Unpack

import msgpack

from ._async import AsyncClient
from ._failover import Options
from ._sync import Client
from ._wire import REQUEST_BYTES_MAX

__all__ = ["Call", "DevNode", "FakeNode"]

PATIENCE = 30.0
STRICT: Options = {"fail": "raise", "timeout": PATIENCE, "remember_denials": False}
CONFIRMATIONS = {"charge": "charged", "refund": "refunded", "reset": "reset", "report": "reported",
                 "release": "released", "renew": "renewed"}


class _Node:
    address: str
    """HOST:PORT, for the option `nodes`."""

    def __init__(self) -> None:
        self._stack = contextlib.ExitStack()

    def client(self, **options: Unpack[Options]) -> Client:
        """A client that never fails open, waits long, and asks the node each time. It is closed with the node."""
        return self._stack.enter_context(Client(self.address, **STRICT | options))

    def async_client(self, **options: Unpack[Options]) -> AsyncClient:
        """As `client`, for asyncio. Its connections end with their event loop."""
        return AsyncClient(self.address, **STRICT | options)

    def close(self) -> None:
        """Stops the node. For a client that goes on, this is an outage."""
        self._stack.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class DevNode(_Node):
    """A real `headroomd --dev` on a free port of loopback, with `limits` as the text of its limits file, or as its
    path, which ends in .yaml, .yml or .json.

    The program is `program`, else $HEADROOMD, else `headroomd` on the PATH."""

    def __init__(self, limits: str | os.PathLike[str], *, program: str | os.PathLike[str] | None = None) -> None:
        super().__init__()
        name = os.fspath(program or os.environ.get("HEADROOMD") or "headroomd")
        if not (found := shutil.which(name)):
            raise FileNotFoundError(f"there is no program {name!r}: put headroomd on the PATH, set HEADROOMD to it, "
                                    f"or use a FakeNode")
        with contextlib.ExitStack() as stack:
            folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="headroom-")))
            if isinstance(limits, str) and not re.fullmatch(r".*\.(ya?ml|json)", limits):
                (folder / "limits.yaml").write_text(limits, encoding="utf-8")
                limits = folder / "limits.yaml"
            options = ["--dev", "--rpc", "127.0.0.1:0", "--limits", os.path.abspath(limits), "--data", "data"]
            with open(folder / "log", "wb") as log:
                process = stack.enter_context(subprocess.Popen([os.path.abspath(found), *options], cwd=folder,
                                                               stdin=subprocess.DEVNULL, stdout=log, stderr=log))
            stack.callback(process.kill)
            self.address = _address_when_ready(process, folder / "log")
            self._stack = stack.pop_all()


def _address_when_ready(process: subprocess.Popen[bytes], log: pathlib.Path) -> str:
    deadline = time.monotonic() + PATIENCE
    while True:
        is_over = process.poll() is not None or time.monotonic() > deadline
        output = log.read_text(encoding="utf-8", errors="replace")
        if ready := re.search(r"event=ready .*\brpc=(\S+)\s", output):
            return ready[1]
        if is_over:
            raise RuntimeError(f"headroomd has not started:\n{output}")
        time.sleep(0.005)


class Call(NamedTuple):
    method: str
    params: dict[str, Any]


class FakeNode(_Node):
    """A stand-in for machines without `headroomd`, to which real clients and middleware connect. It counts nothing:
    each check or throttle takes the next decision of its script, and is admitted if there is none."""

    def __init__(self) -> None:
        super().__init__()
        self.calls: list[Call] = []
        """What it was asked, with the attributes' values as text."""
        self._script = deque[tuple[str, int] | None]()
        self._connections: list[socket.socket] = []
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        self._is_closing = False
        self._acceptor = threading.Thread(target=self._accept, name="headroom-fake", daemon=True)
        self._acceptor.start()
        self._stack.callback(self._stop)

    def allow(self, times: int = 1) -> None:
        """Adds admissions to the script."""
        self._script.extend([None] * times)

    def deny(self, limit: str = "test", retry_after: float = 1.0, times: int = 1) -> None:
        """Adds denials by a limit of this name to the script."""
        self._script.extend([(limit, round(retry_after * 1000))] * times)

    def _stop(self) -> None:
        self._is_closing = True
        with socket.create_connection(self._listener.getsockname()):  # Closing does not end an accept everywhere.
            self._acceptor.join()
        self._listener.close()
        for connection in self._connections:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        while not self._is_closing:
            connection, _ = self._listener.accept()
            self._connections.append(connection)
            threading.Thread(target=self._serve, args=(connection,), name="headroom-fake", daemon=True).start()

    def _serve(self, connection: socket.socket) -> None:
        requests = msgpack.Unpacker(max_buffer_size=2 * REQUEST_BYTES_MAX)
        with connection, contextlib.suppress(OSError):
            while data := connection.recv(1 << 16):
                requests.feed(data)
                connection.sendall(b"".join(msgpack.packb([1, msgid, *self._answer(method, params)])
                                            for _, msgid, method, (params,) in requests))

    def _answer(self, method: str, params: dict[str, Any]) -> tuple[str | None, object]:
        """The error and the result."""
        if method in ("auth", "placement"):
            return None, {}
        for request in params.get("requests", [params]):
            if "attributes" in request:
                request["attributes"] = {name: _text(value) for name, value in request["attributes"].items()}
        self.calls.append(Call(method, params))
        if method in ("check", "throttle"):
            return None, self._decide(params)
        if method == "check_many":
            return None, [self._decide(request) for request in params["requests"]]
        if method in CONFIRMATIONS:
            return None, {CONFIRMATIONS[method]: True}
        return f"UNIMPLEMENTED: a FakeNode has no method {method}: use a DevNode", None

    def _next_denial(self, params: dict[str, Any]) -> tuple[str, int] | None:
        """A peek leaves the script as it is. Middleware asks which limits apply with one of cost 0, which passes."""
        try:
            if params.get("peek"):
                return None if params.get("cost") == 0 else self._script[0]
            return self._script.popleft()
        except IndexError:
            return None

    def _decide(self, params: dict[str, Any]) -> dict[str, object]:
        """An admission has a row too, or no reservation would be settled."""
        denial = self._next_denial(params)
        name, wait_ms = denial or ("test", 0)
        names = [name] if denial else params.get("limits") or [name]
        row = {"allowed": not denial, "mode": "enforce", "limit": 1, "remaining": int(not denial),
               "retry_after_ms": wait_ms, "reset_after_ms": wait_ms, "window_ms": max(wait_ms, 1000)}
        return {"allowed": not denial, "action": "deny" if denial else "allow", "decided_by": denial and name,
                "retry_after_ms": wait_ms, "delay_ms": 0, "limits": [row | {"name": one} for one in names],
                "node": "fake", "region": "local"}


def _text(value: object) -> str:
    if isinstance(value, bytes):
        return value.decode(errors="replace")
    return str(value).lower() if isinstance(value, bool) else str(value)
