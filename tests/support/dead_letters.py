"""Builders for events and dead letters."""

import json
from collections.abc import Iterable
from typing import Any

from actors.broker.slots import routing_key
from actors.broker.topology import DEAD_LETTER_EXCHANGE, DEFAULT_RETENTION, ENGINE_EVENTS
from actors.broker.transport import Connection, Delivery, Message
from actors.worker import layout
from actors.worker.refusals import dead_letter
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339
from statecharts.messages.errors import EventRefusedError, RefusalCode

NOW = from_rfc3339("2026-03-01T20:15:00Z")


def make_event(
    name: str = "seat.vacated", table: str = "t1", id_: str = "e1", at: int = NOW, **data: Any
) -> bytes:
    """Return an encoded event for seat 1 of a table."""
    return json.dumps(
        {
            "specversion": "1.0",
            "id": id_,
            "source": "/engines/ring-3",
            "type": f"seatwarden.{name}.v1",
            "time": to_rfc3339(at),
            "subject": f"{table}/1",
            "data": {"player_id": "p1"} | data,
        }
    ).encode()


def make_dead_letter(
    body: bytes,
    code: RefusalCode | str = RefusalCode.FAILED,
    seconds: float = 0,
) -> Message:
    """Return a dead letter as a worker would publish it, refused `seconds` after `NOW`."""
    delivery = Delivery(1, ENGINE_EVENTS, routing_key("t1"), body)
    received = NOW + round(seconds * SECOND)
    if code not in set(RefusalCode):
        return Message(DEAD_LETTER_EXCHANGE, str(code), body, headers={"code": str(code)})
    return dead_letter(
        delivery, EventRefusedError(RefusalCode(code), f"the detail of {code}"), received
    )


async def populate_broker(connection: Connection, letters: Iterable[Message]) -> None:
    """Create a two-shard topology and publish the dead letters."""
    await layout.find_or_create(connection, 2, DEFAULT_RETENTION)
    for message in letters:
        await connection.publish(message)
