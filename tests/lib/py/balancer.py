"""A TCP load balancer before real nodes, which passes TLS through."""
import contextlib
import itertools
import socket
import threading
import time
from collections.abc import Iterable
from typing import Self

Address = tuple[str, int]


class Balancer:
    """Gives new connections to its targets in turn. A context."""

    def __init__(self, targets: Iterable[Address]) -> None:
        self.targets = itertools.cycle(targets)
        self.chosen: list[Address] = []
        """The target of each connection so far."""
        self.accept_delay_s = self.answer_delay_s = 0.0
        self.dropped = 0
        """How many writes it has dropped on forgotten connections."""
        self._forgotten: set[socket.socket] = set()
        listener = socket.create_server(("127.0.0.1", 0))  # Every node's certificate names this address.
        self._sockets = [listener]
        self.address = f"127.0.0.1:{listener.getsockname()[1]}"
        threading.Thread(target=self._accept, args=(listener,), daemon=True).start()

    def forget(self) -> None:
        """The open connections carry nothing from now on, and neither end is told."""
        self._forgotten = set(self._sockets)

    def _accept(self, listener: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = listener.accept()
                self._sockets.append(client)
                self.chosen.append(next(self.targets))
                server = socket.create_connection(self.chosen[-1])
                self._sockets.append(server)
                for ends in (client, server, False), (server, client, True):
                    threading.Thread(target=self._copy, args=ends, daemon=True).start()

    def _copy(self, source: socket.socket, sink: socket.socket, is_answer: bool) -> None:
        time.sleep(self.accept_delay_s)
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                if is_answer:
                    time.sleep(self.answer_delay_s)
                if source in self._forgotten:
                    self.dropped += 1
                else:
                    sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for one in self._sockets:
            with one, contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
