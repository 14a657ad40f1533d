"""What a player is owed when their time runs out: time bank, buffer, grace period and protection.

A player's time runs in this order: the turn timer, the time bank, the buffer, the grace period. The
*end of the turn* (`Turn.end`) is the end of the time bank if that has started, and otherwise the
end of the turn timer. The *extra time* after the buffer (`Turn.grace`) is the grace period, or the
policy's minimum time to act after a reconnect.

A player's *presence* is connected, disconnected, or unknown because their gateway is silent. What
the player is owed depends mainly on their presence at the end of the turn (`presence_at_end`), and
not on their presence now (`Seat.presence`). Suppose that the turn ends at 20 s:

- A player who disconnects at 19 s and returns at 21 s is connected now, but was not at the end.
  They are owed a grace period if the bet and their money in the pot qualify, even if the disconnect
  is reported only during the buffer.
- A player who disconnects at 21 s is disconnected now, but had their whole turn. They are owed no
  grace period.

The rules that skip a disconnected player's buffer or grace period, such as an immediate fold, use
`is_disconnected`, which requires the player to be disconnected at both moments. Whether the time
bank starts (`has_bank`) depends on the presence at the end of the turn timer, and not on the
presence now.

The length of a grace period comes from the policy's *tier* for the size of the pot (`GraceTier`).
The player's *limits* can shorten it: the grace budget, `grace_uses_per_hand` and
`consecutive_grace_seconds`. Depending on `grace_starts_at`, the period counts from the end of the
buffer or from the disconnect. In the second case it overlaps the turn, and may be over before the
turn is. In an impaired turn, presence and limits are ignored, and the period never counts from the
disconnect.

These functions only read a step. Times are readings of the turn's clock (see `model.clock`), and
clauses and assumptions are listed in `policies/adda52.md`.
"""

from statecharts.base.digests import digest64
from statecharts.base.time import MILLISECOND, Instant, Reading, from_seconds
from statecharts.model.clock import START, TurnClock
from statecharts.model.presence import LEFT, PING_INTERVAL, Presence, last_ended_session
from statecharts.model.step import Step
from statecharts.model.turn import Turn

# -- Presence


def turn_end_date(turn: Turn) -> Instant:
    """Return the end of the turn by the shard's clock or the engine's, whichever is later.

    `Turn.skew` is how far the engine's clock is known to be ahead, and is never negative.
    """
    return turn.clock.instant(turn.end) + turn.skew


def presence_at_end(step: Step) -> Presence:
    """Return the player's presence at the end of the turn, as far as it has been reported.

    Once `Turn.presence_at_end` records that the player was not connected, that value stands. Until
    then the sessions decide, and any disconnect that is dated after the end is ignored.
    """
    turn = step.turn
    if turn.presence_at_end is not Presence.CONNECTED:
        return turn.presence_at_end
    return step.seat.presence(turn_end_date(turn))


def is_disconnected(step: Step) -> bool:
    """Return whether the player was disconnected at the end of the turn, and is disconnected now.

    This is always False in an impaired turn, where the player gets the benefit of the doubt.
    """
    return (
        not step.turn.impairment
        and step.seat.presence() is Presence.DISCONNECTED
        and presence_at_end(step) is Presence.DISCONNECTED
    )


def is_certainly_disconnected(step: Step) -> bool:
    """Return whether `is_disconnected` holds, and the connection cannot have outlasted the turn."""
    if not is_disconnected(step):
        return False
    # If no buffer has started, the disconnect was already known when the turn's time ran out.
    is_reported_in_turn = not step.turn.buffer
    if is_reported_in_turn or disconnect_reason(step) == LEFT:
        return True
    # A disconnect is dated at the last pong, so allow a margin of `PING_INTERVAL`. A player who
    # watches the timer end at 10 s and then closes the app may be reported as disconnected at
    # 9.6 s. Without the margin, `needs_early_choice` would cost them the card that they had
    # selected during the timer.
    return step.seat.presence(turn_end_date(step.turn) - PING_INTERVAL) is Presence.DISCONNECTED


def disconnect_reason(step: Step) -> str | None:
    """Return the gateway's `reason` for the disconnect that cost the player their turn, if known.

    That is the disconnect in effect at the end of the turn or, if the turn has extra time, now.
    """
    seat = step.seat
    turn = step.turn
    until = step.at if turn.grace else turn_end_date(turn)
    own = [item for item in seat.sessions if item.player == seat.player]
    earlier = [item for item in own if (item.connected_at or 0) <= until]
    session = last_ended_session(earlier, seat.player)
    if session is None or session.end is None or any(item.is_live for item in earlier):
        # No gateway has reported this disconnect. Only the engine or a reconnect revealed it.
        return None
    # Ignore a disconnect that is dated after `until`. It did not cost the player their turn, but
    # its reason could deny them all-in protection (the policy's `not_for_reasons`).
    if session.since <= until:
        return session.end.reason
    return None


