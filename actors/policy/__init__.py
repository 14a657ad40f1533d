"""Policies as people write and choose them: those at hand, their files, the commands about them."""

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
