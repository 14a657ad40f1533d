"""Reading and creating the shard layout, and restoring deleted parts of the topology.

Layouts are published to a dedicated stream, so that all workers agree on the number of shards. A
layout is published as prepared before its queues are created, and as active afterwards. The last
active layout applies.
"""

import json
from dataclasses import replace
from functools import lru_cache

from actors.broker import streams
from actors.broker.slots import SLOTS
from actors.broker.topology import (
    AUDIT,
    DEAD_LETTERS,
    EVENTS,
    LAYOUT,
    PROBE_TYPE,
    Layout,
    Retention,
    shared_topology,
)
from actors.broker.transport import Binding, Connection, Message, PublishResult, Topology
from actors.shard.snapshots import ShardSnapshot
from actors.worker.journal import Record, initialize_journal

KIND = "seatwarden.layout"
ACTIVE = "active"
PREPARED = "prepared"
ORPHANED_QUEUE = (
    f"queue {{queue}} exists, but there is no layout in the stream {LAYOUT}, which may have been"
    " deleted; run `seatwarden topology apply --recreate-journals` to create new queues and"
    " abandon any open turns"
)
NO_LAYOUT = "there is no layout on this broker: run `seatwarden topology apply` first"
REBIND_ROUNDS = 16
"""AMQP cannot list bindings, so each is declared again once in this many checks."""
MAX_GENERATION_GAP = 8
"""Stop searching for queues after this many consecutive missing generations."""


class LayoutError(Exception):
    """The layout is missing or cannot be written."""


async def find(connection: Connection) -> Layout | None:
    """Return the active layout, or None if there is none."""
    history = await read_history(connection)
    return next((layout for layout, state in reversed(history) if state == ACTIVE), None)


async def require(connection: Connection) -> Layout:
    """Return the active layout.

    Raises:
        LayoutError: If there is none.
    """
    layout = await find(connection)
    if layout is None:
        existing = await find_existing_queues(connection)
        raise LayoutError(ORPHANED_QUEUE.format(queue=existing[-1]) if existing else NO_LAYOUT)
    return layout


async def read_history(connection: Connection) -> list[tuple[Layout, str]]:
    """Return every published layout with its state, oldest first."""
    if await connection.queue_stats(LAYOUT) is None:
        return []
    until = await streams.find_end_offset(connection, LAYOUT)
    history = []
    async with streams.read_range(connection, LAYOUT, "first", until) as deliveries:
        async for delivery in deliveries:
            if delivery.kind == KIND:
                body = json.loads(delivery.body)
                history.append((Layout(body["generation"], body["shards"]), body["state"]))
    return history


async def publish(connection: Connection, layout: Layout, state: str) -> None:
    """Append a layout to the stream with the state `PREPARED` or `ACTIVE`.

    Raises:
        LayoutError: If the broker rejects the write.
    """
    body = json.dumps({**layout._asdict(), "state": state}).encode()
    message = Message("", LAYOUT, body, "application/json", KIND)
    if await connection.publish(message) is not PublishResult.CONFIRMED:
        raise LayoutError(f"the broker rejected a write to the stream {LAYOUT}")


async def declare_missing(connection: Connection, topology: Topology) -> list[str]:
    """Declare a topology, skipping existing queues. Return the names of the new queues.

    The properties of existing queues are not verified; `seatwarden topology check` does that.
    """
    missing = [
        queue for queue in topology.queues if await connection.queue_stats(queue.name) is None
    ]
    await connection.declare(replace(topology, queues=tuple(missing)))
    return [queue.name for queue in missing]


async def find_or_create(connection: Connection, shards: int, audit: Retention, now: int) -> Layout:
    """Return the active layout, creating one on a new broker, and declare any missing queues.

    Args:
        connection: The broker connection.
        shards: The number of shards in a new layout.
        audit: The retention of a new audit stream.
        now: The current time in microseconds since the epoch.

    Raises:
        LayoutError: If shard queues exist without a layout, or the broker rejects a write.
    """
    layout = await find(connection)
    if layout is None:
        layout = await prepare(connection, Layout(1, shards))
        await create(connection, layout, audit, now)
    await declare_missing(connection, shared_topology(audit))
    await declare_missing(connection, layout.queues())
    await connection.declare(layout.bindings())
    return layout


async def restore_routing(connection: Connection, layout: Layout, check: int) -> list[str]:
    """Restore deleted exchanges and their shard bindings, and return what was wrong.

    `check` counts the calls, and selects the slot to probe.
    """
    exchanges = Topology(shared_topology().exchanges)
    problems = await connection.differences(exchanges)
    probe = Message(EVENTS, f"{check % SLOTS}.probe", b"", kind=PROBE_TYPE, expires=1)
    if not problems and await connection.publish(probe) is PublishResult.RETURNED:
        problems = [f"bindings of '{EVENTS}': missing"]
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
    created = await declare_missing(connection, shared.only(LAYOUT))
    if created:
        await publish(connection, layout, ACTIVE)
    queues = tuple(queue for queue in shared.queues if queue.name in {AUDIT, DEAD_LETTERS})
    created += await declare_missing(connection, Topology((), queues, shared.bindings + bindings))
    return [f"queue '{name}': missing" for name in created]


@lru_cache(maxsize=1)
def _shard_bindings(layout: Layout) -> tuple[Binding, ...]:
    return layout.bindings().bindings


async def prepare(connection: Connection, proposal: Layout) -> Layout:
    """Propose an initial layout and return the earliest proposal.

    Workers that start together, or after a crash during setup, therefore create the same layout.

    Raises:
        LayoutError: If shard queues exist without a layout, or the broker rejects the write.
    """
    # Look for queues first: a concurrent worker publishes its layout before it creates them.
    existing = await find_existing_queues(connection)
    history = await read_history(connection)
    if not history and existing:
        raise LayoutError(ORPHANED_QUEUE.format(queue=existing[-1]))
    if not history:
        await declare_missing(connection, shared_topology().only(LAYOUT))
        await publish(connection, proposal, PREPARED)
        history = await read_history(connection)
    return history[0][0]


async def find_existing_queues(connection: Connection) -> list[str]:
    """Return the name of one queue or journal from each existing generation, oldest first.

    Each reshard creates a generation. There may be gaps, because operators can delete old journals.
    """
    names: list[str] = []
    generation = last = 0
    while generation < last + MAX_GENERATION_GAP:
        generation += 1
        layout = Layout(generation, 1)
        for queue in (layout.queue(0), layout.journal(0)):
            if await connection.queue_stats(queue) is not None:
                names.append(queue)
                last = generation
                break
    return names


async def create(connection: Connection, layout: Layout, audit: Retention, now: int) -> None:
    """Declare a layout's queues, initialize its journals and activate it."""
    await declare_missing(connection, shared_topology(audit))
    await declare_missing(connection, layout.journals())
    for shard in range(layout.shards):
        first = Record(ShardSnapshot({}, {}), last_tick=now)
        await initialize_journal(connection, layout.journal(shard), first)
    await declare_missing(connection, layout.queues())
    await connection.declare(layout.bindings())
    await publish(connection, layout, ACTIVE)