# -- Time bank and buffer


def has_bank_if_disconnected(turn: Turn) -> bool:
    """Return whether the policy starts the time bank of a disconnected player (clause T4)."""
    match turn.policy.time_bank_while_disconnected:
        case "always":
            return True
        case "with_money_in_pot":
            return turn.stakes.contributed > 0
        case "if_grace_eligible":
            return qualifies_for_grace(turn)
        case "never":
            return False


def has_bank(step: Step) -> bool:
    """Return whether the player is owed a time bank that has not started."""
    turn = step.turn
    if turn.in_bank or not turn.bank:
        return False
    is_present = presence_at_end(step) is Presence.CONNECTED
    return is_present or turn.impairment is not None or has_bank_if_disconnected(turn)


def buffer_length(step: Step) -> int:
    """Return how long to wait for events in transit after the end of the turn (clause T7)."""
    policy = step.turn.policy
    if is_disconnected(step):
        return policy.buffer if is_owed_grace(step) else 0

    wait = policy.buffer_if_connected
    if grace_length(step) or has_protection(step):
        # A disconnect may not have been reported yet. Its report would earn the player a grace
        # period or all-in protection, so wait for it.
        wait = policy.report_wait
    if step.turn.impairment:
        wait = max(wait, policy.buffer)
    return wait


# -- Grace period


def qualifies_for_grace(turn: Turn) -> bool:
    """Return whether the bet and pot entitle a disconnected player to grace (clause I.ii.B)."""
    policy = turn.policy
    stakes = turn.stakes
    return (
        turn.kind == "betting"
        and bool(policy.grace)
        and (policy.grace_eligibility == "nothing" or stakes.contributed > 0)
        and (stakes.bet > 0 or policy.free_check != "at_turn_end")
    )


def forfeits_grace(step: Step) -> bool:
    """Return whether a disconnect before the turn denies the grace period (assumption 8)."""
    return (
        step.turn.policy.disconnected_before_turn == "no_grace"
        and is_disconnected(step)
        and not step.turn.buffer  # a report that arrives in the buffer never denies grace
        and _left_before_turn(step)
    )


def _left_before_turn(step: Step) -> bool:
    """Return whether a disconnected player had certainly left when the turn started."""
    last_contact = _last_contact(step)
    if last_contact is None:  # Only the engine reported the disconnect, in `turn.started`.
        return True
    # The last contact is the last pong, so allow a margin of `PING_INTERVAL`. A socket that closes
    # 0.1 s after the turn starts may have had its last pong 0.9 s before the turn.
    return _full_clock(step).reading(last_contact + PING_INTERVAL) <= START


def is_owed_grace(step: Step) -> bool:
    """Return whether a grace period follows the buffer."""
    turn = step.turn
    if not qualifies_for_grace(turn):
        return False
    if turn.impairment:
        return True
    if presence_at_end(step) is Presence.CONNECTED or forfeits_grace(step):
        return False
    if turn.policy.grace_starts_at == "disconnect":
        _, grace_end = grace_period(step)
        return grace_end > turn.end
    return _grace_limit(step) != 0


def grace_length(step: Step) -> int:
    """Return the length of a full grace period within the player's limits, or 0 if none applies."""
    if not qualifies_for_grace(step.turn):
        return 0
    period = _tier_length(step.turn)
    limit = _grace_limit(step)
    return period if limit is None else min(period, limit)


def grace_period(step: Step) -> tuple[Reading, Reading]:
    """Return the start and end of the grace period.

    The period may be empty. If it counts from the disconnect, it may end before the turn does.
    """
    turn = step.turn
    if turn.policy.grace_starts_at == "turn_end" or turn.impairment:
        start = turn.end + turn.policy.buffer
        return start, start + grace_length(step)

    disconnect = _disconnect_reading(step)
    # One disconnect can span several turns. Start after the time that an earlier turn has already
    # charged, so that the player does not pay for that time twice.
    charged_until = _full_clock(step).reading(step.account.charged_until)
    start = max(disconnect, min(charged_until, START))
    end = min(disconnect + _tier_length(turn), start + grace_length(step))
    return start, end


