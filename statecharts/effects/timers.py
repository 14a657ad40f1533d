"""Effects that postpone deadlines (extensions, pauses, outages), and timer arithmetic."""

from msgspec.structs import replace

from statecharts.base.digests import digest64
from statecharts.base.states import State, Trigger
from statecharts.model.context import skip_outages
from statecharts.model.seat import MAX_EXTENSIONS, MAX_PAUSES, PresenceSnapshot, Turn
from statecharts.model.step import Step
from statecharts.model.transitions import Transition


def extend_turn(step: Step, transition: Transition) -> None:
    """Extend the turn time or the running time bank."""
    store_extension(step, transition)
    turn, extension = step.turn, step.as_extension().duration
    assert turn.deadline is not None  # noqa: S101 - an open turn has a deadline
    original_end = (turn.end_snapshots[0].at if turn.end_snapshots else turn.deadline) + extension
    deadline = schedule(step, original_end)
    turn = replace(turn, end_snapshots=(), deadline=deadline)
    if transition.source is State.TIME_BANK:
        turn = replace(turn, bank=turn.bank + extension)
    step.seat.turn = (
        with_end_snapshots(step, turn, original_end) if deadline != original_end else turn
    )
    step.rescheduled_by = Trigger.TURN_EXTENDED


def reopen_turn(step: Step, transition: Transition) -> None:
    """Leave the buffer and continue the timer that a delayed extension has extended."""
    store_extension(step, transition)
    turn, extension = step.turn, step.as_extension().duration
    assert turn.timer_end is not None  # noqa: S101 - set at the turn end
    original_end = turn.timer_end + extension
    deadline = schedule(step, original_end)
    if turn.bank_started is not None:
        bank = turn.bank + extension
        turn = replace(turn, bank=bank, bank_credit=deadline - turn.bank_started - bank)
    turn = replace(
        turn,
        deadline=deadline,
        end_snapshots=(),
        ended_at=None,
        timer_end=None,
        grace_end=None,
        charged_from=None,
        grace_started=False,
        is_held=False,
    )
    step.seat.turn = (
        with_end_snapshots(step, turn, original_end) if deadline != original_end else turn
    )


def extend_grace(step: Step, transition: Transition) -> None:
    """Apply a delayed extension without taking away the grace period that has already started."""
    store_extension(step, transition)
    turn, extension = step.turn, step.as_extension().duration
    assert turn.deadline is not None  # noqa: S101 - an open turn has a deadline
    deadline = schedule(step, turn.deadline + extension)
    step.seat.turn = replace(
        turn,
        deadline=deadline,
        grace_end=None if turn.grace_end is None else schedule(step, turn.grace_end + extension),
        charged_from=None if turn.charged_from is None else turn.charged_from + extension,
    )
    step.rescheduled_by = Trigger.TURN_EXTENDED


def store_extension(step: Step, _transition: Transition) -> None:
    """Store the extension for a later turn and for duplicate detection."""
    step.seat.extensions = (*step.seat.extensions, step.as_extension())[-MAX_EXTENSIONS:]


def pause_timers(step: Step, _transition: Transition) -> None:
    """Pause the turn's timers."""
    since = max(step.effective_time, step.turn.started)
    step.seat.turn = replace(step.turn, paused_at=since)
    step.rescheduled_by = Trigger.TABLE_PAUSED


