"""What becomes of the start of a turn."""

from __future__ import annotations

from statecharts.base import money
from statecharts.base.digests import short
from statecharts.base.states import Trigger
from statecharts.chart import DISCARDING, OPEN
from statecharts.messages.errors import STALE_AFTER
from statecharts.messages.payloads import DiscardTurn
from statecharts.model import accounts
from statecharts.model.seat import Turn, is_marked_away, is_newer_status, with_status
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


def status(step: Step) -> str:
    """What a player's word on whether he is away tells, and if the open turn hangs on it."""
    away = step.event.name is Trigger.PLAYER_AWAY
    said = step.status(short(step.data.player_id), away=away)
    seat, here = step.seat, step.seat.turn
    if not is_newer_status(seat.statuses, said):
        return "old"
    if here is None or seat.state not in OPEN or short(here.player_id) != said.player:
        return "new"
    if here.policy.away_status == "not_offered":
        return "new"
    is_away = is_marked_away(with_status(seat.statuses, said), said.player)
    return "his" if is_away != (here.answer_at is not None) else "new"


def action(step: Step) -> str:
    """Whether an action in no open turn is one of the player's own, and news of him."""
    seat = step.seat
    player = seat.whose
    if step.data.by != "player" or not player:
        return "nothing"
    is_counted = accounts.of(step.table.accounts, player).decisions > 0
    if not is_counted and not is_marked_away(seat.statuses, player):
        return "nothing"
    back = step.status(player, away=False)
    return "his" if is_newer_status(seat.statuses, back) else "nothing"


def away_answer(step: Step) -> str:
    """What is answered for one who has said that he is away."""
    here = step.turn
    if here.kind != "betting":
        return here.kind
    return "check" if not here.bet and here.policy.away_status == "check_else_fold" else "fold"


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