def is_grace_limited(step: Step) -> bool:
    """Return whether the player's limits make the grace period shorter than the policy's tier."""
    start, end = grace_period(step)
    if step.turn.policy.grace_starts_at == "disconnect" and not step.turn.impairment:
        start = _disconnect_reading(step)
    return end < start + _tier_length(step.turn)


def is_owed_minimum(step: Step) -> bool:
    """Return whether the player reconnected during the turn, and has minimum time to act left.

    The policy's `min_seconds_after_return` counts from the reconnect, so it can outlast the turn.
    It applies only to a player who could get a grace period.
    """
    return step.turn.minimum_end > step.now and grace_length(step) > 0


def budget_left(step: Step, turn: Turn) -> int | None:
    """Return the player's remaining grace budget, or None if the policy has no budget."""
    budget = turn.policy.budget
    if budget is None:
        return None
    return step.account.remaining(budget, digest64(turn.hand_id))


def budget_left_ms(step: Step, turn: Turn) -> int | None:
    """Return `budget_left` in whole milliseconds, as messages give it."""
    left = budget_left(step, turn)
    if left is None:
        return None
    return left // MILLISECOND


def _tier_length(turn: Turn) -> int:
    return turn.policy.grace_period(turn.stakes.pot, turn.stakes.big_blind, turn.turn_time)


def _grace_limit(step: Step) -> int | None:
    """Return the longest grace period that the player's limits allow, or None for no limit."""
    turn = step.turn
    policy = step.turn.policy
    if turn.impairment:  # An impaired turn is free, so the limits do not apply.
        return None
    per_hand = policy.grace_uses_per_hand
    if per_hand and step.account.for_hand(digest64(turn.hand_id)).hand_uses >= per_hand:
        return 0

    budget = budget_left(step, turn)
    series = policy.consecutive_grace_seconds
    if not series:
        return budget
    position = min(step.account.disconnected_turns, len(series) - 1)
    limit = from_seconds(series[position])
    if budget is None:
        return limit
    return min(budget, limit)


def _disconnect_reading(step: Step) -> Reading:
    """Return the reading at which the player disconnected, but at most the end of the turn.

    For a player who is connected now, this is the latest possible time: the end of the turn. If
    only the engine reported the disconnect, in `turn.started`, this is the start of the turn.
    """
    turn = step.turn
    if step.seat.presence() is Presence.CONNECTED:
        return turn.end
    last_contact = _last_contact(step)
    if last_contact is None:  # no gateway has reported a disconnect
        return START
    return min(turn.end, _full_clock(step).reading(last_contact))


def _last_contact(step: Step) -> Instant | None:
    """Return from when a player counts as disconnected, if a gateway has reported it."""
    session = last_ended_session(step.seat.sessions, step.seat.player)
    if session is None:
        return None
    return session.end_counts_from(step.turn.policy.report_wait)


def _full_clock(step: Step) -> TurnClock:
    """Return the turn's clock, also stopped for the pauses and outages before the turn started.

    Use this clock to read an instant before the turn, such as an earlier disconnect.
    """
    clock = step.turn.clock
    stops = [*step.table.pauses, *step.context.outages]
    if clock.paused_at is not None:
        stops.append((clock.paused_at, clock.started))
    earlier = [(start, min(end, clock.started)) for start, end in stops if start < clock.started]
    return clock.stop(earlier)


# -- Discards


def needs_early_choice(step: Step) -> bool:
    """Return whether only a choice from before the discard timer counts (clauses D6a and D6b)."""
    return step.turn.policy.discard_choice == "before_timer" and is_certainly_disconnected(step)


def find_choice(step: Step) -> str | None:
    """Return the chosen card that counts, if any."""
    choice = step.turn.early_choice if needs_early_choice(step) else step.turn.choice
    return choice.card if choice else None


# -- All-in protection


def protection_left(step: Step) -> int | None:
    """Return the remaining uses of all-in protection, or None if the policy does not offer it.

    A count that the engine sent in `turn.started` takes precedence over the player's account.
    """
    protection = step.turn.policy.all_in_protection
    reported = step.turn.stakes.protection_left
    if protection is None:
        return None
    if reported is not None:
        return reported
    return max(0, protection.uses - len(step.account.protection_uses))


def has_protection(step: Step) -> bool:
    """Return whether the player faces a bet with money in the pot, and has protection left."""
    stakes = step.turn.stakes
    return bool(stakes.bet and stakes.contributed and protection_left(step))
