"""Immutable table and shard state that a step may read. Times are in microseconds.

A *step* applies one input to one seat (`machine.step`). A gateway is identified by the `source`
attribute of its events.
"""

from msgspec import Struct

from statecharts.base.time import SECOND, Instant
from statecharts.model.clock import Interval
from statecharts.model.presence import SessionResets
from statecharts.model.table import Table
from statecharts.policies.policy import CUT_OFF_STOP

MAX_CLOCK_LAG = 2 * SECOND
"""The default for `ShardContext.max_clock_lag`."""
TICK_INTERVAL = SECOND
"""A worker sends a tick through its shard's queue at least this often."""


class ShardContext(Struct, frozen=True):
    """Everything that a step may read apart from the seat."""

    table: Table = Table()
    resets: SessionResets = frozendict()
    outages: tuple[Interval, ...] = ()
    """The recent periods in which the service stopped every turn's clock."""
    last_tick: int | None = None
    """The time up to which deadlines have fired. If None, `shard_time` is simply the arrival
    time."""
    max_clock_lag: int = MAX_CLOCK_LAG
    """How long an engine's event may take to arrive before it counts as late (`Step.is_late`). A
    turn's clock also starts at most this long before the `shard_time` of its `turn.started`, so
    that a longer delay does not use up the player's time."""
    latest_date: int = 0
    """The latest date of any event so far. See `base.time.date_event` for its use."""
    silent_gateways: frozenset[str] = frozenset()
    """The sources of the silent gateways, whose heartbeats have expired without a reset."""
    stopped_gateways: frozenset[str] = frozenset()
    """The sources of the gateways that have shut down: they sent a reset, and no more
    heartbeats."""
    cut_off_stop: int = CUT_OFF_STOP
    """The length of the cut-off stop (see `model.impairment`)."""

    def shard_time(self, arrival: Instant) -> Instant:
        """Return an event's arrival time, without the time that it waited in a backlog.

        The event is ahead of the next tick in the queue, so it reached the queue at most
        `TICK_INTERVAL` after the last tick.
        """
        if self.last_tick:
            return min(arrival, Instant(self.last_tick) + TICK_INTERVAL)
        return arrival
