"""A shard: the seats of many tables, as a deterministic function of one queue.

A shard reads no clock and does no I/O. The same inputs produce the same outputs,
whether they come from the broker or from a file. Only a tick (`fire`) fires deadlines, so an event
that is ahead of the tick is in time. Every input returns one `Result`. Times are in microseconds.
"""

import math
from collections import Counter
from collections.abc import Iterable
from itertools import chain
from typing import Literal

from msgspec.structs import replace

from actors.shard.allowances import describe_allowances
from actors.shard.gateways import (
    GatewayMonitor,
    GatewayStatus,
    find_sources,
    find_without_heartbeats,
)
from actors.shard.holds import HoldMonitor, is_absent_from_turn
from actors.shard.published import user_of
from actors.shard.result import (
    Disposition,
    Eviction,
    GatewayExpiry,
    PolicyReplacement,
    Refusal,
    Result,
    TableEvent,
)
from actors.shard.seat_actor import SeatActor
from actors.shard.snapshots import Key, SeatKey, ShardSnapshot
from actors.shard.store import SWEEP_INTERVAL, DeadlineQueue, SeatStore
from statecharts.admission import Admission
from statecharts.base.states import OPEN_STATES, State, Trigger
from statecharts.base.time import MILLISECOND, SECOND, Instant, date_event
from statecharts.machine import Outcome
from statecharts.messages.errors import EventIdentity, EventRefusedError, RefusalCode
from statecharts.messages.events import Event
from statecharts.messages.outputs import EventRefused, TableState, TableTaken
from statecharts.messages.payloads import Role, TurnStarted
from statecharts.model.clock import Interval, TurnClock
from statecharts.model.context import MAX_CLOCK_LAG, ShardContext
from statecharts.model.openings import read_opening
from statecharts.model.seat import Seat
from statecharts.model.step import Cause, Held, Outage, TimerFired
from statecharts.model.table import apply_table_event
from statecharts.policies.policy import Policies, Policy

MAX_OUTAGES = 16
ENGINE_TIMEOUT = 30 * SECOND
"""How long an engine may take to close a decided turn, before the worker logs a warning."""


