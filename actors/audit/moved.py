"""The turns whose deadlines an interruption has moved, from the audit: which tables stood still."""

from __future__ import annotations

from typing import Any

from actors.audit.decisions import BEHIND, EARLIER, Span
from actors.audit.outputs import Event, outputs
from actors.broker.streams import end_of, messages
from actors.broker.topology import AUDIT
from actors.broker.transport import Connection, Since
from statecharts.base.formatting import clock, shown
from statecharts.base.states import Trigger
from statecharts.base.time import from_rfc3339, to_datetime
from statecharts.messages.outputs import SeatChanged

FIELDS = {"table_id", "seat", "hand_id", "turn_id", "player_id", "to", "trigger", "until"}


async def moved(connection: Connection, span: Span) -> list[Event]:
    """Return the changes of a time by which deadlines moved, in order, each once.

    Raises StreamMissing, ConnectionLost.
    """
    since: Since = "first" if span.since is None else to_datetime(span.since - EARLIER)
    found: dict[str, Event] = {}
    end = await end_of(connection, AUDIT)
    async with messages(connection, AUDIT, since, end) as read:
        async for delivery in read:
            latest = 0
            for one in outputs(delivery, SeatChanged, FIELDS):
                latest = from_rfc3339(one["time"])
                if one["data"]["trigger"] == Trigger.INTERRUPTION and span.has(latest):
                    found.setdefault(one["id"], one)
            if span.until is not None and latest > span.until + BEHIND:
                break
    return sorted(found.values(), key=lambda one: from_rfc3339(one["time"]))


def line(event: Event) -> str:
    """Return what is said of it: one line, whatever the ids are."""
    data = event["data"]
    return shown(
        f"{event['time'][:10]} {clock(event['time'])}  {data['table_id']}/{data['seat']}"
        f"  {data['to'].replace('_', ' ')}  turn {data['turn_id']} of hand {data['hand_id']},"
        f" player {data['player_id']}: {_until(data)}"
    )


def counted(found: list[Event]) -> str:
    """Say how many there are, of how many tables."""
    tables = len({one["data"]["table_id"] for one in found})
    deadlines = "1 deadline" if len(found) == 1 else f"{len(found)} deadlines"
    return f"{deadlines} moved, at {tables} table{'' if tables == 1 else 's'}"


def _until(data: dict[str, Any]) -> str:
    return f"moved to {clock(data['until'])}" if data["until"] else "its time stands still"
