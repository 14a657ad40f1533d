"""The client's consumer against RabbitMQ."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from importlib.resources import files
from unittest.mock import patch
from uuid import UUID

import pytest
from aio_pika import Message
from aio_pika.abc import AbstractChannel

from actors.broker.topology import DECISIONS
from seatwarden_client import Engine, OutputEvent, _consumer
from seatwarden_client._turns import OpenTurns
from tests.support.clients import CALLBACK_FAILURES, until
from tests.support.rabbitmq.proxy import Proxy

SOURCE = "/engines/test@000000000000"
QUEUE = f"engine.{SOURCE}"
SCHEMAS = files("actors.contract") / "files"


@pytest.fixture(autouse=True)
def _fix_the_source(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("socket.gethostname", lambda: "test")
    monkeypatch.setattr("seatwarden_client.client.uuid4", lambda: UUID(int=0))


class Handler:
    """Records decisions. The decision with the id `slow` blocks until `release` is set."""

    def __init__(self, *errors: BaseException) -> None:
        self.started: list[str] = []
        self.finished: list[str] = []
        self.release = asyncio.Event()
        self._errors = list(errors)

    async def __call__(self, decision: OutputEvent) -> None:
        self.started.append(decision.event_id)
        if self._errors:
            raise self._errors.pop()
        if decision.event_id == "slow":
            await self.release.wait()
        self.finished.append(decision.event_id)

    async def wait_for(self, event_id: str) -> None:
        await until(lambda: event_id in self.finished)


async def send(
    channel: AbstractChannel, *ids: str, table: str = "t1", name: str = "decision.made"
) -> None:
    event = json.loads((SCHEMAS / f"{name}.v1.json").read_text())["examples"][0]
    event["data"]["table_id"] = table
    exchange = await channel.get_exchange(DECISIONS)
    for event_id in ids:
        body = json.dumps({**event, "id": event_id}).encode()
        await exchange.publish(Message(body), f"{name}.{table}.1.{SOURCE}")


async def test_duplicates_are_acknowledged_and_skipped(
    url: str, channel: AbstractChannel, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("seatwarden_client._consumer.PREFETCH", 1)
    handler = Handler()
    async with Engine(url, on_event=handler):
        await send(channel, "a", "a", "b", "a", "c")
        await handler.wait_for("c")
    assert handler.started == ["a", "b", "c"]


async def test_each_event_of_a_batch_is_handled_once(url: str, channel: AbstractChannel) -> None:
    handler, event = Handler(), {"type": "seatwarden.new.v1", "time": "2026-03-01T12:00:00Z"}
    async with Engine(url, on_event=handler):
        for ids in ("ab", "ab", "bc"):
            batch = [{**event, "id": id_, "data": {"table_id": "t1"}} for id_ in ids]
            await channel.default_exchange.publish(Message(json.dumps(batch).encode()), QUEUE)
        await handler.wait_for("c")
    assert handler.started == ["a", "b", "c"]


async def test_plain_functions_are_called_once(url: str, channel: AbstractChannel) -> None:
    handled: list[OutputEvent] = []
    async with Engine(url, on_event=handled.append):
        await send(channel, "a", name="seat.changed")
        await send(channel, "b", "c")
        await until(lambda: len(handled) >= 3)
    assert [event.event_id for event in handled] == ["a", "b", "c"]


async def test_slow_handler_blocks_only_its_table(url: str, channel: AbstractChannel) -> None:
    handler = Handler()
    async with Engine(url, on_event=handler):
        await send(channel, "slow", "next")
        await send(channel, "other", table="t2")
        await handler.wait_for("other")
        handler.release.set()
        await handler.wait_for("next")
    assert handler.finished == ["other", "slow", "next"]


async def test_connection_loss_neither_repeats_nor_reorders(
    url: str, proxy: Proxy, channel: AbstractChannel
) -> None:
    handler = Handler()
    async with Engine(url, on_event=handler):
        await send(channel, "slow", "a", "b")
        await until(lambda: handler.started)
        proxy.cut()
        await send(channel, "reconnected", table="t2")
        await handler.wait_for("reconnected")
        handler.release.set()
        await handler.wait_for("b")
    assert handler.started == ["slow", "reconnected", "a", "b"]


async def test_failing_handler_is_logged_and_not_repeated(
    url: str, channel: AbstractChannel, caplog: pytest.LogCaptureFixture
) -> None:
    handler = Handler(RuntimeError("engine is busy"), asyncio.CancelledError())
    async with Engine(url, on_event=handler):
        await send(channel, "a", "b", "c")
        await handler.wait_for("c")
    assert handler.started == ["a", "b", "c"]
    assert "engine is busy" in caplog.text


@pytest.mark.parametrize("fail", CALLBACK_FAILURES)
async def test_failure_that_looks_like_a_cancellation_does_not_stop_the_table(
    url: str,
    channel: AbstractChannel,
    caplog: pytest.LogCaptureFixture,
    fail: Callable[[], Awaitable[None]],
) -> None:
    async with Engine(url, on_event=lambda _: fail()):
        await send(channel, "a", "b", "c")
        await until(lambda: caplog.text.count("on_event failed") == 3)


async def test_handler_that_hides_its_cancellation_does_not_block_closing(
    url: str, channel: AbstractChannel
) -> None:
    started: list[str] = []

    async def handle(event: OutputEvent) -> None:
        started.append(event.event_id)
        try:
            await asyncio.Future()
        except asyncio.CancelledError:
            raise ConnectionError from None

    engine = await Engine(url, on_event=handle, drain_seconds=0).start()
    await send(channel, "a", "b")
    await send(channel, "other", table="t2")
    await until(lambda: "other" in started)  # So b is waiting behind a.
    await asyncio.wait_for(engine.close(), 30)
    assert started == ["a", "other"]


async def test_stuck_table_does_not_block_the_others(
    url: str,
    channel: AbstractChannel,
    caplog: pytest.LogCaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(_consumer, "MAX_BACKLOG", 300)
    handled = []

    async def handle(event: OutputEvent) -> None:
        if event.table_id == "t1":
            await asyncio.Event().wait()
        handled.append(event.event_id)

    async with Engine(url, on_event=handle):
        await send(channel, *map(str, range(302)))  # More than the prefetch limit.
        await send(channel, "other", table="t2")
        await until(lambda: handled)
    assert caplog.text.count("dropping") == 1


async def test_other_outputs_and_malformed_messages(
    url: str, channel: AbstractChannel, caplog: pytest.LogCaptureFixture
) -> None:
    events = asyncio.Queue[OutputEvent]()
    async with Engine(url, on_event=events.put):
        await channel.default_exchange.publish(Message(b"\xff"), QUEUE)
        await send(channel, "a", name="seat.changed")
        await until(events.qsize)
    assert events.get_nowait().name == "seat.changed"
    assert "malformed" in caplog.text


async def test_output_that_the_client_cannot_apply_does_not_stop_the_next(
    url: str, channel: AbstractChannel, proxy: Proxy, caplog: pytest.LogCaptureFixture
) -> None:
    handler = Handler()
    errors = [RuntimeError("a fault in the client"), None, None]
    async with Engine(f"{url}?heartbeat=600", on_event=handler, confirm_seconds=600):
        with patch.object(OpenTurns, "observe_output", side_effect=errors):
            with proxy.stalled():  # They arrive together.
                await send(channel, "a", "b", "c")
            await handler.wait_for("c")
    assert handler.finished == ["a", "b", "c"]
    assert "a fault in the client" in caplog.text


async def test_deleted_queue_is_declared_again(
    url: str, channel: AbstractChannel, caplog: pytest.LogCaptureFixture
) -> None:
    handler = Handler()
    async with Engine(url, on_event=handler), asyncio.timeout(60):
        await channel.queue_delete(QUEUE)
        await until(lambda: "cancelled the consumer" in caplog.text)
        while not handler.finished:  # It is lost until the queue is bound again.
            await send(channel, "a")
            await asyncio.sleep(0.05)


async def test_unhandled_refusal_is_logged(
    url: str, channel: AbstractChannel, caplog: pytest.LogCaptureFixture
) -> None:
    async with Engine(url):
        await send(channel, "a", name="event.refused")
        await until(lambda: "was refused" in caplog.text)


async def test_reconnected_engine_outranks_its_consumer_on_a_lost_node(
    url: str, channel: AbstractChannel, proxy: Proxy
) -> None:
    handler = Handler()
    async with Engine(f"{url}?heartbeat=600", on_event=handler, confirm_seconds=1):
        proxy.blackhole()  # The broker keeps the silenced connection and its consumer.
        await proxy.restore()
        async with asyncio.timeout(60):
            while True:
                queue = await channel.declare_queue(QUEUE, passive=True)
                if (queue.declaration_result.consumer_count or 0) > 1:
                    break
                await asyncio.sleep(0.05)
        await send(channel, *"abcdef")
        await until(lambda: handler.finished == [*"abcdef"])
