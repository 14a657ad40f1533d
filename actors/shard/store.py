"""A shard's in-memory state: its tables and seat actors, and the deadline queue.

The shard calls `SeatStore.find_idle` and `SeatStore.evict` about once per `SWEEP_INTERVAL`, to
remove the seats and tables that have had no events for a while. How long a seat is kept depends on
what it still holds:

- A *finished* seat is at a closed table. It has no turn, no open session, and no session that began
  after the table closed (`SeatActor.is_finished`). It is evicted once its table has been idle for
  `EVICT_CLOSED_AFTER`.
- A *vacant* seat has no turn, and sessions only of players who have left. It is evicted once the
  seat itself has been idle for `EVICT_EMPTY_AFTER`.
- Any other seat is evicted once its table has been idle for `EVICT_AFTER`, unless the seat's timer
  is running.

A table is evicted only after all its seats, and after one of the same three periods
(`StoredTable.has_expired`).
"""

import heapq
import math
from collections import defaultdict
from collections.abc import Container, Iterable, Iterator

from msgspec import Struct

from actors.shard.seat_actor import SeatActor
from actors.shard.snapshots import Key, SeatKey, ShardSnapshot, SnapshotEntry
from statecharts.base.states import State
from statecharts.base.time import SECOND
from statecharts.messages.events import Event
from statecharts.model.presence import Session, Sessions
from statecharts.model.seat import Seat
from statecharts.model.table import Table

SWEEP_INTERVAL = 60 * SECOND
EVICT_AFTER = 25 * 3600 * SECOND
"""The longest idle time, for seats and tables whose state could still affect a decision.

It counts from the last event of the whole table, even for a seat.
"""
EVICT_EMPTY_AFTER = 3600 * SECOND
"""The idle time for seats and tables that are kept only to detect duplicates.

It must be at least `errors.STALE_AFTER`, the age at which a repeated `turn.started` is refused
anyway.
"""
EVICT_CLOSED_AFTER = 900 * SECOND
"""The idle time for a closed table and its seats. Fast-fold games close a table after every hand.

It must be at least `STALE_AFTER`, or a repeated `turn.started` would be decided again. It must also
be at least `late_reports.RETENTION`, the time for which a turn's timeout is remembered. Otherwise a
disconnect that is reported within that time might find its seat evicted, and get no audit record.
"""
SETTLED_AFTER = 60 * SECOND
"""The idle time after which a closed table's finished seats no longer receive the events of a whole
gateway, such as a reset. `SeatStore._actors_of_gateway` gives the reason."""


_SLACK = 64
"""How many extra superseded entries `DeadlineQueue` allows, so that it rarely rebuilds a small
heap."""
_NEW_TABLE = Table()

Seats = dict[SeatKey, SnapshotEntry[Seat] | None]
Tables = dict[str, SnapshotEntry[Table] | None]


class StoredTable(Struct, gc=False):
    """A table's state, its seats and the arrival time of its last event."""

    state: Table
    seats: dict[int, SeatActor]
    last_arrival: int

    def has_expired(self, now: int) -> bool:
        """Return whether the table's own state is no longer needed."""
        if self.state.paused_at is not None or self.state.accounts:
            limit = EVICT_AFTER
        elif self.state.closed_at is None:
            limit = EVICT_EMPTY_AFTER
        else:
            limit = EVICT_CLOSED_AFTER
        return self.last_arrival < now - limit

    def has_finished(self, actor: SeatActor, before: int) -> bool:
        """Return whether a seat at a closed table is finished, with no event since `before`."""
        closed_at = self.state.closed_at
        # Test the table's last event too. A seat must be kept for `late_reports.RETENTION` after a
        # turn times out, or a late report of a disconnect in that turn would get no audit record.
        # The seat's own last event may be that turn's start, minutes before the timeout, whereas
        # `table.closed` came after the timeout.
        if closed_at is None or max(self.last_arrival, actor.last_arrival) >= before:
            return False
        return actor.is_finished(closed_at)

    def is_idle(self, actor: SeatActor, now: int) -> bool:
        """Return whether to evict a seat, by the rules in the module's docstring."""
        if self.has_finished(actor, before=now - EVICT_CLOSED_AFTER):
            return True
        if actor.last_arrival >= now - EVICT_EMPTY_AFTER or actor.seat.deadline is not None:
            return False
        is_abandoned = self.last_arrival < now - EVICT_AFTER
        return is_abandoned or actor.is_vacant


