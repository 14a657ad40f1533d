"""`seatwarden shards`: who owns which shard, since when, and how far behind he is."""

from __future__ import annotations

from typing import Any, NamedTuple

from actors.broker.streams import StreamMissingError, find_end_offset
from actors.broker.topology import WORKERS, Layout
from actors.broker.transport import Connection
from actors.worker.journal import reader, records
from actors.worker.journal.records import Owner
from statecharts.base.time import SECOND
from statecharts.model.seat import SnapshotError

UNREADABLE, MISSING = "(its journal cannot be read)", "(its journal is missing)"
AHEAD = 2 * SECOND
"""Clocks that agree so far are taken for right."""


class ShardStatus(NamedTuple):
    """One shard: instants in microseconds since 1970."""

    shard: int
    slots: str
    owner: Owner | None
    """Who wrote last; None if nobody has yet."""
    last_heartbeat: int | None
    """When time last came through the shard's queue."""
    backlog: int
    """Messages that nobody has been given yet."""

    def lag(self, now: int) -> float | None:
        """Return for how many seconds no time has come through."""
        return round((now - self.last_heartbeat) / SECOND, 1) if self.last_heartbeat else None

    @property
    def fault(self) -> str | None:
        """Why it cannot be known who owns it, nor anybody work on it."""
        name = self.owner.worker if self.owner else ""
        return name if name in (UNREADABLE, MISSING) else None

    def is_ahead(self, now: int) -> bool:
        """Say whether time has come through that is still to come here: a clock is wrong."""
        return self.last_heartbeat is not None and self.last_heartbeat > now + AHEAD


class Ownership(NamedTuple):
    """All shards, and how many workers there are."""

    workers: int
    shards: list[ShardStatus]


async def read_ownership(connection: Connection, layout: Layout) -> Ownership:
    """Look at each shard's queue and at the last record of its journal; raises ConnectionLost."""
    survey = await connection.queue_stats(WORKERS)
    shards = [await _held(connection, layout, shard) for shard in range(layout.shards)]
    return Ownership(survey.consumers if survey else 0, shards)


async def _held(connection: Connection, layout: Layout, shard: int) -> ShardStatus:
    queue, journal, slots = layout.queue(shard), layout.journal(shard), layout.slots(shard)
    survey = await connection.queue_stats(queue)
    told: dict[str, Any] = {"owner": None, "last_heartbeat": None}
    try:
        end = await find_end_offset(connection, journal)
        last = await reader.find_last_record(connection, journal, end)
        told = records.parse(last.body) if last else told
        owner = Owner(*told["owner"]) if told["owner"] else None
    except StreamMissingError:
        owner = Owner(MISSING, 0)
    except (SnapshotError, KeyError, TypeError):
        told, owner = {"last_heartbeat": None}, Owner(UNREADABLE, 0)
    return ShardStatus(
        shard, f"{slots.start}-{slots.stop - 1}", owner, told["last_heartbeat"],
        survey.messages if survey else 0,
    )  # fmt: skip
