"""Record why a grace period had its length.

A reader of the timeline could not work this out. A timeline has neither the policy's rules nor the
player's account, which holds what the player has used of their limits.
"""

from msgspec.structs import replace

from actors.contract.audit import GracePeriod, PotLimit
from actors.timeline.facts import as_step
from actors.timeline.timeline import Timeline
from statecharts.actions import return_end
from statecharts.base.time import MILLISECOND
from statecharts.machine import Outcome
from statecharts.model import entitlements
from statecharts.model.presence import Presence
from statecharts.model.step import Step
from statecharts.model.turn import Turn


def follow_grace_period(timeline: Timeline, outcome: Outcome) -> Timeline:
    """Return the timeline, updated if a step set or moved the end of the turn's grace period."""
    before = outcome.before.turn
    turn = outcome.seat.turn
    if before is None or turn is None or turn.grace is None or turn.decision:
        return timeline

    # Describe the grace period only when its length is set: when the extra time starts, and again
    # when the turn becomes impaired. At later steps, record only how far its end has moved. By
    # then, a reconnect or a refill of the budget may have lifted the limit that set the length.
    if before.grace is None or before.impairment is not turn.impairment:
        step = as_step(outcome, outcome.seat)
        if entitlements.is_owed_grace(step):
            return replace(timeline, grace_period=_describe(step))
    elif period := timeline.grace_period:
        moved_ms = period.moved_ms + _end_ms(turn) - _end_ms(before)
        return replace(timeline, grace_period=replace(period, moved_ms=moved_ms))
    return timeline


def _describe(step: Step) -> GracePeriod:
    turn = step.turn
    policy = turn.policy
    index = policy.find_tier(turn.stakes.pot, turn.stakes.big_blind)
    tier = policy.grace[index]
    allowed = entitlements.grace_length(step)
    _, end = entitlements.grace_period(step)
    # The wait in the buffer can outlast a short grace period. `actions.start_grace` then moves the
    # end of the extra time to the end of that wait. Do not count that move in `moved_ms`, where it
    # would look like the effect of a reconnect.
    end = max(end, min(step.grace.start, turn.buffer_end))
    # The period can count from the disconnect only in an unimpaired turn whose player is still
    # disconnected. If only a reconnect revealed the disconnect, it counts from the end of the turn.
    is_dated = not turn.impairment and step.seat.presence() is not Presence.CONNECTED

    lower_limit = None
    upper_limit = None
    limited_by = None
    if index and turn.stakes.big_blind and (previous := policy.grace[index - 1].bound):
        size, is_in_previous = previous
        lower_limit = PotLimit(big_blinds=size, inclusive=not is_in_previous)
    if tier.bound:
        size, is_inclusive = tier.bound
        upper_limit = PotLimit(big_blinds=size, inclusive=is_inclusive)
    if entitlements.is_grace_limited(step):
        is_budget = entitlements.budget_left(step, turn) == allowed
        limited_by = "budget" if is_budget else "consecutive_grace_seconds"
    return GracePeriod(
        tier_ms=tier.duration(turn.turn_time) // MILLISECOND,
        turn_time_factor=tier.turn_time_factor,
        pot_basis=policy.grace_pot_basis if len(policy.grace) > 1 else None,
        lower_limit=lower_limit,
        upper_limit=upper_limit,
        from_disconnect=policy.grace_starts_at == "disconnect" and is_dated,
        limited_by=limited_by,
        allowed_ms=allowed // MILLISECOND,
        moved_ms=_end_ms(turn) - end // MILLISECOND,
    )


def _end_ms(turn: Turn) -> int:
    """Return the reading at which the extra time would end without the engine's extensions."""
    assert turn.grace is not None  # noqa: S101 - the caller has checked
    return (return_end(turn) - turn.grace.extension) // MILLISECOND
