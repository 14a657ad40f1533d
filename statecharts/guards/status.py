"""What a player says, or shows by an action, of whether he is away."""

from __future__ import annotations

from statecharts.base.digests import short
from statecharts.chart import OPEN
from statecharts.model import accounts, statuses
from statecharts.model.step import Step
from statecharts.model.transitions import Trigger


def status(step: Step) -> str:
    """What a player's word on whether he is away tells, and if the open turn hangs on it."""
    away = step.event.name is Trigger.PLAYER_AWAY
    said = step.status(short(step.data.player_id), away=away)
    seat, here = step.seat, step.seat.turn
    if not statuses.is_news(seat.statuses, said):
        return "old"
    if here is None or seat.state not in OPEN or short(here.player_id) != said.player:
        return "new"
    if here.policy.away_status == "not_offered":
        return "new"
    is_away = statuses.is_away(statuses.noted(seat.statuses, said), said.player)
    return "his" if is_away != (here.answer_at is not None) else "new"


def action(step: Step) -> str:
    """Whether an action in no open turn is one of the player's own, and news of him."""
    seat = step.seat
    player = seat.whose
    if step.data.by != "player" or not player:
        return "nothing"
    is_counted = accounts.of(step.table.accounts, player).decisions > 0
    if not is_counted and not statuses.is_away(seat.statuses, player):
        return "nothing"
    back = step.status(player, away=False)
    return "his" if statuses.is_news(seat.statuses, back) else "nothing"


def away_answer(step: Step) -> str:
    """What is answered for one who has said that he is away."""
    here = step.turn
    if here.kind != "betting":
        return here.kind
    return "check" if not here.bet and here.policy.away_status == "check_else_fold" else "fold"
