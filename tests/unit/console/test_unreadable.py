"""What the console tells of a service that cannot be read, or not whole."""

from __future__ import annotations

import pytest

from actors.broker.memory import MemoryTransport
from actors.broker.topology import Layout
from actors.broker.transport import Message
from actors.console.projections import watch as watching
from actors.worker.journal.records import RECORD
from tests.support.workers import JOURNAL, House, a_house
from tests.unit.console.asking import shown
from tests.unit.console.now import at_rest, brief, in_state, of_code


async def test_a_journal_that_cannot_be_read_is_told_and_the_other_shards_go_on() -> None:
    house = House(shards=2)
    await house.listen()
    house.begin()
    await house.worker.ready.wait()
    journal = Layout(1, 2).journal(0)
    async with shown(house) as page:
        await house.turn("u1", "t1/1")
        await house.turn("u2", "t2/1")
        await house.turn("u3", "t4/1")
        await house.pass_time(1)
        await page.now_when(in_state("acting", 3))
        # As a newer version would write it.
        connection = await MemoryTransport(house.broker).connect()
        await connection.publish(Message("", journal, b"", kind="seatwarden.marker"))
        headers = {"epoch": _end(house, journal), "number": 1, "part": 0, "more": 0}
        body = b'{"version": 99}'
        await connection.publish(Message("", journal, body, kind=RECORD, headers=headers))
        told = await page.now_when(lambda now: now["shards"][0]["problem"])
        assert "a record of version 99" in told["shards"][0]["problem"]
        text = f"Shard 0 cannot be shown: {told['shards'][0]['problem']}."
        assert brief(told) == [(text, 0)]
        [one] = told["problems"]
        assert one["next"] == "`seatwarden topology check` says what can be done."
        assert told["shards"][1]["problem"] is None
        assert told["states"]["acting"] >= 1
        await connection.close()
    await house.kill()


def _end(house: House, stream: str) -> int:
    return len(house.broker.messages(stream)) - 1


async def test_a_missing_journal_is_told() -> None:
    async with a_house() as house:
        await house.pass_time(1)
        await house.stop()
        house.broker.delete(JOURNAL)
        async with shown(house) as page:
            told = await page.now_when(lambda now: now["shards"] and now["shards"][0]["problem"])
            assert told["shards"][0]["problem"] == f"the journal {JOURNAL} is missing"
            text = (
                f"Nobody decides for the tables of shard 0 (slots 0-255): its journal {JOURNAL} is"
                " missing."
            )
            assert (text, 0) in brief(told)
            assert len(of_code(told, "journal-missing")) == 1
            assert (await page.browser.get("/api/now")).status == 200
        house.forget()


async def test_a_broker_without_the_service_is_told() -> None:
    house = House()
    async with shown(house) as page:
        told = await page.now_when(lambda now: now["problems"])
        assert told["problems"][0]["text"] == (
            "Nothing is known of any seat: there is no layout on this broker: no worker has been"
            " here yet."
        )
        assert told["seats"] == []


async def test_a_broker_that_goes_away_is_told_and_found_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(watching, "FIRST_DELAY", 0.01)
    async with a_house() as house, shown(house) as page:
        await house.turn()
        await house.pass_time(1)
        await page.now_when(in_state("acting"))
        house.broker.stop()
        told = await page.now_when(lambda now: not at_rest(now))
        assert told["problems"][0]["text"].startswith(
            "The broker cannot be reached since 2026-03-01T12:00:01.000000Z: "
        )
        assert told["states"]["acting"] == 1, "what was known is still shown"
        house.broker.start()
        await house.worker.ready.wait()
        await house.pass_time(1)
        await page.now_when(in_state("acting"))


async def test_a_service_that_is_off_is_shown_as_it_was() -> None:
    async with a_house() as house:
        await house.turn()
        await house.pass_time(3)
        await house.stop()
        house.clock.advance(3_600_000_000)
        async with shown(house) as page:
            told = await page.now_when(
                lambda now: now["states"]["acting"] == 1 and now["workers"] == 0
                and not now["reading"]
            )  # fmt: skip
            assert brief(told) == [("No worker is there: nothing is decided.", None)]
            [shard] = told["shards"]
            assert (shard["owner"], told["workers"]) == ("worker", 0)
            assert shard["lag_seconds"] > 3_500
        house.restart()
        await house.worker.ready.wait()
