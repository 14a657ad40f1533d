"""Conditions on timers, presence and policy that determine the result of a timeout."""

from __future__ import annotations

from collections.abc import Iterable

from statecharts.base.digests import digest64
from statecharts.chart import BUFFER
from statecharts.model.grace import is_used_up, protection_left, qualifies_for_grace
from statecharts.model.presence import (
    PresenceSnapshot,
    SessionStatus,
    is_connected,
    last_disconnected_session,
)
from statecharts.model.seat import Turn
from statecharts.model.step import OutageDetected, Step, TimerFired


def deadline(step: Step) -> str:
    """Return whether the timer that fired is still the current one."""
    assert isinstance(step.event, TimerFired)  # noqa: S101 - asked in cells of that trigger alone
    return "due" if step.turn.next_deadline == step.event.due else "moved"


def clock(step: Step) -> str:
    """Return whether the turn timer is running or paused."""
    return "runs" if step.turn.paused_at is None else "stands"


def interrupted(step: Step) -> str:
    """Return whether the current deadline falls within the outage."""
    assert isinstance(step.event, OutageDetected)  # noqa: S101 - asked in cells of that trigger alone
    start, end = step.event.outage
    running = step.turn.next_deadline
    return "deadline" if running is not None and start <= running < end else "none"


def player(step: Step) -> str:
    """Return whether the acting player is connected now."""
    return "connected" if step.is_connected() else "away"


def turn_end(step: Step) -> str:
    """Return whether the player was connected at the end of the turn, by event time.

    If an outage postponed the end, they must have been connected at both the original and the
    new end. The result is final once the buffer has expired.
    """
    connected = _connected_in(step.turn, step.turn.end_snapshots)
    return "connected" if connected and all(connected) else "away"


def own_end(step: Step) -> str:
    """Return whether the player qualified for grace before an outage postponed the turn end."""
    turn = step.turn
    if qualifies_for_grace(turn) and not all(_connected_in(turn, turn.end_snapshots)):
        return "away"
    return "there"


def silence(step: Step) -> str:
    """Return whether a timeout is decided here or, for a connected player, by the engine."""
    if step.turn.policy.on_connected_timeout != "engine":
        return "decided"
    connected = turn_end(step) == "connected" if step.state is BUFFER else step.is_connected()
    return "left" if connected else "decided"


def kind(step: Step) -> str:
    """Return the kind of turn."""
    return step.turn.kind


def price(step: Step) -> str:
    """Return whether the player faces a bet."""
    return "bet" if step.turn.bet else "free"


def check(step: Step) -> str:
    """Return whether a check is available and the policy takes it for a disconnected player."""
    turn = step.turn
    if turn.bet:
        return "bet"
    return "refused" if turn.policy.free_check == "never" else "taken"


def bank(step: Step) -> str:
    """Return whether the time bank starts now, or would have without an outage (reading 3)."""
    turn = step.turn
    if not turn.bank:
        return "none"
    while_away = turn.policy.time_bank_while_disconnected
    if step.is_connected() or while_away == "always":
        return "runs"
    began = [snapshot for snapshot in turn.end_snapshots if snapshot.at == turn.end_snapshots[0].at]
    if any(_connected_in(turn, began)):
        return "runs"
    has_money = while_away == "with_money_in_pot" and bool(turn.contributed)
    follows = while_away == "if_grace_eligible" and qualifies_for_grace(turn)
    return "runs" if has_money or follows else "none"


def buffer(step: Step) -> str:
    """Return whether the buffer applies (T7), even to a connected player (reading 1)."""
    turn = step.turn
    if not turn.policy.buffer or not qualifies_for_grace(turn):
        return "skips"
    everyone = turn.policy.buffer_for == "everyone" or turn.end_snapshots
    return "passes" if everyone or not step.is_connected() else "skips"


def grace(step: Step) -> str:
    """Return whether a disconnected player gets a grace period, or why not."""
    turn = step.turn
    if qualifies_for_grace(turn) and not _was_away_before(step):
        used_up = is_used_up(turn, step.account, step.at, step.sessions())
        return "used_up" if used_up else "his"
    if not turn.bet:
        return "no_check" if turn.policy.free_check == "never" else "check"
    if not turn.policy.grace:
        return "none"
    return "away_before" if qualifies_for_grace(turn) else "nothing"


def uses(step: Step) -> str:
    """Return whether the player may disconnect again within this grace period."""
    limit = step.turn.policy.grace_uses_per_turn
    return "left" if limit is None or step.turn.grace_uses < limit else "none"


def protection(step: Step) -> str:
    """Return whether all-in protection applies. It needs a bet and money in the pot."""
    turn = step.turn
    rule = turn.policy.all_in_protection
    if rule is None or not turn.bet or not turn.contributed:
        return "none"
    loss = last_disconnected_session(step.sessions(), digest64(turn.player_id))
    if loss is not None and loss.reason in rule.not_for_reasons:
        return "none"
    return "left" if protection_left(step.account, turn) else "none"


def storm(step: Step) -> str:
    """Return whether a storm postpones the decision, which happens at most once per turn."""
    return "none" if step.turn.is_held or step.storm_hold_end() is None else "holds"


def away_answer(step: Step) -> str:
    """Return the automatic action for a player who is marked away."""
    turn = step.turn
    if turn.kind != "betting":
        return turn.kind
    return "check" if not turn.bet and turn.policy.away_status == "check_else_fold" else "fold"


def card(step: Step) -> str:
    """Return whether a card has been chosen for the open discard."""
    choice = step.turn.choice
    return "chosen" if choice and choice.card is not None else "none"


def _connected_in(turn: Turn, at_end: Iterable[PresenceSnapshot]) -> list[bool]:
    """Return whether the player was connected in each snapshot."""
    player_digest = digest64(turn.player_id)
    return [
        is_connected(snapshot.sessions, player_digest, turn.engine_connected) for snapshot in at_end
    ]


def _was_away_before(step: Step) -> bool:
    """Return whether disconnecting before the turn forfeits the grace period (reading 8)."""
    turn = step.turn
    if turn.policy.disconnected_before_turn == "same":
        return False
    player_digest, sessions = digest64(turn.player_id), step.seat.sessions
    loss = last_disconnected_session(sessions, player_digest)
    if loss is not None and loss.since > turn.started:
        return False
    return not any(
        session.player == player_digest
        and session.status is SessionStatus.LIVE
        and session.since > turn.started
        for session in sessions
    )
