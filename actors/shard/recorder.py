"""Append to a turn's history after each step. Decisions never depend on a history.

An event's effective time is its own time, capped at its arrival time.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from actors.shard.history import (
    AdviceEntry,
    DecisionEntry,
    Entry,
    EventEntry,
    OutageEntry,
    Payload,
    SessionSummary,
    TransitionEntry,
    TurnHistory,
    TurnStart,
    UncoveredEntry,
    Verdict,
    empty_history,
)
from actors.shard.late_reports import MAX_TIMEOUTS, RETENTION, LateReport, build_timeout
from actors.shard.seat_actor import SeatActor
from actors.shard.timeline import Timeline
from statecharts import machine
from statecharts.base.digests import digest64
from statecharts.base.states import OPEN_STATES, PRESENCE_TRIGGERS, State, Trigger
from statecharts.effects.turns import open_turn, publish_uncovered
from statecharts.machine import Outcome
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import Event
from statecharts.messages.outputs import DecisionMade, SeatAdvice, SeatChanged, TurnUncovered
from statecharts.messages.payloads import EVENT_TYPES, CardChosen, TurnActed, TurnStarted
from statecharts.model.context import Outage, ShardContext
from statecharts.model.presence import Sessions, is_connected
from statecharts.model.seat import Seat, Turn
from statecharts.model.step import OutageDetected, TimerFired
from statecharts.model.transitions import Ignored, TableEntry, Transition
from statecharts.policies.policy import Policy
from statecharts.policies.rules import Action

_OPENING_EFFECTS = (open_turn, publish_uncovered)
"""The effects that start a new history."""
_IN_TIME_STATES = (State.ACTING, State.TIME_BANK, State.DISCARDING)
_START_FIELDS = EVENT_TYPES[Trigger.TURN_STARTED].audit_fields
_ID_FIELDS = ("hand_id", "turn_id", "player_id")
_OTHER_TURN_FIELDS = ("hand_id", "turn_id")
"""The fields recorded for a `turn.started` other than the one that opened the turn."""


class ReceivedEvent(Struct, frozen=True, gc=False):
    """An event with its arrival, processing and effective times (see `EventEntry`)."""

    event: Event
    arrival: int
    processed_at: int | None
    effective_time: int


class HistoryRecorder:
    """Records turn histories. The caller must drain its three lists."""

    def __init__(self, *, skip_uneventful: bool) -> None:
        """Create a recorder, which may discard turns that a connected player played in time."""
        self._skip_uneventful = skip_uneventful
        self.timelines: list[Timeline] = []
        self.late_reports: list[LateReport] = []
        self.internal_errors: list[Exception] = []
        """Internal errors raised while recording."""

    def record_step(
        self,
        actor: SeatActor,
        before: Seat,
        cause: ReceivedEvent | TimerFired | OutageDetected,
        outcome: Outcome,
        policy: Policy,
        context: ShardContext,
    ) -> None:
        """Record a step from the seat `before`. `policy` is that of the turn it opened, if any."""
        if type(cause) is TimerFired and not _grants_protection(outcome):
            with self._isolate_errors(actor):
                _remember_timeout(actor, before, cause, context)
        elif actor.timeouts and isinstance(cause, ReceivedEvent):
            with self._isolate_errors(actor):
                self._correct_timeouts(actor, cause, policy, context)
        table_entry = outcome.entries[-1]
        if not outcome.outputs and outcome.seat.state is not before.state:  # see `is_ordinary`
            assert isinstance(cause, ReceivedEvent)  # noqa: S101 - only events are ordinary
            actor.history = _turn_start(cause, table_entry) if outcome.seat.turn else None
            return
        opens = isinstance(table_entry, Transition) and table_entry.effect in _OPENING_EFFECTS
        if actor.history is None and not opens:
            return
        with self._isolate_errors(actor):
            history = _expand(actor.history, before) if actor.history else None
            is_closed = self._skip_uneventful and outcome.seat.turn is None
            if is_closed and history and _ends_uneventfully(history, cause, context.outages):
                actor.history = None
                return
            entries = [*_output_entries(cause, outcome, context.outages)] if outcome.outputs else []
            if history is not None:
                event_entry = _event_entry(cause, history, outcome.entries[0], outcome.seat)
                self._append(actor, history, event_entry, entries)
            if opens:
                assert isinstance(cause, ReceivedEvent)  # noqa: S101 - only events open a turn
                history = _new_history(cause, policy, outcome.seat)
                self._append(
                    actor, history, _event_entry(cause, history, table_entry, outcome.seat), entries
                )
                if outcome.seat.turn is None and actor.history is not None:
                    # `turn.uncovered` closes a history, but is sent only once per hand. The
                    # histories of later uncovered turns must be closed here.
                    self._close(actor, cause.arrival)

    def record_unapplied(
        self,
        actor: SeatActor,
        received: ReceivedEvent,
        *,
        reason: str,
        rejection: EventRejectedError | None = None,
    ) -> None:
        """Record a rejected or duplicate event."""
        if actor.history is None:
            return
        with self._isolate_errors(actor):
            history = _expand(actor.history, actor.seat)
            actor.history = history.add(_unapplied_entry(received, history, reason, rejection))

    def record_undecoded(
        self, actor: SeatActor, rejection: EventRejectedError, processed_at: int
    ) -> None:
        """Record a message for this seat that could not be decoded."""
        if actor.history is None:
            return
        with self._isolate_errors(actor):
            history = _expand(actor.history, actor.seat)
            actor.history = history.add(_undecoded_entry(rejection, processed_at))

    def record_abandoned(
        self, actor: SeatActor, before: Seat, cause: object, outcome: Outcome
    ) -> None:
        """Close the history of a turn that was abandoned after an internal error."""
        if actor.history is None:
            return
        with self._isolate_errors(actor):
            history = _expand(actor.history, before)
            transition = outcome.entries[-1]
            (notice,) = outcome.outputs
            assert isinstance(transition, Transition)  # noqa: S101 - see `machine.abandon`
            assert isinstance(notice, TurnUncovered)  # noqa: S101 - see `machine.abandon`
            changes = [entry for entry in history.entries if isinstance(entry, TransitionEntry)]
            source = changes[-1].target if changes else State.ACTING
            if isinstance(cause, ReceivedEvent):
                failed = EventRejectedError(RejectionCode.FAILED, transition.description)
                history = history.add(
                    _unapplied_entry(cause, history, transition.description, failed)
                )
            trigger = cause.event.name if isinstance(cause, ReceivedEvent) else transition.trigger
            connected = changes[-1].connected if changes else True
            actor.history = history.add(
                UncoveredEntry(notice.at, notice.reason),
                TransitionEntry(
                    notice.at, source, State.IDLE, trigger, None, transition.id, connected, None
                ),
            )
            self._close(actor, notice.at)

    def _correct_timeouts(
        self, actor: SeatActor, received: ReceivedEvent, policy: Policy, context: ShardContext
    ) -> None:
        """Apply a presence event to the timeouts that it predates, and drop expired ones."""
        event, arrival, effective_time = received.event, received.arrival, received.effective_time
        key, remaining = (actor.seat.table_id, actor.seat.number), []
        for timeout in actor.timeouts:
            if arrival > timeout.ended_at + RETENTION:
                continue
            if event.name not in PRESENCE_TRIGGERS or effective_time > timeout.ended_at:
                remaining.append(timeout)
                continue
            # The real seat's sessions may since have been reopened, replaced or removed.
            seat = Seat(*key, sessions=timeout.sessions)
            seat = machine.step(seat, event, arrival, effective_time, policy, context).seat
            corrected = timeout._replace(sessions=seat.sessions)
            if (session := corrected.find_disconnect()) is None:
                remaining.append(corrected)
                continue
            gateway, missed = event.gateway, timeout.missed(session)
            self.late_reports.append(
                LateReport(*key, arrival, timeout, event.name.value, gateway, session.since, missed)
            )
        actor.timeouts = tuple(remaining)

    def _append(
        self,
        actor: SeatActor,
        history: TurnHistory,
        event_entry: EventEntry | None,
        entries: list[tuple[str, Entry]],
    ) -> None:
        """Append this turn's entries, and emit the history if they decide or close the turn."""
        own = [entry for turn_id, entry in entries if turn_id == history.turn_id]
        actor.history = history.add(*own) if event_entry is None else history.add(event_entry, *own)
        for entry in own:
            if isinstance(entry, UncoveredEntry):
                self._close(actor, entry.at)
            elif isinstance(entry, TransitionEntry):
                if entry.target == State.IDLE:
                    self._close(actor, entry.at)
                elif entry.target == State.AUTO_ACTION:
                    self._emit(actor, entry.at)

    def _emit(self, actor: SeatActor, at: int) -> None:
        if isinstance(actor.history, TurnHistory):
            seat = actor.seat
            self.timelines.append(Timeline(seat.table_id, seat.number, at, actor.history))

    def _close(self, actor: SeatActor, at: int) -> None:
        self._emit(actor, at)
        actor.history = None

    @contextmanager
    def _isolate_errors(self, actor: SeatActor) -> Iterator[None]:
        """On an internal error, drop the turn's history and keep the error for the log."""
        try:
            yield
        except Exception as error:  # noqa: BLE001 - recording must never prevent a decision
            actor.history = None
            self.internal_errors.append(error)


