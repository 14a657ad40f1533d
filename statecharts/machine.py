"""Run the transition table with a `transitions.Machine`.

One machine serves all seats. Its model is a `Step`, which holds a copy of the seat, so an
exception in a guard or an effect leaves the caller's seat unchanged. There is no clock or I/O:
times are arguments, in microseconds since the Unix epoch.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from transitions import Machine

from statecharts.base.digests import digest64
from statecharts.base.states import State, Trigger
from statecharts.base.time import MILLISECOND
from statecharts.chart import OPEN_STATES, PRESENCE_TRIGGERS, TABLE
from statecharts.effects import EFFECTS
from statecharts.effects.timers import bank_used, cap_at_pause
from statecharts.guards import holds
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import Event
from statecharts.messages.outputs import (
    DecisionMade,
    Output,
    PolicyRef,
    SeatChanged,
    TurnOutput,
    TurnUncovered,
)
from statecharts.messages.traces import TraceContext
from statecharts.model.context import ShardContext
from statecharts.model.grace import budget_left
from statecharts.model.presence import (
    PresenceEvent,
    PresenceSnapshot,
    SessionReset,
    SessionResets,
    Sessions,
    apply_presence_event,
    apply_reset,
)
from statecharts.model.seat import Seat, Turn
from statecharts.model.step import OutageDetected, Step, TimerFired
from statecharts.model.table import Table
from statecharts.model.transitions import Rejected, TableEntry, Transition
from statecharts.policies.fields import DISCONNECT_REASONS
from statecharts.policies.policy import Policy

MAX_FORECAST_STEPS = 32
"""More than the longest chain of deadlines: turn, time bank, buffer, grace and storm hold."""

ABANDONED = Transition(
    "abandoned", State.IDLE, Trigger.DEADLINE, {}, State.IDLE, "", "a fault of ours"
)
"""Stands in for a table row in the history of an abandoned turn."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a step: the new seat, the table entries taken and the outputs."""

    seat: Seat
    entries: tuple[TableEntry, ...]
    outputs: tuple[Output, ...] = ()
    table: Table | None = None
    """The new table state, or None if it is unchanged."""
    trace: TraceContext | None = None
    """The trace context of the event, or else that of the turn."""

    @property
    def entry(self) -> TableEntry:
        """The last entry taken. There are two only when a new turn replaces another."""
        return self.entries[-1]


def step(
    seat: Seat,
    event: Event | TimerFired | OutageDetected,
    at: int,
    effective_time: int,
    policy: Policy,
    context: ShardContext,
) -> Outcome:
    """Apply an event, a deadline or an outage to a seat, atomically.

    Args:
        seat: The seat before the step. It is never modified.
        event: The input.
        at: When the input takes effect: an event's arrival time, or the deadline itself.
        reference: The event's own time, capped at its arrival time.
        policy: The policy for a turn that this step opens. An open turn keeps its policy.
        around: The table and shard state that guards and effects may read.

    Returns:
        The new seat and the messages to publish.

    Raises:
        Refusal: If the transition table rejects the event.
    """
    draft = Step(seat.copy(), event, at, effective_time, policy, context, context.table)
    if event.name in PRESENCE_TRIGGERS:
        _record_presence(draft)
    lines: list[TableEntry] = []
    while True:
        # The draft is both the model and the argument passed to conditions and callbacks.
        MACHINE.events[event.name].trigger(draft, draft)
        line = draft.entry
        if isinstance(line, Rejected):
            assert isinstance(event, Event)  # noqa: S101 - only messages are refused
            raise EventRejectedError(RejectionCode(line.code), line.description, event.identity)
        assert line is not None  # noqa: S101 - the table covers every cell
        lines.append(line)
        if not isinstance(line, Transition):
            return Outcome(seat, tuple(lines), trace=event.trace)
        if not line.redispatch:
            table = None if draft.table is context.table else draft.table
            trace, outputs = _propagate_trace(draft, seat.turn)
            return Outcome(draft.seat, tuple(lines), outputs, table, trace)


