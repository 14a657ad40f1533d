"""Reading and redriving dead letters on the in-memory broker."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from actors.admin import dead_letters
from actors.admin.dead_letters import (
    DeadLetter,
    Filter,
    QueueUnavailableError,
    RedriveError,
    fetch_dead_letters,
    parse_dead_letter,
    plan_redrive,
)
from actors.broker.memory import MemoryConnection, MemoryTransport
from actors.broker.slots import routing_key
from actors.broker.topology import DEAD_LETTERS, EVENTS, Layout
from actors.broker.transport import ConnectionLostError, Delivery, Message
from actors.shard.shard import Shard
from actors.worker.messages import FIRST_REFUSED, REDRIVEN, reroute
from statecharts.base.time import SECOND
from statecharts.messages.errors import RefusalCode
from tests.support.broker import FaultyBroker
from tests.support.dead_letters import (
    BY,
    NOW,
    make_dead_letter,
    make_event,
    make_turn_started,
    populate_broker,
)
from tests.support.workers import WorkerHarness, running_worker, settle

SHARDS = [Layout(1, 2).queue(shard) for shard in range(2)]
BY_CODE = Filter(codes=tuple(RefusalCode))


async def read_letters(
    connection: MemoryConnection, selection: Filter | None = None
) -> list[DeadLetter]:
    async with fetch_dead_letters(connection, selection or Filter()) as fetched:
        return list(fetched.letters)


async def redrive_all(connection: MemoryConnection, selection: Filter | None = None) -> int:
    selection = selection or Filter()
    async with fetch_dead_letters(connection, selection) as fetched:
        plan = plan_redrive(fetched.letters, selection, NOW, include_redriven=False)
        return await fetched.remove("redrive", plan.to_send, BY)


def dead_letter_bodies(broker: FaultyBroker) -> list[bytes]:
    return [letter.body for letter in broker.messages(DEAD_LETTERS)]


def shard_messages(broker: FaultyBroker) -> list[Message]:
    """Return the events in the shards' queues, without the requests for audit records."""
    return [item for queue in SHARDS for item in broker.messages(queue) if item.kind is None]


async def test_reading_preserves_queue_order(
    broker: FaultyBroker, connection: MemoryConnection
) -> None:
    sent = [make_event(id_=f"e{number}") for number in range(20)]
    await populate_broker(connection, [make_dead_letter(body) for body in sent])
    for _ in range(3):
        assert [letter.body for letter in await read_letters(connection)] == sent
        assert dead_letter_bodies(broker) == sent
    assert await read_letters(connection, Filter(ids=("e7",)))
    assert dead_letter_bodies(broker) == sent


async def test_filters_are_combined(connection: MemoryConnection) -> None:
    await populate_broker(
        connection,
        [
            make_dead_letter(make_event(id_="e1"), RefusalCode.FAILED, 0),
            make_dead_letter(make_event(id_="e2", table="t2"), RefusalCode.FAILED, 10),
            make_dead_letter(make_event("turn.acted", id_="e3"), RefusalCode.STALE, 20),
            make_dead_letter(b"not json", RefusalCode.MALFORMED, 30),
        ],
    )
    by_event_id = {letter.attributes.get("id"): letter for letter in await read_letters(connection)}

    async def matching_ids(**conditions: Any) -> list[str | None]:
        selection = Filter()._replace(**conditions)
        return [letter.attributes.get("id") for letter in await read_letters(connection, selection)]

    assert await matching_ids(codes=("failed",)) == ["e1", "e2"]
    assert await matching_ids(codes=("stale", "malformed")) == ["e3", None]
    assert await matching_ids(table="t1") == ["e1", "e3"]
    assert await matching_ids(table="t1", codes=("failed",)) == ["e1"]
    assert await matching_ids(source="/engines/ring-3") == ["e1", "e2", "e3"]
    assert await matching_ids(type="turn.acted") == ["e3"]
    assert await matching_ids(since=NOW + 10 * SECOND) == ["e2", "e3", None]
    assert await matching_ids(until=NOW + 10 * SECOND) == ["e1"]
    assert await matching_ids(ids=(by_event_id[None].id,)) == [None]
    assert await matching_ids(ids=("e2", "e9")) == ["e2"]


async def test_arbitrary_messages_are_tolerated(
    connection: MemoryConnection,
) -> None:
    malformed = [b"", b"\xff\x00", b"[1, 2]", b'{"id": 7, "subject": "' + b"x" * 900 + b'/1"}']
    await populate_broker(connection, [])
    for body in malformed:
        await connection.publish(Message("", DEAD_LETTERS, body, headers={"received": "when?"}))
    letters = await read_letters(connection)
    assert [letter.body for letter in letters] == malformed
    assert {(letter.code, letter.refused_at, letter.table) for letter in letters} == {
        ("", None, None)
    }
    assert len(letters[3].routing_key) < 255
    assert plan_redrive(letters, Filter(), NOW, include_redriven=False).to_send == []


