"""Reading and redriving dead letters on the in-memory broker."""

from __future__ import annotations

import asyncio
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
    redrive,
)
from actors.broker.memory import MemoryBroker, MemoryConnection, MemoryTransport
from actors.broker.slots import routing_key
from actors.broker.topology import DEAD_LETTERS, EVENTS, Layout
from actors.broker.transport import ConnectionLostError, Delivery, Message
from actors.shard.shard import Shard
from actors.worker.messages import FIRST_REJECTED, REDRIVEN, reroute
from statecharts.base.time import SECOND
from statecharts.messages.errors import RejectionCode
from tests.support.dead_letters import (
    NOW,
    make_dead_letter,
    make_event,
    make_turn_started,
    populate_broker,
)
from tests.support.workers import WorkerHarness, running_worker, settle

SHARDS = [Layout(1, 2).queue(shard) for shard in range(2)]
BY_CODE = Filter(codes=tuple(RejectionCode))


async def look(connection: MemoryConnection, wanted: Filter | None = None) -> list[DeadLetter]:
    async with fetch_dead_letters(connection, wanted or Filter()) as held:
        return list(held.letters)


async def redrive_all(connection: MemoryConnection, wanted: Filter | None = None) -> int:
    wanted = wanted or Filter()
    async with fetch_dead_letters(connection, wanted) as held:
        plan = plan_redrive(held.letters, wanted, NOW, include_redriven=False)
        return await redrive(connection, held.consumer, plan.to_send)


def bodies(broker: MemoryBroker) -> list[bytes]:
    return [one.body for one in broker.messages(DEAD_LETTERS)]


def on_shards(broker: MemoryBroker) -> list[Message]:
    return [one for queue in SHARDS for one in broker.messages(queue)]


async def test_looking_leaves_each_letter_where_it_lay(
    broker: MemoryBroker, connection: MemoryConnection
) -> None:
    sent = [make_event(id_=f"e{number}") for number in range(20)]
    await populate_broker(connection, [make_dead_letter(body) for body in sent])
    for _ in range(3):
        assert [one.body for one in await look(connection)] == sent
        assert bodies(broker) == sent
    assert await look(connection, Filter(ids=("e7",)))
    assert bodies(broker) == sent


async def test_filters_are_met_together(connection: MemoryConnection) -> None:
    await populate_broker(
        connection,
        [
            make_dead_letter(make_event(id_="e1"), RejectionCode.FAILED, 0),
            make_dead_letter(make_event(id_="e2", table="t2"), RejectionCode.FAILED, 10),
            make_dead_letter(make_event("turn.acted", id_="e3"), RejectionCode.STALE, 20),
            make_dead_letter(b"no event", RejectionCode.MALFORMED, 30),
        ],
    )
    everything = {one.attributes.get("id"): one for one in await look(connection)}

    async def found(**conditions: Any) -> list[str | None]:
        wanted = Filter()._replace(**conditions)
        return [one.attributes.get("id") for one in await look(connection, wanted)]

    assert await found(codes=("failed",)) == ["e1", "e2"]
    assert await found(codes=("stale", "malformed")) == ["e3", None]
    assert await found(table="t1") == ["e1", "e3"]
    assert await found(table="t1", codes=("failed",)) == ["e1"]
    assert await found(source="/engines/ring-3") == ["e1", "e2", "e3"]
    assert await found(type="turn.acted") == ["e3"]
    assert await found(since=NOW + 10 * SECOND) == ["e2", "e3", None]
    assert await found(until=NOW + 10 * SECOND) == ["e1"]
    assert await found(ids=(everything[None].id,)) == [None]
    assert await found(ids=("e2", "e9")) == ["e2"]


async def test_what_somebody_else_has_put_there_is_a_letter_too(
    connection: MemoryConnection,
) -> None:
    strange = [b"", b"\xff\x00", b"[1, 2]", b'{"id": 7, "subject": "' + b"x" * 900 + b'/1"}']
    await populate_broker(connection, [])
    for body in strange:
        await connection.publish(Message("", DEAD_LETTERS, body, headers={"received": "when?"}))
    found = await look(connection)
    assert [one.body for one in found] == strange
    assert {(one.code, one.rejected_at, one.table) for one in found} == {("", None, None)}
    assert len(found[3].routing_key) < 255
    assert plan_redrive(found, Filter(), NOW, include_redriven=False).to_send == []


