"""A shard: the seats of many tables, as a deterministic function of one queue.

There is no clock or I/O. The same events, arrival times and ticks produce the same outputs,
whether they come from the broker or from a file. Times are in microseconds.
"""

import math
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from enum import StrEnum

from msgspec import Struct
from msgspec.structs import replace

from actors.shard.gateways import MAX_GATEWAYS, GatewayMonitor
from actors.shard.history import empty_history
from actors.shard.late_reports import LateReport
from actors.shard.queries import describe_seat
from actors.shard.recorder import HistoryRecorder, ReceivedEvent, is_ordinary
from actors.shard.seat_actor import SeatActor
from actors.shard.snapshots import SeatKey, ShardSnapshot
from actors.shard.spans import SpanCollector
from actors.shard.store import SWEEP_INTERVAL, DeadlineQueue, Seats, SeatStore, Tables
from actors.shard.storms import DISCONNECT_TRIGGERS, StormDetector
from actors.shard.timeline import Timeline
from statecharts import machine
from statecharts.base.digests import digest64
from statecharts.base.states import State, Trigger
from statecharts.base.time import MILLISECOND, SECOND
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import Event
from statecharts.messages.outputs import EventRefused, Output, TableState
from statecharts.messages.payloads import (
    GatewayReset,
    PlayerConnected,
    PlayerDisconnected,
    TurnStarted,
)
from statecharts.model.clocks import TOLERANCE, Corrections, correct_timestamp, record_timestamp
from statecharts.model.context import Outage, ShardContext
from statecharts.model.presence import SessionReset
from statecharts.model.seat import Seat
from statecharts.model.step import OutageDetected, TimerFired
from statecharts.model.table import apply_table_event
from statecharts.model.transitions import Ignored, TableEntry, Transition
from statecharts.policies.policy import Policies, Policy

MAX_RESETS = 4
"""The number of resets remembered per gateway."""
MAX_OUTAGES = 16
ENGINE_TIMEOUT = 30 * SECOND
"""How long an engine may take to close a decided turn before it is reported."""
DUPLICATE_REASON = "duplicate or outdated table event"
FAILURE_REASON = "the event could not be processed because of an internal error"


class Verdict(StrEnum):
    """How an event was handled."""

    APPLIED = "applied"
    IGNORED = "ignored"
    REJECTED = "refused"


class EventResult(Struct, frozen=True):
    """The result of applying one event.

    Attributes:
        verdict: Whether the event was applied, ignored or rejected.
        outputs: The messages to publish, including those of overdue deadlines that fired first.
        reason: Why the event was ignored or rejected.
        rejection: The error, if the event was rejected.
    """

    verdict: Verdict
    outputs: list[Output]
    reason: str | None = None
    rejection: EventRejectedError | None = None


