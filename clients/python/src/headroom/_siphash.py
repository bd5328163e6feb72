"""SipHash-2-4 with 128 bits of output and a key of zeros, as forward auth uses it to shorten a value."""

import struct

MASK = (1 << 64) - 1


def siphash_hex(data: bytes) -> str:
    state = 0x736F6D6570736575, 0x646F72616E646F6D ^ 0xEE, 0x6C7967656E657261, 0x7465646279746573
    for (word,) in struct.iter_unpack("<Q", data + bytes(7 - len(data) % 8) + bytes([len(data) & 0xFF])):
        a, b, c, d = state
        a, b, c, d = _rounds(2, a, b, c, d ^ word)
        state = a ^ word, b, c, d
    a, b, c, d = state
    a, b, c, d = _rounds(4, a, b, c ^ 0xEE, d)
    first = a ^ b ^ c ^ d
    a, b, c, d = _rounds(4, a, b ^ 0xDD, c, d)
    return f"{first:016x}{a ^ b ^ c ^ d:016x}"


def _rounds(count: int, a: int, b: int, c: int, d: int) -> tuple[int, int, int, int]:
    for _ in range(count):
        a, c = (a + b) & MASK, (c + d) & MASK
        b, d = _rotate(b, 13) ^ a, _rotate(d, 16) ^ c
        a, c = (_rotate(a, 32) + d) & MASK, (c + b) & MASK
        b, d = _rotate(b, 17) ^ c, _rotate(d, 21) ^ a
        c = _rotate(c, 32)
    return a, b, c, d


def _rotate(word: int, bits: int) -> int:
    return (word << bits) & MASK | word >> (64 - bits)
