"""Stable hashes, used to store ids compactly and to derive message ids."""

from functools import cache, lru_cache
from hashlib import blake2b
from zlib import crc32

from msgspec import json
from pydantic import BaseModel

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


def non_default_fields(value: BaseModel) -> dict[str, object]:
    """Return the fields of a model that are required or differ from their defaults."""
    defaults = _defaults(type(value))
    return {name: field for name, field in vars(value).items() if field != defaults[name]}


@cache
def _defaults(model: type[BaseModel]) -> dict[str, object]:
    """Return each field's default. For a required field, that is a marker that equals no value."""
    fields = model.model_fields
    return {name: field.get_default(call_default_factory=True) for name, field in fields.items()}


_CANONICAL_JSON = json.Encoder(enc_hook=non_default_fields, order="deterministic")


def checksum32(*parts: object) -> int:
    """Return a 32-bit hash of JSON values and models, which a later release can compute again.

    A model, however deeply nested, is hashed as its `non_default_fields`, sorted by name. If
    defaults were included, a release that adds an optional field would not recognize an event
    retried across the upgrade.

    >>> checksum32({"a": 1, "b": 2}) == checksum32({"b": 2, "a": 1})
    True
    """
    return crc32(_CANONICAL_JSON.encode(parts))