class Shard:
    """Routes events to seat actors and fires their deadlines."""

    def __init__(
        self,
        policies: Policies,
        *,
        max_clock_lag: int | None = None,
        record_histories: bool = False,
        skip_uneventful: bool = False,
        all_changes: bool = True,
        spans: SpanCollector | None = None,
    ) -> None:
        """Create an empty shard.

        Args:
            policies: The policies that turns may use.
            max_clock_lag: How long before its arrival a turn may start, in microseconds. This
                protects players from an engine whose clock is behind. None means no limit.
            record_histories: Whether to record turn histories for the audit stream. If so, the
                caller must call `drain_timelines` and `drain_late_reports` regularly.
            skip_uneventful: Whether to omit the turns that a connected player played in time.
            all_changes: If False, the `seat.changed` messages of such omitted turns, which are
                not published by default, need not be built.
            spans: Collects tracing spans, if tracing is enabled.
        """
        self.policies = policies
        """The policies for new turns. May be replaced between calls; open turns keep theirs."""
        self.max_clock_lag = max_clock_lag
        self.internal_errors: list[Exception] = []
        """Unexpected exceptions. The caller logs them and clears the list."""
        self.spans = spans
        self._recorder = (
            HistoryRecorder(skip_uneventful=skip_uneventful) if record_histories else None
        )
        self._omit_ordinary = skip_uneventful and not all_changes and spans is None
        self._store = SeatStore()
        self.deadlines = DeadlineQueue()
        self.storms = StormDetector()
        self.gateways = GatewayMonitor()
        self.expired_gateways: list[str] = []
        """The gateways whose heartbeats expired. The caller reports them and clears the list."""
        self._resets: dict[int, tuple[SessionReset, ...]] = {}
        self.outages: tuple[Outage, ...] = ()
        self._corrections: Corrections = ()
        self._latest_times: dict[str, int] = {}
        self._watermark = 0
        """The latest arrival time processed."""

    def __len__(self) -> int:
        """Return the number of seats in memory."""
        return len(self._store)

    @property
    def state_counts(self) -> Counter[State]:
        """The number of seats in each state."""
        return Counter(self._store.state_counts)

    def unapplied(self, now: int) -> dict[str, list[Seat]]:
        """Return the result of `find_unapplied` for this shard's seats."""
        tables = self._store.tables.values() if self.state_counts[State.AUTO_ACTION] else ()
        return find_unapplied(
            (actor.seat for table in tables for actor in table.seats.values()), now
        )

    # -- Inputs

    def apply(self, event: Event, arrival: int, processed_at: int | None = None) -> EventResult:
        """Fire the affected seats' overdue deadlines, then apply an event.

        Args:
            event: The decoded event.
            arrival: Its arrival time. An event that arrives exactly at a deadline is on time.
            processed_at: The wall-clock time, used only to report delays. None in a simulation.

        Returns:
            The verdict and the outputs. A rejection is returned, not raised.
        """
        if event.seat is None and event.name is Trigger.TABLE_QUERY:
            return EventResult(Verdict.APPLIED, [self.query(event, arrival)])
        outputs: list[Output] = []
        while expiry := self.gateways.next_expiry(arrival):
            self._expire_gateway(*expiry, processed_at, outputs)
        if arrival >= self._store.last_sweep + SWEEP_INTERVAL:
            for evicted in self._store.sweep(arrival):
                key = evicted.seat.table_id, evicted.seat.number
                self.storms.update(key, evicted.player, None)
        event = self._correct_clock(event, arrival)
        received = ReceivedEvent(event, arrival, processed_at, self._effective_time(event, arrival))
        try:
            if event.seat is None:
                ignored = self._apply_shared_event(received, outputs)
            else:
                ignored = self._apply_seat_event(received, event.seat, outputs)
        except EventRejectedError as rejection:
            outputs.append(self._reject(received, rejection))
            return EventResult(Verdict.REJECTED, outputs, rejection.detail, rejection)
        return EventResult(Verdict.IGNORED if ignored else Verdict.APPLIED, outputs, ignored)

    def query(self, event: Event, at: int, *, with_decisions: bool = True) -> TableState:
        """Return the reply to `table.query`. Nothing changes, and no overdue deadline fires."""
        table = self._store.tables.get(event.table_id)
        seats = tuple(
            describe_seat(actor.seat, self._context(event.table_id), with_decision=with_decisions)
            for actor in self._store.affected_actors(event)
        )
        paused = table is not None and table.state.paused_at is not None
        return TableState(at=at, table_id=event.table_id, seat=None, paused=paused, seats=seats)

    def last_arrival(self, event: Event) -> int:
        """Return the latest arrival time at the tables that an event affects, or 0."""
        tables = self._store.tables
        if event.table_id:
            return table.last_arrival if (table := tables.get(event.table_id)) else 0
        if event.name is Trigger.GATEWAY_HEARTBEAT and not self.gateways.is_down(event.source):
            return 0
        actors = self._store.affected_actors(event)
        return max((tables[actor.seat.table_id].last_arrival for actor in actors), default=0)

    def fire(
        self, before: int, processed_at: int | None = None, limit: float = math.inf
    ) -> list[Output]:
        """Fire overdue deadlines and gateway expiries, earliest first. An expiry wins a tie.

        Args:
            before: Only deadlines strictly before this time fire.
            processed_at: The wall-clock time, used only to report delays. None in a simulation.
            limit: The most to fire. Another call continues where this one stopped.

        Returns:
            The messages to publish. Each is dated at its deadline.
        """
        outputs: list[Output] = []
        while limit > 0:
            limit -= 1
            expiry = self.gateways.next_expiry(before)
            if earliest := self.deadlines.next(expiry[0] if expiry else before):
                due, key = earliest
                self._fire_timer(self._actor(key), due, processed_at, outputs)
            elif expiry:
                self._expire_gateway(*expiry, processed_at, outputs)
            else:
                break
        return outputs

    def has_overdue(self, before: int) -> bool:
        """Return whether `fire` has anything to fire before a time."""
        return bool(self.deadlines.next(before) or self.gateways.next_expiry(before))

    def apply_outage(self, outage: Outage, at: int) -> list[Output]:
        """Postpone the deadlines that fall within an outage, including ones set later, to its end.

        Args:
            outage: A period in which the service could not receive events.
            at: When the outage was detected.

        Returns:
            The messages that announce the new deadlines.
        """
        merged, others = _merge_outage(outage, self.outages)
        self.outages = (*others, merged)[-MAX_OUTAGES:]
        self.gateways.apply_outage(merged)
        outputs: list[Output] = []
        for key in self.deadlines.within(merged.start, merged.end):
            self._step(self._actor(key), OutageDetected(merged), at, self.policies.default, outputs)
        return outputs

    def apply_clock_step(self, size: int, at: int) -> list[Output]:
        """Give every running turn an outage that restores the time skipped by a clock step.

        Args:
            size: How far arrival times jumped forward.
            at: When the step was detected.

        Returns:
            The messages that announce the new deadlines.
        """
        outputs: list[Output] = []
        for actor in map(self._actor, self.deadlines.within(0, math.inf)):
            if (turn := actor.seat.turn) and (due := turn.next_deadline):
                outage = Outage(due, max(due, turn.grace_end or 0) + size)
                self._step(actor, OutageDetected(outage), at, self.policies.default, outputs)
        return outputs

    # -- Event handling

    def _effective_time(self, event: Event, arrival: int) -> int:
        """Return the event time, capped at the arrival time and bounded by `max_clock_lag`."""
        effective_time = min(event.reported_time, arrival)
        if self.max_clock_lag is not None and event.name is Trigger.TURN_STARTED:
            return max(effective_time, arrival - self.max_clock_lag)
        return effective_time

    def _correct_clock(self, event: Event, arrival: int) -> Event:
        """Replace a future date, so that the event cannot override those that follow it."""
        store = self._store
        table = store.ensure_table(event.table_id, arrival).state if event.table_id else None
        known = self._corrections if table is None else table.corrections
        latest = self._latest_times
        is_behind = self._corrections and any(
            item.timestamp >= event.timestamp for item in self._corrections
        )
        if known or is_behind or table is None or event.timestamp > arrival + TOLERANCE:
            if table is None:
                # Heartbeats are too frequent for a scan, and are not compared with table events.
                tables = () if event.name is Trigger.GATEWAY_HEARTBEAT else store.tables.values()
                related = (item for entry in tables for item in entry.state.corrections)
                event, self._corrections = correct_timestamp(event, arrival, latest, known, related)
            else:
                event, known = correct_timestamp(event, arrival, latest, known, self._corrections)
                if known != table.corrections:
                    store.update_table(event.table_id, table._replace(corrections=known))
        record_timestamp(latest, event)
        return event

    def _apply_seat_event(
        self, received: ReceivedEvent, number: int, outputs: list[Output]
    ) -> str | None:
        """Apply an event to one seat. Return the reason if it is ignored."""
        event, arrival = received.event, received.arrival
        start = event.data if isinstance(event.data, TurnStarted) else None
        name = start.policy if start else None
        policy = self.policies.default if name is None else self._resolve_policy(event, name)
        actor = self._store.register_seat_arrival(event.table_id, number, arrival)
        self._advance((actor,), received, outputs)
        if start:
            self._check_unique_turn_id(event, start.turn_id)
        entry = self._step(actor, received, arrival, policy, outputs)
        if entry is None:
            raise EventRejectedError(RejectionCode.FAILED, FAILURE_REASON, event.identity)
        if type(entry) is Ignored:
            return entry.description
        if type(event.data) is PlayerDisconnected:
            outputs.extend(self._detect_storms(received))
        elif type(event.data) is PlayerConnected:
            self.gateways.record_connect(event.source, arrival, self.outages)
        return None

    def _apply_shared_event(self, received: ReceivedEvent, outputs: list[Output]) -> str | None:
        """Apply a table or gateway event. Return the reason if it is ignored."""
        event, arrival, policy = received.event, received.arrival, self.policies.default
        if event.name is Trigger.GATEWAY_HEARTBEAT:
            was_down = self.gateways.is_down(event.source)
            is_new = self.gateways.record_heartbeat(event, arrival, self.outages)
            if not (is_new and was_down):
                return None if is_new else "duplicate or outdated heartbeat"
        elif event.name is Trigger.GATEWAY_RESET:
            ended_at = self.gateways.record_reset(event, received.effective_time)
            received = replace(received, effective_time=ended_at)
        actors = self._store.register_arrival(event, arrival)
        self._advance(actors, received, outputs)
        if not self._update_shared_state(event, received.effective_time, arrival):
            self._record_unapplied(actors, received, DUPLICATE_REASON)
            if self.spans is not None:
                self.spans.record_event(received, Verdict.IGNORED)
            return DUPLICATE_REASON
        if self.spans is not None and not actors:
            self.spans.record_event(received, Verdict.APPLIED)
        entries = [self._step(actor, received, arrival, policy, outputs) for actor in actors]
        if event.name in DISCONNECT_TRIGGERS and any(isinstance(e, Transition) for e in entries):
            outputs.extend(self._detect_storms(received))
        if not all(entries):
            raise EventRejectedError(RejectionCode.FAILED, FAILURE_REASON, event.identity)
        return None

    def _advance(
        self, actors: Iterable[SeatActor], received: ReceivedEvent, outputs: list[Output]
    ) -> None:
        """Bring these seats, and the watermark, up to an event's arrival."""
        if self.deadlines.next(received.arrival):
            self._fire_overdue(actors, received.arrival, received.processed_at, outputs)
        self._watermark = max(self._watermark, received.arrival)

    def _reject(self, received: ReceivedEvent, rejection: EventRejectedError) -> EventRefused:
        """Record a rejection in the turn history and the trace, and return its notice."""
        event, arrival, processed_at = received.event, received.arrival, received.processed_at
        self._record_unapplied(self._addressed_actors(event), received, rejection.detail, rejection)
        notice = build_rejection_notice(rejection, arrival)
        if self.spans is not None:
            end = arrival if processed_at is None else processed_at
            self.spans.record_rejection(notice, rejection, arrival, end)
        return notice

    def _expire_gateway(
        self, due: int, source: str, processed_at: int | None, outputs: list[Output]
    ) -> None:
        """Suspend a gateway's sessions, after firing their seats' earlier deadlines."""
        event = self.gateways.expire(source)
        self.expired_gateways.append(source)
        received = ReceivedEvent(event, due, processed_at, event.timestamp)
        actors = self._store.register_arrival(event, due)
        self._advance(actors, received, outputs)
        for actor in actors:
            self._step(actor, received, due, self.policies.default, outputs)
        if actors:
            outputs.extend(self._detect_storms(received))

    def _detect_storms(self, received: ReceivedEvent) -> Iterator[Output]:
        """Yield a notice for each disconnect storm that an event starts.

        Overdue turns that the policy may hand back to the engine fire first, so that they are not
        counted. Other deadlines wait for the next tick, which may reveal an outage that moves them.
        """
        if self.storms.is_storm_possible(received.arrival):
            outputs: list[Output] = []
            for actor in map(self._actor, self.deadlines.within(0, received.arrival)):
                if actor.seat.turn and actor.seat.turn.policy.on_connected_timeout == "engine":
                    self._fire_overdue([actor], received.arrival, received.processed_at, outputs)
            yield from outputs
            for storm in self.storms.detect(received.event, received.arrival):
                notice = storm.with_trace(received.event.trace)
                if self.spans is not None:
                    self.spans.record_output(received, notice)
                yield notice

    def _check_unique_turn_id(self, event: Event, turn_id: str) -> None:
        """Reject a `turn.started` whose turn id is in use at another seat of the table."""
        for number, actor in self._store.tables[event.table_id].seats.items():
            turn = actor.seat.turn
            if turn and turn.turn_id == turn_id and not self._is_duplicate_start(event):
                detail = f"data.turn_id: already in use at seat {number}; must be unique per table"
                raise EventRejectedError(RejectionCode.TURN_ID_REUSED, detail, event.identity)

    def _update_shared_state(self, event: Event, effective_time: int, arrival: int) -> bool:
        """Apply an event to table or gateway state. Return False for a redundant table event."""
        if event.table_id:
            before = self._store.tables[event.table_id].state
            after = apply_table_event(before, event, effective_time, arrival)
            if after is before:
                return False
            self._store.update_table(event.table_id, after)
        elif isinstance(event.data, GatewayReset):
            reset = SessionReset(digest64(event.data.gateway), event.timestamp, effective_time)
            previous = self._resets.pop(reset.source, ())
            unique = {other.timestamp: other for other in (reset, *previous)}  # first copy wins
            self._resets[reset.source] = tuple(sorted(unique.values())[-MAX_RESETS:])
            if len(self._resets) > MAX_GATEWAYS:
                self._resets.pop(next(iter(self._resets)))
        return True

    def _resolve_policy(self, event: Event, name: str) -> Policy:
        policy = self.policies.get(name)
        if policy is None and self._is_duplicate_start(event):
            # The policy was removed after the turn began. A duplicate is ignored under any policy.
            policy = self.policies.default
        if policy is None:
            available = ", ".join(sorted(self.policies.by_name))
            detail = f"data.policy: there is no policy {name!r}; available: {available}"
            raise EventRejectedError(RejectionCode.INVALID, detail, event.identity)
        return policy

    def _is_duplicate_start(self, event: Event) -> bool:
        """Return whether the seat has already seen the turn that an event starts."""
        turn_id = event.payload(TurnStarted).turn_id
        return any(actor.seat.has_seen(turn_id) for actor in self._addressed_actors(event))

    # -- Steps

    def _fire_overdue(
        self,
        actors: Iterable[SeatActor],
        before: int,
        processed_at: int | None,
        outputs: list[Output],
    ) -> None:
        """Fire these seats' deadlines that are strictly earlier than `before`, earliest first."""
        while True:
            due = [
                (deadline, actor.seat.table_id, actor.seat.number, actor)
                for actor in actors
                if (deadline := actor.seat.deadline) is not None and deadline < before
            ]
            if not due:
                return
            earliest = min(due, key=lambda entry: entry[:3])
            self._fire_timer(earliest[3], earliest[0], processed_at, outputs)

    def _fire_timer(
        self, actor: SeatActor, due: int, processed_at: int | None, outputs: list[Output]
    ) -> None:
        if actor.seat.state is State.BUFFER and any(due == end for _, end in self.outages):
            # The outage restarted the TTLs, so a crash just before it is still undetected.
            wait = Outage(due, self.gateways.pending_expiry(actor.seat, due))
            if wait.end > due:
                self._step(actor, OutageDetected(wait), due, self.policies.default, outputs)
                return
        # A simulated timer fires on time, unless the event that set it arrived after it was due.
        fired_at = max(due, self._watermark) if processed_at is None else processed_at
        cause = TimerFired(due, fired_at, actor.seat.timer_trigger)
        self._step(actor, cause, due, self.policies.default, outputs)

    def _step(
        self,
        actor: SeatActor,
        cause: ReceivedEvent | TimerFired | OutageDetected,
        at: int,
        policy: Policy,
        outputs: list[Output],
    ) -> TableEntry | None:
        """Step one actor and return the entry taken. An internal error abandons its open turn."""
        outcome, seat = None, actor.seat
        context = self._context(seat.table_id)
        try:
            if isinstance(cause, ReceivedEvent):
                event, actor.last_arrival = cause.event, at
                omit = self._omit_ordinary and is_ordinary(actor, event, self.outages)
                outcome = machine.step(
                    seat, event, at, cause.effective_time, policy, context, omit_ordinary=omit
                )
            else:
                outcome = machine.step(seat, cause, at, at, policy, context)
        except EventRejectedError:
            raise
        except Exception as error:  # noqa: BLE001 - one seat must not stop the others
            self.internal_errors.append(error)
            result = machine.abandon(seat, at)
            if result is not None:
                actor.seat = result.seat
                outputs.extend(result.outputs)
                if self._recorder:
                    self._recorder.record_abandoned(actor, seat, cause, result)
        else:
            actor.seat = outcome.seat
            outputs += outcome.outputs
            if outcome.table is not None:
                self._store.update_table(actor.seat.table_id, outcome.table)
            if self._recorder:
                self._recorder.record_step(actor, seat, cause, outcome, policy, context)
            result = outcome
        if self.spans is not None and result is not None:
            self.spans.record_step(seat, cause, result)
        updated = actor.seat
        key = (updated.table_id, updated.number)
        self._store.record_step(key, seat.state, updated.state)
        self.deadlines.move(key, updated.deadline)
        actor.player = self.storms.update(key, actor.player, updated)
        return outcome.entries[-1] if outcome else None

    def _context(self, table_id: str) -> ShardContext:
        table = self._store.tables[table_id].state
        return ShardContext(table, self._resets, self.outages, self.storms.recent)

    # -- Turn histories

    def drain_timelines(self) -> list[Timeline]:
        """Return and clear the histories of the turns that were decided or closed, oldest first.

        Errors raised while recording them are moved to `internal_errors`.
        """
        if self._recorder is None:
            return []
        timelines, self._recorder.timelines = self._recorder.timelines, []
        self.internal_errors.extend(self._recorder.internal_errors)
        self._recorder.internal_errors.clear()
        return timelines

    def drain_late_reports(self) -> list[LateReport]:
        """Return and clear the disconnects that were reported after their turn had timed out."""
        if self._recorder is None:
            return []
        reports, self._recorder.late_reports = self._recorder.late_reports, []
        return reports

    def record_rejection(self, rejection: EventRejectedError, processed_at: int) -> None:
        """Add a message that was rejected before `apply` to its seat's turn history, if any."""
        identity = rejection.identity
        if identity.table_id is None or identity.seat is None:
            return
        actor = self._store.actor((identity.table_id, identity.seat))
        if self._recorder and actor and actor.history is not None:
            self._recorder.record_undecoded(actor, rejection, processed_at)
            self._store.mark_changed((actor.seat.table_id, actor.seat.number))

    def _record_unapplied(
        self,
        actors: Iterable[SeatActor],
        received: ReceivedEvent,
        reason: str,
        rejection: EventRejectedError | None = None,
    ) -> None:
        """Add a rejected or duplicate event to the seats' turn histories."""
        if self._recorder is None:
            return
        for actor in actors:
            if actor.history is not None:
                self._recorder.record_unapplied(actor, received, reason=reason, rejection=rejection)
                self._store.mark_changed((actor.seat.table_id, actor.seat.number))

    def _addressed_actors(self, event: Event) -> list[SeatActor]:
        """Return the existing actor that a seat event addresses, as a list of at most one."""
        return [] if event.seat is None else self._store.affected_actors(event)

    def _actor(self, key: SeatKey) -> SeatActor:
        """Return the actor of a seat that has a deadline."""
        actor = self._store.actor(key)
        assert actor is not None  # noqa: S101 - a seat with a deadline is never evicted
        return actor

    # -- Snapshots

    @property
    def changed_seat_count(self) -> int:
        """The number of seats changed since the last `drain_changes`."""
        return self._store.changed_seat_count

    def drain_changes(self) -> ShardSnapshot:
        """Return a snapshot of the seats and tables that changed since the last call."""
        return self._build_snapshot(*self._store.drain_changes())

    def snapshot(self) -> ShardSnapshot:
        """Return a full snapshot."""
        tables = self._store.tables
        seats = [(table_id, number) for table_id in tables for number in tables[table_id].seats]
        return self.partial_snapshot([*seats, *tables])

    def partial_snapshot(self, keys: Collection[SeatKey | str]) -> ShardSnapshot:
        """Return a snapshot limited to the given seat keys and table ids."""
        seats = [key for key in keys if isinstance(key, tuple)]
        return self._build_snapshot(
            *self._store.select(seats, [key for key in keys if isinstance(key, str)])
        )

    def restore(self, snapshot: ShardSnapshot) -> None:
        """Replace the shard's state with a full snapshot."""
        self.deadlines, self.storms = DeadlineQueue(), StormDetector()
        for key, actor in self._store.restore(snapshot, keep_histories=self._recorder is not None):
            if self._recorder and actor.history is None and actor.seat.turn:
                # The previous owner recorded no history, or it was unreadable.
                actor.history = empty_history(actor.seat.turn)
            self.deadlines.move(key, actor.seat.deadline)
            actor.player = self.storms.update(key, None, actor.seat)
        self.storms.recent = snapshot.storms
        self.gateways = GatewayMonitor(snapshot.gateways)
        self._corrections = snapshot.corrections
        self._latest_times = dict(snapshot.latest_times)
        self._resets = {}
        for reset in snapshot.resets:
            self._resets[reset.source] = (*self._resets.get(reset.source, ()), reset)
        self.outages, self._watermark = snapshot.outages, snapshot.watermark

    def _build_snapshot(self, seats: Seats, tables: Tables) -> ShardSnapshot:
        resets = tuple(reset for by_gateway in self._resets.values() for reset in by_gateway)
        return ShardSnapshot(
            seats, tables, resets, self.outages,
            self._store.seq_floor, self._store.last_sweep, self._watermark, self.storms.recent,
            self.gateways.snapshot(),
            corrections=self._corrections, latest_times=tuple(self._latest_times.items()),
        )  # fmt: skip


