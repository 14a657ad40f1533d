"""A queue that confirms nothing, or rejects everything, affects only its own reader."""

from collections import deque
from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import Any

import pytest

from actors.broker.memory import MemoryConnection
from actors.broker.topology import AUDIT, DEAD_LETTERS, DECISIONS
from actors.broker.transport import Binding, Message, Queue, Topology
from actors.worker.outbox import outbox, stalls
from statecharts.base.time import SECOND
from statecharts.messages.batches import load_all
from tests.support.audit import audit_records
from tests.support.workers import TURN, WorkerHarness, running_worker

KEYS = {
    "engine.a": "*.*.*.*./a",
    "engine.b": "*.*.*.*./b",
    "gateway.a": "gateway./ga",
    "gateway.b": "gateway./gb",
    "gateway.observer": "seat.changed.#",
    "reader": "#",
}


@pytest.fixture
async def harness() -> AsyncIterator[WorkerHarness]:
    async with running_worker() as harness:
        bindings = tuple(Binding(queue, DECISIONS, key) for queue, key in KEYS.items())
        await harness.declare(Topology(queues=tuple(map(Queue, KEYS)), bindings=bindings))
        yield harness


async def start_turn(harness: WorkerHarness, engine: str, table_id: str, **fields: Any) -> None:
    """Start a turn that is decided within 5 s, at a table with players on both gateways."""
    for seat, gateway in enumerate(("/ga", "/gb"), 1):
        session = {"player_id": f"p{seat}", "session_id": table_id}
        subject, source = f"{table_id}/{seat}", {"source": gateway}
        await harness.publish("player.connected", session, subject=subject, attributes=source)
    turn = {**TURN, "turn_id": table_id, "turn_seconds": 1, **fields}
    await harness.publish(
        "turn.started", turn, subject=f"{table_id}/1", attributes={"source": engine}
    )


def received(harness: WorkerHarness, queue: str, name: str) -> set[str]:
    """Return the tables for which a queue has an output of one type."""
    events = (each for message in harness.broker.messages(queue) for each in load_all(message.body))
    return {event["data"]["table_id"] for event in events if name in event["type"]}


def stalled(harness: WorkerHarness) -> set[str]:
    [lease] = harness.worker.leases
    return set(lease.stalled)


@pytest.mark.parametrize(
    ("queue", "decisions", "countdowns", "blamed"),
    [
        ("engine.a", ["engine.b"], ["engine.b", "gateway.a", "gateway.b"], {"/a"}),
        ("gateway.a", ["engine.a", "engine.b"], ["engine.a", "engine.b", "gateway.b"], {"/ga"}),
        ("gateway.observer", ["engine.a", "engine.b"], ["gateway.a", "gateway.b"], {"/a", "/b"}),
        ("reader", [], [], {"/a", "/b", "/ga", "/gb"}),
        (DEAD_LETTERS, ["engine.a", "engine.b"], ["gateway.a", "gateway.b"], {"seatwarden.dead"}),
    ],
)
async def test_other_queues_and_the_audit_continue(
    harness: WorkerHarness,
    monkeypatch: pytest.MonkeyPatch,
    queue: str,
    decisions: list[str],
    countdowns: list[str],
    blamed: set[str],
) -> None:
    monkeypatch.setattr(outbox, "MAX_UNCONFIRMED", 2)
    harness.broker.lose_leader(queue)
    await harness.publish("turn.acted", {}, attributes={"source": "/b"})  # It is refused.
    for name in "ab":
        await start_turn(harness, f"/{name}", name)
    await harness.advance(10)
    for engine in decisions:
        assert received(harness, engine, "decision.made") == {engine[-1]}
    for reader in countdowns:
        tables = {reader[-1]} if reader.startswith("engine") else {"a", "b"}
        assert received(harness, reader, "seat.changed") == tables
    audited = audit_records(harness.broker.messages(AUDIT))
    assert {each["subject"] for each in audited if "decision" in each["type"]} == {"a/1", "b/1"}
    assert stalled(harness) - {"event.refused"} == blamed

    harness.broker.elect_leaders()
    await harness.advance(1)
    assert received(harness, "reader", "decision.made") == {"a", "b"}
    assert (stalled(harness), harness.worker.leases[0].unconfirmed) == (set(), 0)
    assert harness.worker.counts["dropped_messages"] == 0


