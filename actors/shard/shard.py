"""A shard: the seats of many tables, as a deterministic function of one queue.

There is no clock or I/O. The same events, ticks and outages produce the same outputs, whether they
come from the broker or from a file. Only a tick (`fire`) fires deadlines, so an event that is ahead
of it is in time. Times are in microseconds.
"""

import math
from collections import Counter
from collections.abc import Callable, Collection, Iterable
from enum import StrEnum
from typing import Literal, NamedTuple

from msgspec import Struct

from actors.shard import recorder, table_records
from actors.shard.gateways import MAX_GATEWAYS, GatewayMonitor
from actors.shard.late_disconnects import LateDisconnect
from actors.shard.published import user_of
from actors.shard.queries import describe_allowances, describe_seat
from actors.shard.seat_actor import SeatActor
from actors.shard.shadow import Comparison
from actors.shard.snapshots import SeatKey, ShardSnapshot
from actors.shard.store import SWEEP_INTERVAL, DeadlineQueue, Seats, SeatStore, Tables
from actors.shard.table_records import TableRecord
from actors.shard.timeline import Timeline, empty_timeline
from statecharts import machine
from statecharts.admission import Admission
from statecharts.base.states import OPEN_STATES, State, Trigger
from statecharts.base.time import MILLISECOND, SECOND, Instant, date_event
from statecharts.machine import Outcome
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import Event
from statecharts.messages.outputs import EventRefused, Output, TableState
from statecharts.messages.payloads import Producer, TurnStarted
from statecharts.model.clock import Interval, TurnClock
from statecharts.model.context import MAX_CLOCK_LAG, ShardContext
from statecharts.model.presence import SessionReset
from statecharts.model.seat import Seat
from statecharts.model.step import Cause, Outage, TimerFired
from statecharts.model.table import apply_table_event
from statecharts.policies.policy import Policies, Policy

MAX_RESETS = 4
"""The number of resets remembered per gateway."""
MAX_OUTAGES = 16
ENGINE_TIMEOUT = 30 * SECOND
"""How long an engine may take to close a decided turn before it is reported."""
FAILURE_REASON = "the event could not be processed because of an internal error"


class Verdict(StrEnum):
    """How an event was handled."""

    APPLIED = "applied"
    IGNORED = "ignored"
    REFUSED = "refused"


class EventResult(Struct, frozen=True):
    """The result of applying one event.

    Attributes:
        verdict: Whether the event was applied, ignored or refused.
        outputs: The messages to publish.
        reason: Why the event was ignored or refused.
        refusal: The error, if the event was refused.
    """

    verdict: Verdict
    outputs: list[Output]
    reason: str | None = None
    refusal: EventRefusedError | None = None


class GatewayExpired(NamedTuple):
    """The expiry of a gateway's heartbeat."""

    source: str


AuditRecord = Timeline | LateDisconnect | Comparison | TableRecord
Observation = Outcome | AuditRecord | GatewayExpired | Exception
"""A step, an audit record that it completed, an expiry or an internal error."""


def raise_errors(observation: Observation) -> None:
    """Raise an internal error, and disregard every other observation."""
    if isinstance(observation, Exception):
        raise observation


