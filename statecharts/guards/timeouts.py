"""Conditions on timers, presence and policy that determine the result of a timeout.

The "turn end" is when the turn timer, plus the time bank if it runs, expires. Policy clauses and
numbered assumptions are listed in `policies/adda52.md`.
"""

from __future__ import annotations

from statecharts.base.digests import digest64
from statecharts.base.states import BETTING_STATES, TURN_TIME_STATES, State, Trigger
from statecharts.model.context import skip_outages
from statecharts.model.grace import is_available, is_used_up, protection_left, qualifies_for_grace
from statecharts.model.presence import SessionStatus, last_disconnected_session
from statecharts.model.step import Step
from statecharts.model.transitions import Condition
from statecharts.policies.policy import Policy


class Grace(Condition):
    """Whether a disconnected player gets a grace period, or why not (clauses I.i and I.ii)."""

    ELIGIBLE = "eligible for grace"
    CAN_CHECK = "can check, no grace"
    NOTHING_IN_POT = "facing a bet, nothing in the pot"
    USED_UP = "grace used up"
    CHECK_FORBIDDEN = "nothing to call, check not allowed, no grace"
    DISCONNECTED_BEFORE_TURN = "facing a bet, disconnected before the turn"
    NOT_OFFERED = "facing a bet, no grace offered"

    @classmethod
    def evaluate(cls, step: Step) -> Grace:
        turn = step.turn
        if qualifies_for_grace(turn) and not _forfeits_grace(step):
            used_up = is_used_up(turn, step.account, step.at, step.sessions())
            return cls.USED_UP if used_up else cls.ELIGIBLE
        if not turn.bet:
            return cls.CHECK_FORBIDDEN if turn.policy.free_check == "never" else cls.CAN_CHECK
        if not turn.policy.grace:
            return cls.NOT_OFFERED
        return cls.DISCONNECTED_BEFORE_TURN if qualifies_for_grace(turn) else cls.NOTHING_IN_POT

    def is_enabled(self, policy: Policy, _state: State) -> bool:
        is_offered = bool(policy.grace)
        can_be_forfeited = policy.disconnected_before_turn != "same"
        can_be_denied = can_be_forfeited or not _every_turn_qualifies(policy)
        return {
            Grace.ELIGIBLE: is_offered,
            Grace.CAN_CHECK: can_be_denied and policy.free_check != "never",
            Grace.NOTHING_IN_POT: is_offered and policy.grace_eligibility != "nothing",
            Grace.USED_UP: is_offered and policy.can_use_up_grace,
            Grace.CHECK_FORBIDDEN: can_be_denied and policy.free_check == "never",
            Grace.DISCONNECTED_BEFORE_TURN: is_offered and can_be_forfeited,
            Grace.NOT_OFFERED: not is_offered,
        }[self]


class Player(Condition):
    """Whether the acting player is connected now."""

    CONNECTED = "connected"
    DISCONNECTED = "disconnected"

    @classmethod
    def evaluate(cls, step: Step) -> Player:
        return cls.CONNECTED if step.is_connected() else cls.DISCONNECTED


class AtTurnEnd(Condition):
    """Whether a player in the buffer was connected at the turn end (assumptions 1 and 2).

    A new session since then counts as evidence of a disconnect. If an outage postponed the end,
    the player must have been connected at both the original and the new end.
    """

    CONNECTED = "connected at turn end"
    JUST_RECONNECTED = "reconnected just before turn end"
    DISCONNECTED = "disconnected at turn end or new session since"

    @classmethod
    def evaluate(cls, step: Step) -> AtTurnEnd:
        if step.missed_turn_end():
            return cls.DISCONNECTED
        return cls.JUST_RECONNECTED if _is_owed_minimum_time(step) else cls.CONNECTED

    def is_enabled(self, policy: Policy, _state: State) -> bool:
        return self is not AtTurnEnd.JUST_RECONNECTED or bool(policy.min_after_reconnect)


class ExtraTime(Condition):
    """Whether a grace period or storm hold can follow the buffer, or only all-in protection."""

    AVAILABLE = "extra time available"
    USED_UP = "grace used up"
    NOT_OFFERED = "no grace offered"

    @classmethod
    def evaluate(cls, step: Step) -> ExtraTime:
        if step.turn.grace_end is not None:
            return cls.AVAILABLE
        return cls.USED_UP if step.turn.policy.grace else cls.NOT_OFFERED

    def is_enabled(self, policy: Policy, state: State) -> bool:
        if self is ExtraTime.AVAILABLE:
            return bool(policy.grace or policy.storm.hold_seconds)
        reason = Grace.USED_UP if self is ExtraTime.USED_UP else Grace.NOT_OFFERED
        return policy.all_in_protection is not None and reason.is_enabled(policy, state)