async def test_redrive_orders_by_refusal_time(
    broker: FaultyBroker, connection: MemoryConnection
) -> None:
    late = make_dead_letter(make_event(id_="first"), seconds=0)
    rest = [
        make_dead_letter(make_event(id_=f"e{number}"), seconds=number + 1) for number in range(5)
    ]
    await populate_broker(connection, [*rest, late])
    assert await redrive_all(connection) == 6
    sent = shard_messages(broker)
    assert [message.body for message in sent] == [late.body, *(message.body for message in rest)]
    assert {(message.routing_key, message.headers[REDRIVEN]) for message in sent} == {("55.t1", 1)}
    assert dead_letter_bodies(broker) == []


async def test_plan_skips_unlikely_retries_unless_selected(
    connection: MemoryConnection,
) -> None:
    old = make_turn_started(NOW - 601 * SECOND, "old")
    await populate_broker(
        connection,
        [
            make_dead_letter(make_turn_started(NOW, "new")),
            make_dead_letter(old),
            make_dead_letter(b"not json", RefusalCode.MALFORMED),
            make_dead_letter(make_event(id_="invalid"), RefusalCode.INVALID),
            make_dead_letter(make_event(id_="twice"), redriven=2),
            make_dead_letter(make_event(id_="newer"), "future-code"),
        ],
    )
    letters = await read_letters(connection)
    plan = plan_redrive(letters, Filter(), NOW, include_redriven=False)
    assert [letter.attributes["id"] for letter in plan.to_send] == ["new"]
    reasons = {letter.attributes.get("id"): reason for letter, reason in plan.skipped}
    assert reasons.keys() == {"old", None, "invalid", "twice", "newer"}
    assert "stale" in reasons["old"]
    assert "--include-redriven" in reasons["twice"]
    assert all("not retryable" in reasons[id_] for id_ in (None, "invalid", "newer"))
    explicit = plan_redrive(
        letters,
        Filter(codes=tuple({letter.code for letter in letters})),
        NOW,
        include_redriven=True,
    )
    assert len(explicit.to_send) == 6
    assert {code for _, code in explicit.expected_refusals} == {"stale", "malformed"}


async def test_interrupted_redrive_duplicates_at_most_one_event(
    broker: FaultyBroker, connection: MemoryConnection, monkeypatch: pytest.MonkeyPatch
) -> None:
    sent = [make_event(id_="e1"), make_event(id_="e2")]
    await populate_broker(connection, [make_dead_letter(body) for body in sent])
    [peer], publish = broker.connections, connection.publish

    async def lose_confirm_of_event(message: Message) -> object:
        if message.kind is None:
            broker.lose_confirms()
        return await publish(message)

    monkeypatch.setattr(connection, "publish", lose_confirm_of_event)
    redriving = asyncio.create_task(redrive_all(connection))
    await settle()
    assert [message.body for message in shard_messages(broker)] == [sent[0]]
    broker.cut(peer, "killed")
    with pytest.raises(ConnectionLostError):
        await redriving
    broker.release_confirms()
    assert dead_letter_bodies(broker) == sent
    assert await redrive_all(await MemoryTransport(broker).connect()) == 2
    assert [message.body for message in shard_messages(broker)] == [sent[0], *sent]
    assert dead_letter_bodies(broker) == []


async def test_unroutable_redrive_keeps_the_dead_letters(
    broker: FaultyBroker, connection: MemoryConnection
) -> None:
    sent = [make_event(id_="e1"), make_event(id_="e2")]
    await populate_broker(connection, [make_dead_letter(body) for body in sent])
    for queue in SHARDS:
        broker.delete(queue)
    with pytest.raises(RedriveError, match=r"after 0 messages.*no queue is bound"):
        await redrive_all(connection)
    assert dead_letter_bodies(broker) == sent


async def test_concurrent_reader_is_rejected(
    connection: MemoryConnection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dead_letters, "TIMEOUT_SECONDS", 0.01)
    await populate_broker(connection, [make_dead_letter(make_event())])
    async with fetch_dead_letters(connection, Filter()):
        with pytest.raises(QueueUnavailableError, match="another consumer"):
            await read_letters(connection)
    assert len(await read_letters(connection)) == 1


async def test_reader_waits_for_the_previous_one(connection: MemoryConnection) -> None:
    await populate_broker(connection, [make_dead_letter(make_event())])
    async with fetch_dead_letters(connection, Filter()):
        second = asyncio.create_task(read_letters(connection))
        await settle()
        assert not second.done()
    assert len(await second) == 1


