"""Run the transition table with a `transitions.Machine`.

One machine serves all seats. Its model is a `Step`, which holds a copy of the seat, so an
exception in a guard or an effect leaves the caller's seat unchanged. There is no clock or I/O:
times are arguments, in microseconds since the Unix epoch.
"""

from collections.abc import Iterable
from functools import partial

from msgspec import Struct
from msgspec.structs import replace
from transitions import Machine

from statecharts.base.digests import digest64
from statecharts.base.states import OPEN_STATES, PRESENCE_TRIGGERS, TURN_TIME_STATES, State, Trigger
from statecharts.base.time import MILLISECOND
from statecharts.chart import TABLE
from statecharts.effects.timers import bank_used, cap_at_pause
from statecharts.effects.turns import close_turn
from statecharts.messages.errors import EventRejectedError
from statecharts.messages.events import Event
from statecharts.messages.outputs import (
    DecisionMade,
    Output,
    PolicyRef,
    SeatChanged,
    TurnOutput,
    TurnUncovered,
)
from statecharts.messages.payloads import (
    GatewayReset,
    PlayerConnected,
    PlayerDisconnected,
    SessionPayload,
)
from statecharts.messages.traces import TraceContext
from statecharts.model import accounts
from statecharts.model.context import ShardContext
from statecharts.model.grace import budget_left, has_reconnected
from statecharts.model.presence import (
    PresenceEvent,
    SessionReset,
    SessionResets,
    Sessions,
    apply_presence_event,
    apply_reset,
    apply_suspension,
    is_connected,
)
from statecharts.model.seat import PresenceSnapshot, Seat, Turn
from statecharts.model.step import OutageDetected, Step, TimerFired
from statecharts.model.table import Table
from statecharts.model.transitions import Rejected, TableEntry, Transition
from statecharts.policies.fields import DISCONNECT_REASONS
from statecharts.policies.policy import Policy

MAX_FORECAST_STEPS = 32
"""More than the longest chain of deadlines: turn, time bank, buffer, grace and storm hold."""

ABANDONED = Transition(
    id="abandoned",
    source=State.IDLE,
    trigger=Trigger.DEADLINE,
    guard={},
    description="an internal error occurred",
    citation=None,
    target=State.IDLE,
    effect=close_turn,
)
"""A placeholder entry for the history of an abandoned turn. It is never run."""

# The library is much faster with plain strings than with enum members.
_STATES = {state.value: state for state in State}
_NAMES = {state: state.value for state in State}
_PRESENCE_TRIGGERS = frozenset(PRESENCE_TRIGGERS)
_ORDINARY_CHANGES = {
    (State.IDLE, Trigger.TURN_STARTED, State.ACTING),
    (State.ACTING, Trigger.TURN_ACTED, State.IDLE),
}


class _Draft(Step):
    """A step in progress, with the table entry that matched."""

    state_name: str = ""
    """The name of the seat's state, which the `transitions` library reads and sets."""
    omit_ordinary: bool = False
    entry: TableEntry | None = None


class Outcome(Struct, frozen=True):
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
    *,
    omit_ordinary: bool = False,
) -> Outcome:
    """Apply an event, a deadline or an outage to a seat, atomically.

    Args:
        seat: The seat before the step. It is never modified.
        event: The input.
        at: When the input takes effect: an event's arrival time, or the deadline itself.
        effective_time: The event's own time, capped at its arrival time.
        policy: The policy for a turn that this step opens. An open turn keeps its policy.
        context: The table and shard state that guards and effects may read.
        omit_ordinary: Whether to omit `seat.changed` when a connected player's untraced turn
            enters `acting` on schedule, or leaves it with an action. `seq` advances regardless.

    Returns:
        The new seat and the messages to publish.

    Raises:
        EventRejectedError: If the transition table rejects the event.
    """
    draft = _Draft(replace(seat), event, at, effective_time, policy, context, context.table)
    draft.state_name, draft.omit_ordinary = _NAMES[seat.state], omit_ordinary
    if event.name in _PRESENCE_TRIGGERS:
        _record_presence(draft)
        _reset_disconnected_turns(draft)
    entries: tuple[TableEntry, ...] = ()
    while True:
        # The draft is both the model and the argument passed to conditions and callbacks.
        MACHINE.events[event.name].trigger(draft, draft)
        entry = draft.entry
        assert entry is not None  # noqa: S101 - the table is exhaustive
        entries += (entry,)
        if not isinstance(entry, Transition):
            if isinstance(entry, Rejected):
                raise EventRejectedError(entry.code, entry.description, draft.message.identity)
            return Outcome(seat, entries, trace=event.trace)
        if not entry.redispatch:
            table = None if draft.table is context.table else draft.table
            trace = event.trace or (seat.turn.trace if seat.turn else None)
            outputs = _propagate_trace(draft, trace, seat.turn) if trace else tuple(draft.outputs)
            return Outcome(draft.seat, entries, outputs, table, trace)