def is_ordinary(actor: SeatActor, event: Event, outages: tuple[Outage, ...]) -> bool:
    """Return whether a history can do without the ordinary `seat.changed` that an event causes.

    The entries of a start can be rebuilt, and an uneventful turn's history is discarded.
    """
    turn = actor.seat.turn
    return turn is None or (
        isinstance(actor.history, TurnStart)
        and _is_undisturbed_action(event, turn.turn_id, turn.started, outages)
    )


def _turn_start(received: ReceivedEvent, table_entry: TableEntry) -> TurnStart:
    event, arrival, processed_at = received.event, received.arrival, received.processed_at
    values = tuple(map(vars(event.data).get, _START_FIELDS))
    return TurnStart(
        event.id, event.source, event.reported_time, arrival, processed_at, table_entry.id, values
    )


def _expand(start: TurnHistory | TurnStart, seat: Seat) -> TurnHistory:
    """Return a full history. For a `TurnStart`, the seat must be as the start left it."""
    if isinstance(start, TurnHistory):
        return start
    turn, name, transition = seat.turn, Trigger.TURN_STARTED.value, start.transition
    assert turn is not None  # noqa: S101 - the start opened it
    fields = zip(_START_FIELDS, start.values, strict=True)
    payload = {field: value for field, value in fields if value is not None}
    header = name, start.id, start.source, start.timestamp, start.arrival, start.processed_at
    change = State.IDLE, seat.state, name, seat.deadline, transition
    entries = (
        EventEntry(*header, turn.started, "applied", transition, None, None, None, payload),
        TransitionEntry(start.arrival, *change, connected=True, processed_at=None),
    )
    sessions = _summarize_sessions(seat.sessions, turn.player_id)
    return replace(empty_history(turn), sessions=sessions, entries=entries)


