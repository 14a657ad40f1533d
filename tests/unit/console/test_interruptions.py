"""Interruptions on the page `now`."""

from __future__ import annotations

from actors.console.projections import interruptions
from statecharts.base.time import SECOND
from statecharts.model.context import Interruption
from tests.support.workers import a_house
from tests.unit.console.asking import shown
from tests.unit.console.now import at_rest


async def test_an_interruption_is_told_for_an_hour_after_it() -> None:
    async with a_house() as house, shown(house) as page:
        told = await page.now_when(lambda now: at_rest(now) and now["workers"])
        assert told["interruptions"] == {
            "count": 0, "at_least": False, "longest_seconds": None, "listed": [],
        }  # fmt: skip
        await house.turn()
        await house.pass_time(3)
        await house.stop()
        house.clock.advance(38_000_000)
        house.restart()
        await house.worker.ready.wait()
        await house.pass_time(2)
        told = await page.now_when(lambda now: at_rest(now) and now["interruptions"]["count"])
        [one] = told["interruptions"]["listed"]
        assert told["interruptions"]["longest_seconds"] == one["seconds"] >= 38
        assert one["from"].startswith("2026-03-01T12:00:0")
        assert (one["shards"], one["moved"], one["tables"]) == ([0], 1, ["t1"])
        house.clock.advance(3_700_000_000)
        told = await page.now_when(lambda now: now["interruptions"]["count"] == 0)


async def test_interruptions_of_several_shards_are_told_as_one() -> None:
    ours = {
        0: [Interruption(10 * SECOND, 20 * SECOND)],
        1: [Interruption(12 * SECOND, 25 * SECOND), Interruption(90 * SECOND, 95 * SECOND)],
    }
    moved = {("t1", 1, "u1"): 25 * SECOND, ("t1", 2, "u2"): 20 * SECOND, ("t9", 1, "u9"): 3}
    told = interruptions.told(ours, moved, 100 * SECOND)
    assert (told["count"], told["longest_seconds"]) == (2, 15)
    assert [(one["shards"], one["moved"], one["tables"]) for one in told["listed"]] == [
        ([1], 0, []), ([0, 1], 2, ["t1"]),
    ]  # fmt: skip
    assert [one["seconds"] for one in told["listed"]] == [5, 15]
