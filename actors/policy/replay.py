"""Replay recorded events under a policy to find how each turn would have ended.

A recording reflects the policy that was active at the time: after a decision, the engine applied
it and the game moved on. A more generous policy would still have the turn open at that point. Such
a turn is detached from its table and runs to its own end, receiving only the events that did not
result from the original decision. Times and durations are in microseconds.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from itertools import chain
from typing import Literal, NamedTuple

from msgspec import structs

from actors.policy.simulate import END_OF_TIME
from actors.shard.shard import Shard, Verdict
from actors.shard.snapshots import SeatKey, ShardSnapshot
from statecharts.base.digests import digest64
from statecharts.base.states import State, Trigger
from statecharts.messages.errors import EventRejectedError
from statecharts.messages.events import Event, decode
from statecharts.messages.outputs import DecisionMade, Output, SeatChanged
from statecharts.messages.payloads import TurnActed, TurnStarted
from statecharts.model.presence import is_connected
from statecharts.policies.policy import Policies, Policy

Format = Literal["cash", "tournament"]
TurnKey = tuple[str, str]
"""Table id and turn id."""

_GAME_PROGRESS = (Trigger.TURN_STARTED, Trigger.TURN_ACTED, Trigger.HAND_ENDED)
_PLAYER_EVENTS = (Trigger.PLAYER_CONNECTED, Trigger.PLAYER_DISCONNECTED, Trigger.CARD_CHOSEN)


class RecordingError(Exception):
    """A recording cannot be replayed."""


class RecordedEvent(NamedTuple):
    """An event with its arrival time and its line number in the recording."""

    event: Event
    arrival: int
    line: int


class OutcomeKind(StrEnum):
    """The ways in which a turn can end."""

    DECIDED = "decided"
    ACTED = "player acted"
    LEFT_TO_ENGINE = "left to the engine"
    UNCOVERED = "not covered"
    CANCELLED = "cancelled"


class Outcome(NamedTuple):
    """How a turn ended. `detail` is the reason that it was not covered or was cancelled."""

    kind: OutcomeKind
    action: str = ""
    rule: str = ""
    card: str = ""
    detail: str = ""

    def __str__(self) -> str:
        if self.kind is OutcomeKind.DECIDED:
            return f"{self.action} {self.card}".strip() + f", {self.rule}"
        return f"{self.kind} ({self.detail})" if self.detail else str(self.kind)


class Ending(NamedTuple):
    """An outcome and its time."""

    outcome: Outcome
    at: int


@dataclass(slots=True)
class Turn:
    """A replayed turn.

    Attributes:
        event: Its `turn.started`.
        started: The time from which the turn timer runs.
        presence: `(time, connected)` at the start and after each change.
    """

    event: Event
    started: int
    presence: list[tuple[int, bool]] = field(default_factory=list)

    @property
    def data(self) -> TurnStarted:
        """The payload of the turn's `turn.started` event."""
        return self.event.payload(TurnStarted)

    @property
    def key(self) -> TurnKey:
        """The table id and turn id."""
        return self.event.table_id, self.data.turn_id

    @property
    def seat(self) -> SeatKey:
        """The table id and seat number."""
        assert self.event.seat is not None  # noqa: S101 - turn.started always has a seat
        return self.event.table_id, self.event.seat

    def update_presence(self, shard: Shard, now: int) -> bool:
        """Record whether the player is connected, and return whether that has changed."""
        entry = shard.partial_snapshot([self.seat]).seats[self.seat]
        if entry is None or (turn := entry.value.turn) is None:
            return False
        connected = is_connected(
            entry.value.sessions, digest64(turn.player_id), turn.engine_connected
        )
        if self.presence and self.presence[-1][1] == connected:
            return False
        self.presence.append((now, connected))
        return True


@dataclass(slots=True)
class Replay:
    """The turns in starting order, their endings, and each rejected event's line and reason."""

    turns: dict[TurnKey, Turn] = field(default_factory=dict)
    endings: dict[TurnKey, Ending] = field(default_factory=dict)
    rejected: list[tuple[int, str]] = field(default_factory=list)


