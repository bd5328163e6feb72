"""SipHash-2-4 with 128 bits of output, as nodes use it to place a key and forward auth to shorten a value."""

import struct

MASK = (1 << 64) - 1
State = tuple[int, int, int, int]


def siphash_hex(data: bytes) -> str:
    """Both halves, under a key of zeros."""
    a, b, c, d = _absorb(bytes(16), data)
    first = a ^ b ^ c ^ d
    a, b, c, d = _rounds(4, a, b ^ 0xDD, c, d)
    return f"{first:016x}{a ^ b ^ c ^ d:016x}"


def siphash_first_half(key: bytes, data: bytes) -> int:
    a, b, c, d = _absorb(key, data)
    return a ^ b ^ c ^ d


def _absorb(key: bytes, data: bytes) -> State:
    low, high = struct.unpack("<QQ", key)
    a, b = low ^ 0x736F6D6570736575, high ^ 0x646F72616E646F6D ^ 0xEE
    c, d = low ^ 0x6C7967656E657261, high ^ 0x7465646279746573
    for (word,) in struct.iter_unpack("<Q", data + bytes(7 - len(data) % 8) + bytes([len(data) & 0xFF])):
        a, b, c, d = _rounds(2, a, b, c, d ^ word)
        a ^= word
    return _rounds(4, a, b, c ^ 0xEE, d)


def _rounds(count: int, a: int, b: int, c: int, d: int) -> State:
    """The rotations are written out, because a call costs more than one of them."""
    for _ in range(count):
        a, c = (a + b) & MASK, (c + d) & MASK
        b, d = (b << 13 & MASK | b >> 51) ^ a, (d << 16 & MASK | d >> 48) ^ c
        a, c = ((a << 32 | a >> 32) + d) & MASK, (c + b) & MASK
        b, d = (b << 17 & MASK | b >> 47) ^ c, (d << 21 & MASK | d >> 43) ^ a
        c = c << 32 & MASK | c >> 32
    return a, b, c, d
