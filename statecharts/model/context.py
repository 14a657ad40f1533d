"""What is known around a seat: of its table, and of the shard that both belong to.

Immutable values: a step reads them, the shard replaces them.
"""

from __future__ import annotations

from collections.abc import Iterable
from types import MappingProxyType
from typing import NamedTuple

from statecharts.base.time import from_seconds
from statecharts.model.presence import Resets
from statecharts.model.table import Table
from statecharts.policies.policy import Policy

ANY_GATEWAY = 0


class Storm(NamedTuple):
    """Since when, over whom, and until when decisions are held; instants in microseconds."""

    policy: str
    """Its digest."""
    gateway: int
    """Digest of the one whose players were lost; 0 is any."""
    began: int
    held_until: int
    over: int
    """Until then no other one begins."""

    @classmethod
    def of(cls, policy: Policy, gateway: int, began: int) -> Storm:
        """Return the storm that begins now."""
        rule = policy.storm
        held_until = began + from_seconds(rule.hold_seconds)
        over = max(held_until, began + from_seconds(rule.within_seconds))
        return cls(policy.digest, gateway, began, held_until, over)

    def is_now(self, policy: str, gateway: int, at: int) -> bool:
        """Say whether it is this one, and not over."""
        return (self.policy, self.gateway) == (policy, gateway) and at <= self.over


class Interruption(NamedTuple):
    """A time in which nothing could be heard: `end` includes the time to settle after it."""

    start: int
    end: int


class Surroundings(NamedTuple):
    """All that a step may read beside the seat itself."""

    table: Table = Table()
    resets: Resets = MappingProxyType({})
    interruptions: tuple[Interruption, ...] = ()
    storms: tuple[Storm, ...] = ()


def settled(instant: int, interruptions: tuple[Interruption, ...]) -> int:
    """Return an instant moved out of every interruption in which it lies."""
    for interruption in interruptions:
        if interruption.start <= instant <= interruption.end:
            instant = interruption.end
    return instant


def held_until(storms: Iterable[Storm], policy: Policy, gateway: int, at: int) -> int | None:
    """Return until when the decision for a player of a gateway is held; None if it is not."""
    ends = (
        storm.held_until
        for storm in storms
        if storm.policy == policy.digest
        and storm.gateway in (ANY_GATEWAY, gateway)
        and storm.began <= at < storm.held_until
    )
    return max(ends, default=None)
