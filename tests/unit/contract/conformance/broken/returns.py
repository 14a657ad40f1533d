"""Losses and returns that are told otherwise than they were."""

from __future__ import annotations

from actors.contract.conformance.rules import Rule
from tests.unit.contract.conformance.backend import Backend, Play


def lost_when_noticed(one: Backend) -> None:
    """Each loss is stamped with when the ping was missed."""
    for number in range(4):
        at = 20 * number
        one.connected(at, f"s{number}")
        one.disconnected(at + 10.02, f"s{number}", stamp=at + 10, reason="ping-timeout")


def resumed(one: Backend, turns: int = 3) -> float:
    """Lose p1, whose next socket is not told, and let him act; returns when he has."""
    for seat in (1, 2):
        one.connected(0, f"s{seat}", seat)
    one.disconnected(5, "s1", stamp=4)
    for number in range(turns):
        one.start(10 + 10 * number, f"u{number}")
        one.acted(13 + 10 * number, f"u{number}", action="call", by="player")
    return 10 * turns + 3


def resumed_without_a_word(one: Backend) -> None:
    resumed(one)


def told_at_last(one: Backend) -> None:
    """The loss of a further socket, and what is connected after it, do not make up for it."""
    at = resumed(one)
    one.connected(at + 20, "s3")
    one.disconnected(at + 30, "s3")


def resumed_while_we_began_to_listen(one: Backend) -> None:
    """One may have had a tab that was open before; not each."""
    for seat in (1, 2, 3):
        one.start(seat, f"first-{seat}", seat)
        one.acted(seat + 0.5, f"first-{seat}", seat)
        one.disconnected(10, f"s{seat}", seat, stamp=9)
    for number in range(9):
        at, seat = 20 + 5 * number, number % 3 + 1
        one.start(at, f"u{number}", seat)
        one.acted(at + 3, f"u{number}", seat)


RETURNS: list[tuple[Rule, Play]] = [
    (Rule.LOSS_STAMPED_LATE, lost_when_noticed),
    (Rule.SESSION_UNTOLD, resumed_without_a_word),
    (Rule.SESSION_UNTOLD, told_at_last),
    (Rule.SESSION_UNTOLD, resumed_while_we_began_to_listen),
]
