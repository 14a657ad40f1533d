"""A shard's current state, rebuilt from its journal and kept up to date.

A `JournalFollower` restores the state as of a recent record, as a new owner would, and then applies
each later record. The console shows that state only once it has caught up with the journal, or has
taken too long to do so.

Records are fenced by the same rule as in a worker (`FencingFilter`): whatever a former owner writes
after its successor's epoch marker is ignored.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from actors.broker.clock import Clock
from actors.broker.streams import StreamMissingError
from actors.broker.topology import Layout
from actors.broker.transport import (
    Connection,
    ConnectionLostError,
    Delivery,
    StreamPosition,
    TransportError,
)
from actors.console.projections.reader import StreamReader, read_stream
from actors.shard import snapshots
from actors.shard.holds import HoldState
from actors.shard.snapshots import SeatKey, ShardSnapshot
from actors.worker.journal import records
from actors.worker.journal.reader import (
    CommittedRecord,
    FencingFilter,
    JournalError,
    RestoredState,
    find_last_record,
    restore,
)
from actors.worker.journal.records import Owner
from statecharts.base.states import State
from statecharts.base.time import SECOND
from statecharts.model.clock import Interval
from statecharts.model.context import ShardContext
from statecharts.model.seat import Seat, SnapshotError
from statecharts.model.table import Table
from statecharts.policies.policy import Policies

IDLE_SECONDS = 1.0
"""A state that is still loading is shown if its journal has had no new message for this long."""
EMPTY_SECONDS = 4.0
"""A journal is reported as empty after waiting this long for a first record."""
RESUBSCRIBE_SECONDS = 5.0
"""The follower subscribes again if the journal has had no new message for this long.

If the stream's replica on the console's node has stopped, a reader gets no error. It just receives
nothing more, until it subscribes again.
"""
CURRENT_SECONDS = 2
"""A state that is still loading is shown as soon as its last tick is this recent."""
MAX_LOAD_SECONDS = 3.0
"""After loading for this long, a state is shown even if its last tick is older.

Otherwise a lagging shard, whose last tick is never recent, would never be shown.
"""
RETRY_SECONDS = 5.0


class ShardState:
    """The seats, tables and owner of one shard, as of the last record applied."""

    def __init__(self, number: int, policies: Policies) -> None:
        """Create an empty state. Records may add further policies."""
        self.number = number
        self.by_state: dict[State, dict[SeatKey, Seat]] = {state: {} for state in State}
        self.tables: dict[str, Table] = {}
        self.owner: Owner | None = None
        self.last_tick: int | None = None
        self.last_decision = 0
        """The time of the latest decision in the records applied, or 0."""
        self._metadata = ShardSnapshot({}, {})
        self._local_policies = policies
        self.policies = dict(policies.by_digest)

    @property
    def outages(self) -> tuple[Interval, ...]:
        """The shard's latest outages, oldest first."""
        return self._metadata.outages

    @property
    def holds(self) -> HoldState:
        """The shard's holds."""
        return self._metadata.holds

    def context(self, table_id: str) -> ShardContext:
        """Return the table and shard data that a statechart step at this table may read."""
        return snapshots.build_context(self._metadata, self.tables.get(table_id, Table()))

    def load(self, restored: RestoredState) -> None:
        """Fill an empty state with the result of a restore."""
        record = restored.record
        snapshot = record.changes
        for key, entry in snapshot.seats.items():
            if entry:
                self.by_state[entry.value.state][key] = entry.value
        self.tables = {key: table.value for key, table in snapshot.tables.items() if table}
        self.owner = record.owner
        self.last_tick = record.last_tick
        self.policies = restored.policies
        self._metadata = snapshot

    def apply(self, record: Mapping[str, Any]) -> None:
        """Apply the next parsed journal record.

        A malformed record raises SnapshotError, LookupError, TypeError or ValueError, and leaves
        the state unusable.
        """
        if record["policies"].keys() - self.policies.keys():
            self.policies |= records.load_policies(record["policies"], self._local_policies)

        for row in record["seats"]:
            seat = snapshots.load_seat(row, self.policies).value
            self._remove_seat(seat.table_id, seat.number)
            self.by_state[seat.state][seat.table_id, seat.number] = seat
            if seat.turn and seat.turn.decision:
                self.last_decision = max(self.last_decision, seat.turn.decision.at)
        for table_id, number in record["removed_seats"]:
            self._remove_seat(table_id, number)
        for table_id, table in dict(record["tables"]).items():
            self.tables[table_id] = snapshots.load_table(table).value
        for table_id in record["removed_tables"]:
            self.tables.pop(table_id, None)

        metadata = snapshots.dump_metadata(self._metadata, None)
        snapshots.merge_metadata(metadata, record["metadata"])
        self._metadata = snapshots.load_metadata(metadata, {}, {})
        self.owner = records.load_owner(record["owner"])
        self.last_tick = record["last_tick"]

    def _remove_seat(self, table_id: str, number: int) -> None:
        for seats in self.by_state.values():
            seats.pop((table_id, number), None)