@pytest.mark.parametrize("queue", ["engine.a", "gateway.a", "gateway.observer"])
async def test_batches_of_changes_pass_a_stalled_queue_and_a_handover(
    harness: WorkerHarness, queue: str
) -> None:
    def sequence(reader: str) -> list[int]:
        events = (each for item in harness.broker.messages(reader) for each in load_all(item.body))
        changes = (event for event in events if "seat.changed" in event["type"])
        return list(dict.fromkeys(change["data"]["seq"] for change in changes))

    harness.broker.lose_leader(queue)
    await start_turn(harness, "/b", "b", batch_changes=True)
    await harness.advance(2)
    await harness.kill()
    harness.start()
    await harness.advance(60)
    assert sequence("engine.b") == sorted(sequence("engine.b")) != []
    harness.broker.elect_leaders()
    await harness.advance(10)
    assert sequence("engine.b") == sorted(sequence("gateway.b"))


@pytest.mark.parametrize("limit", [("DROP_AFTER", 5 * SECOND), ("MAX_STALLED", 0)])
@pytest.mark.parametrize("is_full", [False, True])
async def test_undeliverable_outputs_are_dropped(
    harness: WorkerHarness, monkeypatch: pytest.MonkeyPatch, limit: tuple[str, int], is_full: bool
) -> None:
    monkeypatch.setattr(stalls, *limit)
    if is_full:
        monkeypatch.setattr(harness.broker.stores["engine.a"], "put", lambda _: False)
    else:
        harness.broker.lose_leader("engine.a")
    await start_turn(harness, "/a", "a")
    await harness.advance(15)
    assert harness.worker.counts["dropped_messages"] > 0
    assert harness.worker.leases[0].unconfirmed == 0


async def test_nothing_is_dropped_while_the_whole_broker_is_blocked(
    harness: WorkerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(stalls, "DROP_AFTER", 10 * SECOND)
    harness.broker.lose_leader("engine.a")
    await start_turn(harness, "/a", "a")
    await harness.advance(5)
    harness.broker.block()
    await harness.advance(20)
    harness.broker.unblock()
    await harness.advance(1)
    harness.broker.elect_leaders()
    await harness.advance(1)
    assert received(harness, "engine.a", "decision.made") == {"a"}
    assert harness.worker.counts["dropped_messages"] == 0


async def test_outputs_resume_although_a_deleted_queue_never_answers(
    harness: WorkerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("actors.worker.publisher.RENEW_AFTER", 8 * SECOND)
    monkeypatch.setattr(stalls, "ISOLATE_FOR", 10 * SECOND)
    harness.broker.lose_leader("reader")
    await start_turn(harness, "/a", "a")
    await harness.advance(6)
    harness.broker.delete("reader")
    await harness.advance(15)
    await start_turn(harness, "/a", "b")
    await harness.advance(5)
    assert received(harness, "engine.a", "decision.made") == {"a", "b"}
    assert harness.broker.messages("gateway.a")[-1].routing_key.startswith("seat.changed.b.")


async def test_losing_the_output_connection_costs_no_lease(harness: WorkerHarness) -> None:
    await start_turn(harness, "/a", "a")
    await harness.advance(0.9)
    harness.broker.cut(harness.broker.connections[-1], "a channel has crashed")
    await harness.advance(5)
    assert received(harness, "engine.a", "decision.made") == {"a"}
    assert harness.worker.counts["leases_lost"] == 0


async def test_busy_channel_is_not_taken_for_a_stalled_one(
    harness: WorkerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    """In a storm, a message can wait for seconds behind others that are being confirmed."""
    backlog: deque[Callable[[], None]] = deque()
    publish = harness.broker.publish

    def delay_outputs(connection: MemoryConnection, message: Message, confirm: Any) -> None:
        if message.exchange == DECISIONS:
            backlog.append(partial(publish, connection, message, confirm))
        else:
            publish(connection, message, confirm)

    monkeypatch.setattr(harness.broker, "publish", delay_outputs)
    for number in range(8):
        await start_turn(harness, "/a", f"t{number}")
    for _ in range(40):
        await harness.advance(0.5)
        if backlog:
            backlog.popleft()()
    assert len(received(harness, "engine.a", "decision.made")) == 8
    ids = [message.id for message in harness.broker.messages("reader")]
    assert len(ids) == len(set(ids))
