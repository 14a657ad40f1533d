"""What a shard holds: its tables, their seats, and which of them have changed.

The latest seats that have changed stay as they are; the others rest, and those of which nothing has
been heard for long are dropped.
"""

from __future__ import annotations

import heapq
import math
import sys
from collections import Counter, OrderedDict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from actors.shard.seat_actor import SeatActor
from actors.shard.snapshots import Known, Picture, SeatKey
from statecharts.base.digests import short
from statecharts.base.states import State, Trigger
from statecharts.base.time import SECOND
from statecharts.chart import OPEN
from statecharts.messages.events import Event
from statecharts.model.seat import Seat
from statecharts.model.table import Table

SWEEP_EVERY = 60 * SECOND
FORGET_AFTER = 3600 * SECOND
"""Idle seats are dropped when nothing has arrived for them for so long; the least is 10 minutes."""
AWAKE = 1024
"""So many seats do not rest."""

_UNHEARD_OF = Table()
"""What is known of a new table: one value for all."""

Seats = dict[SeatKey, Known[Seat] | None]
Tables = dict[str, Known[Table] | None]


@dataclass(slots=True)
class Entry:
    """One table."""

    facts: Table
    seats: dict[int, SeatActor]
    touched: int


class Holdings:
    """Seats by table."""

    def __init__(self) -> None:
        """Begin with none."""
        self.tables: dict[str, Entry] = {}
        self.states: Counter[State] = Counter(dict.fromkeys(State, 0))
        """How many seats are in which state."""
        self.seq_floor = 0
        """New seats count on from here: one that was dropped may come again."""
        self.swept = 0
        # In order, so that the same steps make the same record.
        self._changed_seats: dict[SeatKey, None] = {}
        self._changed_tables: dict[str, None] = {}
        self._awake: OrderedDict[SeatKey, None] = OrderedDict()
        """The one of which nothing was heard for longest first."""

    def __len__(self) -> int:
        return sum(len(entry.seats) for entry in self.tables.values())

    # -- Who is concerned

    def actor(self, key: SeatKey) -> SeatActor | None:
        """Return the actor of a seat, if there is one."""
        entry = self.tables.get(key[0])
        return entry.seats.get(key[1]) if entry else None

    def deadline(self, key: SeatKey) -> int | None:
        """Return the deadline of a seat, if it has one."""
        actor = self.actor(key)
        return actor.deadline if actor else None

    def concerned(self, event: Event) -> list[SeatActor]:
        """Return the actors that an event concerns, as far as they are known."""
        if event.name is Trigger.GATEWAY_RESET:
            gateway = short(event.data.gateway)
            return [
                actor
                for _, entry in sorted(self.tables.items())
                for _, actor in sorted(entry.seats.items())
                if actor.hears_from(gateway)
            ]
        entry = self.tables.get(event.table_id)
        if entry is None:
            return []
        if event.seat is None:
            return [actor for _, actor in sorted(entry.seats.items())]
        actor = entry.seats.get(event.seat)
        return [actor] if actor else []

    def touched(self, event: Event, arrival: int) -> list[SeatActor]:
        """Return the same, made known if the event names a new seat or table."""
        if event.name is Trigger.GATEWAY_RESET:
            actors = self.concerned(event)
            for table_id in dict.fromkeys(one.seat.table_id for one in actors):
                self.tables[table_id].touched = arrival
                self._changed_tables[table_id] = None
            return actors
        table_id = sys.intern(event.table_id)  # one string for all that is kept under it
        entry = self.tables.get(table_id)
        if entry is None:
            entry = self.tables[table_id] = Entry(_UNHEARD_OF, {}, arrival)
        entry.touched = arrival
        self._changed_tables[table_id] = None
        if event.seat is not None and event.seat not in entry.seats:
            seat = Seat(table_id, event.seat, seq=self.seq_floor)
            entry.seats[event.seat] = SeatActor(seat, arrival)
            self.states[seat.state] += 1
        return self.concerned(event)

    # -- What changes

    @property
    def changed(self) -> int:
        """How many seats have changed since they were last asked for."""
        return len(self._changed_seats)

    def has_changed(self, key: SeatKey) -> None:
        """Take note that something of a seat has changed."""
        self._changed_seats[key] = None

    def is_now(self, before: State, after: State) -> None:
        """Take note of a change of state."""
        if before is not after:
            self.states[before] -= 1
            self.states[after] += 1

    def learn(self, table_id: str, facts: Table) -> None:
        """Replace what is known of a table."""
        self.tables[table_id].facts = facts
        self._changed_tables[table_id] = None

    def take_changed(self) -> tuple[Seats, Tables]:
        """Return what has changed since this was last asked."""
        seats, tables = self.some(self._changed_seats, self._changed_tables)
        for key in self._changed_seats:
            self._awake[key] = None
            self._awake.move_to_end(key)
        self._let_rest(2 * len(self._changed_seats) + 64)
        self._changed_seats, self._changed_tables = {}, {}
        return seats, tables

    def _let_rest(self, many: int) -> None:
        """Let seats rest of which nothing was heard for longest, but not too many at a time."""
        for _ in range(min(many, len(self._awake) - AWAKE)):
            key, _ = self._awake.popitem(last=False)
            if actor := self.actor(key):
                actor.rest()

    def sweep(self, arrival: int) -> Iterator[SeatActor]:
        """Drop the seats and tables of which nothing has been heard for long; by arrivals alone.

        Yields whom it drops.
        """
        if arrival < self.swept + SWEEP_EVERY:
            return
        self.swept = arrival
        before = arrival - FORGET_AFTER
        for table_id, entry in list(self.tables.items()):
            for number, actor in list(entry.seats.items()):
                if not actor.rests:  # whoever was woken without a change
                    self._awake.setdefault((table_id, number))
                if actor.touched < before and _is_idle_since(actor.seat, before):
                    self.seq_floor = max(self.seq_floor, actor.seat.seq)
                    del entry.seats[number]
                    self.states[actor.seat.state] -= 1
                    self._changed_seats[table_id, number] = None
                    yield actor
            if not entry.seats and entry.touched < before:
                del self.tables[table_id]
                self._changed_tables[table_id] = None

    # -- As pictures have it

    def all(self) -> tuple[Seats, Tables]:
        """Return everything."""
        keys = ((table_id, n) for table_id, entry in self.tables.items() for n in entry.seats)
        return self.some(keys, self.tables)

    def some(self, seats: Iterable[SeatKey], tables: Iterable[str]) -> tuple[Seats, Tables]:
        """Return some seats and tables; None for those that are not there."""
        return {key: self._seat(key) for key in seats}, {one: self._table(one) for one in tables}

    def restore(self, picture: Picture, *, stories: bool) -> Iterator[tuple[SeatKey, SeatActor]]:
        """Take over a picture, without the stories where none are told; yields each seat's actor.

        All rest afterwards.
        """
        self.tables = {
            sys.intern(table_id): Entry(known.value, {}, known.touched)
            for table_id, known in picture.tables.items()
            if known is not None
        }
        self.states = Counter(dict.fromkeys(State, 0))
        self.seq_floor, self.swept = picture.seq_floor, picture.swept
        for (table_id, number), seat in picture.seats.items():
            if seat is not None:
                self.states[seat.value.state] += 1
                actor = SeatActor(seat.value, seat.touched, seat.story if stories else None)
                self.tables[table_id].seats[number] = actor
                yield (sys.intern(table_id), number), actor
                actor.rest()

    def _seat(self, key: SeatKey) -> Known[Seat] | None:
        actor = self.actor(key)
        if actor is None:
            return None
        seat, story = actor.known()
        return Known(seat, actor.touched, story)

    def _table(self, table_id: str) -> Known[Table] | None:
        entry = self.tables.get(table_id)
        return Known(entry.facts, entry.touched) if entry else None


