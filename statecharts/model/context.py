"""Immutable table and shard state that a step may read. Times are in microseconds."""

from __future__ import annotations

from types import MappingProxyType

from msgspec import Struct

from statecharts.base.time import SECOND, from_seconds
from statecharts.model.clock import Interval
from statecharts.model.presence import SessionResets
from statecharts.model.stored import Stored
from statecharts.model.table import Table
from statecharts.policies.policy import Policy

ANY_GATEWAY = ""
MAX_CLOCK_LAG = 2 * SECOND
"""By default, a turn starts at most this long before the shard's time."""
TICK_INTERVAL = SECOND
"""A worker sends a tick through its shard's queue at least this often."""


class Storm(Stored, frozen=True):
    """A mass disconnect among the players under one policy."""

    policy: str
    """The policy's digest."""
    gateway: str
    """The affected gateway's source, or `ANY_GATEWAY`."""
    held_until: int
    """Decisions for the disconnected players are postponed until this time."""
    ends_at: int
    """No new storm starts for this policy and gateway until this time has passed."""

    @classmethod
    def begin(cls, policy: Policy, gateway: str, started_at: int) -> Storm:
        """Create a storm with the durations that the policy specifies."""
        rule = policy.storm
        held_until = started_at + from_seconds(rule.hold_seconds)
        ends_at = max(held_until, started_at + from_seconds(rule.within_seconds))
        return cls(policy.digest, gateway, held_until, ends_at)

    def is_active(self, policy: str, gateway: str, at: int) -> bool:
        """Return whether this storm is active for a policy and gateway."""
        return (self.policy, self.gateway) == (policy, gateway) and at <= self.ends_at


class ShardContext(Struct, frozen=True):
    """Everything that a step may read apart from the seat."""

    table: Table = Table()
    resets: SessionResets = MappingProxyType({})
    outages: tuple[Interval, ...] = ()
    """The recent periods in which the service stopped every turn's clock."""
    storms: tuple[Storm, ...] = ()
    last_tick: int | None = None
    """The time up to which deadlines have fired. None means up to each event's arrival."""
    max_clock_lag: int = MAX_CLOCK_LAG
    latest_date: int = 0
    """The latest date of any event so far."""

    def shard_time(self, arrival: int) -> int:
        """Return an event's arrival time, less any wait in a backlog: it precedes the next tick."""
        return min(arrival, self.last_tick + TICK_INTERVAL) if self.last_tick else arrival
