"""Nothing overtakes in the broker in memory, however slow the way or disorderly the loop."""

import asyncio
import contextvars
import random
from collections.abc import Callable
from dataclasses import replace

import pytest

from actors.broker.memory import MemoryBroker, MemoryTransport
from tests.unit.broker.memory import EVENT, SHARD, connected


async def test_latency_delays_both_ways_and_nothing_overtakes() -> None:
    broker = MemoryBroker()
    delays = iter([0.0, 0.0, 0.0, 0.03, 0.0, 0.0, 0.02, 0.0, 0.0])
    connection = await MemoryTransport(broker, lambda: next(delays, 0.0)).connect()
    await connection.declare(SHARD)
    loop = asyncio.get_running_loop()
    before = loop.time()
    answered: list[bytes] = []

    async def publish(body: bytes) -> None:
        await connection.publish(replace(EVENT, body=body))
        answered.append(body)

    async with asyncio.TaskGroup() as tasks:
        for body in (b"slow", b"fast", b"last"):
            tasks.create_task(publish(body))
    assert [message.body for message in broker.messages("shard")] == [b"slow", b"fast", b"last"]
    assert answered == [b"slow", b"fast", b"last"]
    assert loop.time() - before > 0.045


class _Unordered(asyncio.SelectorEventLoop):
    """An event loop that runs what is ready in any order: each callback waits some more turns."""

    chance: random.Random

    def call_soon(
        self,
        callback: Callable[..., object],
        *args: object,
        context: contextvars.Context | None = None,
    ) -> asyncio.Handle:
        if self.chance.random() < 0.6:
            callback, args = self.call_soon, (callback, *args)
        return super().call_soon(callback, *args, context=context)


@pytest.mark.parametrize("seed", range(20))
def test_the_order_does_not_depend_on_that_of_the_loop(seed: int) -> None:
    def loop() -> _Unordered:
        made = _Unordered()
        made.chance = random.Random(seed)
        return made

    with asyncio.Runner(loop_factory=loop) as runner:
        sent, received = runner.run(_exchange())
    assert received == sent


async def _exchange() -> tuple[list[bytes], list[bytes]]:
    broker = MemoryBroker()
    publisher, reader = await connected(broker), await connected(broker)
    sent: list[bytes] = []
    received: list[bytes] = []

    async def publish(number: int) -> None:
        sent.append(b"%d" % number)
        await publisher.publish(replace(EVENT, body=sent[-1]))

    await reader.consume("shard", lambda one: received.append(one.body), prefetch=0)
    await asyncio.gather(*(publish(number) for number in range(30)))
    await reader.survey("shard")  # which comes after all deliveries
    return sent, received