async def test_redriven_events_go_to_their_slot_in_the_order_of_their_refusal(
    broker: MemoryBroker, connection: MemoryConnection
) -> None:
    late = make_dead_letter(make_event(id_="first"), seconds=0)
    rest = [
        make_dead_letter(make_event(id_=f"e{number}"), seconds=number + 1) for number in range(5)
    ]
    await populate_broker(connection, [*rest, late])
    assert await redrive_all(connection) == 6
    sent = on_shards(broker)
    assert [one.body for one in sent] == [late.body, *(one.body for one in rest)]
    assert {(one.routing_key, one.headers[REDRIVEN]) for one in sent} == {("55.t1", 1)}
    assert bodies(broker) == []


async def test_only_what_may_be_taken_now_is_redriven_unless_asked_for(
    connection: MemoryConnection,
) -> None:
    old = make_turn_started(NOW - 601 * SECOND, "old")
    await populate_broker(
        connection,
        [
            make_dead_letter(make_turn_started(NOW, "new")),
            make_dead_letter(old),
            make_dead_letter(b"no event", RejectionCode.MALFORMED),
            make_dead_letter(make_event(id_="invalid"), RejectionCode.INVALID),
            make_dead_letter(make_event(id_="twice"), redriven=2),
            make_dead_letter(make_event(id_="newer"), "a-code-to-come"),
        ],
    )
    found = await look(connection)
    plan = plan_redrive(found, Filter(), NOW, include_redriven=False)
    assert [one.attributes["id"] for one in plan.to_send] == ["new"]
    assert sorted(why.partition(":")[0] for _, why in plan.skipped) == [
        "a-code-to-come does not get better by itself",
        "invalid does not get better by itself",
        "malformed does not get better by itself",
        "redriven 2 times already",
        "stale, it would be refused again",
    ]
    named = plan_redrive(
        found, Filter(codes=tuple({one.code for one in found})), NOW, include_redriven=True
    )
    assert len(named.to_send) == 6
    assert {why for _, why in named.expected_rejections} == {"stale", "malformed"}


async def test_who_dies_between_publishing_and_acknowledging_redrives_twice_at_most(
    broker: MemoryBroker, connection: MemoryConnection
) -> None:
    sent = [make_event(id_="e1"), make_event(id_="e2")]
    await populate_broker(connection, [make_dead_letter(body) for body in sent])
    [peer] = broker.connections
    broker.lose_confirms()
    redriving = asyncio.create_task(redrive_all(connection))
    await settle()
    assert [one.body for one in on_shards(broker)] == [sent[0]]
    broker.cut(peer, "killed")
    with pytest.raises(ConnectionLostError):
        await redriving
    broker.release_confirms()
    assert bodies(broker) == sent
    assert await redrive_all(await MemoryTransport(broker).connect()) == 2
    assert [one.body for one in on_shards(broker)] == [sent[0], *sent]
    assert bodies(broker) == []


async def test_where_no_queue_takes_an_event_all_letters_stay(
    broker: MemoryBroker, connection: MemoryConnection
) -> None:
    sent = [make_event(id_="e1"), make_event(id_="e2")]
    await populate_broker(connection, [make_dead_letter(body) for body in sent])
    for queue in SHARDS:
        broker.delete(queue)
    with pytest.raises(
        RedriveError, match=r"0 redriven; no queue takes events with the key 55\.t1"
    ):
        await redrive_all(connection)
    assert bodies(broker) == sent


async def test_two_do_not_look_at_once(
    connection: MemoryConnection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dead_letters, "TIMEOUT_SECONDS", 0.01)
    await populate_broker(connection, [make_dead_letter(make_event())])
    async with fetch_dead_letters(connection, Filter()):
        with pytest.raises(QueueUnavailableError, match="somebody else"):
            await look(connection)
    assert len(await look(connection)) == 1


async def test_who_is_about_to_go_is_waited_for(connection: MemoryConnection) -> None:
    await populate_broker(connection, [make_dead_letter(make_event())])
    async with fetch_dead_letters(connection, Filter()):
        second = asyncio.create_task(look(connection))
        await settle()
        assert not second.done()
    assert len(await second) == 1


async def test_more_than_can_be_taken_at_once_is_said(
    connection: MemoryConnection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dead_letters, "PREFETCH", 3)
    await populate_broker(
        connection, [make_dead_letter(make_event(id_=f"e{number}")) for number in range(5)]
    )
    for _ in range(2):
        async with fetch_dead_letters(connection, Filter()) as held:
            assert [one.attributes["id"] for one in held.letters] == ["e0", "e1", "e2"]
            assert (held.scanned, held.unread) == (3, 2)


