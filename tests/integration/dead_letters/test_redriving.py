"""Redriven events and the service: taken like any other, and marked if they are refused again."""

from __future__ import annotations

import pytest

from actors.admin.dead_letters import Wanted, hold, planned, read, redrive
from actors.broker.memory import MemoryTransport
from actors.broker.slots import routing_key
from actors.broker.topology import DEAD_LETTERS, EVENTS
from actors.broker.transport import Delivery
from actors.shard.shard import Shard
from actors.worker.messages import FIRST_REFUSED, REDRIVEN, moved
from statecharts.messages.errors import Code
from tests.integration.dead_letters.letters import event, letter, start
from tests.support.workers import House, a_house, settle

BY_CODE = Wanted(codes=tuple(Code))


async def redriven(house: House, *, again: bool = False) -> int:
    connection = await MemoryTransport(house.broker).connect()
    async with hold(connection, BY_CODE) as held:
        plan = planned(held.letters, BY_CODE, house.clock.now(), again=again)
        done = await redrive(connection, held.consumer, plan.to_send)
    await connection.close()
    await settle()
    return done


async def test_what_a_fault_of_ours_has_refused_is_taken_when_that_is_mended(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with a_house() as house:
        with monkeypatch.context() as broken:
            broken.setattr(Shard, "apply", lambda *_: 1 / 0)
            await house.turn("u1")
        await settle()
        assert [one.headers["code"] for one in house.dead_letters()] == ["failed"]
        assert await redriven(house) == 1
        assert house.broker.depth(DEAD_LETTERS) == 0
        await house.pass_time(60)
        assert [turn for turn, *_ in house.decisions()] == ["u1"]


async def test_a_redriven_event_that_was_applied_already_changes_nothing() -> None:
    async with a_house() as house:
        start_, lost = start(house.clock.now(), "u1"), event("player.disconnected", session_id="s1")
        for body in (start_, lost):
            await house.publish_raw(body, routing_key("t1"))
        await house.pass_time(60)
        before = list(house.told)
        assert len(house.decisions()) == 1
        connection = await MemoryTransport(house.broker).connect()
        for body in (start_, lost):
            await connection.publish(letter(body))
        assert await redriven(house) == 2
        await house.pass_time(60)
        assert house.told == before
        assert house.dead_letters() == []


async def test_what_was_refused_again_is_not_redriven_for_ever() -> None:
    async with a_house() as house:
        await house.publish_raw(b"no event", "55.t1")
        assert await redriven(house) == 1
        assert await redriven(house) == 0
        assert await redriven(house, again=True) == 1
        [letter] = house.dead_letters()
        assert letter.headers[REDRIVEN] == 2


async def test_when_it_was_refused_first_is_kept_however_often_it_is_refused() -> None:
    async with a_house() as house:
        await house.publish_raw(b"no event", "55.t1")
        [first] = house.dead_letters()
        assert FIRST_REFUSED not in first.headers
        for _ in range(2):
            await house.pass_time(60)
            assert await redriven(house, again=True) == 1
        [last] = house.dead_letters()
        assert last.headers[FIRST_REFUSED] == first.headers["received"]
        assert str(last.headers["received"]) > str(first.headers["received"])
        letter = read(Delivery(1, "", "", last.body, headers=last.headers))
        assert letter.first_refused == first.headers["received"]


@pytest.mark.parametrize("given", ["<script>", "", 7, "x" * 70, "2026-02-30T00:00:00Z"])
def test_a_first_refusal_that_is_no_stamp_counts_as_not_known(given: str | int) -> None:
    headers = {REDRIVEN: 1, FIRST_REFUSED: given, "received": "2026-03-01T12:00:00Z"}
    assert read(Delivery(1, "", "", b"", headers=headers)).first_refused == ""


def test_an_event_that_is_moved_to_its_slot_keeps_its_mark() -> None:
    delivery = Delivery(1, EVENTS, "4.t1", b"", headers={REDRIVEN: 3})
    assert moved(delivery, "t1").headers[REDRIVEN] == 3
    assert REDRIVEN not in moved(Delivery(1, EVENTS, "4.t1", b""), "t1").headers
    stamp = "2026-03-01T12:00:00.000000Z"
    for given, kept in ((stamp, stamp), ("x" * 1_000, None), (7, None)):
        headers = {REDRIVEN: 3, FIRST_REFUSED: given}
        delivery = Delivery(1, EVENTS, "4.t1", b"", headers=headers)
        assert moved(delivery, "t1").headers.get(FIRST_REFUSED) == kept
