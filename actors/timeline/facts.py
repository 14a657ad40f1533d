"""Work out a turn's `Facts`, from the seat and not from the timeline, which may omit entries."""

from msgspec.structs import replace

from actors.contract.audit import NO_FACTS, Facts
from actors.timeline.timeline import Timeline
from statecharts.base.digests import digest64
from statecharts.base.time import MILLISECOND, Reading, to_rfc3339
from statecharts.machine import Outcome
from statecharts.messages.outputs import DecisionMade
from statecharts.model.entitlements import disconnect_reason, has_protection
from statecharts.model.impairment import time_held, time_stopped
from statecharts.model.presence import (
    Presence,
    Session,
    Sessions,
    SessionStatus,
    find_presence,
    last_ended_session,
)
from statecharts.model.seat import Seat
from statecharts.model.step import Step
from statecharts.policies.rules import Action, Rule


def find_facts(seat: Seat, used: Reading, stopped: int = 0, held: int = 0) -> Facts:
    """Return the facts of a seat's turn, which ends at the reading `used`.

    Args:
        seat: The seat before the step that ended the turn.
        used: The reading of the turn's clock when the turn ended.
        stopped: For how long the cut-off stop and holds have stopped the clock.
        held: For how long holds have stopped it.
    """
    turn = seat.turn
    assert turn is not None  # noqa: S101 - the seat is from before the turn's end
    turn_time = turn.end
    extra_time = 0
    # Without `grace`, the player got at most the buffer. That alone does not count as extra time,
    # because a connected player gets the buffer too.
    if grace := turn.grace:
        turn_time += grace.extension
        counted = min(max(used, grace.extended_until), grace.end)
        if counted >= grace.start + grace.extension:
            extra_time = max(0, counted - turn_time)

    free_time = 0
    # In an impaired turn, all the time beyond the turn timer is reported as free time, and none of
    # it as extra time.
    if turn.impairment:
        beyond_timer = min(used, turn.end) + stopped - turn.timer_end
        free_time = max(0, beyond_timer) + extra_time
        extra_time = 0

    session = None
    if turn.disconnects:
        session = _find_loss(seat.sessions, seat.player, seat.presence())
    return Facts(
        presence=seat.presence().value,
        disconnects=turn.disconnects,
        reconnects=turn.reconnects,
        disconnected_at=to_rfc3339(session.since) if session else None,
        lost_to_gateway=session is not None and _has_failed(session),
        turn_time_ms=turn_time // MILLISECOND,
        elapsed_ms=used // MILLISECOND,
        extra_time_ms=extra_time // MILLISECOND,
        free_time_ms=free_time // MILLISECOND,
        impairment=turn.impairment.value if turn.impairment else None,
        held_ms=held // MILLISECOND if turn.holds else 0,
        stopped_ms=stopped // MILLISECOND if turn.holds else 0,
    )


def find_uncovered_facts(seat: Seat, timeline: Timeline) -> Facts:
    """Return the facts of a turn that was left to the engine.

    The service runs no timers for such a turn, so only the facts about the player's connection are
    updated.
    """
    player = digest64(timeline.player_id)
    presence = find_presence(seat.sessions, player, timeline.start_fields.get("connected"))
    session = None
    if presence is not Presence.CONNECTED:
        session = _find_loss(seat.sessions, player, presence)

    return replace(
        timeline.facts or NO_FACTS,
        presence=presence.value,
        disconnected_at=to_rfc3339(session.since) if session else None,
        lost_to_gateway=session is not None and _has_failed(session),
    )


def as_step(outcome: Outcome, seat: Seat) -> Step:
    """Return the `Step` that the statechart's rules read, for the seat before or after a step."""
    assert seat.turn is not None  # noqa: S101 - the rules concern a turn
    context = outcome.context
    policy = seat.turn.policy
    return Step(seat, outcome.cause, outcome.at, outcome.date, policy, context, context.table)


def used_time(outcome: Outcome) -> tuple[Reading, int, int]:
    """Return the times that `find_facts` takes, for a step that ended a turn.

    If an action ended the turn, none of them includes the time that the action spent in transit.
    """
    step = as_step(outcome, outcome.before)
    return step.used, time_stopped(step), time_held(step)


def find_protection_denial(outcome: Outcome, decision: DecisionMade) -> str | None:
    """Return the disconnect's reason, if that is why a decision gave no all-in protection.

    A reader of the timeline could not work this out, because the timeline has no entry for a
    disconnect from before the turn.
    """
    # A player who was away before the turn is folded whatever the reason.
    if decision.action is not Action.FOLD or decision.rule is Rule.AWAY_BEFORE_TURN:
        return None
    turn = outcome.seat.turn
    if turn is None or turn.policy.all_in_protection is None:
        return None

    step = as_step(outcome, outcome.seat)
    reason = disconnect_reason(step)
    if has_protection(step) and reason in turn.policy.all_in_protection.not_for_reasons:
        return reason
    return None


def _find_loss(sessions: Sessions, player: int, presence: Presence) -> Session | None:
    """Return the session that ended last, preferring one on a silent gateway."""
    if presence is Presence.UNKNOWN:
        sessions = tuple(item for item in sessions if item.status is SessionStatus.SUSPENDED)
    return last_ended_session(sessions, player)


def _has_failed(session: Session) -> bool:
    end = session.end
    if session.status is SessionStatus.SUSPENDED:
        return True
    if end is None or not end.is_by_operator:
        return False
    # A gateway that stops is also held responsible for the disconnects of its last seconds (see
    # `presence.attribute_to_reset`). That makes the turn free, but does not show who was at fault.
    return not any(
        seen.date == end.date and not seen.is_by_operator for seen in session.disconnects
    )
