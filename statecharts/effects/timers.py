"""Effects that postpone deadlines (extensions, pauses, outages), and timer arithmetic."""

from __future__ import annotations

from statecharts.base.digests import short
from statecharts.base.states import State, Trigger
from statecharts.base.time import from_seconds
from statecharts.model.context import settled
from statecharts.model.presence import Attendance, as_of
from statecharts.model.seat import MAX_EXTENSIONS, MAX_PAUSES, Turn
from statecharts.model.step import Interrupted, Step
from statecharts.model.transitions import Row


def extend_turn(step: Step, row: Row) -> None:
    """Extend the turn time or the running time bank."""
    keep_extension(step, row)
    turn, extension = step.turn, from_seconds(step.data.seconds)
    assert turn.deadline is not None  # noqa: S101 - nothing is decided yet
    original_end = (turn.at_end[0].at if turn.at_end else turn.deadline) + extension
    deadline = settle(step, original_end)
    turn = turn._replace(at_end=(), deadline=deadline)
    if row.source is State.TIME_BANK:
        turn = turn._replace(bank=turn.bank + extension)
    step.seat.turn = ending(step, turn, original_end) if deadline != original_end else turn
    step.moved_by = Trigger.TURN_EXTENDED


def keep_extension(step: Step, _row: Row) -> None:
    """Store the extension for a later turn and for duplicate detection."""
    step.seat.extensions = (*step.seat.extensions, step.extension())[-MAX_EXTENSIONS:]


def stop_clock(step: Step, _row: Row) -> None:
    """Pause the turn's timers."""
    since = max(step.reference, step.turn.started)
    step.seat.turn = step.turn._replace(paused_at=since)
    step.moved_by = Trigger.TABLE_PAUSED


def start_clock(step: Step, row: Row) -> None:
    """Resume the turn's timers, postponing each by the length of the pause.

    The pause lasts until the resume event arrives, whatever its timestamp.
    """
    turn = step.turn
    assert turn.paused_at is not None  # noqa: S101 - checked by the guard
    paused_at, pause = turn.paused_at, max(0, step.at - turn.paused_at)

    def later(instant: int | None) -> int | None:
        return None if instant is None else settle(step, instant + pause)

    deadline = later(turn.deadline)
    credit = (deadline or 0) - (turn.deadline or 0) if row.source is State.TIME_BANK else 0
    step.seat.turn = turn._replace(
        paused_at=None,
        pauses=(*turn.pauses, (paused_at, paused_at + pause))[-MAX_PAUSES:],
        answer_at=later(turn.answer_at),
        charged_from=None if turn.charged_from is None else turn.charged_from + pause,
        deadline=deadline,
        buffer_end=later(turn.buffer_end),
        grace_end=later(turn.grace_end),
        bank_credit=turn.bank_credit + credit,
        at_end=tuple(_shift_snapshot(snapshot, paused_at, pause) for snapshot in turn.at_end),
    )
    step.moved_by = row.trigger


def move_turn_end(step: Step, row: Row) -> None:
    """Postpone the turn end after an outage and snapshot presence at the original end."""
    assert isinstance(step.event, Interrupted)  # noqa: S101 - only an interruption moves
    deadline = step.turn.deadline
    assert deadline is not None  # noqa: S101 - nothing is decided yet
    if settled(deadline, (step.event.interruption,)) != deadline:  # else the answer alone is moved
        step.seat.turn = ending(step, step.turn, deadline)
    move_deadlines(step, row)


def move_deadlines(step: Step, row: Row) -> None:
    """Move deadlines within an outage to its end, without charging the time bank."""
    assert isinstance(step.event, Interrupted)  # noqa: S101 - only an interruption moves
    turn, interruptions = step.turn, (step.event.interruption,)

    def moved(instant: int | None) -> int | None:
        return None if instant is None else settled(instant, interruptions)

    deadline = moved(turn.deadline)
    step.moved_by = Trigger.INTERRUPTION
    later = (deadline or 0) - (turn.deadline or 0)
    credit = later if row.source is State.TIME_BANK else 0
    step.seat.turn = turn._replace(
        charged_from=None if turn.charged_from is None else turn.charged_from + later,
        deadline=deadline,
        answer_at=moved(turn.answer_at),
        buffer_end=moved(turn.buffer_end),
        grace_end=moved(turn.grace_end),
        bank_credit=turn.bank_credit + credit,
    )


def settle(step: Step, instant: int) -> int:
    """Move a deadline to the end of any outage that contains it."""
    moved = settled(instant, step.around.interruptions)
    if moved != instant:
        step.moved_by = Trigger.INTERRUPTION
    return moved


def running(turn: Turn, instant: int) -> int:
    """Cap an instant at the time when the turn was paused."""
    return instant if turn.paused_at is None else min(instant, turn.paused_at)


def bank_used(step: Step, row: Row, turn: Turn) -> int:
    """Return the time bank used when `row` leaves the turn's state, in microseconds."""
    if row.source is not State.TIME_BANK or turn.bank_from is None:
        return turn.bank_used
    return min(turn.bank, max(0, running(turn, step.at) - turn.bank_from - turn.bank_credit))


def ending(step: Step, turn: Turn, original_end: int) -> Turn:
    """Add presence snapshots at the original end of a postponed turn, unless it has them.

    If a time bank was due to start at that time, snapshots are taken at its start (with and
    without late reports) and at its end.
    """
    if turn.at_end:
        return turn
    if not turn.bank or turn.bank_from is not None:
        return turn._replace(at_end=attendance(step, turn, original_end))
    known, late = attendance(step, turn, original_end)
    bank_end = attendance(step, turn, original_end + turn.bank)
    return turn._replace(at_end=(known._replace(until=original_end), late, *bank_end))


def attendance(step: Step, turn: Turn, instant: int) -> tuple[Attendance, Attendance]:
    """Return two presence snapshots of an instant; the one better for the player counts.

    The first accepts late reports for one buffer length. The second accepts them until the
    turn's actual buffer ends, which an outage may postpone.
    """
    player = short(turn.player_id)
    player_sessions = (session for session in step.seat.sessions if session.player == player)
    sessions = tuple(as_of(player_sessions, instant))
    return (
        Attendance(instant, instant + turn.policy.buffer, sessions),
        Attendance(instant, None, sessions),
    )


def _shift_snapshot(snapshot: Attendance, paused_at: int, pause: int) -> Attendance:
    """Shift the parts of a snapshot that were still in the future when the table paused."""
    at, until = snapshot.at, snapshot.until
    return snapshot._replace(
        at=at + pause if at > paused_at else at,
        until=until + pause if until is not None and until >= paused_at else until,
    )
