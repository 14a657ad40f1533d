"""Effects after the turn time expires: time bank, buffer, grace period and decision.

They also charge the grace time and protection used to the player's account.
"""

from msgspec.structs import replace

from statecharts.base.digests import digest64
from statecharts.base.states import State, Trigger
from statecharts.base.time import MILLISECOND
from statecharts.effects.timers import (
    bank_used,
    cap_at_pause,
    schedule,
    snapshot_presence,
    with_end_snapshots,
)
from statecharts.guards.timeouts import Grace
from statecharts.messages.outputs import DecisionMade, PolicyRef, SeatAdvice
from statecharts.model import grace
from statecharts.model.accounts import MAX_PROTECTION_USES
from statecharts.model.seat import Turn
from statecharts.model.step import Step
from statecharts.model.transitions import Transition
from statecharts.policies.rules import RATIONALES, Action, Basis, Rule


def start_time_bank(step: Step, _transition: Transition) -> None:
    """Start the time bank."""
    bank_end = step.at + step.turn.bank
    deadline = schedule(step, bank_end)
    # `bank_credit` is time added by outages and pauses, which is not charged to the time bank.
    turn = replace(
        step.turn, bank_started=step.at, bank_credit=deadline - bank_end, deadline=deadline
    )
    if turn.policy.time_bank_while_disconnected != "never":
        # The time bank also runs while disconnected, so presence at its start no longer matters.
        original_start = turn.end_snapshots[0].at if turn.end_snapshots else None
        turn = replace(
            turn,
            end_snapshots=tuple(
                snapshot for snapshot in turn.end_snapshots if snapshot.at != original_start
            ),
        )
    step.seat.turn = with_end_snapshots(step, turn, bank_end) if deadline != bank_end else turn


def enter_buffer(step: Step, transition: Transition) -> None:
    """Snapshot presence at the turn end, and compute the ends of the buffer and grace period.

    Grace time is charged from the end of the buffer. Time added by an outage is free.
    """
    turn = step.turn
    original_end = step.at + turn.policy.buffer + grace.duration(turn, step.account)
    if turn.end_snapshots:  # the player may have reconnected briefly before the postponed end
        original_end = max(original_end, step.at + turn.policy.min_after_reconnect)
    buffer_end = schedule(step, step.at + turn.policy.buffer)
    grace_end = schedule(step, original_end)
    step.seat.turn = replace(
        turn,
        bank_used=bank_used(step, transition, turn),
        end_snapshots=(*turn.end_snapshots, snapshot_presence(step, turn, step.at)),
        ended_at=step.at,
        timer_end=step.at,
        grace_end=grace_end,
        charged_from=None if turn.end_snapshots else buffer_end + grace_end - original_end,
        deadline=buffer_end,
    )


def wait_for_report(step: Step, transition: Transition) -> None:
    """Wait for a disconnect report, and record how much time it would give the player."""
    enter_buffer(step, transition)
    turn = step.turn
    if not grace.is_available(turn, step.account):
        # A storm hold stands in for the grace period. Without one, only protection is at stake.
        hold_end = step.storm_hold_end()
        is_held = hold_end is not None
        turn = replace(
            turn, grace_end=hold_end, charged_from=None, is_held=is_held, grace_started=is_held
        )
    step.seat.turn = replace(turn, deadline=schedule(step, step.at + turn.policy.report_wait))


def enter_grace(step: Step, _transition: Transition) -> None:
    """Start the grace period. If it was shorter than the wait for the report, it ends now."""
    turn = _begin_grace(step)
    assert turn.grace_end is not None  # noqa: S101 - set at the turn end
    until = schedule(step, max(turn.grace_end, cap_at_pause(turn, step.at)))
    step.seat.turn = replace(turn, end_snapshots=(), grace_end=until, deadline=until, grace_uses=1)


def enter_grace_directly(step: Step, transition: Transition) -> None:
    """Start the grace period under a policy with no buffer."""
    enter_buffer(step, transition)
    enter_grace(step, transition)


def hold_in_grace(step: Step, _transition: Transition) -> None:
    """Postpone the decision during a disconnect storm. The extra time is not charged."""
    turn, until = step.turn, step.storm_hold_end()
    assert until is not None  # noqa: S101 - checked by the guard
    charge_grace(step)
    until = schedule(step, until)
    step.seat.turn = replace(turn, is_held=True, charged_from=None, grace_end=until, deadline=until)
    step.rescheduled_by = Trigger.DEADLINE


def hold_at_turn_end(step: Step, transition: Transition) -> None:
    """Postpone the decision during a disconnect storm for a player who gets no grace period."""
    if _is_grace_used_up(step, transition):
        _charge_used_up(step)
    turn, until = step.turn, step.storm_hold_end()
    assert until is not None  # noqa: S101 - checked by the guard
    until = schedule(step, until)
    step.seat.turn = replace(
        turn,
        bank_used=bank_used(step, transition, turn),
        end_snapshots=(),
        ended_at=step.at,
        timer_end=step.at,
        grace_end=until,
        deadline=until,
        is_held=True,
        grace_started=True,
    )


