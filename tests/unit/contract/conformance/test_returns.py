"""Losses, returns, pots and hands that are right, each beside what is told."""

from __future__ import annotations

from typing import Any

import pytest

from actors.contract.conformance.rules import Rule
from tests.unit.contract.conformance.backend import ENGINE, GATEWAY, Backend
from tests.unit.contract.conformance.broken.returns import resumed
from tests.unit.contract.conformance.test_near import nothing

# -- Pings


def timeouts(one: Backend, *lags: float, ahead: float = 0, reason: str = "ping-timeout") -> None:
    """Have losses told so long after their stamps, by a clock that is ahead."""
    for number, lag in enumerate(lags):
        at = 20 * number
        one.connected(at, f"s{number}", stamp=at + ahead)
        stamp = at + 10 - lag + ahead
        one.disconnected(at + 10, f"s{number}", stamp=stamp, reason=reason)


@pytest.mark.parametrize("ahead", [0, 0.9, -0.9])
def test_a_gateway_that_pings_each_second_notices_soon(ahead: float) -> None:
    one = Backend()
    timeouts(one, *[1.0] * 5, ahead=ahead)
    nothing(one)


def test_a_socket_that_is_closed_was_alive_until_then() -> None:
    one = Backend()
    timeouts(one, *[0.01] * 5, reason="closed")
    nothing(one)


def test_who_has_sent_something_and_no_pong_is_lost_at_once_now_and_then() -> None:
    one = Backend()
    timeouts(one, 0.01, 5, 0.01, 5, 0.01, 5)
    nothing(one)


def test_one_socket_in_several_seats_is_one_loss() -> None:
    one = Backend()
    for seat in (1, 2, 3, 4):
        one.connected(0, "s1", seat, player_id="p1")
    for seat in (1, 2, 3, 4):
        one.disconnected(9, "s1", seat, player_id="p1", reason="ping-timeout")
    nothing(one)


def test_a_clock_that_is_somewhat_off_hides_no_late_stamp() -> None:
    for ahead in (1.5, -0.4):
        one = Backend()
        timeouts(one, *[0.02] * 4, ahead=ahead)
        assert one.rules(400) == [Rule.LOSS_STAMPED_LATE]


# -- Returns


def test_an_action_or_two_may_overtake_the_word_of_the_return() -> None:
    one = Backend()
    resumed(one, turns=2)
    nothing(one)


def test_the_word_of_a_return_may_be_kept_by_an_outage() -> None:
    one = Backend()
    at = resumed(one)
    one.connected(at + 20, "s3", stamp=8)
    nothing(one)


def test_so_may_the_words_of_what_was_done_before_the_loss() -> None:
    one = Backend()
    for seat in (1, 2):
        one.connected(0, f"s{seat}", seat)
    one.disconnected(50, "s1", stamp=48)
    for number in range(4):
        one.start(55, f"u{number}", stamp=10 * number + 5)
        one.acted(55, f"u{number}", stamp=10 * number + 8)
    nothing(one)


def test_who_was_lost_on_one_socket_may_play_on_another_of_another_gateway() -> None:
    one = Backend(judged=GATEWAY)
    one.connected(0, "s0", source="/gateways/eu-2")
    resumed(one)
    nothing(one)


def test_a_tab_may_be_older_than_our_listening() -> None:
    one = Backend()
    one.start(0, "first", 2)
    one.acted(1, "first", 2)
    one.connected(2, "s1")
    one.disconnected(5, "s1")
    for number in range(5):
        one.start(10 + 10 * number, f"u{number}")
        one.acted(13 + 10 * number, f"u{number}", action="call")
    nothing(one)


@pytest.mark.parametrize("by", ["decision", "engine"])
def test_others_may_act_for_who_is_away(by: str) -> None:
    one = Backend()
    for seat in (1, 2):
        one.connected(0, f"s{seat}", seat)
    one.disconnected(5, "s1", stamp=4)
    for number in range(4):
        at = 10 + 50 * number
        one.start(at, f"u{number}")
        if by == "decision":
            one.decided(at + 38, f"u{number}")
        one.acted(at + 38.1, f"u{number}", action="fold", by=by)
    nothing(one)


# -- Pots