def read_recording(
    lines: Iterable[bytes], file: str, as_format: Format | None = None
) -> list[RecordedEvent]:
    """Read a recording, dropping the policy names in it so that any policy can be applied.

    Args:
        lines: One CloudEvent per line in arrival order, as `seatwarden simulate` reads them.
        file: The name to use in error messages.
        as_format: Overrides the game format of every turn.

    Raises:
        RecordingError: If a line is not a valid event, or there are no turns.
    """
    overrides = {"policy": None, **({"format": as_format} if as_format else {})}
    recording = []
    now = 0
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        try:
            event = decode(line.strip())
        except EventRejectedError as error:
            raise RecordingError(f"{file}:{number}: {error}") from None
        now = max(now, event.timestamp if event.arrival is None else event.arrival)
        if event.name is Trigger.TURN_STARTED:
            event = structs.replace(event, data=event.data.model_copy(update=overrides))
        recording.append(RecordedEvent(event, now, number))
    if not any(item.event.name is Trigger.TURN_STARTED for item in recording):
        raise RecordingError(f"{file}: no turn.started events to compare")
    return recording


def replay(recording: Sequence[RecordedEvent], policy: Policy, acts_after: int) -> Replay:
    """Replay a recording under a policy.

    Args:
        recording: The events in arrival order.
        policy: The policy for every turn.
        acts_after: How long a reconnected player is assumed to need to act, if the recorded
            turn ended before they could.
    """
    replayer = _Replayer(policy, acts_after)
    for item in recording:
        replayer.apply(item)
    return replayer.finish()


class _Replayer:
    def __init__(self, policy: Policy, acts_after: int) -> None:
        self._policies = Policies({policy.name: policy}, policy.name)
        self._acts_after = acts_after
        self._shard = Shard(self._policies)
        self._result = Replay()
        self._open: dict[SeatKey, Turn] = {}
        self._detached: dict[SeatKey, list[_DetachedTurn]] = {}
        self._now = 0

    def apply(self, item: RecordedEvent) -> None:
        event, self._now = item.event, item.arrival
        self._collect(_fire(self._shard, self._now, self._open.values()))
        self._apply_to_detached(item)
        affected = {seat: self._open[seat] for seat in _affected_seats(event, self._open)}
        before = self._shard.partial_snapshot([*affected, event.table_id])
        applied = self._shard.apply(event, self._now)
        if self._shard.internal_errors:
            raise self._shard.internal_errors[0]
        if applied.rejection is not None:
            self._result.rejected.append((item.line, str(applied.rejection)))
        if event.name is Trigger.TURN_STARTED and applied.verdict is Verdict.APPLIED:
            self._start(event)
        self._collect(applied.outputs, event)
        for seat, turn in affected.items():
            if self._open.get(seat) is turn:
                turn.update_presence(self._shard, self._now)
            elif turn.key not in self._result.endings:
                self._detach(turn, before)

    def finish(self) -> Replay:
        """Run the turns that are still open to their ends."""
        snapshot = self._shard.partial_snapshot([*self._open, *{table for table, _ in self._open}])
        for turn in self._open.values():
            self._detach(turn, snapshot)
        for detached in chain.from_iterable(self._detached.values()):
            self._collect(detached.advance(END_OF_TIME))
        return self._result

    def _start(self, event: Event) -> None:
        turn, data = Turn(event, min(event.timestamp, self._now)), event.payload(TurnStarted)
        if turn.key in self._result.turns:
            return  # The turn id was reused; only its first turn is compared.
        self._result.turns[turn.key] = turn
        if reason := self._policies.default.uncovered_reason(data.format, data.kind, data.variant):
            outcome = Outcome(OutcomeKind.UNCOVERED, detail=reason)
            self._result.endings[turn.key] = Ending(outcome, self._now)
        else:
            self._open[turn.seat] = turn
            turn.update_presence(self._shard, self._now)

    def _collect(self, outputs: Iterable[Output], cause: Event | None = None) -> None:
        """Record the turn endings among a shard's outputs."""
        for output in outputs:
            if isinstance(output, DecisionMade):
                action, rule = output.action.value, output.rule.value
                self._close(output, Outcome(OutcomeKind.DECIDED, action, rule, output.card or ""))
            elif isinstance(output, SeatChanged) and output.to is State.IDLE:
                self._close(output, _undecided_outcome(output.trigger, cause))

    def _close(self, output: DecisionMade | SeatChanged, outcome: Outcome | None) -> None:
        turn = self._result.turns[output.table_id, output.turn_id]
        if outcome is not None:
            self._result.endings.setdefault(turn.key, Ending(outcome, output.at))
        if self._open.get(turn.seat) is turn:
            del self._open[turn.seat]

    def _detach(self, turn: Turn, snapshot: ShardSnapshot) -> None:
        table_id = turn.event.table_id
        seats = {turn.seat: snapshot.seats[turn.seat]}
        tables = {table_id: snapshot.tables[table_id]}
        shard = Shard(self._policies)
        shard.restore(replace(snapshot, seats=seats, tables=tables, storms=()))
        detached = _DetachedTurn(turn, shard, self._now, self._acts_after)
        self._detached.setdefault(turn.seat, []).append(detached)

    def _apply_to_detached(self, item: RecordedEvent) -> None:
        for seat in _affected_seats(item.event, self._detached):
            for detached in self._detached.pop(seat):
                self._collect(detached.advance(item.arrival))
                if detached.turn.key not in self._result.endings:
                    self._collect(detached.apply(item))
                    self._detached.setdefault(seat, []).append(detached)


