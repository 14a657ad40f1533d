"""Finding and creating the shards' queues and journals.

The number of shards, called the *layout*, is stored only in the definitions of the broker's queues.
It is not stored as a message in a stream, because a power cut can lose such a message.
"""

from contextlib import suppress
from dataclasses import replace

from actors.broker import streams
from actors.broker.slots import SLOTS
from actors.broker.topology import LAYOUT, Layout, Retention, shared_topology
from actors.broker.transport import Connection, Queue, Topology, TopologyConflictError


class LayoutError(Exception):
    """The layout is missing or cannot be changed."""


async def find(connection: Connection) -> Layout | None:
    """Count the shards that have a queue or a journal. Return None on a new broker."""
    names = Layout(SLOTS)
    shards = 0
    # Do not use `streams.exists`, which assumes that a stream exists if the lookup is slow. On a
    # busy broker that would count shards that do not exist, and the first worker would claim that
    # number instead of its setting.
    lookup = connection.queue_stats
    while await lookup(names.queue(shards)) or await lookup(names.journal(shards)):
        shards += 1
    return Layout(shards) if shards else None


async def require(connection: Connection) -> Layout:
    """Return the layout.

    Raises:
        LayoutError: If there is none.
    """
    if (layout := await find(connection)) is None:
        raise LayoutError(
            "the broker has no shard layout yet: start a worker or run `seatwarden topology apply`"
        )
    return layout


async def agree(connection: Connection, shards: int) -> Layout:
    """Return the layout that was claimed first, claiming one with `shards` on a new broker.

    A *claim* is a queue whose arguments encode the number of shards, so the broker refuses to
    declare it with any other number. Counting the shards, as `find` does, is not enough before
    creating them. Workers with different settings may start together, and each would bind the slots
    to different queues.

    Raises:
        TopologyConflictError: If another program has declared the queue that holds the claim.
    """
    likeliest = await find(connection) or Layout(shards)
    for count in (likeliest.shards, *range(1, SLOTS + 1)):
        layout = Layout(count)
        with suppress(TopologyConflictError):
            await connection.declare(layout.claim())
            return layout
    raise TopologyConflictError(
        f"the queue {LAYOUT} was not declared by seatwarden; delete it and try again"
    )


async def declare_missing(
    connection: Connection, topology: Topology, *, wait: bool = False
) -> list[str]:
    """Declare a topology, skipping existing queues. Return the names of the new queues.

    The properties of existing queues are not verified; `seatwarden topology check` does that.
    Without `wait`, a stream whose lookup is slow is taken to exist.
    """
    missing = [queue for queue in topology.queues if not await _exists(connection, queue, wait)]
    await connection.declare(replace(topology, queues=tuple(missing)))
    return [queue.name for queue in missing]


async def _exists(connection: Connection, queue: Queue, wait: bool) -> bool:
    if queue.kind == "stream" and not wait:
        return await streams.exists(connection, queue.name)
    return await connection.queue_stats(queue.name) is not None


async def find_or_create(connection: Connection, shards: int, audit: Retention) -> Layout:
    """Return the layout, after declaring whatever is missing.

    Args:
        connection: The broker connection.
        shards: The number of shards on a new broker.
        audit: The retention of a new audit stream.
    """
    layout = await agree(connection, shards)
    await create(connection, layout, audit)
    return layout


async def create(connection: Connection, layout: Layout, audit: Retention) -> list[str]:
    """Declare and bind the missing queues and streams, and return their names."""
    # Shard 0 gets its journal last, so that `find` sees either no shards or all of them.
    journals = Topology(queues=layout.journals().queues[::-1])
    # The queues are created after the streams. If the queues are missing, no shard is waiting for a
    # new owner, so wait for slow lookups of streams. Otherwise a slow broker's missing streams
    # would be assumed to exist.
    is_new = await connection.queue_stats(layout.queue(0)) is None
    created = []
    for topology in (shared_topology(audit), journals, layout.queues(), layout.bindings()):
        created += await declare_missing(connection, topology, wait=is_new)
    return created