def forecast_decision(seat: Seat, context: ShardContext) -> DecisionMade | None:
    """Forecast the decision that follows if no more events arrive.

    The seat is stepped through its deadlines. Other seats are not, which matters only if one
    player holds two seats at a table and both draw on the same account.

    Args:
        seat: The seat. It is never modified.
        context: The current table and shard state.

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
            context = replace(context, table=outcome.table)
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
    idle = replace(seat)
    idle.turn, idle.state = None, State.IDLE
    idle.remember_closed(turn.turn_id, turn.fingerprint)
    notice = TurnUncovered(
        at=at,
        table_id=seat.table_id,
        seat=seat.number,
        hand_id=turn.hand_id,
        turn_id=turn.turn_id,
        player_id=turn.player_id,
        recipient=turn.engine,
        seq=idle.next_seq(),
        policy=PolicyRef(name=turn.policy.name, digest=turn.policy.digest),
        reason="failed",
    )
    return Outcome(idle, (ABANDONED,), (notice.with_trace(turn.trace),), trace=turn.trace)


def build_machine(table: Iterable[TableEntry]) -> Machine:
    """Register every table entry as a transition with one condition and one callback."""
    machine = Machine(
        model=None,
        states=[*_STATES],
        initial=None,
        auto_transitions=False,
        model_attribute="state_name",
    )
    # Guards are mutually exclusive, so order affects only speed. Try transitions first.
    for entry in sorted(table, key=lambda entry: not isinstance(entry, Transition)):
        machine.add_transition(
            trigger=entry.trigger.value,
            source=entry.source.value,
            dest=entry.target.value if isinstance(entry, Transition) and entry.target else None,
            conditions=entry.matches,
            after=partial(_run_effect, entry),
        )
    return machine


def _run_effect(entry: TableEntry, draft: _Draft) -> None:
    """Run the effect of the matching entry, then report the new state or deadline."""
    draft.entry = entry
    if not isinstance(entry, Transition):
        return
    seat = draft.seat
    seat.state, turn, sessions = _STATES[draft.state_name], seat.turn, draft.sessions()
    entry.effect(draft, entry)
    if entry.target is None and draft.rescheduled_by is None:
        return
    turn = seat.turn or turn
    assert turn is not None  # noqa: S101 - only turns have states and deadlines
    connected = is_connected(sessions, seat.player, turn.engine_connected)
    if (
        draft.omit_ordinary
        and (entry.source, entry.trigger, entry.target) in _ORDINARY_CHANGES
        and connected
        and turn.started <= turn.timestamp
        and not (draft.rescheduled_by or draft.event.trace or turn.trace)
    ):
        seat.seq += 1
    elif entry.target is not None:
        draft.outputs.append(_seat_changed(draft, entry, turn, connected=connected))
    if draft.rescheduled_by is not None:
        change = _seat_changed(draft, entry, turn, connected=connected)
        draft.outputs.append(
            change.model_copy(update={"from_": change.to, "trigger": draft.rescheduled_by})
        )


def _seat_changed(
    draft: Step, transition: Transition, turn: Turn, *, connected: bool
) -> SeatChanged:
    seat = draft.seat
    closes = transition.source in OPEN_STATES and seat.state not in OPEN_STATES
    remaining = budget_left(draft.table.accounts, turn) if closes else None
    return SeatChanged(
        at=draft.at,
        table_id=seat.table_id,
        seat=seat.number,
        hand_id=turn.hand_id,
        turn_id=turn.turn_id,
        player_id=turn.player_id,
        recipient=turn.engine,
        seq=seat.next_seq(),
        from_=transition.source,
        to=seat.state,
        trigger=transition.trigger,
        until=seat.deadline,
        connected=connected,
        time_bank_used_ms=bank_used(draft, transition, turn) // MILLISECOND if closes else None,
        budget_left_ms=None if remaining is None else remaining // MILLISECOND,
        starts_late=transition.trigger is Trigger.TURN_STARTED
        and seat.state in OPEN_STATES
        and turn.started > turn.timestamp,
    )


def _propagate_trace(
    draft: Step, trace: TraceContext, previous_turn: Turn | None
) -> tuple[Output, ...]:
    """Return the step's outputs with its trace context attached.

    An event's trace applies to all its outputs. Without one, a turn's trace applies to the
    outputs about that turn. The span id derives from the first output, so a replay publishes the
    same bytes.
    """
    event_trace, outputs, turn = draft.event.trace, draft.outputs, draft.seat.turn
    if not outputs:
        return ()
    step_trace = trace.with_span(outputs[0].span_id)
    if (
        event_trace is not None
        and turn is not None
        and (previous_turn is None or previous_turn.turn_id != turn.turn_id)
    ):
        draft.seat.turn = replace(turn, trace=step_trace)
    previous_turn_id = None if previous_turn is None else previous_turn.turn_id
    return tuple(
        output.model_copy(update={"trace": step_trace})
        if event_trace is not None
        or (isinstance(output, TurnOutput) and output.turn_id == previous_turn_id)
        else output
        for output in outputs
    )


def _reset_disconnected_turns(draft: Step) -> None:
    """Restart the count of consecutive disconnected turns for players who have reconnected."""
    for account in draft.table.accounts:
        if account.disconnected_turns and has_reconnected(account, draft.seat.sessions):
            updated = accounts.store(draft.table.accounts, account.after_reconnect())
            draft.table = draft.table._replace(accounts=updated)


def _record_presence(draft: Step) -> None:
    """Apply a presence event to the seat's sessions and to the turn."""
    seat, turn, previous = draft.seat, draft.seat.turn, draft.seat.sessions
    player = digest64(turn.player_id) if turn else None
    live_ids = {session.id for session in draft.live_sessions()} if turn else set()
    sessions = _update_sessions(draft, previous, draft.context.resets, player)
    if sessions is not None:
        seat.sessions = sessions
        draft.presence_changed = True
    if turn is None:
        return
    # The old session may still appear live, because a half-open socket is detected late.
    draft.opened_session = any(session.id not in live_ids for session in draft.live_sessions())
    if draft.opened_session and turn.policy.min_after_reconnect and seat.state in TURN_TIME_STATES:
        had_session = any(session.player == player for session in previous)
        if had_session or turn.engine_connected is not None:
            deadline = cap_at_pause(turn, draft.at) + turn.policy.min_after_reconnect
            seat.turn = replace(turn, reconnect_deadline=deadline)
    snapshots = tuple(_correct_snapshot(draft, snapshot, player) for snapshot in turn.end_snapshots)
    if snapshots != turn.end_snapshots:
        seat.turn = replace(draft.turn, end_snapshots=snapshots)
        draft.presence_changed = True


