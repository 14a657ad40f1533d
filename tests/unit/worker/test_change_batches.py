"""Engines and gateways that ask for batches get each commit's `seat.changed` in one message."""

from typing import Any
from unittest.mock import Mock

import pytest

from actors.broker.slots import BROADCAST_KEY
from actors.broker.topology import AUDIT, DECISIONS
from actors.broker.transport import Binding, Message, Queue, Topology
from actors.worker.journal import OutboxEntry
from actors.worker.options import Options
from actors.worker.outbox.changes import ChangeBatcher
from statecharts.messages import batches
from statecharts.messages.payloads import Role, TurnStarted
from tests.support.audit import audit_records
from tests.support.publishers import backend_topology
from tests.support.workers import TURN, WorkerHarness, running_worker

TABLES = ["t1", "t2", "t3"]
OBSERVERS = {"all": "seat.changed.#", "one": "seat.changed.t2.#"}


async def start_turns(harness: WorkerHarness) -> None:
    """Start turns that end after 1 s. Only the gateway `old` does not ask for batches."""
    await harness.declare(backend_topology(Role.ENGINE, "a"))
    for name, key in OBSERVERS.items():
        binding = Binding(name, DECISIONS, key)
        await harness.declare(Topology(queues=(Queue(name),), bindings=(binding,)))
    for gateway, tables in (("new", TABLES), ("old", ["t1"])):
        source = {"source": gateway}
        await harness.declare(backend_topology(Role.GATEWAY, gateway))
        heartbeat = {"ttl_seconds": 60, "batch_changes": gateway == "new"}
        await harness.publish("gateway.heartbeat", heartbeat, key=BROADCAST_KEY, attributes=source)
        for table in tables:
            session = {"player_id": gateway, "session_id": gateway}
            subject = f"{table}/{2 if gateway == 'new' else 3}"
            await harness.publish("player.connected", session, subject=subject, attributes=source)
    for table in TABLES:
        data = {**TURN, "turn_id": table, "turn_seconds": 1, "batch_changes": True}
        subject = f"{table}/1"
        await harness.publish("turn.started", data, subject=subject, attributes={"source": "a"})


def changes(harness: WorkerHarness, queue: str) -> list[list[Any]]:
    """Return the events of each message in a queue."""
    return [batches.load_all(message.body) for message in harness.broker.messages(queue)]


def shapes(harness: WorkerHarness, queue: str) -> list[str | list[str]]:
    """Return the tables of the changes in a queue, nested like their messages."""
    result: list[str | list[str]] = []
    for message in harness.broker.messages(queue):
        tables = [event["data"]["table_id"] for event in batches.load_all(message.body)]
        result.append(tables if batches.is_batch(message.body) else tables[0])
    return result


async def test_each_recipient_gets_each_change_once() -> None:
    async with running_worker(Options(lease_seconds=600)) as harness:
        await start_turns(harness)
        await harness.advance(1.1)
        assert shapes(harness, "engine.a") == [TABLES]
        assert shapes(harness, "gateway.new") == [TABLES]
        assert shapes(harness, "gateway.old") == ["t1"]
        assert shapes(harness, "all") == TABLES
        assert shapes(harness, "one") == ["t2"]
        audited = audit_records(harness.broker.messages(AUDIT), "seat.changed")
        assert [audited] == changes(harness, "engine.a")


async def test_journal_has_no_batch_so_the_next_owner_republishes_single_messages() -> None:
    async with running_worker() as harness:
        await start_turns(harness)
        await harness.advance(1.05)
        await harness.kill()  # The confirm is not in the journal yet.
        harness.start()
        await harness.advance(15)
        first, *later = shapes(harness, "engine.a")
        assert first == later[:3] == TABLES


def test_batch_does_not_overtake_an_unconfirmed_single_change() -> None:
    def keys(number: int, sent_through: int) -> list[str]:
        entry = OutboxEntry(number, Message(DECISIONS, "seat.changed.t1.1.a", b"{}"))
        return [each.message.routing_key for each in batcher.pack([entry], sent_through)]

    batcher = ChangeBatcher()
    assert keys(1, 0) == ["seat.changed.t1.1.a"]
    batcher.observe(Mock(source="a", data=Mock(TurnStarted, batch_changes=True)))
    assert keys(2, 0) == ["seat.changed.t1.1.a"]
    assert keys(3, 2) == ["seat.changes.%.%.a", "seat.changed.t1.1.%"]


@pytest.mark.parametrize("limit", ["MAX_EVENTS", "MAX_BYTES"])
async def test_large_batch_is_split(monkeypatch: pytest.MonkeyPatch, limit: str) -> None:
    async with running_worker() as harness:
        await start_turns(harness)
        monkeypatch.setattr(batches, limit, 1)
        await harness.advance(1.1)
        assert shapes(harness, "engine.a") == [[table] for table in TABLES]
