"""Parts of an HTTP request as attribute values. These must equal forward auth's (node/door/http/), byte for byte, so
that a client has the same counters at a gateway and in the middleware."""

import re
import socket
from collections.abc import Iterable, Sequence
from ipaddress import ip_network
from urllib.parse import quote, unquote_to_bytes

from ._errors import InvalidArgument
from ._siphash import siphash_hex

VALUE_BYTES_MAX = 1024
START_BYTES_MAX = VALUE_BYTES_MAX - 33  # Leaves room for "#" and the hash.
FORWARDED_LINES_MAX = 8
LOOPBACK = bytes([127, 0, 0, 1])
IPV4_MAPPED = bytes(10) + b"\xff\xff"
NAMED_NETWORKS = {
    "loopback": ["127.0.0.0/8", "::1/128"],
    "private": ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"],
}
_MERGED_BYTES = re.sub(rb"[^a-z0-9]", b"-", bytes(range(256)).lower())


def value(raw: bytes) -> bytes:
    """Any bytes as a valid value. What is too long or no text becomes its start, "#" and a hash of the whole."""
    if len(raw) <= VALUE_BYTES_MAX and _is_text(raw):
        return raw
    end = START_BYTES_MAX
    while START_BYTES_MAX - 3 < end < len(raw) and raw[end] & 0xC0 == 0x80:  # Not within a character.
        end -= 1
    start = raw[:end]
    if not _is_text(start):
        start = _escape(start)
    return start + b"#" + siphash_hex(raw).encode()


def _is_text(raw: bytes) -> bool:
    return 0 not in raw and (raw.isascii() or raw.decode(errors="replace").encode() == raw)


def _escape(raw: bytes) -> bytes:
    escaped = bytearray()
    for byte in raw:
        if len(escaped) + 3 > START_BYTES_MAX:
            break
        escaped += bytes([byte]) if 0 < byte < 0x80 else b"%%%02X" % byte
    return bytes(escaped)


def host(authority: bytes) -> bytes:
    """In lower case, without the port and a final dot."""
    name = b"".join(authority.partition(b"]")[:2]) if authority.startswith(b"[") else authority.partition(b":")[0]
    return value(name.rstrip(b".")).lower()


_PLAIN = re.compile(rb"(?:/[A-Za-z0-9_~-][A-Za-z0-9_~.-]*)*/?")
_TARGET = re.compile(rb"(?:[A-Za-z]+://[^/?#]*)?([^?#]*)")
_ESCAPE = re.compile(rb"%(25)*([0-9A-Fa-f]{2})")
_SEPARATOR = re.compile(rb"([/\\]|%(?:25)*(?:2[Ff]|5[Cc]))")
_ROUTE_BYTE = re.compile(rb"[A-Za-z0-9_~./\\-]")
_CONTROL = re.compile(rb"[\x00-\x1f\x7f]|%00")


def target_path(target: bytes) -> bytes:
    match = _TARGET.match(target)
    return match[1] if match else b""


def _is_encoded_twice(escape: re.Match[bytes]) -> bool:
    """Only for a byte that can spell a route. Other bytes stay encoded once, as in a URL within a path."""
    return bool(escape[1] and _ROUTE_BYTE.match(bytes([int(escape[2], 16)])))


def _decode(escape: re.Match[bytes]) -> bytes:
    return bytes([int(escape[2], 16)]) if _is_encoded_twice(escape) else unquote_to_bytes(escape[0])


def path(target: bytes, keeps_dots: bool = False) -> bytes:
    """Without the query, parameters, repeated slashes and dot segments, and with escapes decoded.

    Raises InvalidArgument for a path that servers take to different routes."""
    if 0 < len(target) <= VALUE_BYTES_MAX and _PLAIN.fullmatch(target):
        return target
    written = target_path(target)
    names: list[bytes] = []
    has_control, has_split_parameters = bool(_CONTROL.search(written)), False
    goes_up, is_unclear = False, any(map(_is_encoded_twice, _ESCAPE.finditer(written)))
    parts = _SEPARATOR.split(written)
    for segment, separator in zip(parts[::2], [*parts[1::2], b""]):
        encoded, semicolon, _ = segment.partition(b";")
        name = _ESCAPE.sub(_decode, encoded)
        ends_in_name = name not in (b"", b".") and (keeps_dots or name != b"..")
        has_control |= bool(_CONTROL.search(name[:1] + name[-1:]))
        has_split_parameters |= bool(semicolon) and separator not in (b"", b"/")
        is_unclear |= separator not in (b"", b"/") or bool(semicolon and not ends_in_name)
        is_unclear |= bool(separator and not name and names)
        if ends_in_name:
            names.append(name)
        elif name == b"..":
            goes_up = True
            del names[-1:]
    if has_control:
        raise _unclear("a control character")
    if has_split_parameters:
        raise _unclear("an encoded slash or a backslash after a semicolon")
    if goes_up and is_unclear:
        raise _unclear('".." and segments that servers split differently')
    return value((b"/" + b"/".join(names if ends_in_name else [*names, b""]))[:VALUE_BYTES_MAX])


