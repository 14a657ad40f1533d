"""Plays on the guide's threaded server with callbacks. Its argument is the broker's URL.

This is a program, because gevent must patch a whole process.
"""

import sys
import threading
import time
from collections.abc import Callable
from datetime import datetime
from functools import partial
from typing import Any
from unittest.mock import Mock, patch

from seatwarden_client import BettingTurn, HandEnded, Outcome
from tests.support.clients import betting_turn, guide_section

SEATS = range(1, 7)


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.005)


class Game:
    """Fails if two threads change it at once, or it is shown a turn that has been applied."""

    def __init__(self) -> None:
        self.table: Any = None
        self.deadlines: dict[str, datetime | None] = {}
        self.outcomes: dict[str, Outcome] = {}
        self.next_turns: dict[str, BettingTurn] = {}
        self.saved: list[str] = []
        self.database = threading.Lock()
        """Hold it to make `apply` slow."""
        self._in_use = threading.Lock()

    def show_turn(self, event: BettingTurn, at: datetime | None) -> None:
        time.sleep(0.02)  # Lets the other threads run.
        assert event.turn_id not in self.outcomes
        self.deadlines[event.turn_id] = at

    def is_legal(self, event: BettingTurn, action: str) -> bool:
        time.sleep(0.02)
        assert event.turn_id not in self.outcomes
        return action == "call"

    def apply(self, event: BettingTurn, outcome: Outcome) -> None:
        is_alone = self._in_use.acquire(blocking=False)
        assert is_alone
        assert event.turn_id not in self.outcomes
        self.outcomes[event.turn_id] = outcome
        try:
            if next_turn := self.next_turns.get(event.turn_id):
                self.table.start_turn(next_turn)
            with self.database:
                time.sleep(0.02)
            self.table.engine.publish(HandEnded(table_id=event.table_id, hand_id="another"))
            self.saved.append(event.turn_id)
        finally:
            self._in_use.release()


class Site:
    """The server, with one table."""

    def __init__(self, url: str) -> None:
        (code,) = guide_section("callbacks.md", "With threads or gevent")
        self.names: dict[str, Any] = {}
        exec(code, self.names)  # noqa: S102 - the project's own guide
        self.server = self.names["Server"]()
        self.server.start(url, find_paused=lambda _: [])
        self.game = Game()
        self.table = self.server.open_table("t1", self.game)
        self.game.table = self.table
        self.sent: list[str] = []

    def connect(self, seat: int) -> Any:
        """Open a socket that answers every ping."""
        connection = self.names["Connection"]()

        def write(message: str) -> None:
            if message == "ping":
                connection.on_message("pong")
            else:
                self.sent.append(message)

        outbox = self.names["Outbox"](write, Mock())
        connection.on_open(self.server.gateway, self.table, seat, f"p{seat}", outbox)
        return connection

    def outcome(self, turn_id: str) -> Outcome:
        until(lambda: turn_id in self.game.outcomes)
        return self.game.outcomes[turn_id]


def return_and_act(site: Site) -> None:
    site.game.next_turns["first"] = betting_turn(turn_id="second", turn_seconds=600)
    site.connect(1).on_close()
    site.table.start_turn(betting_turn(turn_id="first", turn_seconds=600))
    until(lambda: site.game.deadlines.get("first"))

    connection = site.connect(1)
    until(lambda: site.sent)
    assert site.sent[-1].startswith("turn first 1 ")
    site.connect(2).on_message("first call")
    connection.on_message("earlier call")
    connection.on_message("first cheat")
    assert site.table.turns["first"].cancel()
    assert site.outcome("first") == Outcome("cancelled")

    until(lambda: site.game.deadlines.get("second"))
    connection.on_message("second call")
    assert site.outcome("second") == Outcome("player", "call")
    connection.on_close()


def time_out(site: Site) -> None:
    site.server.gateway.flush()
    site.table.start_turn(betting_turn(turn_id="away", turn_seconds=0.1))
    decision = site.outcome("away").decision
    assert decision
    assert decision.rule == "grace-expired"


