"""What effects count of the player on turn, over his turns at the table."""

from __future__ import annotations

from statecharts.base.digests import short
from statecharts.effects.shared import running, settle
from statecharts.messages.outputs import PolicyName, SeatAdvice
from statecharts.model import grace as graces
from statecharts.model.accounts import MAX_PROTECTED
from statecharts.model.seat import Turn
from statecharts.model.step import Step


def begin_grace(step: Step) -> Turn:
    """Return the turn with the grace that is his: its end, and from when it is charged.

    One that he has only because an interruption moved the turn end (`enter_buffer` leaves
    `charged_from` empty then) costs him neither time nor a use.
    """
    turn = step.turn
    assert turn.grace_end is not None  # noqa: S101 - he has passed the turn end
    if turn.has_grace:
        return turn
    turn, account = turn._replace(has_grace=True), step.account
    is_free = turn.charged_from is None
    if turn.policy.grace_uses_per_hand is not None and not is_free:
        account = account.in_hand(short(turn.hand_id))
        step.account = account._replace(hand_uses=account.hand_uses + 1)
    if turn.policy.grace_counts_from == "loss":
        loss = graces.lost_at(turn, turn.at_end[-1].sessions)
        own_end = max(graces.end_from(loss, turn, account), step.at)
        end = settle(step, own_end)
        since = graces.counted_from(turn, max(loss, account.spent_to)) + end - own_end
        turn = turn._replace(grace_end=end, charged_from=None if is_free else since)
    return turn


def charge(step: Step) -> None:
    """Take what the turn has used of the grace from his budget, when the turn is closed."""
    turn = step.turn
    budget = turn.policy.budget
    if budget is None or not turn.has_grace or turn.charged_from is None:
        return
    now = running(turn, step.at)  # by then we have heard of it; no clock but the broker's counts
    start, end = turn.charged_from, min(now, turn.grace_end or now)
    _take(step, start, end)


def charge_used_up(step: Step) -> None:
    """Take what has run of a grace that counts from the loss, and was over before the turn end.

    Not where it is only by an interruption that the turn has not ended before.
    """
    turn, account = step.turn, step.account
    if turn.policy.budget is None or turn.policy.grace_counts_from != "loss" or turn.at_end:
        return
    loss = graces.lost_at(turn, step.sessions())
    start = graces.counted_from(turn, max(loss, account.spent_to))
    _take(step, start, min(step.at, graces.end_from(loss, turn, account)))


def _take(step: Step, start: int, end: int) -> None:
    budget, turn = step.turn.policy.budget, step.turn
    assert budget is not None  # noqa: S101 - the callers have asked it
    began = min(turn.stamp, turn.started)  # where the bound for late starts has moved it
    step.account = step.account.charged(budget, short(turn.hand_id), began, start, end)


def use_protection(step: Step) -> None:
    """Count one use of all-in protection."""
    account, turn = step.account, step.turn
    step.account = account._replace(protected=(*account.protected, step.at)[-MAX_PROTECTED:])
    if turn.protection_left is not None:
        step.seat.turn = turn._replace(protection_left=turn.protection_left - 1)


def advise(step: Step) -> None:
    """Count a decision made without the player, and give the advice that is due, once."""
    turn, seat, account = step.turn, step.seat, step.account
    policy = turn.policy
    if not policy.advice:
        return
    hand = short(turn.hand_id)
    account = account._replace(
        decisions=account.decisions + 1,
        decided_hands=account.decided_hands + (account.decided_hand != hand),
        decided_hand=hand,
    )
    for number, advice in enumerate(policy.advice):
        if number in account.advised:
            continue
        if not advice.is_reached(account.decisions, account.decided_hands):
            continue
        account = account._replace(advised=(*account.advised, number))
        step.outputs.append(
            SeatAdvice(
                at=step.at,
                table_id=seat.table_id,
                seat=seat.number,
                hand_id=turn.hand_id,
                turn_id=turn.turn_id,
                player_id=turn.player_id,
                seq=seat.next_seq(),
                policy=PolicyName(name=policy.name, digest=policy.digest),
                advice=advice.advise,
                when=advice.when,
                decisions=account.decisions,
                hands=account.decided_hands,
                at_most_seconds=advice.at_most_seconds,
            )
        )
    step.account = account
