"""A shard: the seats of many tables, as a deterministic function of one queue.

There is no clock or I/O. The same events, arrival times and ticks produce the same outputs,
whether they come from the broker or from a file. Times are in microseconds.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from enum import StrEnum

from actors.shard.history import of_turn
from actors.shard.recorder import Heard, Teller
from actors.shard.seat_actor import SeatActor
from actors.shard.snapshots import Picture, SeatKey
from actors.shard.spans import Spans
from actors.shard.store import Deadlines, Holdings, Seats, Tables
from actors.shard.storms import LOSSES, Storms
from actors.shard.timeline import Timeline
from statecharts.base.digests import short
from statecharts.base.states import State, Trigger
from statecharts.machine import Outcome
from statecharts.messages.errors import Code, Refusal
from statecharts.messages.events import Event
from statecharts.messages.outputs import EventRefused, Output
from statecharts.model.context import Interruption, Surroundings
from statecharts.model.presence import Reset
from statecharts.model.step import Interrupted, WakeUp
from statecharts.model.table import learned
from statecharts.model.transitions import Ignored
from statecharts.policies.policy import Policies, Policy

MAX_GATEWAYS = 1024
MAX_RESETS = 4
MAX_INTERRUPTIONS = 16
KNOWN = "known already"


class Verdict(StrEnum):
    """What became of one event; each gets exactly one."""

    APPLIED = "applied"
    IGNORED = "ignored"
    REFUSED = "refused"


@dataclass(frozen=True, slots=True)
class Applied:
    """The verdict on one event, why if it had no effect, and what is to be published."""

    verdict: Verdict
    outputs: list[Output]
    reason: str | None = None
    refusal: Refusal | None = None


class Shard:
    """Seats by table, their deadlines, and what is known around them."""

    def __init__(
        self,
        policies: Policies,
        *,
        max_clock_lag: int | None = None,
        timelines: bool = False,
        spans: Spans | None = None,
    ) -> None:
        """`max_clock_lag` (microseconds): how far a start may reach back before its arrival.

        `timelines`: tell them, for whoever takes them (`take_timelines`).  `spans` collects those
        of what is traced.
        """
        self.policies = policies
        """For turns that begin; may be replaced between two calls.  An open turn has its own."""
        self.max_clock_lag = max_clock_lag
        self.faults: list[Exception] = []
        """Errors of ours, for the log; who has logged them clears the list."""
        self.spans = spans
        self._teller = Teller() if timelines else None
        self._held = Holdings()
        self.deadlines = Deadlines(self._held.deadline)
        self.storms = Storms()
        self._resets: dict[int, tuple[Reset, ...]] = {}
        self._interruptions: tuple[Interruption, ...] = ()
        self._mark = 0
        """The latest arrival."""

    def __len__(self) -> int:
        """The number of seats held."""
        return len(self._held)

    @property
    def states(self) -> Counter[State]:
        """How many seats are in which state."""
        return self._held.states

    # -- What comes in

    def apply(self, event: Event, arrival: int, made: int | None = None) -> Applied:
        """Take one event; `made` is when that is being done, if not in time.

        Deadlines of the seats that it touches fire first where they lie strictly before its
        arrival.
        """
        for dropped in self._held.sweep(arrival):
            self.storms.see((dropped.seat.table_id, dropped.seat.number), dropped.player, None)
        outputs: list[Output] = []
        try:
            policy = self._policy(event)
            touched = self._held.touched(event, arrival)
            self._fire_of(touched, arrival, made, outputs)
            self._mark = max(self._mark, arrival)
            heard = Heard(event, arrival, made, self._reference(event, arrival))
            return self._tell(heard, policy, touched, outputs)
        except Refusal as refusal:
            heard = Heard(event, arrival, made, self._reference(event, arrival))
            self._note(self._seats_of(event), heard, refusal.detail, refusal)
            notice = refused(refusal, arrival)
            outputs.append(notice)
            if self.spans is not None:
                taken = arrival if made is None else made
                self.spans.refused(notice, refusal, arrival, taken)
            return Applied(Verdict.REFUSED, outputs, refusal.detail, refusal)

    def last_arrival(self, event: Event) -> int:
        """Return when the last event of the tables arrived that an event concerns, 0 if none."""
        concerned = {event.table_id}
        if event.name is Trigger.GATEWAY_RESET:
            concerned = {actor.seat.table_id for actor in self._held.concerned(event)}
        entries = (self._held.tables[one] for one in concerned if one in self._held.tables)
        return max((entry.touched for entry in entries), default=0)

    def fire(self, before: int, made: int | None = None) -> list[Output]:
        """Fire every deadline strictly before an instant, each at its own, in order."""
        outputs: list[Output] = []
        while (soonest := self.deadlines.next(before)) is not None:
            due, key = soonest
            self._wake(self._at(key), due, made, outputs)
        return outputs

    @property
    def interruptions(self) -> tuple[Interruption, ...]:
        """The latest interruptions."""
        return self._interruptions

    def interrupt(self, interruption: Interruption, at: int) -> list[Output]:
        """Move every deadline that lies in an interruption, now or later, to its end."""
        merged, others = _merged(interruption, self._interruptions)
        self._interruptions = (*others, merged)[-MAX_INTERRUPTIONS:]
        outputs: list[Output] = []
        for key in self.deadlines.within(merged.start, merged.end):
            self._step(self._at(key), Interrupted(merged), at, self.policies.default, outputs)
        return outputs

    # -- One event

    def _reference(self, event: Event, arrival: int) -> int:
        reference = min(event.stamp, arrival)
        if event.name is Trigger.TURN_STARTED and self.max_clock_lag is not None:
            return max(reference, arrival - self.max_clock_lag)
        return reference

    def _tell(
        self, heard: Heard, policy: Policy, touched: list[SeatActor], outputs: list[Output]
    ) -> Applied:
        event, arrival, _, reference = heard
        if event.name is Trigger.TURN_STARTED:
            self._check_unique(event)
        if not self._learn(event, reference, arrival):
            self._note(touched, heard, KNOWN)
            if self.spans is not None:
                self.spans.heard(heard, Verdict.IGNORED)
            return Applied(Verdict.IGNORED, outputs, KNOWN)
        if self.spans is not None and not touched:
            self.spans.heard(heard, Verdict.APPLIED)
        reasons: list[str | None] = []
        failed = len(self.faults)
        for actor in touched:
            outcome = self._step(actor, heard, arrival, policy, outputs)
            if outcome is not None:
                reasons.append(outcome.line.why if isinstance(outcome.line, Ignored) else None)
        if event.name in LOSSES and None in reasons:  # a word told twice is no loss
            outputs.extend(self._storms_after(heard))
        if len(self.faults) > failed:
            raise Refusal(Code.FAILED, "a fault of ours kept us from taking it", event.identity)
        if event.seat is not None and reasons[0] is not None:
            return Applied(Verdict.IGNORED, outputs, reasons[0])
        return Applied(Verdict.APPLIED, outputs)

    def _storms_after(self, heard: Heard) -> Iterator[Output]:
        """Yield the storms that a loss makes; a turn left to the engine by then is not counted.

        Other deadlines wait for a tick: it may tell of an interruption, which would move them.
        """
        if self.storms.may_come(heard.arrival):
            outputs: list[Output] = []
            for actor in map(self._at, self.deadlines.within(0, heard.arrival)):
                if actor.seat.turn and actor.seat.turn.policy.connected_but_silent == "engine":
                    self._fire_of([actor], heard.arrival, heard.received, outputs)
            yield from outputs
            for storm in self.storms.after(heard.event, heard.arrival):
                told = storm.within(heard.event.trace)
                if self.spans is not None:
                    self.spans.told(heard, told)
                yield told

    def _check_unique(self, event: Event) -> None:
        """Refuse a start whose turn stands in another seat: who decides it would be chance."""
        for number, actor in self._held.tables[event.table_id].seats.items():
            if number != event.seat and actor.has_turn(event.data.turn_id):
                detail = f"data.turn_id: stands in seat {number}; a turn_id is unique at its table"
                raise Refusal(Code.INVALID, detail, event.identity)

    def _learn(self, event: Event, reference: int, arrival: int) -> bool:
        """Note what an event tells about a table or a gateway; False if that is known already."""
        if event.seat is None and event.table_id:
            known = self._held.tables[event.table_id].facts
            facts = learned(known, event, reference, arrival)
            if facts is known:
                return False
            self._held.learn(event.table_id, facts)
        elif event.name is Trigger.GATEWAY_RESET:
            reset = Reset(short(event.data.gateway), event.stamp, reference)
            told = self._resets.pop(reset.source, ())
            others = (one for one in told if one.stamp != reset.stamp)
            latest = sorted((*others, reset), key=lambda one: one.stamp)[-MAX_RESETS:]
            self._resets[reset.source] = tuple(latest)
            if len(self._resets) > MAX_GATEWAYS:
                self._resets.pop(next(iter(self._resets)))
        return True

    def _policy(self, event: Event) -> Policy:
        name = event.data.policy if event.name is Trigger.TURN_STARTED else None
        policy = self.policies.named(name)
        if policy is None and self._knows_turn(event):
            policy = self.policies.default  # not looked at: a repeated start opens nothing
        if policy is None:
            known = ", ".join(sorted(self.policies.by_name))
            detail = f"data.policy: there is no policy {name!r}; there are: {known}"
            raise Refusal(Code.INVALID, detail, event.identity)
        return policy

    def _knows_turn(self, event: Event) -> bool:
        """Say whether a start repeats one that was taken before its policy was removed."""
        return any(
            actor.has_turn(event.data.turn_id)
            or short(event.data.turn_id) in actor.seat.closed_turns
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
        noticed = max(due, self._mark) if made is None else made
        cause = WakeUp(due, noticed, actor.seat.wakes_for)
        self._step(actor, cause, due, self.policies.default, outputs)

    def _step(
        self,
        actor: SeatActor,
        cause: Heard | WakeUp | Interrupted,
        at: int,
        policy: Policy,
        outputs: list[Output],
    ) -> Outcome | None:
        """Step one actor. On an internal error, abandon its open turn and return None."""
        outcome, seat, deadline = None, actor.seat, actor.seat.deadline
        event, reference = (
            (cause.event, cause.reference) if isinstance(cause, Heard) else (cause, at)
        )
        around = self._around(seat.table_id)
        try:
            outcome = actor.handle(event, at, reference, policy, around)
        except Refusal:
            raise
        except Exception as fault:  # noqa: BLE001 - whatever it is, the other seats go on
            self.faults.append(fault)
            left = actor.abandon(at)
            if left is not None:
                outputs.extend(left.outputs)
                if self._teller:
                    self._teller.abandoned(actor, cause, left)
        else:
            outputs.extend(outcome.outputs)
            if outcome.table is not None:
                self._held.learn(actor.seat.table_id, outcome.table)
            if self._teller:
                self._teller.tell(actor, cause, outcome, policy, self._interruptions)
            left = outcome
        if self.spans is not None and left is not None:
            self.spans.stepped(seat, cause, left)
        now = actor.seat
        key = (now.table_id, now.number)
        self._held.is_now(seat.state, now.state)
        self.deadlines.move(key, deadline, actor.seat.deadline)
        actor.player = self.storms.see(key, actor.player, now)
        self._held.has_changed(key)
        return outcome

    def _around(self, table_id: str) -> Surroundings:
        facts = self._held.tables[table_id].facts
        return Surroundings(facts, self._resets, self._interruptions, self.storms.latest)

    # -- Timelines

    def take_timelines(self) -> list[Timeline]:
        """Return those of the turns that have closed since this was last asked, in that order.

        What went wrong in telling is in `faults` then.
        """
        if self._teller is None:
            return []
        told, self._teller.timelines = self._teller.timelines, []
        self.faults.extend(self._teller.faults)
        self._teller.faults.clear()
        return told

    def note_refused(self, refusal: Refusal, received: int) -> None:
        """Tell of a refused message that never became an event, if it names a seat with a turn.

        `received` (microseconds since 1970) is when it was taken.  It moves no deadline.
        """
        identity = refusal.identity
        actor = self._held.actor((identity.table_id or "", identity.seat or 0))
        if self._teller and actor and actor.story is not None:
            self._teller.note_refused(actor, refusal, received)
            self._held.has_changed((actor.seat.table_id, actor.seat.number))

    def _note(
        self, actors: Iterable[SeatActor], heard: Heard, reason: str, refusal: Refusal | None = None
    ) -> None:
        """Have it told in open stories that an event came which no seat was asked about."""
        if self._teller is None:
            return
        for actor in actors:
            if actor.story is not None:
                self._teller.note(actor, heard, reason=reason, refusal=refusal)
                self._held.has_changed((actor.seat.table_id, actor.seat.number))

    def _seats_of(self, event: Event) -> list[SeatActor]:
        """Return the actor of the one seat that an event names, if it is known."""
        return [] if event.seat is None else self._held.concerned(event)

    def _at(self, key: SeatKey) -> SeatActor:
        """Return the actor of a seat that has a deadline."""
        actor = self._held.actor(key)
        assert actor is not None  # noqa: S101 - it is known as long as it has one
        return actor

    # -- Pictures, for the journal

    @property
    def changed(self) -> int:
        """How many seats have changed since their changes were last taken."""
        return self._held.changed

    def take_changes(self) -> Picture:
        """Return what has changed since this was last asked; no value is ever changed in place."""
        return self._picture(*self._held.take_changed())

    def picture(self) -> Picture:
        """Return all that the shard knows."""
        return self._picture(*self._held.all())

    def entries(self, keys: Collection[SeatKey | str]) -> Picture:
        """Return what the shard knows of some seats and tables."""
        seats = [key for key in keys if isinstance(key, tuple)]
        return self._picture(*self._held.some(seats, [key for key in keys if isinstance(key, str)]))

    def restore(self, picture: Picture) -> None:
        """Take over a picture of all that another shard knew."""
        self.deadlines, self.storms = Deadlines(self._held.deadline), Storms()
        for key, actor in self._held.restore(picture, stories=self._teller is not None):
            if self._teller and actor.story is None and actor.seat.turn:
                actor.story = of_turn(actor.seat.turn)  # who knew the seat before has told none
            self.deadlines.move(key, None, actor.seat.deadline)
            actor.player = self.storms.see(key, None, actor.seat)
        self.storms.latest = picture.storms
        self._resets = {}
        for reset in picture.resets:
            self._resets[reset.source] = (*self._resets.get(reset.source, ()), reset)
        self._interruptions, self._mark = picture.interruptions, picture.mark

    def _picture(self, seats: Seats, tables: Tables) -> Picture:
        resets = tuple(reset for known in self._resets.values() for reset in known)
        return Picture(
            seats, tables, resets, self._interruptions,
            self._held.seq_floor, self._held.swept, self._mark, self.storms.latest,
        )  # fmt: skip


def refused(refusal: Refusal, at: int, body: str = "") -> EventRefused:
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
        body=body,
    )
    return notice.within(identity.trace)


def _merged(
    new: Interruption, known: tuple[Interruption, ...]
) -> tuple[Interruption, tuple[Interruption, ...]]:
    """Merge an interruption with those that it overlaps; also return the others."""
    overlapping = [one for one in known if one.start <= new.end and new.start <= one.end]
    merged = Interruption(
        min(one.start for one in (*overlapping, new)), max(one.end for one in (*overlapping, new))
    )
    return merged, tuple(one for one in known if one not in overlapping)
