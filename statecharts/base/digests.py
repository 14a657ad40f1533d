"""Stable hashes, used to store ids compactly and to derive message ids."""

from functools import lru_cache
from hashlib import blake2b

_BLAKE2B_64 = blake2b(digest_size=8)


@lru_cache(maxsize=4096)  # sources and players recur in every message
def digest64(text: str) -> int:
    """Return a 64-bit hash of an id, enough to distinguish the few ids that a seat stores."""
    digest = _BLAKE2B_64.copy()
    digest.update(text.encode())
    return int.from_bytes(digest.digest())


def digest128(*parts: object) -> str:
    """Return a 128-bit hash of a sequence of values, in hexadecimal.

    >>> digest128("a", 1) == digest128("a", 1) != digest128("a1")
    True
    """
    text = "".join([f"{len(part)}:{part}" for part in map(str, parts)])
    return blake2b(text.encode(), digest_size=16).hexdigest()
