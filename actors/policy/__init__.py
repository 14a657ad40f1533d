"""Load, describe, test, simulate and compare policies."""

from actors.policy.registry import (
    DEFAULT,
    PolicyError,
    bundled,
    find,
    for_service,
    own,
    parse,
    with_default,
    written_in,
)

__all__ = [
    "DEFAULT", "PolicyError", "bundled", "find", "for_service", "own", "parse", "with_default",
    "written_in",
]  # fmt: skip
