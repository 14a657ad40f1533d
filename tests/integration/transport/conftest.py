"""Runs each transport test against both brokers."""

from collections.abc import AsyncIterator

import pytest

from tests.conftest import Broker
from tests.integration.transport.site import MemorySite, RabbitSite, Site


@pytest.fixture(params=["memory", pytest.param("rabbitmq", marks=pytest.mark.broker)])
async def site(request: pytest.FixtureRequest) -> AsyncIterator[Site]:
    """An empty broker of each kind in turn."""
    site = (
        MemorySite() if request.param == "memory" else RabbitSite(request.getfixturevalue("broker"))
    )
    yield site
    await site.close()


@pytest.fixture
async def rabbit(broker: Broker) -> AsyncIterator[RabbitSite]:
    """An empty RabbitMQ virtual host, for behaviour that the in-memory broker does not model."""
    site = RabbitSite(broker)
    yield site
    await site.close()
