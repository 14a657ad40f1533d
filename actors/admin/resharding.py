"""Change the number of shards while workers and publishers are stopped.

A temporary worker drains the old queues. The state in the old journals is then redistributed over a
new generation of journals and queues. A single message to the layout stream activates the new
generation, so the old one stays active if an earlier step fails.
"""

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, replace

from structlog.typing import FilteringBoundLogger

from actors.admin.owners import count_workers
from actors.broker.clock import Clock
from actors.broker.slots import GROUPS
from actors.broker.streams import PREFETCH, StreamTimeoutError, subscribe
from actors.broker.topology import EVENTS, Layout, is_probe
from actors.broker.transport import (
    Connection,
    ConnectionLostError,
    Message,
    PublishResult,
    Transport,
)
from actors.shard.gateways import merge_gateways
from actors.shard.snapshots import ShardSnapshot
from actors.worker import layout
from actors.worker.journal import Journal, Record, initialize_journal
from actors.worker.layout import ACTIVE, PREPARED, declare_missing
from actors.worker.messages import select_owned
from actors.worker.options import Options
from actors.worker.processor import dedup_key
from actors.worker.ticks import is_tick
from actors.worker.worker import Worker
from statecharts.base.formatting import pluralize
from statecharts.model.clock import union
from statecharts.policies.policy import Policies

WATCH_SECONDS = 3.0
"""How long to watch the queues for new messages before starting."""
POLL_SECONDS = 1.0
EMPTY_POLLS = 3
"""The queues count as drained after this many consecutive empty polls."""
QUIET_SECONDS = 0.5
"""An old queue counts as empty after this long without a delivery."""
DELETE_ATTEMPTS = 20
DELETE_RETRY_SECONDS = 0.1


class ReshardError(Exception):
    """Resharding cannot proceed. The old layout is still active."""


@dataclass
class Resharder:
    """Moves the state of all tables to new shards. The fields configure the temporary worker."""

    transport: Transport
    policies: Policies
    clock: Clock
    options: Options
    log: FilteringBoundLogger

    async def run(self, shards: int) -> Layout:
        """Create and activate a layout with `shards` shards, and return it.

        Raises:
            ReshardError: If a worker or publisher is running, or outputs are unconfirmed.
            JournalError: If a journal cannot be read or written.
            LayoutError: If there is no active layout or the new one cannot be stored.
            TransportError: If the connection fails.
        """
        connection = await self.transport.connect()
        try:
            old = await layout.require(connection)
            await self._require_idle(connection, old)
            await self._drain(connection, old)
            return await self._migrate(connection, old, shards)
        finally:
            await connection.close()

    async def _require_idle(self, connection: Connection, old: Layout) -> None:
        if workers := await count_workers(connection):
            raise ReshardError(
                f"cannot reshard with {pluralize(workers, 'worker')} running; stop all workers"
            )
        before = await self._count_backlog(connection, old)
        await asyncio.sleep(WATCH_SECONDS)
        after = await self._count_backlog(connection, old)
        if after > before:
            raise ReshardError(
                f"cannot reshard while events are arriving ({after - before} in"
                f" {WATCH_SECONDS:g} s); stop all engines and gateways first"
            )

    async def _count_backlog(self, connection: Connection, old: Layout) -> int:
        queues = [await connection.queue_stats(old.queue(shard)) for shard in range(old.shards)]
        return sum(stats.messages for stats in queues if stats)

    async def _drain(self, connection: Connection, old: Layout) -> None:
        """Run a temporary worker until the old queues are empty."""
        stop = asyncio.Event()
        worker = Worker(
            self.transport, self.policies, self.clock, self.options, self.log, "reshard"
        )
        task = asyncio.ensure_future(worker.run(stop))
        try:
            empty_polls = 0
            while empty_polls < EMPTY_POLLS:
                await asyncio.sleep(POLL_SECONDS)
                if task.done():
                    task.result()
                if await count_workers(connection) > 1:
                    raise ReshardError("a worker started during resharding; stop it and try again")
                owns_all = worker.owns(old.shards)
                is_empty = owns_all and not await self._count_backlog(connection, old)
                empty_polls = empty_polls + 1 if is_empty else 0
        finally:
            stop.set()
            await task

    async def _migrate(self, connection: Connection, old: Layout, shards: int) -> Layout:
        history = await layout.read_history(connection)
        generation = max(previous.generation for previous, _ in history) + 1
        new = Layout(generation, shards)
        await layout.publish(connection, new, PREPARED)
        journals = [
            Journal(connection, old.journal(shard), f"reshard-{generation}-{shard}")
            for shard in range(old.shards)
        ]
        try:
            restored = [await journal.open(self.policies) for journal in journals]
            unconfirmed = sum(len(record.outbox) for record in restored)
            if unconfirmed:
                raise ReshardError(
                    f"cannot reshard with {pluralize(unconfirmed, 'outgoing message')} unconfirmed;"
                    " run a worker until the outboxes are empty, then try again"
                )
            await declare_missing(connection, new.journals())
            for shard, record in enumerate(repartition(restored, new)):
                await initialize_journal(connection, new.journal(shard), record)
            await declare_missing(connection, new.queues())
            await connection.unbind(reversed(old.bindings().bindings))
            await connection.declare(new.bindings())
            await layout.publish(connection, new, ACTIVE)
        finally:
            for journal in journals:
                await journal.close()
        for shard, record in enumerate(restored):
            await self._forward_remaining(connection, old, shard, set(record.dedup_keys))
            if not await _delete_when_unused(connection, old.queue(shard)):
                self.log.error(
                    "old_queue_not_deleted",
                    queue=old.queue(shard),
                    hint="it has a consumer or messages, which no worker will process;"
                    " inspect it, then run `rabbitmqctl delete_queue`",
                )
        return new

    async def _forward_remaining(
        self, connection: Connection, old: Layout, shard: int, dedup_keys: set[str]
    ) -> None:
        """Republish events that reached an old queue after it was drained."""
        queue = old.queue(shard)
        async with subscribe(connection, queue, PREFETCH) as subscription:
            while True:
                try:
                    delivery = await subscription.next(QUIET_SECONDS)
                except StreamTimeoutError:
                    return
                key = dedup_key(delivery)
                owned = select_owned(delivery, old.slots(shard))
                if owned and not (is_tick(delivery) or is_probe(delivery) or key in dedup_keys):
                    routing_key = delivery.routing_key
                    if routing_key.partition(".")[0] in GROUPS:
                        # Another old shard may have passed on the original's deduplication key.
                        routing_key = f"{routing_key[:60]}.moved"
                    moved = Message(
                        EVENTS,
                        routing_key,
                        owned.body,
                        kind=delivery.kind,
                        reply_to=delivery.reply_to,
                        correlation_id=delivery.correlation_id,
                    )
                    if await connection.publish(moved) is not PublishResult.CONFIRMED:
                        raise ConnectionLostError(
                            f"the new layout is active, but the events left in {queue} could not be"
                            " moved to it; run `seatwarden topology check`"
                        )
                await subscription.consumer.acknowledge(delivery.tag, multiple=True)


