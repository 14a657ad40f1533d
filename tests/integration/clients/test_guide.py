"""The integration guide's complete examples and its answers, against the real service."""

import asyncio
import signal
import sys
from collections.abc import AsyncIterator
from functools import partial
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from seatwarden_client import (
    BettingTurn,
    CardChosen,
    ClientClosedError,
    DiscardTurn,
    Engine,
    Gateway,
    Outcome,
    SeatVacated,
    TableClosed,
    Turn,
)
from seatwarden_client.testing import Seatwarden
from tests.support.clients import (
    PYTHON_EXAMPLES,
    betting_turn,
    guide_section,
    import_example,
    run,
    until,
)

AsyncOutbox = import_example("callbacks.outbox").AsyncOutbox
Connection = import_example("callbacks.connection").Connection


class Site:
    """The guide's asyncio server with callbacks, with one table."""

    def __init__(self, engine: Engine, gateway: Gateway) -> None:
        self.engine = engine
        self.gateway = gateway
        self.game = Mock()
        self.game.is_legal = lambda action, _: action == "call"
        self.apply = Mock()
        self.outboxes: dict[object, Any] = {}
        """By connection."""
        self.sent: list[str] = []

    def start_turn(self, event: BettingTurn) -> None:
        code, *_ = guide_section("docs/python-servers.md", "Servers with callbacks")
        names = {"engine": self.engine, "game": self.game, "apply": self.apply, "event": event}
        self.game.step = f"step-{event.turn_id}"
        exec(code, names)  # noqa: S102 - the project's own guide

    def accept(self, player_id: str = "p1") -> Any:
        """Return the `Connection` of a socket that answers every ping."""

        async def write(message: str) -> None:
            if message == "ping":
                connection.on_message("pong")
            else:
                self.sent.append(message)

        outbox = AsyncOutbox(write, AsyncMock())
        connection = Connection(self.engine, self.gateway, "t1", player_id, outbox.send)
        self.outboxes[connection] = outbox
        return connection

    def connect(self, player_id: str = "p1") -> Any:
        connection = self.accept(player_id)
        connection.on_open(1)
        return connection

    def click(self, connection: Any, turn_id: str, action: str = "call") -> bool:
        """Send a click, and return whether it has ended a turn."""
        before = self.engine.open_turns("t1")
        connection.on_message(f"t1 step-{turn_id} {action}")
        return self.engine.open_turns("t1") != before

    async def outcome(self) -> Outcome:
        await until(lambda: self.apply.called)
        (call,) = self.apply.call_args_list
        self.apply.reset_mock()
        outcome: Outcome = call.args[1]
        return outcome

    async def is_connected(self) -> bool | None:
        await self.gateway.flush()
        (seat,) = (await self.engine.query("t1")).seats
        return seat.connected


@pytest.fixture
async def site(seatwarden: Seatwarden) -> AsyncIterator[Site]:
    url = seatwarden.amqp_url
    async with Gateway(url) as gateway, Engine(url, find_paused=lambda _: []) as engine:
        await engine.open_table("t1")
        yield Site(engine, gateway)


def test_discard_example(seatwarden: Seatwarden) -> None:
    _, transcript, _ = guide_section("docs/game-features.md", "Discards")
    _, _, shown = transcript.partition("\n")
    assert run(sys.executable, "discard.py", seatwarden.amqp_url, cwd=PYTHON_EXAMPLES) == shown


async def test_discard_example_saves_an_accepted_discard_at_a_stop(seatwarden: Seatwarden) -> None:
    async def has_discarded() -> bool:
        seats = (await observer.query("pineapple")).seats
        return [seat.turn_id is None for seat in seats] == [False, False, True]

    code = (PYTHON_EXAMPLES / "discard.py").read_text().replace("seconds=5", "seconds=600")
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", code, seatwarden.amqp_url, stdout=asyncio.subprocess.PIPE
    )
    async with Engine(seatwarden.amqp_url) as observer, asyncio.timeout(60):
        while not await has_discarded():  # noqa: ASYNC110 - another process
            await asyncio.sleep(0.05)
        process.send_signal(signal.SIGINT)
        output, _ = await process.communicate()
    assert output == b"2 discard Kd player\n"


