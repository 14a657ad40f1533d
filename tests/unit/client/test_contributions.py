"""An engine warns once if a player's `contributed` falls within a hand."""

from collections.abc import AsyncIterator
from decimal import Decimal

import pytest

from seatwarden_client import BettingTurn, DiscardTurn, Engine
from seatwarden_client._clock import Clock, use_clock
from tests.support.contributions import Fields, cases, turn

CASES = cases()


@pytest.fixture
async def engine() -> AsyncIterator[Engine]:
    async with Engine("amqp://127.0.0.1:1", drain_seconds=0) as engine:
        yield engine


def play(engine: Engine, *turns: Fields) -> None:
    """Start each turn, and check that it is open."""
    for each in turns:
        fields = dict(each)
        model = DiscardTurn if fields.pop("kind", None) == "discard" else BettingTurn
        assert engine.start_turn(model(**fields)).cancel()


def warnings(caplog: pytest.LogCaptureFixture) -> list[str]:
    messages = [record.getMessage() for record in caplog.records if record.levelname == "WARNING"]
    return [message for message in messages if "contributed" in message]


@pytest.mark.parametrize("name", CASES)
async def test_shared_case(engine: Engine, caplog: pytest.LogCaptureFixture, name: str) -> None:
    turns, expected = CASES[name]
    play(engine, *turns)
    assert len(warnings(caplog)) == expected


async def test_warning_names_the_hand_and_amounts(
    engine: Engine, caplog: pytest.LogCaptureFixture
) -> None:
    play(engine, turn("u1", "10.25"), turn("u2", "0") | {"contributed": Decimal("9.50")})
    (warning,) = warnings(caplog)
    for value in ("table-7", "hand-9", "10.25", "9.50"):
        assert value in warning


async def test_rejected_start_is_ignored(engine: Engine, caplog: pytest.LogCaptureFixture) -> None:
    play(engine, turn("u1", 300))
    for contributed in (0, 900):
        with pytest.raises(ValueError, match="traceparent"):
            engine.start_turn(BettingTurn(**turn("u2", contributed)), traceparent="wrong")
    play(engine, turn("u3", 300))
    assert not warnings(caplog)


async def test_full_sample_ignores_new_hands_until_it_is_replaced(
    engine: Engine, caplog: pytest.LogCaptureFixture
) -> None:
    play(engine, *(turn("u1", 50, table_id=f"t{number}") for number in range(1000)))
    play(engine, turn("u1", 300), turn("u2", 0))
    assert not warnings(caplog)

    with use_clock(Clock(monotonic=lambda: 1e12)):
        play(engine, turn("u3", 300), turn("u4", 0))
    assert len(warnings(caplog)) == 1