def forecast_decision(seat: Seat, context: ShardContext) -> DecisionMade | None:
    """Forecast the decision that follows if no more events arrive.

    The seat is stepped through its deadlines. Other seats are not, which matters only if one
    player holds two seats at a table and both draw on the same account.

    Args:
        seat: The seat. It is never modified.
        around: The current table and shard state.

    Returns:
        The decision, dated at its deadline. None if there is no undecided turn, the table is
        paused, or the policy leaves the turn to the engine.
    """
    for _ in range(MAX_FORECAST_STEPS):
        turn, due = seat.turn, seat.deadline
        if turn is None or due is None:
            return None
        outcome = step(
            seat, TimerFired(due, due, seat.timer_trigger), due, due, turn.policy, context
        )
        for output in outcome.outputs:
            if isinstance(output, DecisionMade):
                return output
        if outcome.table is not None:
            context = context._replace(table=outcome.table)
        if outcome.seat.deadline == due and outcome.seat.timer_trigger is seat.timer_trigger:
            return None  # the deadline did not advance
        seat = outcome.seat
    return None


def abandon(seat: Seat, at: int) -> Outcome | None:
    """Close an undecided turn after an internal error and leave it to the engine.

    This is the only state change outside the table, because it must work when a guard or an
    effect has failed.

    Returns:
        An idle seat and a `turn.uncovered` notice, or None if there is no undecided turn.
    """
    turn = seat.turn
    if turn is None or seat.state not in OPEN_STATES:
        return None
    idle = seat.copy()
    idle.turn, idle.state = None, State.IDLE
    idle.closed_turns = (*seat.closed_turns, digest64(turn.turn_id))
    notice = TurnUncovered(
        at=at,
        table_id=seat.table_id,
        seat=seat.number,
        hand_id=turn.hand_id,
        turn_id=turn.turn_id,
        player_id=turn.player_id,
        seq=idle.next_seq(),
        policy=PolicyRef(name=turn.policy.name, digest=turn.policy.digest),
        reason="failed",
    )
    return Outcome(idle, (ABANDONED,), (notice.with_trace(turn.trace),), trace=turn.trace)


def _build_machine() -> Machine:
    """Register every table entry as a transition with one condition and one callback."""
    machine = Machine(model=None, states=State, initial=State.IDLE, auto_transitions=False)
    # Guards are mutually exclusive, so the order is free. Try the common entries first.
    for line in sorted(TABLE, key=lambda line: not isinstance(line, Transition)):
        machine.add_transition(
            trigger=line.trigger.value,
            source=line.source,
            dest=line.target if isinstance(line, Transition) else None,  # None: internal transition
            conditions=partial(holds, when=line.when),
            after=partial(_run_effect, line),
        )
    return machine


def _run_effect(line: TableEntry, draft: Step) -> None:
    """Run the effect of the matching entry, then report the new state or deadline."""
    draft.entry = line
    if not isinstance(line, Transition):
        return
    turn = draft.seat.turn
    connected = draft.is_connected() if turn else None
    EFFECTS[line.effect](draft, line)
    turn = draft.seat.turn or turn
    if line.target is not None:
        assert turn is not None  # noqa: S101 - every state change involves a turn
        draft.outputs.append(_seat_changed(draft, line, turn, connected))
    if draft.rescheduled_by is not None:
        assert turn is not None  # noqa: S101 - only turns have deadlines
        change = _seat_changed(draft, line, turn, connected)
        draft.outputs.append(
            change.model_copy(update={"from_": change.to, "trigger": draft.rescheduled_by})
        )


