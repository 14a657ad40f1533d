"""The integration guide's complete examples and its answers, against the real service."""

import asyncio
import subprocess
import sys
from collections.abc import AsyncIterator
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from seatwarden_client import (
    BettingTurn,
    ClientClosedError,
    Engine,
    HandEnded,
    Outcome,
    SeatVacated,
    TableClosed,
)
from seatwarden_client.testing import Seatwarden
from tests.support.clients import CLIENTS, betting_turn, guide_section, run, until


class Site:
    """The guide's asyncio server with callbacks, with one table."""

    def __init__(self) -> None:
        (threaded,) = guide_section("callbacks.md", "With threads or gevent")
        (replacements,) = guide_section("callbacks.md", "With asyncio")
        code = threaded + replacements
        self.names: dict[str, Any] = {}
        exec(code, self.names)  # noqa: S102 - the project's own guide
        self.server = self.names["Server"]()
        self.game = Mock()
        self.game.is_legal = lambda _, action: action == "call"
        self.table: Any = None
        self.sent: list[str] = []

    def connect(self, player_id: str = "p1") -> Any:
        """Open a socket that answers every ping."""
        connection = self.names["Connection"]()

        async def write(message: str) -> None:
            if message == "ping":
                connection.on_message("pong")
            else:
                self.sent.append(message)

        outbox = self.names["Outbox"](write, AsyncMock())
        connection.on_open(self.server.gateway, self.table, 1, player_id, outbox)
        return connection

    async def outcome(self) -> Outcome:
        await until(lambda: self.game.apply.called)
        (call,) = self.game.apply.call_args_list
        self.game.apply.reset_mock()
        outcome: Outcome = call.args[1]
        return outcome

    async def is_connected(self) -> bool | None:
        await self.server.gateway.flush()
        (seat,) = (await self.server.engine.query("t1")).seats
        connected: bool | None = seat.connected
        return connected


@pytest.fixture
async def site(seatwarden: Seatwarden) -> AsyncIterator[Site]:
    site = Site()
    await site.server.start(seatwarden.amqp_url, find_paused=lambda _: [])
    site.table = await site.server.open_table("t1", site.game)
    yield site
    await site.server.stop()


def test_discard_example(seatwarden: Seatwarden) -> None:
    script, output = guide_section("topics.md", "Discards")
    assert run(sys.executable, "-c", script, seatwarden.amqp_url, cwd=CLIENTS / "python") == output


def test_asyncio_quick_start(seatwarden: Seatwarden) -> None:
    _, script, transcript = guide_section("python/README.md", "Quick start")
    script = script.replace("amqp://127.0.0.1:5673/", seatwarden.amqp_url)
    assert seatwarden.amqp_url in script
    output = run(sys.executable, "-c", script, cwd=CLIENTS / "python")
    assert transcript == f"$ python first_turn.py\n{output}"


async def test_callbacks_play_turns_until_the_server_stops(
    site: Site, caplog: pytest.LogCaptureFixture
) -> None:
    first = site.connect()
    site.table.start_turn(betting_turn(turn_seconds=600))
    assert await site.is_connected()
    deadline = site.game.show_turn.call_args.args[1]
    assert deadline.tzname() == "UTC"

    first.on_close()
    stranger = site.connect("another-id")
    stranger.on_message("u1 call")
    assert await site.is_connected() is False
    second = site.connect()
    deadline = site.table.turns["u1"].deadline  # It has moved if the start arrived late.
    assert deadline
    assert await site.is_connected()
    assert site.sent[-1] == f"turn u1 1 {deadline}"

    second.on_message("u0 call")
    second.on_message("u1 cheat")
    assert await site.is_connected()
    site.game.apply.assert_not_called()
    second.on_message("u1 call")
    assert await site.outcome() == Outcome("player", "call")

    second.on_close()
    assert not second.session.is_alive
    await second.outbox.task
    await site.server.gateway.flush()
    site.table.start_turn(betting_turn(turn_id="u2", turn_seconds=0.1))
    outcome = await site.outcome()
    assert outcome.decision
    assert (outcome.action, outcome.decision.rule) == ("fold", "grace-expired")

    site.table.start_turn(betting_turn(turn_id="u3", turn_seconds=600))
    await site.server.stop()
    await until(lambda: not site.table.turns)
    site.game.apply.assert_not_called()
    assert [record for record in caplog.records if record.name == "asyncio"] == []


@pytest.mark.parametrize("ending", ["stop", "release"])
async def test_click_just_before_the_table_stops_is_applied_in_full(
    site: Site, ending: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    saved: list[str] = []

    def apply(event: BettingTurn, _: Outcome) -> None:
        site.server.engine.publish(HandEnded(table_id="t1", hand_id=event.hand_id))
        site.table.start_turn(betting_turn(hand_id="next", turn_id="next", turn_seconds=600))
        saved.append(event.turn_id)

    async def close_gateway() -> None:
        # The real method would let `apply` run. During an outage, it takes 10 seconds.
        assert site.table.is_stopped

    site.game.apply = apply
    site.table.start_turn(betting_turn(turn_seconds=600))
    site.table.start_turn(betting_turn(seat=2, turn_id="open", turn_seconds=600))
    await site.server.gateway.close()
    monkeypatch.setattr(site.server.gateway, "close", close_gateway)
    assert site.table.turns["u1"].act("call")
    if ending == "stop":
        await site.server.stop()
    else:
        await site.server.release_table(site.table)

    assert (saved, site.table.turns) == (["u1"], {})
    with pytest.raises(ClientClosedError):
        site.server.engine.start_turn(betting_turn(turn_id="late"))


@pytest.mark.parametrize(
    "patch", ["", "from gevent import monkey; monkey.patch_all()"], ids=["threads", "gevent"]
)
def test_threaded_callbacks_apply_in_turn_and_lose_no_click(
    seatwarden: Seatwarden, patch: str
) -> None:
    play = "import runpy; runpy.run_module('tests.support.threaded_callbacks', run_name='__main__')"
    command = sys.executable, "-c", f"{patch}\n{play}", seatwarden.amqp_url
    result = subprocess.run(
        command, cwd=CLIENTS.parents[1], capture_output=True, text=True, timeout=120, check=False
    )
    assert result.returncode == 0, result.stderr
    assert "Traceback" not in result.stderr  # A failure in a thread does not end the program.


async def test_player_who_was_offline_when_their_seat_changed_gets_a_grace_period(
    site: Site,
) -> None:
    site.connect().on_close()
    await site.server.gateway.flush()
    site.table.start_turn(betting_turn(seat=2, turn_seconds=0.1, connected=None))
    outcome = await site.outcome()
    assert outcome.decision
    assert outcome.decision.rule == "grace-expired"


async def test_leaving_and_closing_cancel_the_turn(site: Site) -> None:
    vacated = SeatVacated(table_id="t1", seat=1, player_id="p1")
    for event in (vacated, TableClosed(table_id="t1")):
        connection = site.connect()
        site.table.start_turn(betting_turn(turn_id=event.name, turn_seconds=600))
        site.server.engine.publish(event)
        connection.session.leave("t1")
        assert await site.outcome() == Outcome("cancelled")
        assert connection.session.is_alive
        table = await site.server.engine.query("t1")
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
