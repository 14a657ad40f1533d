"""Whether a turn is *impaired*: affected by a failure on the operator's side.

A turn is impaired once either of these happens between its start and its decision:

- A gateway on which the player depends is silent or is reset (see `presence.current_sessions`).
- The service stops or moves the turn's clock, and the player is not connected throughout the turn.
  One who is gets back just the stopped time.

Nobody can know what the player would have done without the failure. An impaired turn therefore gets
the most time that its policy could give (`entitlements`), and costs the player nothing (`actions`).
Only this module sets `Turn.impairment`, and nothing clears it.
"""

from statecharts.base.states import Impairment
from statecharts.model.presence import Session, Sessions, SessionStatus, current_sessions
from statecharts.model.step import Step


def record_clock_fault(step: Step, cause: Impairment) -> None:
    """Record that the service has stopped or moved the turn's clock."""
    step.turn.clock_fault = step.turn.clock_fault or cause
    update(step)


def update(step: Step, before: Sessions = ()) -> None:
    """Impair the open turn if a failure has affected it.

    Args:
        step: A step whose input has been applied to the seat's sessions.
        before: The sessions before a presence event, or those opened before the turn's start.
    """
    turn = step.turn
    # A new session counts as an interruption: the old one's disconnect may be reported much later.
    clock_fault = turn.clock_fault if turn.disconnects or turn.reconnects else None
    turn.impairment = turn.impairment or _find_gateway_failure(step, before) or clock_fault


def is_silent(step: Step, session: Session) -> bool:
    """Return whether a session's gateway has fallen silent, and so hides the player's presence."""
    is_suspended = session.status is SessionStatus.SUSPENDED
    return is_suspended or (not session.is_live and session.source in step.context.silent_gateways)


def _find_gateway_failure(step: Step, before: Sessions) -> Impairment | None:
    seat, started = step.seat, step.turn.date
    watched = {session.id for session in current_sessions(seat.sessions, seat.player)}
    if before:
        watched.update(session.id for session in current_sessions(before, seat.player))
        # The player may have replaced a session on a dead gateway before its failure was detected.
        replaced = (session for session in before if session.status is SessionStatus.KILLED)
        watched.update(item.id for item in replaced if item.since > max(step.date, started))
    for session in seat.sessions:
        if session.id not in watched or session.player != seat.player:
            continue
        if is_silent(step, session):
            return Impairment.GATEWAY_SILENT
        for reset in step.context.resets.get(session.source, ()):
            # After the shard's time has been set back, dates are later than arrival times.
            if session.opened < reset.date and max(reset.date, reset.end.arrival) >= started:
                return Impairment.GATEWAY_RESET
    return None
