"""Effects that postpone deadlines (extensions, pauses, outages), and timer arithmetic."""

from __future__ import annotations

from statecharts.base.digests import digest64
from statecharts.base.states import State, Trigger
from statecharts.base.time import from_seconds
from statecharts.model.context import skip_outages
from statecharts.model.presence import PresenceSnapshot, sessions_at
from statecharts.model.seat import MAX_EXTENSIONS, MAX_PAUSES, Turn
from statecharts.model.step import OutageDetected, Step
from statecharts.model.transitions import Transition


def extend_turn(step: Step, row: Transition) -> None:
    """Extend the turn time or the running time bank."""
    keep_extension(step, row)
    turn, extension = step.turn, from_seconds(step.data.seconds)
    assert turn.deadline is not None  # noqa: S101 - nothing is decided yet
    original_end = (turn.end_snapshots[0].at if turn.end_snapshots else turn.deadline) + extension
    deadline = schedule(step, original_end)
    turn = turn._replace(end_snapshots=(), deadline=deadline)
    if row.source is State.TIME_BANK:
        turn = turn._replace(bank=turn.bank + extension)
    step.seat.turn = (
        with_end_snapshots(step, turn, original_end) if deadline != original_end else turn
    )
    step.rescheduled_by = Trigger.TURN_EXTENDED


def keep_extension(step: Step, _row: Transition) -> None:
    """Store the extension for a later turn and for duplicate detection."""
    step.seat.extensions = (*step.seat.extensions, step.extension())[-MAX_EXTENSIONS:]


def stop_clock(step: Step, _row: Transition) -> None:
    """Pause the turn's timers."""
    since = max(step.effective_time, step.turn.started)
    step.seat.turn = step.turn._replace(paused_at=since)
    step.rescheduled_by = Trigger.TABLE_PAUSED


def start_clock(step: Step, row: Transition) -> None:
    """Resume the turn's timers, postponing each by the length of the pause.

    The pause lasts until the resume event arrives, whatever its timestamp.
    """
    turn = step.turn
    assert turn.paused_at is not None  # noqa: S101 - checked by the guard
    paused_at, pause = turn.paused_at, max(0, step.at - turn.paused_at)

    def later(instant: int | None) -> int | None:
        return None if instant is None else schedule(step, instant + pause)

    deadline = later(turn.deadline)
    credit = (deadline or 0) - (turn.deadline or 0) if row.source is State.TIME_BANK else 0
    step.seat.turn = turn._replace(
        paused_at=None,
        pauses=(*turn.pauses, (paused_at, paused_at + pause))[-MAX_PAUSES:],
        away_action_at=later(turn.away_action_at),
        charged_from=None if turn.charged_from is None else turn.charged_from + pause,
        deadline=deadline,
        buffer_end=later(turn.buffer_end),
        grace_end=later(turn.grace_end),
        bank_credit=turn.bank_credit + credit,
        end_snapshots=tuple(
            _shift_snapshot(snapshot, paused_at, pause) for snapshot in turn.end_snapshots
        ),
    )
    step.rescheduled_by = row.trigger


def move_turn_end(step: Step, row: Transition) -> None:
    """Postpone the turn end after an outage and snapshot presence at the original end."""
    assert isinstance(step.event, OutageDetected)  # noqa: S101 - only an interruption moves
    deadline = step.turn.deadline
    assert deadline is not None  # noqa: S101 - nothing is decided yet
    if skip_outages(deadline, (step.event.outage,)) != deadline:  # else the answer alone is moved
        step.seat.turn = with_end_snapshots(step, step.turn, deadline)
    move_deadlines(step, row)


def move_deadlines(step: Step, row: Transition) -> None:
    """Move deadlines within an outage to its end, without charging the time bank."""
    assert isinstance(step.event, OutageDetected)  # noqa: S101 - only an interruption moves
    turn, interruptions = step.turn, (step.event.outage,)

    def moved(instant: int | None) -> int | None:
        return None if instant is None else skip_outages(instant, interruptions)

    deadline = moved(turn.deadline)
    step.rescheduled_by = Trigger.OUTAGE
    later = (deadline or 0) - (turn.deadline or 0)
    credit = later if row.source is State.TIME_BANK else 0
    step.seat.turn = turn._replace(
        charged_from=None if turn.charged_from is None else turn.charged_from + later,
        deadline=deadline,
        away_action_at=moved(turn.away_action_at),
        buffer_end=moved(turn.buffer_end),
        grace_end=moved(turn.grace_end),
        bank_credit=turn.bank_credit + credit,
    )


def schedule(step: Step, instant: int) -> int:
    """Move a deadline to the end of any outage that contains it."""
    moved = skip_outages(instant, step.context.outages)
    if moved != instant:
        step.rescheduled_by = Trigger.OUTAGE
    return moved


def cap_at_pause(turn: Turn, instant: int) -> int:
    """Cap an instant at the time when the turn was paused."""
    return instant if turn.paused_at is None else min(instant, turn.paused_at)


def bank_used(step: Step, row: Transition, turn: Turn) -> int:
    """Return the time bank used when `row` leaves the turn's state, in microseconds."""
    if row.source is not State.TIME_BANK or turn.bank_started is None:
        return turn.bank_used
    return min(
        turn.bank, max(0, cap_at_pause(turn, step.at) - turn.bank_started - turn.bank_credit)
    )


def with_end_snapshots(step: Step, turn: Turn, original_end: int) -> Turn:
    """Add presence snapshots at the original end of a postponed turn, unless it has them.

    If a time bank was due to start at that time, snapshots are taken at its start (with and
    without late reports) and at its end.
    """
    if turn.end_snapshots:
        return turn
    if not turn.bank or turn.bank_started is not None:
        return turn._replace(end_snapshots=snapshot_presence(step, turn, original_end))
    known, late = snapshot_presence(step, turn, original_end)
    bank_end = snapshot_presence(step, turn, original_end + turn.bank)
    return turn._replace(end_snapshots=(known._replace(until=original_end), late, *bank_end))


def snapshot_presence(
    step: Step, turn: Turn, instant: int
) -> tuple[PresenceSnapshot, PresenceSnapshot]:
    """Return two presence snapshots of an instant; the one better for the player counts.

    The first accepts late reports for one buffer length. The second accepts them until the
    turn's actual buffer ends, which an outage may postpone.
    """
    player = digest64(turn.player_id)
    player_sessions = (session for session in step.seat.sessions if session.player == player)
    sessions = tuple(sessions_at(player_sessions, instant))
    return (
        PresenceSnapshot(instant, instant + turn.policy.buffer, sessions),
        PresenceSnapshot(instant, None, sessions),
    )


def _shift_snapshot(snapshot: PresenceSnapshot, paused_at: int, pause: int) -> PresenceSnapshot:
    """Shift the parts of a snapshot that were still in the future when the table paused."""
    at, until = snapshot.at, snapshot.until
    return snapshot._replace(
        at=at + pause if at > paused_at else at,
        until=until + pause if until is not None and until >= paused_at else until,
    )
