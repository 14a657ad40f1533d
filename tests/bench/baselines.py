"""What aio-pika alone can do with persistent messages and a quorum queue."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import aio_pika
from aio_pika.abc import AbstractIncomingMessage, AbstractQueue

from tests.support.rabbitmq.nodes import Node

BODY = b"x" * 400
"""About the size of an event."""
PREFETCH = 1000
ACK_EVERY = 250
IN_FLIGHT = 250


def persistent(body: bytes) -> aio_pika.Message:
    return aio_pika.Message(body, delivery_mode=aio_pika.DeliveryMode.PERSISTENT)


async def publish_seconds(node: Node, count: int) -> float:
    """Return the time to publish `count` messages and receive their confirms."""
    with node.vhost() as url:
        async with quorum_queue(url) as queue:
            start = time.perf_counter()
            await _publish(queue, count)
            return time.perf_counter() - start


async def consume_rate(node: Node, count: int) -> float:
    """Return the messages per second of a consumer that only acknowledges, in groups."""
    done = asyncio.Event()

    async def handle(message: AbstractIncomingMessage) -> None:
        if (message.delivery_tag or 0) % ACK_EVERY == 0:
            await message.ack(multiple=True)
        if message.delivery_tag == count:
            done.set()

    with node.vhost() as url:
        async with quorum_queue(url) as queue:
            await _publish(queue, count)
            await queue.channel.set_qos(prefetch_count=PREFETCH)
            start = time.perf_counter()
            await queue.consume(handle)
            await done.wait()
            return count / (time.perf_counter() - start)


@asynccontextmanager
async def quorum_queue(url: str) -> AsyncIterator[AbstractQueue]:
    """Connect and declare a quorum queue."""
    async with await aio_pika.connect(url) as connection:
        channel = await connection.channel()
        arguments = {"x-queue-type": "quorum"}
        yield await channel.declare_queue("baseline", durable=True, arguments={**arguments})


async def _publish(queue: AbstractQueue, count: int) -> None:
    """Publish with `IN_FLIGHT` messages awaiting their confirms."""
    remaining = iter(range(count))

    async def publish() -> None:
        for _ in remaining:
            await queue.channel.default_exchange.publish(persistent(BODY), queue.name)

    await asyncio.gather(*(publish() for _ in range(IN_FLIGHT)))