class _DetachedTurn:
    """A turn that continues in a shard of its own after the recorded game has moved on."""

    def __init__(self, turn: Turn, shard: Shard, now: int, acts_after: int) -> None:
        self.turn = turn
        self._shard = shard
        self._acts_after = acts_after
        self._acts_at = self._assumed_action_time()
        if self._acts_at is not None and self._acts_at <= now:
            self._acts_at = None  # The recording shows that the player had time and did not act.

    def advance(self, now: int) -> Iterator[Output]:
        """Apply the assumed action and the deadlines that are due before `now`."""
        if self._acts_at is not None and self._acts_at < now:
            at, self._acts_at = self._acts_at, None
            start = self.turn.event
            data = TurnActed(hand_id=self.turn.data.hand_id, turn_id=self.turn.data.turn_id)
            acted = structs.replace(
                start, id=f"{start.id}/acted", name=Trigger.TURN_ACTED, timestamp=at, data=data
            )
            yield from self._shard.fire(at)
            yield from self._shard.apply(acted, at).outputs
        yield from _fire(self._shard, now, [self.turn])
        if self._shard.internal_errors:
            raise self._shard.internal_errors[0]

    def apply(self, item: RecordedEvent) -> Iterator[Output]:
        """Apply an event for this seat, unless it may result from the original decision."""
        event = item.event
        is_action = (
            _is_player_action(event) and event.payload(TurnActed).turn_id == self.turn.data.turn_id
        )
        if is_action or event.name in _PLAYER_EVENTS or not event.table_id:
            yield from self._shard.apply(event, item.arrival).outputs
            if self.turn.update_presence(self._shard, item.arrival):
                self._acts_at = self._assumed_action_time()

    def _assumed_action_time(self) -> int | None:
        match self.turn.presence:
            case [*_, (_, False), (reconnected_at, True)]:
                return reconnected_at + self._acts_after
            case _:
                return None


def _fire(shard: Shard, before: int, turns: Iterable[Turn]) -> Iterator[Output]:
    """Fire a shard's deadlines, and update the turns' presence whenever a gateway expires."""
    while expiry := shard.gateways.next_expiry(before):
        yield from shard.fire(expiry[0] + 1)
        for turn in turns:
            turn.update_presence(shard, expiry[0])
    yield from shard.fire(before)


def _affected_seats(event: Event, seats: Iterable[SeatKey]) -> list[SeatKey]:
    if not event.table_id:
        return list(seats)
    if event.seat is None:
        return [seat for seat in seats if seat[0] == event.table_id]
    seat = (event.table_id, event.seat)
    return [seat] if seat in seats else []


def _is_player_action(event: Event) -> bool:
    return isinstance(event.data, TurnActed) and event.data.by == "player"


def _undecided_outcome(trigger: Trigger, cause: Event | None) -> Outcome | None:
    """Return why a seat became idle, or None if the recorded game merely moved on."""
    if trigger is Trigger.DEADLINE:
        return Outcome(OutcomeKind.LEFT_TO_ENGINE)
    if trigger is Trigger.TURN_ACTED and (cause is None or _is_player_action(cause)):
        return Outcome(OutcomeKind.ACTED)
    if trigger in _GAME_PROGRESS:
        return None
    return Outcome(OutcomeKind.CANCELLED, detail=trigger.value)
