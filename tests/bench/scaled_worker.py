"""`seatwarden` on a slower machine of its own: `scaled_worker.py EVENTS_PER_SECOND run ...`.

It waits for each event instead of computing, so that many workers fit on two cores.
"""

import asyncio
import sys
import time
from unittest import mock

from actors.__main__ import main
from actors.shard.result import Result
from actors.shard.shard import Shard
from actors.worker.lease import Lease
from statecharts.messages.events import Event

CREDIT_SECONDS = 0.2
"""Idle time that counts towards the next events. Otherwise every commit would lower the rate."""


def run(events_per_second: float) -> None:
    apply = Shard.apply
    process_next_batch = Lease._process_next_batch  # noqa: SLF001 - no public call starts a batch
    core = asyncio.Lock()
    busy_until = 0.0

    def charge_and_apply(shard: Shard, event: Event, arrival: int) -> Result:
        nonlocal busy_until
        if event.table_id:
            start = max(busy_until, time.monotonic() - CREDIT_SECONDS)
            busy_until = start + 1 / events_per_second
        return apply(shard, event, arrival)

    async def wait_and_process(lease: Lease) -> None:
        async with core:
            await asyncio.sleep(busy_until - time.monotonic())
        await process_next_batch(lease)

    with (
        mock.patch.object(Shard, "apply", charge_and_apply),
        mock.patch.object(Lease, "_process_next_batch", wait_and_process),
        mock.patch("actors.worker.health.BACKLOG_POLL_SECONDS", 1),
    ):
        main()


if __name__ == "__main__":
    run(float(sys.argv.pop(1)))
