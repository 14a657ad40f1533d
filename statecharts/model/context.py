"""Immutable table and shard state that a step may read. Times are in microseconds."""

from __future__ import annotations

from types import MappingProxyType

from msgspec import Struct

from statecharts.base.time import SECOND, Instant
from statecharts.model.clock import Interval
from statecharts.model.presence import SessionResets
from statecharts.model.table import Table
from statecharts.policies.policy import CUT_OFF_STOP

MAX_CLOCK_LAG = 2 * SECOND
"""By default, a turn starts at most this long before the shard's time."""
TICK_INTERVAL = SECOND
"""A worker sends a tick through its shard's queue at least this often."""


class ShardContext(Struct, frozen=True):
    """Everything that a step may read apart from the seat."""

    table: Table = Table()
    resets: SessionResets = MappingProxyType({})
    outages: tuple[Interval, ...] = ()
    """The recent periods in which the service stopped every turn's clock."""
    last_tick: int | None = None
    """The time up to which deadlines have fired. None means up to each event's arrival."""
    max_clock_lag: int = MAX_CLOCK_LAG
    latest_date: int = 0
    """The latest date of any event so far."""
    silent_gateways: frozenset[str] = frozenset()
    """The sources of the gateways whose heartbeats have expired without notice."""
    stopped_gateways: frozenset[str] = frozenset()
    """The sources of the gateways whose heartbeats have expired after a reset: a clean stop."""
    cut_off_stop: int = CUT_OFF_STOP
    """For how long a turn's clock stops when the operator cuts its player off."""

    def shard_time(self, arrival: Instant) -> Instant:
        """Return an event's arrival time, less any wait in a backlog: it precedes the next tick."""
        if self.last_tick:
            return min(arrival, Instant(self.last_tick) + TICK_INTERVAL)
        return arrival