def without_root(target: bytes, decoded: str, root: str) -> bytes | None:
    """What follows the prefix `root`, however the client has escaped that. `decoded` is the server's reading of the
    target. None if that has no such prefix, because a proxy has removed it already."""
    if not (decoded + "/").startswith(root + "/"):
        return None
    spellings = (b"(?:%s|%%(?i:%02x))" % (re.escape(bytes([byte])), byte) for byte in root.encode(errors="replace"))
    match = re.match(b"".join(spellings) + rb"(?:/|%2[Ff]|\Z)", target)
    return b"/" + target[match.end():] if match else quote(decoded[len(root):] or "/", errors="replace").encode()


def other_path(target: bytes) -> bytes | None:
    """As a server reads it that does not resolve "..". None if that makes no difference."""
    other = path(target, keeps_dots=True)
    return None if other == path(target) else other


def _unclear(cause: str) -> InvalidArgument:
    return InvalidArgument("INVALID_ARGUMENT", f"the path has {cause}")


def literal_path(target: bytes) -> bytes:
    """As a server reads it that normalizes nothing: escapes but those of slashes and backslashes are decoded once."""
    decoded = unquote_to_bytes(re.sub(rb"%(?=2[Ff]|5[Cc])", b"%25", target_path(target)))
    return value(decoded[:VALUE_BYTES_MAX] or b"/")


def merged_name(header: bytes) -> bytes:
    """Servers in the style of CGI turn every sign in a name into "_", so X_Api_Key is X-Api-Key to them."""
    return header.translate(_MERGED_BYTES)


class Proxies:
    """Finds the client behind trusted proxies. None trusts a peer on a private network for the last entry only."""

    def __init__(self, trusted: Iterable[str] | None) -> None:
        self._are_named = trusted is not None
        names = NAMED_NETWORKS if trusted is None else [trusted] if isinstance(trusted, str) else trusted
        networks = [ip_network(text, strict=False) for name in names for text in NAMED_NETWORKS.get(name, [name])]
        self._ranges = [(network[0].packed, network[-1].packed) for network in networks]

    def client(self, peer: str, forwarded_for: Sequence[bytes]) -> str:
        """A peer without an IP address, as on a Unix socket, counts as loopback."""
        client = _parse_address(peer) or LOOPBACK
        if forwarded_for and self._trusts(client):
            entries = b",".join(forwarded_for[-FORWARDED_LINES_MAX:]).decode("latin-1").split(",")
            for entry in filter(None, (entry.strip(" \t") for entry in reversed(entries))):
                address = _parse_address(entry)
                client = address or client
                if not (address and self._are_named and self._trusts(address)):
                    break
        return socket.inet_ntop(socket.AF_INET if len(client) == 4 else socket.AF_INET6, client)

    def _trusts(self, address: bytes) -> bool:
        return any(len(first) == len(address) and first <= address <= last for first, last in self._ranges)


def _parse_address(entry: str) -> bytes | None:
    """Of "1.2.3.4:80", "[::1]:80" and "fe80::1%eth0" the address alone, in 4 or 16 bytes."""
    if entry.startswith("["):
        entry = entry[1:].partition("]")[0]
    elif entry.count(":") == 1:
        entry = entry.partition(":")[0]
    entry = entry.partition("%")[0]
    try:
        return socket.inet_pton(socket.AF_INET6 if ":" in entry else socket.AF_INET, entry).removeprefix(IPV4_MAPPED)
    except (OSError, ValueError):
        return None
