"""What the contract allows is not told."""

from __future__ import annotations

import random
from typing import Any

import pytest

from actors.contract.conformance import sessions, turns
from actors.contract.conformance.rules import Rule
from tests.unit.contract.conformance.backend import GATEWAY, Backend, right


def test_a_right_backend_is_told_nothing() -> None:
    one = Backend()
    for hand in range(5):
        right(one, hand * 100, f"h{hand}")
    assert one.findings(600) == []
    assert one.checker.open(600_000_000) == {"turns": 0, "sessions": 0}


def test_all_may_come_twice_with_the_same_bytes() -> None:
    one = Backend()
    event = one.start(0)
    one.publish(1, event)
    acted = one.acted(3)
    one.publish(300, acted)  # published again when a broker is back
    one.publish(301, event)
    assert one.findings(400) == []


def test_a_turn_may_be_told_again_under_another_id() -> None:
    one = Backend()
    event = one.start(0)
    one.publish(1, {**event, "id": "another"})
    one.acted(3)
    assert one.findings(400) == []


def test_an_action_may_overtake_its_start() -> None:
    one = Backend()
    one.start(0)
    one.acted(3)
    one.acted(6, "u2", stamp=6)
    one.start(6.1, "u2", stamp=5)
    one.start(7, "u3", 2)
    one.acted(9, "u3", 2)
    assert one.findings(400) == []


def test_the_action_of_a_turn_that_began_before_we_listened_is_nothing() -> None:
    one = Backend()
    one.acted(0, "before")
    one.start(1, "u2", 2)
    one.acted(2, "u2", 2)
    assert one.findings(400) == []


def test_an_action_that_was_on_its_way_is_no_ignored_decision() -> None:
    one = Backend()
    one.start(0)
    one.decided(20)
    one.acted(20.4, stamp=19.99, action="call", by="player")
    one.start(21, "u2", 2)
    one.decided(41, "u2")
    one.acted(41.05, "u2", 2, stamp=41.02, action="call", by="player")
    assert one.findings(400) == []


def test_of_many_turns_those_are_remembered_that_something_is_wrong_with(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(turns, "MOST_TURNS", 5)
    one = Backend()
    one.start(0, "wrong")
    one.decided(20, "wrong")
    one.acted(30, "wrong", action="call", by="player")
    for number in range(100):
        one.start(40 + 10 * number, f"u{number}", 2)
        one.acted(45 + 10 * number, f"u{number}", 2)
    assert one.rules(2000) == [Rule.DECISION_IGNORED]
    assert len(list(one.checker._turns._all())) == 6  # noqa: SLF001 - what is left


@pytest.mark.parametrize("name", ["turn.cancelled", "hand.ended", "table.closed", "seat.vacated"])
def test_a_turn_may_be_off(name: str) -> None:
    one = Backend()
    one.start(0)
    one.acted(3)
    one.start(4, "u2", 2)
    data: dict[str, Any] = {"hand_id": "h1", "turn_id": "u2", "player_id": "p2"}
    one.say(6, name, 2 if name in {"turn.cancelled", "seat.vacated"} else None, **data)
    one.start(7, "u3", 3, hand_id="h2")
    one.acted(8, "u3", 3, hand_id="h2")
    assert one.findings(400) == []


def test_discards_may_be_open_at_once() -> None:
    one = Backend()
    discard: dict[str, Any] = {"kind": "discard", "cards": ["As", "Kd", "Kh"], "hand_id": "h1"}
    common: dict[str, Any] = {**discard, "turn_seconds": 20, "format": "cash"}
    for seat in (1, 2, 3):
        turn: dict[str, Any] = {"turn_id": f"u{seat}", "player_id": f"p{seat}"}
        one.say(seat, "turn.started", seat, **common, **turn)
    for seat in (2, 3, 1):
        one.acted(10 + seat, f"u{seat}", seat)
    assert one.findings(400) == []


def test_a_turn_that_lasts_as_long_as_the_service_says_is_not_overdue() -> None:
    one = Backend()
    one.start(0)
    one.told(20, "seat.changed", turn_id="u1", to="buffer", until="2026-03-01T20:21:00Z")
    assert one.findings(400) == []
    assert one.checker.open(0) == {"turns": 1, "sessions": 0}
    assert one.rules(500) == [Rule.TURN_NEVER_CLOSED]


def test_a_turn_that_is_the_engines_may_last() -> None:
    one = Backend()
    one.start(0)
    one.told(0, "turn.uncovered", turn_id="u1", reason="variant")
    assert one.findings(4000) == []


def test_a_paused_turn_may_last() -> None:
    one = Backend()
    one.start(0)
    one.say(3, "table.paused")
    one.say(500, "table.resumed")
    assert one.findings(510) == []


def test_two_tabs_are_two_sessions() -> None:
    one = Backend()
    one.connected(0, "s1")
    one.connected(5, "s2")
    one.disconnected(50, "s1")
    one.connected(60, "s3")
    assert one.findings(400) == []


def test_one_socket_may_show_several_tables_and_be_told_again() -> None:
    one, other = Backend(), Backend(table="t2")
    other.checker = one.checker
    one.connected(0, "s1")
    other.connected(0, "s1", 3, player_id="p1", envelope={"id": "x"})
    one.connected(5, "s1")
    one.disconnected(9, "s1")
    other.disconnected(9, "s1", 3, player_id="p1", envelope={"id": "y"})
    assert one.findings(400) == []


def test_of_many_sessions_the_live_ones_are_remembered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sessions, "MOST_IN_SEAT", 3)
    monkeypatch.setattr(sessions, "MOST_OWNERS", 3)
    one = Backend()
    one.connected(0, "stays")
    for number in range(20):
        one.connected(10 * number + 1, f"s{number}")
        one.disconnected(10 * number + 5, f"s{number}")
    assert one.findings(400) == []
    assert one.checker.open(0)["sessions"] == 1


def test_sole_and_a_reset_end_sessions() -> None:
    one = Backend()
    one.connected(0, "s1")
    one.connected(5, "s2", sole=True)
    data: dict[str, Any] = {"gateway": GATEWAY, "source": GATEWAY}
    one.say(20, "gateway.reset", without=("subject",), key="all", **data)
    one.connected(25, "s3")
    assert one.findings(400) == []
    assert one.checker.open(0)["sessions"] == 1


def test_a_session_ends_with_the_seat() -> None:
    one = Backend()
    one.connected(0, "s1")
    one.say(5, "seat.vacated", 1, player_id="p1")
    one.connected(9, "s2", player_id="p2")
    assert one.findings(400) == []


def test_a_loss_may_be_noticed_late() -> None:
    one = Backend()
    one.connected(0, "s1")
    one.disconnected(45, "s1", stamp=1)
    assert one.findings(400) == []


def test_a_backlog_after_an_outage_is_no_wrong_clock() -> None:
    one = Backend()
    one.start(0)
    one.acted(50, stamp=5)
    assert one.findings(400) == []


def test_whatever_bytes_come_the_checker_goes_on() -> None:
    chance = random.Random(7)
    one = Backend()
    whole = b'{"specversion":"1.0","id":"a","source":"/e","data":{"hand_id":["h"]},"subject":7}'
    for _ in range(2000):
        body = bytearray(whole)
        for _ in range(chance.randrange(6)):
            body[chance.randrange(len(body))] = chance.randrange(256)
        one.publish(0, bytes(body), key=chance.choice(["55.t1", "", "all", "x"]))
        one.checker.output(bytes(body), 0)
    assert one.findings(1)
