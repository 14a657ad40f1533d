"""An end of a stream that is known by silence."""

from __future__ import annotations

import asyncio
import time

from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.topology import AUDIT, common
from actors.broker.transport import Message
from actors.console.projections.reader import reading

PATIENCE = 0.1


async def test_a_process_that_stood_still_has_not_heard_the_end() -> None:
    connection = await MemoryTransport(MemoryBroker()).connect()
    await connection.declare(common())
    async with reading(connection, AUDIT, "first", prefetch=10) as reader:
        asyncio.get_running_loop().call_soon(time.sleep, 2 * PATIENCE)
        publishing = asyncio.create_task(connection.publish(Message("", AUDIT, b"one")))
        delivery = await reader.next(PATIENCE)
        assert delivery is not None
        assert delivery.body == b"one"
        await publishing
        assert await reader.next(PATIENCE) is None
    await connection.close()
