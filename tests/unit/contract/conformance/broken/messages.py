"""Messages that are wrong in themselves, or by the clock."""

from __future__ import annotations

import json
from typing import Any

from actors.contract.conformance.rules import Rule
from tests.unit.contract.conformance.backend import BETTING, ENGINE, Backend, Play


def turn(**changed: Any) -> Play:
    def play(one: Backend) -> None:
        one.start(0, **changed)
        one.acted(3)

    return play


def pots_of_the_middle(one: Backend) -> None:
    """The bets of this street are left out until it is over."""
    for seat in (1, 2, 3):
        one.start(10 * seat, f"u{seat}", seat, contributed=150 * seat, pots=[450])
        one.acted(10 * seat + 3, f"u{seat}", seat)


def without_uncalled(one: Backend) -> None:
    """The pots have what was called, and not the raise that he faces."""
    one.start(0, "u1", 1, contributed=50, to_call=50, pots=[150])
    one.acted(3, "u1", 1, action="raise")
    one.start(4, "u2", 2, contributed=100, to_call=200, pots=[200])
    one.acted(7, "u2", 2, action="call")


def message(**changed: Any) -> Play:
    def play(one: Backend) -> None:
        data = {"hand_id": "h1", "turn_id": "u1", "player_id": "p1", **BETTING}
        one.say(0, "turn.started", 1, **{**data, **changed})
        one.acted(3)

    return play


def raw(body: bytes) -> Play:
    return lambda one: one.publish(0, body)


def id_reused(one: Backend) -> None:
    same = {"id": "always"}
    one.start(0, envelope=same)
    one.acted(3, envelope=same)
    one.start(4, "u2", 2, envelope=same)
    one.acted(5, "u2", 2, envelope=same)


def stamped_anew(one: Backend) -> None:
    event = one.start(0)
    one.publish(1, {**event, "time": "2026-03-01T20:15:01Z"})
    one.acted(3)


def clock_of_both(seconds: float) -> Play:
    def play(one: Backend) -> None:
        one.connected(0, "s1", stamp=seconds)
        one.start(1, stamp=1 + seconds)
        one.acted(3, stamp=3 + seconds)
        one.disconnected(9, "s1", stamp=8 + seconds)

    return play


def clock_of_starts(one: Backend) -> None:
    for number in range(3):
        one.start(10 * number, f"u{number}", stamp=10 * number - 300)
        one.acted(10 * number + 5, f"u{number}")


def time_of_the_hand(one: Backend) -> None:
    """All events of a hand bear the time at which it began."""
    for turn in range(3):
        one.start(1 + 5 * turn, f"u{turn}", turn + 1, stamp=0)
        one.acted(4 + 5 * turn, f"u{turn}", turn + 1, stamp=0)


def stale(one: Backend) -> None:
    event = one.start(0, stamp=-900)
    one.told(0, "event.refused", refused_source=ENGINE, refused_id=event["id"], code="stale")
    one.acted(5)


def stale_among_others(one: Backend) -> None:
    """The starts alone bear a time of long ago; what is said of their turns later is no fault."""
    for number in range(4):
        start = one.start(10 * number, f"u{number}", number % 2 + 1, stamp=10 * number - 660)
        if number:
            named = {"refused_source": ENGINE, "refused_id": start["id"]}
            one.told(10 * number, "event.refused", **named, code="stale")
        if number % 2:
            one.acted(10 * number + 5, f"u{number}", number % 2 + 1)


def never_opened(**changed: Any) -> Play:
    """A start is refused, and nothing closes its turn; the game goes on at this seat."""

    def play(one: Backend) -> None:
        one.start(0, **changed)
        one.start(5, "u2")
        one.acted(8, "u2")

    return play


def unknown_policy(one: Backend) -> None:
    start = one.start(0, policy="nosuch")
    named = {"refused_source": ENGINE, "refused_id": start["id"], "code": "invalid"}
    one.told(0, "event.refused", **named, detail="data.policy: there is no policy 'nosuch'")
    one.start(5, "u2")
    one.acted(8, "u2")


def no_slash(one: Backend) -> None:
    data: dict[str, Any] = {"hand_id": "h1", "turn_id": "u1", "player_id": "p1", **BETTING}
    one.say(0, "turn.started", 1, envelope={"subject": "t1:1"}, **data)
    one.acted(3, envelope={"subject": "t1:1"})
    one.connected(4, "s1", source=ENGINE, envelope={"subject": "t1:1"})
    one.disconnected(5, "s1", source=ENGINE, envelope={"subject": "t1:1"})


