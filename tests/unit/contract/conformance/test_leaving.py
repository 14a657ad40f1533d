"""Sessions that were open too long are told also where their seat is left in good order."""

from __future__ import annotations

from typing import Any

import pytest

from actors.contract.conformance.rules import Rule
from tests.unit.contract.conformance.backend import Backend

LEAVING = [("seat.vacated", 1, {"player_id": "p1"}), ("table.closed", None, {})]


def reconnecting(one: Backend) -> None:
    """Have a player connect anew twice, and no old socket end."""
    for number in range(3):
        one.connected(30 * number, f"s{number}")


@pytest.mark.parametrize(("name", "seat", "data"), LEAVING)
def test_a_seat_that_is_left_with_sessions_that_never_ended(
    name: str, seat: int | None, data: dict[str, Any]
) -> None:
    one = Backend()
    reconnecting(one)
    one.say(90, name, seat, **data)
    (finding,) = one.findings(200)
    assert (finding.rule, finding.count) == (Rule.SESSION_WITHOUT_END, 1)
    assert "3 sessions of p1 are open at once" in finding.examples[0]
    assert "until the seat was left" in finding.examples[0]


def test_sockets_that_end_after_their_seat_was_left() -> None:
    one = Backend()
    reconnecting(one)
    one.say(90, "seat.vacated", 1, player_id="p1")
    for number in range(3):
        one.disconnected(91 + number, f"s{number}")
    assert one.rules(200) == []


def test_two_tabs_in_a_seat_that_is_left_are_no_fault() -> None:
    one = Backend()
    one.connected(0, "s1")
    one.connected(30, "s2")
    one.say(90, "seat.vacated", 1, player_id="p1")
    assert one.rules(200) == []


def test_the_next_turn_may_overtake_the_word_that_a_player_has_left() -> None:
    one = Backend()
    one.start(0)
    one.start(5.01, "u2", 2, stamp=5)
    one.say(5.03, "seat.vacated", 1, player_id="p1", stamp=4.99)
    one.acted(8, "u2", 2, action="call")
    assert one.rules(400) == []
