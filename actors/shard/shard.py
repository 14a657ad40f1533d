"""A shard: the seats of many tables, as a deterministic function of one queue.

There is no clock or I/O. The same events, arrival times and ticks produce the same outputs,
whether they come from the broker or from a file. Times are in microseconds.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from enum import StrEnum

from actors.shard.history import empty_history
from actors.shard.recorder import HistoryRecorder, ReceivedEvent
from actors.shard.seat_actor import SeatActor
from actors.shard.snapshots import SeatKey, ShardSnapshot
from actors.shard.spans import SpanCollector
from actors.shard.store import DeadlineQueue, Seats, SeatStore, Tables
from actors.shard.storms import DISCONNECT_TRIGGERS, StormDetector
from actors.shard.timeline import Timeline
from statecharts.base.digests import digest64
from statecharts.base.states import State, Trigger
from statecharts.machine import Outcome
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import Event
from statecharts.messages.outputs import EventRefused, Output
from statecharts.messages.payloads import GatewayReset, TurnStarted
from statecharts.model.context import Outage, ShardContext
from statecharts.model.presence import SessionReset
from statecharts.model.step import OutageDetected, TimerFired
from statecharts.model.table import apply_table_event
from statecharts.model.transitions import Ignored
from statecharts.policies.policy import Policies, Policy

MAX_GATEWAYS = 1024
MAX_RESETS = 4
MAX_OUTAGES = 16
DUPLICATE_REASON = "known already"


class Verdict(StrEnum):
    """What became of one event; each gets exactly one."""

    APPLIED = "applied"
    IGNORED = "ignored"
    REJECTED = "refused"


@dataclass(frozen=True, slots=True)
class EventResult:
    """The verdict on one event, why if it had no effect, and what is to be published."""

    verdict: Verdict
    outputs: list[Output]
    reason: str | None = None
    rejection: EventRejectedError | None = None


class Shard:
    """Seats by table, their deadlines, and what is known around them."""

    def __init__(
        self,
        policies: Policies,
        *,
        max_clock_lag: int | None = None,
        record_histories: bool = False,
        spans: SpanCollector | None = None,
    ) -> None:
        """`max_clock_lag` (microseconds): how far a start may reach back before its arrival.

        `timelines`: tell them, for whoever takes them (`take_timelines`).  `spans` collects those
        of what is traced.
        """
        self.policies = policies
        """For turns that begin; may be replaced between two calls.  An open turn has its own."""
        self.max_clock_lag = max_clock_lag
        self.internal_errors: list[Exception] = []
        """Errors of ours, for the log; who has logged them clears the list."""
        self.spans = spans
        self._recorder = HistoryRecorder() if record_histories else None
        self._store = SeatStore()
        self.deadlines = DeadlineQueue(self._store.deadline)
        self.storms = StormDetector()
        self._resets: dict[int, tuple[SessionReset, ...]] = {}
        self._outages: tuple[Outage, ...] = ()
        self._watermark = 0
        """The latest arrival."""

    def __len__(self) -> int:
        """The number of seats held."""
        return len(self._store)

    @property
    def state_counts(self) -> Counter[State]:
        """How many seats are in which state."""
        return self._store.state_counts

    # -- What comes in

    def apply(self, event: Event, arrival: int, processed_at: int | None = None) -> EventResult:
        """Take one event; `made` is when that is being done, if not in time.

        Deadlines of the seats that it touches fire first where they lie strictly before its
        arrival.
        """
        for dropped in self._store.sweep(arrival):
            self.storms.update((dropped.seat.table_id, dropped.seat.number), dropped.player, None)
        outputs: list[Output] = []
        try:
            policy = self._policy(event)
            touched = self._store.register_arrival(event, arrival)
            self._fire_of(touched, arrival, processed_at, outputs)
            self._watermark = max(self._watermark, arrival)
            heard = ReceivedEvent(event, arrival, processed_at, self._reference(event, arrival))
            return self._tell(heard, policy, touched, outputs)
        except EventRejectedError as refusal:
            heard = ReceivedEvent(event, arrival, processed_at, self._reference(event, arrival))
            self._note(self._seats_of(event), heard, refusal.detail, refusal)
            notice = build_rejection_notice(refusal, arrival)
            outputs.append(notice)
            if self.spans is not None:
                taken = arrival if processed_at is None else processed_at
                self.spans.record_rejection(notice, refusal, arrival, taken)
            return EventResult(Verdict.REJECTED, outputs, refusal.detail, refusal)

    def last_arrival(self, event: Event) -> int:
        """Return when the last event of the tables arrived that an event concerns, 0 if none."""
        concerned = {event.table_id}
        if event.name is Trigger.GATEWAY_RESET:
            concerned = {actor.seat.table_id for actor in self._store.affected_actors(event)}
        entries = (self._store.tables[one] for one in concerned if one in self._store.tables)
        return max((entry.last_arrival for entry in entries), default=0)

    def fire(self, before: int, processed_at: int | None = None) -> list[Output]:
        """Fire every deadline strictly before an instant, each at its own, in order."""
        outputs: list[Output] = []
        while (soonest := self.deadlines.next(before)) is not None:
            due, key = soonest
            self._wake(self._at(key), due, processed_at, outputs)
        return outputs

    @property
    def outages(self) -> tuple[Outage, ...]:
        """The latest interruptions."""
        return self._outages

    def apply_outage(self, outage: Outage, at: int) -> list[Output]:
        """Move every deadline that lies in an interruption, now or later, to its end."""
        merged, others = _merged(outage, self._outages)
        self._outages = (*others, merged)[-MAX_OUTAGES:]
        outputs: list[Output] = []
        for key in self.deadlines.within(merged.start, merged.end):
            self._step(self._at(key), OutageDetected(merged), at, self.policies.default, outputs)
        return outputs

    # -- One event

    def _reference(self, event: Event, arrival: int) -> int:
        reference = min(event.timestamp, arrival)
        if event.name is Trigger.TURN_STARTED and self.max_clock_lag is not None:
            return max(reference, arrival - self.max_clock_lag)
        return reference

    def _tell(
        self, heard: ReceivedEvent, policy: Policy, touched: list[SeatActor], outputs: list[Output]
    ) -> EventResult:
        event, arrival, _, reference = heard
        if event.name is Trigger.TURN_STARTED:
            self._check_unique(event)
        if not self._learn(event, reference, arrival):
            self._note(touched, heard, DUPLICATE_REASON)
            if self.spans is not None:
                self.spans.record_event(heard, Verdict.IGNORED)
            return EventResult(Verdict.IGNORED, outputs, DUPLICATE_REASON)
        if self.spans is not None and not touched:
            self.spans.record_event(heard, Verdict.APPLIED)
        reasons: list[str | None] = []
        failed = len(self.internal_errors)
        for actor in touched:
            outcome = self._step(actor, heard, arrival, policy, outputs)
            if outcome is not None:
                reasons.append(
                    outcome.entry.description if isinstance(outcome.entry, Ignored) else None
                )
        if event.name in DISCONNECT_TRIGGERS and None in reasons:  # a word told twice is no loss
            outputs.extend(self._storms_after(heard))
        if len(self.internal_errors) > failed:
            raise EventRejectedError(
                RejectionCode.FAILED, "the event could not be processed because of an internal error", event.identity
            )
        if event.seat is not None and reasons[0] is not None:
            return EventResult(Verdict.IGNORED, outputs, reasons[0])
        return EventResult(Verdict.APPLIED, outputs)

    def _storms_after(self, heard: ReceivedEvent) -> Iterator[Output]:
        """Yield the storms that a loss makes; a turn left to the engine by then is not counted.

        Other deadlines wait for a tick: it may tell of an interruption, which would move them.
        """
        if self.storms.is_storm_possible(heard.arrival):
            outputs: list[Output] = []
            for actor in map(self._at, self.deadlines.within(0, heard.arrival)):
                if actor.seat.turn and actor.seat.turn.policy.on_connected_timeout == "engine":
                    self._fire_of([actor], heard.arrival, heard.processed_at, outputs)
            yield from outputs
            for storm in self.storms.detect(heard.event, heard.arrival):
                told = storm.with_trace(heard.event.trace)
                if self.spans is not None:
                    self.spans.record_output(heard, told)
                yield told

    def _check_unique(self, event: Event) -> None:
        """Refuse a start whose turn stands in another seat: who decides it would be chance."""
        for number, actor in self._store.tables[event.table_id].seats.items():
            if number != event.seat and actor.has_turn(event.payload(TurnStarted).turn_id):
                detail = f"data.turn_id: stands in seat {number}; a turn_id is unique at its table"
                raise EventRejectedError(RejectionCode.INVALID, detail, event.identity)

    def _learn(self, event: Event, reference: int, arrival: int) -> bool:
        """Note what an event tells about a table or a gateway; False if that is known already."""
        if event.seat is None and event.table_id:
            known = self._store.tables[event.table_id].state
            facts = apply_table_event(known, event, reference, arrival)
            if facts is known:
                return False
            self._store.update_table(event.table_id, facts)
        elif isinstance(event.data, GatewayReset):
            reset = SessionReset(digest64(event.data.gateway), event.timestamp, reference)
            told = self._resets.pop(reset.source, ())
            others = (one for one in told if one.timestamp != reset.timestamp)
            latest = sorted((*others, reset), key=lambda one: one.timestamp)[-MAX_RESETS:]
            self._resets[reset.source] = tuple(latest)
            if len(self._resets) > MAX_GATEWAYS:
                self._resets.pop(next(iter(self._resets)))
        return True

    def _policy(self, event: Event) -> Policy:
        name = event.data.policy if isinstance(event.data, TurnStarted) else None
        policy = self.policies.get(name)
        if policy is None and self._knows_turn(event):
            policy = self.policies.default  # not looked at: a repeated start opens nothing
        if policy is None:
            known = ", ".join(sorted(self.policies.by_name))
            detail = f"data.policy: there is no policy {name!r}; there are: {known}"
            raise EventRejectedError(RejectionCode.INVALID, detail, event.identity)
        return policy

    def _knows_turn(self, event: Event) -> bool:
        """Say whether a start repeats one that was taken before its policy was removed."""
        return any(
            actor.has_turn(event.payload(TurnStarted).turn_id)
            or digest64(event.payload(TurnStarted).turn_id) in actor.seat.closed_turns
            for actor in self._seats_of(event)
        )

    # -- Steps

    def _fire_of(
        self, actors: Iterable[SeatActor], before: int, made: int | None, outputs: list[Output]
    ) -> None:
        """Fire the deadlines of some seats that lie strictly before an instant, in order."""
        while True:
            due = [
                (deadline, actor.seat.table_id, actor.seat.number, actor)
                for actor in actors
                if (deadline := actor.seat.deadline) is not None and deadline < before
            ]
            if not due:
                return
            soonest = min(due, key=lambda entry: entry[:3])
            self._wake(soonest[3], soonest[0], made, outputs)

    def _wake(self, actor: SeatActor, due: int, made: int | None, outputs: list[Output]) -> None:
        # In virtual time it is noticed when it is due, or when its turn is heard of after that.
        noticed = max(due, self._watermark) if made is None else made
        cause = TimerFired(due, noticed, actor.seat.timer_trigger)
        self._step(actor, cause, due, self.policies.default, outputs)

    def _step(
        self,
        actor: SeatActor,
        cause: ReceivedEvent | TimerFired | OutageDetected,
        at: int,
        policy: Policy,
        outputs: list[Output],
    ) -> Outcome | None:
        """Step one actor. On an internal error, abandon its open turn and return None."""
        outcome, seat, deadline = None, actor.seat, actor.seat.deadline
        event, reference = (
            (cause.event, cause.effective_time) if isinstance(cause, ReceivedEvent) else (cause, at)
        )
        around = self._around(seat.table_id)
        try:
            outcome = actor.handle(event, at, reference, policy, around)
        except EventRejectedError:
            raise
        except Exception as fault:  # noqa: BLE001 - whatever it is, the other seats go on
            self.internal_errors.append(fault)
            left = actor.abandon(at)
            if left is not None:
                outputs.extend(left.outputs)
                if self._recorder:
                    self._recorder.record_abandoned(actor, cause, left)
        else:
            outputs.extend(outcome.outputs)
            if outcome.table is not None:
                self._store.update_table(actor.seat.table_id, outcome.table)
            if self._recorder:
                self._recorder.record_step(actor, cause, outcome, policy, self._outages)
            left = outcome
        if self.spans is not None and left is not None:
            self.spans.record_step(seat, cause, left)
        now = actor.seat
        key = (now.table_id, now.number)
        self._store.count_transition(seat.state, now.state)
        self.deadlines.move(key, deadline, actor.seat.deadline)
        actor.player = self.storms.update(key, actor.player, now)
        self._store.mark_changed(key)
        return outcome

    def _around(self, table_id: str) -> ShardContext:
        facts = self._store.tables[table_id].state
        return ShardContext(facts, self._resets, self._outages, self.storms.recent)

    # -- Timelines

    def drain_timelines(self) -> list[Timeline]:
        """Return those of the turns that have closed since this was last asked, in that order.

        What went wrong in telling is in `faults` then.
        """
        if self._recorder is None:
            return []
        told, self._recorder.timelines = self._recorder.timelines, []
        self.internal_errors.extend(self._recorder.internal_errors)
        self._recorder.internal_errors.clear()
        return told

    def record_rejection(self, refusal: EventRejectedError, received: int) -> None:
        """Tell of a refused message that never became an event, if it names a seat with a turn.

        `received` (microseconds since 1970) is when it was taken.  It moves no deadline.
        """
        identity = refusal.identity
        actor = self._store.actor((identity.table_id or "", identity.seat or 0))
        if self._recorder and actor and actor.history is not None:
            self._recorder.record_undecoded(actor, refusal, received)
            self._store.mark_changed((actor.seat.table_id, actor.seat.number))

    def _note(
        self,
        actors: Iterable[SeatActor],
        heard: ReceivedEvent,
        reason: str,
        refusal: EventRejectedError | None = None,
    ) -> None:
        """Have it told in open stories that an event came which no seat was asked about."""
        if self._recorder is None:
            return
        for actor in actors:
            if actor.history is not None:
                self._recorder.record_unapplied(actor, heard, reason=reason, refusal=refusal)
                self._store.mark_changed((actor.seat.table_id, actor.seat.number))

    def _seats_of(self, event: Event) -> list[SeatActor]:
        """Return the actor of the one seat that an event names, if it is known."""
        return [] if event.seat is None else self._store.affected_actors(event)

    def _at(self, key: SeatKey) -> SeatActor:
        """Return the actor of a seat that has a deadline."""
        actor = self._store.actor(key)
        assert actor is not None  # noqa: S101 - it is known as long as it has one
        return actor

    # -- Pictures, for the journal

    @property
    def changed_seat_count(self) -> int:
        """How many seats have changed since their changes were last taken."""
        return self._store.changed_seat_count

    def drain_changes(self) -> ShardSnapshot:
        """Return what has changed since this was last asked; no value is ever changed in place."""
        return self._picture(*self._store.drain_changes())

    def snapshot(self) -> ShardSnapshot:
        """Return all that the shard knows."""
        return self._picture(*self._store.select_all())

    def partial_snapshot(self, keys: Collection[SeatKey | str]) -> ShardSnapshot:
        """Return what the shard knows of some seats and tables."""
        seats = [key for key in keys if isinstance(key, tuple)]
        return self._picture(
            *self._store.select(seats, [key for key in keys if isinstance(key, str)])
        )

    def restore(self, picture: ShardSnapshot) -> None:
        """Take over a picture of all that another shard knew."""
        self.deadlines, self.storms = DeadlineQueue(self._store.deadline), StormDetector()
        for key, actor in self._store.restore(picture, keep_histories=self._recorder is not None):
            if self._recorder and actor.history is None and actor.seat.turn:
                actor.history = empty_history(
                    actor.seat.turn
                )  # who knew the seat before has told none
            self.deadlines.move(key, None, actor.seat.deadline)
            actor.player = self.storms.update(key, None, actor.seat)
        self.storms.recent = picture.storms
        self._resets = {}
        for reset in picture.resets:
            self._resets[reset.source] = (*self._resets.get(reset.source, ()), reset)
        self._outages, self._watermark = picture.outages, picture.watermark

    def _picture(self, seats: Seats, tables: Tables) -> ShardSnapshot:
        resets = tuple(reset for known in self._resets.values() for reset in known)
        return ShardSnapshot(
            seats, tables, resets, self._outages,
            self._store.seq_floor, self._store.last_sweep, self._watermark, self.storms.recent,
        )  # fmt: skip


def build_rejection_notice(refusal: EventRejectedError, at: int, body: str = "") -> EventRefused:
    """Return the notice of a refusal; `body` is a digest of what could not be read."""
    identity = refusal.identity
    notice = EventRefused(
        at=at,
        table_id=identity.table_id,
        seat=identity.seat,
        refused_source=identity.source,
        refused_id=identity.id,
        hand_id=identity.hand_id,
        turn_id=identity.turn_id,
        player_id=identity.player_id,
        code=refusal.code,
        detail=refusal.detail,
        body_digest=body,
    )
    return notice.with_trace(identity.trace)


def _merged(new: Outage, known: tuple[Outage, ...]) -> tuple[Outage, tuple[Outage, ...]]:
    """Merge an interruption with those that it overlaps; also return the others."""
    overlapping = [one for one in known if one.start <= new.end and new.start <= one.end]
    merged = Outage(
        min(one.start for one in (*overlapping, new)), max(one.end for one in (*overlapping, new))
    )
    return merged, tuple(one for one in known if one not in overlapping)
