"""Fixtures for testing the Python client against RabbitMQ."""

from collections.abc import AsyncIterator

import aio_pika
import pytest
from aio_pika.abc import AbstractChannel

from actors.broker.topology import DECISIONS, EVENT_EXCHANGES
from tests.conftest import Broker
from tests.support.rabbitmq.proxy import Proxy


@pytest.fixture
async def channel(
    broker: Broker, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[AbstractChannel]:
    """Provide a direct channel to a virtual host that has the service's exchanges but no worker."""
    monkeypatch.setattr("seatwarden_client.client.FIRST_REPLY_SECONDS", 0)
    async with await aio_pika.connect(broker.url) as connection:
        channel = await connection.channel()
        for exchange in (*EVENT_EXCHANGES, DECISIONS):
            await channel.declare_exchange(exchange, "topic", durable=True)
        yield channel


@pytest.fixture
async def proxy(broker: Broker) -> AsyncIterator[Proxy]:
    async with Proxy(broker.node.port) as proxy:
        yield proxy


@pytest.fixture
def url(broker: Broker, proxy: Proxy) -> str:
    """Provide the URL of the virtual host, through the proxy."""
    return broker.url.replace(f":{broker.node.port}", f":{proxy.port}")
