"""Turn a shard's results into audit records.

The recorder keeps the unfinished records, such as the timeline of each open turn. The journal
stores them with their seat or table, so that a new owner of the shard can continue them.

Each step of a seat can add to three kinds of record. A *timeline* lists what happened in a turn
(see `turns` and `uncovered`). A *late report* is a disconnect or reconnect that arrives too late to
affect a timeout (see `late_reports`). A *shadow comparison* compares an engine's own timeout with
what the policy would have done (see `shadow`).

The start of a hold adds a `LateHold` for each absent player who had timed out just before it.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from msgspec import Struct
from msgspec.structs import astuple, replace

from actors.shard.holds import HoldChange
from actors.shard.published import user_of
from actors.shard.result import (
    Abandonment,
    Eviction,
    PolicyReplacement,
    Refusal,
    ShardStep,
    TableEvent,
)
from actors.shard.snapshots import Key, SeatKey, ShardSnapshot
from actors.timeline import late_reports, shadow, turns, uncovered
from actors.timeline.gaps import Gap
from actors.timeline.hands import DiscardHand, HandEnd, follow_hand
from actors.timeline.late_reports import LateHold, LateReport
from actors.timeline.recording import SeatRecording, remember_user
from actors.timeline.replays import ReplayStart
from actors.timeline.shadow import Comparison
from actors.timeline.timeline import Timeline, empty_timeline
from actors.timeline.timeouts import remember_timeout
from statecharts.admission import Admission
from statecharts.base.digests import digest64
from statecharts.base.states import PRESENCE_TRIGGERS
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.messages.payloads import DiscardTurn, SessionPayload
from statecharts.model.step import TimerFired

AuditRecord = Timeline | ReplayStart | LateReport | LateHold | Comparison | HandEnd | Gap


@dataclass(frozen=True, slots=True)
class RecorderSnapshot:
    """The unfinished records of the seats and tables in a `ShardSnapshot`."""

    seats: Mapping[SeatKey, SeatRecording] = field(default_factory=dict)
    hands: Mapping[str, DiscardHand] = field(default_factory=dict)


class Recorded(Struct, frozen=True):
    """What the recorder made of some steps."""

    records: list[AuditRecord]
    """The audit records that the steps completed, in order."""
    changed: list[Key]
    """The seats and tables whose unfinished records must be saved. Keys may repeat."""
    errors: list[Exception]
    """Internal errors. Each loses one turn's timeline, but never affects the turn's decision."""


class Recorder:
    """Follows the steps of one shard.

    Args:
        all_turns: Whether to also record the turns that a connected player played within the turn
            timer.
    """

    def __init__(self, *, all_turns: bool) -> None:
        self._all_turns = all_turns
        self._seats: dict[SeatKey, SeatRecording] = {}
        self._hands: dict[str, DiscardHand] = {}

    def record(self, steps: Iterable[ShardStep]) -> Recorded:
        """Record the steps of a result. Pass every result, in order."""
        recorded = Recorded([], [], [])
        for step in steps:
            match step:
                case Outcome():
                    self._record_outcome(step, recorded)
                case TableEvent():
                    recorded.records.extend(self._follow_hand(step.event, step.at, step.date))
                case Refusal() if step.key:
                    self._record_refusal(step.key, step, recorded)
                case Abandonment() if step.key in self._seats:
                    recording = self._seats[step.key]
                    recorded.records.extend(uncovered.record_abandonment(recording, step))
                case PolicyReplacement():
                    turns.record_replacement(self._seats[step.key], step)
                case HoldChange(unnoticed_since=int(since)):
                    late = self._find_late_holds(since, step.start)
                    recorded.records.extend(sorted(late, key=lambda item: astuple(item.turn)))
                case Eviction():
                    self._forget(step.keys)
        return recorded

    def snapshot(self, shard: ShardSnapshot) -> RecorderSnapshot:
        """Return the unfinished records of the seats and tables in a snapshot of the shard."""
        return RecorderSnapshot(
            {key: replace(self._seats[key]) for key in shard.seats if key in self._seats},
            {key: self._hands[key] for key in shard.tables if key in self._hands},
        )

    def restore(self, snapshot: RecorderSnapshot, shard: ShardSnapshot) -> None:
        """Replace the recorder's state, given the full snapshot of the shard that it goes with."""
        self._hands = dict(snapshot.hands)
        self._seats = {}
        for key, entry in shard.seats.items():
            if entry is None:
                continue
            recording = replace(snapshot.seats.get(key) or SeatRecording())
            # Start an empty timeline if the turn's own was unreadable. If the seat has no turn, as
            # after `recovery` has dropped it, `empty_timeline` returns None, which discards the old
            # timeline.
            if entry.value.turn is None or recording.timeline is None:
                recording.timeline = empty_timeline(entry.value)
            self._seats[key] = recording

    def _record_outcome(self, outcome: Outcome, recorded: Recorded) -> None:
        key = outcome.seat.table_id, outcome.seat.number
        recording = self._seats.get(key)
        if recording is None:
            recording = SeatRecording()
            self._seats[key] = recording
        # Save the recording even if the step left the seat unchanged, because the step can still
        # add to the unfinished records.
        if recording.timeline or recording.uncovered or recording.timeouts or recording.shadows:
            recorded.changed.append(key)

        try:
            records = list(self._follow_seat(recording, outcome))
        except Exception as error:  # noqa: BLE001 - recording must never prevent a decision
            recording.timeline = None
            recording.uncovered = None
            recording.shadows = ()
            recorded.errors.append(error)
        else:
            recorded.records.extend(records)

        if outcome.admission is Admission.TURN_STARTED and isinstance(outcome.cause, Event):
            recorded.records.extend(self._follow_hand(outcome.cause, outcome.at, outcome.date))

    def _follow_seat(self, recording: SeatRecording, outcome: Outcome) -> Iterator[AuditRecord]:
        """Add a step to a seat's unfinished records, and yield the records that it completes."""
        cause = outcome.cause
        if isinstance(cause, Event) and isinstance(cause.data, SessionPayload):
            remember_user(recording, outcome.seat, digest64(cause.data.session_id), user_of(cause))
        if recording.timeouts and outcome.trigger in PRESENCE_TRIGGERS:
            recording.timeouts, reports = late_reports.follow(recording.timeouts, outcome)
            yield from reports

        if isinstance(cause, Event):
            yield from uncovered.follow(recording, cause, outcome)
        if isinstance(cause, TimerFired):
            remember_timeout(recording, outcome)
        yield from turns.follow(recording, outcome, skip_uneventful=not self._all_turns)

        if recording.shadows or shadow.is_engine_timeout(outcome):
            recording.shadows, comparisons = shadow.follow(recording.shadows, outcome)
            yield from comparisons

    def _record_refusal(self, key: SeatKey, step: Refusal, recorded: Recorded) -> None:
        # Create a recording only if the message reached the shard, and so created a seat.
        # Recordings are freed only when their seat is evicted, so a recording without a seat would
        # stay in memory forever.
        if step.event and key not in self._seats:
            self._seats[key] = SeatRecording()
        recording = self._seats.get(key)
        if recording is None:
            return

        turns.record_refusal(recording, step)
        uncovered.record_refusal(recording, step)
        if recording.timeline or recording.uncovered:
            recorded.changed.append(key)
        if step.event and isinstance(step.event.data, DiscardTurn):
            date = min(step.event.timestamp, step.at)
            recorded.records.extend(self._follow_hand(step.event, step.at, date))

    def _find_late_holds(self, since: int, start: int) -> Iterator[LateHold]:
        for key, recording in self._seats.items():
            for timeout in recording.timeouts:
                if timeout.is_absent and since <= timeout.decided_at <= start:
                    yield LateHold(timeout.identify(*key), start)

    def _follow_hand(self, event: Event, at: int, date: int) -> Iterator[HandEnd]:
        """Update the `DiscardHand` of an event's table, and yield a record if that hand has ended.

        The table need not be added to `Recorded.changed`, because the shard has already marked it.
        """
        before = self._hands.pop(event.table_id, None)
        if after := follow_hand(before, event, date):
            self._hands[event.table_id] = after
        if before and before != after:
            yield HandEnd(event.table_id, before.hand_id, at)

    def _forget(self, keys: Iterable[Key]) -> None:
        for key in keys:
            if isinstance(key, str):
                self._hands.pop(key, None)
            else:
                self._seats.pop(key, None)
