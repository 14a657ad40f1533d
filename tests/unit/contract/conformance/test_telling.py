"""What is told beside the rules: whose it is, how much, and in which words."""

from __future__ import annotations

from typing import Any

import pytest

from actors.contract.conformance import report
from actors.contract.conformance.findings import EXAMPLES, OTHERS, SOURCES
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from tests.unit.contract.conformance.backend import ENGINE, GATEWAY, Backend, right
from tests.unit.contract.conformance.broken.messages import clock_of_both


def said(one: Backend, at: float) -> list[str]:
    """Return the lines for people."""
    return list(report.lines(one.found(at), Role.BOTH))


def test_who_asks_for_a_source_gets_no_other_and_none_without_a_name() -> None:
    one = Backend(judged="/engines/ring-3")
    one.start(0)
    one.start(0, "u2", 2, source="/engines/other", to_call=1.5)
    one.publish(1, b"not json")
    one.publish(1, b"[]")
    one.say(2, "turn.acted", 1, without=("source",), hand_id="h1", turn_id="u3")
    one.connected(2, "s1")
    found = one.found(3)
    assert (found.findings, found.heard, found.others) == ([], 1, 5)
    assert found.open == {"turns": 1, "sessions": 0}


def test_without_one_all_are_judged() -> None:
    one = Backend()
    one.publish(1, b"not json")
    one.publish(1, b"[]")
    assert (one.found(3).heard, one.found(3).others) == (2, 0)
    assert one.rules(3) == [Rule.MALFORMED]


def test_each_role_has_its_own_left_open() -> None:
    for role, open_ in ((Role.ENGINE, (1, 0)), (Role.GATEWAY, (0, 1))):
        one = Backend(role)
        one.start(0)
        one.connected(0, "s1")
        assert tuple(one.found(3).open.values()) == open_


@pytest.mark.parametrize("changed", [{"stack": 0}, {"variant": "x" * 300}, {"stamp": -700}])
def test_a_turn_that_was_refused_is_not_left_open(changed: dict[str, Any]) -> None:
    one = Backend()
    one.start(0, **changed)
    assert one.found(3).open["turns"] == 0


def test_a_refused_start_may_be_put_right() -> None:
    one = Backend()
    one.start(0, to_call=1.5)
    one.start(1, to_call=150)
    assert one.found(3).open["turns"] == 1
    one.acted(4)
    assert one.rules(400) == [Rule.FLOAT_MONEY]


def test_a_turn_is_not_forgotten_over_a_start_that_was_published_again_much_later() -> None:
    one = Backend()
    event = one.start(0)
    one.publish(700, event)
    named = {"refused_source": ENGINE, "refused_id": event["id"], "code": "stale"}
    one.told(700, "event.refused", **named)
    assert Rule.TURN_NEVER_CLOSED in one.rules(900)


def test_a_stale_start_is_told_with_the_bound_and_what_became_of_it() -> None:
    one = Backend()
    one.start(0, stamp=-660)
    one.acted(5)
    (finding,) = one.findings(400)
    (example,) = finding.examples
    assert "arrived 660.0 s after its time; 1 start was refused as stale" in example
    assert "more than 10 minutes old on arrival" in example


def test_a_clock_that_is_behind_is_told_by_how_much() -> None:
    one = Backend()
    one.connected(0, "s1", stamp=-90)
    one.disconnected(50, "s1", stamp=-60)
    one.connected(60, "s2", stamp=-30)
    (finding,) = one.findings(400)
    assert "all arrived 90.0 s or more after their time" in finding.examples[0]


@pytest.mark.parametrize("more", [[], [120]], ids=["and then silence", "and then on time"])
def test_a_backlog_that_comes_at_once_is_no_wrong_clock(more: list[float]) -> None:
    one = Backend()
    for number in range(5):
        at = 100 + number / 100
        one.start(at, f"u{number}", stamp=10 * number)
        one.acted(at, f"u{number}", stamp=10 * number + 5)
    for at in more:
        one.start(at, "u9")
        one.acted(at + 1, "u9")
    assert one.rules(400) == []


def test_a_clock_that_is_off_by_a_time_zone_is_told_as_that() -> None:
    for off, zone in ((3600, "(1:00 h is a time zone"), (-19_800, "(5:30 h is a time zone")):
        one = Backend()
        clock_of_both(off)(one)
        assert all(zone in finding.examples[0] for finding in one.findings(400))


def test_a_single_event_that_an_outage_has_kept_tells_nothing_of_a_clock() -> None:
    one = Backend()
    one.connected(8, "s1", stamp=0)
    one.connected(8.01, "s2", 2, stamp=0.1)
    assert one.rules(9) == []


