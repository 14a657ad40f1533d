"""Each rule: a backend that breaks it is told that, and nothing beside it."""

from __future__ import annotations

import pytest

from actors.contract.conformance.explained import EXPLAINED
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from tests.unit.contract.conformance.backend import ENGINE, GATEWAY, Backend, Play, right
from tests.unit.contract.conformance.broken import BROKEN
from tests.unit.contract.conformance.broken.messages import clock_of_both
from tests.unit.contract.conformance.broken.returns import resumed_while_we_began_to_listen
from tests.unit.contract.conformance.broken.sessions import (
    came_back_beside,
    no_end,
    other_names,
    seats_from_2,
)
from tests.unit.contract.conformance.broken.turns import only_hands_end

MAY_BE = {
    only_hands_end,
    came_back_beside,
    no_end,
    resumed_while_we_began_to_listen,
    other_names,
    seats_from_2,
}
each = pytest.mark.parametrize(
    ("rule", "play"), BROKEN, ids=[f"{rule}-{place}" for place, (rule, _) in enumerate(BROKEN)]
)


@each
def test_what_is_broken_is_named_once_and_nothing_beside_it(rule: Rule, play: Play) -> None:
    one = Backend()
    play(one)
    assert one.rules(400) == [rule]


@each
def test_it_is_the_same_among_much_that_is_right(rule: Rule, play: Play) -> None:
    one = Backend()
    play(one)
    right(one, 500, "h500")
    right(one, 600, "h600")
    found = one.rules(700)
    if play in MAY_BE:
        # For who closes other turns; for who ends other sessions, or tells other returns: it is a
        # second tab; and for who means the same player elsewhere: an old socket is open there.
        assert found == []
    else:
        assert found == [rule]


@pytest.mark.parametrize("seconds", [300, -300])
def test_a_clock_that_is_five_minutes_wrong_is_told_of_each_source_that_has_it(
    seconds: float,
) -> None:
    one = Backend()
    clock_of_both(seconds)(one)
    found = one.findings(400)
    assert [finding.rule for finding in found] == [Rule.SKEWED_CLOCK] * 2
    assert {finding.source for finding in found} == {ENGINE, GATEWAY}


def test_a_turn_that_a_wrong_clock_has_shortened_is_not_told_beside_it() -> None:
    one = Backend()
    one.start(0, stamp=-300)
    one.decided(18)
    one.acted(18.5, stamp=-281.5, action="fold", by="decision")
    one.acted(19, stamp=-281, action="call", by="player")
    assert one.rules(400) == [Rule.SKEWED_CLOCK]


def test_a_decision_that_no_queue_took_was_not_ignored() -> None:
    one = Backend()
    one.start(0)
    body = b'{"type":"seatwarden.decision.made.v1","data":{"table_id":"t1","turn_id":"u1"}}'
    one.checker.output(body, 0, is_unheard=True)
    assert one.rules(400) == [Rule.DECISION_UNHEARD]


def test_each_rule_is_explained_and_tried() -> None:
    assert set(EXPLAINED) == set(Rule)
    assert {rule for rule, _ in BROKEN} == set(Rule) - {Rule.DECISION_UNHEARD}


def test_an_engine_is_not_told_of_a_gateways_faults_nor_the_other_way_round() -> None:
    for role, rules in ((Role.ENGINE, [Rule.FLOAT_MONEY]), (Role.GATEWAY, [Rule.NAIVE_TIME])):
        one = Backend(role)
        one.start(0, to_call=1.5)
        one.connected(1, "s1", envelope={"time": "2026-03-01T20:15:00"})
        assert one.rules(400) == rules
        assert one.checker.heard == 1
