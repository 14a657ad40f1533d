"""Immutable table and shard state that a step may read. Times are in microseconds."""

from __future__ import annotations

from collections.abc import Iterable
from types import MappingProxyType
from typing import NamedTuple

from msgspec import Struct

from statecharts.base.time import from_seconds
from statecharts.model.presence import SessionResets
from statecharts.model.table import Table
from statecharts.policies.policy import Policy

ANY_GATEWAY = 0


class Storm(NamedTuple):
    """A mass disconnect among the players under one policy."""

    policy: str
    """The policy's digest."""
    gateway: int
    """The affected gateway's digest, or `ANY_GATEWAY`."""
    started_at: int
    held_until: int
    """Decisions for the disconnected players are postponed until this time."""
    ends_at: int
    """No new storm starts for this policy and gateway until this time has passed."""

    @classmethod
    def begin(cls, policy: Policy, gateway: int, started_at: int) -> Storm:
        """Create a storm with the durations that the policy specifies."""
        rule = policy.storm
        held_until = started_at + from_seconds(rule.hold_seconds)
        ends_at = max(held_until, started_at + from_seconds(rule.within_seconds))
        return cls(policy.digest, gateway, started_at, held_until, ends_at)

    def is_active(self, policy: str, gateway: int, at: int) -> bool:
        """Return whether this storm is active for a policy and gateway."""
        return (self.policy, self.gateway) == (policy, gateway) and at <= self.ends_at


class Outage(NamedTuple):
    """A period in which no events could be received. `end` includes the recovery time."""

    start: int
    end: int


class ShardContext(Struct, frozen=True):
    """Everything that a step may read apart from the seat."""

    table: Table = Table()
    resets: SessionResets = MappingProxyType({})
    outages: tuple[Outage, ...] = ()
    storms: tuple[Storm, ...] = ()


def skip_outages(instant: int, outages: tuple[Outage, ...]) -> int:
    """Move an instant to the end of any outage that contains it."""
    for outage in outages:
        if outage.start <= instant <= outage.end:
            instant = outage.end
    return instant


def storm_hold_end(storms: Iterable[Storm], policy: Policy, gateway: int, at: int) -> int | None:
    """Return when the storm hold on a gateway's players ends, or None if there is none."""
    ends = (
        storm.held_until
        for storm in storms
        if storm.policy == policy.digest
        and storm.gateway in (ANY_GATEWAY, gateway)
        and storm.started_at <= at < storm.held_until
    )
    return max(ends, default=None)