def find_unapplied(seats: Iterable[Seat], now: int) -> dict[str, list[Seat]]:
    """Return, by engine, the seats whose turn is still open `ENGINE_TIMEOUT` after its decision."""
    by_engine: dict[str, list[Seat]] = {}
    for seat in seats:
        if seat.turn and (decision := seat.turn.decision):
            made_at = decision.at + decision.late_ms * MILLISECOND
            if now - made_at >= ENGINE_TIMEOUT:
                by_engine.setdefault(seat.turn.engine, []).append(seat)
    return by_engine


def build_rejection_notice(
    rejection: EventRejectedError, at: int, body_digest: str = ""
) -> EventRefused:
    """Build the `event.refused` message for a rejection.

    Args:
        rejection: The error, with any ids that could be read from the rejected message.
        at: The time of the rejection.
        body_digest: A digest of the message, which identifies it if its ids are unreadable.
    """
    identity = rejection.identity
    notice = EventRefused(
        at=at,
        table_id=identity.table_id,
        seat=identity.seat,
        recipient=identity.source,
        refused_source=identity.source,
        refused_id=identity.id,
        hand_id=identity.hand_id,
        turn_id=identity.turn_id,
        player_id=identity.player_id,
        code=rejection.code,
        detail=rejection.detail,
        body_digest=body_digest,
    )
    return notice.with_trace(identity.trace)


def _merge_outage(new: Outage, known: tuple[Outage, ...]) -> tuple[Outage, tuple[Outage, ...]]:
    """Return an outage merged with those that it overlaps, and the remaining outages."""
    overlapping = [
        outage for outage in known if outage.start <= new.end and new.start <= outage.end
    ]
    merged = Outage(
        min(outage.start for outage in (*overlapping, new)),
        max(outage.end for outage in (*overlapping, new)),
    )
    return merged, tuple(outage for outage in known if outage not in overlapping)