async def test_messages_beyond_the_prefetch_are_counted(
    connection: MemoryConnection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dead_letters, "PREFETCH", 3)
    await populate_broker(
        connection, [make_dead_letter(make_event(id_=f"e{number}")) for number in range(5)]
    )
    for _ in range(2):
        async with fetch_dead_letters(connection, Filter()) as fetched:
            assert [letter.attributes["id"] for letter in fetched.letters] == ["e0", "e1", "e2"]
            assert (fetched.scanned, fetched.unread) == (3, 2)


async def test_missing_queue_suggests_topology_apply(
    connection: MemoryConnection,
) -> None:
    with pytest.raises(QueueUnavailableError, match="seatwarden topology apply"):
        await read_letters(connection)


async def redrive_to_worker(harness: WorkerHarness, *, include_redriven: bool = False) -> int:
    connection = await MemoryTransport(harness.broker).connect()
    async with fetch_dead_letters(connection, BY_CODE) as fetched:
        plan = plan_redrive(
            fetched.letters, BY_CODE, harness.clock.now(), include_redriven=include_redriven
        )
        count = await fetched.remove("redrive", plan.to_send, BY)
    await connection.close()
    await settle()
    return count


async def test_redrive_succeeds_after_an_internal_error_is_fixed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with running_worker() as harness:
        with monkeypatch.context() as broken:
            broken.setattr(Shard, "apply", lambda *_: 1 / 0)
            await harness.start_turn("u1")
        await settle()
        assert [letter.headers["code"] for letter in harness.dead_letters()] == ["failed"]
        assert await redrive_to_worker(harness) == 1
        assert harness.broker.depth(DEAD_LETTERS) == 0
        await harness.advance(60)
        assert [turn for turn, *_ in harness.decisions()] == ["u1"]


async def test_redriving_an_applied_event_has_no_effect() -> None:
    async with running_worker() as harness:
        started, disconnected = (
            make_turn_started(harness.clock.now(), "u1"),
            make_event("player.disconnected", session_id="s1"),
        )
        for body in (started, disconnected):
            await harness.publish_raw(body, routing_key("t1"))
        await harness.advance(60)
        before = list(harness.outputs)
        assert len(harness.decisions()) == 1
        connection = await MemoryTransport(harness.broker).connect()
        for body in (started, disconnected):
            await connection.publish(make_dead_letter(body))
        assert await redrive_to_worker(harness) == 2
        await harness.advance(60)
        assert harness.outputs == before
        assert harness.dead_letters() == []


async def test_second_redrive_must_be_requested() -> None:
    async with running_worker() as harness:
        await harness.publish_raw(b"not json", "55.t1")
        assert await redrive_to_worker(harness) == 1
        assert await redrive_to_worker(harness) == 0
        assert await redrive_to_worker(harness, include_redriven=True) == 1
        [letter] = harness.dead_letters()
        assert letter.headers[REDRIVEN] == 2


async def test_first_refusal_time_survives_redrives() -> None:
    async with running_worker() as harness:
        await harness.publish_raw(b"not json", "55.t1")
        [first] = harness.dead_letters()
        assert FIRST_REFUSED not in first.headers
        for _ in range(2):
            await harness.advance(60)
            assert await redrive_to_worker(harness, include_redriven=True) == 1
        [last] = harness.dead_letters()
        assert last.headers[FIRST_REFUSED] == first.headers["received"]
        assert str(last.headers["received"]) > str(first.headers["received"])
        letter = parse_dead_letter(Delivery(1, "", "", last.body, headers=last.headers))
        assert letter.first_refused == first.headers["received"]


@pytest.mark.parametrize("header", ["<script>", "", 7, "x" * 70, "2026-02-30T00:00:00Z"])
def test_invalid_first_refusal_time_is_ignored(header: str | int) -> None:
    headers = {REDRIVEN: 1, FIRST_REFUSED: header, "received": "2026-03-01T12:00:00Z"}
    assert parse_dead_letter(Delivery(1, "", "", b"", headers=headers)).first_refused == ""


def test_rerouting_keeps_the_redrive_headers() -> None:
    delivery = Delivery(1, EVENTS, "4.t1", b"", headers={REDRIVEN: 3})
    assert reroute(delivery, "t1").headers[REDRIVEN] == 3
    assert REDRIVEN not in reroute(Delivery(1, EVENTS, "4.t1", b""), "t1").headers
    timestamp = "2026-03-01T12:00:00.000000Z"
    for header, kept in ((timestamp, timestamp), ("x" * 1_000, None), (7, None)):
        headers = {REDRIVEN: 3, FIRST_REFUSED: header}
        delivery = Delivery(1, EVENTS, "4.t1", b"", headers=headers)
        assert reroute(delivery, "t1").headers.get(FIRST_REFUSED) == kept


@pytest.mark.parametrize("lookup", [dead_letters.get_cause, dead_letters.get_remedy])
def test_every_code_has_its_own_text(lookup: Callable[[str], str]) -> None:
    assert len({*map(lookup, [*RefusalCode, "future-code"])}) == len(RefusalCode) + 1
