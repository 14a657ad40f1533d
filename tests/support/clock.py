"""A manually advanced clock."""

import asyncio

from actors.broker.clock import Clock


class VirtualClock(Clock):
    """A clock that moves only when `advance` is called."""

    def __init__(self, now: int = 0) -> None:
        self._now = now
        self._moved = asyncio.Event()

    def now(self) -> int:
        return self._now

    def advance(self, microseconds: int) -> None:
        """Move the clock forward and wake the tasks whose time has been reached."""
        self._now += microseconds
        self._moved.set()
        self._moved = asyncio.Event()

    async def wait(self, wakeup: asyncio.Event, until: int | None) -> None:
        while not wakeup.is_set() and (until is None or self._now < until):
            waits = [asyncio.ensure_future(event.wait()) for event in (wakeup, self._moved)]
            try:
                await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
            finally:
                for wait in waits:
                    wait.cancel()
