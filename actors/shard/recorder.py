"""Append to a turn's history after each step. Decisions never depend on a history."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NamedTuple

from actors.shard.history import (
    Advised,
    Change,
    Decision,
    Entry,
    Facts,
    Input,
    KnownSession,
    Moved,
    Story,
    Uncovered,
)
from actors.shard.seat_actor import SeatActor
from actors.shard.timeline import Timeline
from statecharts.base.digests import short
from statecharts.base.states import State, Trigger
from statecharts.chart import PRESENCE
from statecharts.machine import Outcome
from statecharts.messages.errors import Code, Refusal
from statecharts.messages.events import Event
from statecharts.messages.outputs import DecisionMade, SeatAdvice, SeatChanged, TurnUncovered
from statecharts.model.context import Interruption
from statecharts.model.presence import is_connected
from statecharts.model.seat import Seat, Turn
from statecharts.model.step import Interrupted, WakeUp
from statecharts.model.transitions import Ignored, Line, Row
from statecharts.policies.policy import Policy

OPENING = ("open_turn", "tell_uncovered")
"""The effects that start a new history."""


_FACTS: Mapping[Trigger, tuple[str, ...]] = {
    Trigger.TURN_STARTED: (
        "hand_id", "turn_id", "player_id", "turn_seconds", "format", "kind", "variant", "street",
        "policy", "connected", "to_call", "contributed", "contributed_voluntarily", "pots",
        "big_blind", "stack", "time_bank_seconds", "chosen", "protection_left",
    ),
    Trigger.TURN_ACTED: ("turn_id", "action", "by"),
    Trigger.TURN_CANCELLED: ("turn_id",),
    Trigger.TURN_EXTENDED: ("turn_id", "seconds"),
    Trigger.CARD_CHOSEN: ("hand_id", "turn_id"),
    Trigger.PLAYER_CONNECTED: ("player_id", "session_id", "sole"),
    Trigger.PLAYER_DISCONNECTED: ("player_id", "session_id", "reason"),
    Trigger.PLAYER_AWAY: ("player_id",),
    Trigger.PLAYER_BACK: ("player_id",),
    Trigger.SEAT_VACATED: ("player_id",),
    Trigger.HAND_ENDED: ("hand_id",),
    Trigger.TABLE_CLOSED: (),
    Trigger.TABLE_PAUSED: (),
    Trigger.TABLE_RESUMED: (),
    Trigger.PROTECTION_RESET: ("player_id",),
    Trigger.GATEWAY_RESET: ("gateway",),
}  # fmt: skip
"""The payload fields recorded for each event type. A player's hand is never recorded."""
_ID_FIELDS = ("hand_id", "turn_id", "player_id")
_OTHER_TURN_FIELDS = ("hand_id", "turn_id")
"""The fields recorded for a `turn.started` other than the one that opened the turn."""


class Heard(NamedTuple):
    """An event with its arrival, processing and reference times (see `history.Input`)."""

    event: Event
    arrival: int
    received: int | None
    reference: int


