"""What the page `now` tells to be wrong with the service, and what it does not."""

from __future__ import annotations

from pathlib import Path

import pytest

from actors.broker.topology import DEAD_LETTERS
from actors.console.projections import watch as watching
from actors.console.projections.problems import Kind, problem
from actors.console.projections.wrongs import problems
from tests.support.workers import House, a_house
from tests.unit.console.asking import shown
from tests.unit.console.now import at_rest, brief, of_code


async def test_what_was_decided_and_not_played_is_counted() -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn(connected=False)
        await house.pass_time(39)
        told = await page.now_when(lambda now: at_rest(now) and now["recent"]["decisions"])
        assert told["unplayed"] == {"count": 0, "oldest": None}
        assert told["recent"] == {"minutes": 10, "decisions": 1, "late": 0}
        assert told["decisions"]["is_whole"] is True
        await house.pass_time(11)
        told = await page.now_when(lambda now: now["unplayed"]["count"])
        assert told["unplayed"]["count"] == 1
        assert told["unplayed"]["oldest"].startswith("2026-03-01T12:00:3")
        played = {"hand_id": "h1", "turn_id": "u1", "by": "decision", "action": "fold"}
        await house.publish("turn.acted", played)
        await house.pass_time(1)
        await page.now_when(lambda now: not now["unplayed"]["count"])


async def test_a_shard_that_lags_is_told_while_there_are_workers() -> None:
    async with a_house() as house, shown(house) as page:
        await house.pass_time(1)
        await page.now_when(lambda now: at_rest(now) and now["shards"] and now["workers"])
        page.watch.shards[0].rows.sign_of_life -= 8_000_000  # type: ignore[union-attr,operator]
        [one] = problems(page.watch)
        assert one["shard"] == 0
        assert one["text"].startswith("Decisions may come late in shard 0 (slots 0-255): its")


async def test_what_the_console_has_yet_to_read_is_no_lag_of_the_service() -> None:
    async with a_house() as house, shown(house) as page:
        await house.pass_time(1)
        await page.now_when(lambda now: at_rest(now) and now["shards"] and now["workers"])
        [one] = page.watch.shards
        assert one.rows is not None
        assert one.rows.sign_of_life is not None
        life, now = one.rows.sign_of_life, house.clock.now()

        class Behind:
            unread_for = 7.0

        one._reader = Behind()  # type: ignore[assignment]  # noqa: SLF001 - it never falls behind
        one.rows.sign_of_life = now - 9_000_000
        assert (one.behind(now), one.lag(now)) == (7.0, 2.0)
        assert page.watch.behind == 7.0
        assert problems(page.watch) == []
        one.rows.sign_of_life = life
        page.watch.audit._reader = None  # noqa: SLF001 - as while it begins
        assert page.watch.behind is None


async def test_what_the_seats_show_to_be_wrong_is_among_the_problems() -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn(connected=False)
        await house.pass_time(50)
        told = await page.now_when(lambda now: of_code(now, "unplayed") and not now["reading"])
        [(text, shard)] = brief(told)
        assert text.startswith("1 decision has not been played by the engine, since 12:00:3")
        assert text.endswith(" Table t1.")
        assert shard is None
        assert told["problems"][0]["turns"] == [
            {"table_id": "t1", "turn_id": "u1", "hand_id": "h1", "player_id": "p1"}
        ]
        assert page.view.chart()["problems"] == told["problems"]
        await house.turn("u2", "t2/1", player_id="p2", connected=False)
        await house.pass_time(21)
        await page.now_when(lambda now: now["states"]["buffer"] == 1)
        await house.kill()
        house.clock.advance(30_000_000)
        told = await page.now_when(lambda now: of_code(now, "overdue"))
        [one] = of_code(told, "overdue")
        assert one["text"].startswith("1 deadline passed without a decision, the oldest 2")
        assert one["text"].endswith(" s ago. Table t2.")
        house.forget()


