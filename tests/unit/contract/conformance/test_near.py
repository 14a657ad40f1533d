"""What comes near a fault, and is right: each of these is one step from a play in `broken`."""

from __future__ import annotations

from typing import Any

import pytest

from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from tests.unit.contract.conformance.backend import ENGINE, GATEWAY, Backend
from tests.unit.contract.conformance.broken.sessions import resets
from tests.unit.contract.conformance.broken.turns import away


def nothing(one: Backend, at: float = 1000) -> None:
    """Check that nothing at all is told."""
    found = one.found(at)
    assert (found.findings, found.hints) == ([], [])


@pytest.mark.parametrize("end", ["hand.ended", "table.closed", "seat.vacated"])
def test_a_decided_turn_may_end_with_its_hand_or_player(end: str) -> None:
    one = Backend()
    one.start(0)
    one.decided(20)
    one.acted(20.1, action="fold", by="decision")
    one.start(21, "u2", 2)
    one.decided(41, "u2")
    of_seat = end == "seat.vacated"
    one.say(44, end, 2 if of_seat else None, hand_id="h1", player_id="p2")
    one.start(50, "u3", hand_id="h2")
    one.acted(53, "u3", hand_id="h2")
    nothing(one)


def test_whose_decided_turns_always_end_so_is_asked_to_say_what_was_played() -> None:
    one = Backend()
    for hand in ("h1", "h2"):
        at = 100 * int(hand[1])
        one.start(at, f"{hand}-1", hand_id=hand)
        one.acted(at + 3, f"{hand}-1", hand_id=hand)
        one.start(at + 4, f"{hand}-2", 2, hand_id=hand)
        one.decided(at + 24, f"{hand}-2")
        one.say(at + 25, "hand.ended", hand_id=hand)
    assert one.rules(400) == []
    (hint,) = one.found(400).hints
    assert "turn h1-2 of t1/2: fold was decided, and hand.ended has ended the turn" in hint


def test_an_engine_may_act_when_no_decision_has_come() -> None:
    one = Backend()
    for number in range(5):
        at = away(one, number)
        one.acted(at + 30, f"u{number}", hand_id=f"h{number}", action="fold", by="engine")
    nothing(one)


def test_an_engine_acts_where_the_policy_does_not_in_the_whole_hand() -> None:
    one = Backend()
    for number in range(5):
        at = away(one, number)
        if not number:
            one.told(at, "turn.uncovered", turn_id="u0", reason="format")
        one.acted(at, f"u{number}", hand_id=f"h{number}", action="fold", by="engine")
        one.start(at + 1, f"v{number}", hand_id="h0")
        one.acted(at + 2, f"v{number}", hand_id="h0", action="fold", by="engine")
        if not number:
            nothing(one)


def test_an_engine_closes_turns_that_are_over_or_of_who_leaves() -> None:
    one = Backend()
    for number in range(3):
        at = away(one, number)
        one.acted(at, f"u{number}", hand_id=f"h{number}", action="won", by="engine")
    for number in range(3, 6):
        at = away(one, number)
        one.acted(at, f"u{number}", hand_id=f"h{number}", action="fold", by="engine")
        one.say(at + 20, "seat.vacated", 1, player_id="p1")
    nothing(one)


def test_a_player_may_act_before_it_is_told_that_he_is_back() -> None:
    one = Backend()
    for number in range(5):
        at = away(one, number)
        one.acted(at, f"u{number}", hand_id=f"h{number}", action="fold", by="player")
        one.connected(at + 0.3, f"t{number}", stamp=at - 1)
        one.disconnected(at + 9, f"t{number}")
    nothing(one)


def test_who_sits_out_may_be_folded_at_once_which_is_a_hint() -> None:
    one = Backend()
    one.connected(0, "s1")
    one.disconnected(5, "s1")
    for number in range(5):
        at = 10 * number + 10
        one.start(at, f"u{number}", hand_id=f"h{number}")
        one.acted(at + 0.1, f"u{number}", hand_id=f"h{number}", action="fold", by="engine")
        one.say(at + 5, "hand.ended", hand_id=f"h{number}")
    assert one.rules(400) == []
    (hint,) = one.found(400).hints
    assert "turn u0 of t1/1: p1 was away" in hint
    assert "opens none for who sits out" in hint


def test_once_an_engine_may_have_its_reasons() -> None:
    one = Backend()
    at = away(one, 0)
    one.acted(at, "u0", hand_id="h0", action="fold", by="engine")
    assert one.rules(400) == []
    (hint,) = one.found(400).hints
    assert "said fold by engine 13.0 s before his time was over" in hint


def test_a_turn_that_its_hands_end_has_overtaken_is_no_hand_begun_again() -> None:
    one = Backend()
    one.start(0)
    one.acted(3)
    one.say(5, "hand.ended", hand_id="h1")
    one.start(5.1, "u2", 2, stamp=4)
    one.start(9, "u3", hand_id="h2")
    one.acted(12, "u3", hand_id="h2")
    nothing(one)


