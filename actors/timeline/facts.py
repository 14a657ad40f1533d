"""Work out a turn's `Facts`. They come from the seat, because a timeline may omit entries."""

from actors.timeline.timeline import Facts
from statecharts.base.time import MILLISECOND, Reading, to_rfc3339
from statecharts.machine import Outcome
from statecharts.model.presence import (
    Presence,
    Session,
    SessionStatus,
    last_ended_session,
)
from statecharts.model.seat import Seat
from statecharts.model.step import Step


def find_facts(seat: Seat, used: Reading) -> Facts:
    """Return the facts of a seat's turn, which ends at the reading `used`."""
    turn = seat.turn
    assert turn is not None  # noqa: S101 - the seat is from before the turn's end
    turn_time, extra_time = turn.end, 0
    if grace := turn.grace:  # Otherwise the player got only the buffer, which anyone gets.
        turn_time += grace.extension
        counted = min(max(used, grace.extended_until), grace.end)
        if not turn.impairment and counted >= grace.start + grace.extension:
            extra_time = max(0, counted - turn_time)
    session = _find_loss(seat) if turn.disconnects else None
    return Facts(
        presence=seat.presence().value,
        disconnects=turn.disconnects,
        reconnects=turn.reconnects,
        disconnected_at=to_rfc3339(session.since) if session else None,
        lost_to_gateway=session is not None and _has_failed(session),
        turn_time_ms=turn_time // MILLISECOND,
        elapsed_ms=used // MILLISECOND,
        extra_time_ms=extra_time // MILLISECOND,
        impairment=turn.impairment and turn.impairment.value,
    )


def used_time(outcome: Outcome) -> Reading:
    """Return the reading at which a step ended the turn, without an action's time in transit."""
    seat, context = outcome.before, outcome.context
    assert seat.turn is not None  # noqa: S101 - the step ended it
    return Step(
        seat, outcome.cause, outcome.at, outcome.date, seat.turn.policy, context, context.table
    ).used


def _find_loss(seat: Seat) -> Session | None:
    """Return the session that ended last, preferring one on a silent gateway."""
    sessions = seat.sessions
    if seat.presence() is Presence.UNKNOWN:
        sessions = tuple(item for item in sessions if item.status is SessionStatus.SUSPENDED)
    return last_ended_session(sessions, seat.player)


def _has_failed(session: Session) -> bool:
    has_ended = session.end is not None and session.end.is_by_operator
    return has_ended or session.status is SessionStatus.SUSPENDED
