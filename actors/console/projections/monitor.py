"""Keeps the console's copy of the service's state up to date, for as long as it has viewers.

The parts of that copy are called *projections*: each shard's state from its journal, the queues'
lengths, and the archive's progress and statistics. Requests for live data call
`Monitor.keep_alive`. The monitor connects to the broker at the first such request, and disconnects
when there has been none for `KEEP_ALIVE_SECONDS`.
"""

import asyncio
import gc
import math
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from structlog.typing import FilteringBoundLogger

from actors.archive.database import Archive
from actors.archive.queries import MAX_ARCHIVE_LAG, read_covered_until
from actors.broker.clock import Clock
from actors.broker.topology import DEAD_LETTERS, WORKERS
from actors.broker.transport import (
    Connection,
    ConnectionLostError,
    Transport,
    TransportError,
    is_access_refused,
)
from actors.console.archive import (
    Losses,
    Progress,
    Statistics,
    count_losses,
    query,
    read_statistics,
)
from actors.console.errors import CHECK_ACCESS, ApiError
from actors.console.projections.journal import JournalFollower, ShardState
from actors.worker.backoff import backoff_seconds
from actors.worker.layout import LayoutError, require
from actors.worker.tasks import propagate_cancellation, unwrap_group
from statecharts.base.states import State
from statecharts.base.time import to_rfc3339
from statecharts.model.seat import Seat
from statecharts.policies.policy import Policies

KEEP_ALIVE_SECONDS = 60.0
"""How long after the last request the monitor disconnects and drops its data."""
WAIT_SECONDS = 5.0
"""The longest that a request waits for the projections."""
POLL_SECONDS = 3.0
REST_FACTOR = 10
"""After counting the losses, the monitor rests this many times as long as that took."""
MAX_REST_SECONDS = 30.0
STALL_SECONDS = 15.0
"""If the archive's query takes longer than this, an error replaces the statistics until it ends."""
MIN_RETRY_SECONDS = 0.5
MAX_RETRY_SECONDS = 2.0


