"""In-memory audit streams filled from simulated turns."""

import json

from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.topology import AUDIT, OUTPUTS_TYPE, shared_topology
from actors.broker.transport import Connection, Message
from actors.shard.timeline import KIND
from tests.support.histories import ShardDriver


async def publish(connection: Connection, driver: ShardDriver) -> None:
    """Write outputs and turn histories to the audit stream, as a worker does."""
    outputs = b"[" + b",".join(output.encode() for output in driver.outputs) + b"]"
    await connection.publish(Message("", AUDIT, outputs, kind=OUTPUTS_TYPE))
    records = [*driver.records, *driver.late_reports]
    await connection.publish(Message("", AUDIT, json.dumps(records).encode(), kind=KIND))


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
