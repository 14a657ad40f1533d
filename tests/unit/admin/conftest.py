"""An in-memory broker in place of the RabbitMQ fixture."""

from collections.abc import AsyncIterator

import pytest

from actors.broker.memory import MemoryBroker, MemoryConnection, MemoryTransport


@pytest.fixture
def broker() -> MemoryBroker:
    return MemoryBroker()


@pytest.fixture
async def connection(broker: MemoryBroker) -> AsyncIterator[MemoryConnection]:
    connection = await MemoryTransport(broker).connect()
    yield connection
    await connection.close()
