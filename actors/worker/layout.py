"""Finding and writing the layout that is in force on a broker.

It stands in a stream of its own, whose last word counts, so that all workers agree on it.
"""

from __future__ import annotations

import json
from dataclasses import replace

from actors.broker import streams
from actors.broker.topology import LAYOUT, Layout, Retention, shared_topology
from actors.broker.transport import Connection, Message, PublishResult, Topology
from actors.shard.snapshots import ShardSnapshot
from actors.worker.journal import Record, initialize_journal

KIND = "seatwarden.layout"
ACTIVE = "active"
PREPARED = "prepared"
ORPHANED_QUEUE = (
    f"there is a queue {{queue}}, but no layout in the stream {LAYOUT}: that was deleted, or the"
    " queue is of an earlier version; `seatwarden topology apply --recreate-journals` makes new queues and"
    " forgets the turns that were open"
)
NO_LAYOUT = "there is no layout on this broker: `seatwarden topology apply` first"
MAX_GENERATION_GAP = 8
"""So many generations may be missing before it is taken that none follows."""


class LayoutError(Exception):
    """The broker's layout cannot be known or written; the message says what to do."""


async def find(connection: Connection) -> Layout | None:
    """Return the layout in force; None if there has been none on this broker."""
    told = await read_history(connection)
    return next((layout for layout, state in reversed(told) if state == ACTIVE), None)


async def require(connection: Connection) -> Layout:
    """Return the layout in force; raises LayoutError, with what to do, where there is none."""
    layout = await find(connection)
    if layout is None:
        left = await find_existing_queues(connection)
        raise LayoutError(ORPHANED_QUEUE.format(queue=left[-1]) if left else NO_LAYOUT)
    return layout


async def read_history(connection: Connection) -> list[tuple[Layout, str]]:
    """Return all layouts that there have been, in order, each with what was said of it."""
    if await connection.queue_stats(LAYOUT) is None:
        return []
    until = await streams.find_end_offset(connection, LAYOUT)
    told = []
    async with streams.read_range(connection, LAYOUT, "first", until) as read:
        async for delivery in read:
            if delivery.kind == KIND:
                body = json.loads(delivery.body)
                told.append((Layout(body["generation"], body["shards"]), body["state"]))
    return told


async def publish(connection: Connection, layout: Layout, state: str) -> None:
    """Write down what is in force, or prepared; raises LayoutError."""
    body = json.dumps({**layout._asdict(), "state": state}).encode()
    message = Message("", LAYOUT, body, "application/json", KIND)
    if await connection.publish(message) is not PublishResult.CONFIRMED:
        raise LayoutError(f"the broker does not take what goes to the stream {LAYOUT}")


async def declare_missing(connection: Connection, wanted: Topology) -> list[str]:
    """Make what is missing of a topology, and bind it; returns the names of the queues made.

    What exists is left as it is, whatever its properties: `topology check` tells of those.
    """
    missing = [queue for queue in wanted.queues if await connection.queue_stats(queue.name) is None]
    await connection.declare(replace(wanted, queues=tuple(missing)))
    return [queue.name for queue in missing]


async def find_or_create(connection: Connection, shards: int, audit: Retention, now: int) -> Layout:
    """Return the layout in force; on a broker that has never seen the service, begin one.

    Raises LayoutError where shard queues exist without a layout: something was deleted.
    """
    layout = await find(connection)
    if layout is None:
        layout = await prepare(connection, Layout(1, shards))
        await create(connection, layout, audit, now)
    await declare_missing(connection, shared_topology(audit))
    await declare_missing(connection, layout.queues())
    await connection.declare(layout.bindings())
    return layout


async def prepare(connection: Connection, wanted: Layout) -> Layout:
    """Announce a first layout; returns the one that counts, if several workers begin at once.

    What is announced already may have been begun by somebody who died since.  Raises LayoutError.
    """
    # In this order: a queue is made when its layout has been announced.
    left = await find_existing_queues(connection)
    told = await read_history(connection)
    if not told and left:
        raise LayoutError(ORPHANED_QUEUE.format(queue=left[-1]))
    if not told:
        await declare_missing(connection, shared_topology().only(LAYOUT))
        await publish(connection, wanted, PREPARED)
        told = await read_history(connection)
    return told[0][0]


async def find_existing_queues(connection: Connection) -> list[str]:
    """Return the first queue or journal of each generation that is there, oldest first.

    Without a layout they tell that there has been one.  Journals stay when there is a new
    generation, and an operator may delete the old ones.
    """
    found: list[str] = []
    generation = last = 0
    while generation < last + MAX_GENERATION_GAP:
        generation += 1
        one = Layout(generation, 1)
        for queue in (one.queue(0), one.journal(0)):
            if await connection.queue_stats(queue) is not None:
                found.append(queue)
                last = generation
                break
    return found


async def create(connection: Connection, layout: Layout, audit: Retention, now: int) -> None:
    """Make a layout's queues and journals, with an empty first record each, and put it in force."""
    await declare_missing(connection, shared_topology(audit))
    await declare_missing(connection, layout.journals())
    for shard in range(layout.shards):
        first = Record(ShardSnapshot({}, {}), last_heartbeat=now)
        await initialize_journal(connection, layout.journal(shard), first)
    await declare_missing(connection, layout.queues())
    await connection.declare(layout.bindings())
    await publish(connection, layout, ACTIVE)
