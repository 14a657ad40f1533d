"""Load, describe, test, simulate and compare policies."""

from actors.policy.documents import PolicyError
from actors.policy.registry import (
    DEFAULT,
    find,
    load_bundled,
    load_custom,
    load_for_service,
    parse,
    with_default,
)

__all__ = [
    "DEFAULT",
    "PolicyError",
    "find",
    "load_bundled",
    "load_custom",
    "load_for_service",
    "parse",
    "with_default",
]