class Teller:
    """Records turn histories. The caller must drain `timelines` and `faults`."""

    def __init__(self) -> None:
        """Create a recorder with empty buffers."""
        self.timelines: list[Timeline] = []
        self.faults: list[Exception] = []
        """Internal errors raised while recording."""

    def tell(
        self,
        actor: SeatActor,
        cause: Heard | WakeUp | Interrupted,
        outcome: Outcome,
        policy: Policy,
        interruptions: tuple[Interruption, ...],
    ) -> None:
        """Record a step. `policy` is that of the turn it opened, if any."""
        line = outcome.lines[-1]
        opens = isinstance(line, Row) and line.effect in OPENING
        if actor.story is None and not opens:
            return
        with self._isolate_errors(actor):
            entries = [*_output_entries(cause, outcome, interruptions)] if outcome.outputs else []
            if actor.story is not None:
                first = _event_entry(cause, actor.story, outcome.lines[0], outcome.seat)
                self._append(actor, actor.story, first, entries)
            if opens:
                assert isinstance(cause, Heard)  # noqa: S101 - only events open a turn
                history = _new_history(cause.event, policy, outcome.seat)
                self._append(
                    actor, history, _event_entry(cause, history, line, outcome.seat), entries
                )
                if outcome.seat.turn is None and actor.story is not None:
                    # Only the first uncovered turn of a hand has an output that closes it.
                    self._close(actor, cause.arrival)

    def note(
        self, actor: SeatActor, heard: Heard, *, reason: str, refusal: Refusal | None = None
    ) -> None:
        """Record a rejected or duplicate event."""
        history = actor.story
        if history is None:
            return
        with self._isolate_errors(actor):
            actor.story = history.add(_unapplied_entry(heard, history, reason, refusal))

    def note_refused(self, actor: SeatActor, refusal: Refusal, received: int) -> None:
        """Record a message for this seat that could not be decoded."""
        history = actor.story
        if history is None:
            return
        with self._isolate_errors(actor):
            actor.story = history.add(_undecoded_entry(refusal, received))

    def abandoned(self, actor: SeatActor, cause: object, outcome: Outcome) -> None:
        """Close the history of a turn that was abandoned after an internal error."""
        history = actor.story
        if history is None:
            return
        with self._isolate_errors(actor):
            row = outcome.lines[-1]
            (notice,) = outcome.outputs
            assert isinstance(row, Row)  # noqa: S101 - so `machine.abandon` made it
            assert isinstance(notice, TurnUncovered)  # noqa: S101 - the same
            changes = [entry for entry in history.entries if isinstance(entry, Change)]
            source = changes[-1].target if changes else State.ACTING
            if isinstance(cause, Heard):
                failed = Refusal(Code.FAILED, row.why)
                history = history.add(_unapplied_entry(cause, history, row.why, failed))
            trigger = cause.event.name if isinstance(cause, Heard) else row.trigger
            connected = changes[-1].connected if changes else True
            actor.story = history.add(
                Uncovered(notice.at, notice.reason),
                Change(notice.at, source, State.IDLE, trigger, None, row.id, connected, None),
            )
            self._close(actor, notice.at)

    def _append(
        self,
        actor: SeatActor,
        history: Story,
        first: Input | None,
        entries: list[tuple[str, Entry]],
    ) -> None:
        own = [entry for turn_id, entry in entries if turn_id == history.turn_id]
        actor.story = history.add(*own) if first is None else history.add(first, *own)
        for entry in own:
            if isinstance(entry, Uncovered):
                self._close(actor, entry.at)
            elif isinstance(entry, Change):
                if entry.target == State.IDLE:
                    self._close(actor, entry.at)
                elif entry.target == State.AUTO_ACTION:
                    self._record(actor, entry.at)

    def _record(self, actor: SeatActor, at: int) -> None:
        if actor.story is not None:
            seat = actor.seat
            self.timelines.append(Timeline(seat.table_id, seat.number, at, actor.story))

    def _close(self, actor: SeatActor, at: int) -> None:
        self._record(actor, at)
        actor.story = None

    @contextmanager
    def _isolate_errors(self, actor: SeatActor) -> Iterator[None]:
        """On an internal error, drop the turn's history and keep the error for the log."""
        try:
            yield
        except Exception as error:  # noqa: BLE001 - recording must never prevent a decision
            actor.story = None
            self.faults.append(error)


def _new_history(event: Event, policy: Policy, seat: Seat) -> Story:
    """Return an empty history for a new turn, with the player's known sessions."""
    data = event.data
    player = short(data.player_id)
    sessions = tuple(
        KnownSession(item.id, item.stamp, item.since, int(item.status))
        for item in seat.sessions
        if item.player == player
    )
    name = (policy.name, policy.digest)
    return Story(data.turn_id, data.hand_id, data.player_id, name, sessions)


