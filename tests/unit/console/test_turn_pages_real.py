"""A search for turns, page by page, on real brokers, whose messages come in chunks."""

from __future__ import annotations

import json

from actors.broker.clock import SystemClock
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import AUDIT
from actors.broker.transport import Connection, Message
from actors.console.projections.breath import Breath
from actors.console.projections.search import Found, Place, anything_called, search
from actors.shard.timeline import KIND
from tests.conftest import Broker
from tests.support.dead_letters import furnish
from tests.unit.console.audited import record


async def page(connection: Connection, before: Place | None) -> Found:
    now = SystemClock().now()
    return await search(connection, anything_called("p1"), now, 1, Breath(), None, before)


async def test_each_turn_is_found_once_back_to_the_beginning_of_the_stream(broker: Broker) -> None:
    connection = await RabbitTransport(broker.url).connect()
    await furnish(connection, [])
    for number in range(250):
        batch = [record(f"u{number}"), record(f"v{number}")]
        body = json.dumps(batch).encode()
        await connection.publish(Message("", AUDIT, body, kind=KIND))
    expected = [f"{letter}{number}" for number in range(249, -1, -1) for letter in "vu"]
    # The newest stretch has all; from a place within it the search goes on in steps.
    first = await page(connection, None)
    assert (len(first.kept), first.is_all) == (500, True)
    places = sorted((one.place for one in first.kept.values()), reverse=True)
    before, found = places[9], expected[:10]
    for _ in range(50):
        older = await page(connection, before)
        latest = sorted(older.kept.values(), key=lambda one: one.place, reverse=True)
        found += [one.record["data"]["turn_id"] for one in latest]
        if older.is_all:
            break
        assert older.read_from is not None
        before = Place(older.read_from, 0)
    assert found == expected
    await connection.close()
