"""Audit search on RabbitMQ, which delivers stream messages in chunks."""

from __future__ import annotations

import json

from actors.broker.clock import SystemClock
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import AUDIT
from actors.broker.transport import Connection, Message
from actors.console.projections import search
from actors.console.projections.search import Position, Query, SearchResult
from actors.shard.timeline import KIND
from tests.conftest import Broker
from tests.support.console.records import stub_record
from tests.support.dead_letters import populate_broker


async def search_page(connection: Connection, before: Position | None) -> SearchResult:
    now = SystemClock().now()
    return await search.search(connection, Query.for_text("p1"), now, 1, None, before)


async def test_pagination_reaches_the_start_of_the_stream(broker: Broker) -> None:
    connection = await RabbitTransport(broker.url).connect()
    await populate_broker(connection, [])
    for number in range(250):
        batch = [stub_record(f"u{number}"), stub_record(f"v{number}")]
        body = json.dumps(batch).encode()
        await connection.publish(Message("", AUDIT, body, kind=KIND))
    expected = [f"{prefix}{number}" for number in range(249, -1, -1) for prefix in "vu"]
    first = await search_page(connection, None)
    assert (len(first.matches), first.is_exhausted) == (500, True)
    positions = sorted((item.position for item in first.matches.values()), reverse=True)
    before, result = positions[9], expected[:10]
    for _ in range(50):
        older = await search_page(connection, before)
        latest = sorted(older.matches.values(), key=lambda item: item.position, reverse=True)
        result += [item.record["data"]["turn_id"] for item in latest]
        if older.is_exhausted:
            break
        assert older.read_from is not None
        before = Position(older.read_from, 0)
    assert result == expected
    await connection.close()