def _is_undisturbed_action(
    event: Event, turn_id: str, started_at: int, outages: tuple[Outage, ...]
) -> bool:
    """Return whether an event is the player's own action in a turn that had no outage."""
    data = event.data
    return (
        isinstance(data, TurnActed)
        and data.by == "player"
        and data.turn_id == turn_id
        and not (outages and any(outage.end > started_at for outage in outages))
    )


def _ends_uneventfully(history: TurnHistory, cause: object, outages: tuple[Outage, ...]) -> bool:
    """Return whether the player has just acted, and a complete history shows nothing to dispute."""
    return (
        isinstance(cause, ReceivedEvent)
        and _is_undisturbed_action(cause.event, history.turn_id, history.started_at, outages)
        and not history.omitted
        and any(isinstance(e, TransitionEntry) and e.source == State.IDLE for e in history.entries)
        and all(map(_is_routine, history.entries))
    )


def _is_routine(entry: Entry) -> bool:
    if isinstance(entry, TransitionEntry):
        return entry.connected and entry.target in _IN_TIME_STATES
    # Even a connect counts: it may be the only sign of a disconnect that is not yet reported.
    return (
        isinstance(entry, EventEntry)
        and entry.verdict != "refused"
        and entry.name not in PRESENCE_TRIGGERS
    )


def _grants_protection(outcome: Outcome) -> bool:
    """Return whether the player is treated as all-in, which a reconnect alone can cause."""
    return any(
        isinstance(output, DecisionMade) and output.action is Action.ALL_IN
        for output in outcome.outputs
    )


def _remember_timeout(
    actor: SeatActor, before: Seat, timer: TimerFired, context: ShardContext
) -> None:
    """Remember the turn if this timer ended it while the player appeared connected."""
    if before.turn is None or timer.name is not Trigger.DEADLINE or actor.seat.state in OPEN_STATES:
        return
    if timeout := build_timeout(before, before.turn, timer.due, context.table.accounts):
        actor.timeouts = (*actor.timeouts, timeout)[-MAX_TIMEOUTS:]
        if actor.history is not None:
            actor.history = replace(
                _expand(actor.history, before),
                end_sessions=_summarize_sessions(timeout.sessions, timeout.player_id),
                timed_out_at=timeout.ended_at,
            )


def _summarize_sessions(sessions: Sessions, player_id: str) -> tuple[SessionSummary, ...]:
    player = digest64(player_id)
    return tuple(
        SessionSummary(session.id, session.timestamp, session.since, int(session.status))
        for session in sessions
        if session.player == player
    )


def _new_history(start: ReceivedEvent, policy: Policy, seat: Seat) -> TurnHistory:
    """Return an empty history for a new turn, with the player's known sessions."""
    data = start.event.payload(TurnStarted)
    sessions = _summarize_sessions(seat.sessions, data.player_id)
    ids = data.turn_id, data.hand_id, data.player_id
    return TurnHistory(*ids, start.effective_time, (policy.name, policy.digest), sessions)


