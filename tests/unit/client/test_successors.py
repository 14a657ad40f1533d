"""Stops, restarts and second engines, written the obvious way, against the real service."""

import asyncio
from uuid import uuid4

import pytest

from seatwarden_client import (
    CardChosen,
    ClientClosedError,
    DiscardTurn,
    Engine,
    SeatVacated,
    TableClosed,
    TablePaused,
    TableResumed,
)
from tests.support.clients import betting_turn, until


@pytest.fixture
async def old(virtual_seatwarden):
    async with Engine(virtual_seatwarden.amqp_url) as engine:
        yield engine


@pytest.fixture
async def new(virtual_seatwarden):
    async with Engine(virtual_seatwarden.amqp_url) as engine:
        yield engine


def start_turn(engine, **options):
    return engine.start_turn(betting_turn(turn_id=uuid4().hex, turn_seconds=600), **options)


async def test_payout_after_table_closed_has_the_last_call(old):
    async def apply(*_):
        await asyncio.sleep(0.3)
        stacks.append(900)

    stacks = [1000]
    start_turn(old, on_outcome=apply).act("call")
    await old.publish(TableClosed(table_id="t1"))
    assert stacks[-1] == 900


async def test_takeover_withdraws_what_could_end_the_new_engines_turn(old):
    await old.open_table("t1")
    tables = old._tables  # noqa: SLF001 - the news must come before the event has been sent
    vacated = old.publish(SeatVacated(table_id="t1", seat=1, player_id="p1"))
    tables.observe_takeover("t1", tables.get("t1").opened_us, "/engines/new")
    with pytest.raises(ClientClosedError):
        await vacated


@pytest.mark.parametrize("is_in_turn", [True, False])
async def test_engine_that_opens_a_table_last_keeps_it(old, new, caplog, is_in_turn):
    async def play(_, stopping):
        turns.append(start_turn(old))
        if not is_in_turn:
            turns[0].act("call")
        await turns[0]
        await stopping.wait()

    turns = []
    run = old.run_table("t1", play)
    await until(lambda: turns)
    await new.open_table("t1")
    turn = start_turn(new)
    with pytest.raises(ClientClosedError, match="another engine"):
        await run.wait()
    assert not turns[0].act("fold")
    assert not start_turn(old).act("fold")
    assert f"{new.source} has opened table t1" in caplog.text

    old.publish(TablePaused(table_id="t1"))
    await old.release_table("t1")
    assert not start_turn(old).act("fold")
    with pytest.raises(ClientClosedError, match="another engine"):
        await old.wait_for_table("t1")
    with pytest.raises(ClientClosedError, match="another engine"):
        await old.publish(TableClosed(table_id="t1"))
    await old.flush()
    table = await new.query("t1")
    assert not table.paused
    (seat,) = table.seats
    assert seat.turn_id == turn.event.turn_id
    assert turn.act("call")

    await old.open_table("t1")
    assert start_turn(old).act("call")


async def test_pause_survives_a_restart(old, new, caplog):
    await old.open_table("t1")
    old.publish(TablePaused(table_id="t1"))
    await old.close()

    await new.open_table("t1")
    turn = start_turn(new)
    await until(lambda: turn.deadline is None)
    assert (await new.query("t1")).paused
    assert "table t1 is paused" in caplog.text
    new.publish(TableResumed(table_id="t1"))
    assert turn.deadline
    assert not (await new.query("t1")).paused


async def test_late_reply_still_brings_the_pause(old, new, monkeypatch):
    monkeypatch.setattr("seatwarden_client.engine.RECOVER_SECONDS", 0)
    await old.publish(TablePaused(table_id="t1"))
    await new.open_table("t1")
    turn = start_turn(new)
    await until(lambda: turn.deadline is None)


@pytest.mark.parametrize("last_word", ["is_new", "find_paused"])
async def test_old_pause_can_be_overruled(virtual_seatwarden, old, last_word):
    await old.publish(TablePaused(table_id="t1"))
    find_paused = (lambda _: []) if last_word == "find_paused" else None
    async with Engine(virtual_seatwarden.amqp_url, find_paused=find_paused) as engine:
        await engine.open_table("t1", is_new=last_word == "is_new")
        assert not (await engine.query("t1")).paused
        assert start_turn(engine).deadline


async def test_turn_that_starts_during_another_process_pause_waits(old, new):
    staff = old
    await new.open_table("t1")
    await staff.publish(TablePaused(table_id="t1"))
    turn = new.start_turn(betting_turn(turn_seconds=0.1))
    await asyncio.sleep(60)  # Its fallback would have come after 43 seconds.
    assert new.open_turns("t1") == [turn]
    assert turn.deadline is None
    staff.publish(TableResumed(table_id="t1"))
    assert (await turn).by == "decision"


async def test_discard_that_a_stop_has_lost_still_counts(old, new):
    def discard(turn_seconds):
        return DiscardTurn(
            table_id="t1", seat=1, hand_id="h1", turn_id=uuid4().hex, player_id="p1",
            format="cash", turn_seconds=turn_seconds, cards=["As", "Kd", "2c"],
        )  # fmt: skip

    old.start_turn(discard(600)).act("discard", card="As")
    await old.close()
    await new.open_table("t1")
    new.publish(CardChosen(table_id="t1", seat=1, hand_id="h1", card=None))
    outcome = await new.start_turn(discard(0.2))
    assert (outcome.by, outcome.card) == ("decision", "As")