def test_late_events_out_of_their_order_are_no_backlog() -> None:
    one = Backend()
    for number in range(4):
        one.start(100 + number / 100, f"u{number}", number + 1, stamp=10 * (4 - number))
        one.acted(101 + number, f"u{number}", number + 1)
    assert Rule.SKEWED_CLOCK in one.rules(400)


def test_a_moved_message_counts_once() -> None:
    one = Backend()
    event = one.start(0)
    one.publish(0, event, is_moved=True)
    one.publish(1, event)
    assert one.found(3).heard == 2  # the one published again is another


def test_two_tabs_without_a_loss_are_a_hint() -> None:
    one = Backend()
    one.connected(0, "s1")
    one.connected(1, "s2")
    found = one.found(60)
    (hint,) = found.hints
    assert found.findings == []
    assert "2 sessions of p1 are open at once (s1, s2)" in hint
    assert f"hint: t1/1: {hint[6:40]}" in "\n".join(said(one, 60))
    one.disconnected(70, "s1")
    assert one.found(90).hints == []


@pytest.mark.parametrize("name", ["hand.ended", "table.closed"])
def test_the_end_of_a_hand_or_table_may_end_a_turn(name: str) -> None:
    one = Backend()
    one.start(0)
    one.say(5, "turn.cancelled", 1, turn_id="u1")
    for number in range(2):
        one.start(10 + 10 * number, f"v{number}", hand_id=f"h{number}")
        one.say(15 + 10 * number, name, hand_id=f"h{number}")
    assert (one.rules(400), one.found(400).hints) == ([], [])


def test_of_one_turn_alone_it_is_a_hint_and_of_more_it_is_told_how_many() -> None:
    one = Backend()
    one.start(0)
    one.say(5, "table.closed")
    assert one.rules(400) == []
    (hint,) = one.found(400).hints
    assert "table.closed has ended it, which it may" in hint
    one.start(10, "u2")
    one.say(15, "table.closed")
    (finding,) = one.findings(400)
    assert "the same of 2 turns, and no turn.acted" in finding.examples[0]
    assert one.found(400).hints == []


def test_an_old_socket_of_before_we_listened_is_nobodys_fault() -> None:
    one = Backend()
    one.start(0, seat=2)
    one.acted(3, seat=2)
    one.connected(5, "new")
    one.disconnected(6, "old", stamp=4)
    one.disconnected(9, "old-tab")
    one.disconnected(20, "new")
    assert one.rules(400) == []


def test_who_comes_alone_may_have_come_back_while_we_began_to_listen() -> None:
    one = Backend()
    one.connected(0, "new")
    one.disconnected(6, "old-tab")
    one.start(7)
    one.acted(9)
    assert one.rules(400) == []


def test_of_who_takes_anothers_seat_all_is_heard() -> None:
    one = Backend()
    one.start(0, seat=2)
    one.acted(3, seat=2)
    one.connected(4, "s1")
    one.say(5, "seat.vacated", 1, player_id="p1")
    one.connected(6, "s2", player_id="p9")
    one.disconnected(20, "other", player_id="p9")
    assert one.rules(400) == [Rule.UNKNOWN_SESSION]


def test_a_loss_that_overtakes_its_connection_is_no_unknown_one() -> None:
    one = Backend()
    one.connected(0, "s0")
    one.disconnected(5, "s1", stamp=5)
    one.connected(5.1, "s1", stamp=4)
    one.disconnected(9, "s0")
    assert one.rules(400) == []


def test_a_gateway_that_has_begun_anew_knows_no_old_sockets() -> None:
    one = Backend()
    one.start(0, seat=2)
    one.acted(3, seat=2)
    one.say(4, "gateway.reset", source=GATEWAY, without=("subject",), key="all", gateway=GATEWAY)
    one.connected(5, "new")
    one.disconnected(9, "other")
    one.disconnected(20, "new")
    assert one.rules(400) == [Rule.UNKNOWN_SESSION]


def test_a_refusal_names_what_was_refused_and_what_to_do_about_its_code() -> None:
    one = Backend()
    event = one.say(1, "card.chosen", 1, hand_id="h1", card="7h")
    named = {"refused_source": ENGINE, "refused_id": event["id"], "code": "unknown-card"}
    one.told(1, "event.refused", seat=1, **named, detail="not among the cards")
    (finding,) = one.findings(3)
    told = f"card.chosen {event['id']} at t1/1 with card 7h: unknown-card, not among the cards"
    assert finding.examples == [told]
    assert finding.todo.startswith("unknown-card: send a card that stands in cards")
    assert finding.as_json()["do"] == finding.todo


