"""The section "Notation" of ../README.md, and the number theory that Python's library lacks.

These programs use the symbols of that page. They are not for real keys: nothing is constant-time or wiped.
"""

import hashlib
import math
from collections.abc import Callable, Iterable
from functools import cache
from itertools import combinations
from typing import TypeVar

E = 65537

Nodes = tuple[int, ...]
Shared = dict[Nodes, int]  # One number for each set B.
Value = TypeVar("Value")


def require(holds: bool, check: str) -> None:
    if not holds:
        raise ValueError(f"the check '{check}' does not hold")


def pack(values: Iterable[int], size: int) -> bytes:
    return b"".join(value.to_bytes(size) for value in values)


def encode_set(nodes: Nodes) -> bytes:
    return len(nodes).to_bytes(1) + pack(nodes, 2)


def tagged(tag: str, data: bytes) -> bytes:
    return f"warifu-rsa-{tag}-v1\n".encode() + data


def sha(tag: str, data: bytes) -> bytes:
    """Returns H(tag, data)."""
    return hashlib.sha256(tagged(tag, data)).digest()


def xof(tag: str, data: bytes, bits: int) -> int:
    size = (bits + 7) // 8
    blocks = (hashlib.sha512(tagged(tag, data) + i.to_bytes(4)).digest() for i in range((size + 63) // 64))
    return int.from_bytes(b"".join(blocks)[:size]) % (1 << bits)


def unsigned(a: int, n: int) -> int:
    """Returns abs(a)."""
    return min(a % n, -a % n)


def power(base: int, exponent: int, n: int) -> int:
    return unsigned(pow(base, exponent, n), n)


def sets_of(members: Nodes, t: int) -> list[Nodes]:
    return list(combinations(members, len(members) - t + 1))


def used_by(node: int, quorum: Nodes, shared: Shared) -> Shared:
    """Selects the sets whose first holder in the quorum is this node."""
    return {b: value for b, value in shared.items() if min(set(b) & set(quorum)) == node}


def used_sum(node: int, quorum: Nodes, shared: Shared) -> int:
    return sum(used_by(node, quorum, shared).values())


def by_name(values: dict[Nodes, Value], show: Callable[[Value], object]) -> dict[str, object]:
    """Names each set as the vector files do: "1,3"."""
    return {",".join(map(str, b)): show(value) for b, value in values.items()}


@cache
def product_of_primes(bits: int) -> int:
    """Multiplies the primes below 2^bits."""
    factors = [p for p in range(2, 1 << bits) if all(p % r for r in range(2, math.isqrt(p) + 1))]
    while len(factors) > 1:
        factors = [math.prod(factors[at : at + 2]) for at in range(0, len(factors), 2)]
    return factors[0]


def has_small_factor(n: int, bits: int) -> bool:
    """Looks for a prime factor below 2^bits. The first test only saves time."""
    return math.gcd(n, product_of_primes(12)) != 1 or math.gcd(n, product_of_primes(bits)) != 1


def is_prime(p: int) -> bool:
    """Runs Miller-Rabin with fixed bases, which is enough for a large random number."""
    if has_small_factor(p, 16):
        return False
    twos = ((p - 1) & (1 - p)).bit_length() - 1
    starts = (pow(base, (p - 1) >> twos, p) for base in range(2, 22))
    return all(y == 1 or p - 1 in (pow(y, 1 << i, p) for i in range(twos)) for y in starts)


def jacobi(a: int, n: int) -> int:
    sign = 1
    while a := a % n:
        while a % 2 == 0:
            a //= 2
            if n % 8 in (3, 5):
                sign = -sign
        if a % 4 == n % 4 == 3:
            sign = -sign
        a, n = n, a
    return sign if n == 1 else 0
