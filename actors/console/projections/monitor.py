"""Keeps the console's copy of the service's state up to date, for as long as it has viewers.

The parts of that copy are called *projections*: each shard's state from its journal, the queues'
lengths, and the archive's statistics. Requests for live data call `Monitor.keep_alive`. The monitor
connects to the broker at the first such request, and disconnects when there has been none for
`KEEP_ALIVE_SECONDS`.
"""

import asyncio
import gc
import math
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from structlog.typing import FilteringBoundLogger

from actors.audit.database import Archive
from actors.broker.clock import Clock
from actors.broker.topology import DEAD_LETTERS, WORKERS
from actors.broker.transport import (
    Connection,
    ConnectionLostError,
    Transport,
    TransportError,
    is_access_refused,
)
from actors.console.archive import Statistics, query, read_statistics
from actors.console.errors import CHECK_ACCESS, ApiError
from actors.console.projections.journal import JournalFollower, ShardState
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
        delay = MIN_RETRY_SECONDS
        while self.transport:
            if self._seconds_until_idle() <= 0:
                self._reset()
                await self._requested.wait()
            try:
                await propagate_cancellation(self._follow(self.transport))
            except (TransportError, LayoutError) as error:
                delay = min(2 * delay, MAX_RETRY_SECONDS) if self._error else MIN_RETRY_SECONDS
                self._record_error(error)
                await asyncio.sleep(delay)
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

    def _reset(self) -> None:
        self.journals = []
        self.statistics = Statistics()
        self.workers = None
        self.dead_letters = None
        self._error = None
        self._disconnected_at = None
        self._requested.clear()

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
                    group.create_task(self._poll_archive()),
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
        def report_stall() -> None:
            problem = f"The archive has not responded in {STALL_SECONDS:g} s."
            self.statistics = Statistics(f"{problem} Check the database.")

        while True:
            # Report a slow query, because a frozen database never replies, and no connection
            # timeout detects that. Keep waiting for the query, though. Abandoning and repeating it
            # would pile up more queries on a database that is merely slow.
            stall = asyncio.get_running_loop().call_later(STALL_SECONDS, report_stall)
            try:
                now = self.clock.now()
                self.statistics = await query(self.archive, partial(read_statistics, now=now))
            except ApiError as error:
                self.statistics = Statistics(str(error))
            finally:
                stall.cancel()
            await asyncio.sleep(POLL_SECONDS)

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