def test_a_hand_id_may_come_again_when_the_service_has_forgotten_it() -> None:
    one = Backend()
    for number in range(80):
        at, hand = 10 * number, f"h{number % 40}"
        one.start(at, f"u{number}", hand_id=hand, contributed=100 - number)
        one.acted(at + 3, f"u{number}", hand_id=hand)
        one.say(at + 5, "hand.ended", hand_id=hand)
    nothing(one)


def test_what_was_put_in_grows_or_stays_in_either_unit_and_falls_in_another_hand() -> None:
    one = Backend()
    money: list[tuple[str, Any, Any]] = [
        ("h1", "0.50", "4"),
        ("h1", "0.5", "4"),
        ("h1", "10.00", "20"),
        ("h2", 0, "1.50"),
        ("h3", 100, 300),
        ("h3", 100, 450),
    ]
    for number, (hand, contributed, pot) in enumerate(money):
        unit: dict[str, Any] = {"to_call": pot, "stack": pot, "big_blind": pot, "pots": [pot]}
        one.start(10 * number, f"u{number}", hand_id=hand, contributed=contributed, **unit)
        one.acted(10 * number + 3, f"u{number}", hand_id=hand)
    late = one.start(70, "late", hand_id="h3", contributed=0, stamp=45)
    assert late["data"]["contributed"] == 0
    one.acted(71, "late", hand_id="h3")
    assert "impossible-money" not in one.rules(400)


def test_who_has_left_may_have_his_hand_folded_and_come_back_for_another() -> None:
    one = Backend()
    one.start(0)
    one.say(3, "seat.vacated", 1, player_id="p1")
    one.acted(3.1, action="fold")
    one.start(10, "u2", 2)
    one.acted(13, "u2", 2, action="call")
    one.say(14, "seat.vacated", 2, player_id="p2")
    one.start(20, "u3", 2)
    one.acted(20.1, "u3", 2, action="fold", by="engine")
    for seat in (1, 2):
        one.start(20 + 10 * seat, f"v{seat}", seat, hand_id="h2")
        one.acted(26 + 10 * seat, f"v{seat}", seat, hand_id="h2", action="call")
    nothing(one)


def test_a_word_of_a_former_player_ends_no_turn_of_the_present_one() -> None:
    one = Backend()
    one.start(0, player_id="p9")
    one.say(1, "seat.vacated", 1, player_id="p1")
    assert one.found(3).open["turns"] == 1
    one.acted(9, action="call")
    nothing(one)


def test_sockets_of_before_a_reset_may_be_told_lost_and_live_ones_told_again() -> None:
    one = Backend()
    for seat in (1, 2, 3):
        one.connected(seat / 10, f"s{seat}", seat)
        one.connected(seat / 10, f"t{seat}", seat + 3)
    resets(one, 10)
    for seat in (1, 2, 3):
        one.disconnected(20 + seat, f"s{seat}", seat, stamp=9)
        one.connected(10.5, f"t{seat}", seat + 3)
        one.disconnected(20 + seat, f"t{seat}", seat + 3)
    nothing(one)


def test_who_comes_while_his_gateway_still_starts_is_a_hint() -> None:
    one = Backend()
    one.connected(0, "s1")
    resets(one, 1)
    one.disconnected(20, "s1")
    assert one.rules(400) == []
    (hint,) = one.found(400).hints
    assert "was alive 19.0 s after gateway.reset" in hint


def test_a_session_that_was_heard_of_after_a_reset_outlives_it() -> None:
    one = Backend()
    for seat in (1, 2, 3):
        one.connected(1.5, f"s{seat}", seat)
    resets(one, 2, stamp=1)  # which comes late, and was said in time
    for seat in (1, 2, 3):
        one.disconnected(20, f"s{seat}", seat)
    nothing(one)
    assert one.found(10).open["sessions"] == 0


def test_a_gateway_that_was_silent_may_be_reset_by_another() -> None:
    one = Backend()
    one.connected(0, "s1")
    resets(one, 5, gateway="/gateways/eu-2")
    one.disconnected(9, "s1")
    nothing(one)


def test_an_old_socket_may_be_open_in_anothers_seat() -> None:
    """He has left, and nobody has said so; the gateway means the same players otherwise."""
    one = Backend()
    for seat in (1, 2, 3):
        one.connected(0, f"s{seat}", seat)
    for seat, player in ((1, "p8"), (2, "p9"), (3, "p3")):
        one.start(10 * seat, f"u{seat}", seat, player_id=player)
        one.acted(10 * seat + 3, f"u{seat}", seat, action="call")
        one.disconnected(10 * seat + 5, f"s{seat}", seat)
    nothing(one)


