"""Makes reference/generation-vectors.json: every round of two generations."""

import json
from hashlib import sha256
from itertools import count

from generation import Generation
from notation import Nodes, by_name, is_prime, require, xof
from sharing import deal

NOTE = (
    "Whole attempts. cluster, order and credential are bytes 01, 02 and 03 repeated; epoch 1. "
    "Draw c (from 0) of site i is XOF(gen-vector, label i c), i in 2 bytes and c in 4: "
    "first 1216 bytes in place of the one-time key, then 32 for each of its B. "
    "A round is its name and the first 8 bytes of SHA-256 of all bodies to other sites, "
    "by sender and then recipient, seeds unsealed. Labels were chosen for short searches."
)
BITS = 2048
MESSAGE = "never whole"


def case(t: int, members: Nodes, label: str) -> dict[str, object]:
    draws = {i: count() for i in members}

    def random(i: int, size: int) -> bytes:
        return xof("gen-vector", label.encode() + i.to_bytes(2) + next(draws[i]).to_bytes(4), 8 * size).to_bytes(size)

    attempt = Generation(t, members, BITS, epoch=1, subject=b"\x01" * 32 + b"\x02" * 32 + b"\x03" * 16)
    j, sharing = attempt.run(random)
    p, q = (sum(summands.values()) for summands in attempt.factors(j))
    require(is_prime(p) and is_prime(q), "the factors are prime")
    dealt = deal(p, q, t, members, attempt.seeds)
    require(dealt.encode_order() == sharing.encode_order(), "the shares are a dealer's")
    return {
        "t": t,
        "members": members,
        "bits": BITS,
        "label": label,
        "context": attempt.context.hex(),
        "seeds": by_name(attempt.seeds, bytes.hex),
        "p0": f"{attempt.offsets[0]:x}",
        "q0": f"{attempt.offsets[1]:x}",
        "rounds": [f"{step} {sha256(bodies).digest()[:8].hex()}" for step, bodies in attempt.rounds],
        "j": j,
        "p": f"{p:x}",
        "q": f"{q:x}",
        "transcript": attempt.tau.hex(),
        "order_sha256": sha256(sharing.encode_order()).hexdigest(),
        "state": sharing.encode_state().hex(),
        "shares_sha256": {i: sha256(sharing.encode_shares(i)).hexdigest() for i in members},
        "message": MESSAGE,
        "signature": sharing.sign(MESSAGE).hex(),
    }


def make() -> str:
    cases = [case(2, (1, 2, 3), "5"), case(3, (1, 2, 4, 5, 7), "3")]
    return json.dumps({"note": NOTE, "cases": cases}, indent=1) + "\n"
