"""Runs each transport test against both brokers."""

from collections.abc import AsyncIterator

import pytest

from tests.conftest import Broker
from tests.integration.transport.harness import Harness, MemoryHarness, RabbitHarness


@pytest.fixture(params=["memory", pytest.param("rabbitmq", marks=pytest.mark.broker)])
async def harness(request: pytest.FixtureRequest) -> AsyncIterator[Harness]:
    """Provide an empty broker of each kind in turn."""
    harness = (
        MemoryHarness()
        if request.param == "memory"
        else RabbitHarness(request.getfixturevalue("broker"))
    )
    yield harness
    await harness.close()


@pytest.fixture
async def rabbit(broker: Broker) -> AsyncIterator[RabbitHarness]:
    """Provide an empty RabbitMQ virtual host, for behaviour that the in-memory broker lacks."""
    harness = RabbitHarness(broker)
    yield harness
    await harness.close()
