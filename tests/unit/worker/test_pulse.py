"""A worker notices that it has stood still."""

from __future__ import annotations

import asyncio
import time

from actors.broker.clock import VirtualClock
from actors.worker.mailbox import Pulse

NOW = 1_000


async def test_it_has_been_awake_since_the_end_of_the_last_standstill() -> None:
    pulse = Pulse(VirtualClock(NOW), threshold=0.2)
    assert pulse.beat() == 0
    time.sleep(0.3)  # noqa: ASYNC251 - that is what it is to notice
    assert pulse.beat() == NOW
    assert pulse.beat() == NOW


async def test_who_only_waits_does_not_stand_still() -> None:
    pulse = Pulse(VirtualClock(NOW), threshold=30)
    beating = asyncio.create_task(pulse.run())
    await asyncio.sleep(0)
    assert pulse.beat() == 0
    beating.cancel()
