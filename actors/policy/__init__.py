"""Load, describe, test, simulate and compare policies."""

from actors.policy.registry import (
    DEFAULT,
    PolicyError,
    find,
    load_bundled,
    load_custom,
    load_for_service,
    parse,
    parse_embedded,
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
    "parse_embedded",
    "with_default",
]