class LateExtension(Condition):
    """Which timer an extension that arrives after the turn end applies to, if any."""

    TURN = "granted in the turn time"
    TIME_BANK = "granted in the time bank"
    TOO_LATE = "granted or reported too late"

    @classmethod
    def evaluate(cls, step: Step) -> LateExtension:
        turn = step.turn
        if turn.ended_at is None or turn.timer_end is None or step.effective_time > turn.ended_at:
            return cls.TOO_LATE
        cutoff = turn.timer_end + max(turn.policy.buffer, turn.policy.report_wait)
        now = turn.paused_at or step.at
        if step.seat.state is not State.BUFFER and now > skip_outages(cutoff, step.context.outages):
            return cls.TOO_LATE
        return cls.TURN if turn.bank_started is None else cls.TIME_BANK


class Kind(Condition):
    """The kind of turn. Discards have their own state and are not tested here."""

    BETTING = "betting turn"
    BRING_IN = "bring-in"
    DRAW = "draw"

    @classmethod
    def evaluate(cls, step: Step) -> Kind:
        if step.turn.kind == "betting":
            return cls.BETTING
        return cls.BRING_IN if step.turn.kind == "bring_in" else cls.DRAW

    def is_enabled(self, policy: Policy, _state: State) -> bool:
        return {
            Kind.BETTING: True,
            Kind.BRING_IN: policy.covers_bring_ins,
            Kind.DRAW: policy.covers_draws,
        }[self]


class Bet(Condition):
    """Whether the player faces a bet."""

    FACING = "facing a bet"
    NONE = "can check"

    @classmethod
    def evaluate(cls, step: Step) -> Bet:
        return cls.FACING if step.turn.bet else cls.NONE

    def is_enabled(self, policy: Policy, state: State) -> bool:
        return self is Bet.FACING or state in TURN_TIME_STATES or _can_delay_check(policy, state)


class FreeCheck(Condition):
    """Whether the policy checks for a disconnected player whose grace time has run out."""

    UNAVAILABLE = "facing a bet"
    ALLOWED = "can check"
    FORBIDDEN = "nothing to call, check not allowed"

    @classmethod
    def evaluate(cls, step: Step) -> FreeCheck:
        if step.turn.bet:
            return cls.UNAVAILABLE
        return cls.FORBIDDEN if step.turn.policy.free_check == "never" else cls.ALLOWED

    def is_enabled(self, policy: Policy, state: State) -> bool:
        return {
            FreeCheck.UNAVAILABLE: True,
            FreeCheck.ALLOWED: policy.free_check != "never" and _can_delay_check(policy, state),
            FreeCheck.FORBIDDEN: policy.free_check == "never",
        }[self]


class Card(Condition):
    """Whether a card has been chosen for the open discard."""

    CHOSEN = "card chosen"
    NONE = "no card chosen"

    @classmethod
    def evaluate(cls, step: Step) -> Card:
        choice = step.turn.choice
        return cls.CHOSEN if choice and choice.card is not None else cls.NONE


class TimeBank(Condition):
    """Whether the time bank starts now, or would have without an outage (assumption 3)."""

    AVAILABLE = "time bank available"
    NONE = "no time bank"

    @classmethod
    def evaluate(cls, step: Step) -> TimeBank:
        turn = step.turn
        if step.seat.state is not State.ACTING or not turn.bank:
            return cls.NONE
        rule = turn.policy.time_bank_while_disconnected
        starts = (
            step.is_connected()
            or any(item.starts_bank and step.was_connected(item) for item in turn.end_snapshots)
            or rule == "always"
            or (rule == "with_money_in_pot" and turn.contributed > 0)
            or (rule == "if_grace_eligible" and qualifies_for_grace(turn))
        )
        return cls.AVAILABLE if starts else cls.NONE

    def can_occur(self, state: State, _trigger: Trigger) -> bool:
        return self is TimeBank.NONE or state is State.ACTING


class Buffer(Condition):
    """Whether the policy has a buffer between the turn end and the grace period (clause T7)."""

    APPLIES = "policy has a buffer"
    SKIPPED = "policy has no buffer"

    @classmethod
    def evaluate(cls, step: Step) -> Buffer:
        return cls.APPLIES if step.turn.policy.buffer else cls.SKIPPED

    def is_enabled(self, policy: Policy, _state: State) -> bool:
        return (self is Buffer.APPLIES) == bool(policy.buffer)


