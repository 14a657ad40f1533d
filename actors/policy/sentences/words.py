"""What all sentences of a policy are written with."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from statecharts.policies.policy import Policy, is_assumed

OURS = "ours"
"""In the place of a key, where no key says it: it is so under every policy."""


class Sentence(NamedTuple):
    """A sentence, and the keys on which it rests, parts of keys with a dot."""

    text: str
    keys: tuple[str, ...]

    def is_assumed(self, policy: Policy) -> bool:
        """Say whether the room has not told it."""
        return OURS in self.keys or is_assumed(policy, self.keys)


Sentences = Iterator[Sentence]


def number(value: float) -> str:
    """Write a number as people do: 3, not 3.0.

    >>> number(3.0), number(0.5)
    ('3', '0.5')
    """
    return str(int(value)) if value == int(value) else repr(value)


def seconds(value: float) -> str:
    """Write a duration."""
    return f"{number(value)} second{'' if value == 1 else 's'}"


def times(count: int) -> str:
    """Write how often."""
    return {1: "once", 2: "twice"}.get(count, f"{count} times")
