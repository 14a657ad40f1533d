"""The interruptions of the last hour: each shard notes its own; those that overlap are one."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from actors.shard.shard import MAX_INTERRUPTIONS
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.model.context import Interruption

HOUR = 3600 * SECOND
MOST_TABLES = 10
Moved = Mapping[tuple[str, int, str], int]
"""Turns whose deadline was moved, by table, seat and turn, and to when."""


@dataclass(slots=True)
class _Incident:
    start: int
    end: int
    shards: set[int] = field(default_factory=set)


def told(of_shards: Mapping[int, Sequence[Interruption]], moved: Moved, now: int) -> dict[str, Any]:
    """Return what the page is told, the latest first; `seconds` with those to settle after it."""
    listed = [_told(one, moved) for one in reversed(_merged(of_shards, now))]
    return {
        "count": len(listed),
        # A shard keeps its latest ones alone.
        "at_least": any(
            len(ones) >= MAX_INTERRUPTIONS and ones[0].end > now - HOUR
            for ones in of_shards.values()
        ),
        "longest_seconds": max((one["seconds"] for one in listed), default=None),
        "listed": listed,
    }


def _merged(of_shards: Mapping[int, Sequence[Interruption]], now: int) -> list[_Incident]:
    found = sorted(
        (one.start, one.end, shard)
        for shard, ones in of_shards.items()
        for one in ones
        if one.end > now - HOUR
    )
    merged: list[_Incident] = []
    for start, end, shard in found:
        if merged and start <= merged[-1].end:
            merged[-1].end = max(merged[-1].end, end)
        else:
            merged.append(_Incident(start, end))
        merged[-1].shards.add(shard)
    return merged


def _told(one: _Incident, moved: Moved) -> dict[str, Any]:
    turns = [key for key, at in moved.items() if one.start <= at <= one.end]
    tables = sorted({table for table, _, _ in turns})
    return {
        "from": to_rfc3339(one.start),
        "until": to_rfc3339(one.end),
        "seconds": round((one.end - one.start) / SECOND, 1),
        "shards": sorted(one.shards),
        "moved": len(turns),
        "tables": tables[:MOST_TABLES],
        "tables_left_out": max(0, len(tables) - MOST_TABLES),
    }
