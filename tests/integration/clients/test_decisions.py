"""The consumer of decisions: each played once, in order, and acknowledged after that."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest

from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.topology import DECISIONS
from actors.broker.transport import Binding, Connection, Exchange, Message, Queue, Topology
from actors.client import connecting
from seatwarden.client import Decision, Decisions, MemoryOfIds, NoQueue, Word
from tests.integration.clients.turns_of_the_loop import until

QUEUE = "ring.decisions"


@pytest.fixture(autouse=True)
def _no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connecting, "FIRST_PAUSE", 0.0)


def decision(number: int, table: str = "t1", name: str = "decision.made") -> Message:
    data: dict[str, Any] = {
        "table_id": table, "seat": 1, "hand_id": "h1", "turn_id": f"u{number}", "player_id": "p1",
        "seq": 4, "action": "fold", "rule": "a rule of a newer service", "basis": "text",
        "policy": {"name": "adda52", "digest": "e9"}, "connected": False, "new": [1],
        "deadline": "2026-03-01T20:15:48.250000Z", "to_call": 100, "late_ms": 3,
    }  # fmt: skip
    event = {
        "id": f"{name}-{table}-{number}",
        "type": f"seatwarden.{name}.v1",
        "time": "2026-03-01T20:15:48.250000Z",
        "subject": f"{table}/1",
        "data": data,
    }
    return Message(DECISIONS, f"{name}.{table}.1", json.dumps(event).encode())


class Site:
    """A broker in memory, the service's connection to it, and a backend that plays."""

    def __init__(self) -> None:
        self.broker = MemoryBroker()
        self.transport = MemoryTransport(self.broker)
        self.played: list[str] = []
        self.heard: list[str] = []
        self.fails = 0
        """How often playing fails from now on."""
        self.fault: type[BaseException] = LookupError
        self.waits: asyncio.Event | None = None
        """Playing waits for that."""
        self.service: Connection

    async def play(self, decision: Decision) -> None:
        if self.waits is not None:
            await self.waits.wait()
        if self.fails:
            self.fails -= 1
            raise self.fault("no such table")
        self.played.append(f"{decision.table_id}:{decision.turn_id}")

    async def hear(self, word: Word) -> None:
        self.heard.append(word.name)

    async def publish(self, *messages: Message) -> None:
        for message in messages:
            await self.service.publish(message)
        await self.settle()

    async def settle(self) -> None:
        for _ in range(80):
            await asyncio.sleep(0)

    @property
    def left(self) -> int:
        """What is in the queue or not acknowledged."""
        return self.broker.depth(QUEUE)


@asynccontextmanager
async def site(**options: Any) -> AsyncIterator[Site]:
    one = Site()
    one.service = await one.transport.connect()
    await one.service.declare(Topology(exchanges=(Exchange(DECISIONS),)))
    decisions = Decisions(one.transport, QUEUE, one.play, hear=one.hear, **options)
    task = asyncio.create_task(decisions.run())
    await decisions.ready.wait()
    try:
        yield one
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def test_a_decision_is_played_and_then_acknowledged() -> None:
    async with site() as one:
        one.waits = asyncio.Event()
        await one.publish(decision(1))
        assert (one.played, one.left) == ([], 1)
        one.waits.set()
        await one.settle()
        assert (one.played, one.left) == (["t1:u1"], 0)


async def test_one_that_comes_twice_is_played_once() -> None:
    async with site() as one:
        await one.publish(decision(1), decision(1), decision(2), decision(1))
        assert (one.played, one.left) == (["t1:u1", "t1:u2"], 0)


async def test_one_that_comes_again_while_it_is_being_played_is_played_once() -> None:
    async with site() as one:
        one.waits = asyncio.Event()
        await one.publish(decision(1), decision(2))
        reader = one.broker.connections[-1]
        one.broker.cut(reader, "pulled")
        await one.settle()
        assert one.broker.connections[-1] is not reader, "connected anew, and delivered again"
        one.waits.set()
        await one.settle()
        assert (one.played, one.left) == (["t1:u1", "t1:u2"], 0)


async def test_a_table_is_handled_in_order_and_keeps_no_other_waiting() -> None:
    async with site() as one:
        one.waits = asyncio.Event()
        await one.publish(*(decision(number) for number in range(5)))
        one.waits.set()
        one.waits = None
        await one.publish(decision(0, "t2"))
        assert sorted(one.played) == ["t1:u0", "t1:u1", "t1:u2", "t1:u3", "t1:u4", "t2:u0"]
        assert [played for played in one.played if "t1" in played] == sorted(one.played)[:5]


