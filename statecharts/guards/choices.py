"""Which card is chosen for a discard, and what becomes of a choice."""

from __future__ import annotations

from statecharts.base.digests import short
from statecharts.chart import DISCARDING
from statecharts.model.seat import Turn
from statecharts.model.step import Step


def card(step: Step) -> str:
    """Whether a card is chosen for the open discard."""
    choice = step.turn.choice
    return "chosen" if choice and choice.card is not None else "none"


def choice(step: Step) -> str:  # noqa: PLR0911 - one return for each answer, in the order asked
    """What becomes of a `card.chosen`."""
    data, seat = step.data, step.seat
    if short(data.hand_id) in step.around.table.ended_hands:
        return "closed"
    if data.turn_id is not None and short(data.turn_id) in seat.closed_turns:
        return "closed"
    made = step.choice(data.card)
    here = seat.turn
    if here is None or here.kind != "discard" or here.hand_id != data.hand_id:
        return "known" if any(map(made.is_same, seat.choices)) else "early"
    if data.turn_id not in (None, here.turn_id):
        return "known" if any(map(made.is_same, seat.choices)) else "early"
    if seat.state is not DISCARDING:
        return "closed"
    if data.card is not None and data.card not in here.cards:
        return "unknown_card"
    return "known" if any(map(made.is_same, seat.choices)) or _is_older(step, here) else "counts"


def _is_older(step: Step, here: Turn) -> bool:
    """Whether the choice's source has made a later one that could count for the open discard."""
    return any(
        one.source == step.source
        and one.stamp > step.stamp
        and one.hand == short(here.hand_id)
        and one.turn in (None, short(here.turn_id))
        and one.card in (None, *here.cards)
        for one in (*step.seat.choices, *([here.choice] if here.choice else ()))
    )