@dataclass
class JournalFollower:
    """Follows one shard's journal, once `run` is called."""

    layout: Layout
    shard: int
    _policies: Policies
    _clock: Clock
    state: ShardState | None = None
    """None while the journal is loading or unreadable."""
    error: str | None = None
    """Why the journal cannot be read, if it cannot."""
    backlog: int | None = None
    """The number of messages in the shard's queue, if known."""
    _reader: StreamReader | None = None

    @property
    def _stream(self) -> str:
        return self.layout.journal(self.shard)

    @property
    def is_loaded(self) -> bool:
        """Whether loading has finished or failed."""
        return self.state is not None or self.error is not None

    def read_lag(self, now: int) -> float | None:
        """Return how many seconds the console is behind the journal, if known."""
        age = self._tick_age(now)
        if self._reader is None or age is None:
            return None
        return min(self._reader.backlog_seconds, age)

    def owner_lag(self, now: int) -> float | None:
        """Return the seconds since the owner's last tick, excluding the console's own lag."""
        age = self._tick_age(now)
        read_lag = self.read_lag(now)
        if age is None or read_lag is None:
            return None
        return age - read_lag

    async def run(self, connection: Connection) -> None:
        """Follow the journal until cancelled, retrying if it is unreadable.

        Raises:
            ConnectionLostError: If the connection closes.
        """
        while True:
            try:
                await self._follow(connection)
            except ConnectionLostError:
                raise
            except (JournalError, SnapshotError, StreamMissingError, TransportError) as error:
                self.error = str(error)
            except (LookupError, ValueError, TypeError) as error:
                self.error = f"malformed record in {self._stream} ({type(error).__name__}: {error})"
            finally:
                self._reader = None
            self.state = None
            await asyncio.sleep(RETRY_SECONDS)

    def _tick_age(self, now: int) -> float | None:
        if self.state is None or self.state.last_tick is None:
            return None
        return max(0.0, (now - self.state.last_tick) / SECOND)

    async def _follow(self, connection: Connection) -> None:
        """Find a recent committed record, and tail the journal from there."""
        recent = await self._find_recent_record(connection)
        since: StreamPosition = recent.first if recent else "first"
        fence = FencingFilter(known_committed=recent is not None)
        async with read_stream(connection, self._stream, since) as reader:
            while True:
                delivery = await self._read_first(reader)
                if committed := fence.feed(delivery):
                    await self._tail(connection, reader, fence, committed)

    async def _find_recent_record(self, connection: Connection) -> CommittedRecord | None:
        """Return a committed record near the end of the journal, or None if there is none.

        Starting near the end saves time, because every later record has to be decoded in full.
        """
        async with read_stream(connection, self._stream, "last") as reader:
            delivery = await self._read_first(reader)
        return await find_last_record(connection, self._stream, delivery.offset or 0)

    async def _read_first(self, reader: StreamReader) -> Delivery:
        """Return the next message, or report the journal as empty if none arrives.

        Use this only until the first committed record has been found.
        """
        delivery = await reader.next(EMPTY_SECONDS)
        if delivery is None:
            problem = f"the journal {self._stream} is empty: no worker has run this shard yet"
            raise JournalError(problem)
        return delivery

    async def _tail(
        self,
        connection: Connection,
        reader: StreamReader,
        fence: FencingFilter,
        committed: list[CommittedRecord],
    ) -> None:
        """Apply records forever, and set `self.state` once the state has caught up."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + MAX_LOAD_SECONDS
        state = ShardState(self.shard, self._policies)
        first = committed.pop(0)
        # Do not assign the result of `restore` to a variable. This function runs indefinitely, and
        # the variable would keep the first version of every seat in memory.
        state.load(await restore(connection, self._stream, first, self._policies))

        # Whether the last wait for a message timed out. That happens if the shard has no owner.
        is_idle = False
        while True:
            for record in committed:
                state.apply(records.parse(record.body))
            is_current = self._clock.now() - (state.last_tick or 0) < CURRENT_SECONDS * SECOND
            if is_current or is_idle or loop.time() > deadline:
                self.state = state
                self.error = None
                self._reader = reader

            is_shown = self.state is state
            delivery = await reader.next(RESUBSCRIBE_SECONDS if is_shown else IDLE_SECONDS)
            is_idle = delivery is None
            if is_idle and is_shown:
                await reader.subscribe()
            committed = []
            if delivery is not None:
                committed = fence.feed(delivery)