def _correct_snapshot(
    draft: Step, snapshot: PresenceSnapshot, acting_player: int | None
) -> PresenceSnapshot:
    """Apply a report to a snapshot, unless it is late and could take time away from the player."""
    if draft.seat.state is State.BUFFER or cap_at_pause(draft.turn, draft.at) > snapshot.at:
        if draft.was_connected(snapshot) == snapshot.starts_bank:
            return snapshot
        if draft.opened_session and not snapshot.starts_bank:
            return snapshot._replace(reconnected=True)
    if draft.effective_time > snapshot.at:
        return snapshot
    earlier_resets = {
        source: tuple(reset for reset in resets if reset.effective_time <= snapshot.at)
        for source, resets in draft.context.resets.items()
    }
    sessions = _update_sessions(draft, snapshot.sessions, earlier_resets, acting_player)
    return snapshot if sessions is None else snapshot._replace(sessions=sessions)


def _update_sessions(
    draft: Step, sessions: Sessions, resets: SessionResets, acting_player: int | None
) -> Sessions | None:
    if draft.event.name is Trigger.GATEWAY_RESET:
        gateway = digest64(draft.payload(GatewayReset).gateway)
        return apply_reset(sessions, SessionReset(gateway, draft.timestamp, draft.effective_time))
    if draft.event.name is Trigger.GATEWAY_EXPIRED:
        return apply_suspension(sessions, draft.source, draft.effective_time)
    if draft.event.name is Trigger.GATEWAY_HEARTBEAT:
        return apply_suspension(sessions, draft.source, None)
    payload = draft.payload(SessionPayload)
    connected = isinstance(payload, PlayerConnected)
    reason = payload.reason if isinstance(payload, PlayerDisconnected) else None
    report = PresenceEvent(
        session=digest64(payload.session_id),
        player=digest64(payload.player_id),
        source=draft.source,
        timestamp=draft.timestamp,
        effective_time=draft.effective_time,
        connected=connected,
        sole=isinstance(payload, PlayerConnected) and payload.sole,
        reason=reason if reason in DISCONNECT_REASONS else None,
        trace=None if connected or draft.event.trace is None else draft.event.trace.parent,
    )
    return apply_presence_event(sessions, report, resets, acting_player)


MACHINE = build_machine(TABLE)