async def test_where_there_is_no_queue_the_way_out_is_named(
    connection: MemoryConnection,
) -> None:
    with pytest.raises(QueueUnavailableError, match="seatwarden topology apply"):
        await look(connection)


async def redriven(house: WorkerHarness, *, again: bool = False) -> int:
    connection = await MemoryTransport(house.broker).connect()
    async with fetch_dead_letters(connection, BY_CODE) as held:
        plan = plan_redrive(held.letters, BY_CODE, house.clock.now(), include_redriven=again)
        done = await redrive(connection, held.consumer, plan.to_send)
    await connection.close()
    await settle()
    return done


async def test_what_a_fault_of_ours_has_refused_is_taken_when_that_is_mended(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with running_worker() as house:
        with monkeypatch.context() as broken:
            broken.setattr(Shard, "apply", lambda *_: 1 / 0)
            await house.start_turn("u1")
        await settle()
        assert [one.headers["code"] for one in house.dead_letters()] == ["failed"]
        assert await redriven(house) == 1
        assert house.broker.depth(DEAD_LETTERS) == 0
        await house.advance(60)
        assert [turn for turn, *_ in house.decisions()] == ["u1"]


async def test_a_redriven_event_that_was_applied_already_changes_nothing() -> None:
    async with running_worker() as house:
        start_, lost = (
            make_turn_started(house.clock.now(), "u1"),
            make_event("player.disconnected", session_id="s1"),
        )
        for body in (start_, lost):
            await house.publish_raw(body, routing_key("t1"))
        await house.advance(60)
        before = list(house.outputs)
        assert len(house.decisions()) == 1
        connection = await MemoryTransport(house.broker).connect()
        for body in (start_, lost):
            await connection.publish(make_dead_letter(body))
        assert await redriven(house) == 2
        await house.advance(60)
        assert house.outputs == before
        assert house.dead_letters() == []


async def test_what_was_refused_again_is_not_redriven_for_ever() -> None:
    async with running_worker() as house:
        await house.publish_raw(b"no event", "55.t1")
        assert await redriven(house) == 1
        assert await redriven(house) == 0
        assert await redriven(house, again=True) == 1
        [letter] = house.dead_letters()
        assert letter.headers[REDRIVEN] == 2


async def test_when_it_was_refused_first_is_kept_however_often_it_is_refused() -> None:
    async with running_worker() as house:
        await house.publish_raw(b"no event", "55.t1")
        [first] = house.dead_letters()
        assert FIRST_REJECTED not in first.headers
        for _ in range(2):
            await house.advance(60)
            assert await redriven(house, again=True) == 1
        [last] = house.dead_letters()
        assert last.headers[FIRST_REJECTED] == first.headers["received"]
        assert str(last.headers["received"]) > str(first.headers["received"])
        letter = parse_dead_letter(Delivery(1, "", "", last.body, headers=last.headers))
        assert letter.first_rejected == first.headers["received"]


@pytest.mark.parametrize("given", ["<script>", "", 7, "x" * 70, "2026-02-30T00:00:00Z"])
def test_a_first_refusal_that_is_no_stamp_counts_as_not_known(given: str | int) -> None:
    headers = {REDRIVEN: 1, FIRST_REJECTED: given, "received": "2026-03-01T12:00:00Z"}
    assert parse_dead_letter(Delivery(1, "", "", b"", headers=headers)).first_rejected == ""


def test_an_event_that_is_moved_to_its_slot_keeps_its_mark() -> None:
    delivery = Delivery(1, EVENTS, "4.t1", b"", headers={REDRIVEN: 3})
    assert reroute(delivery, "t1").headers[REDRIVEN] == 3
    assert REDRIVEN not in reroute(Delivery(1, EVENTS, "4.t1", b""), "t1").headers
    stamp = "2026-03-01T12:00:00.000000Z"
    for given, kept in ((stamp, stamp), ("x" * 1_000, None), (7, None)):
        headers = {REDRIVEN: 3, FIRST_REJECTED: given}
        delivery = Delivery(1, EVENTS, "4.t1", b"", headers=headers)
        assert reroute(delivery, "t1").headers.get(FIRST_REJECTED) == kept
