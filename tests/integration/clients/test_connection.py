"""Opening and closing the client's connection."""

import asyncio
import gc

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

    connected = asyncio.Barrier(17)

    async def run(number: int) -> None:
        async with Gateway(url, f"/{number}"):
            await connected.wait()
            await asyncio.sleep((number + 1) / 100)

    tasks = asyncio.all_tasks()
    async with asyncio.TaskGroup() as clients:
        for number in range(16):
            clients.create_task(run(number))
        # On a slow machine, an attempt to connect can time out, which does cancel its requests.
        await connected.wait()
        known = len(broker.node.log)
        caplog.clear()
    assert "channel_error" not in broker.node.log[known:].lower()
    assert [record.message for record in caplog.records if record.name.startswith("aio")] == []
    await until(lambda: asyncio.all_tasks() <= tasks)
    gc.collect()  # asyncio logs an unretrieved exception, and its file, when the task is collected.
    assert _subscription.__file__ not in caplog.text
