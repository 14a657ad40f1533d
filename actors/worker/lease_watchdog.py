"""Ending a lease that has stopped committing."""

import asyncio
from collections.abc import Callable

from actors.broker.transport import (
    Connection,
)
from actors.worker.journal import LeaseLossReason, LeaseLostError
from actors.worker.journal.writer import ELECTION_SECONDS


class LeaseWatchdog:
    """Ends a lease after `seconds` without a commit, since another worker may have taken over.

    Two kinds of wait are excused, because no other worker could commit during them either. Time
    spent waiting for a confirm does not count, up to `ELECTION_SECONDS`. And the timer restarts
    while the broker blocks the connection. Ending the lease in these cases would only lengthen the
    outage, because the shard would have to be restored once the broker is back.
    """

    def __init__(
        self, connection: Connection, seconds: float, is_waiting: Callable[[], bool]
    ) -> None:
        self._connection = connection
        self._seconds = seconds
        self._is_waiting = is_waiting
        self.reset()

    @property
    def seconds_left(self) -> float:
        """The time left in which the shard must commit, without any extension for confirms."""
        return self._seconds - self._elapsed()

    def reset(self) -> None:
        """Restart the timer."""
        self._last = asyncio.get_running_loop().time()
        self._waited = 0.0

    def check(self) -> None:
        """Raise LeaseLostError if the timer has expired."""
        if self._connection.is_blocked:
            self.reset()
        if self._elapsed() > self._seconds + min(self._waited, ELECTION_SECONDS):
            detail = f"nothing was committed for {self._elapsed():.1f} s"
            raise LeaseLostError(LeaseLossReason.EXPIRED, detail)

    async def run(self, set_stalled: Callable[[bool], None]) -> None:
        """Check periodically until cancelled, reporting whether a commit is overdue."""
        loop = asyncio.get_running_loop()
        while True:
            started = loop.time()
            await asyncio.sleep(self._seconds / 10)
            if self._is_waiting():
                self._waited += loop.time() - max(started, self._last)
            self.check()
            set_stalled(self._elapsed() > self._seconds)

    def _elapsed(self) -> float:
        return asyncio.get_running_loop().time() - self._last