class Shard:
    """Routes events to seat actors and fires their deadlines."""

    def __init__(
        self,
        policies: Policies,
        *,
        max_clock_lag: int = MAX_CLOCK_LAG,
        timelines: Literal["none", "eventful", "all"] = "none",
        all_changes: bool = True,
        observer: Callable[[Observation], None] = raise_errors,
    ) -> None:
        """Create an empty shard.

        Args:
            policies: The policies that turns may use.
            max_clock_lag: How long before its arrival a turn may start, in microseconds. This
                protects players from an engine whose clock is behind.
            timelines: The turns for which to keep a timeline. `eventful` omits those that a
                connected player played in time.
            all_changes: Whether the outputs include routine `seat.changed` messages.
            observer: Called with each observation. If it does not raise an internal error, the
                shard gives up the affected turn and continues.
        """
        self.policies = policies
        """The policies for new turns. May be replaced between calls; open turns keep theirs."""
        self.max_clock_lag = max_clock_lag
        self.observer = observer
        self._timelines = timelines
        self._all_changes = all_changes
        self._store = SeatStore()
        self.deadlines = DeadlineQueue()
        self.gateways = GatewayMonitor()
        self._resets: dict[str, tuple[SessionReset, ...]] = {}
        self.outages: tuple[Interval, ...] = ()
        self.watermark = 0
        """The latest arrival time processed."""
        self._last_tick = 0
        self._latest_date = 0

    def __len__(self) -> int:
        """Return the number of seats in memory."""
        return len(self._store)

    @property
    def state_counts(self) -> Counter[State]:
        """The number of seats in each state."""
        return Counter(self._store.state_counts)

    def unapplied(self, now: int) -> dict[str, list[Seat]]:
        """Return the result of `find_unapplied` for this shard's seats."""
        actors = self._actors() if self.state_counts[State.AUTO_ACTION] else ()
        return find_unapplied((actor.seat for actor in actors), now)

    def gateways_at(self, table_id: str) -> tuple[str, ...]:
        """Return the gateways that hold an open session at a table, or a seat's latest session."""
        sources: set[str] = set()
        for actor in self._store.tables[table_id].seats.values():
            sessions = actor.seat.sessions
            latest = max(sessions, key=lambda session: session.latest, default=None)
            sources.update(item.source for item in sessions if item.is_open or item is latest)
        return tuple(sorted(sources))

    # -- Inputs

    def apply(self, event: Event, arrival: int) -> EventResult:
        """Apply an event. No deadline fires, even if it is before `arrival`.

        Args:
            event: The decoded event.
            arrival: When it was taken from the queue.

        Returns:
            The verdict and the outputs. A refusal is returned, not raised.
        """
        if event.name is Trigger.TABLE_QUERY:
            return EventResult(Verdict.APPLIED, [self.query(event, arrival)])
        outputs: list[Output] = []
        self.watermark = max(self.watermark, arrival)
        if abs(arrival - self._store.last_sweep) >= SWEEP_INTERVAL:
            self._sweep(arrival, outputs)
        try:
            admission = self._apply(event, arrival, outputs)
        except EventRefusedError as refusal:
            self.record_refusal(refusal, arrival, user_of(event), event)
            outputs.append(build_refusal_notice(refusal, arrival))
            return EventResult(Verdict.REFUSED, outputs, refusal.detail, refusal)
        finally:
            self._latest_date = max(self._latest_date, self._date(event, arrival))
        if admission is not None and admission.is_ignored:
            return EventResult(Verdict.IGNORED, outputs, admission.description)
        return EventResult(Verdict.APPLIED, outputs)

    def query(self, event: Event, at: int) -> TableState:
        """Return the reply to `table.query`. Nothing changes.

        A decision can name a card, so only an engine gets it.
        """
        table = self._store.table_state(event.table_id)
        with_decisions = event.role is Producer.ENGINE
        seats = tuple(
            describe_seat(actor.seat, self._context(event.table_id), with_decision=with_decisions)
            for actor in self._store.affected_actors(event)
        )
        paused = table.paused_at is not None
        return TableState(
            at=at,
            table_id=event.table_id,
            seat=None,
            paused=paused,
            seats=seats,
            default_policy=self.policies.default.name,
            allowances=describe_allowances(self.policies),
        )

    def fire(
        self, before: int, processed_at: int | None = None, limit: float = math.inf
    ) -> list[Output]:
        """Apply a tick: fire deadlines and gateway expiries, earliest first. An expiry wins a tie.

        Args:
            before: When the tick was sent. Only deadlines strictly before this time fire.
            processed_at: The wall-clock time, used only to report delays. None in a simulation.
            limit: The most to fire. Another call continues where this one stopped.

        Returns:
            The messages to publish. Each is dated at its deadline.
        """
        outputs: list[Output] = []
        self._last_tick = before
        while limit > 0:
            limit -= 1
            expiry = self.gateways.next_expiry(before)
            if earliest := self.deadlines.next(expiry[0] if expiry else before):
                due, (table_id, number) = earliest
                # A simulated timer is on time, unless the event that set it came after it was due.
                timer = TimerFired(
                    max(due, self.watermark) if processed_at is None else processed_at
                )
                self._step(self._store.tables[table_id].seats[number], timer, due, outputs)
            elif expiry:
                due, source = expiry
                self.observer(GatewayExpired(source))
                event = self.gateways.expire(source)
                self._step_all(self._store.affected_actors(event), event, due, outputs)
            else:
                break
        return outputs

    def has_overdue(self, before: int) -> bool:
        """Return whether `fire` has anything to fire before a time."""
        return bool(self.deadlines.next(before) or self.gateways.next_expiry(before))

    def apply_outage(self, outage: Outage, at: int) -> list[Output]:
        """Stop the clocks of all turns and heartbeats, including those that start in the outage.

        Args:
            outage: A period in which the service could not run the shard. If it ends before it
                starts, the shard's time is set back instead.
            at: When the outage was detected.

        Returns:
            The messages that announce the new deadlines.
        """
        old = TurnClock(Instant(0), self.outages)
        if (offset := outage.end - outage.start) < 0:
            new = old.shift(offset)
            self.watermark, self._last_tick = self.watermark + offset, self._last_tick + offset
            for table_id, table in self._store.tables.items():
                if (shifted := table.state.shift(offset)) != table.state:
                    self._store.update_table(table_id, shifted)
        else:
            new = old.stop([(outage.start, outage.end)])
        self.outages = new.stops[-MAX_OUTAGES:]
        self.gateways.change_clock(old, new)
        outputs: list[Output] = []
        for actor in sorted(self._actors(OPEN_STATES), key=_key):
            self._step(actor, outage, at, outputs)
        return outputs

    def record_refusal(
        self, refusal: EventRefusedError, at: int, user: str | None, event: Event | None = None
    ) -> None:
        """Add a refused message to the timeline of the seat that it names, if there is one."""
        table_id, number = refusal.identity.table_id, refusal.identity.seat
        if table_id is not None and number is not None:
            actor = self._store.actor((table_id, number))
            if actor and actor.timeline:
                recorder.record_refusal(actor, refusal, at, user, event)
                self._store.mark_changed((table_id, number))

    # -- Event handling

    def _apply(self, event: Event, arrival: int, outputs: list[Output]) -> Admission | None:
        """Apply an event. Return how it was admitted, unless it is a new table or gateway event."""
        date = self._date(event, arrival)
        if event.name is Trigger.GATEWAY_HEARTBEAT:
            was_down = self.gateways.is_down(event.source)
            if not self.gateways.record_heartbeat(
                event, arrival, date, self._last_tick, self.outages
            ):
                return Admission.DUPLICATE
            if not was_down:
                return None
        policy = self._resolve_policy(event)
        actors = self._store.register_arrival(event, arrival)
        if not self._update_shared_state(event, arrival):
            for actor in actors:
                seat = actor.seat
                context = self._context(seat.table_id)
                self._record(
                    actor,
                    Outcome(
                        seat, seat, context, event, Instant(arrival), date, Admission.DUPLICATE
                    ),
                )
            return Admission.DUPLICATE
        if isinstance(event.data, TurnStarted):
            self._check_unique_turn_id(actors[0].seat, event, event.data.turn_id)
        admissions = self._step_all(actors, event, arrival, outputs, policy)
        if None in admissions:
            raise _failure(event)
        if event.table_id:
            self._finish_table(event, arrival, admissions)
        if event.name is Trigger.PLAYER_CONNECTED and admissions != [Admission.DUPLICATE]:
            self.gateways.record_connect(event.source, arrival, self.outages)
        return None if event.seat is None else admissions[0]

    def _finish_table(self, event: Event, arrival: int, admissions: list[Admission | None]) -> None:
        """Record in a table's state, and in the audit stream, what an accepted event implies."""
        before = self._store.table_state(event.table_id)
        table = before.remember(event, arrival)
        if event.seat is None or admissions == [Admission.TURN_STARTED]:
            table = table_records.follow_hand(table, event, self._date(event, arrival))
        if table is not before:
            self._store.update_table(event.table_id, table)
            if self._timelines != "none":
                for record in table_records.find_records(before, table, event, arrival):
                    self.observer(record)

    def _date(self, event: Event, arrival: int) -> Instant:
        return date_event(event.timestamp, arrival, self._latest_date)

    def _update_shared_state(self, event: Event, arrival: int) -> bool:
        """Apply an event to table or gateway state. Return False if it is known to be redundant."""
        if event.name is Trigger.GATEWAY_RESET:
            return self._record_reset(event, arrival)
        if not event.table_id:
            return True
        table = self._store.tables[event.table_id].state
        if table.future_events and table.has_seen(event):
            return False
        if event.seat is not None:
            return True
        updated = apply_table_event(table, event, arrival, self._latest_date)
        self._store.update_table(event.table_id, updated)
        return updated is not table

    def _record_reset(self, event: Event, arrival: int) -> bool:
        known = self._resets.get(event.gateway, ())
        if any(reset.timestamp == event.timestamp for reset in known):
            return False
        date = self._date(event, arrival)
        reset = SessionReset.of(event, arrival, date, self.gateways.record_reset(event, date))
        self._resets.pop(reset.source, None)
        recent = sorted([*known, reset], key=lambda item: item.date)
        self._resets[reset.source] = tuple(recent[-MAX_RESETS:])
        if len(self._resets) > MAX_GATEWAYS:
            self._resets.pop(next(iter(self._resets)))
        return True

    def _check_unique_turn_id(self, seat: Seat, event: Event, turn_id: str) -> None:
        """Refuse a `turn.started` whose turn id is in use at another seat of the table."""
        for number, actor in self._store.tables[event.table_id].seats.items():
            turn = actor.seat.turn
            if turn and turn.turn_id == turn_id and not seat.has_seen(turn_id):
                detail = f"data.turn_id: already in use at seat {number}; must be unique per table"
                raise EventRefusedError(RefusalCode.TURN_ID_REUSED, detail, event.identity)

    def _resolve_policy(self, event: Event) -> Policy:
        """Return the policy for the turn that an event starts, if it starts one."""
        start = event.data
        if not isinstance(start, TurnStarted):
            return self.policies.default
        if policy := self.policies.get(start.policy):
            return policy
        if any(actor.seat.has_seen(start.turn_id) for actor in self._store.affected_actors(event)):
            # The policy was removed after the turn began. A duplicate is ignored under any policy.
            return self.policies.default
        available = ", ".join(sorted(self.policies.by_name))
        detail = f"data.policy: there is no policy {start.policy!r}; available: {available}"
        raise EventRefusedError(RefusalCode.INVALID, detail, event.identity)

    def _sweep(self, now: int, outputs: list[Output]) -> None:
        """Evict idle seats and tables. A turn that is still paused is handed back to its engine."""
        idle = sorted(self._store.find_idle(now), key=_key)
        for actor in idle:
            self._abandon(actor, now, "expired", outputs)
        self._store.evict(idle, now)

    # -- Steps

    def _step_all(
        self,
        actors: list[SeatActor],
        event: Event,
        at: int,
        outputs: list[Output],
        policy: Policy | None = None,
    ) -> list[Admission | None]:
        """Apply an event to seats."""
        return [self._step(actor, event, at, outputs, policy) for actor in actors]

    def _step(
        self,
        actor: SeatActor,
        cause: Cause,
        at: int,
        outputs: list[Output],
        policy: Policy | None = None,
    ) -> Admission | None:
        """Step one actor. After an internal error, abandon its open turn and return None."""
        table_id = actor.seat.table_id
        context = self._context(table_id)
        try:
            outcome = machine.step(actor.seat, cause, at, policy or self.policies.default, context)
            outputs += outcome.messages(with_routine=self._all_changes)
        except EventRefusedError:
            raise
        except Exception as error:  # noqa: BLE001 - one seat must not stop the others
            self.observer(error)
            if isinstance(cause, Event):
                recorder.record_refusal(actor, _failure(cause), at, user_of(cause), cause)
            self._abandon(actor, at, "failed", outputs)
            return None
        if outcome.context is not context:
            self._store.update_table(table_id, outcome.context.table)
        self._set_seat(actor, outcome.seat)
        self._record(actor, outcome)
        return outcome.admission

    def _abandon(
        self, actor: SeatActor, at: int, reason: Literal["failed", "expired"], outputs: list[Output]
    ) -> None:
        """Leave the seat's turn to the engine, if it is undecided."""
        if (before := actor.seat).state in OPEN_STATES:
            seat, notice = machine.abandon(before, at, reason)
            self._set_seat(actor, seat)
            outputs.append(notice)
            if timeline := recorder.record_abandoned(actor, before, notice):
                self.observer(timeline)

    def _set_seat(self, actor: SeatActor, seat: Seat) -> None:
        if seat is not actor.seat:
            key = _key(actor)
            self._store.record_step(key, actor.seat, seat)
            self.deadlines.move(key, seat.deadline)
            actor.seat = seat

    def _record(self, actor: SeatActor, outcome: Outcome) -> None:
        """Pass a step's record to the observer, and derive the turn's timeline from it."""
        self.observer(outcome)
        if self._timelines == "none":
            return
        if actor.timeline or actor.timeouts or actor.shadows:
            self._store.mark_changed(_key(actor))
        skip = self._timelines == "eventful"
        try:
            records: list[Observation] = [
                *recorder.record_step(actor, outcome, skip_uneventful=skip)
            ]
        except Exception as error:  # noqa: BLE001 - recording must never prevent a decision
            actor.timeline, actor.shadows, records = None, (), [error]
        for record in records:
            self.observer(record)

    def _context(self, table_id: str) -> ShardContext:
        table = self._store.tables[table_id].state
        return ShardContext(
            table,
            self._resets,
            self.outages,
            self._last_tick,
            self.max_clock_lag,
            self._latest_date,
        )

    def _actors(self, states: Collection[State] = tuple(State)) -> Iterable[SeatActor]:
        tables = self._store.tables.values()
        actors = (actor for table in tables for actor in table.seats.values())
        return (actor for actor in actors if actor.seat.state in states)

    # -- Snapshots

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
        self.deadlines = DeadlineQueue()
        keep_timelines = self._timelines != "none"
        for key, actor in self._store.restore(snapshot, keep_timelines=keep_timelines):
            if keep_timelines and actor.timeline is None:
                # The previous owner recorded no timeline, or it was unreadable.
                actor.timeline = empty_timeline(actor.seat)
            self.deadlines.move(key, actor.seat.deadline)
        self.gateways = GatewayMonitor(snapshot.gateways)
        self._resets = snapshot.resets_by_gateway()
        self.outages = snapshot.outages
        self.watermark, self._last_tick = snapshot.watermark, snapshot.last_tick
        self._latest_date = snapshot.latest_date

    def _build_snapshot(self, seats: Seats, tables: Tables) -> ShardSnapshot:
        return ShardSnapshot(
            seats,
            tables,
            resets=tuple(reset for by_gateway in self._resets.values() for reset in by_gateway),
            outages=self.outages,
            seq_floor=self._store.seq_floor,
            last_sweep=self._store.last_sweep,
            watermark=self.watermark,
            gateways=self.gateways.snapshot(),
            last_tick=self._last_tick,
            latest_date=self._latest_date,
        )


