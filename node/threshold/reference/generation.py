"""Steps 1 to 12 of the section "Key generation" of ../README.md, with honest nodes.

One object knows all seeds and computes every node's messages, so it has no copies or echoes to compare. It does not seal.
The tests in ../src/rsa/generate/tests cover liars.
"""

import math
from collections.abc import Callable
from enum import IntEnum
from itertools import count, islice, permutations

from chacha20 import key_stream
from notation import (
    E,
    Nodes,
    Shared,
    encode_set,
    has_small_factor,
    jacobi,
    pack,
    power,
    require,
    sets_of,
    sha,
    unsigned,
    used_sum,
    xof,
)
from sharing import Key, Sharing

M = 4 * 3 * 5 * 7 * 11 * 13
BATCH = 512
LIST_MAX = 64
NO_CLAIM = 255
TEST_ROUNDS = 4
BASES_PER_ROUND = 16
ONE_TIME_KEY_BYTES = 32 + 1184
SMALL_FACTOR_BITS = {2048: 20, 3072: 21}

Mail = dict[tuple[int, int], bytes]  # By sender and recipient.
Candidates = list[tuple[int, int]]  # Each has j and N_j.


class Use(IntEnum):
    FACTORS = 1
    SEARCH_MASK = 2
    X = 3
    Y = 4
    CHECK_MASK = 5