@dataclass
class Monitor:
    """The console's view of the service.

    `run` must be running, but it connects to the broker only after a call to `keep_alive`.
    """

    transport: Transport | None
    archive: Archive | None
    """The archive, if one is configured. Its database need not be reachable yet."""
    policies: Policies
    clock: Clock
    log: FilteringBoundLogger
    journals: list[JournalFollower] = field(default_factory=list)
    """One follower for each shard of the active layout."""
    statistics: Statistics = field(default_factory=Statistics)
    losses: Losses | None = None
    """The last hour's losses, if the archive has counted them."""
    archive_progress: Progress | None = None
    """None until the archive has been polled."""
    workers: int | None = None
    """The number of connected workers, if known."""
    dead_letters: int | None = None
    """The length of the dead-letter queue, if known."""
    _error: str | None = None
    _disconnected_at: int | None = None
    _requested: asyncio.Event = field(default_factory=asyncio.Event)
    _active_until: float = -math.inf

    def __post_init__(self) -> None:
        if self.transport is None:
            self._error = "no broker is configured"

    @property
    def shard_states(self) -> list[ShardState]:
        """The states of the shards that have been loaded."""
        return [journal.state for journal in self.journals if journal.state is not None]

    @property
    def is_disconnected(self) -> bool:
        """Whether the broker is unreachable, in which case the data is stale."""
        return self._disconnected_at is not None

    @property
    def errors(self) -> list[str]:
        """A sentence for each source that the console cannot read."""
        errors = []
        if self._disconnected_at is not None:
            since = to_rfc3339(self._disconnected_at)
            errors.append(f"The broker has been unreachable since {since}: {self._error}.")
        elif self._error:
            errors.append(f"No seats can be shown: {self._error}.")
        errors += [
            f"Shard {journal.shard} cannot be shown: {journal.error}."
            for journal in self.journals
            if journal.error
        ]
        return errors

    @property
    def loading(self) -> list[str]:
        """A sentence for each source that is still being loaded."""
        shards = [str(journal.shard) for journal in self.journals if not journal.is_loaded]
        if not shards:
            return []
        return [f"Loading shard journals: {', '.join(shards)}."]

    @property
    def read_lag(self) -> float | None:
        """The seconds by which the slowest follower is behind, or None if any lag is unknown."""
        now = self.clock.now()
        lags = [journal.read_lag(now) for journal in self.journals if journal.error is None]
        if not lags or None in lags:
            return None
        return round(max(lag or 0.0 for lag in lags), 1)

    @property
    def archive_due(self) -> int:
        """The time up to which a working archiver has stored every record by now."""
        due = self.clock.now() - MAX_ARCHIVE_LAG
        return max(due, self.archive_progress.due) if self.archive_progress else due

    def seats(self, *states: State) -> Iterator[tuple[ShardState, Seat]]:
        """Yield the seats in any of the states. Do not await while iterating."""
        for shard in self.shard_states:
            for state in states:
                for seat in shard.by_state[state].values():
                    yield shard, seat

    def keep_alive(self) -> None:
        """Start following the service, or continue to, for KEEP_ALIVE_SECONDS."""
        self._active_until = asyncio.get_running_loop().time() + KEEP_ALIVE_SECONDS
        self._requested.set()

    async def catch_up(self) -> None:
        """Wait up to WAIT_SECONDS for every projection to load or fail."""
        self.keep_alive()
        with suppress(TimeoutError):  # Responses state what is still loading.
            async with asyncio.timeout(WAIT_SECONDS):
                while not (self._error or self._is_loaded()):  # noqa: ASYNC110 - many sources
                    await asyncio.sleep(0.02)

    async def run(self) -> None:
        """Follow the service whenever there are viewers, reconnecting until cancelled."""
        # Poll the archive separately, because its progress matters most while the broker is down.
        async with asyncio.TaskGroup() as group:
            group.create_task(self._poll_archive())
            if self.transport:
                group.create_task(self._follow_broker(self.transport))
                group.create_task(self._poll_losses())

    async def _follow_broker(self, transport: Transport) -> None:
        failures = 1
        while True:
            if self._seconds_until_idle() <= 0:
                self._reset()
                await self._wait_for_viewer()
            try:
                await propagate_cancellation(self._follow(transport))
            except (TransportError, LayoutError) as error:
                failures = failures + 1 if self._error else 1
                self._record_error(error)
                await asyncio.sleep(backoff_seconds(failures, MIN_RETRY_SECONDS, MAX_RETRY_SECONDS))
            # Free the previous connection's shard states. The tracebacks of the followers'
            # exceptions refer to them from a reference cycle, which only a full collection frees.
            # The collector does not track seats (`gc=False`), so creating them triggers no such
            # collection. Each reconnect would otherwise leave another copy of every shard's state
            # in memory for hours.
            gc.collect()

    def _is_loaded(self) -> bool:
        return (
            bool(self.journals)
            and all(journal.is_loaded for journal in self.journals)
            and self.workers is not None
        )

    def _seconds_until_idle(self) -> float:
        return self._active_until - asyncio.get_running_loop().time()

    async def _wait_for_viewer(self) -> None:
        self._requested.clear()
        await self._requested.wait()

    def _reset(self) -> None:
        self.journals = []
        self.workers = None
        self.dead_letters = None
        self._error = None
        self._disconnected_at = None

    def _record_error(self, error: TransportError | LayoutError) -> None:
        reason = str(error).removesuffix(".")
        if is_access_refused(error):
            reason += f". {CHECK_ACCESS}"
        if reason != self._error:
            self.log.info("console_read_failed", reason=reason)

        if is_access_refused(error):
            # Drop the data. The pages mark it as stale only while the broker is unreachable, so
            # after a refusal of access the old seats would look current.
            self._reset()
        elif isinstance(error, LayoutError):
            self._disconnected_at = None
        elif self._disconnected_at is None:
            self._disconnected_at = self.clock.now()
        self._error = reason

    async def _follow(self, transport: Transport) -> None:
        """Run the followers on one connection until there are no viewers."""
        connection = await transport.connect()
        self.log.info("console_readers_started")
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [
                    group.create_task(self._follow_journals(connection)),
                    group.create_task(self._poll_queues(connection)),
                ]
                await self._wait_until_idle(connection)
                for task in tasks:
                    task.cancel()
            self.log.info("console_readers_stopped")
        except BaseExceptionGroup as errors:
            raise unwrap_group(errors, (TransportError, LayoutError)) from None
        finally:
            await connection.close()

    async def _wait_until_idle(self, connection: Connection) -> None:
        while (remaining := self._seconds_until_idle()) > 0:
            await asyncio.wait([connection.lost], timeout=remaining)
            if connection.lost.done():
                raise ConnectionLostError(connection.lost.result())

    async def _follow_journals(self, connection: Connection) -> None:
        """Follow every shard's journal.

        The layout is read only once. It cannot change during a connection, because recreating the
        journals closes the connection.
        """
        layout = await require(connection)
        self._error = None
        self._disconnected_at = None
        # After a reconnect the old followers keep their state until they have reloaded.
        if not self.journals or self.journals[0].layout != layout:
            self.journals = [
                JournalFollower(layout, shard, self.policies, self.clock)
                for shard in range(layout.shards)
            ]
        async with asyncio.TaskGroup() as group:
            for journal in self.journals:
                group.create_task(journal.run(connection))

    async def _poll_archive(self) -> None:
        stall_error = f"The archive has not responded in {STALL_SECONDS:g} s. Check the database."
        last_decision = 0
        while True:
            if self._seconds_until_idle() <= 0:
                self.statistics = Statistics()
                self.archive_progress = None
                await self._wait_for_viewer()
            # Report a slow query, because a frozen database never replies, and no connection
            # timeout detects that. Keep waiting for the query, though. Abandoning and repeating it
            # would pile up more queries on a database that is merely slow.
            loop = asyncio.get_running_loop()
            stall = loop.call_later(STALL_SECONDS, self._record_archive_error, stall_error)
            try:
                await self._read_archive(last_decision)
            except ApiError as error:
                self._record_archive_error(str(error))
            finally:
                stall.cancel()
            # A decision that the journals show now must be in the archive by the next poll. That
            # reveals a stopped archiver much sooner than `MAX_ARCHIVE_LAG` does.
            last_decision = max((shard.last_decision for shard in self.shard_states), default=0)
            await asyncio.sleep(POLL_SECONDS)

    async def _read_archive(self, last_decision: int) -> None:
        now = self.clock.now()
        covered_until = await query(self.archive, read_covered_until)
        self.archive_progress = Progress(covered_until, max(last_decision, now - MAX_ARCHIVE_LAG))
        if self.transport:  # Only the live pages show statistics.
            self.statistics = await query(self.archive, partial(read_statistics, now=now))

    def _record_archive_error(self, error: str) -> None:
        self.statistics = Statistics(error)
        self.archive_progress = Progress(None, 0, error)

    async def _poll_losses(self) -> None:
        """Count the losses separately from the statistics.

        After a large incident, counting can take many seconds. In `_poll_archive`, that would delay
        the other figures, and make a working archive look unavailable.
        """
        loop = asyncio.get_running_loop()
        while True:
            if self._seconds_until_idle() <= 0:
                self.losses = None
                await self._wait_for_viewer()
            started = loop.time()
            try:
                self.losses = await query(self.archive, partial(count_losses, now=self.clock.now()))
            except ApiError:
                # The overview then has no count, and the list to which it links shows the error.
                self.losses = None
                await asyncio.sleep(POLL_SECONDS)
            else:
                rest = REST_FACTOR * (loop.time() - started)
                await asyncio.sleep(max(POLL_SECONDS, min(rest, MAX_REST_SECONDS)))

    async def _poll_queues(self, connection: Connection) -> None:
        while True:
            try:
                stats = await connection.queue_stats(WORKERS)
                self.workers = stats.consumers if stats else 0
                stats = await connection.queue_stats(DEAD_LETTERS)
                self.dead_letters = stats.messages if stats else None
                for journal in self.journals:
                    stats = await connection.queue_stats(journal.layout.queue(journal.shard))
                    journal.backlog = stats.messages if stats else None
            except ConnectionLostError:
                raise
            except TransportError as error:  # For example, a cluster node is down.
                self.log.info("console_queue_unavailable", reason=str(error))
            await asyncio.sleep(POLL_SECONDS if self.journals else 0.1)
