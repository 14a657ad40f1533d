"""Letting decisions go first while more deadlines are due than a worker can decide at once.

All of a worker's shards share one event loop and one channel for outputs. A shard that has decided
its own turns would fill both with its countdowns and the engine's replies, and the other shards'
last decisions would wait behind that work.

A tick *overflows* if it has more turns to decide than fit into one commit. That starts a *storm*.
During a storm, the outboxes send only urgent messages and batches of changes. A shard without an
overdue deadline *gives way*, which means that it waits before each batch. The order of events
within a shard does not change. The decisions' log lines and metrics wait for the storm's end, in
`DeferredReports`.

Every wait has a limit, so that nothing starves:

- A storm ends `LULL` after its last decision, so a shard that cannot commit holds up no other.
- A storm lasts at most `MAX_DURATION`, and the next can start only after `CALM` without an
  overflow. Under a sustained overload, the shards therefore share the worker equally again.
- Before each batch, a shard gives way for at most `MAX_WAIT`, and for at most
  `lease.GIVE_WAY_SHARE` of the time in which it must commit.

Times are in microseconds since the epoch.
"""

import asyncio
from collections import deque
from collections.abc import Callable

from actors.broker.clock import Clock
from actors.shard.store import DeadlineQueue
from statecharts.base.time import MILLISECOND, SECOND

LULL = 200 * MILLISECOND
MAX_DURATION = 5 * SECOND
"""The longest that a storm lasts, and so holds back the countdowns that are not in batches.

It is well below the 15 s by which a client's fallback follows the last deadline that it was sent.
"""
MAX_WAIT = 500 * MILLISECOND
"""How long a batch may give way. A longer wait would make queries time out and pauses late."""
CALM = MAX_DURATION
"""The time without an overflow that separates two storms."""
MAX_DEFERRED_REPORTS = 10_000
"""The most reports that may wait. Each further report makes the worker write the oldest."""
REPORT_INTERVAL = 10 * MILLISECOND
REPORTS_PER_INTERVAL = 32
"""How many deferred reports are written together.

The worker drops log lines rather than wait long for their reader (see `telemetry.standard_error`).
If 2,500 lines were written at once, a reader that takes 1 MB a second would lose most of them.
"""

Report = Callable[[], None]
"""Writes one decision's log line and metrics."""


class Storm:
    """Tracks whether a worker is in a storm."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._started_at = 0
        self._overflowed_at = 0
        self._decided_at = 0

    @property
    def until(self) -> int | None:
        """When the storm ends unless more of its turns are decided, or None if there is none."""
        end = min(self._decided_at + LULL, self._started_at + MAX_DURATION)
        # The lower bound ends the storm if the clock is set back. The storm would otherwise last
        # longer by the size of that step.
        if self._decided_at <= self._clock.now() < end:
            return end
        return None

    def record_decisions(self, tick: int, *, has_more: bool) -> None:
        """Record that the tick sent at `tick` has decided turns, and whether more are due."""
        now = self._clock.now()
        if has_more:
            if not self._started_at <= now < self._overflowed_at + CALM:
                self._started_at = now
            self._overflowed_at = now
        # Only ticks that were sent before the latest overflow prolong the storm. If later ticks
        # counted too, the decisions of ordinary play would keep the storm going.
        if has_more or tick <= self._overflowed_at <= now:
            self._decided_at = now

    async def give_way(self, deadlines: DeadlineQueue, max_wait: int) -> None:
        """Wait until the storm ends or a shard's deadline is due, for at most `max_wait`."""
        started = self._clock.now()
        limit = started + min(max_wait, MAX_WAIT)
        # Only the turns' deadlines end the wait, and not the gateways' expiries. In a backlog an
        # expiry only seems to be due, because the gateway's next heartbeat is still waiting.
        if earliest := deadlines.next():
            due, _ = earliest
            limit = min(limit, due)

        while until := self.until:
            if not started <= self._clock.now() < limit:  # The clock may have been set back.
                return
            await self._clock.wait(asyncio.Event(), min(until, limit))


class DeferredReports:
    """The reports of all a worker's shards that wait for a storm's end. They outlive a lease."""

    def __init__(self, clock: Clock, storm: Storm) -> None:
        self._clock = clock
        self._storm = storm
        self._waiting: deque[Report] = deque()
        self._has_waiting = asyncio.Event()

    def add(self, report: Report) -> None:
        """Write a report now, unless there is a storm or earlier reports are still waiting."""
        if not self._waiting and self._storm.until is None:
            report()
            return
        self._waiting.append(report)
        self._has_waiting.set()
        if len(self._waiting) > MAX_DEFERRED_REPORTS:
            self._write(1)

    async def run(self) -> None:
        """Write the waiting reports gradually while there is no storm, until cancelled."""
        while True:
            await self._has_waiting.wait()
            until = self._storm.until
            if until is None:
                self._write(REPORTS_PER_INTERVAL)
                until = self._clock.now() + REPORT_INTERVAL
            await self._clock.wait(asyncio.Event(), until)

    def flush(self) -> None:
        """Write all waiting reports at once."""
        self._write(len(self._waiting))

    def _write(self, limit: int) -> None:
        for _ in range(min(limit, len(self._waiting))):
            report = self._waiting.popleft()
            report()
        if not self._waiting:
            self._has_waiting.clear()
