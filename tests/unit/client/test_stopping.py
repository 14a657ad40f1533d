"""`on_outcome` during a stop, against a service. The unit tests cover it without a broker."""

import asyncio
from unittest.mock import Mock

import pytest

from seatwarden_client import (
    Engine,
    HandEnded,
    Outcome,
    OutputEvent,
    SeatChanged,
    TableClosed,
    Turn,
)
from tests.support.clients import betting_turn


async def stop(engine: Engine, how: str) -> None:
    if how == "TableClosed":
        engine.publish(TableClosed(table_id="t1"))
    if how == "close":
        await engine.close()
    else:
        await engine.release_table("t1")


@pytest.mark.parametrize("how", ["close", "release_table", "TableClosed"])
async def test_last_click_is_charged_and_the_next_turn_is_not_reported(
    virtual_seatwarden,
    caplog: pytest.LogCaptureFixture,
    how: str,
) -> None:
    in_bank = asyncio.Event()
    charges: list[int] = []

    def observe(event: OutputEvent) -> None:
        if isinstance(event, SeatChanged) and event.to == "time_bank":
            in_bank.set()

    async def apply(turn: Turn, _: Outcome) -> None:
        used_ms = await turn.time_bank_used_ms()
        engine.publish(HandEnded(table_id="t1", hand_id="h1"))
        engine.start_turn(betting_turn(seat=2, hand_id="h2", turn_id="u2", turn_seconds=600))
        charges.append(used_ms)

    url = virtual_seatwarden.amqp_url
    async with Engine(url) as observer, Engine(url, on_event=observe) as engine:
        await engine.query("t1", timeout_seconds=60)
        event = betting_turn(turn_seconds=1, time_bank_seconds=100)
        turn = engine.start_turn(event, on_outcome=apply)
        await asyncio.wait_for(in_bank.wait(), 60)
        await asyncio.sleep(0.5)
        assert turn.act("call")
        await stop(engine, how)
        (used_ms,) = charges
        assert used_ms >= 500
        table = await observer.query("t1", timeout_seconds=60)
    assert [seat for seat in table.seats if seat.seat == 2] == []
    assert [record for record in caplog.records if record.levelname == "ERROR"] == []


async def test_shadow_mode_passes_the_engines_own_timeout(virtual_seatwarden) -> None:
    apply = Mock()
    async with Engine(virtual_seatwarden.amqp_url, shadow=True) as engine:
        turn = engine.start_turn(betting_turn(), on_outcome=apply)
        engine.start_turn(betting_turn(seat=2, turn_id="u2"), on_outcome=apply)
        assert turn.act("fold", by="engine")
    apply.assert_called_once_with(turn, Outcome("engine", "fold"))


async def test_release_succeeds_if_its_events_are_confirmed_while_the_engine_closes(
    virtual_seatwarden,
) -> None:
    async with Engine(virtual_seatwarden.amqp_url, drain_seconds=60) as engine:
        engine.start_turn(betting_turn())
        await asyncio.gather(engine.release_table("t1"), engine.close())
