"""No two processes run with the same source."""

import asyncio
from contextlib import AsyncExitStack

import pytest
from aio_pika import Message
from aio_pika.abc import AbstractChannel

from actors.broker.topology import EVENTS
from seatwarden_client import Engine, Gateway, SourceInUseError, TableClosed, _subscription
from tests.support.clients import until
from tests.support.rabbitmq.proxy import Proxy
from tests.support.service import Service


@pytest.fixture(autouse=True)
async def _routable(channel: AbstractChannel) -> None:
    await (await channel.declare_queue("events", durable=True)).bind(EVENTS, "#")


@pytest.mark.parametrize("role", [Engine, Gateway])
async def test_second_process_fails_at_start(
    url: str, channel: AbstractChannel, role: type[Engine | Gateway]
) -> None:
    resets = await channel.declare_queue(exclusive=True)
    await resets.bind(EVENTS, "all")
    async with role(url, "/a"):
        await resets.purge()
        with pytest.raises(SourceInUseError, match="/a"):
            await role(url, "/a", source_wait_seconds=0).__aenter__()
        while message := await resets.get(no_ack=True, fail=False):
            assert b"gateway.reset" not in message.body


@pytest.mark.parametrize("role", [Engine, Gateway])
async def test_consumer_that_receives_nothing_does_not_keep_its_source(
    url: str, channel: AbstractChannel, role: type[Engine | Gateway]
) -> None:
    """RabbitMQ counts a consumer without credit just as it counts one on a node that is down."""
    async with Service(url) as worker:
        await worker.wait_for("ready")
        async with role(url, "/a"):
            name = f"{role.__name__.lower()}./a"
        await channel.set_qos(prefetch_count=1)
        held = asyncio.Queue[object]()
        await (await channel.get_queue(name)).consume(held.put)
        await channel.default_exchange.publish(Message(b"{}"), name)
        await held.get()
        async with role([url, url], "/a", source_wait_seconds=0) as client:
            await until(lambda: client.source == "/a")
            with pytest.raises(SourceInUseError):
                await role([url, url], "/a", source_wait_seconds=0).__aenter__()


async def test_successor_waits_for_the_source(url: str) -> None:
    successor = Engine(url, "/a", source_wait_seconds=60)
    async with AsyncExitStack() as stack:
        async with Engine(url, "/a"):
            starting = asyncio.create_task(stack.enter_async_context(successor))
            await asyncio.sleep(0.6)
            assert not starting.done()
        assert (await starting).source == "/a"


async def test_simultaneous_processes_take_different_sources(url: str) -> None:
    sources = [f"/{number}" for number in range(6)]

    async def run(engine: Engine) -> None:
        async with engine:
            await until(lambda: all(other.source for other in engines))

    engines = [Engine(url, sources) for _ in sources]
    await asyncio.gather(*map(run, engines))
    assert {engine.source for engine in engines} == set(sources)


async def test_other_consumer_does_not_block_a_reconnect_but_is_reported(
    url: str,
    proxy: Proxy,
    channel: AbstractChannel,
    caplog: pytest.LogCaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(_subscription, "RECOUNT_SECONDS", 0.1)
    async with Engine(url, "/a") as engine:
        await proxy.refuse()
        await (await channel.get_queue("engine./a")).consume(asyncio.Queue[object]().put)
        await proxy.restore()
        await engine.publish(TableClosed(table_id="t1"))
        await until(lambda: "another consumer" in caplog.text)
