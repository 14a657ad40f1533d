"""Clicks that name a step of the hand."""

import asyncio
from collections.abc import Awaitable
from unittest.mock import Mock
from uuid import uuid4

import pytest

from seatwarden_client import DiscardTurn, Engine, Outcome, SeatVacated, sync
from seatwarden_client._publisher import Publisher
from tests.support.clients import UNREACHABLE, betting_turn


@pytest.fixture
async def engine(virtual_seatwarden):
    async with Engine(virtual_seatwarden.amqp_url) as engine:
        for table_id in ("t1", "t2"):
            await engine.open_table(table_id)
        yield engine


@pytest.fixture(params=["asyncio", "blocking"])
async def offline_engine(request):
    if request.param == "asyncio":
        async with Engine(UNREACHABLE, drain_seconds=0) as engine:
            yield engine
    else:
        with sync.Engine(UNREACHABLE, drain_seconds=0) as engine:
            yield engine


def is_legal(action, data):
    return action == "call" or data == 300


def start(engine, step="h1.0", **fields):
    event = betting_turn(turn_id=uuid4().hex, **fields)
    return engine.start_turn(event, step=step, is_legal=is_legal)


async def test_start_has_the_step(offline_engine, monkeypatch):
    sent = []
    publish = Publisher.publish

    def record(publisher, event, **options):
        sent.append(event)
        return publish(publisher, event, **options)

    monkeypatch.setattr(Publisher, "publish", record)
    start(offline_engine, "h1.7")
    assert [event.payload()["step"] for event in sent if event.name == "turn.started"] == ["h1.7"]


async def test_click_counts_once_and_only_for_its_own_table_player_and_step(engine):
    turn = start(engine)
    assert turn.step == "h1.0"
    assert not engine.click("t2", "p1", "h1.0", "call")
    assert not engine.click("t1", "p2", "h1.0", "call")
    assert not engine.click("t1", "p1", "h0.0", "call")
    assert not engine.click("t1", "p1", "h1.0", "raise", 1)
    assert engine.click("t1", "p1", "h1.0", "raise", 300)
    assert not engine.click("t1", "p1", "h1.0", "raise", 300)
    assert await turn == Outcome("player", "raise", data=300)
    assert (await start(engine, "h1.1")).by == "decision"


async def test_first_legal_early_click_counts_at_each_table_without_a_prompt(engine):
    for table_id, action in [("t1", "cheat"), ("t1", "call"), ("t2", "raise"), ("t1", "raise")]:
        engine.click(table_id, "p1", "h1.0", action, 300 if action == "raise" else None)
    for number in range(100):  # Another gateway repeats its older clicks.
        engine.click("t1", "p1", f"h0.{number}", "call")
    show = Mock()
    turn = engine.start_turn(betting_turn(), step="h1.0", is_legal=is_legal, on_deadline=show)
    assert (await turn).action == "call"
    assert (await start(engine, table_id="t2")).action == "raise"
    await asyncio.sleep(1)
    show.assert_not_called()
    assert [seat.turn_id for seat in (await engine.query("t1")).seats] == [None]


async def test_early_click_reaches_on_outcome(engine):
    apply = Mock()
    engine.click("t1", "p1", "h1.0", "call")
    turn = engine.start_turn(betting_turn(), step="h1.0", is_legal=is_legal, on_outcome=apply)
    await engine.close()
    apply.assert_called_once_with(turn, Outcome("player", "call"))


async def test_discard_needs_one_of_the_turns_cards(engine):
    for card in (None, "2c", ["As"], "Kd"):
        engine.click("t1", "p1", "h1.discard.1", "discard", card=card)
    event = DiscardTurn(
        table_id="t1", seat=1, player_id="p1", hand_id="h1", turn_id="u1", format="cash",
        turn_seconds=20, cards=["Kd", "As"],
    )  # fmt: skip
    turn = engine.start_turn(event, step="h1.discard.1", is_legal=lambda *_: True)
    assert await turn == Outcome("player", "discard", "Kd")


@pytest.mark.parametrize("junk", [None, 5, [], "", "x" * 5000, "\ud800"], ids=range(6))
async def test_junk_from_a_player_is_ignored(engine, junk):
    turn = engine.start_turn(betting_turn(), step="h1.0", is_legal=lambda *_: True)
    assert not engine.click(junk, "p1", "h1.0", "call")
    assert not engine.click([junk], "p1", "h1.0", "call")
    assert not engine.click("t1", "p1", junk, "call")
    assert not engine.click("t1", "p1", "h1.0", junk)
    assert turn.cancel()


@pytest.mark.parametrize(
    "check", [lambda _, data: data > 0, lambda *_: Mock(spec=Awaitable)], ids=["error", "async"]
)
async def test_check_that_fails_or_is_async_allows_nothing_and_is_logged_once_a_turn(
    offline_engine, check, caplog
):
    for turn_id in ("u1", "u2"):
        offline_engine.start_turn(betting_turn(turn_id=turn_id), step="h1.0", is_legal=check)
        for _ in range(3):
            assert not offline_engine.click("t1", "p1", "h1.0", "raise", "much")
        assert caplog.text.count(f"is_legal failed in turn {turn_id}") == 1


async def test_invalid_player_id_is_refused(offline_engine):
    with pytest.raises(ValueError, match="player_id"):
        offline_engine.click("t1", 7, "h1.0", "call")


async def test_early_clicks_are_forgotten_when_their_player_leaves(offline_engine):
    start(offline_engine, seat=3, player_id="p3")
    for player_id in ("p1", "p2"):
        offline_engine.click("t1", player_id, "h1.0", "call")
    offline_engine.publish(SeatVacated(table_id="t1", seat=1, player_id="p1"))
    assert start(offline_engine).cancel()
    assert not start(offline_engine, player_id="p2").cancel()


async def test_step_needs_a_check(engine):
    with pytest.raises(TypeError, match="is_legal"):
        engine.start_turn(betting_turn(), step="h1.0")
    with pytest.raises(ValueError, match="step"):
        start(engine, step=3)


async def test_only_the_latest_early_clicks_are_kept(engine):
    for player_id in ("p1", "p2"):
        engine.click("t1", player_id, "h1.0", "call")
    for number in range(1000):
        engine.click("t1", "p1", f"h0.{number}", "call")
    assert start(engine).cancel()
    for number in range(1000):
        engine.click("t1", f"other{number}", "h1.0", "call")
    assert start(engine, player_id="p2").cancel()
