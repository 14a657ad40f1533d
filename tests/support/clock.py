"""A manually advanced clock, and a wrong one."""

import asyncio

from actors.broker.clock import Clock, ClockStep


class VirtualClock(Clock):
    """A clock that moves only when `advance` is called."""

    def __init__(self, now: int = 0) -> None:
        self._now = now
        self._alarms: dict[asyncio.Event, int | None] = {}

    def now(self) -> int:
        return self._now

    def advance(self, microseconds: int) -> None:
        """Move the clock forward and wake the tasks whose time has been reached."""
        self._now += microseconds
        for alarm, until in self._alarms.items():
            if self._has_reached(until):
                alarm.set()

    async def wait(self, wakeup: asyncio.Event, until: int | None) -> None:
        while not wakeup.is_set() and not self._has_reached(until):
            alarm = asyncio.Event()
            self._alarms[alarm] = until
            waits = [asyncio.ensure_future(event.wait()) for event in (wakeup, alarm)]
            try:
                await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
            finally:
                del self._alarms[alarm]
                for wait in waits:
                    wait.cancel()

    def _has_reached(self, until: int | None) -> bool:
        return until is not None and self._now >= until


class SkewedClock(Clock):
    """A clock that is `offset` microseconds ahead of another."""

    def __init__(self, correct: Clock, offset: int = 0) -> None:
        self._correct = correct
        self.offset = offset
        self.steps = self._steps = list[ClockStep]()

    def now(self) -> int:
        return self._correct.now() + self.offset

    def step(self, microseconds: int) -> None:
        """Jump, as NTP would make it. Waits that have begun keep their length."""
        self._steps.append(ClockStep(self.now(), microseconds))
        self.offset += microseconds

    async def wait(self, wakeup: asyncio.Event, until: int | None) -> None:
        await self._correct.wait(wakeup, None if until is None else until - self.offset)
