"""What the tests of the levers of the broker in memory begin with.

How it behaves otherwise is in tests/integration/transport.
"""

import asyncio

from actors.broker.memory import MemoryBroker, MemoryConnection, MemoryTransport
from actors.broker.transport import Binding, Delivery, Exchange, Message, Queue, Topology

SHARD = Topology(
    exchanges=(Exchange("events"),),
    queues=(Queue("shard"),),
    bindings=(Binding("shard", "events"),),
)
SINGLE = Topology(queues=(Queue("shard", single_active=True), Queue("journal", kind="stream")))
EVENT = Message("events", "4.t", b"event")


async def connected(broker: MemoryBroker, topology: Topology = SHARD) -> MemoryConnection:
    connection = await MemoryTransport(broker).connect()
    await connection.declare(topology)
    return connection


async def filled(broker: MemoryBroker, *bodies: bytes) -> tuple[MemoryConnection, list[Delivery]]:
    """Return a connection to a queue of those messages, and a list to receive them in."""
    connection = await connected(broker, SINGLE)
    for body in bodies:
        await connection.publish(Message("", "shard", body))
    return connection, []


async def turns(count: int = 3) -> None:
    for _ in range(count):
        await asyncio.sleep(0)


def seen(deliveries: list[Delivery]) -> list[tuple[int, bytes, bool]]:
    return [(one.tag, one.body, one.redelivered) for one in deliveries]