class ConnectedBuffer(Condition):
    """Whether to wait for a delayed disconnect event before timing a player out (assumption 1)."""

    APPLIES = "buffer applies"
    SKIPPED = "buffer does not apply"

    @classmethod
    def evaluate(cls, step: Step) -> ConnectedBuffer:
        if not step.turn.policy.report_wait:
            return cls.APPLIES if _is_owed_minimum_time(step) else cls.SKIPPED
        would_benefit = (
            is_available(step.turn, step.account)
            or _has_protection(step)
            or step.storm_hold_end() is not None
        )
        return cls.APPLIES if would_benefit else cls.SKIPPED

    def is_enabled(self, policy: Policy, state: State) -> bool:
        if not policy.report_wait:
            return self is ConnectedBuffer.SKIPPED or bool(policy.min_after_reconnect)
        if self is ConnectedBuffer.APPLIES:
            return policy.favours_disconnected
        return not _every_turn_qualifies(policy) or Grace.USED_UP.is_enabled(policy, state)


class ConnectedTimeout(Condition):
    """What the policy does when a connected player times out in a betting turn."""

    DECIDE = "service handles timeouts"
    LEAVE_TO_ENGINE = "engine handles timeouts"

    @classmethod
    def evaluate(cls, step: Step) -> ConnectedTimeout:
        return cls.LEAVE_TO_ENGINE if _leaves_to_engine(step.turn.policy) else cls.DECIDE

    def is_enabled(self, policy: Policy, _state: State) -> bool:
        return (self is ConnectedTimeout.LEAVE_TO_ENGINE) == _leaves_to_engine(policy)


class Decider(Condition):
    """Whether this service or the game engine handles a timed-out discard, bring-in or draw."""

    SERVICE = "service decides"
    ENGINE = "connected, engine decides"

    @classmethod
    def evaluate(cls, step: Step) -> Decider:
        if _leaves_to_engine(step.turn.policy) and step.is_connected():
            return cls.ENGINE
        return cls.SERVICE

    def is_enabled(self, policy: Policy, _state: State) -> bool:
        return self is Decider.SERVICE or _leaves_to_engine(policy)


class GraceUses(Condition):
    """Whether the player may disconnect again within this grace period."""

    REMAINING = "within disconnect limit"
    EXHAUSTED = "disconnect limit reached"

    @classmethod
    def evaluate(cls, step: Step) -> GraceUses:
        limit = step.turn.policy.grace_uses_per_turn
        return cls.REMAINING if limit is None or step.turn.grace_uses < limit else cls.EXHAUSTED

    def is_enabled(self, policy: Policy, _state: State) -> bool:
        return self is GraceUses.REMAINING or policy.grace_uses_per_turn is not None


class Protection(Condition):
    """Whether all-in protection applies. The player must face a bet with money in the pot."""

    AVAILABLE = "all-in protection available"
    NONE = "no all-in protection"

    @classmethod
    def evaluate(cls, step: Step) -> Protection:
        turn = step.turn
        rule = turn.policy.all_in_protection
        if rule is None or not _has_protection(step):
            return cls.NONE
        sessions = step.sessions()
        if step.seat.state is State.BUFFER:  # after only a reconnect, the reason is unknown
            snapshot = turn.end_snapshots[-1]
            sessions = () if step.was_connected(snapshot) else snapshot.sessions
        session = last_disconnected_session(sessions, digest64(turn.player_id))
        is_excluded = session is not None and session.reason in rule.not_for_reasons
        return cls.NONE if is_excluded else cls.AVAILABLE

    def is_enabled(self, policy: Policy, _state: State) -> bool:
        return self is Protection.NONE or policy.all_in_protection is not None


class StormHold(Condition):
    """Whether a mass disconnect postpones the decision, which happens at most once per turn."""

    ACTIVE = "storm hold"
    NONE = "no storm hold"

    @classmethod
    def evaluate(cls, step: Step) -> StormHold:
        return cls.NONE if step.turn.is_held or step.storm_hold_end() is None else cls.ACTIVE

    def is_enabled(self, policy: Policy, _state: State) -> bool:
        return self is StormHold.NONE or policy.storm.hold_seconds > 0


