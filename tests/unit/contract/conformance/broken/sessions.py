"""Connections that are not told as they were."""

from __future__ import annotations

from typing import Any

from actors.contract.conformance.rules import Rule
from tests.unit.contract.conformance.backend import GATEWAY, Backend, Play


def unknown_session(one: Backend) -> None:
    one.connected(0, "s1")
    one.connected(0, "s2", 2)
    one.disconnected(30, "of-another-name")


def unknown_each_time(one: Backend) -> None:
    """The table has played before he was heard of; but nobody has so many old sockets."""
    one.start(0, seat=2)
    one.acted(3, seat=2)
    for number in range(4):
        one.connected(10 * number + 5, f"s{number}")
        one.disconnected(10 * number + 10, f"d-s{number}")


def no_end(one: Backend) -> None:
    one.connected(0, "s1")
    one.connected(30, "s2")
    one.connected(60, "s3")


def came_back_beside(one: Backend) -> None:
    """He is lost, which nobody says; his turn is decided, and he connects anew."""
    one.connected(0, "s1")
    one.start(5)
    one.told(
        25, "decision.made", seat=1, turn_id="u1", player_id="p1", action="fold", connected=True
    )
    one.acted(25.1, action="fold", by="decision")
    one.connected(40, "s2")


def too_many(one: Backend) -> None:
    one.connected(0, "other", 2)
    one.disconnected(3, "other", 2)
    for number in range(5):
        one.connected(number + 5, f"s{number}")


def two_players(one: Backend) -> None:
    one.connected(0, "s1")
    one.connected(30, "s2", player_id="p2")


def contradicted(one: Backend) -> None:
    one.connected(0, "s1")
    one.start(30, connected=False)
    one.decided(50)
    one.acted(50.1, action="fold", by="decision")


def session_again(one: Backend) -> None:
    for at in (0, 10, 20):
        one.connected(at, "s1")
        one.disconnected(at + 5, "s1")


def session_of_another(one: Backend) -> None:
    one.connected(0, "s1")
    one.disconnected(5, "s1")
    one.connected(6, "s1", 2)


def two_sources(one: Backend) -> None:
    one.connected(0, "s1")
    one.disconnected(5, "s1", source="/gateways/eu-2")


def not_later(one: Backend) -> None:
    one.connected(0, "s1")
    one.disconnected(5, "s1", stamp=0)


def one_session_for_ever(one: Backend) -> None:
    """The new socket is there before the loss of the old one is told, under the same name."""
    for at in (0, 20, 40):
        one.connected(at, "login")
        one.connected(at + 5, "login")
        one.disconnected(at + 6, "login", stamp=at + 4)
        one.disconnected(at + 12, "login", stamp=at + 11)


def resets(one: Backend, at: float, **more: Any) -> None:
    """Have the gateway begin anew."""
    data: dict[str, Any] = {"source": GATEWAY, "gateway": GATEWAY, **more}
    one.say(at, "gateway.reset", without=("subject",), key="all", **data)


def late_reset(one: Backend) -> None:
    """His clients are back, and then he says that he has begun anew."""
    for seat in (1, 2, 3):
        one.connected(seat / 10, f"s{seat}", seat)
    resets(one, 1)
    for seat in (1, 2, 3):
        one.disconnected(20 + seat, f"s{seat}", seat)


def reset_of_nobody(one: Backend) -> None:
    one.connected(0, "s1")
    resets(one, 5, gateway=GATEWAY.rpartition("/")[2])
    one.connected(6, "s2", sole=True)
    one.disconnected(9, "s2")


def at_two_tables(one: Backend) -> Backend:
    """Return a second table, of the same backend."""
    other = Backend(table="t2")
    other.checker, other.ids = one.checker, one.ids
    return other


def lost_at_one(**more: Any) -> Play:
    """A socket shows two tables, and its loss is told at one."""

    def play(one: Backend) -> None:
        other = at_two_tables(one)
        one.connected(0, "s1")
        other.connected(0, "s1", 3, player_id="p1")
        one.disconnected(20, "s1", stamp=16, **more)
        if not more:
            one.connected(40, "s2")
            other.connected(40, "s2", 3, player_id="p1")

    return play


def told_at_one(one: Backend) -> None:
    """He plays at two tables, and his socket is told at one."""
    other = at_two_tables(one)
    for seat in (1, 2):
        one.connected(0, f"s{seat}", seat)
    for number in range(3):
        other.start(10 * number + 1, f"u{number}", 3, player_id="p1")
        other.acted(10 * number + 3, f"u{number}", 3, action="call")


def sole_beside_another(one: Backend) -> None:
    """Each new socket is said to be sole, and the old one is a second tab."""
    one.connected(0, "s1")
    one.connected(5, "s2", sole=True)
    one.disconnected(60, "s1", stamp=58)


def sole_and_plays_on(one: Backend) -> None:
    """The new tab is closed, and he plays by the old one."""
    one.connected(0, "other", 2)
    one.connected(0, "s1")
    one.connected(5, "s2", sole=True)
    one.disconnected(9, "s2")
    for number in range(3):
        one.start(10 * number + 10, f"u{number}")
        one.acted(10 * number + 13, f"u{number}", action="call", by="player")


def others(one: Backend, **gateways: Any) -> None:
    """Play a hand of three, whom the gateway means by another name or seat."""
    for seat in (1, 2, 3):
        one.connected(0, f"s{seat}", **{key: value(seat) for key, value in gateways.items()})
    for seat in (1, 2, 3):
        one.start(10 * seat, f"u{seat}", seat)
        one.acted(10 * seat + 3, f"u{seat}", seat, action="call")


def other_names(one: Backend) -> None:
    others(one, seat=int, player_id="login-{}".format)


def seats_from_2(one: Backend) -> None:
    others(one, seat=lambda seat: seat + 1, player_id="p{}".format)


SESSIONS: list[tuple[Rule, Play]] = [
    (Rule.SESSION_WITHOUT_END, no_end),
    (Rule.SESSION_WITHOUT_END, too_many),
    (Rule.SESSION_WITHOUT_END, came_back_beside),
    (Rule.SESSION_WITHOUT_END, two_players),
    (Rule.SESSION_WITHOUT_END, contradicted),
    (Rule.UNKNOWN_SESSION, unknown_session),
    (Rule.UNKNOWN_SESSION, unknown_each_time),
    (Rule.LOSS_UNTOLD, lost_at_one()),
    (Rule.LOSS_UNTOLD, lost_at_one(reason="ping-timeout")),
    (Rule.SEAT_UNTOLD, told_at_one),
    (Rule.SOLE_UNTRUE, sole_beside_another),
    (Rule.SOLE_UNTRUE, sole_and_plays_on),
    (Rule.SESSION_REUSED, session_again),
    (Rule.SESSION_REUSED, session_of_another),
    (Rule.SESSION_REUSED, one_session_for_ever),
    (Rule.SESSION_OF_TWO_SOURCES, two_sources),
    (Rule.DISCONNECT_NOT_LATER, not_later),
    (Rule.RESET_TOO_LATE, late_reset),
    (Rule.UNKNOWN_GATEWAY, reset_of_nobody),
    (Rule.PLAYERS_DIFFER, other_names),
    (Rule.PLAYERS_DIFFER, seats_from_2),
]
