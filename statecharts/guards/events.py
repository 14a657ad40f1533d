"""Conditions that classify an incoming event as new, duplicate, outdated or invalid."""

from __future__ import annotations

from statecharts.base import money
from statecharts.base.digests import digest64
from statecharts.base.states import Trigger
from statecharts.chart import DISCARDING, OPEN_STATES
from statecharts.messages.errors import STALE_AFTER
from statecharts.messages.payloads import DiscardTurn
from statecharts.model import accounts
from statecharts.model.seat import Turn, is_marked_away, is_newer_status, with_status
from statecharts.model.step import Step


def start(step: Step) -> str:  # noqa: PLR0911 - one return for each answer, in the order asked
    """Classify a `turn.started` event."""
    data = step.data
    if step.timestamp < step.at - STALE_AFTER:
        return "stale"
    if data.kind == "betting" and data.stack is not None and money.is_zero(data.stack):
        return "no_chips"
    if isinstance(data, DiscardTurn) and data.chosen not in (None, *data.cards):
        return "unknown_card"
    if _classify_turn(step, data.turn_id) != "unknown":
        return "repeated"
    if digest64(data.hand_id) in step.context.table.ended_hands:
        return "hand_over"
    if _is_overtaken(step):
        return "overtaken"
    if _has_departed(step):
        return "departed"
    if step.policy.uncovered_reason(data.format, data.kind, data.variant):
        return "uncovered"
    return "discard" if data.kind == "discard" else "turn"


def _is_overtaken(step: Step) -> bool:
    """Return whether the same source has already started a later turn in this seat.

    An equal timestamp also counts if another source has started a turn since. The event is then
    a duplicate whose turn id may no longer be stored.
    """
    starts = step.seat.latest_starts
    latest = dict(starts).get(step.source)
    if latest is None or step.timestamp > latest:
        return False
    return step.timestamp < latest or starts[-1][0] != step.source


def _has_departed(step: Step) -> bool:
    """Return whether the same source has reported a later departure or table closing."""
    player = digest64(step.data.player_id)
    closed = dict(step.context.table.closings).get(step.source, step.timestamp)
    return closed > step.timestamp or any(
        item.player == player and item.source == step.source and item.timestamp > step.timestamp
        for item in step.seat.departures
    )


def turn(step: Step) -> str:
    """Return which turn the event refers to."""
    return _classify_turn(step, step.data.turn_id)


def _classify_turn(step: Step, turn_id: str) -> str:
    """Classify a turn id as the current turn, a closed turn or an unknown one."""
    seat = step.seat
    if seat.turn and seat.turn.turn_id == turn_id:
        return "this"
    return "closed" if digest64(turn_id) in seat.closed_turns else "unknown"


def extension(step: Step) -> str:
    """Return which turn a `turn.extended` event refers to, unless it is a duplicate."""
    received = step.extension()
    if received in step.seat.extensions:
        return "known"
    return _classify_turn(step, step.data.turn_id)


def hand(step: Step) -> str:
    """Return whether the hand that ended is that of the current turn."""
    current = step.seat.turn
    return "this" if current and current.hand_id == step.data.hand_id else "another"


def departure(step: Step) -> str:
    """Return how a `seat.vacated` or `table.closed` event relates to the current turn."""
    seat, current = step.seat, step.seat.turn
    player_id = getattr(step.data, "player_id", None)
    if player_id is not None and any(
        known.player == digest64(player_id)
        and known.source == step.source
        and known.timestamp >= step.timestamp
        for known in seat.departures
    ):
        return "repeated"
    if current is None or player_id not in (None, current.player_id):
        return "another"
    return (
        "earlier" if current.source == step.source and current.timestamp > step.timestamp else "his"
    )


def status(step: Step) -> str:
    """Return whether an away status is new, and whether it affects the open turn."""
    away = step.event.name is Trigger.PLAYER_AWAY
    update = step.status(digest64(step.data.player_id), away=away)
    seat, current = step.seat, step.seat.turn
    if not is_newer_status(seat.statuses, update):
        return "old"
    if (
        current is None
        or seat.state not in OPEN_STATES
        or digest64(current.player_id) != update.player
    ):
        return "new"
    if current.policy.away_status == "not_offered":
        return "new"
    is_away = is_marked_away(with_status(seat.statuses, update), update.player)
    return "his" if is_away != (current.away_action_at is not None) else "new"


def action(step: Step) -> str:
    """Return whether an action outside an open turn shows that an absent player is back."""
    seat = step.seat
    player = seat.last_player
    if step.data.by != "player" or not player:
        return "nothing"
    is_counted = accounts.find(step.table.accounts, player).decisions > 0
    if not is_counted and not is_marked_away(seat.statuses, player):
        return "nothing"
    back = step.status(player, away=False)
    return "his" if is_newer_status(seat.statuses, back) else "nothing"


def choice(step: Step) -> str:  # noqa: PLR0911 - one return for each answer, in the order asked
    """Classify a `card.chosen` event."""
    data, seat = step.data, step.seat
    if digest64(data.hand_id) in step.context.table.ended_hands:
        return "closed"
    if data.turn_id is not None and digest64(data.turn_id) in seat.closed_turns:
        return "closed"
    received = step.choice(data.card)
    current = seat.turn
    if current is None or current.kind != "discard" or current.hand_id != data.hand_id:
        return "known" if any(map(received.is_same, seat.choices)) else "early"
    if data.turn_id not in (None, current.turn_id):
        return "known" if any(map(received.is_same, seat.choices)) else "early"
    if seat.state is not DISCARDING:
        return "closed"
    if data.card is not None and data.card not in current.cards:
        return "unknown_card"
    return (
        "known"
        if any(map(received.is_same, seat.choices)) or _is_older(step, current)
        else "counts"
    )


def _is_older(step: Step, current: Turn) -> bool:
    """Return whether the same source has sent a later valid choice for the open discard."""
    return any(
        item.source == step.source
        and item.timestamp > step.timestamp
        and item.hand == digest64(current.hand_id)
        and item.turn in (None, digest64(current.turn_id))
        and item.card in (None, *current.cards)
        for item in (*step.seat.choices, *([current.choice] if current.choice else ()))
    )


def presence(step: Step) -> str:
    """Return whether a presence event changed any session."""
    return "new" if step.presence_changed else "old"