def passes(base: int, powers: list[int], n: int) -> bool:
    """Checks Boneh and Franklin's equation, given powers whose exponents add up to (p + q - 2)/4."""
    return power(base, (n - 1) // 4, n) == unsigned(math.prod(powers), n)


class Generation:
    def __init__(self, t: int, members: Nodes, bits: int, epoch: int, subject: bytes) -> None:
        """`subject` is the cluster, the digest of the officers' order and the credential."""
        self.t = t
        self.members = members
        self.bits = bits
        self.epoch = epoch
        self.size = bits // 8
        self.w = bits // 2 - 24
        self.sets = sets_of(members, t)
        self.pairs = list(permutations(members, 2))
        numbers = epoch.to_bytes(4) + bits.to_bytes(2) + t.to_bytes(1)
        self.context = sha("gen-context", subject + numbers + encode_set(members))
        self.tau = self.context
        self.seeds: dict[Nodes, bytes] = {}
        self.offsets: list[int] = []
        self.rounds: list[tuple[str, bytes]] = []

    def run(self, random: Callable[[int, int], bytes]) -> tuple[int, Sharing]:
        """Returns the chosen index and its key. `random(i, size)` draws bytes for node i."""
        self.agree_on_seeds(random)
        j, n = self.search()
        self.check_product(j, n)
        self.check_primes(j, n)
        return j, self.share(j, n)

    # Candidates

    def offset(self, tag: str) -> int:
        half = self.bits // 2
        limit = (1 << half) - (len(self.sets) * M << self.w)
        drawn = (xof(tag, self.tau + c.to_bytes(4), half) | 3 << (half - 2) | 3 for c in count())
        return next(value for value in drawn if value < limit and math.gcd(value, M) == 1)

    def draw(self, b: Nodes, use: Use, i: int, j: int, bits: int) -> int:
        """Returns R_B(use, i, j, bits)."""
        stream = key_stream(sha("gen-stream", self.seeds[b]), pack([use, i, j], 4), bits // 8)
        return int.from_bytes(stream, "little")

    def shared(self, use: Use, j: int, bits: int) -> Shared:
        return {b: self.draw(b, use, 0, j, bits) for b in self.sets}

    def factors(self, j: int) -> tuple[Shared, Shared]:
        drawn = self.shared(Use.FACTORS, j, self.bits)
        p = {b: M * (value % (1 << self.w)) for b, value in drawn.items()}
        q = {b: M * ((value >> self.bits // 2) % (1 << self.w)) for b, value in drawn.items()}
        p[self.sets[0]] += self.offsets[0]
        q[self.sets[0]] += self.offsets[1]
        return p, q

    def s(self, j: int) -> Shared:
        p, q = self.factors(j)
        return {b: p[b] + q[b] for b in self.sets}

    def f(self, j: int) -> Shared:
        return {b: value // 4 for b, value in self.s(j).items()}

    def has_form(self, n: int) -> bool:
        return n.bit_length() == self.bits and (n - math.prod(self.offsets)) % M == 0

    # Exchanges

    def send(self, step: str, mail: Mail) -> None:
        self.rounds.append((step, b"".join(mail[pair] for pair in self.pairs)))

    def broadcast(self, step: str, bodies: dict[int, bytes]) -> None:
        self.send(step, {(i, to): bodies[i] for i, to in self.pairs})
        self.tau = sha("gen-transcript", self.tau + b"".join(bodies[i] for i in self.members))
        self.send("echo", dict.fromkeys(self.pairs, self.tau))

    def reveal(self, step: str, values: dict[Nodes, bytes]) -> None:
        self.broadcast(step, {i: b"".join(values[b] for b in self.sets if i in b) for i in self.members})

    def reveal_sum(self, step: str, values: Shared, size: int) -> int:
        self.reveal(step, {b: value.to_bytes(size) for b, value in values.items()})
        return sum(values.values())

    def terms(self, left: Shared, right: Shared, use: Use, j: int, bits: int) -> dict[int, int]:
        terms = dict.fromkeys(self.members, 0)
        for b in self.sets:
            for a in self.sets:
                terms[min(set(a) & set(b))] += left[a] * right[b]
            masks = [self.draw(b, use, i, j, bits) for i in b]
            for at, i in enumerate(b):
                terms[i] += masks[at] - masks[(at + 1) % len(b)]
        return {i: term % (1 << bits) for i, term in terms.items()}

    # Steps

    def agree_on_seeds(self, random: Callable[[int, int], bytes]) -> None:
        """Runs steps 1 to 3."""
        self.broadcast("keys", {i: random(i, ONE_TIME_KEY_BYTES) for i in self.members})
        drawn = {i: {b: random(i, 32) for b in self.sets if i in b} for i in self.members}
        self.send("seeds", {(i, to): b"".join(drawn[i][b] for b in drawn[i] if to in b) for i, to in self.pairs})
        for b in self.sets:
            self.seeds[b] = sha("gen-seed", self.tau + encode_set(b) + b"".join(drawn[i][b] for i in b))
        self.reveal("hashes", {b: sha("gen-hash", seed) for b, seed in self.seeds.items()})
        self.offsets = [self.offset("gen-p0"), self.offset("gen-q0")]

    def search(self) -> tuple[int, int]:
        """Repeats steps 4 to 7, and returns j and N."""
        for batch in range(self.bits**2 // (8192 * len(self.members))):
            lists = self.shortlist(self.multiply(batch))
            for collector, place in self.claim(lists).items():
                if place != NO_CLAIM:
                    return lists[collector][place]
        raise ValueError("the search is exhausted")

    def multiply(self, batch: int) -> dict[int, Candidates]:
        """Runs step 4."""
        mail: Mail = {}
        collected = {}
        for at, collector in enumerate(self.members):
            first = BATCH * (batch * len(self.members) + at)
            indices = range(first, first + BATCH)
            terms = {j: self.terms(*self.factors(j), Use.SEARCH_MASK, j, self.bits) for j in indices}
            for i in self.members:
                mail[i, collector] = pack((row[i] for row in terms.values()), self.size)
            collected[collector] = [(j, sum(row.values()) % (1 << self.bits)) for j, row in terms.items()]
            require(all(self.has_form(n) for _, n in collected[collector]), "sum")
        self.send("terms", mail)
        return collected

    def shortlist(self, collected: dict[int, Candidates]) -> dict[int, Candidates]:
        """Runs step 5."""
        bits = SMALL_FACTOR_BITS[self.bits]
        kept = {i: [(j, n) for j, n in own if not has_small_factor(n, bits)] for i, own in collected.items()}
        lists = {i: own[:LIST_MAX] for i, own in kept.items()}
        bodies = {}
        for i, own in lists.items():
            bitmap = sum(1 << (BATCH - 1 - j % BATCH) for j, _ in own).to_bytes(BATCH // 8)
            bodies[i] = bitmap + pack((n for _, n in own), self.size).ljust(LIST_MAX * self.size, b"\0")
        self.broadcast("list", bodies)
        return lists

    def claim(self, lists: dict[int, Candidates]) -> dict[int, int]:
        """Runs steps 6 and 7."""
        mail = dict.fromkeys(self.pairs, b"")
        claims = {}
        for at, collector in enumerate(self.members):
            quorum = (self.members * 2)[at : at + self.t]
            own = lists[collector]
            powers = {i: [power(4, used_sum(i, quorum, self.f(j)), n) for j, n in own] for i in quorum}
            for i in quorum[1:]:
                mail[i, collector] = pack(powers[i], self.size)
            passing = (place for place, (_, n) in enumerate(own) if passes(4, [powers[i][place] for i in quorum], n))
            claims[collector] = next(passing, NO_CLAIM)
        self.send("powers", mail)
        self.broadcast("claim", {i: place.to_bytes(1) for i, place in claims.items()})
        return claims

    def check_product(self, j: int, n: int) -> None:
        """Runs steps 8 and 9."""
        bits = self.bits + 256
        size = bits // 8
        ring = 1 << bits
        p, q = self.factors(j)
        x, y = self.shared(Use.X, j, bits), self.shared(Use.Y, j, bits)
        terms = self.terms(x, q, Use.CHECK_MASK, j, bits)
        z = {i: (terms[i] + used_sum(i, self.members, y)) % ring for i in self.members}
        self.broadcast("triple", {i: value.to_bytes(size) for i, value in z.items()})
        r = int.from_bytes(sha("gen-challenge", self.tau))
        rho = self.reveal_sum("rho", {b: (r * p[b] + x[b]) % ring for b in self.sets}, size)
        sigma = self.reveal_sum("sigma", {b: (rho * q[b] + y[b]) % ring for b in self.sets}, size)
        require((sigma - r * n - sum(z.values())) % ring == 0, "product")

    def check_primes(self, j: int, n: int) -> None:
        """Runs step 10."""
        drawn = (xof("gen-base", n.to_bytes(self.size) + c.to_bytes(4), self.bits + 128) % n for c in count())
        all_bases = (h for h in drawn if jacobi(h, n) == 1)
        for _ in range(TEST_ROUNDS):
            bases = list(islice(all_bases, BASES_PER_ROUND))
            powers = {b: [power(h, f, n) for h in bases] for b, f in self.f(j).items()}
            self.reveal("test", {b: pack(powers[b], self.size) for b in self.sets})
            for at, h in enumerate(bases):
                require(passes(h, [powers[b][at] for b in self.sets], n), "biprime")

    def share(self, j: int, n: int) -> Sharing:
        """Runs steps 11 and 12."""
        s = self.s(j)
        residue = self.reveal_sum("residue", {b: s[b] % E for b in self.sets}, 4)
        k = pow(residue - n - 1, -1, E)
        key = Key(n)
        shares = key.shares(self.seeds)
        images = key.images(shares)
        c = {b: k * s[b] + E * shares[b] for b in self.sets}
        self.reveal("pieces", {b: c[b].to_bytes(key.share_size) + key.encode(images[b]) for b in self.sets})
        delta, rest = divmod(k * (n + 1) + 1 - sum(c.values()), E)
        require(rest == 0, "order")
        return Sharing(key, self.t, self.members, self.epoch, delta, shares, images)