def test_ids_stay_whole() -> None:
    one = Backend()
    one.start(0, "-".join(["part"] * 30), to_call=1)
    one.start(1, "-".join(["part"] * 30), seat=2)
    assert any("-".join(["part"] * 30) in line for line in said(one, 400))


def test_of_many_sources_some_are_told_and_the_others_counted() -> None:
    one = Backend()
    for number in range(SOURCES + 7):
        for _ in range(2):
            one.say(1, "hand.ended", source=f"/e/{number:02}", key="7.x", hand_id="h1")
    found = one.findings(3)
    assert len(found) == SOURCES + 1
    assert (found[-1].source, found[-1].count) == (OTHERS, 14)
    lines = said(one, 3)
    assert lines.count(f"  - and {14 - EXAMPLES} more") == 1
    assert sum("The routing key names" in line for line in lines) == 1


def test_with_nothing_heard_nothing_is_said_to_be_right() -> None:
    one = Backend()
    assert "nothing against the contract" not in said(one, 3)
    right(one)
    assert said(one, 400)[-1] == "nothing against the contract"


def reconnects(one: Backend, apart: float, ended: str = "s4") -> None:
    """s1 is lost and ended; s2, s3 and s4 come at reconnects, and one of them alone is ended."""
    one.connected(0, "s1")
    one.disconnected(5, "s1")
    for number in (2, 3, 4):
        one.connected(apart * number, f"s{number}")
    one.disconnected(apart * 5, ended)


@pytest.mark.parametrize(
    ("apart", "ended"),
    [(15, "s3"), (15, "s2"), (15, "s4"), (5, "s4")],
    ids=["late", "last", "newest", "short"],
)
def test_two_that_are_left_are_a_hint_since_he_may_have_two_devices(
    apart: float, ended: str
) -> None:
    one = Backend()
    reconnects(one, apart, ended)
    found = one.found(400)
    assert found.findings == []
    (hint,) = found.hints
    assert "2 sessions of p1 are open at once" in hint
    assert "if they are not, the end of one is missing" in hint


def test_who_ends_one_after_the_other_beside_two_has_tabs() -> None:
    one = Backend()
    reconnects(one, 15)
    one.connected(80, "s5")
    one.disconnected(120, "s5")
    found = one.found(400)
    assert (found.findings, len(found.hints)) == ([], 1)


def test_the_tabs_of_many_players_are_one_hint() -> None:
    one = Backend()
    one.connected(0, "other", 9)
    one.disconnected(1, "other", 9)
    for seat in (1, 2, 3):
        one.connected(2, f"a{seat}", seat)
        one.connected(3, f"b{seat}", seat)
    (hint,) = one.found(400).hints
    assert "2 sessions of p1 are open at once (a1, b1), and so in 2 other seats" in hint
    assert one.found(12).hints == []


def test_after_sole_the_loss_of_a_session_never_connected_is_told() -> None:
    one = Backend()
    one.start(0, seat=2)
    one.acted(3, seat=2)
    one.connected(5, "new", sole=True)
    one.disconnected(16, "other")
    (finding,) = one.findings(400)
    assert (finding.rule, finding.count) == (Rule.UNKNOWN_SESSION, 1)


def test_the_socket_that_sole_has_ended_may_be_told_lost_once() -> None:
    one = Backend()
    one.start(0, seat=2)
    one.acted(3, seat=2)
    one.connected(5, "new", sole=True)
    one.disconnected(5.5, "of before we listened", reason="kicked")
    one.disconnected(20, "new")
    assert one.rules(400) == []


def test_after_a_second_sole_it_is_told_at_once() -> None:
    one = Backend()
    one.start(0, seat=2)
    one.acted(3, seat=2)
    one.connected(5, "new", sole=True)
    one.disconnected(5.5, "of before we listened, or not")
    one.connected(7, "newer", sole=True)
    one.disconnected(7.5, "other")
    (finding,) = one.findings(400)
    assert (finding.rule, finding.count) == (Rule.UNKNOWN_SESSION, 1)
    assert "session other of p1 was never connected" in finding.examples[0]


def test_a_late_word_of_what_was_before_sole_is_none_after_it() -> None:
    one = Backend()
    one.start(0, seat=2)
    one.acted(3, seat=2)
    one.connected(5, "new")
    one.connected(30, "newer", sole=True)
    one.disconnected(60, "before us", stamp=29)
    one.disconnected(70, "and before that", stamp=28)
    assert one.rules(400) == []
