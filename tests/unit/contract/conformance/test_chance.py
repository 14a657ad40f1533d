"""What crosses on the wire now and then is no fault; what cannot be chance is one."""

from __future__ import annotations

from typing import Any

import pytest

from actors.contract.conformance import turns
from actors.contract.conformance.rules import Rule
from tests.unit.contract.conformance.backend import ENGINE, Backend


def decided(one: Backend, number: int, **acted: Any) -> None:
    """Have a turn decided, and acted 10 ms later: played as it was decided, or as is said."""
    at = 30 * number
    one.start(at, f"u{number}")
    one.decided(at + 20, f"u{number}")
    data = acted or {"action": "fold", "by": "decision"}
    one.acted(at + 20.01, f"u{number}", **data)


@pytest.mark.parametrize(
    ("crossed", "of"), [(1, 1), (2, 2), (4, 4), (2, 100), (3, 100), (5, 14), (5, 10), (40, 90)]
)
def test_acts_that_cross_decisions_are_nobodys_fault(crossed: int, of: int) -> None:
    one = Backend()
    for number in range(of):
        if number < crossed:
            decided(one, number, action="call", by="player")
        else:
            decided(one, number)
    found = one.found(4000)
    assert (found.findings, found.hints) == ([], [])


def test_who_acts_otherwise_after_most_decisions_is_told_how_many_those_are() -> None:
    one = Backend()
    for number in range(5):
        decided(one, number, action="call", by="player")
    for number in range(5, 9):
        decided(one, number)
    (finding,) = one.findings(4000)
    assert finding.rule is Rule.DECISION_IGNORED
    (example,) = finding.examples
    assert example.startswith("5 of 9 decided turns were acted upon within 0.1 s after")


def test_who_ignores_decisions_is_told_so_however_many_others_cross() -> None:
    one = Backend()
    for number in range(3):
        decided(one, number, action="call", by="player")
    one.start(200, "ignored")
    one.decided(220, "ignored")
    one.acted(221, "ignored", action="call", by="player")
    (finding,) = one.findings(4000)
    assert (finding.rule, finding.count) == (Rule.DECISION_IGNORED, 1)
    assert "turn ignored of t1/1" in finding.examples[0]


def test_an_act_of_which_no_more_is_said_may_cross_its_decision_too() -> None:
    one = Backend()
    one.start(0)
    one.decided(20)
    one.acted(20.01)
    assert one.rules(4000) == []


def test_a_fold_of_the_players_own_may_cross_its_decision_too() -> None:
    """Without `by` it is the player's; who marks decisions is believed in that."""
    one = Backend()
    decided(one, 0)
    decided(one, 1, action="fold")
    assert one.rules(4000) == []


def test_of_turns_that_are_forgotten_it_is_known_how_many_were_decided(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(turns, "MOST_TURNS", 5)
    one = Backend()
    for number in range(30):
        if number % 3:
            decided(one, number)
        else:
            decided(one, number, action="call", by="player")
    assert one.rules(4000) == []
    assert len(list(one.checker._turns._all())) == 5  # noqa: SLF001 - what is left
    for number in range(30, 60):
        decided(one, number, action="call", by="player")
    assert one.rules(4000) == [Rule.DECISION_IGNORED]


def acted_first(one: Backend, number: int) -> None:
    """Have an act overtake its start."""
    at = 30 * number
    one.acted(at + 1, f"u{number}", action="call")
    one.start(at + 1.1, f"u{number}", stamp=at)


def test_acts_that_overtake_their_starts_are_a_hint() -> None:
    one = Backend()
    for number in range(3):
        one.start(30 * number, f"u{number}")
        one.acted(30 * number + 3, f"u{number}")
    for number in range(3, 6):
        acted_first(one, number)
    found = one.found(4000)
    assert found.findings == []
    (hint,) = found.hints
    assert hint.startswith(f"3 of 6 turns of {ENGINE} began after they were acted")
    assert "turn u3 of t1/1" in hint
    acted_first(one, 6)
    (finding,) = one.findings(4000)
    assert (finding.rule, finding.count) == (Rule.ACTED_BEFORE_STARTED, 1)
    assert one.found(4000).hints == []


def test_two_of_two_may_be_chance() -> None:
    one = Backend()
    acted_first(one, 0)
    (hint,) = one.found(4000).hints
    assert hint.startswith(f"1 of 1 turn of {ENGINE} began after it was acted")
    acted_first(one, 1)
    assert one.rules(4000) == []
    assert len(one.found(4000).hints) == 1


def test_what_was_said_of_a_turn_that_was_refused_has_overtaken_nothing() -> None:
    one = Backend()
    for number in range(4):
        one.acted(30 * number, f"u{number}")
        one.start(30 * number + 1, f"u{number}", to_call=1.5)
    found = one.found(4000)
    assert [finding.rule for finding in found.findings] == [Rule.FLOAT_MONEY]
    assert found.hints == []
