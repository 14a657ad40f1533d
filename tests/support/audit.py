"""In-memory audit streams filled from simulated turns."""

import asyncio
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import sqlalchemy as sa

from actors.archive.archiver import Archiver
from actors.archive.database import Archive
from actors.archive.schema import Kind
from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.topology import shared_topology
from actors.broker.transport import Connection, Message
from actors.timeline import audit_messages
from actors.timeline.late_reports import LateHold
from actors.timeline.replays import ReplayStart
from tests.support.stories import read_story, to_record
from tests.support.timelines import ShardDriver


async def publish(connection: Connection, driver: ShardDriver) -> None:
    """Write outputs and timelines to the audit stream, as a worker does."""
    outputs = [output.cloudevent() for output in driver.outputs]
    others = [item for item in driver.shard.records if isinstance(item, ReplayStart | LateHold)]
    records = [
        *outputs,
        *driver.records,
        *driver.late_reports,
        *(item.as_json() for item in others),
    ]
    for message in audit_messages.encode(records, driver.shard.policies.by_digest):
        await connection.publish(message)


def audit_records(messages: Iterable[Message], name: str = "") -> list[Any]:
    """Return the records in audit messages whose type contains `name`."""
    bodies = (message.body for message in messages if message.kind == audit_messages.KIND)
    return [item for body in bodies for item in audit_messages.decode(body) if name in item["type"]]


def group_timelines(events: Iterable[Any]) -> list[list[Any]]:
    """Group the timelines among audit records by turn, deduplicated as in an archive."""
    groups = defaultdict[tuple[str, int], list[Any]](list)
    for event in {event["id"]: event for event in events}.values():
        if (record := to_record(event)) and record["kind"] == Kind.TURN:
            groups[record["turn_key"], record["started_at"]].append(event)
    return [*groups.values()]


def find_retold_turns(events: Iterable[Any]) -> list[str]:
    """Return the ids of the turns that have two different decisions or endings."""
    retold = []
    for group in group_timelines(events):
        endings = [read_story(item["data"]).ending for item in group]
        decisions = {str(ending.decision) for ending in endings if ending.decision}
        closings = {(ending.by, ending.at, ending.action) for ending in endings if ending.by}
        if len(decisions) > 1 or len(closings) > 1:
            retold.append(group[0]["data"]["turn_id"])
    return retold


async def audit_with(*contents: ShardDriver | Message) -> Connection:
    """Connect to a new broker whose audit stream holds these turns and raw messages."""
    connection = await MemoryTransport(MemoryBroker()).connect()
    await connection.declare(shared_topology())
    for item in contents:
        if isinstance(item, Message):
            await connection.publish(item)
        else:
            await publish(connection, item)
    return connection


@contextmanager
def archived(url: str | Path, *contents: ShardDriver | Message) -> Iterator[sa.Connection]:
    """Archive a new audit stream with these contents, and provide a read-only transaction."""

    async def catch_up() -> None:
        with Archive(url, writable=True) as writer:
            await Archiver(writer).catch_up(await audit_with(*contents))

    asyncio.run(catch_up())
    with Archive(url) as archive, archive.read() as db:
        yield db
