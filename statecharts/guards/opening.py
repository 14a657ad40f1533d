"""What becomes of the start of a turn."""

from __future__ import annotations

from statecharts.base import money
from statecharts.base.digests import short
from statecharts.guards.subjects import turn_named
from statecharts.messages.errors import STALE_AFTER
from statecharts.messages.payloads import DiscardTurn
from statecharts.model.step import Step


def start(step: Step) -> str:  # noqa: PLR0911 - one return for each answer, in the order asked
    """What becomes of a `turn.started`."""
    data = step.data
    if step.stamp < step.at - STALE_AFTER:
        return "stale"
    if data.kind == "betting" and data.stack is not None and money.is_zero(data.stack):
        return "no_chips"
    if isinstance(data, DiscardTurn) and data.chosen not in (None, *data.cards):
        return "unknown_card"
    if turn_named(step, data.turn_id) != "unknown":
        return "repeated"
    if short(data.hand_id) in step.around.table.ended_hands:
        return "hand_over"
    if _is_overtaken(step):
        return "overtaken"
    if _has_departed(step):
        return "departed"
    if step.policy.uncovered(data.format, data.kind, data.variant):
        return "uncovered"
    return "discard" if data.kind == "discard" else "turn"


def _is_overtaken(step: Step) -> bool:
    """Say whether its source has started a later turn in this seat.

    Or one at the same time, if others have had turns here since: then it is that one again, which
    may be forgotten by now.
    """
    starts = step.seat.latest_starts
    latest = dict(starts).get(step.source)
    if latest is None or step.stamp > latest:
        return False
    return step.stamp < latest or starts[-1][0] != step.source


def _has_departed(step: Step) -> bool:
    """Whether the start's source has said later that the player left or the table closed."""
    his = short(step.data.player_id)
    closed = dict(step.around.table.closings).get(step.source, step.stamp)
    return closed > step.stamp or any(
        one.player == his and one.source == step.source and one.stamp > step.stamp
        for one in step.seat.departures
    )
