"""The key stream of ChaCha20, as RFC 8439 defines it."""

import struct

WORD = 0xFFFFFFFF
CONSTANT = b"expand 32-byte k"
COLUMNS = [(0, 4, 8, 12), (1, 5, 9, 13), (2, 6, 10, 14), (3, 7, 11, 15)]
DIAGONALS = [(0, 5, 10, 15), (1, 6, 11, 12), (2, 7, 8, 13), (3, 4, 9, 14)]


def quarter_round(a: int, b: int, c: int, d: int) -> tuple[int, int, int, int]:
    for first, second in (16, 12), (8, 7):
        a = (a + b) & WORD
        d ^= a
        d = (d << first | d >> 32 - first) & WORD
        c = (c + d) & WORD
        b ^= c
        b = (b << second | b >> 32 - second) & WORD
    return a, b, c, d


def block(key: bytes, counter: int, nonce: bytes) -> bytes:
    start = struct.unpack("<16I", CONSTANT + key + counter.to_bytes(4, "little") + nonce)
    x = list(start)
    for a, b, c, d in (COLUMNS + DIAGONALS) * 10:
        x[a], x[b], x[c], x[d] = quarter_round(x[a], x[b], x[c], x[d])
    return struct.pack("<16I", *((end + begin) & WORD for end, begin in zip(x, start, strict=True)))


def key_stream(key: bytes, nonce: bytes, size: int) -> bytes:
    return b"".join(block(key, counter, nonce) for counter in range((size + 63) // 64))[:size]