def _event_entry(
    cause: Heard | WakeUp | Interrupted, history: Story, line: Line, seat: Seat
) -> Input | None:
    """Return the entry for an event that the statechart handled, or None for other inputs."""
    if not isinstance(cause, Heard):
        return None
    event, arrival, received, reference = cause
    connected = None
    if event.name in PRESENCE and seat.turn is not None:
        told_connected = seat.turn.told_connected
        connected = is_connected(seat.sessions, short(history.player_id), told_connected)
    return Input(
        event.name.value, event.id, event.source, event.stamp, arrival, received, reference,
        "ignored" if isinstance(line, Ignored) else "applied", line.id, None, None, connected,
        _facts(event, history, seat.turn),
    )  # fmt: skip


def _unapplied_entry(heard: Heard, history: Story, reason: str, refusal: Refusal | None) -> Input:
    """Return the entry for a rejected or duplicate event."""
    event, arrival, received, reference = heard
    return Input(
        event.name.value, event.id, event.source, event.stamp, arrival, received, reference,
        "ignored" if refusal is None else "refused", None, reason,
        None if refusal is None else refusal.code.value, None, _facts(event, history, None),
    )  # fmt: skip


def _undecoded_entry(refusal: Refusal, received: int) -> Input:
    """Return the entry for a message that could not be decoded."""
    identity = refusal.identity
    ids = {name: getattr(identity, name) for name in _ID_FIELDS}
    return Input(
        None, identity.id or "?", identity.source or "?", None, received, received, received,
        "refused", None, refusal.detail, refusal.code.value, None,
        {name: value for name, value in ids.items() if value is not None},
    )  # fmt: skip


def _facts(event: Event, history: Story, turn: Turn | None) -> Facts:
    """Return the payload fields to record, including a chosen card only if the player holds it."""
    data, name = event.data, event.name
    names, fields = _FACTS[name], vars(data)
    if name is Trigger.TURN_STARTED and (history.entries or data.turn_id != history.turn_id):
        names = _OTHER_TURN_FIELDS
    facts: dict[str, Any] = {
        field: value for field in names if (value := fields.get(field)) is not None
    }
    if (
        name is Trigger.CARD_CHOSEN
        and turn is not None
        and data.hand_id == history.hand_id
        and data.turn_id in (None, history.turn_id)
        and data.card in (None, *turn.cards)
    ):
        facts["card"] = data.card  # None withdraws
    return facts


def _output_entries(
    cause: Heard | WakeUp | Interrupted,
    outcome: Outcome,
    interruptions: tuple[Interruption, ...],
) -> Iterator[tuple[str, Entry]]:
    """Yield the turn id and history entry for each output of a step."""
    rows = iter(
        [item for item in outcome.lines if isinstance(item, Row) and item.target is not None]
    )
    noticed = cause.made if isinstance(cause, WakeUp) else None
    for output in outcome.outputs:
        if isinstance(output, SeatChanged):
            if output.trigger is Trigger.INTERRUPTION:
                yield output.turn_id, _moved(output, interruptions)
            else:
                row = outcome.line if output.from_ is output.to else next(rows)
                yield (
                    output.turn_id,
                    Change(
                        output.at, output.from_.value, output.to.value, output.trigger.value,
                        output.until, row.id, output.connected, noticed, output.budget_left_ms,
                    ),
                )  # fmt: skip
        elif isinstance(output, DecisionMade):
            yield (
                output.turn_id,
                Decision(
                    output.at, output.at if noticed is None else noticed, output.action,
                    output.card, output.rule, output.basis, output.connected,
                    output.budget_left_ms, output.protection_left,
                ),
            )  # fmt: skip
        elif isinstance(output, SeatAdvice):
            yield (
                output.turn_id,
                Advised(output.at, output.advice, output.when, output.decisions, output.hands),
            )
        elif isinstance(output, TurnUncovered):
            yield output.turn_id, Uncovered(output.at, output.reason)


def _moved(change: SeatChanged, interruptions: tuple[Interruption, ...]) -> Moved:
    start, end = next((item for item in interruptions if item.end == change.until), (None, None))
    return Moved(change.at, start, end, change.until)