def _is_idle_since(seat: Seat, before: int) -> bool:
    """Say whether a seat has no turn, and no start is stamped later: one may be in the future."""
    return seat.state not in OPEN and all(stamp < before for _, stamp in seat.latest_starts)


_SLACK = 64


class Deadlines:
    """At most one running deadline per seat, in order of instant, table id and seat."""

    def __init__(self, running: Callable[[SeatKey], int | None]) -> None:
        """Begin with none; `running` tells the deadline of a seat, None if it has none."""
        self._running = running
        self._number = 0
        # Flat, with the table's own id: an entry is all that a deadline takes.
        self._heap: list[tuple[int, str, int]] = []

    def __len__(self) -> int:
        return self._number

    def move(self, seat: SeatKey, before: int | None, now: int | None) -> None:
        """Take note that a seat's deadline was one instant and is another (None: there is none)."""
        if before == now:
            return
        self._number += (now is not None) - (before is not None)
        if now is not None:
            heapq.heappush(self._heap, (now, *seat))
        if len(self._heap) > 2 * self._number + _SLACK:
            self._heap = sorted({entry for entry in self._heap if self._runs(entry)})

    def next(self, before: float = math.inf) -> tuple[int, SeatKey] | None:
        """Return the soonest deadline and whose it is, if there is one before an instant."""
        while self._heap and self._heap[0][0] < before:
            entry = self._heap[0]
            if self._runs(entry):
                return entry[0], entry[1:]
            heapq.heappop(self._heap)
        return None

    def within(self, start: int, end: int) -> list[SeatKey]:
        """Return the seats whose deadline lies in [start, end), soonest first.

        Of the heap only what is before `end` is looked at.
        """
        found, places = set[tuple[int, str, int]](), [0]
        while places:
            place = places.pop()
            if place < len(self._heap) and self._heap[place][0] < end:
                places += (2 * place + 1, 2 * place + 2)
                entry = self._heap[place]
                if entry[0] >= start and self._runs(entry):
                    found.add(entry)
        return [entry[1:] for entry in sorted(found)]

    def _runs(self, entry: tuple[int, str, int]) -> bool:
        return self._running(entry[1:]) == entry[0]
