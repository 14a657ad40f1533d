"""`seatwarden shards`: who owns which shard, since when, and how far behind he is."""

from __future__ import annotations

from typing import Any, NamedTuple

from actors.broker.streams import StreamMissing, end_of
from actors.broker.topology import WORKERS, Layout
from actors.broker.transport import Connection
from actors.worker.journal import reader, records
from actors.worker.journal.records import Owner
from statecharts.base.time import SECOND
from statecharts.model.seat import SnapshotError

UNREADABLE, MISSING = "(its journal cannot be read)", "(its journal is missing)"
AHEAD = 2 * SECOND
"""Clocks that agree so far are taken for right."""


class Held(NamedTuple):
    """One shard: instants in microseconds since 1970."""

    shard: int
    slots: str
    owner: Owner | None
    """Who wrote last; None if nobody has yet."""
    sign_of_life: int | None
    """When time last came through the shard's queue."""
    backlog: int
    """Messages that nobody has been given yet."""

    def lag(self, now: int) -> float | None:
        """Return for how many seconds no time has come through."""
        return round((now - self.sign_of_life) / SECOND, 1) if self.sign_of_life else None

    @property
    def fault(self) -> str | None:
        """Why it cannot be known who owns it, nor anybody work on it."""
        name = self.owner.worker if self.owner else ""
        return name if name in (UNREADABLE, MISSING) else None

    def is_ahead(self, now: int) -> bool:
        """Say whether time has come through that is still to come here: a clock is wrong."""
        return self.sign_of_life is not None and self.sign_of_life > now + AHEAD


class Holders(NamedTuple):
    """All shards, and how many workers there are."""

    workers: int
    shards: list[Held]


async def holders(connection: Connection, layout: Layout) -> Holders:
    """Look at each shard's queue and at the last record of its journal; raises ConnectionLost."""
    survey = await connection.survey(WORKERS)
    shards = [await _held(connection, layout, shard) for shard in range(layout.shards)]
    return Holders(survey.consumers if survey else 0, shards)


async def _held(connection: Connection, layout: Layout, shard: int) -> Held:
    queue, journal, slots = layout.queue(shard), layout.journal(shard), layout.slots(shard)
    survey = await connection.survey(queue)
    told: dict[str, Any] = {"owner": None, "sign_of_life": None}
    try:
        end = await end_of(connection, journal)
        last = await reader.last_counting(connection, journal, end)
        told = records.plain(last.body) if last else told
        owner = Owner(*told["owner"]) if told["owner"] else None
    except StreamMissing:
        owner = Owner(MISSING, 0)
    except (SnapshotError, KeyError, TypeError):
        told, owner = {"sign_of_life": None}, Owner(UNREADABLE, 0)
    return Held(
        shard, f"{slots.start}-{slots.stop - 1}", owner, told["sign_of_life"],
        survey.messages if survey else 0,
    )  # fmt: skip