def enter_returned_directly(step: Step, transition: Transition) -> None:
    """Handle a player who reconnected between the original and the postponed turn end."""
    enter_buffer(step, transition)
    enter_returned(step, transition)


def accept_presence(step: Step, transition: Transition) -> None:
    """Accept a presence event, which was recorded before the guards ran."""


def enter_returned(step: Step, transition: Transition) -> None:
    """Let a reconnected player act. The policy may adjust the deadline on the first reconnect."""
    turn = _begin_grace(step)
    until = grace_end = turn.grace_end
    assert grace_end is not None  # noqa: S101 - set at the turn end
    if not turn.has_returned:
        until = turn.policy.deadline_after_reconnect(cap_at_pause(turn, step.at), grace_end)
        if transition.source in (State.BUFFER, State.RETURNED):  # the wait is never shortened
            until = max(until, turn.deadline or until)
        until = schedule(step, until)
        # A session from before the turn end may already be dead, so it forfeits no grace time.
        is_late_report = turn.ended_at is not None and step.effective_time <= turn.ended_at
        is_resumed = transition.trigger is Trigger.GATEWAY_HEARTBEAT  # a reset may be in transit
        if until > grace_end or not (is_late_report or is_resumed):
            turn = replace(turn, has_returned=True, grace_end=until)
    step.seat.turn = replace(turn, end_snapshots=(), deadline=until)


def stay_returned(step: Step, transition: Transition) -> None:
    """Count a new session as the first reconnect, if the previous one predates the turn end."""
    turn = step.turn
    if step.opened_session and not turn.has_returned:
        enter_returned(step, transition)
        if step.turn.deadline != turn.deadline:
            step.rescheduled_by = transition.trigger


def grant_minimum_time(step: Step, _transition: Transition) -> None:
    """Give the rest of the minimum time after a reconnect. It does not count as a grace period."""
    assert step.turn.reconnect_deadline is not None  # noqa: S101 - checked by the guard
    until = schedule(step, step.turn.reconnect_deadline)
    step.seat.turn = replace(
        step.turn, end_snapshots=(), has_returned=True, grace_end=until, deadline=until
    )


def resume_grace(step: Step, _transition: Transition) -> None:
    """Resume the same grace period after another disconnect."""
    turn = step.turn
    step.seat.turn = replace(turn, deadline=turn.grace_end, grace_uses=turn.grace_uses + 1)


def end_grace(step: Step, _transition: Transition) -> None:
    """End the grace period now, after more disconnects than the policy allows."""
    now = schedule(step, cap_at_pause(step.turn, step.at))
    step.seat.turn = replace(step.turn, grace_end=now, deadline=now)


def decide(step: Step, transition: Transition) -> None:
    """Publish the automatic action for this turn, and any advice that follows from it."""
    assert transition.decision is not None  # noqa: S101 - checked by the table tests
    action, rule = transition.decision
    charge_grace(step)
    if _is_grace_used_up(step, transition):
        _charge_used_up(step)
    if action is Action.ALL_IN:
        _use_protection(step)
    turn, seat = step.turn, step.seat
    time_bank_used = bank_used(step, transition, turn)
    connected = step.is_connected()
    budget_left = grace.budget_left(step.table.accounts, turn)
    step.seat.remember_closed(turn.turn_id, turn.fingerprint)
    if turn.policy.consecutive_grace_seconds and not connected:
        step.account = step.account.after_disconnected_turn(step.at)
    decision = DecisionMade(
        at=step.at,
        table_id=seat.table_id,
        seat=seat.number,
        hand_id=turn.hand_id,
        turn_id=turn.turn_id,
        player_id=turn.player_id,
        recipient=turn.engine,
        seq=seat.next_seq(),
        action=action,
        card=_card_to_discard(turn) if action is Action.DISCARD else None,
        rule=rule,
        basis=_basis(rule, turn, connected=connected),
        policy=PolicyRef(name=turn.policy.name, digest=turn.policy.digest),
        connected=connected,
        to_call=turn.to_call,
        time_bank_used_ms=time_bank_used // MILLISECOND,
        late_ms=max(0, step.timer.fired_at - step.at) // MILLISECOND,
        budget_left_ms=None if budget_left is None else budget_left // MILLISECOND,
        protection_left=grace.protection_left(step.account, turn),
    )
    step.outputs.append(decision)
    seat.turn = replace(
        turn,
        deadline=None,
        end_snapshots=(),
        bank_used=time_bank_used,
        charged_from=None,
        away_action_at=None,
        decision=decision,
    )
    if not connected or rule is Rule.AWAY_STATUS:
        _advise(step)


def charge_grace(step: Step) -> None:
    """Deduct the grace time used in this turn from the player's budget."""
    turn = step.turn
    budget = turn.policy.budget
    if budget is None or not turn.grace_started or turn.charged_from is None:
        return
    now = cap_at_pause(turn, step.at)  # charge by arrival time, not by the sender's clock
    start, end = turn.charged_from, min(now, turn.grace_end or now)
    _deduct(step, start, end)