def _failure(event: Event) -> EventRefusedError:
    return EventRefusedError(RefusalCode.FAILED, FAILURE_REASON, event.identity)


def _key(actor: SeatActor) -> SeatKey:
    return actor.seat.table_id, actor.seat.number


def find_unapplied(seats: Iterable[Seat], now: int) -> dict[str, list[Seat]]:
    """Return, by engine, the seats whose turn is still open `ENGINE_TIMEOUT` after its decision."""
    by_engine: dict[str, list[Seat]] = {}
    for seat in seats:
        if seat.turn and not seat.turn.is_shadow and (decision := seat.turn.decision):
            made_at = decision.at + decision.late_ms * MILLISECOND
            if now - made_at >= ENGINE_TIMEOUT:
                by_engine.setdefault(seat.turn.engine, []).append(seat)
    return by_engine


def build_refusal_notice(
    refusal: EventRefusedError, at: int, body_digest: str = ""
) -> EventRefused:
    """Build the `event.refused` message for a refusal.

    Args:
        refusal: The error, with any ids that could be read from the refused message.
        at: The time of the refusal.
        body_digest: A digest of the message, which identifies it if its ids are unreadable.
    """
    identity = refusal.identity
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
        code=refusal.code,
        detail=refusal.detail,
        body_digest=body_digest,
    )
    return notice.with_trace(identity.trace)
