"""Opening and closing the client's connection."""

import asyncio

import pytest
from aio_pika.abc import AbstractChannel

from actors.broker.topology import EVENTS
from seatwarden_client import Engine, Gateway, _subscription
from tests.conftest import Broker
from tests.support.clients import until
from tests.support.rabbitmq.proxy import Proxy
from tests.support.rabbitmq.stalled import stalled_broker


async def test_slow_broker_is_tried_again(caplog: pytest.LogCaptureFixture) -> None:
    async with stalled_broker() as url, Engine(url, "/a"):
        assert "retrying" in caplog.text


async def test_closing_interrupts_no_request(
    url: str,
    broker: Broker,
    proxy: Proxy,
    channel: AbstractChannel,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    """The clients count their consumers without a pause, and close at every stage of a count."""
    monkeypatch.setattr(_subscription, "RECOUNT_SECONDS", 0)
    await (await channel.declare_queue("events", durable=True)).bind(EVENTS, "#")
    proxy.delay(0.02)

    async def run(number: int) -> None:
        async with Gateway(url, f"/{number}"):
            await asyncio.sleep(number / 100)

    known, tasks = len(broker.node.log), asyncio.all_tasks()
    await asyncio.gather(*map(run, range(16)))
    assert "channel_error" not in broker.node.log[known:].lower()
    assert [record.message for record in caplog.records if record.name.startswith("aio")] == []
    await until(lambda: asyncio.all_tasks() <= tasks)
