"""Read each shard's owner, backlog and lag from the broker."""

from typing import NamedTuple

from actors.admin.formatting import format_slots
from actors.broker.streams import StreamMissingError, find_end_offset
from actors.broker.topology import WORKERS, Layout
from actors.broker.transport import Connection, UnavailableError
from actors.worker.journal import reader, records
from actors.worker.journal.records import Owner
from statecharts.base.time import SECOND
from statecharts.model.seat import SnapshotError

CLOCK_TOLERANCE = 2 * SECOND


class ShardStatus(NamedTuple):
    """The status of one shard. Times are in microseconds since 1970."""

    shard: int
    slots: str
    """The range of routing slots, such as `0-31`."""
    backlog: int
    """The number of queued messages not yet delivered to a worker."""
    owner: Owner | None = None
    """The worker that last wrote to the journal. It may have stopped since."""
    last_tick: int | None = None
    """When the shard last processed a clock tick."""
    error: str | None = None
    """Why the journal could not be read."""
    offset: int | None = None
    """The position of the latest journal record, which advances with every commit."""

    def lag(self, now: int) -> float | None:
        """Return the seconds since the last tick, or None if there is none."""
        if not self.last_tick:
            return None
        return round((now - self.last_tick) / SECOND, 1)

    def is_ahead(self, now: int) -> bool:
        """Return whether the last tick is in the future, which indicates clock skew."""
        return self.last_tick is not None and self.last_tick > now + CLOCK_TOLERANCE


class Ownership(NamedTuple):
    """The number of connected workers and the status of every shard."""

    workers: int
    shards: list[ShardStatus]


async def count_workers(connection: Connection) -> int:
    """Return the number of connected workers."""
    stats = await connection.queue_stats(WORKERS)
    return stats.consumers if stats else 0


async def read_ownership(connection: Connection, layout: Layout) -> Ownership:
    """Read each shard's queue length and latest journal record.

    Raises:
        TransportError: If the connection fails.
    """
    shards = [await _read_status(connection, layout, shard) for shard in range(layout.shards)]
    return Ownership(await count_workers(connection), shards)


async def _read_status(connection: Connection, layout: Layout, shard: int) -> ShardStatus:
    journal = layout.journal(shard)
    stats = await connection.queue_stats(layout.queue(shard))
    backlog = stats.messages if stats else 0
    status = ShardStatus(shard, format_slots(layout, shard), backlog)
    try:
        end = await find_end_offset(connection, journal)
        last = await reader.find_last_record(connection, journal, end)
        if last is None:
            return status
        record = records.parse(last.body)
        owner = records.load_owner(record["owner"])
        return status._replace(owner=owner, last_tick=record["last_tick"], offset=last.last)
    except StreamMissingError:
        return status._replace(error="journal missing")
    except UnavailableError:
        return status._replace(error="journal unavailable")
    except SnapshotError, KeyError, TypeError:
        return status._replace(error="journal unreadable")