def pots(one: Backend, *turns: tuple[int, Any, list[Any], float]) -> None:
    """Start turns: the seat, what he has put in, the pots, and the stamp."""
    for number, (seat, put, pot, stamp) in enumerate(turns):
        unit: Any = "1.00" if isinstance(pot[0], str) else 100
        money = {"contributed": put, "pots": pot, "to_call": unit, "big_blind": unit}
        one.start(number + 1, f"u{number}", seat, stamp=stamp, **money)
        one.acted(number + 1.5, f"u{number}", seat)


def test_pots_without_the_bets_in_front_of_the_players_are_told() -> None:
    one = Backend()
    pots(one, (1, 100, [300], 1), (2, 300, [300], 2), (3, "0", ["1"], 3), (3, 0, [350], 4))
    (finding,) = one.findings(400)
    assert finding.rule is Rule.IMPOSSIBLE_MONEY
    assert finding.examples == [
        "turn.started e3 at t1/2: pots are 300, and p1, p2 had put in 100 + 300 by then",
        "turn.started e7 at t1/3: pots are 350, and p1, p2, p3 had put in 100 + 300 + 0 by then",
    ]


def test_pots_may_be_all_that_was_put_in_by_then_in_either_unit() -> None:
    one = Backend()
    pots(one, (1, 100, [300], 1), (2, 200, [200, 100], 2), (3, "3.00", ["4.5"], 3))
    nothing(one)


def test_what_is_told_out_of_its_order_is_reckoned_by_its_stamps() -> None:
    one = Backend()
    pots(one, (1, 400, [700], 3), (2, 200, [300], 2), (3, 100, [300], 3))
    nothing(one)


# -- Habits


def test_a_turn_that_is_told_anew_with_other_data_is_a_hint() -> None:
    one = Backend()
    one.start(0)
    one.start(1, turn_seconds=19)
    one.start(2, turn_seconds=18)
    one.acted(3)
    assert one.rules(400) == []
    (hint,) = one.found(400).hints
    assert hint.startswith(f"{ENGINE} has told turns anew with other data (2 times), such as")
    assert "turn_seconds is 19" in hint


def test_told_anew_with_the_same_and_what_we_do_not_know_it_is_none() -> None:
    one = Backend()
    one.start(0, x_sent=1)
    one.start(1, x_sent=2, kind="betting", time_bank_seconds=0)
    one.acted(3)
    nothing(one)


def hands(one: Backend, many: int, *, ended: int | None = None) -> None:
    """Play hands of one turn each, of which one is ended."""
    for number in range(many):
        one.start(10 * number, f"u{number}", hand_id=f"h{number}")
        one.acted(10 * number + 3, f"u{number}", hand_id=f"h{number}")
        if number == ended:
            one.say(10 * number + 4, "hand.ended", hand_id=f"h{number}", source="/dealers/1")


def test_who_never_ends_a_hand_is_asked_to() -> None:
    one = Backend()
    hands(one, 5)
    assert one.rules(400) == []
    (hint,) = one.found(400).hints
    assert hint.startswith(f"{ENGINE} has played 3 hands or more at t1, and a hand.ended")


def test_two_hands_without_an_end_may_be_chance_and_another_may_end_them() -> None:
    one, other = Backend(), Backend()
    hands(one, 2)
    hands(other, 5, ended=1)
    nothing(one)
    nothing(other)


# -- Gateways that are down


@pytest.mark.parametrize("other", [True, False], ids=["by another gateway", "by the same"])
def test_who_comes_back_by_another_gateway_is_no_fault_of_that(other: bool) -> None:
    """The one that has ended says so when it begins anew; one that is up has said it before."""
    one = Backend()
    for seat in (1, 2, 3):
        one.connected(0, f"s{seat}", seat)
        one.start(10 * seat, f"u{seat}", seat)
        who: dict[str, Any] = {"seat": seat, "turn_id": f"u{seat}", "player_id": f"p{seat}"}
        one.told(10 * seat + 5, "decision.made", **who, action="fold", connected=True)
        one.acted(10 * seat + 5.1, f"u{seat}", seat, action="fold", by="decision")
    for seat in (1, 2, 3):
        source = "/gateways/eu-2" if other else GATEWAY
        one.connected(50 * seat, f"t{seat}", seat, source=source, sole=True)
    assert one.rules(400) == ([] if other else [Rule.SESSION_WITHOUT_END])
