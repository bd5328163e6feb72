"""What both clients do with their sockets, and how they find a node's addresses."""

import contextlib
import ipaddress
import os
import random
import socket
import ssl
import struct
import threading
from collections.abc import Callable
from concurrent.futures import Future

CLOSED = "the node closed the connection"
REFRESH_WAIT = 0.05


class Host:
    """The addresses of a name. They stay in use while DNS is slow or down.

    `getaddrinfo` has no timeout, so each lookup gets a thread. A pool that the application shares could be busy."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._is_numeric = _is_numeric(name)
        self._addresses = [name] if self._is_numeric else []
        self._problem: OSError | None = None
        self._lookup: Future[None] | None = None
        self._pid = os.getpid()

    def refresh(self) -> Future[None] | None:
        """Starts a lookup, or returns the one that is under way. None for a numeric host."""
        if not self._is_numeric and (not self._lookup or self._lookup.done() or self._pid != os.getpid()):
            lookup = Future[None]()
            lookup.set_running_or_notify_cancel()  # A caller that stops waiting cannot cancel it for the others.
            try:
                threading.Thread(target=self._look_up, args=(lookup,), name="headroom-dns", daemon=True).start()
            except RuntimeError:  # The interpreter is exiting, or has no room for another thread.
                self._look_up(lookup)
            self._lookup, self._pid = lookup, os.getpid()
        return self._lookup

    def patience(self, time_left: float) -> float:
        """How long to wait for a lookup."""
        return min(REFRESH_WAIT, time_left / 2) if self._addresses else time_left

    def addresses(self) -> list[str]:
        """In random order, so that one name can stand for several nodes. Raises if no lookup has succeeded yet."""
        if not (addresses := self._addresses):
            raise ConnectionError(str(self._problem)) if self._problem else TimeoutError()
        return random.sample(addresses, len(addresses))

    def _look_up(self, lookup: Future[None]) -> None:
        try:
            found = socket.getaddrinfo(self._name, None, type=socket.SOCK_STREAM)
            self._addresses = [str(entry[4][0]) for entry in found]
        except OSError as problem:
            self._problem = problem
        finally:
            lookup.set_result(None)


class Tls:
    """TLS on a blocking socket. `wrap_socket` fails under gevent if the context is older than gevent's patches."""

    def __init__(self, sock: socket.socket, context: ssl.SSLContext, host: str) -> None:
        self._socket, self._received, self._unsent = sock, ssl.MemoryBIO(), ssl.MemoryBIO()
        try:
            self._tls = context.wrap_bio(self._received, self._unsent, server_hostname=host)
            self._complete(self._tls.do_handshake)
        except BaseException:
            sock.close()
            raise

    def sendall(self, data: bytes) -> None:
        self._complete(lambda: self._tls.write(data))

    def recv(self, size: int) -> bytes:
        return self._complete(lambda: self._tls.read(size))

    def _complete[T](self, operation: Callable[[], T]) -> T:
        while True:
            try:
                return operation()
            except ssl.SSLWantReadError:
                pass
            finally:
                if self._unsent.pending:
                    self._socket.sendall(self._unsent.read())
            if not self._received.write(self._socket.recv(1 << 16)):
                raise ConnectionError(CLOSED)


def _is_numeric(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def reset_on_close(sock: socket.socket) -> None:
    """A stalled node that wakes up drops the requests of a connection that was reset. Their retries went elsewhere."""
    with contextlib.suppress(OSError):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
