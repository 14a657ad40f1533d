"""The conditions that the statechart and the decision table test, with their diagram labels."""

from statecharts.messages.payloads import DiscardTurn, TurnStarted
from statecharts.model import entitlements
from statecharts.model.entitlements import presence_at_end
from statecharts.model.presence import Presence
from statecharts.model.step import Step
from statecharts.notation import Guard
from statecharts.policies.policy import Policy


def uncovered_reason(step: Step) -> str | None:
    """Return why the policy does not cover the turn that an event starts, or None if it does."""
    start = step.payload(TurnStarted)
    return step.policy.uncovered_reason(start.format, start.kind, start.variant)


def _is_present(step: Step) -> bool:
    """Return whether a timeout counts as the player's own: no disconnect is known to explain it."""
    presence = step.seat.presence()
    if step.turn.grace:
        return presence is Presence.CONNECTED
    return presence is not Presence.DISCONNECTED or presence_at_end(step) is Presence.CONNECTED


def is_unknown(step: Step) -> bool:
    """Return whether the player's gateway is silent, or was at the end of the turn."""
    return Presence.UNKNOWN in (step.seat.presence(), presence_at_end(step))


def _is_protected(step: Step) -> bool:
    """Return whether a disconnect earns all-in protection, even if only a reconnect reveals it."""
    turn, protection = step.turn, step.turn.policy.all_in_protection
    if protection is None or not entitlements.has_protection(step):
        return False
    if (step.seat.presence() if turn.grace else presence_at_end(step)) is Presence.CONNECTED:
        return False
    reason = entitlements.disconnect_reason(step)
    return is_unknown(step) or reason not in protection.not_for_reasons


def _check_has_waited(step: Step) -> bool:
    qualified = entitlements.qualifies_for_grace(step.turn)
    return step.turn.grace is not None or (qualified and not entitlements.forfeits_grace(step))


def _exceeds_disconnect_limit(step: Step) -> bool:
    limit = step.turn.policy.grace_uses_per_turn
    is_known = step.seat.presence() is Presence.DISCONNECTED
    # A gateway's expiry also starts a grace period, but only a reconnect precedes a further use.
    return limit is not None and min(step.grace.uses, step.turn.reconnects) >= limit and is_known


def _always_buffers(policy: Policy) -> bool:
    """Return whether every turn that clauses I.i, I.ii.A and D6 leave undecided has a buffer."""
    has_exceptions = (
        policy.can_use_up_grace
        or policy.disconnected_before_turn != "same"
        or policy.free_check != "at_turn_end"
        or policy.storm.hold_seconds
        or policy.covers_bring_ins
        or policy.covers_draws
    )
    return bool(policy.buffer_if_connected) and not has_exceptions


def _holds(policy: Policy) -> bool:
    return policy.storm.hold_seconds > 0


# fmt: off
# The turn
uncovered = Guard("not covered by the policy", uncovered_reason)
starts_discard = Guard("discard", lambda step: isinstance(step.event.data, DiscardTurn))
discard = Guard("discard", lambda step: step.turn.kind == "discard")
bring_in = Guard("bring-in", lambda step: step.turn.kind == "bring_in",
    possible=lambda policy: policy.covers_bring_ins)
draw = Guard("draw", lambda step: step.turn.kind == "draw",
    possible=lambda policy: policy.covers_draws)
card_chosen = Guard("card chosen", lambda step: step.turn.choice and step.turn.choice.card)
can_check = Guard("can check", lambda step: not step.turn.stakes.bet)
free_check = Guard("can check", can_check.test,
    possible=lambda policy: policy.free_check != "never")
checks_at_once = Guard("can check",
    lambda step: step.turn.kind == "betting" and not step.turn.stakes.bet
        and step.turn.policy.free_check == "at_turn_end",
    possible=lambda policy: policy.free_check == "at_turn_end")