def test_discards_begin_at_one_instant_and_an_outage_keeps_some_of_them() -> None:
    one = Backend()
    more: dict[str, Any] = {"turn_seconds": 90, "format": "cash", "kind": "discard"}
    for seat, at in ((1, 0), (2, 0), (3, 30), (4, 30)):
        more.update(hand_id="h1", turn_id=f"u{seat}", player_id=f"p{seat}")
        start = one.say(at, "turn.started", seat, stamp=0, cards=["#1", "#2"], **more)
        one.publish(at + 31, {**start, "id": f"again-{seat}"})
    for seat in (1, 2, 3, 4):
        one.acted(70 + seat, f"u{seat}", seat)
    nothing(one)


def silent_at_second_table(**turns: Any) -> tuple[Backend, Backend]:
    """Have p1 play at two tables, with his session told at the first alone."""
    one, other = Backend(), Backend(table="t2")
    other.checker = one.checker
    one.connected(0, "s1")
    other.connected(0, "s2", 2, envelope={"id": "x2"})
    other.connected(0, "s3", 3, envelope={"id": "x3"})
    for number in range(3):
        named = {"turn_id": f"t2-{number}", "player_id": "p1", "envelope": {"id": f"y{number}"}}
        other.start(10 * number + 1, f"t2-{number}", 1, **{**named, **turns})
        other.acted(10 * number + 3, f"t2-{number}", 1, envelope={"id": f"z{number}"})
    return one, other


def test_who_was_connected_before_we_listened_may_have_a_socket_for_each_table() -> None:
    one, _ = silent_at_second_table()
    assert one.rules(10) == []  # an outage may keep the word of his session
    assert one.rules(60) == [Rule.SEAT_UNTOLD]
    one.acted(40, "of before", 4)
    assert one.rules(60) == []
    (hint,) = one.found(60).hints
    assert hint.startswith("p1 acts at t2/1, and no session of his was told there, but at t1/1")


def test_an_engine_that_takes_all_for_lost_blames_no_gateway() -> None:
    one = Backend()
    one.connected(0, "s1")
    for number in range(3):
        one.start(20 * number + 20, f"u{number}", connected=False)
        one.acted(20 * number + 25, f"u{number}", action="call")
    nothing(one)


def test_a_bot_of_the_house_has_no_session() -> None:
    one, _ = silent_at_second_table(connected=True)
    nothing(one, 60)


def test_who_listens_to_a_table_that_plays_does_not_know_its_sessions() -> None:
    one = Backend()
    one.start(0, seat=3)
    one.acted(2, seat=3)
    one.connected(3, "s1")
    one.connected(3, "s2", 2)
    for number in range(3):
        one.start(10 * number + 10, f"u-{number}", 3)
        one.acted(10 * number + 13, f"u-{number}", 3)
    nothing(one, 60)


def test_what_is_told_again_of_before_we_listened_is_no_news() -> None:
    """Of a turn that is over only the start may come twice, or the end."""
    one = Backend()
    one.connected(0, "s1")
    one.connected(0, "s2", 2)
    one.start(1, "old", stamp=-4)
    one.start(2, "new", 2)
    one.acted(3, "new", 2)
    one.start(4, "newer")
    one.acted(5, "before", stamp=-2)
    one.acted(6, "newer")
    one.acted(7, "answered", 2, stamp=-0.2, action="fold", by="decision")
    one.start(8, "answered", 2, stamp=-9)
    assert one.rules(400) == []


def test_players_who_come_back_to_a_table_that_plays_had_other_sockets_before() -> None:
    one = Backend()
    resets(one, 0)
    for seat in (1, 2, 3):
        one.connected(1, f"s{seat}", seat)
    one.start(2)
    one.acted(5)
    one.disconnected(20, "phone", source="/gateways/mobile")
    nothing(one, 60)


def test_a_session_may_be_told_again_with_the_time_at_which_it_began() -> None:
    one = Backend()
    for at in (0, 100, 200):
        one.connected(at, "s1", stamp=0)
    one.disconnected(210, "s1")
    nothing(one)


def losses(one: Backend, late: int, of: int) -> None:
    """Have a gateway tell so many losses half a minute after the last sign of life."""
    for number in range(of):
        at = 100 * number
        one.connected(at, f"s{number}")
        one.disconnected(at + 40, f"s{number}", stamp=at + (10 if number < late else 38))


def test_losses_that_are_always_noticed_late_are_a_hint() -> None:
    one = Backend(Role.GATEWAY)
    losses(one, 3, 5)
    assert one.rules(1000) == []
    (hint,) = one.found(1000).hints
    assert hint.startswith(f"3 of 5 losses were told by {GATEWAY} long after the last sign of life")
    other = Backend()
    losses(other, 3, 6)
    nothing(other)


def test_an_amount_may_be_all_that_he_has() -> None:
    one = Backend()
    one.start(0, to_call="1.50", stack="1.5", contributed="1", contributed_voluntarily="1.00",
              pots=["4"], big_blind="1")  # fmt: skip
    one.acted(3, action="all_in", source=ENGINE)
    nothing(one)