def _seat_changed(draft: Step, row: Transition, turn: Turn, connected: bool | None) -> SeatChanged:
    seat = draft.seat
    closes = row.source in OPEN_STATES and seat.state not in OPEN_STATES
    left = budget_left(draft.table.accounts, turn) if closes else None
    return SeatChanged(
        at=draft.at,
        table_id=seat.table_id,
        seat=seat.number,
        hand_id=turn.hand_id,
        turn_id=turn.turn_id,
        player_id=turn.player_id,
        seq=seat.next_seq(),
        from_=row.source,
        to=seat.state,
        trigger=row.trigger,
        until=seat.deadline,
        connected=draft.is_connected() if connected is None else connected,
        time_bank_used_ms=bank_used(draft, row, turn) // MILLISECOND if closes else None,
        budget_left_ms=None if left is None else left // MILLISECOND,
        starts_late=row.trigger is Trigger.TURN_STARTED
        and seat.state in OPEN_STATES
        and turn.started > turn.timestamp,
    )


def _propagate_trace(
    draft: Step, before: Turn | None
) -> tuple[TraceContext | None, tuple[Output, ...]]:
    """Return the step's trace context, and its outputs with that context attached.

    An event's trace applies to all its outputs. Without one, a turn's trace applies to the
    outputs about that turn. The span id derives from the first output, so a replay publishes the
    same bytes.
    """
    event_trace, outputs, turn = draft.event.trace, draft.outputs, draft.seat.turn
    trace = event_trace or (before.trace if before is not None else None)
    if trace is None or not outputs:
        return trace, tuple(outputs)
    step_trace = trace.with_span(outputs[0].span_id)
    if (
        event_trace is not None
        and turn is not None
        and (before is None or before.turn_id != turn.turn_id)
    ):
        draft.seat.turn = turn._replace(trace=step_trace)
    previous_turn_id = None if before is None else before.turn_id
    return trace, tuple(
        output.model_copy(update={"trace": step_trace})
        if event_trace is not None
        or (isinstance(output, TurnOutput) and output.turn_id == previous_turn_id)
        else output
        for output in outputs
    )


def _record_presence(draft: Step) -> None:
    """Apply a presence event to the seat's sessions and to the turn-end snapshots."""
    seat, turn = draft.seat, draft.seat.turn
    keep = digest64(turn.player_id) if turn else None
    sessions = _update_sessions(draft, seat.sessions, draft.context.resets, keep)
    if sessions is not None:
        seat.sessions = sessions
        draft.presence_changed = True
    if turn is None or not turn.end_snapshots:
        return
    at_end = tuple(
        _correct_snapshot(draft, turn, snapshot, keep) for snapshot in turn.end_snapshots
    )
    if at_end != turn.end_snapshots:
        seat.turn = turn._replace(end_snapshots=at_end)
        draft.presence_changed = True


def _correct_snapshot(
    draft: Step, turn: Turn, snapshot: PresenceSnapshot, keep: int | None
) -> PresenceSnapshot:
    """Apply a late report, unless it is dated after the snapshot or the snapshot is final."""
    now = cap_at_pause(turn, draft.at)
    settled = [end for end in (snapshot.until, turn.buffer_end) if end is not None]
    if draft.effective_time > snapshot.at or any(now > end for end in settled):
        return snapshot
    before = {
        source: tuple(reset for reset in resets if reset.effective_time <= snapshot.at)
        for source, resets in draft.context.resets.items()
    }
    sessions = _update_sessions(draft, snapshot.sessions, before, keep)
    return snapshot if sessions is None else snapshot._replace(sessions=sessions)


def _update_sessions(
    draft: Step, sessions: Sessions, resets: SessionResets, keep: int | None
) -> Sessions | None:
    data = draft.data
    if draft.event.name is Trigger.GATEWAY_RESET:
        return apply_reset(
            sessions, SessionReset(digest64(data.gateway), draft.timestamp, draft.effective_time)
        )
    connected = draft.event.name is Trigger.PLAYER_CONNECTED
    report = PresenceEvent(
        session=digest64(data.session_id),
        player=digest64(data.player_id),
        source=draft.source,
        timestamp=draft.timestamp,
        effective_time=draft.effective_time,
        connected=connected,
        sole=connected and data.sole,
        reason=None if connected or data.reason not in DISCONNECT_REASONS else data.reason,
        trace=None if connected or draft.event.trace is None else draft.event.trace.parent,
    )
    return apply_presence_event(sessions, report, resets, keep)


MACHINE = _build_machine()