check_forbidden = Guard("nothing to call, no free check",
    lambda step: not step.turn.stakes.bet and step.turn.policy.free_check == "never",
    possible=lambda policy: policy.free_check == "never")
check_waited = Guard("after extra time", _check_has_waited,
    possible=lambda policy: policy.free_check == "after_grace" or _holds(policy),
    certain=lambda policy: policy.free_check == "after_grace"
        and (policy.grace_eligibility, policy.disconnected_before_turn) == ("nothing", "same"))
nothing_in_pot = Guard("facing a bet, nothing in the pot",
    lambda step: step.turn.stakes.bet and not step.turn.stakes.contributed
        and step.turn.policy.grace_eligibility != "nothing",
    possible=lambda policy: policy.grace_eligibility != "nothing")

# The player
connected = Guard("connected", lambda step: step.seat.presence() is Presence.CONNECTED)
disconnected = Guard("disconnected", entitlements.is_disconnected)
present = Guard("not disconnected", _is_present,
    possible=lambda policy: policy.on_connected_timeout != "engine" or policy.grace
        or _holds(policy))
unknown = Guard("gateway silent", is_unknown)
away = Guard("marked away", lambda step: step.turn.away_at is not None,
    possible=lambda policy: policy.away_status != "not_offered")
checks_if_away = Guard("can check",
    lambda step: not step.turn.stakes.bet and step.turn.policy.away_status == "check_else_fold",
    possible=lambda policy: policy.away_status == "check_else_fold")
left_to_engine = Guard("not disconnected",
    lambda step: step.turn.policy.on_connected_timeout == "engine" and _is_present(step)
        and not _is_protected(step),
    possible=lambda policy: policy.on_connected_timeout == "engine")

# Time that the player is owed
has_bank = Guard("has a time bank", entitlements.has_bank)
in_bank = Guard("in the time bank", lambda step: step.turn.in_bank)
has_buffer = Guard("events may be in transit", entitlements.buffer_length,
    possible=lambda policy: policy.buffer or (policy.report_wait and policy.favours_disconnected),
    certain=_always_buffers)
no_fixed_buffer = Guard("no fixed buffer",
    lambda step: not step.turn.policy.buffer,
    possible=lambda policy: not policy.buffer, certain=lambda policy: not policy.buffer)
grace_owed = Guard("grace period owed", entitlements.is_owed_grace,
    possible=lambda policy: policy.grace)
minimum_owed = Guard("reconnected just before the turn ended", entitlements.is_owed_minimum,
    possible=lambda policy: policy.min_after_reconnect)
had_grace = Guard("grace period expired", lambda step: step.turn.grace is not None,
    possible=lambda policy: policy.grace or _holds(policy))
no_grace_offered = Guard("no grace period offered", lambda step: not step.turn.policy.grace,
    possible=lambda policy: not policy.grace, certain=lambda policy: not policy.grace)
grace_used_up = Guard("no grace time left", lambda _: True,
    possible=lambda policy: policy.can_use_up_grace)
forfeited = Guard("disconnected before the turn",
    lambda step: step.turn.stakes.bet and not step.turn.grace
        and entitlements.qualifies_for_grace(step.turn) and entitlements.forfeits_grace(step),
    possible=lambda policy: policy.disconnected_before_turn == "no_grace")
too_many_disconnects = Guard("disconnect limit reached", _exceeds_disconnect_limit,
    possible=lambda policy: policy.grace_uses_per_turn)
protected = Guard("all-in protection", _is_protected,
    possible=lambda policy: policy.all_in_protection)

# Disconnect storms
storm = Guard("disconnect storm", entitlements.is_owed_hold, possible=_holds)
no_storm = Guard("no disconnect storm", lambda step: not entitlements.storm_hold(step),
    certain=lambda policy: not _holds(policy))
held = Guard("held before", lambda step: step.grace.is_held, possible=_holds)
# fmt: on