class Shard:
    """Routes events to seat actors and fires their deadlines."""

    def __init__(
        self,
        policies: Policies,
        *,
        max_clock_lag: int = MAX_CLOCK_LAG,
        all_changes: bool = True,
        contain_errors: bool = False,
    ) -> None:
        """Create an empty shard.

        Args:
            policies: The policies that turns may use.
            max_clock_lag: How long before its arrival a turn may start, in microseconds. This
                protects players from an engine whose clock is behind.
            all_changes: Whether the outputs include the routine `seat.changed` messages, whose
                content the engine can work out by itself (`Outcome.is_routine`).
            contain_errors: Whether to catch an internal error at a seat. The error is then added to
                `Result.steps`, and only that seat's turn is *abandoned*: the shard gives it up, and
                its engine must end it. Otherwise the error is raised.
        """
        self.policies = policies
        """The policies for new turns. May be replaced between calls; open turns keep theirs."""
        self.max_clock_lag = max_clock_lag
        self._contain_errors = contain_errors
        self._all_changes = all_changes
        self._store = SeatStore()
        self.deadlines = DeadlineQueue()
        self.gateways = GatewayMonitor()
        self.holds = HoldMonitor(self.gateways)
        self._reads_heartbeats = True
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

    @property
    def reads_heartbeats(self) -> bool:
        """Whether heartbeats reach the shard, according to the last `apply_heartbeat_status`."""
        return self._reads_heartbeats

    def count_held_turns(self) -> int:
        """Return how many turns wait because of a hold that still lasts."""
        if not self.holds.state.has_begun:
            return 0
        seats = [actor.seat for actor in self._store.actors() if is_absent_from_turn(actor.seat)]
        return sum(1 for seat in seats if seat.turn and not seat.turn.is_shadow)

    def is_paused(self, table_id: str) -> bool:
        """Return whether a table is paused."""
        return self._store.table_state(table_id).paused_at is not None

    def without_heartbeats(self, now: int) -> Counter[str]:
        """Return the result of `find_without_heartbeats` for this shard."""
        gateways = self.gateways.snapshot()
        sessions = self._store.sessions(except_gateways=find_sources(gateways, GatewayStatus.LIVE))
        resets = self.gateways.resets
        return find_without_heartbeats(sessions, gateways, resets, self.outages, now)

    def gateways_at(self, table_id: str) -> tuple[str, ...]:
        """Return the gateways of a table's open sessions, and of each seat's latest session.

        The worker sends these gateways a copy of the table's `seat.changed` messages.
        """
        sources: set[str] = set()
        for actor in self._store.tables[table_id].seats.values():
            sessions = actor.seat.sessions
            latest = max(sessions, key=lambda session: session.latest, default=None)
            sources.update(item.source for item in sessions if item.is_open or item is latest)
        return tuple(sorted(sources))

    # -- Inputs

    def apply(self, event: Event, arrival: int) -> Result:
        """Apply an event. No deadline fires, even if it is before `arrival`.

        Args:
            event: The decoded event.
            arrival: When it was taken from the queue.

        Returns:
            What happened. A refusal is returned, not raised. The last output of a query is its
            reply.
        """
        result = Result()
        is_taken = not self._claim_table(event, arrival, result)
        if event.name is Trigger.TABLE_QUERY:
            result.outputs.append(self.query(event, arrival))
            return result
        if is_taken:
            result.disposition = Disposition.IGNORED
            result.reason = "another engine has opened the table since"
            return result

        self.watermark = max(self.watermark, arrival)
        if abs(arrival - self._store.last_sweep) >= SWEEP_INTERVAL:
            self._sweep(arrival, result)

        try:
            admission = self._apply(event, arrival, result)
        except EventRefusedError as refusal:
            table = self._store.table_state(event.table_id)
            result.steps.append(Refusal(refusal, arrival, user_of(event), event, table=table))
            result.outputs.append(build_refusal_notice(refusal, arrival))
            result.disposition = Disposition.REFUSED
            result.reason = refusal.detail
            result.refusal = refusal
        else:
            if admission is not None and admission.is_ignored:
                result.disposition = Disposition.IGNORED
                result.reason = admission.description
        self._latest_date = max(self._latest_date, self._date(event, arrival))
        return result

    def query(self, event: Event, at: int) -> TableState:
        """Return the reply to `table.query`. Nothing changes.

        A decision can name one of the player's cards, so only a reply to an engine has decisions.
        """
        with_decisions = event.role is Role.ENGINE
        seats = tuple(
            actor.describe(self._context(event.table_id), with_decision=with_decisions)
            for actor in self._store.affected_actors(event)
        )
        opening = self._store.table_state(event.table_id).opening
        return TableState(
            at=at,
            table_id=event.table_id,
            seat=None,
            paused=self.is_paused(event.table_id),
            seats=seats,
            default_policy=self.policies.default.name,
            allowances=describe_allowances(self.policies),
            opened_by=opening.engine if opening else None,
        )

    def fire(self, before: int, processed_at: int | None = None, limit: float = math.inf) -> Result:
        """Apply a tick: fire deadlines and gateway expiries, earliest first. An expiry wins a tie.

        Args:
            before: When the tick was sent. Only deadlines strictly before this time fire.
            processed_at: The wall-clock time, used only to report delays. None in a simulation.
            limit: The most deadlines and expiries to fire. Another call continues with the rest.

        Returns:
            What happened. Each output is dated at its deadline.
        """
        result = Result()
        self._last_tick = before
        if not self._reads_heartbeats:
            self.gateways.postpone_forgetting(before)
        while limit > 0:
            limit -= 1
            expiry = self.gateways.next_expiry(before)
            until = before
            if expiry:
                until, _ = expiry

            if deadline := self.deadlines.next(until):
                due, key = deadline
                self._fire_deadline(key, due, processed_at, result)
            elif expiry:
                due, source = expiry
                self._advance_holds(due, result)
                self._expire_gateway(source, due, result)
            else:
                self._advance_holds(before, result)
                break
        return result

    def has_overdue(self, before: int) -> bool:
        """Return whether `fire` has anything to fire before a time."""
        return bool(self.deadlines.next(before) or self.gateways.next_expiry(before))

    def apply_outage(self, outage: Outage, at: int) -> Result:
        """Stop the clocks of all turns during an outage, and postpone the gateways' expiries.

        The outage is also stored, so that it applies to a turn or a heartbeat that is dated within
        it and arrives later.

        Args:
            outage: A period in which the service could not run the shard. If it ends before it
                starts, the shard's time is set back instead.
            at: When the outage was detected.

        Returns:
            What happened. The outputs announce the new deadlines.
        """
        result = Result()
        old_clock = TurnClock(Instant(0), self.outages)
        offset = outage.end - outage.start
        if offset < 0:
            new_clock = old_clock.shift(offset)
            self._shift_time(offset, result)
        else:
            new_clock = old_clock.stop([(outage.start, outage.end)])
        self.outages = new_clock.stops[-MAX_OUTAGES:]
        self.gateways.change_clock(old_clock, new_clock)
        self.holds.change_clock(old_clock, new_clock, set_back=max(0, -offset))

        playing = (actor for actor in self._store.actors() if actor.seat.state in OPEN_STATES)
        for actor in sorted(playing, key=lambda actor: actor.key):
            self._step(actor, outage, at, result)
        return result

    def apply_heartbeat_status(self, *, is_readable: bool) -> None:
        """Record that the worker has become able, or unable, to read the gateways' heartbeats."""
        self._reads_heartbeats = is_readable

    # -- Time

    def _fire_deadline(
        self, key: SeatKey, due: int, processed_at: int | None, result: Result
    ) -> None:
        if processed_at is None:
            # A simulated timer is on time, unless the event that set it came after it was due.
            processed_at = max(due, self.watermark)
        table_id, number = key
        actor = self._store.tables[table_id].seats[number]
        self._advance_holds(due, result)
        self._hold(actor, due, result)
        if actor.seat.deadline == due:
            self._step(actor, TimerFired(processed_at), due, result)

    def _expire_gateway(self, source: str, due: int, result: Result) -> None:
        event, is_unexpected = self.gateways.expire(source, self.outages)
        if is_unexpected:
            result.steps.append(GatewayExpiry(source))
        for actor in self._store.affected_actors(event):
            self._deliver(actor, event, due, result)
        self._update_holds(due, result)

    def _update_holds(self, now: int, result: Result) -> None:
        stop = self.policies.cut_off_stop
        result.steps += self.holds.update(now, stop, reads_heartbeats=self._reads_heartbeats)

    def _advance_holds(self, tick: int, result: Result) -> None:
        self._update_holds(tick, result)
        result.steps += self.holds.begin_if_due(tick)

    def _hold(self, actor: SeatActor, at: int, result: Result) -> None:
        """Bring an open turn up to date with the holds.

        This must precede every event and deadline of the seat. An event can change the player's
        presence, and afterwards nothing would show that they were absent during a hold.
        """
        if self._may_be_held(actor, at):
            self._step(actor, Held(self.holds.state.until(at)), at, result)

    def _may_be_held(self, actor: SeatActor, at: int) -> bool:
        return bool(self.holds.state.until(at)) and is_absent_from_turn(actor.seat)

    def _shift_time(self, offset: int, result: Result) -> None:
        self.watermark += offset
        self._last_tick += offset
        for table_id, table in self._store.tables.items():
            shifted = table.state.shift(offset)
            if shifted != table.state:
                table.state = shifted
                result.changed.append(table_id)

    # -- Event handling

    def _claim_table(self, event: Event, arrival: int, result: Result) -> bool:
        """Give a table to the engine that opened it last, and notify any other engine.

        Return False if the event's sender has lost the table.
        """
        opening = read_opening(event, arrival)
        if opening is None:
            return True
        known = self._store.table_state(event.table_id).opening
        if known is None or opening.replaces(known):
            table = self._store.register_table(event.table_id, arrival)
            table.state = replace(table.state, opening=opening.after(known))
            result.changed.append(event.table_id)
            kept = opening
            lost = known
        else:
            kept = known
            lost = opening

        if kept.engine == event.source and self.is_paused(event.table_id):
            # An engine that has adopted a pause only queries the table. If the table were evicted,
            # the pause would end by itself.
            self._store.register_table(event.table_id, arrival)
            result.changed.append(event.table_id)
        if lost and lost.engine != kept.engine:
            notice = TableTaken(
                at=arrival,
                table_id=event.table_id,
                seat=None,
                recipient=lost.engine,
                opened_by=kept.engine,
                opened_us=lost.opened_us,
            )
            result.outputs.append(notice)
        return kept.engine == event.source

    def _apply(self, event: Event, arrival: int, result: Result) -> Admission | None:
        """Apply an event, and return how it was admitted.

        Return None for an event about a whole table or gateway, unless the event is a duplicate.
        """
        if event.name is Trigger.GATEWAY_HEARTBEAT:
            if self.gateways.has_lapsed(event, arrival, self.outages):
                # Expire the gateway now, before its heartbeat makes it live again. A gateway that
                # froze for 3 s can be back before any tick has fired its expiry, and it has not yet
                # noticed which sockets died meanwhile. Without the expiry, the players on those
                # sockets would count as connected, and get no grace period.
                self._expire_gateway(event.source, arrival, result)
            was_down = self.gateways.is_down(event.source)
            date = self._date(event, arrival)
            is_new = self.gateways.record_heartbeat(
                event, arrival, date, self._last_tick, self.outages
            )
            if not is_new:
                return Admission.DUPLICATE
            self._update_holds(arrival, result)
            if not was_down:  # No seat has a suspended session to resume.
                return None
        admission = self._dispatch(event, arrival, result)
        if event.name in (Trigger.PLAYER_CONNECTED, Trigger.GATEWAY_RESET):
            self._update_holds(arrival, result)
        return admission

    def _dispatch(self, event: Event, arrival: int, result: Result) -> Admission | None:
        """Apply an event to the state that seats share, and then to the actors that it affects."""
        actors = self._store.register_arrival(event, arrival)
        # Mark the table and the seat as changed now. Even a refused or ignored event has changed
        # their `last_arrival`, which the journal stores.
        if event.table_id:
            result.changed.append(event.table_id)
        if event.seat is not None:
            result.changed.append((event.table_id, event.seat))

        policy, replacement = self._choose_policy(event)
        is_new = self._update_shared_state(event, arrival)
        if not is_new:
            result.steps += (self._ignore(actor.seat, event, arrival) for actor in actors)
            return Admission.DUPLICATE
        if isinstance(event.data, TurnStarted):
            self._check_unique_turn_id(actors[0].seat, event, event.data.turn_id)

        admissions = [self._deliver(actor, event, arrival, result, policy) for actor in actors]
        if None in admissions:
            raise internal_failure(event.identity)
        if replacement and admissions == [Admission.TURN_STARTED]:
            result.steps.append(replacement)

        if event.table_id:
            table = self._store.tables[event.table_id]
            table.state = table.state.remember(event, arrival)
            if event.seat is None:
                result.steps.append(TableEvent(event, arrival, self._date(event, arrival)))
        if event.name is Trigger.PLAYER_CONNECTED and admissions != [Admission.DUPLICATE]:
            self.gateways.record_connect(event.source, arrival, self.outages)
        return None if event.seat is None else admissions[0]

    def _ignore(self, seat: Seat, event: Event, arrival: int) -> Outcome:
        """Return the outcome of a duplicate event, which leaves the seat unchanged."""
        context = self._context(seat.table_id)
        date = self._date(event, arrival)
        return Outcome(seat, seat, context, event, Instant(arrival), date, Admission.DUPLICATE)

    def _date(self, event: Event, arrival: int) -> Instant:
        return date_event(event.timestamp, arrival, self._latest_date)

    def _update_shared_state(self, event: Event, arrival: int) -> bool:
        """Apply an event to table or gateway state. Return False if it is known to be redundant."""
        if event.name is Trigger.GATEWAY_RESET:
            date = self._date(event, arrival)
            return self.gateways.record_reset(event, arrival, date, self.outages)
        if not event.table_id:
            return True
        table = self._store.tables[event.table_id].state
        if table.future_events and table.has_seen(event):
            return False
        if event.seat is not None:
            return True
        updated = apply_table_event(table, event, arrival, self._latest_date)
        self._store.tables[event.table_id].state = updated
        return updated is not table

    def _check_unique_turn_id(self, seat: Seat, event: Event, turn_id: str) -> None:
        """Refuse a `turn.started` whose turn id is in use at another seat of the table."""
        for number, actor in self._store.tables[event.table_id].seats.items():
            turn = actor.seat.turn
            if turn and turn.turn_id == turn_id and not seat.has_seen(turn_id):
                detail = f"data.turn_id: already in use at seat {number}; must be unique per table"
                raise EventRefusedError(RefusalCode.TURN_ID_REUSED, detail, event.identity)

    def _choose_policy(self, event: Event) -> tuple[Policy, PolicyReplacement | None]:
        """Return the policy for any turn that an event starts, and what that policy replaces."""
        start = event.data
        if not isinstance(start, TurnStarted) or event.seat is None:
            return self.policies.default, None
        own = self._resolve_policy(event, start)
        reason = own.uncovered_reason(start.format, start.kind, start.variant)
        if reason is None or start.shadow:
            return own, None

        other = self.policies.find_covering(
            start.if_uncovered, start.format, start.kind, start.variant
        )
        if other is None:
            return own, None
        return other, PolicyReplacement((event.table_id, event.seat), own, reason)

    def _resolve_policy(self, event: Event, start: TurnStarted) -> Policy:
        """Return a turn's own policy: the one that it names, or else the default."""
        if policy := self.policies.get(start.policy):
            return policy
        if any(actor.seat.has_seen(start.turn_id) for actor in self._store.affected_actors(event)):
            # The seat knows this turn id, so the policy may have been removed since the turn began.
            # Do not refuse the event here: admission ignores a duplicate under any policy.
            return self.policies.default
        available = ", ".join(sorted(self.policies.by_name))
        detail = f"data.policy: there is no policy {start.policy!r}; available: {available}"
        raise EventRefusedError(RefusalCode.INVALID, detail, event.identity)

    def _sweep(self, now: int, result: Result) -> None:
        """Evict idle seats and tables. If such a seat has a paused turn, abandon the turn first."""
        idle = sorted(self._store.find_idle(now), key=lambda actor: actor.key)
        for actor in idle:
            self._abandon(actor, now, "expired", result)
        evicted = self._store.evict(idle, now)
        if evicted:
            result.steps.append(Eviction(evicted))
            result.changed += evicted

    # -- Steps

    def _deliver(
        self, actor: SeatActor, event: Event, at: int, result: Result, policy: Policy | None = None
    ) -> Admission | None:
        """Send an event to an actor, as `_step` does, with the holds that concern its turn."""
        if self._may_be_held(actor, at):
            # A duplicate must change nothing, but updating the turn would announce a new deadline.
            context = self._context(actor.seat.table_id)
            if actor.is_changed_by(event, at, policy or self.policies.default, context):
                self._hold(actor, at, result)
        admission = self._step(actor, event, at, result, policy)
        if admission is Admission.TURN_STARTED:
            self._hold(actor, at, result)
        return admission

    def _step(
        self, actor: SeatActor, cause: Cause, at: int, result: Result, policy: Policy | None = None
    ) -> Admission | None:
        """Send an input to an actor. After an internal error, abandon its turn and return None."""
        table_id = actor.seat.table_id
        context = self._context(table_id)
        policy = policy or self.policies.default
        try:
            outcome, outputs = actor.receive(
                cause, at, policy, context, with_routine=self._all_changes
            )
        except Exception as error:
            if isinstance(error, EventRefusedError) or not self._contain_errors:
                raise
            result.steps.append(error)
            # Add the refusal before the abandonment. The recorder writes the turn's timeline when
            # it reaches the abandonment, and that record must show the event that failed.
            if isinstance(cause, Event):
                failure = internal_failure(cause.identity)
                result.steps.append(Refusal(failure, at, user_of(cause), cause, actor.key))
            self._abandon(actor, at, "failed", result)
            return None

        if isinstance(cause, Held) and outcome.admission.is_ignored:
            return outcome.admission
        result.steps.append(outcome)
        result.steps += self.holds.follow_step(outcome, self.policies.cut_off_stop)
        result.outputs += outputs
        if outcome.context is not context:
            self._store.tables[table_id].state = outcome.context.table
            result.changed.append(table_id)
        if actor.seat is not outcome.before:
            self._follow_seat(actor, outcome.before, result)
        return outcome.admission

    def _abandon(
        self, actor: SeatActor, at: int, reason: Literal["failed", "expired"], result: Result
    ) -> None:
        abandonment = actor.abandon(at, reason)
        if abandonment:
            result.steps.append(abandonment)
            result.outputs.append(abandonment.notice)
            self._follow_seat(actor, abandonment.before, result)

    def _follow_seat(self, actor: SeatActor, before: Seat, result: Result) -> None:
        """Schedule the timer of an actor whose seat has changed, and update the indexes."""
        key = actor.key
        self.deadlines.move(key, actor.seat.deadline)
        self._store.index(key, before, actor.seat)
        result.changed.append(key)

    def _context(self, table_id: str) -> ShardContext:
        table = self._store.tables[table_id].state
        return ShardContext(
            table,
            self.gateways.resets,
            self.outages,
            self._last_tick,
            self.max_clock_lag,
            self._latest_date,
            self.gateways.silent,
            self.gateways.stopped,
            self.policies.cut_off_stop,
        )

    # -- Snapshots

    def snapshot(self, keys: Iterable[Key] | None = None) -> ShardSnapshot:
        """Return a snapshot of some seats and tables, such as those that changed, or of all."""
        if keys is None:
            seat_keys = [actor.key for actor in self._store.actors()]
            keys = [*seat_keys, *self._store.tables]
        seats, tables = self._store.select(keys)
        return ShardSnapshot(
            seats,
            tables,
            resets=tuple(chain.from_iterable(self.gateways.resets.values())),
            outages=self.outages,
            seq_floor=self._store.seq_floor,
            last_sweep=self._store.last_sweep,
            watermark=self.watermark,
            gateways=self.gateways.snapshot(),
            last_tick=self._last_tick,
            latest_date=self._latest_date,
            holds=self.holds.state,
        )

    def restore(self, snapshot: ShardSnapshot) -> None:
        """Replace the shard's state with a full snapshot."""
        self._store.restore(snapshot)
        self.deadlines = DeadlineQueue()
        for actor in self._store.actors():
            self.deadlines.move(actor.key, actor.seat.deadline)
        self.gateways = GatewayMonitor(snapshot.gateways, snapshot.resets_by_gateway())
        self.holds = HoldMonitor(self.gateways, snapshot.holds)
        self.outages = snapshot.outages
        self.watermark = snapshot.watermark
        self._last_tick = snapshot.last_tick
        self._latest_date = snapshot.latest_date


def internal_failure(identity: EventIdentity | None = None) -> EventRefusedError:
    """Return the refusal of an event that caused an internal error."""
    detail = "the event could not be processed because of an internal error"
    return EventRefusedError(RefusalCode.FAILED, detail, identity or EventIdentity())


def decided_at(seat: Seat) -> int | None:
    """Return when a seat's decision was made, or None if no decision awaits the engine.

    The result is always None for a shadow turn, whose engine has announced that it will not apply
    the decision.
    """
    turn = seat.turn
    if turn is None or turn.is_shadow or turn.decision is None:
        return None
    return turn.decision.at + turn.decision.late_ms * MILLISECOND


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
