"""In-memory audit streams filled from simulated turns."""

import asyncio
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import sqlalchemy as sa

from actors.audit.archiver import Archiver
from actors.audit.consistency import KINDS, Contradiction, Stored, TurnRecords
from actors.audit.database import Archive
from actors.audit.records import to_record
from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.topology import shared_topology
from actors.broker.transport import Connection, Message
from actors.shard import audit_messages
from tests.support.timelines import ShardDriver


async def publish(connection: Connection, driver: ShardDriver) -> None:
    """Write outputs and timelines to the audit stream, as a worker does."""
    outputs = [output.cloudevent() for output in driver.outputs]
    records = [*outputs, *driver.records, *driver.late_disconnects]
    for message in audit_messages.encode(records, driver.shard.policies.by_digest):
        await connection.publish(message)


def audit_records(messages: Iterable[Message], name: str = "") -> list[Any]:
    """Return the records in audit messages whose type contains `name`."""
    bodies = (message.body for message in messages if message.kind == audit_messages.KIND)
    return [item for body in bodies for item in audit_messages.decode(body) if name in item["type"]]


def group_turns(events: Iterable[Any]) -> list[list[Stored]]:
    """Group audit records by their turn's ids, numbered and deduplicated as in an archive."""
    groups = defaultdict[str, list[Stored]](list)
    for seq, event in enumerate({event["id"]: event for event in events}.values()):
        if (record := to_record(event)) and record["kind"] in KINDS:
            groups[record["turn_key"]].append(Stored(seq, record["kind"], event))
    return [*groups.values()]


def find_contradictions(events: Iterable[Any]) -> list[Contradiction]:
    """Return the contradictions that `archive verify` would find among audit records."""
    return [item for group in group_turns(events) for item in TurnRecords(group).contradictions]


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