async def _delete_when_unused(connection: Connection, queue: str) -> bool:
    """Try to delete a queue. RabbitMQ still counts a consumer briefly after its channel closes."""
    for _ in range(DELETE_ATTEMPTS):
        if await connection.delete(queue):
            return True
        await asyncio.sleep(DELETE_RETRY_SECONDS)
    return False


def repartition(restored: Iterable[Record], new: Layout) -> list[Record]:
    """Return the first journal record of each new shard, given the state of the old shards.

    Seats and tables go to the shard that now owns the table. Shard-wide state (gateways, resets,
    outages, deduplication keys and watermarks) is merged and copied to every shard. Copying an
    outage to an unaffected shard is safe, because it can only move deadlines later.
    """
    old = list(restored)
    snapshots = [record.changes for record in old]
    shared = Record(
        ShardSnapshot(
            {},
            {},
            tuple(dict.fromkeys(reset for snapshot in snapshots for reset in snapshot.resets)),
            union(outage for snapshot in snapshots for outage in snapshot.outages),
            max(snapshot.seq_floor for snapshot in snapshots),
            min(snapshot.last_sweep for snapshot in snapshots),
            max(snapshot.watermark for snapshot in snapshots),
            gateways=merge_gateways(item for snapshot in snapshots for item in snapshot.gateways),
            last_tick=min(snapshot.last_tick for snapshot in snapshots),
            latest_date=max(snapshot.latest_date for snapshot in snapshots),
        ),
        dedup_keys=tuple(dict.fromkeys(key for record in old for key in record.dedup_keys)),
        dedup_window=sum(record.dedup_window for record in old),
        last_tick=min(record.last_tick or 0 for record in old),
        attempts={key: count for record in old for key, count in record.attempts.items()},
    )
    seats = [(key, entry) for snapshot in snapshots for key, entry in snapshot.seats.items()]
    tables = [(key, entry) for snapshot in snapshots for key, entry in snapshot.tables.items()]
    return [
        replace(
            shared,
            changes=replace(
                shared.changes,
                seats={key: entry for key, entry in seats if new.shard_of(key[0]) == shard},
                tables={key: entry for key, entry in tables if new.shard_of(key) == shard},
            ),
        )
        for shard in range(new.shards)
    ]
