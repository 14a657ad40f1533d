"""The archiver as a process, and records for it to store."""

import asyncio
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import sqlalchemy as sa

from actors.archive.database import Archive
from actors.archive.retention import Attribution
from actors.archive.schema import records
from actors.policy import load_bundled, simulate
from actors.timeline import audit_messages
from actors.timeline.timeline import Timeline
from actors.worker.outputs import output_message
from tests.support.recorded import RecordedShard
from tests.support.service import TIMEOUT_SECONDS, Service
from tests.support.workload import TimedEvent

BY = Attribution(user="ann", reason="ticket 7")


@contextmanager
def new_archive(url: str | Path) -> Iterator[Archive]:
    """Provide a writable archive, creating its tables if necessary."""
    with Archive(url, writable=True) as archive:
        archive.migrate()
        yield archive


def archiver_process(amqp_url: str, archive_url: str, **settings: str) -> Service:
    """Prepare `seatwarden archive run`."""
    return Service(amqp_url, settings, ("--archive", archive_url), command="archive run")


def simulated_records(events: Iterable[TimedEvent]) -> list[Any]:
    """Return the decisions that the events lead to, and the timelines of all turns."""
    shard = RecordedShard(load_bundled())
    outputs = simulate.run_outputs((event.body for event in events), shard)
    decisions = [output_message(output) for output in outputs if output.name == "decision.made"]
    timelines = [item for item in shard.records if isinstance(item, Timeline)]
    return audit_messages.collect(decisions, timelines)


async def wait_for_record(archive: Archive, record_id: str) -> None:
    """Wait until a record is committed."""
    async with asyncio.timeout(TIMEOUT_SECONDS):
        while True:
            with archive.read() as db:
                if db.scalar(sa.select(records.c.seq).where(records.c.id == record_id)):
                    return
            await asyncio.sleep(0.02)