def _is_grace_used_up(step: Step, transition: Transition) -> bool:
    """Return whether the transition was taken because no grace time was left at the turn end."""
    return Grace in transition.guard and step.condition_results[Grace] is Grace.USED_UP


def _charge_used_up(step: Step) -> None:
    """Charge a grace period that ran from the disconnect and expired before the turn end.

    Nothing is charged if an outage postponed the turn end.
    """
    turn, account = step.turn, step.account
    if (
        turn.policy.budget is None
        or turn.policy.grace_starts_at != "disconnect"
        or turn.end_snapshots
    ):
        return
    disconnect_time = grace.disconnected_at(turn, step.sessions())
    start = grace.shift_by_pauses(turn, max(disconnect_time, account.charged_until))
    _deduct(step, start, min(step.at, grace.end_after_disconnect(disconnect_time, turn, account)))


def _use_protection(step: Step) -> None:
    """Count one use of all-in protection."""
    account, turn = step.account, step.turn
    step.account = account._replace(
        protection_uses=(*account.protection_uses, step.at)[-MAX_PROTECTION_USES:]
    )
    if turn.protection_left is not None:
        step.seat.turn = replace(turn, protection_left=turn.protection_left - 1)


def _advise(step: Step) -> None:
    """Count an absent player's decision, and publish any sit-out or vacate advice now due."""
    turn, seat, account = step.turn, step.seat, step.account
    policy = turn.policy
    if not policy.advice:
        return
    hand = digest64(turn.hand_id)
    account = account._replace(
        decisions=account.decisions + 1,
        decided_hands=account.decided_hands + (account.last_decided_hand != hand),
        last_decided_hand=hand,
    )
    for index, advice in enumerate(policy.advice):
        if index in account.advised:
            continue
        if not advice.is_reached(account.decisions, account.decided_hands):
            continue
        account = account._replace(advised=(*account.advised, index))
        step.outputs.append(
            SeatAdvice(
                at=step.at,
                table_id=seat.table_id,
                seat=seat.number,
                hand_id=turn.hand_id,
                turn_id=turn.turn_id,
                player_id=turn.player_id,
                recipient=turn.engine,
                seq=seat.next_seq(),
                policy=PolicyRef(name=policy.name, digest=policy.digest),
                advice=advice.advise,
                when=advice.when,
                decisions=account.decisions,
                hands=account.decided_hands,
                at_most_seconds=advice.at_most_seconds,
            )
        )
    step.account = account


def _deduct(step: Step, start: int, end: int) -> None:
    budget, turn = step.turn.policy.budget, step.turn
    assert budget is not None  # noqa: S101 - checked by the callers
    # `started` is later than the timestamp if the shard compensated for a slow engine clock.
    turn_start = min(turn.timestamp, turn.started)
    step.account = step.account.charge(budget, digest64(turn.hand_id), turn_start, start, end)


def _card_to_discard(turn: Turn) -> str:
    chosen = turn.choice.card if turn.choice else None
    return chosen or turn.cards[-1]


def _basis(rule: Rule, turn: Turn, *, connected: bool) -> Basis:
    """Return whether the decision follows the published policy or an assumption.

    The published discard rules cover only disconnected players and cards chosen in advance.
    """
    if rule in (Rule.CHOSEN_CARD, Rule.RIGHTMOST_CARD) and connected:
        return Basis.ASSUMPTION
    if rule is Rule.CHOSEN_CARD and turn.choice and turn.choice.effective_time > turn.started:
        return Basis.ASSUMPTION
    return RATIONALES[rule].basis


def _begin_grace(step: Step) -> Turn:
    """Return the turn with its grace period started, counting the use once.

    A grace period at a turn end that an outage postponed is free; `enter_buffer` marks it by
    leaving `charged_from` unset.
    """
    turn = step.turn
    assert turn.grace_end is not None  # noqa: S101 - set at the turn end
    if turn.grace_started or turn.has_returned:
        return turn
    turn, account = replace(turn, grace_started=True), step.account
    is_free = turn.charged_from is None
    if turn.policy.grace_uses_per_hand is not None and not is_free:
        account = account.for_hand(digest64(turn.hand_id))
        step.account = account._replace(hand_uses=account.hand_uses + 1)
    if turn.policy.grace_starts_at == "disconnect":
        # If only the reconnect was reported, assume the latest possible disconnect.
        snapshot = turn.end_snapshots[-1]
        disconnect_time = snapshot.at
        if not step.was_connected(snapshot):
            disconnect_time = grace.disconnected_at(turn, snapshot.sessions)
        now = cap_at_pause(turn, step.at)
        original_end = max(grace.end_after_disconnect(disconnect_time, turn, account), now)
        end = schedule(step, original_end)
        since = (
            grace.shift_by_pauses(turn, max(disconnect_time, account.charged_until))
            + end
            - original_end
        )
        turn = replace(turn, grace_end=end, charged_from=None if is_free else since)
    return turn