async def test_a_decision_that_came_late_is_among_the_problems() -> None:
    async with a_house() as house, shown(house) as page:
        await page.now_when(lambda now: at_rest(now) and now["workers"])
        hour, at = page.watch.audit.hour, "2026-03-01T12:00:00.000000Z"
        data = {"rule": "grace-expired", "late_ms": 2_500}
        hour.hear_output(
            {"type": "seatwarden.decision.made.v1", "id": "d1", "time": at, "data": data}
        )
        told = await page.view.now()
        assert brief(told) == [
            ("1 of 1 decisions of the last 10 minutes came more than 1 s after the deadline.", None)
        ]


async def test_each_next_step_names_a_section_that_the_runbook_has() -> None:
    text = (Path(__file__).parents[3] / "deploy" / "README.md").read_text("utf-8")
    headings = {line.lstrip("# ") for line in text.splitlines() if line.startswith("#")}
    for kind in Kind:
        told = problem(kind, "text")
        assert kind is Kind.READING or told["section"] in headings, kind


async def test_a_queue_of_dead_letters_that_is_missing_is_a_problem(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(watching, "SURVEY_EVERY", 0.01)
    monkeypatch.setattr(watching, "LETTERS_EVERY", 0.01)
    async with a_house() as house, shown(house) as page:
        await page.now_when(lambda now: at_rest(now) and now["letters"] == 0)
        house.broker.delete(DEAD_LETTERS)
        told = await page.now_when(lambda now: of_code(now, "dead-letters-missing"))
        assert told["letters"] is None
        assert told["problems"][0]["text"].startswith(f"The queue {DEAD_LETTERS} is missing")
        assert "`seatwarden topology apply`" in told["problems"][0]["next"]


async def test_a_broker_that_takes_nothing_is_named_and_not_only_what_follows(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(watching, "SURVEY_EVERY", 0.01)
    async with a_house() as house, shown(house) as page:
        await house.turn()
        await house.pass_time(1)
        await page.now_when(lambda now: at_rest(now) and now["workers"])
        house.broker.block()
        house.clock.advance(8_000_000)
        told = await page.now_when(lambda now: of_code(now, "broker-takes-nothing"))
        text = brief(told)[0][0]
        assert text.startswith("The broker takes no messages since 2026-03-01T12:00:0")
        assert "memory or disk" in text
        assert not of_code(told, "shard-lags"), "what follows from it is not told four times"
        house.broker.unblock()
        await page.now_when(lambda now: not of_code(now, "broker-takes-nothing"))


async def test_a_shard_that_nobody_serves_is_told_as_that_with_its_tables() -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn()
        await house.pass_time(1)
        await page.now_when(lambda now: at_rest(now) and now["shards"] and now["workers"])
        [shard] = page.watch.shards
        shard.backlog = 10
        shard.rows.sign_of_life -= 57_000_000  # type: ignore[union-attr,operator]
        [one] = problems(page.watch)
        assert one["text"].startswith("Nobody serves shard 0 (slots 0-255): its owner worker gave")
        assert one["text"].endswith("10 messages lie unread. Its tables: t1.")
        assert (one["code"], one["section"]) == ("shard-unserved", "ShardsUnserved")
        assert "`seatwarden doctor`" in one["next"]


async def test_workers_that_all_hang_are_told_once() -> None:
    house = House(shards=2)
    await house.listen()
    house.begin()
    await house.worker.ready.wait()
    async with shown(house) as page:
        await house.pass_time(1)
        await page.now_when(lambda now: at_rest(now) and len(now["shards"]) == 2 and now["workers"])
        for one in page.watch.shards:
            one.rows.sign_of_life -= 30_000_000  # type: ignore[union-attr,operator]
        [told] = problems(page.watch)
        assert told["text"].startswith("Nobody decides: no shard has shown a sign of life for ")
        assert (told["shard"], told["code"]) == (None, "shard-unserved")
    await house.kill()
