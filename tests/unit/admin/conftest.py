"""An in-memory broker in place of the RabbitMQ fixture."""

from collections.abc import AsyncIterator

import pytest

from actors.broker.memory import MemoryConnection, MemoryTransport
from tests.support.broker import FaultyBroker


@pytest.fixture
def broker() -> FaultyBroker:
    return FaultyBroker()


@pytest.fixture
async def connection(broker: FaultyBroker) -> AsyncIterator[MemoryConnection]:
    connection = await MemoryTransport(broker).connect()
    yield connection
    await connection.close()