class AwayAction(Condition):
    """The automatic action for a player who is marked away."""

    CHECK = "check allowed"
    FOLD = "check not allowed"
    POST = "bring-in"
    STAND_PAT = "draw"
    DISCARD = "discard"

    @classmethod
    def evaluate(cls, step: Step) -> AwayAction:
        turn = step.turn
        if turn.kind != "betting":
            return {"bring_in": cls.POST, "draw": cls.STAND_PAT, "discard": cls.DISCARD}[turn.kind]
        may_check = not turn.bet and turn.policy.away_status == "check_else_fold"
        return cls.CHECK if may_check else cls.FOLD

    def can_occur(self, state: State, _trigger: Trigger) -> bool:
        if self is AwayAction.DISCARD:
            return state is State.DISCARDING
        if self in (AwayAction.POST, AwayAction.STAND_PAT):
            return state in TURN_TIME_STATES
        return state in BETTING_STATES

    def is_enabled(self, policy: Policy, state: State) -> bool:
        if policy.away_status == "not_offered":
            return False
        return {
            AwayAction.CHECK: policy.away_status != "fold" and Bet.NONE.is_enabled(policy, state),
            AwayAction.FOLD: True,
            AwayAction.POST: policy.covers_bring_ins,
            AwayAction.STAND_PAT: policy.covers_draws,
            AwayAction.DISCARD: True,
        }[self]


class Timer(Condition):
    """Whether the timer that fired is still the current one."""

    DUE = "timer due"
    STALE = "timer stale"

    @classmethod
    def evaluate(cls, step: Step) -> Timer:
        return cls.DUE if step.turn.next_deadline == step.timer.due else cls.STALE


class Clock(Condition):
    """Whether the turn's timers are running or paused."""

    RUNNING = "timer running"
    PAUSED = "timer paused"

    @classmethod
    def evaluate(cls, step: Step) -> Clock:
        return cls.RUNNING if step.turn.paused_at is None else cls.PAUSED


class OutageOverlap(Condition):
    """Whether the current deadline falls within the outage."""

    INSIDE = "deadline within outage"
    OUTSIDE = "deadline outside outage"

    @classmethod
    def evaluate(cls, step: Step) -> OutageOverlap:
        start, end = step.outage
        deadline = step.turn.next_deadline
        return cls.INSIDE if deadline is not None and start <= deadline < end else cls.OUTSIDE


class OutageGrace(Condition):
    """Whether a grace period would have started if an outage had not postponed the turn end."""

    OWED = "a grace period would have started during the outage"
    NONE = "no grace period missed"

    @classmethod
    def evaluate(cls, step: Step) -> OutageGrace:
        if step.missed_turn_end() and is_available(step.turn, step.account):
            return cls.OWED
        return cls.NONE

    def is_enabled(self, policy: Policy, _state: State) -> bool:
        return self is OutageGrace.NONE or bool(policy.grace)


def _leaves_to_engine(policy: Policy) -> bool:
    return policy.on_connected_timeout == "engine"


def _every_turn_qualifies(policy: Policy) -> bool:
    """Return whether the grace period requires neither a bet to call nor money in the pot."""
    return (
        bool(policy.grace)
        and policy.grace_eligibility == "nothing"
        and policy.free_check != "at_turn_end"
    )


def _can_delay_check(policy: Policy, state: State) -> bool:
    """Return whether a player with nothing to call can get a grace period or be in a storm hold."""
    if policy.storm.hold_seconds and state not in TURN_TIME_STATES:
        return True
    return policy.free_check != "at_turn_end"


def _has_protection(step: Step) -> bool:
    turn = step.turn
    return bool(turn.bet and turn.contributed and protection_left(step.account, turn))


def _is_owed_minimum_time(step: Step) -> bool:
    """Return whether the minimum time after a reconnect within the turn is still running."""
    deadline = step.turn.reconnect_deadline
    return deadline is not None and deadline > step.at and is_available(step.turn, step.account)


def _forfeits_grace(step: Step) -> bool:
    """Return whether disconnecting before the turn forfeits the grace period (assumption 8).

    It does not if an outage postponed the turn end. The report may have arrived after the original
    end, when it could no longer have taken the grace period away.
    """
    turn = step.turn
    if turn.policy.disconnected_before_turn == "same" or turn.end_snapshots:
        return False
    player, sessions = digest64(turn.player_id), step.seat.sessions
    last_session = last_disconnected_session(sessions, player)
    if last_session is not None and last_session.since > turn.started:
        return False
    return not any(
        session.player == player
        and session.status is SessionStatus.LIVE
        and session.since > turn.started
        for session in sessions
    )
