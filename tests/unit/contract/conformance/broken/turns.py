"""Turns and decisions that do not go together."""

from __future__ import annotations

from typing import Any

from actors.contract.conformance.rules import Rule
from statecharts.base.time import SECOND, to_rfc3339
from tests.unit.contract.conformance.backend import START, Backend, Play


def turn_id_reused(one: Backend) -> None:
    one.start(0)
    one.acted(3)
    one.start(4, seat=2)
    one.acted(6, seat=2)
    one.start(7)
    one.acted(9)


def start_not_newer(one: Backend) -> None:
    one.start(0)
    one.acted(3)
    one.start(4, "u2")
    one.acted(6, "u2")
    one.start(7, "u3", stamp=2)
    one.acted(9, "u3")


def unknown_turn(one: Backend) -> None:
    one.start(0)
    one.acted(3)
    one.start(4, "u2")
    one.acted(6, "other")
    one.start(7, "u3", 2)
    one.acted(8, "u3", 2)


def acted_first(stamp: float) -> Play:
    """Each act is published before its start; `stamp`: seconds after the start's."""

    def play(one: Backend) -> None:
        for number in range(6):
            at = 10 * number
            one.acted(at + 5, f"u{number}", stamp=at + 5, action="call")
            one.start(at + 5.1, f"u{number}", stamp=at + 5 - stamp)

    return play


def never_closed(one: Backend) -> None:
    for number in range(4):
        one.start(number * 5, f"u{number}", number + 1)


def never_closed_but_decided(one: Backend) -> None:
    """He acts, and the engine does not say so; the decision comes for a turn that is over."""
    one.start(0)
    one.start(5, "u2", 2)
    one.acted(8, "u2", 2)
    one.decided(20)


def only_hands_end(one: Backend) -> None:
    for hand in ("h1", "h2"):
        one.start(0, hand, hand_id=hand)
        one.say(5, "hand.ended", hand_id=hand)


def open_for_ever(one: Backend) -> None:
    one.start(0)
    one.acted(3)
    one.start(4, "u2", 2)


def decided_and_silent(one: Backend) -> None:
    one.start(0)
    one.decided(20)


def plays_but_does_not_say(one: Backend) -> None:
    one.start(0)
    one.decided(20)
    one.acted(20.1, action="fold", by="decision")
    one.start(21, "u2", 2)
    one.decided(41, "u2")
    one.start(42, "u3", 3)
    one.acted(44, "u3", 3)


def silent_until_all_leave(one: Backend) -> None:
    """Of decided turns he says nothing; in the end the players leave, and the table is closed."""
    for number in range(3):
        one.start(30 * number, f"u{number}", number + 1)
        one.decided(30 * number + 20, f"u{number}")
    for seat in (1, 2, 3):
        one.say(90, "seat.vacated", seat, player_id=f"p{seat}")
    one.say(91, "table.closed")


def acted_at_another_seat(one: Backend) -> None:
    one.start(0)
    one.acted(3, seat=2)
    one.decided(20)


def ignored_then_acts(one: Backend) -> None:
    one.start(0)
    one.decided(20)
    one.acted(26, action="call", by="player")


def deaf(one: Backend) -> None:
    """Decisions are not read, and a timer folds the player later."""
    one.start(0)
    one.decided(20)
    one.acted(25, action="fold", by="engine")


def ignored_at_once(one: Backend) -> None:
    """So many acts do not cross as many decisions on the wire; two of two do, now and then."""
    for number in range(6):
        one.start(30 * number, f"u{number}")
        one.decided(30 * number + 20, f"u{number}")
        one.acted(30 * number + 20.01, f"u{number}", action="call")


def ignored_and_went_on(one: Backend) -> None:
    one.start(0)
    one.acted(3)
    one.start(4, "u2", 2)
    one.decided(24, "u2")
    one.start(25, "u3", 3)
    one.acted(27, "u3", 3)


def twice(first: str, second: str) -> Play:
    def play(one: Backend) -> None:
        one.start(0)
        one.decided(20)
        one.acted(20.1 if first == "decision" else 19, action="fold", by=first)
        one.acted(20.2, action="fold", by=second)

    return play


def sends_anew(one: Backend) -> None:
    """What is not confirmed in time is made again, and published."""
    one.start(0)
    one.acted(3, action="call")
    one.acted(5, action="call")


def answer(**data: Any) -> Play:
    def play(one: Backend) -> None:
        one.start(0)
        one.decided(20)
        one.acted(21, **data)

    return play


def invented(one: Backend) -> None:
    one.start(0)
    one.acted(21, action="fold", by="decision")


def hand_again(one: Backend) -> None:
    for number in range(4):
        at, hand = 10 * number, f"h{number % 2}"
        one.start(at, f"u{number}", hand_id=hand)
        one.acted(at + 3, f"u{number}", hand_id=hand)
        one.say(at + 5, "hand.ended", hand_id=hand)


def money_of_the_street(one: Backend) -> None:
    """What he has put in begins at 0 again on the flop."""
    one.start(0, contributed=100, street="preflop")
    one.acted(3, action="call")
    one.start(9, "u2", contributed=0, to_call=0, street="flop")
    one.acted(12, "u2", action="check")