class SeatStore:
    """Holds seat actors by table, and evicts the idle ones."""

    def __init__(self) -> None:
        self.tables: dict[str, StoredTable] = {}
        self.state_counts = dict.fromkeys(State, 0)
        """The number of seats in each state."""
        self.seq_floor = 0
        """The number from which a new seat counts its messages (`Seat.seq`). It is the highest
        `seq` of any evicted seat, so the numbers keep increasing if that seat is used again."""
        self.last_sweep = 0
        self._by_gateway = defaultdict[str, set[SeatKey]](set)
        """The seats that have a session of each gateway."""

    def __len__(self) -> int:
        return sum(len(entry.seats) for entry in self.tables.values())

    def actor(self, key: SeatKey) -> SeatActor | None:
        """Return the actor of a seat, if there is one."""
        table_id, number = key
        table = self.tables.get(table_id)
        if table is None:
            return None
        return table.seats.get(number)

    def actors(self) -> Iterator[SeatActor]:
        """Yield all actors."""
        for table in self.tables.values():
            yield from table.seats.values()

    def table_state(self, table_id: str) -> Table:
        """Return a table's state, which is that of a new table if it is unknown."""
        entry = self.tables.get(table_id)
        return entry.state if entry else _NEW_TABLE

    def affected_actors(self, event: Event) -> list[SeatActor]:
        """Return the existing actors that an event affects, ordered by table and seat."""
        if not event.table_id:
            return self._actors_of_gateway(event)
        entry = self.tables.get(event.table_id)
        if entry is None:
            return []
        if event.seat is None:
            return [actor for _, actor in sorted(entry.seats.items())]
        actor = entry.seats.get(event.seat)
        return [actor] if actor else []

    def _actors_of_gateway(self, event: Event) -> list[SeatActor]:
        # Skip the finished seats of tables that closed a while ago. In fast-fold, every hand has a
        # new table, so 1,000 players leave about 60,000 such seats in memory. Stepping them all
        # would hold up the worker for seconds, just when the gateway's players have been cut off.
        date = min(event.timestamp, self.last_sweep)  # The timestamp may be in the future.
        actors = []
        for table_id, number in self._by_gateway.get(event.gateway, ()):
            table = self.tables[table_id]
            actor = table.seats[number]
            if not table.has_finished(actor, before=date - SETTLED_AFTER):
                actors.append(actor)
        return sorted(actors, key=lambda actor: actor.key)

    def sessions(self, except_gateways: Container[str]) -> Iterator[Session]:
        """Yield the sessions of every gateway that is not in `except_gateways`."""
        for source, keys in self._by_gateway.items():
            if source in except_gateways:
                continue
            for table_id, number in keys:
                seat = self.tables[table_id].seats[number].seat
                yield from (session for session in seat.sessions if session.source == source)

    def register_table(self, table_id: str, arrival: int) -> StoredTable:
        """Record the arrival of a table's event, and return the table, which may be new."""
        table = self.tables.get(table_id)
        if table is None:
            table = StoredTable(_NEW_TABLE, {}, arrival)
            self.tables[table_id] = table
        table.last_arrival = arrival
        return table

    def register_arrival(self, event: Event, arrival: int) -> list[SeatActor]:
        """Record an event's arrival, and return the actors that it affects, which may be new.

        An event about a whole gateway does not count as an arrival at any table. Such events
        continue after a table has been abandoned, and would keep the table in memory.
        """
        if not event.table_id:
            return self.affected_actors(event)

        table = self.register_table(event.table_id, arrival)
        if event.seat is None:
            return self.affected_actors(event)

        actor = table.seats.get(event.seat)
        if actor is None:
            seat = Seat(event.table_id, event.seat, seq=self.seq_floor)
            actor = SeatActor(seat, arrival)
            table.seats[event.seat] = actor
            self.state_counts[seat.state] += 1
        # Count the seat's idle time from the event's timestamp, if that is in the future. A
        # duplicate `turn.started` is refused as stale only once its timestamp is `STALE_AFTER` in
        # the past. If the seat were evicted earlier, the duplicate would open the turn again.
        dated = min(event.timestamp, arrival + EVICT_AFTER)
        actor.last_arrival = max(actor.last_arrival, arrival, dated)
        return [actor]

    def index(self, key: SeatKey, before: Seat, after: Seat) -> None:
        """Update the state counts and the index of sessions after a seat has changed."""
        if before.state is not after.state:
            self.state_counts[before.state] -= 1
            self.state_counts[after.state] += 1
        if before.sessions is not after.sessions:
            self._index_sessions(key, before.sessions, after.sessions)

    def _index_sessions(self, key: SeatKey, before: Sessions, after: Sessions) -> None:
        for source in {session.source for session in before}:
            self._by_gateway[source].remove(key)
            if not self._by_gateway[source]:
                del self._by_gateway[source]
        for session in after:
            self._by_gateway[session.source].add(key)

    def find_idle(self, now: int) -> list[SeatActor]:
        """Return the seats to evict."""
        idle: list[SeatActor] = []
        for entry in self.tables.values():
            idle += (actor for actor in entry.seats.values() if entry.is_idle(actor, now))
        return idle

    def evict(self, actors: Iterable[SeatActor], now: int) -> list[Key]:
        """Remove these seats and the idle tables that have none left, and return their keys."""
        self.last_sweep = now
        evicted: list[Key] = []
        for actor in actors:
            seat = actor.seat
            self.seq_floor = max(self.seq_floor, seat.seq)
            del self.tables[seat.table_id].seats[seat.number]
            self.state_counts[seat.state] -= 1
            self._index_sessions(actor.key, seat.sessions, ())
            evicted.append(actor.key)

        for table_id, entry in list(self.tables.items()):
            if not entry.seats and entry.has_expired(now):
                del self.tables[table_id]
                evicted.append(table_id)
        return evicted

    def select(self, keys: Iterable[Key]) -> tuple[Seats, Tables]:
        """Return the given seats and tables, with None for those that do not exist."""
        seats: Seats = {}
        tables: Tables = {}
        for key in keys:
            if isinstance(key, str):
                table = self.tables.get(key)
                tables[key] = SnapshotEntry(table.state, table.last_arrival) if table else None
            else:
                actor = self.actor(key)
                seats[key] = SnapshotEntry(actor.seat, actor.last_arrival) if actor else None
        return seats, tables

    def restore(self, snapshot: ShardSnapshot) -> None:
        """Load a full snapshot."""
        self.tables = {
            table_id: StoredTable(entry.value, {}, entry.last_arrival)
            for table_id, entry in snapshot.tables.items()
            if entry is not None
        }
        self.state_counts = dict.fromkeys(State, 0)
        self._by_gateway.clear()
        self.seq_floor = snapshot.seq_floor
        self.last_sweep = snapshot.last_sweep
        for (table_id, number), seat in snapshot.seats.items():
            if seat is not None:
                self.state_counts[seat.value.state] += 1
                self._index_sessions((table_id, number), (), seat.value.sessions)
                self.tables[table_id].seats[number] = SeatActor(seat.value, seat.last_arrival)


class DeadlineQueue:
    """A priority queue with one deadline per seat, ordered by time, table id and seat.

    Superseded entries are deleted lazily. The heap is rebuilt once they outnumber the live ones.
    """

    def __init__(self) -> None:
        self._live: dict[SeatKey, tuple[int, SeatKey]] = {}
        self._heap: list[tuple[int, SeatKey]] = []

    def __len__(self) -> int:
        return len(self._live)

    def move(self, seat: SeatKey, deadline: int | None) -> None:
        """Set a seat's deadline. None means no deadline."""
        if deadline is None:
            self._live.pop(seat, None)
            return
        entry = (deadline, seat)
        if self._live.get(seat) == entry:
            return

        self._live[seat] = entry
        heapq.heappush(self._heap, entry)
        if len(self._heap) > 2 * len(self._live) + _SLACK:
            self._heap = sorted(self._live.values())

    def next(self, before: float = math.inf) -> tuple[int, SeatKey] | None:
        """Return the earliest deadline strictly before a time, with its seat, or None."""
        while self._heap:
            entry = self._heap[0]
            deadline, seat = entry
            if deadline >= before:
                break
            if self._live.get(seat) is entry:
                return entry
            heapq.heappop(self._heap)  # It has been superseded.
        return None