async def test_a_handler_that_raises_is_called_again_and_what_follows_waits(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with site() as one:
        one.fails = 3
        await one.publish(decision(1), decision(2))
        assert (one.played, one.left) == (["t1:u1", "t1:u2"], 0)
    assert caplog.text.count("decision.made decision.made-t1-1 is tried again") == 3
    assert "no such table" in caplog.text


async def test_what_is_cancelled_within_a_handler_is_a_handler_that_raises() -> None:
    async with site() as one:
        one.fault = asyncio.CancelledError
        one.fails = 1
        await one.publish(decision(1), decision(2))
        assert (one.played, one.left) == (["t1:u1", "t1:u2"], 0)


async def test_a_store_that_fails_has_nothing_played_again(
    caplog: pytest.LogCaptureFixture,
) -> None:
    class Failing(MemoryOfIds):
        fails = 2

        async def add(self, event_id: str) -> None:
            if self.fails:
                self.fails -= 1
                raise OSError("disk full")
            await super().add(event_id)

    async with site(store=Failing()) as one:
        await one.publish(decision(1))
        assert (one.played, one.left) == (["t1:u1"], 0)
    assert caplog.text.count("keeping its id has failed") == 2


async def test_what_was_not_played_is_there_for_the_next_process() -> None:
    one = Site()
    one.service = await one.transport.connect()
    await one.service.declare(Topology(exchanges=(Exchange(DECISIONS),)))
    one.waits = asyncio.Event()
    first = Decisions(one.transport, QUEUE, one.play)
    task = asyncio.create_task(first.run())
    await first.ready.wait()
    await one.publish(decision(1))
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    assert (one.played, one.left) == ([], 1)
    one.waits = None
    second = Decisions(one.transport, QUEUE, one.play)
    task = asyncio.create_task(second.run())
    await second.ready.wait()
    await one.settle()
    assert (one.played, one.left) == (["t1:u1"], 0)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def test_a_store_remembers_over_a_restart() -> None:
    store = MemoryOfIds()
    for _ in range(2):
        async with site(store=store) as one:
            await one.publish(decision(1))
    assert one.played == []
    assert one.left == 0


async def test_the_memory_of_ids_is_bounded() -> None:
    memory = MemoryOfIds(2)
    for event_id in "abc":
        await memory.add(event_id)
    assert [await memory.has(event_id) for event_id in "abc"] == [False, True, True]


async def test_what_else_comes_is_heard(caplog: pytest.LogCaptureFixture) -> None:
    async with site(keys=("#",)) as one:
        await one.publish(
            decision(1, name="seat.changed"),
            Message(DECISIONS, "x", b"not json"),
            Message(DECISIONS, "x", b"[1]"),
            decision(2),
        )
        assert (one.heard, one.played, one.left) == (["seat.changed"], ["t1:u2"], 0)
    assert caplog.text.count("none of the service's") == 2


async def test_a_queue_that_is_there_is_used_as_it_is() -> None:
    one = Site()
    one.service = await one.transport.connect()
    decisions = Decisions(one.transport, QUEUE, one.play, declare=False)
    with pytest.raises(NoQueue, match=r"there is no queue ring\.decisions"):
        await decisions.run()
    await one.service.declare(
        Topology((Exchange(DECISIONS),), (Queue(QUEUE),), (Binding(QUEUE, DECISIONS),))
    )
    await one.publish(decision(1))
    task = asyncio.create_task(Decisions(one.transport, QUEUE, one.play, declare=False).run())
    await one.settle()
    assert one.played == ["t1:u1"]
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def test_it_waits_for_a_broker_and_for_the_service(caplog: pytest.LogCaptureFixture) -> None:
    one = Site()
    one.broker.stop()
    decisions = Decisions(one.transport, QUEUE, one.play)
    task = asyncio.create_task(decisions.run())
    await until(lambda: "no connection" in caplog.text)
    one.broker.start()
    await until(lambda: "cannot read the queue" in caplog.text)
    assert "the exchange seatwarden.decisions is not there: start the service" in caplog.text
    one.service = await one.transport.connect()
    await one.service.declare(Topology(exchanges=(Exchange(DECISIONS),)))
    await decisions.ready.wait()
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
