"""A backend that stalls or is catching up must not make more work for itself."""

import asyncio
import json
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from unittest.mock import create_autospec

import aiormq
import pytest
from aio_pika import Message
from aio_pika.abc import AbstractChannel

from actors.broker.topology import ENGINE_EVENTS, GATEWAY_EVENTS
from seatwarden_client import Engine, Gateway, OutputEvent, TableClosed
from seatwarden_client._clock import Clock, use_clock
from seatwarden_client._publisher import Publisher, group_key
from seatwarden_client.events import InputEvent
from tests.conftest import Broker
from tests.support.clients import until, watch
from tests.support.rabbitmq.proxy import Proxy

STALL_SECONDS = 3
OUTPUT = {"type": "seatwarden.new.v1", "time": "2026-03-01T12:00:00Z", "data": {}}


async def count_events(channel: AbstractChannel, exchange: str, key: str = "#") -> Counter[str]:
    """Return a count by type, which grows with each event that is published with a key."""
    counts = Counter[str]()

    async def count(message: aiormq.abc.DeliveredMessage) -> None:
        content = json.loads(message.body)
        for event in content if isinstance(content, list) else [content]:
            counts[event["type"].removeprefix("seatwarden.").removesuffix(".v1")] += 1

    queue = await channel.declare_queue(exclusive=True)
    await queue.bind(exchange, key)
    underlay = await channel.get_underlay_channel()
    await underlay.basic_consume(queue.name, count, no_ack=True)
    return counts


async def wait_for_heartbeats(counts: Counter[str], more: int) -> None:
    expected = counts["gateway.heartbeat"] + more
    await until(lambda: counts["gateway.heartbeat"] >= expected)


@contextmanager
def lagging(seconds: float) -> Iterator[None]:
    """Make every pass of the event loop take this long."""
    loop = asyncio.get_running_loop()
    handle: asyncio.Handle

    def block() -> None:
        nonlocal handle
        time.sleep(seconds)
        handle = loop.call_soon(block)

    handle = loop.call_soon(block)
    try:
        yield
    finally:
        handle.cancel()


@pytest.mark.parametrize("stalled", ["broker", "backend"])
async def test_late_heartbeat_causes_no_reset(
    url: str, proxy: Proxy, channel: AbstractChannel, stalled: str
) -> None:
    counts = await count_events(channel, GATEWAY_EVENTS)
    async with Gateway(f"{url}?heartbeat=600", confirm_seconds=600) as gateway:
        watch(gateway, "p1").join("t1", 1)
        await wait_for_heartbeats(counts, 1)
        if stalled == "broker":
            with proxy.stalled():
                await asyncio.sleep(STALL_SECONDS)
        else:
            time.sleep(STALL_SECONDS)  # noqa: ASYNC251 - blocking is the fault
        await wait_for_heartbeats(counts, 2)
        assert counts["gateway.reset"] == 1  # The one at start-up.
        assert counts["player.connected"] == 1


async def test_lost_connection_that_is_noticed_slowly_causes_one_reset(
    url: str, proxy: Proxy, channel: AbstractChannel, monkeypatch: pytest.MonkeyPatch
) -> None:
    detach = Publisher.detach

    async def detach_late(publisher: Publisher) -> None:
        await asyncio.sleep(0.5)
        await detach(publisher)

    counts = await count_events(channel, GATEWAY_EVENTS)
    async with Gateway(f"{url}?heartbeat=600", confirm_seconds=600, time_scale=10):
        monkeypatch.setattr(Publisher, "detach", detach_late)
        proxy.cut()
        await until(lambda: counts["gateway.reset"] >= 2)
        await wait_for_heartbeats(counts, 3)
        assert counts["gateway.reset"] == 2


async def test_confirm_that_is_read_after_a_stall_keeps_a_closed_session(
    url, proxy, channel, monkeypatch, request
) -> None:
    """The broker lost power during the stall, and with it the disconnect that it had confirmed."""
    send_once = Publisher.send_once
    clocks = ExitStack()
    request.addfinalizer(clocks.close)

    def set_clock_ahead(seconds: float) -> None:
        clocks.enter_context(use_clock(Clock(monotonic=lambda: time.monotonic() + seconds)))

    async def send_and_stall(publisher: Publisher, event: InputEvent, *, key: str) -> bool:
        is_confirmed = await send_once(publisher, event, key=key)
        monkeypatch.setattr(Publisher, "send_once", send_once)
        proxy.cut()
        set_clock_ahead(65)
        return is_confirmed

    counts = await count_events(channel, GATEWAY_EVENTS)
    async with Gateway(f"{url}?heartbeat=600", confirm_seconds=600) as gateway:
        session = watch(gateway, "p1")
        session.join("t1", 1)
        session.close()
        set_clock_ahead(30)  # Neither step of the clock is a gap.
        await wait_for_heartbeats(counts, 2)
        monkeypatch.setattr(Publisher, "send_once", send_and_stall)
        await until(lambda: counts["gateway.reset"] == 2)
        await wait_for_heartbeats(counts, 1)
    assert counts["player.disconnected"] == 2