def _event_entry(
    cause: ReceivedEvent | TimerFired | OutageDetected,
    history: TurnHistory,
    table_entry: TableEntry,
    seat: Seat,
) -> EventEntry | None:
    """Return the entry for an event that the statechart handled, or None for other inputs."""
    if not isinstance(cause, ReceivedEvent):
        return None
    event = cause.event
    connected = None
    if event.name in PRESENCE_TRIGGERS and seat.turn is not None:
        engine_connected = seat.turn.engine_connected
        connected = is_connected(seat.sessions, digest64(history.player_id), engine_connected)
    verdict: Verdict = "ignored" if isinstance(table_entry, Ignored) else "applied"
    payload = _recorded_payload(event, history, seat.turn)
    return EventEntry(*_header(cause), verdict, table_entry.id, None, None, connected, payload)


def _unapplied_entry(
    received: ReceivedEvent, history: TurnHistory, reason: str, rejection: EventRejectedError | None
) -> EventEntry:
    """Return the entry for a rejected or duplicate event."""
    verdict: Verdict = "ignored" if rejection is None else "refused"
    code = None if rejection is None else rejection.code.value
    payload = _recorded_payload(received.event, history, None)
    return EventEntry(*_header(received), verdict, None, reason, code, None, payload)


def _header(received: ReceivedEvent) -> tuple[str, str, str, int, int, int | None, int]:
    """Return the leading fields of an `EventEntry`: the event's identity and times."""
    event, times = (
        received.event,
        (received.arrival, received.processed_at, received.effective_time),
    )
    return event.name.value, event.id, event.source, event.reported_time, *times


def _undecoded_entry(rejection: EventRejectedError, processed_at: int) -> EventEntry:
    """Return the entry for a message that could not be decoded."""
    identity = rejection.identity
    ids = {name: getattr(identity, name) for name in _ID_FIELDS}
    return EventEntry(
        None,
        identity.id or "?",
        identity.source or "?",
        None,
        processed_at,
        processed_at,
        processed_at,
        "refused",
        None,
        rejection.detail,
        rejection.code.value,
        None,
        {name: value for name, value in ids.items() if value is not None},
    )


def _recorded_payload(event: Event, history: TurnHistory, turn: Turn | None) -> Payload:
    """Return the payload fields to record, including a chosen card only if the player holds it."""
    data = event.data
    names, fields = event.type.audit_fields, vars(data)
    if isinstance(data, TurnStarted) and (history.entries or data.turn_id != history.turn_id):
        names = _OTHER_TURN_FIELDS
    payload: dict[str, Any] = {
        field: value for field in names if (value := fields.get(field)) is not None
    }
    if (
        isinstance(data, CardChosen)
        and turn is not None
        and data.hand_id == history.hand_id
        and data.turn_id in (None, history.turn_id)
        and data.card in (None, *turn.cards)
    ):
        payload["card"] = data.card  # None withdraws the choice.
    return payload


def _output_entries(
    cause: ReceivedEvent | TimerFired | OutageDetected,
    outcome: Outcome,
    outages: tuple[Outage, ...],
) -> Iterator[tuple[str, Entry]]:
    """Yield the turn id and history entry for each output of a step."""
    transitions = iter(
        [
            entry
            for entry in outcome.entries
            if isinstance(entry, Transition) and entry.target is not None
        ]
    )
    fired_at = cause.fired_at if isinstance(cause, TimerFired) else None
    for output in outcome.outputs:
        if isinstance(output, SeatChanged):
            if output.trigger is Trigger.OUTAGE:
                yield output.turn_id, _outage_entry(output, outages)
            else:
                transition = outcome.entry if output.from_ is output.to else next(transitions)
                yield (
                    output.turn_id,
                    TransitionEntry(
                        output.at,
                        output.from_,
                        output.to,
                        output.trigger,
                        output.until,
                        transition.id,
                        output.connected,
                        fired_at,
                        output.budget_left_ms,
                    ),
                )
        elif isinstance(output, DecisionMade):
            yield (
                output.turn_id,
                DecisionEntry(
                    output.at,
                    output.at if fired_at is None else fired_at,
                    output.action,
                    output.card,
                    output.rule,
                    output.basis,
                    output.connected,
                    output.budget_left_ms,
                    output.protection_left,
                ),
            )
        elif isinstance(output, SeatAdvice):
            yield (
                output.turn_id,
                AdviceEntry(output.at, output.advice, output.when, output.decisions, output.hands),
            )
        elif isinstance(output, TurnUncovered):
            yield output.turn_id, UncoveredEntry(output.at, output.reason)


def _outage_entry(change: SeatChanged, outages: tuple[Outage, ...]) -> OutageEntry:
    start, end = next((outage for outage in outages if outage.end == change.until), (None, None))
    return OutageEntry(change.at, start, end, change.until)