def binary(prefix: str) -> Play:
    """Attributes as headers, the data alone as the body."""

    def play(one: Backend) -> None:
        other = Backend()
        data: dict[str, Any] = {"hand_id": "h1", "turn_id": "u1", "player_id": "p1", **BETTING}
        said = [
            (0, other.say(0, "turn.started", 1, **data)),
            (9, other.say(9, "turn.acted", 1, hand_id="h1", turn_id="u1")),
            (10, other.connected(10, "s1", source=ENGINE)),
            (20, other.disconnected(20, "s1", source=ENGINE)),
        ]
        for at, event in said:
            body = json.dumps(event.pop("data")).encode()
            event["id"] += "-binary"
            one.publish(at, body, headers={f"{prefix}{name}": event[name] for name in event})

    return play


def refused(one: Backend) -> None:
    one.start(0)
    event = one.say(1, "card.chosen", 1, hand_id="h1", card="As")
    data = {"refused_source": ENGINE, "refused_id": event["id"], "code": "unknown-card"}
    one.told(1, "event.refused", **data, detail="not among the cards")
    one.acted(3)


MESSAGES: list[tuple[Rule, Play]] = [
    (Rule.MALFORMED, raw(b"not json")),
    (Rule.MALFORMED, raw(b'"text"')),
    (Rule.MALFORMED, raw(b"[]")),
    (Rule.MALFORMED, message(without=("source",))),
    (Rule.MALFORMED, message(envelope={"specversion": "0.3"})),
    (Rule.BINARY_MODE, binary("cloudEvents:")),
    (Rule.BINARY_MODE, binary("cloudEvents_")),
    (Rule.BINARY_MODE, binary("ce-")),
    (Rule.TOO_LARGE, message(variant="x" * 300)),
    (Rule.TOO_LARGE, never_opened(variant="x" * 300)),
    (Rule.TOO_LARGE, raw(b"[" + b"1," * 300 + b"1]")),
    (Rule.MISSING_ID, message(without=("id",))),
    (Rule.MISSING_ID, message(envelope={"id": 7})),
    (Rule.ID_REUSED, id_reused),
    (Rule.ID_REUSED, stamped_anew),
    (Rule.UNKNOWN_TYPE, message(envelope={"type": "seatwarden.turn.begun.v1"})),
    (Rule.BAD_SUBJECT, message(envelope={"subject": "t1/11"})),
    (Rule.BAD_SUBJECT, no_slash),
    (Rule.NAIVE_TIME, message(envelope={"time": "2026-03-01T20:15:00"})),
    (Rule.NAIVE_TIME, message(envelope={"time": "2026-03-01 20:15:00.250"})),
    (Rule.BAD_TIME, message(envelope={"time": 1772396100})),
    (Rule.BAD_TIME, message(without=("time",))),
    (Rule.SKEWED_CLOCK, clock_of_starts),
    (Rule.SKEWED_CLOCK, time_of_the_hand),
    (Rule.SKEWED_CLOCK, stale),
    (Rule.SKEWED_CLOCK, stale_among_others),
    (Rule.SKEWED_CLOCK, never_opened(stamp=-700)),
    (Rule.FLOAT_MONEY, turn(to_call=1.5)),
    (Rule.FLOAT_MONEY, turn(pots=[4.5, 1.0], contributed=0.5, to_call=1.0, big_blind=1.0)),
    (Rule.BAD_MONEY, turn(contributed=500)),
    (Rule.BAD_MONEY, turn(pots=["4.50"])),
    (Rule.BAD_MONEY, turn(to_call=-1)),
    (Rule.IMPOSSIBLE_MONEY, turn(to_call=300, stack=200)),
    (Rule.IMPOSSIBLE_MONEY, pots_of_the_middle),
    (Rule.IMPOSSIBLE_MONEY, without_uncalled),
    (Rule.IMPOSSIBLE_MONEY, turn(contributed=0, to_call=300, pots=[150])),
    (Rule.IMPOSSIBLE_MONEY, turn(contributed=50, contributed_voluntarily=100)),
    (Rule.INVALID_DATA, turn(turn_seconds=0)),
    (Rule.INVALID_DATA, turn(turn_id=None)),
    (Rule.WRONG_SLOT, message(key="7.t1")),
    (Rule.WRONG_SLOT, message(key="turn.started")),
    (Rule.NOT_PERSISTENT, message(persistent=False)),
    (Rule.NO_DECISION_TO_MAKE, turn(stack=0)),
    (Rule.NO_DECISION_TO_MAKE, never_opened(stack=0)),
    (Rule.REFUSED, refused),
    (Rule.REFUSED, unknown_policy),
]
