"""Find the decisions that engines do not apply. Times are Unix microseconds."""

from collections.abc import Iterator
from itertools import dropwhile

from actors.shard.result import Result
from actors.shard.shard import ENGINE_TIMEOUT, Shard, decided_at
from actors.shard.snapshots import SeatKey
from actors.timeline.timeline import EventEntry, JsonEntry
from actors.worker.journal import Record
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND, from_seconds
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.messages.payloads import TurnActed, TurnExtended
from statecharts.model.seat import Seat

MAX_DELAY = 2 * SECOND
"""The longest that a message should normally take between the backend and the service.

Two things that happen within this time of each other may have crossed in transit, such as a
decision and the engine's event that closes the turn.
"""


class DecisionMonitor:
    """Follows a shard's decisions, and yields the seat of each unapplied decision once.

    A decision is unapplied in two cases:

    - Its engine ends the turn in another way, although it could have received the decision.
    - Its engine leaves the turn open for `ENGINE_TIMEOUT`.

    An engine may hold a decision that was made without its pause or extension, and the player may
    act meanwhile. Neither the hold nor the player's action makes a decision unapplied. Nor does a
    fallback, which has its own alert: counting it here would page the operator twice after every
    outage.

    Args:
        shard: The shard.
        restored: The state from which it was restored.
    """

    def __init__(self, shard: Shard, restored: Record) -> None:
        self._shard = shard
        self._waiting: dict[SeatKey, tuple[int, Seat]] = {}
        """The decided seats, each with the time from which its engine should apply the decision."""
        for key, entry in restored.changes.seats.items():
            if entry is None:
                continue
            due = find_due_time(entry.value, restored)
            if due is None:
                continue
            # A previous owner has already reported a decision that was overdue at its last tick.
            is_reported = restored.changes.last_tick - due >= ENGINE_TIMEOUT
            if not is_reported:
                self._waiting[key] = due, entry.value

    def follow(self, result: Result) -> Iterator[Seat]:
        """Yield the seats whose turn a result closed in another way. Pass every result."""
        for step in result.steps:
            if not isinstance(step, Outcome):
                continue
            key = step.seat.table_id, step.seat.number
            before = decided_at(step.before)
            after = decided_at(step.seat)
            if before is not None and key in self._waiting:
                due, seat = self._waiting[key]
                data = step.cause.data if isinstance(step.cause, Event) else None
                if after != before:
                    del self._waiting[key]
                    if _ignores_decision(data, step.date - due):
                        yield seat
                elif isinstance(data, TurnExtended):
                    self._waiting[key] = due + from_seconds(data.seconds), seat
            if after is not None and after != before:
                self._waiting[key] = after, step.seat

    def expire(self, tick: int) -> Iterator[Seat]:
        """Yield the seats whose decisions are overdue at a tick.

        The tick's time is used, and not the clock, because in a backlog the engine's report may
        still be waiting in the queue. Any report that reached the broker before the tick has been
        applied.
        """
        resumed = max((end for _, end in self._shard.outages), default=0)
        for key, (due, seat) in list(self._waiting.items()):
            if self._shard.is_paused(seat.table_id):
                self._waiting[key] = max(due, tick), seat
            elif tick - max(due, resumed) >= ENGINE_TIMEOUT:
                del self._waiting[key]
                yield seat


def find_due_time(seat: Seat, state: Record) -> int | None:
    """Return from when a seat's engine should apply its decision, or None if there is none.

    Only the timeline has the extensions and pauses that arrived after the decision. Without them,
    an engine that rightly holds the decision through a 60 s extension would be reported as stuck.

    Args:
        seat: The seat.
        state: The committed state of its shard.
    """
    due = decided_at(seat)
    recording = state.recordings.seats.get((seat.table_id, seat.number))
    if due is None or recording is None or recording.timeline is None:
        return due
    timeline = recording.timeline
    later = dropwhile(
        lambda entry: not (isinstance(entry, JsonEntry) and entry.kind == "decision"),
        timeline.entries,
    )
    for event in later:
        if not isinstance(event, EventEntry) or event.verdict == "refused":
            continue
        if event.name == Trigger.TABLE_RESUMED:
            due = max(due, event.arrival)
        elif event.name == Trigger.TURN_EXTENDED and event.payload["turn_id"] == timeline.turn_id:
            due += from_seconds(event.payload["seconds"])
    return due


def _ignores_decision(closing: object, delay: int) -> bool:
    """Return whether the event that closed a turn shows that the engine ignored the decision.

    `closing` is the event's payload, and `delay` is its date minus the decision's due time.
    """
    if isinstance(closing, TurnActed):
        return closing.by == "engine" and delay >= 0
    return delay > MAX_DELAY
