"""Effects of deadlines: what begins when a time is over, and the decision."""

from __future__ import annotations

from statecharts.base.digests import short
from statecharts.base.states import Trigger
from statecharts.base.time import MILLISECOND
from statecharts.effects.timers import attendance, bank_used, close, ending, running, settle
from statecharts.messages.outputs import DecisionMade, PolicyName, SeatAdvice
from statecharts.model import grace as graces
from statecharts.model.accounts import MAX_PROTECTED
from statecharts.model.seat import Turn
from statecharts.model.step import Step, WakeUp
from statecharts.model.transitions import Row
from statecharts.policies.fields import rightmost
from statecharts.policies.rules import GROUNDS, Action, Basis, Rule


def start_bank(step: Step, _row: Row) -> None:
    """The time bank runs from the end of the turn time, to its own end."""
    over = step.at + step.turn.bank
    deadline = settle(step, over)
    turn = step.turn._replace(bank_from=step.at, bank_credit=deadline - over, deadline=deadline)
    if turn.policy.time_bank_while_away != "never":  # else his turn may have ended with no bank
        began = turn.at_end[0].at if turn.at_end else None
        turn = turn._replace(at_end=tuple(there for there in turn.at_end if there.at != began))
    step.seat.turn = ending(step, turn, over) if deadline != over else turn


def enter_buffer(step: Step, row: Row) -> None:
    """The turn end: keep who was connected at it, and count buffer and grace from it.

    A grace is charged from the end of the buffer on; what an interruption makes it longer is not.
    """
    turn = step.turn
    own_end = step.at + turn.policy.buffer + graces.length(turn, step.account)
    if turn.at_end:  # before the moved end he may have returned, and left again
        own_end = max(own_end, step.at + turn.policy.after_return)
    buffer_end = settle(step, step.at + turn.policy.buffer)
    grace_end = settle(step, own_end)
    step.seat.turn = turn._replace(
        bank_used=bank_used(step, row, turn),
        at_end=(*turn.at_end, *attendance(step, turn, step.at)),
        buffer_end=buffer_end,
        grace_end=grace_end,
        charged_from=None if turn.at_end else buffer_end + grace_end - own_end,
        deadline=buffer_end,
    )


def enter_grace(step: Step, _row: Row) -> None:
    """The buffer is over: from here on it is settled that he was away at the turn end."""
    turn = begin_grace(step)
    step.seat.turn = turn._replace(at_end=(), deadline=turn.grace_end, grace_uses=1)


def enter_grace_at_once(step: Step, row: Row) -> None:
    """The turn end, where the policy has no buffer: the grace begins."""
    enter_buffer(step, row)
    enter_grace(step, row)


def hold(step: Step, _row: Row) -> None:
    """A storm holds what would be decided; his budget pays for the grace and not for that."""
    turn, until = step.turn, step.held_until()
    assert until is not None  # noqa: S101 - the guard has asked it
    charge(step)
    until = settle(step, until)
    step.seat.turn = turn._replace(is_held=True, charged_from=None, grace_end=until, deadline=until)
    step.moved_by = Trigger.DEADLINE


def hold_at_end(step: Step, row: Row) -> None:
    """The same at the turn end: he has until then to come back, although no grace is his."""
    if step.answers["grace"] == "used_up":
        charge_used_up(step)
    turn, until = step.turn, step.held_until()
    assert until is not None  # noqa: S101 - the guard has asked it
    until = settle(step, until)
    step.seat.turn = turn._replace(
        bank_used=bank_used(step, row, turn),
        at_end=(),
        buffer_end=step.at,
        grace_end=until,
        deadline=until,
        is_held=True,
        has_grace=True,
    )


def enter_returned(step: Step, row: Row) -> None:
    """The turn end, moved by an interruption: he was away at its own instant, and is back."""
    enter_buffer(step, row)
    come_back(step, row)


def decide(step: Step, row: Row) -> None:
    """Decide for the player: final, once per turn."""
    assert row.decision is not None  # noqa: S101 - a test of the table proves it
    assert isinstance(step.event, WakeUp)  # noqa: S101 - only a deadline decides
    action, rule = row.decision
    charge(step)
    if step.answers.get("grace") == "used_up":
        charge_used_up(step)
    if action is Action.ALL_IN:
        use_protection(step)
    turn, seat = step.turn, step.seat
    used = bank_used(step, row, turn)
    connected = step.connected()
    left = graces.budget_left(step.table.accounts, turn)
    close(step, turn.turn_id)
    seat.turn = turn._replace(
        deadline=None, at_end=(), bank_used=used, charged_from=None, answer_at=None
    )
    step.outputs.append(
        DecisionMade(
            at=step.at,
            table_id=seat.table_id,
            seat=seat.number,
            hand_id=turn.hand_id,
            turn_id=turn.turn_id,
            player_id=turn.player_id,
            seq=seat.next_seq(),
            action=action,
            card=_card_to_discard(turn) if action is Action.DISCARD else None,
            rule=rule,
            basis=_basis(rule, turn, connected=connected),
            policy=PolicyName(name=turn.policy.name, digest=turn.policy.digest),
            connected=connected,
            to_call=turn.to_call,
            time_bank_used_ms=used // MILLISECOND,
            late_ms=max(0, step.event.made - step.at) // MILLISECOND,
            budget_left_ms=None if left is None else left // MILLISECOND,
            protection_left=graces.protection_left(step.account, turn),
        )
    )
    if not connected or rule is Rule.AWAY_STATUS:
        advise(step)


def _card_to_discard(turn: Turn) -> str:
    chosen = turn.choice.card if turn.choice else None
    return chosen or rightmost(turn.cards)


def _basis(rule: Rule, turn: Turn, *, connected: bool) -> Basis:
    """A discard is the text's for the disconnected alone, a choice if made before the timer."""
    if rule in (Rule.CHOSEN_CARD, Rule.RIGHTMOST_CARD) and connected:
        return Basis.OURS
    if rule is Rule.CHOSEN_CARD and turn.choice and turn.choice.reference > turn.started:
        return Basis.OURS
    return GROUNDS[rule].basis


def keep(step: Step, row: Row) -> None:
    """Nothing more than that."""


def come_back(step: Step, _row: Row) -> None:
    """Back: he may act until the grace would end, the first time within the policy's bounds."""
    turn = begin_grace(step)
    until = turn.grace_end
    if not turn.has_returned and until is not None:
        until = settle(step, turn.policy.until_after_return(running(turn, step.at), until))
    step.seat.turn = turn._replace(has_returned=True, grace_end=until, deadline=until)


def leave_again(step: Step, _row: Row) -> None:
    """Away again: the same grace, with the same end."""
    turn = step.turn
    step.seat.turn = turn._replace(deadline=turn.grace_end, grace_uses=turn.grace_uses + 1)


def leave_for_good(step: Step, _row: Row) -> None:
    """Away once more than the policy allows: the grace is over at once."""
    now = running(step.turn, step.at)
    step.seat.turn = step.turn._replace(grace_end=now, deadline=now)


def back_to_buffer(step: Step, _row: Row) -> None:
    """He was connected at the turn end after all: what remains is the buffer."""
    assert step.turn.buffer_end is not None  # noqa: S101 - he has passed the turn end
    buffer_end = settle(step, step.turn.buffer_end)
    step.seat.turn = step.turn._replace(buffer_end=buffer_end, deadline=buffer_end)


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