async def test_callbacks_play_turns_until_the_server_stops(
    site: Site, caplog: pytest.LogCaptureFixture
) -> None:
    first = site.connect()
    site.start_turn(betting_turn(turn_seconds=600))
    assert await site.is_connected()
    site.game.show_turns.assert_called()

    first.on_close()
    stranger = site.connect("another-id")
    assert not site.click(stranger, "u1")
    assert await site.is_connected() is False
    second = site.connect()
    assert await site.is_connected()
    assert site.sent[-1].startswith('turns [["step-u1", 1, ')

    assert not site.click(second, "u0")
    assert not site.click(second, "u1", "cheat")
    site.apply.assert_not_called()
    assert site.click(second, "u1")
    assert not site.click(second, "u1")
    assert await site.outcome() == Outcome("player", "call")

    second.on_close()
    assert not second.session.is_alive
    await site.outboxes[second].task
    await site.gateway.flush()
    site.start_turn(betting_turn(turn_id="u2", turn_seconds=0.1))
    outcome = await site.outcome()
    assert outcome.decision
    assert (outcome.action, outcome.decision.rule) == ("fold", "grace-expired")

    third = site.connect()
    site.start_turn(betting_turn(turn_id="u3", turn_seconds=600))
    await site.engine.close()
    assert not site.click(third, "u3")
    site.apply.assert_not_called()
    assert [record for record in caplog.records if record.name == "asyncio"] == []


async def test_socket_that_opens_during_a_shutdown_can_be_closed(site: Site) -> None:
    await site.gateway.close()
    connection = site.accept()
    with pytest.raises(ClientClosedError):
        connection.on_open(1)
    connection.on_message("pong")
    connection.on_close()
    await site.outboxes[connection].task


async def test_socket_that_opens_as_the_turn_passes_ends_up_with_the_new_turn(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    def read_and_pass_the_turn(table_id: str) -> list[Turn]:
        """Do what other threads can do between a read and its message."""
        monkeypatch.undo()
        turns = site.engine.open_turns(table_id)
        turns[0].act("call")
        site.start_turn(betting_turn(seat=2, turn_id="u2", turn_seconds=600))
        return turns

    site.start_turn(betting_turn(turn_seconds=600))
    monkeypatch.setattr(site.engine, "open_turns", read_and_pass_the_turn)
    connection = site.connect()
    await until(site.outboxes[connection].queue.empty)
    assert site.sent[-1].startswith('turns [["step-u2", 2, ')


@pytest.mark.parametrize(("stored_card", "discarded"), [(None, "2c"), ("As", "As")])
async def test_restarted_discard_follows_the_stored_selection(
    seatwarden: Seatwarden, stored_card: str | None, discarded: str
) -> None:
    """The old engine reported Kd, but not the player's later change."""
    ids: dict[str, Any] = {"table_id": "t1", "seat": 1, "hand_id": "h1"}
    discard = partial(
        DiscardTurn, **ids, player_id="p1", format="cash", cards=["As", "Kd", "2c"], connected=True
    )
    async with Engine(seatwarden.amqp_url) as old:
        old.start_turn(discard(turn_id="u1", turn_seconds=600)).choose("Kd")
        await old.release_table("t1")

    *_, code = guide_section("docs/game-features.md", "Discards")
    async with Engine(seatwarden.amqp_url) as engine:
        await engine.open_table("t1")
        names = {"engine": engine, "CardChosen": CardChosen, "stored_card": stored_card}
        exec(code, names | ids)  # noqa: S102 - the project's own guide
        outcome = await engine.start_turn(discard(turn_id="u2", turn_seconds=0.5))
    assert outcome.decision
    assert (outcome.card, outcome.decision.card) == (discarded, discarded)


async def test_player_who_was_offline_when_their_seat_changed_gets_a_grace_period(
    site: Site,
) -> None:
    site.connect().on_close()
    await site.gateway.flush()
    site.start_turn(betting_turn(seat=2, turn_seconds=0.1, connected=None))
    outcome = await site.outcome()
    assert outcome.decision
    assert outcome.decision.rule == "grace-expired"


async def test_leaving_and_closing_cancel_the_turn(site: Site) -> None:
    vacated = SeatVacated(table_id="t1", seat=1, player_id="p1")
    for event in (vacated, TableClosed(table_id="t1")):
        connection = site.connect()
        site.start_turn(betting_turn(turn_id=event.name, turn_seconds=600))
        site.engine.publish(event)
        connection.session.leave("t1")
        assert await site.outcome() == Outcome("cancelled")
        assert connection.session.is_alive
        table = await site.engine.query("t1")
        assert [seat for seat in table.seats if seat.turn_id] == []


async def test_only_this_streets_bets_would_deny_the_grace_period(seatwarden: Seatwarden) -> None:
    amounts: list[dict[str, Any]] = [
        {"contributed": 0, "pots": [200]},
        {"contributed": 300, "pots": [800]},
        {"contributed": 300, "pots": [400, 400], "stack": 50, "to_call": 200},
    ]
    async with Engine(seatwarden.amqp_url) as engine:
        turns = [
            engine.start_turn(
                betting_turn(table_id=f"t{index}", turn_seconds=0.1, connected=False, **fields)
            )
            for index, fields in enumerate(amounts)
        ]
        outcomes = await asyncio.gather(*turns)
    rules = [outcome.decision and outcome.decision.rule for outcome in outcomes]
    assert rules == ["nothing-in-pot", "grace-expired", "grace-expired"]
