"""Immutable table and shard state that a step may read. Times are in microseconds."""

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
    """A mass disconnect among the players under one policy."""

    policy: str
    """The policy's digest."""
    gateway: int
    """The affected gateway's digest, or `ANY_GATEWAY`."""
    began: int
    held_until: int
    over: int
    """No new storm starts for this policy and gateway until this time has passed."""

    @classmethod
    def of(cls, policy: Policy, gateway: int, began: int) -> Storm:
        """Return the storm that begins now."""
        rule = policy.storm
        held_until = began + from_seconds(rule.hold_seconds)
        over = max(held_until, began + from_seconds(rule.within_seconds))
        return cls(policy.digest, gateway, began, held_until, over)

    def is_now(self, policy: str, gateway: int, at: int) -> bool:
        """Return whether this storm is active for a policy and gateway."""
        return (self.policy, self.gateway) == (policy, gateway) and at <= self.over


class Interruption(NamedTuple):
    """An outage in which no events could be received. `end` includes the recovery time."""

    start: int
    end: int


class Surroundings(NamedTuple):
    """Everything that a step may read apart from the seat."""

    table: Table = Table()
    resets: Resets = MappingProxyType({})
    interruptions: tuple[Interruption, ...] = ()
    storms: tuple[Storm, ...] = ()


def settled(instant: int, interruptions: tuple[Interruption, ...]) -> int:
    """Move an instant to the end of any outage that contains it."""
    for interruption in interruptions:
        if interruption.start <= instant <= interruption.end:
            instant = interruption.end
    return instant


def held_until(storms: Iterable[Storm], policy: Policy, gateway: int, at: int) -> int | None:
    """Return when the storm hold on a gateway's players ends, or None if there is none."""
    ends = (
        storm.held_until
        for storm in storms
        if storm.policy == policy.digest
        and storm.gateway in (ANY_GATEWAY, gateway)
        and storm.began <= at < storm.held_until
    )
    return max(ends, default=None)
