"""Setting up the broker's topology when a worker connects, and restoring whatever is deleted."""

import asyncio
import itertools
from dataclasses import replace
from functools import lru_cache

from structlog.typing import FilteringBoundLogger

from actors.broker.slots import SLOTS
from actors.broker.topology import (
    AUDIT,
    DEAD_LETTERS,
    EVENT_EXCHANGES,
    HEARTBEATS,
    PROBE_TYPE,
    Layout,
    Retention,
    shared_topology,
)
from actors.broker.transport import (
    Binding,
    Connection,
    ConnectionLostError,
    Message,
    PublishResult,
    Topology,
    TransportError,
    UnavailableError,
)
from actors.worker.layout import declare_missing, find_or_create
from actors.worker.options import Options
from actors.worker.readiness import ReadinessMonitor

TOPOLOGY_CHECK_SECONDS = 1.0
REBIND_ROUNDS = 16
"""The number of checks over which `restore_queues` declares every shard binding again.

AMQP cannot list bindings, so the worker cannot look for the missing ones.
"""


class TopologyKeeper:
    """Keeps the broker's topology complete for one worker, across its connections."""

    def __init__(
        self, options: Options, readiness: ReadinessMonitor, log: FilteringBoundLogger
    ) -> None:
        self._options = options
        self._readiness = readiness
        self._log = log
        self._layout: Layout | None = None
        """The layout, unless the broker has been unreachable since it was read."""

    def forget_layout(self) -> None:
        """Make the next call of `resume` read the layout from the broker."""
        self._layout = None

    async def resume(self, connection: Connection) -> tuple[Layout, bool]:
        """Return the layout, and whether it still has to be checked against the broker's.

        After a reconnect, the known layout is reused if its queues exist. Reading the layout is
        slow just after a broker node has failed, which is when a worker reconnects.
        """
        if self._layout is not None:
            queues = (*shared_topology().queues, *self._layout.queues().queues)
            lookups = [connection.queue_stats(queue.name) for queue in queues]
            found = await asyncio.gather(*lookups)
            if all(found):
                return self._layout, True
        return await self._set_up(connection), False

    async def maintain(self, connection: Connection, active: Layout, is_assumed: bool) -> None:
        """Restore whatever is deleted from the broker, and fail readiness if that is impossible."""
        if is_assumed:
            await self._verify_layout(connection, active)
        for check in itertools.count():
            await asyncio.sleep(TOPOLOGY_CHECK_SECONDS)
            # An error in restoring the routing is not caught, and so ends the leases. Turns must
            # not time out while events cannot reach the shards.
            found = await restore_routing(connection, active, check)
            try:
                found += await restore_queues(connection, active, self._options.audit, check)
                self._readiness.record_topology_check(None)
            except ConnectionLostError:
                raise
            except UnavailableError as error:
                self._log.warning("topology_check_failed", reason=str(error))
            except TransportError as error:
                self._readiness.record_topology_check(error)
            if found:
                self._log.error("topology_restored", problems=found)
            self._readiness.update()

    async def _set_up(self, connection: Connection) -> Layout:
        options = self._options
        self._layout = await find_or_create(connection, options.shards, options.audit)
        return self._layout

    async def _verify_layout(self, connection: Connection, assumed: Layout) -> None:
        """Raise `ConnectionLostError`, which restarts every shard, if the layout has changed."""
        while True:
            try:
                actual = await self._set_up(connection)
                break
            except UnavailableError as error:
                self._log.warning("topology_check_failed", reason=str(error))
                await asyncio.sleep(TOPOLOGY_CHECK_SECONDS)
        if actual != assumed:
            raise ConnectionLostError("the shard layout has changed")


async def restore_routing(connection: Connection, layout: Layout, check: int) -> list[str]:
    """Restore deleted exchanges and their shard bindings, and return what was wrong.

    `check` counts the calls, and selects the slot to probe.
    """
    exchanges = Topology(shared_topology().exchanges)
    problems = await connection.differences(exchanges)
    if not problems:  # Publishing to a missing exchange would close the connection.
        for exchange in EVENT_EXCHANGES:
            probe = Message(exchange, str(check % SLOTS), b"", kind=PROBE_TYPE, expires=1)
            if await connection.publish(probe) is PublishResult.RETURNED:
                problems.append(f"bindings of '{exchange}': missing")
    if problems:
        await connection.declare(replace(exchanges, bindings=_shard_bindings(layout)))
    return problems


async def restore_queues(
    connection: Connection, layout: Layout, audit: Retention, check: int
) -> list[str]:
    """Restore deleted shared queues and streams, and return what was wrong.

    `check` counts the calls, and selects the shard bindings to declare again. Shard queues and
    journals need no check, because deleting one cancels its consumers.
    """
    shared = shared_topology(audit)
    bindings = _shard_bindings(layout)[check % REBIND_ROUNDS :: REBIND_ROUNDS]
    # These need a check. The main connection consumes the other shared queues, and so notices their
    # deletion.
    unwatched = {AUDIT, DEAD_LETTERS, HEARTBEATS}
    queues = tuple(queue for queue in shared.queues if queue.name in unwatched)
    queues += layout.claim().queues
    created = await declare_missing(connection, Topology((), queues, shared.bindings + bindings))
    return [f"queue '{name}': missing" for name in created]


@lru_cache(maxsize=1)
def _shard_bindings(layout: Layout) -> tuple[Binding, ...]:
    return layout.bindings().bindings