@pytest.mark.extended
async def test_own_lag_causes_no_reconnect(
    broker: Broker, channel: AbstractChannel, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each limit is shorter than the passes that the broker's answer takes."""
    monkeypatch.setattr("seatwarden_client._tasks.TIMEOUT_STEP_SECONDS", 0.001)
    for module in ("_connection", "_consumer", "client"):
        monkeypatch.setattr(f"seatwarden_client.{module}.CONNECT_TIMEOUT_SECONDS", 0.2)
    connect = create_autospec(aiormq.connect, side_effect=aiormq.connect)
    monkeypatch.setattr(aiormq, "connect", connect)
    counts = await count_events(channel, GATEWAY_EVENTS)
    with lagging(0.08):
        async with Gateway(broker.url, confirm_seconds=0.2):
            await wait_for_heartbeats(counts, 2)
            assert counts["gateway.reset"] == 1
    assert connect.call_count == 2


async def test_slot_groups_do_not_take_turns(
    broker: Broker, channel: AbstractChannel, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A heartbeat waits for all of them, and in a busy backend each pass of the loop is long."""
    await count_events(channel, ENGINE_EVENTS)
    tables = {group_key(f"t{number}"): f"t{number}" for number in range(1000)}
    write = create_autospec(asyncio.StreamWriter.write, side_effect=asyncio.StreamWriter.write)
    async with Engine(broker.url) as engine:
        monkeypatch.setattr(asyncio.StreamWriter, "write", write)
        for table_id in tables.values():
            engine.publish(TableClosed(table_id=table_id))
        for _ in range(4):
            await asyncio.sleep(0)
        assert sum(b"table.closed" in call.args[1] for call in write.mock_calls) == len(tables)


async def test_backlog_of_outputs_is_read_and_acknowledged_in_bulk(
    url: str, proxy: Proxy, channel: AbstractChannel, monkeypatch: pytest.MonkeyPatch
) -> None:
    acknowledge = create_autospec(aiormq.Channel.basic_ack, side_effect=aiormq.Channel.basic_ack)
    monkeypatch.setattr(aiormq.Channel, "basic_ack", acknowledge)
    outputs: list[OutputEvent] = []
    engine = Engine(f"{url}?heartbeat=600", on_event=outputs.append, confirm_seconds=600)
    async with engine:
        queue = f"engine.{engine.source}"
        with proxy.stalled():
            for number in range(200):
                body = json.dumps({**OUTPUT, "id": str(number)}).encode()
                await channel.default_exchange.publish(Message(body), queue)
        await until(lambda: len(outputs) == 200)
        await until(lambda: acknowledge.call_args and acknowledge.call_args.args[1] == 200)
    assert acknowledge.call_count <= 20


async def test_backlog_of_batches_is_read_in_several_passes(
    url: str, proxy: Proxy, channel: AbstractChannel, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each pass ends with an acknowledgement."""
    acknowledge = create_autospec(aiormq.Channel.basic_ack, side_effect=aiormq.Channel.basic_ack)
    monkeypatch.setattr(aiormq.Channel, "basic_ack", acknowledge)
    async with Engine(f"{url}?heartbeat=600", confirm_seconds=600) as engine:
        queue = f"engine.{engine.source}"
        with proxy.stalled():
            for batch in range(5):
                events = [{**OUTPUT, "id": f"{batch}-{number}"} for number in range(64)]
                await channel.default_exchange.publish(Message(json.dumps(events).encode()), queue)
        await until(lambda: acknowledge.call_args and acknowledge.call_args.args[1] == 5)
    assert acknowledge.call_count == 5


async def test_query_waits_only_for_the_events_of_its_table(
    url: str, channel: AbstractChannel
) -> None:
    counts = await count_events(channel, ENGINE_EVENTS, "55")
    async with Engine(url, drain_seconds=0) as engine:
        engine.publish(TableClosed(table_id="t5"))  # It shares a slot group with t1, and is stuck.
        query = asyncio.create_task(engine.query("t1", timeout_seconds=600))
        await until(lambda: counts["table.query"])
        query.cancel()
