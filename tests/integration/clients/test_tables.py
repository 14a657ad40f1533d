"""Backdated pauses, and what a table leaves behind, against the real service."""

import asyncio
import gc
from datetime import timedelta

import pytest

from seatwarden_client import (
    CardChosen,
    Engine,
    TableClosed,
    TablePaused,
    TableResumed,
)
from seatwarden_client._clock import utc_now
from tests.support.clients import betting_turn, until

PAUSE = TablePaused(table_id="t1")
RESUME = TableResumed(table_id="t1")


@pytest.mark.parametrize("last_resume", ["before-the-turn", "during-the-turn"])
async def test_pause_that_is_dated_before_the_last_resume(
    virtual_seatwarden, last_resume: str
) -> None:
    async with Engine(virtual_seatwarden.amqp_url) as engine:
        time = utc_now()
        await engine.open_table("t1")
        turn = engine.start_turn(betting_turn(turn_seconds=600))
        if last_resume == "during-the-turn":
            engine.publish(PAUSE)
            await asyncio.sleep(1)
            engine.publish(RESUME)
        await asyncio.sleep(1)
        engine.publish(PAUSE, time=time)
        assert (await engine.query("t1")).paused

        engine.publish(RESUME, time=time)
        shown = turn.deadline
        table = await engine.query("t1")

    assert not table.paused
    (seat,) = table.seats
    assert seat.until
    assert shown
    # If the turn ended sooner in the service, a late disconnect would get no grace period.
    assert seat.until > shown - timedelta(seconds=0.25)


async def test_closed_or_released_table_leaves_nothing_in_memory(seatwarden) -> None:
    async def play(table_id: str) -> None:
        await engine.open_table(table_id)
        engine.start_turn(betting_turn(table_id=table_id), on_deadline=lambda _: None)
        engine.publish(CardChosen(table_id=table_id, seat=1, hand_id="h1", card="As"))

    def find_holders() -> list[object]:
        gc.collect()
        # A dictionary of strings is not tracked, so look among the referents.
        objects = gc.get_referents(*gc.get_objects())
        containers = [each for each in objects if type(each) in (dict, set)]
        return [each for each in containers if "was closed" in each or "was released" in each]

    async with Engine(seatwarden.amqp_url, find_paused=set) as engine:
        await play("was closed")
        await play("was released")
        assert find_holders()
        engine.publish(TableClosed(table_id="was closed"))
        await engine.release_table("was released")
        await until(lambda: not find_holders())
