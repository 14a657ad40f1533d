"""Work out a turn's `Facts`: the time that the player got, and whether the operator caused it.

The recorder updates a `Tally` at each step, because a timeline omits entries and a seat forgets
sessions. `model.clock` explains instants and readings.
"""

from __future__ import annotations

from msgspec.structs import replace

from actors.timeline.timeline import Facts, Tally
from statecharts.admission import Admission
from statecharts.base.states import PRESENCE_TRIGGERS, Trigger
from statecharts.base.time import MILLISECOND, Instant, from_seconds, to_rfc3339
from statecharts.machine import Outcome
from statecharts.messages.payloads import TurnExtended
from statecharts.model.entitlements import is_in_doubt
from statecharts.model.presence import (
    GATEWAY_RESET,
    Presence,
    Session,
    SessionStatus,
    last_ended_session,
)
from statecharts.model.seat import Seat
from statecharts.model.step import Step
from statecharts.model.turn import Turn


def start_tally(seat: Seat) -> Tally:
    """Return the tally of a turn that has just started."""
    session = _find_loss(seat) if seat.presence() is not Presence.CONNECTED else None
    is_cut_off = session is not None and _has_failed(session)
    return Tally(gateway_failed=is_cut_off, is_cut_off=is_cut_off)


def update_tally(tally: Tally, outcome: Outcome) -> Tally:
    """Return the tally after a step."""
    old, new = outcome.before.turn, outcome.seat.turn
    if old is None or new is None or old.decision or old.turn_id != new.turn_id:
        return tally
    if outcome.trigger in PRESENCE_TRIGGERS and not outcome.admission.is_ignored:
        tally = _follow_presence(tally, outcome)
    if outcome.trigger is Trigger.GATEWAY_EXPIRED and _was_abandoned(outcome, old):
        tally = _cut_off(tally, old, outcome.date)
    ends_turn_time = old.grace is None and (new.grace or new.decision)
    if ends_turn_time and (tally.is_cut_off or is_in_doubt(_view(outcome, outcome.seat))):
        return _excuse(tally, 0)
    if old.grace and outcome.admission is Admission.EXTENDED:
        seconds = _view(outcome, outcome.seat).payload(TurnExtended).seconds
        return replace(tally, late_extension=tally.late_extension + from_seconds(seconds))
    return tally


def find_facts(tally: Tally, seat: Seat, used: int) -> Facts:
    """Return the facts of a seat's turn, which ends at the reading `used`."""
    turn = seat.turn
    assert turn is not None  # noqa: S101 - the seat is from before the turn's end
    turn_time, excused_from = turn.end + tally.late_extension, tally.excused_from
    # Without the state `grace`, the player got only the buffer, which anyone gets.
    counted = min(used, turn.grace.end) if turn.grace else 0
    if excused_from is not None:
        counted = min(counted, excused_from)
    session = _find_loss(seat) if turn.disconnects else None
    return Facts(
        presence=seat.presence().value,
        disconnects=turn.disconnects,
        reconnects=turn.reconnects,
        disconnected_at=to_rfc3339(session.since) if session else None,
        lost_to_gateway=session is not None and _has_failed(session),
        gateway_failed=tally.gateway_failed,
        turn_time_ms=turn_time // MILLISECOND,
        elapsed_ms=used // MILLISECOND,
        extra_time_ms=max(0, counted - turn_time) // MILLISECOND,
        excused=excused_from is not None,
    )


def used_time(outcome: Outcome) -> int:
    """Return the reading at which a step ended the turn, without an action's time in transit."""
    return _view(outcome, outcome.before).used


def _follow_presence(tally: Tally, outcome: Outcome) -> Tally:
    seat, turn = outcome.seat, outcome.before.turn
    assert turn is not None  # noqa: S101 - checked by the caller
    own = [session for session in seat.sessions if session.player == seat.player]
    # A failure may be detected only after the player has reconnected to another gateway.
    failures = [
        session.since
        for session in own
        if session not in outcome.before.sessions
        and _has_failed(session)
        and not any(_was_live(other, session.since) for other in own)
    ]
    if seat.presence() is not Presence.CONNECTED:
        if (session := _find_loss(seat)) is None or not _has_failed(session):
            return replace(tally, is_cut_off=False)
        failures.append(session.since)
    if failures:
        return _cut_off(tally, turn, min(failures))
    is_second_session = (
        outcome.admission is Admission.RECONNECTED
        and outcome.before.presence() is Presence.CONNECTED
    )
    return replace(tally, is_cut_off=False) if is_second_session else tally


def _was_abandoned(expiry: Outcome, turn: Turn) -> bool:
    """Return whether a `sole` connect had already replaced the player's only, silent sessions."""
    seat, last_heartbeat = expiry.seat, expiry.date
    own = [item for item in seat.sessions if item.player == seat.player]
    live = [item for item in own if _was_live(item, last_heartbeat)]
    return bool(live) and all(
        item.source == _view(expiry, seat).source
        and item.status is SessionStatus.KILLED
        and item.since > turn.clock.started
        for item in live
    )


def _cut_off(tally: Tally, turn: Turn, failed_at: int) -> Tally:
    tally = replace(tally, gateway_failed=True, is_cut_off=True)
    return _excuse(tally, turn.clock.reading(Instant(failed_at))) if turn.grace else tally


def _find_loss(seat: Seat) -> Session | None:
    """Return the session that ended last, preferring one on a silent gateway."""
    sessions = seat.sessions
    if seat.presence() is Presence.UNKNOWN:
        sessions = tuple(item for item in sessions if item.status is SessionStatus.SUSPENDED)
    return last_ended_session(sessions, seat.player)


def _has_failed(session: Session) -> bool:
    is_reset = session.end is not None and session.end.reason == GATEWAY_RESET
    return is_reset or session.status is SessionStatus.SUSPENDED


def _was_live(session: Session, at: int) -> bool:
    if session.connected_at is None or session.status is SessionStatus.GONE:
        return False
    return session.connected_at <= at and (session.end is None or session.end.date > at)


def _excuse(tally: Tally, reading: int) -> Tally:
    if tally.excused_from is not None and tally.excused_from <= reading:
        return tally
    return replace(tally, excused_from=reading)


def _view(outcome: Outcome, seat: Seat) -> Step:
    assert seat.turn is not None  # noqa: S101 - checked by the callers
    context, policy = outcome.context, seat.turn.policy
    return Step(seat, outcome.cause, outcome.at, outcome.date, policy, context, context.table)
