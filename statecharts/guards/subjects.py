"""Which turn, hand or player an event is about."""

from __future__ import annotations

from statecharts.base.digests import short
from statecharts.model.step import Step


def turn(step: Step) -> str:
    """Which turn a `turn.acted` is about."""
    return turn_named(step, step.data.turn_id)


def turn_named(step: Step, turn_id: str) -> str:
    """Which turn an id names: the one that stands here, a closed one, or one not heard of."""
    seat = step.seat
    if seat.turn and seat.turn.turn_id == turn_id:
        return "this"
    return "closed" if short(turn_id) in seat.closed_turns else "unknown"


def extension(step: Step) -> str:
    """Which turn a `turn.extended` is about, or whether it is known."""
    made = step.extension()
    if made in step.seat.extensions:
        return "known"
    return turn_named(step, step.data.turn_id)


def hand(step: Step) -> str:
    """Which hand has ended."""
    here = step.seat.turn
    return "this" if here and here.hand_id == step.data.hand_id else "another"


def departure(step: Step) -> str:
    """Whom a `seat.vacated` or `table.closed` is about, and whether it is older than the turn."""
    seat, here = step.seat, step.seat.turn
    player_id = getattr(step.data, "player_id", None)
    if player_id is not None and any(
        known.player == short(player_id)
        and known.source == step.source
        and known.stamp >= step.stamp
        for known in seat.departures
    ):
        return "repeated"
    if here is None or player_id not in (None, here.player_id):
        return "another"
    return "earlier" if here.source == step.source and here.stamp > step.stamp else "his"