def away(one: Backend, number: int, seat: int = 1) -> float:
    """Have somebody lost on his turn; returns when he has been away for 5 s."""
    at = 100.0 * number
    if number:
        one.say(at - 1, "hand.ended", hand_id=f"h{number - 1}")
    one.connected(at, f"s{number}", seat)
    one.start(at + 1, f"u{number}", seat, hand_id=f"h{number}")
    one.disconnected(at + 5, f"s{number}", seat, stamp=at + 3)
    return at + 8


def own_timer(one: Backend) -> None:
    """His old timer folds who is away when the turn time is over, as if there were no grace."""
    for number in range(3):
        at = away(one, number, number + 1) + 13.01
        until = to_rfc3339(START + round((at + 3) * SECOND))
        one.told(at, "seat.changed", turn_id=f"u{number}", to="buffer", until=until)
        one.acted(at, f"u{number}", number + 1, hand_id=f"h{number}", action="fold", by="engine")


def own_timer_of_the_silent(one: Backend) -> None:
    """It folds who is there and silent, too, while words may still be on their way."""
    for number in range(2):
        at = 50 * number
        one.start(at, f"u{number}", number + 1)
        until = to_rfc3339(START + round((at + 23) * SECOND))
        one.told(at + 20, "seat.changed", turn_id=f"u{number}", to="buffer", until=until)
        one.acted(at + 20.01, f"u{number}", number + 1, action="fold", by="engine")


def folds_at_loss(one: Backend) -> None:
    for number in range(3):
        at = away(one, number)
        one.acted(at, f"u{number}", hand_id=f"h{number}", action="auto-fold", by="engine")


def timer_beside_decisions(one: Backend) -> None:
    """He plays decisions, unless his own timer has been faster by some milliseconds."""
    for number in range(7):
        one.start(30 * number, f"u{number}")
        one.decided(30 * number + 20, f"u{number}")
        by = "engine" if number else "decision"
        one.acted(30 * number + 20.01, f"u{number}", action="fold", by=by)


def vacates_the_lost(one: Backend) -> None:
    at = away(one, 0)
    one.say(at, "seat.vacated", 1, player_id="p1")
    one.connected(at + 4, "s9")
    one.acted(at + 5, "u0", hand_id="h0", action="call", by="player")


def vacates_and_asks_again(one: Backend) -> None:
    one.start(0)
    one.acted(3, action="call")
    one.say(5, "seat.vacated", 1, player_id="p1")
    one.start(9, "u2")
    one.acted(14, "u2", action="call")


TURNS: list[tuple[Rule, Play]] = [
    (Rule.TURN_ID_REUSED, turn_id_reused),
    (Rule.HAND_ID_REUSED, hand_again),
    (Rule.IMPOSSIBLE_MONEY, money_of_the_street),
    (Rule.START_NOT_NEWER, start_not_newer),
    (Rule.UNKNOWN_TURN, unknown_turn),
    (Rule.UNKNOWN_TURN, acted_at_another_seat),
    (Rule.ACTED_BEFORE_STARTED, acted_first(1)),
    (Rule.ACTED_BEFORE_STARTED, acted_first(-0.1)),
    (Rule.TURN_NEVER_CLOSED, never_closed),
    (Rule.TURN_NEVER_CLOSED, never_closed_but_decided),
    (Rule.TURN_NEVER_CLOSED, only_hands_end),
    (Rule.TURN_NEVER_CLOSED, open_for_ever),
    (Rule.TURN_NEVER_CLOSED, decided_and_silent),
    (Rule.TURN_NEVER_CLOSED, plays_but_does_not_say),
    (Rule.TURN_NEVER_CLOSED, silent_until_all_leave),
    (Rule.TURN_NEVER_CLOSED, ignored_and_went_on),
    (Rule.VACATED_BUT_PLAYING, vacates_the_lost),
    (Rule.VACATED_BUT_PLAYING, vacates_and_asks_again),
    (Rule.DECISION_FORESTALLED, own_timer),
    (Rule.DECISION_FORESTALLED, own_timer_of_the_silent),
    (Rule.DECISION_FORESTALLED, folds_at_loss),
    (Rule.DECISION_FORESTALLED, timer_beside_decisions),
    (Rule.REPEATED_ANEW, sends_anew),
    (Rule.TURN_CLOSED_TWICE, twice("player", "decision")),
    (Rule.DECISION_IGNORED, ignored_then_acts),
    (Rule.DECISION_IGNORED, deaf),
    (Rule.DECISION_IGNORED, ignored_at_once),
    (Rule.DECISION_CHANGED, answer(action="check", by="decision")),
    (Rule.DECISION_UNMARKED, answer(action="fold")),
    (Rule.DECISION_UNMARKED, answer(action="fold", by="engine")),
    (Rule.DECISION_IGNORED, answer(action="fold", by="player")),
    (Rule.DECISION_UNMARKED, answer()),
    (Rule.DECISION_TWICE, twice("decision", "decision")),
    (Rule.DECISION_INVENTED, invented),
]
