"""When a lane has stalled, and what it may then drop.

A lane has *stalled* if the broker confirms the shard's ticks, but not the lane's messages. Waits
are therefore measured in *uptime*, which advances only while ticks are confirmed regularly. On the
wall clock, a disk alarm or an election would stall every lane, and drop outputs that the broker is
about to take. Times are in microseconds.
"""

from actors.worker.outbox.lanes import Copy, Lane
from statecharts.base.time import MILLISECOND, SECOND
from statecharts.model.context import TICK_INTERVAL

CHECK_INTERVAL = TICK_INTERVAL // 2
"""The least uptime between checks for stalls.

Checking at every tick would be too often, because every deadline has a tick of its own.
"""
STALL_AFTER = 1500 * MILLISECOND
"""A lane is stalled once a message that it has sent stays unconfirmed for longer than this."""
DROP_AFTER = 90 * SECOND
"""The age at which a stalled lane drops an output.

Until the output is dropped, every restore must read back to the journal record that holds it.
"""
ISOLATE_FOR = 60 * SECOND
"""How long recipients stay isolated after the last stall. It outlasts `publisher.RENEW_AFTER`."""
MAX_STALLED = 10_000
"""A stalled lane with more outputs than this drops the oldest."""


class StallDetector:
    """Measures one lease's uptime from `now`, and judges its lanes by it."""

    def __init__(self, now: int) -> None:
        self.uptime = 0
        self._last_tick = now
        self._next_check = 0
        self._isolated_until = 0

    def uptime_at(self, now: int) -> int:
        """Return what `uptime` would be if a tick were confirmed now.

        A message's wait must start from this. If it started from the last tick, a message that was
        sent just before the next one would seem to have waited for a whole `TICK_INTERVAL`.
        """
        elapsed = max(0, now - self._last_tick)
        return self.uptime + min(elapsed, TICK_INTERVAL)

    def count_tick(self, now: int) -> bool:
        """Advance the uptime for a confirmed tick, and return whether a check is due."""
        self.uptime = self.uptime_at(now)
        self._last_tick = now
        if self.uptime < self._next_check:
            return False
        self._next_check = self.uptime + CHECK_INTERVAL
        return True

    @property
    def is_isolating(self) -> bool:
        """Whether each recipient of the turns' outputs should have its own lanes."""
        return self.uptime < self._isolated_until

    def isolate(self) -> None:
        """Isolate the recipients, or keep them isolated, for `ISOLATE_FOR` from now."""
        self._isolated_until = self.uptime + ISOLATE_FOR

    def note_progress(self, lane: Lane, answered: int) -> None:
        """Restart the wait of messages that are only queued behind others in a working channel.

        All shards share the channel, and in a storm a message can wait in it for seconds. That must
        not count as a stall, because isolating the recipients would multiply the messages of a
        worker that is already behind.

        Args:
            lane: The lane.
            answered: The highest position that the broker has answered on its channel.
        """
        if answered > lane.answered:
            for copy in lane.first_attempts_in_flight():
                if copy.position > answered:
                    copy.sent_at = self.uptime
        lane.answered = answered

    def is_overdue(self, lane: Lane) -> bool:
        """Return whether a lane has waited too long for any confirm."""
        return any(self.uptime - copy.sent_at > STALL_AFTER for copy in lane.sent())

    def drop_oldest(self, lane: Lane) -> list[Copy]:
        """Remove and return what a stalled lane has held for too long, or has no room for."""
        excess = len(lane) - MAX_STALLED
        if excess <= 0 and not any(self._is_expired(copy) for copy in lane.sent()):
            return []
        dropped: list[Copy] = []
        for copy in lane.clear():
            if len(dropped) < excess or self._is_expired(copy):
                dropped.append(copy)
            elif copy.failures:
                lane.failed.append(copy)
            else:
                lane.put(copy)
        return dropped

    def _is_expired(self, copy: Copy) -> bool:
        return self.uptime - copy.committed_at > DROP_AFTER and not copy.was_returned
