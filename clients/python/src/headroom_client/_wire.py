"""Node addresses and MessagePack-RPC messages. No I/O."""

import uuid
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address, IPv6Address
from typing import Any, NamedTuple, Self
from urllib.parse import urlsplit

import msgpack

from ._errors import InvalidArgument, parse_error

DEFAULT_PORT = 7400
REQUEST_BYTES_MAX = 1 << 20
RESPONSE_BYTES_MAX = 64 << 20
DEPTH_MAX = 16


class Address(NamedTuple):
    host: str
    port: int

    @classmethod
    def parse(cls, text: str) -> Self:
        if not isinstance(text, str):
            raise TypeError(f"a node is text such as '10.0.0.1:7400', not {text!r}")
        try:
            url = urlsplit("//" + text.strip().removeprefix("tcp://"))
            if url.hostname and url.hostname.encode("idna") and url.port != 0 and not (url.path or url.username):
                return cls(url.hostname, url.port or DEFAULT_PORT)
        except ValueError:
            pass
        raise ValueError(f"a node is HOST, HOST:PORT or [IPV6]:PORT of its RPC port, not {text!r}")

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def _plain(value: object) -> object:
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, uuid.UUID | IPv4Address | IPv6Address):
        return str(value)
    raise TypeError(f"a value of type {type(value).__name__} cannot be sent")


def _fits(values: Iterable[object], levels: int) -> bool:
    for value in values:
        if value is None or isinstance(value, (str, int, bytes)):  # The usual case, for speed.
            continue
        if isinstance(value, (dict, list, tuple, Mapping)) and not (
                levels and _fits(value.values() if isinstance(value, (dict, Mapping)) else value, levels - 1)):
            return False
    return True


def encode(msgid: int, method: str, params: Mapping[str, object]) -> bytes:
    try:
        message: bytes = msgpack.packb((0, msgid, method, (params,)), default=_plain)
    except (TypeError, ValueError, OverflowError) as problem:
        raise InvalidArgument("INVALID_ARGUMENT", str(problem)) from None
    # In both cases the node would close the connection, which looks like an outage to every call on it.
    if len(message) > REQUEST_BYTES_MAX:
        raise InvalidArgument("INVALID_ARGUMENT", f"the request is over {REQUEST_BYTES_MAX} bytes")
    if not _fits(params.values(), DEPTH_MAX - 3):  # The message, its params and their map are the first levels.
        raise InvalidArgument("INVALID_ARGUMENT", f"the request has over {DEPTH_MAX} levels")
    return message


class Decoder:
    """Turns the bytes of one connection into responses."""

    def __init__(self) -> None:
        self._unpacker = msgpack.Unpacker(max_buffer_size=RESPONSE_BYTES_MAX, max_array_len=1 << 20)

    def feed(self, data: bytes) -> list[tuple[int, Any]]:
        """Each complete response as its msgid, and its result or Error. Raises ConnectionError for anything else."""
        try:
            self._unpacker.feed(data)
            return [_response(message) for message in self._unpacker]
        except (ValueError, msgpack.UnpackException):
            raise ConnectionError("the answer is not MessagePack-RPC: is this the node's RPC port?") from None


def _response(message: object) -> tuple[int, Any]:
    match message:
        case [1, int(msgid), None, result]:
            return msgid, result
        case [1, int(msgid), str(error), None]:
            return msgid, parse_error(error)
    raise ValueError("not a response")
