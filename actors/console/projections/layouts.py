"""The layout in force, followed: a resharding makes another one."""

from __future__ import annotations

import json
from collections.abc import Callable

from actors.broker.topology import LAYOUT, Layout
from actors.broker.transport import Connection
from actors.console.projections.reader import reading
from actors.worker.layout import IN_FORCE, KIND, LayoutError

PREFETCH = 100
SOON = 0.2
"""Seconds of silence after which the last word on it is known."""


async def follow_layout(connection: Connection, is_in_force: Callable[[Layout], None]) -> None:
    """Call `is_in_force` with the layout in force now, and with each that replaces it.

    Until cancelled; raises LayoutError where there is none, ConnectionLost.
    """
    if await connection.survey(LAYOUT) is None:
        raise LayoutError("there is no layout on this broker: no worker has been here yet")
    told: Layout | None = None
    found: Layout | None = None
    async with reading(connection, LAYOUT, "first", prefetch=PREFETCH) as reader:
        while True:
            delivery = await reader.next(SOON if found != told or told is None else None)
            if delivery is None:
                if found is None:
                    raise LayoutError("a layout is being prepared on this broker: none is in force")
                if found != told:
                    is_in_force(found)
                    told = found
            elif delivery.kind == KIND:
                body = json.loads(delivery.body)
                if body["state"] == IN_FORCE:
                    found = Layout(body["generation"], body["shards"])
