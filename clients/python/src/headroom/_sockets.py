"""What both clients do with their sockets."""

import contextlib
import random
import socket
import struct
from collections.abc import Sequence
from typing import Any

CLOSED = "the node closed the connection"


def shuffled(resolved: Sequence[tuple[Any, ...]]) -> list[str]:
    """The addresses of a `getaddrinfo` result in random order, so that one name can stand for several nodes."""
    return random.sample([entry[4][0] for entry in resolved], len(resolved))


def reset_on_close(sock: socket.socket) -> None:
    """A stalled node that wakes up drops the requests of a connection that was reset. Their retries went elsewhere."""
    with contextlib.suppress(OSError):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