def act_all_at_once(site: Site) -> None:
    def play(seat: int) -> None:
        connection = site.connect(seat)
        event = betting_turn(seat=seat, player_id=f"p{seat}", turn_id=f"u{seat}", turn_seconds=600)
        site.table.start_turn(event)
        connection.on_message(f"u{seat} call")
        connection.on_message(f"u{seat} call")

    for seat in SEATS:
        threading.Thread(target=play, args=[seat]).start()
    for seat in SEATS:
        assert site.outcome(f"u{seat}") == Outcome("player", "call")


def act_during_a_slow_save(site: Site) -> None:
    connections = {seat: site.connect(seat) for seat in SEATS}
    for seat in SEATS:
        event = betting_turn(seat=seat, player_id=f"p{seat}", turn_id=f"s{seat}", turn_seconds=600)
        site.table.start_turn(event)
    with site.table.lock:  # Waits for the previous save.
        turns = dict(site.table.turns)
    site.game.next_turns["s1"] = betting_turn(turn_id="next", turn_seconds=600)

    with site.game.database:
        connections.pop(1).on_message("s1 call")
        until(lambda: site.game.deadlines.get("next"))
        for seat, connection in connections.items():
            connection.on_message(f"s{seat} call")
            assert turns[f"s{seat}"].wait() == Outcome("player", "call")
        site.connect(1).on_message("next call")  # A player can also return and act.

    for turn_id in (*turns, "next"):
        assert site.outcome(turn_id) == Outcome("player", "call")


def answer_pings_during_the_lock(site: Site) -> None:
    session = site.connect(1).session
    with site.table.lock, patch.object(session, "pong", wraps=session.pong) as pong:
        until(lambda: pong.called)


def wait_for_a_save_that_has_not_begun(site: Site) -> None:
    site.table.start_turn(betting_turn(turn_id="unsaved", turn_seconds=600))
    with site.table.lock:
        assert site.table.turns["unsaved"].act("call")
        site.table.wait_until_applied()
        assert "unsaved" in site.game.saved


def finish_during_a_slow_save(site: Site, name: str, finish: Callable[[], None]) -> None:
    for seat in (1, 2, 3):
        site.table.start_turn(betting_turn(seat=seat, turn_id=f"{name}{seat}", turn_seconds=600))
    site.game.next_turns[f"{name}2"] = betting_turn(turn_id="too-late", turn_seconds=600)
    turns = [site.table.turns[f"{name}{seat}"] for seat in (1, 2, 3)]
    finishing = threading.Thread(target=finish)

    with site.game.database:
        assert turns[0].act("call")
        site.outcome(f"{name}1")
        assert turns[1].act("call")
        finishing.start()
        assert turns[2].wait().by == "cancelled"
        finishing.join(1)
        assert finishing.is_alive()

    finishing.join()
    assert site.game.outcomes[f"{name}2"] == Outcome("player", "call")
    assert site.game.saved[-2:] == [f"{name}1", f"{name}2"]
    assert f"{name}3" not in site.game.outcomes
    assert not site.table.turns


def release_and_stop(site: Site) -> None:
    engine = site.server.engine

    def release_when_saved(table_id: str) -> None:
        # The engine could not withdraw an event that `apply` published after this call.
        assert "release2" in site.game.saved
        type(engine).release_table(engine, table_id)

    with patch.object(engine, "release_table", side_effect=release_when_saved) as release:
        finish_during_a_slow_save(site, "release", partial(site.server.release_table, site.table))
    release.assert_called_once_with("t1")

    site.table = site.server.open_table("t1", site.game)
    site.game.table = site.table
    finish_during_a_slow_save(site, "stop", site.server.stop)


if __name__ == "__main__":
    site = Site(sys.argv[1])
    return_and_act(site)
    time_out(site)
    act_all_at_once(site)
    act_during_a_slow_save(site)
    answer_pings_during_the_lock(site)
    wait_for_a_save_that_has_not_begun(site)
    release_and_stop(site)
