"""Turns that the audit tells of: played ones, and made-up records."""

from __future__ import annotations

import json
from typing import Any

from actors.broker.memory import MemoryTransport
from actors.broker.topology import AUDIT
from actors.broker.transport import Message
from actors.shard.timeline import KIND, TYPE
from tests.support.workers import House


async def decided(house: House, turn_id: str = "u1", **changes: Any) -> None:
    """A turn that is decided, played and closed."""
    await house.turn(turn_id, connected=False, **changes)
    await house.pass_time(40)
    hand = changes.get("hand_id", "h1")
    played = {"hand_id": hand, "turn_id": turn_id, "by": "decision", "action": "fold"}
    await house.publish("turn.acted", played)
    await house.pass_time(1)


def record(turn_id: str, entries: int = 1) -> dict[str, Any]:
    told = {"what": "uncovered", "at": "2026-03-01T12:00:00Z", "reason": "format"}
    data = {
        "table_id": "t1", "seat": 1, "hand_id": "h1", "turn_id": turn_id, "player_id": "p1",
        "policy": {}, "facts": {"sessions": []}, "entries": [told] * entries, "left_out": 0,
    }  # fmt: skip
    return {"id": f"{turn_id}-{entries}", "type": TYPE, "time": told["at"], "data": data}


async def written(house: House, *batches: list[dict[str, Any]]) -> None:
    connection = await MemoryTransport(house.broker).connect()
    for batch in batches:
        await connection.publish(Message("", AUDIT, json.dumps(batch).encode(), kind=KIND))
    await connection.close()