def resume_timers(step: Step, transition: Transition) -> None:
    """Resume the turn's timers, postponing each by the length of the pause.

    The pause lasts until the resume event arrives, whatever its timestamp.
    """
    turn = step.turn
    assert turn.paused_at is not None  # noqa: S101 - checked by the guard
    paused_at, pause = turn.paused_at, max(0, step.at - turn.paused_at)

    def postpone(instant: int | None) -> int | None:
        return None if instant is None else schedule(step, instant + pause)

    deadline = postpone(turn.deadline)
    credit = (deadline or 0) - (turn.deadline or 0) if transition.source is State.TIME_BANK else 0
    step.seat.turn = replace(
        turn,
        paused_at=None,
        pauses=(*turn.pauses, (paused_at, paused_at + pause))[-MAX_PAUSES:],
        away_action_at=postpone(turn.away_action_at),
        charged_from=None if turn.charged_from is None else turn.charged_from + pause,
        deadline=deadline,
        timer_end=postpone(turn.timer_end),
        reconnect_deadline=postpone(turn.reconnect_deadline),
        grace_end=postpone(turn.grace_end),
        bank_credit=turn.bank_credit + credit,
        end_snapshots=tuple(
            snapshot._replace(at=snapshot.at + pause) if snapshot.at > paused_at else snapshot
            for snapshot in turn.end_snapshots
        ),
    )
    step.rescheduled_by = transition.trigger


def postpone_turn_end(step: Step, transition: Transition) -> None:
    """Postpone the turn end after an outage and snapshot presence at the original end."""
    deadline = step.turn.deadline
    assert deadline is not None  # noqa: S101 - an open turn has a deadline
    if skip_outages(deadline, (step.outage,)) != deadline:  # otherwise only the away timer moves
        step.seat.turn = with_end_snapshots(step, step.turn, deadline)
    postpone_deadlines(step, transition)


def postpone_deadlines(step: Step, transition: Transition) -> None:
    """Move deadlines within an outage to its end, without charging the time bank."""
    turn, outages = step.turn, (step.outage,)

    def postpone(instant: int | None) -> int | None:
        return None if instant is None else skip_outages(instant, outages)

    deadline = postpone(turn.deadline)
    step.rescheduled_by = Trigger.OUTAGE
    delay = (deadline or 0) - (turn.deadline or 0)
    credit = delay if transition.source is State.TIME_BANK else 0
    step.seat.turn = replace(
        turn,
        charged_from=None if turn.charged_from is None else turn.charged_from + delay,
        deadline=deadline,
        away_action_at=postpone(turn.away_action_at),
        grace_end=postpone(turn.grace_end),
        bank_credit=turn.bank_credit + credit,
    )


def schedule(step: Step, instant: int) -> int:
    """Return the deadline to set: `instant`, or the end of an outage that contains it."""
    moved = skip_outages(instant, step.context.outages)
    if moved != instant:
        step.rescheduled_by = Trigger.OUTAGE
    return moved


def cap_at_pause(turn: Turn, instant: int) -> int:
    """Cap an instant at the time when the turn was paused."""
    return instant if turn.paused_at is None else min(instant, turn.paused_at)


def bank_used(step: Step, transition: Transition, turn: Turn) -> int:
    """Return the time bank used up to this transition, in microseconds."""
    if transition.source is not State.TIME_BANK or turn.bank_started is None:
        return turn.bank_used
    return min(
        turn.bank, max(0, cap_at_pause(turn, step.at) - turn.bank_started - turn.bank_credit)
    )


def with_end_snapshots(step: Step, turn: Turn, original_end: int) -> Turn:
    """Add presence snapshots at the original end of a postponed turn, unless it has them.

    If a time bank was due to start at that time, snapshots are taken at its start and its end.
    """
    if turn.end_snapshots:
        return turn
    snapshot = snapshot_presence(step, turn, original_end)
    if not turn.bank or turn.bank_started is not None:
        return replace(turn, end_snapshots=(snapshot,))
    bank_end = snapshot_presence(step, turn, original_end + turn.bank)
    return replace(turn, end_snapshots=(snapshot._replace(starts_bank=True), snapshot, bank_end))


def snapshot_presence(step: Step, turn: Turn, instant: int) -> PresenceSnapshot:
    """Return the acting player's sessions at an instant."""
    player = digest64(turn.player_id)
    player_sessions = (session for session in step.seat.sessions if session.player == player)
    earlier = (session for session in player_sessions if session.since <= instant)
    return PresenceSnapshot(instant, tuple(earlier))
