"""Correct the timestamps of future-dated events, before anything else compares them.

A source's events are ordered by timestamp, so one dated in the future would override all that
follow. It is given its arrival time instead. Duplicates are also recognised by timestamp, so the
correction is stored and repeated for them. Times are microseconds since the Unix epoch.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from typing import NamedTuple

from statecharts.base.digests import digest64
from statecharts.base.time import SECOND
from statecharts.messages.errors import STALE_AFTER
from statecharts.messages.events import Event

TOLERANCE = SECOND
"""Timestamps this far ahead are kept, so that rounding and ordinary skew need no corrections."""
MAX_CORRECTIONS = 32
RETENTION = 86_400 * SECOND
"""How long after its reported time a correction is kept."""
MAX_REORDERING = 30 * SECOND
"""A future date further than this before another is a different clock error, not a late event."""
SPACING = 16
"""The gap between events that arrive together, which leaves room for late events between them."""


class Correction(NamedTuple):
    """The timestamp given to an event. Its source, type and content are stored as digests."""

    source: int
    type: int
    content: int
    reported: int
    timestamp: int


Corrections = tuple[Correction, ...]


def correct_timestamp(
    event: Event, arrival: int, latest: int, known: Corrections, related: Iterable[Correction]
) -> tuple[Event, Corrections]:
    """Return the event with a timestamp that is safe to order by, and the new value of `known`.

    Args:
        event: The event as it was published.
        arrival: Its arrival time.
        latest: The latest timestamp among the source's previous events, after correction.
        known: The corrections of the event's table, or of the shard if it has no table.
        related: The corrections of other events that this one may be compared with.
    """
    reported, source = event.timestamp, _digest(event.source)
    known = tuple(item for item in known if item.reported > arrival - RETENTION)
    same_source = [item for item in (*known, *related) if item.source == source]
    is_ahead = reported > arrival + TOLERANCE
    if not is_ahead and not same_source:
        return event, known
    key = (source, _digest(event.name), _digest(f"{event.seat} {event.data!r}"), reported)
    timestamp = next((item.timestamp for item in known if item[:4] == key), None)
    if timestamp is None:
        # Once corrections are evicted, an old event may be a duplicate that is no longer known.
        is_full = len(known) >= MAX_CORRECTIONS
        window = STALE_AFTER if is_full else MAX_REORDERING
        if is_ahead or (is_full and any(item.timestamp > reported for item in same_source)):
            timestamp = _place_late_event(reported, same_source, window)
        if timestamp is None:
            timestamp = max(arrival, latest + SPACING) if is_ahead else reported
        if is_ahead:
            known = (*(_evict(known) if is_full else known), Correction(*key, timestamp))
    return replace(event, timestamp=timestamp, clock_error=reported - timestamp), known


def _place_late_event(reported: int, corrections: list[Correction], window: int) -> int | None:
    """Return a timestamp that keeps the source's order, or None if this event is its newest."""
    nearby = [item[3:] for item in corrections if abs(item.reported - reported) <= window]
    following = min((pair for pair in nearby if pair[0] >= reported), default=None)
    preceding = max((pair for pair in nearby if pair[0] < reported), default=None)
    if following is None:
        return None
    next_reported, next_timestamp = following
    if preceding is None or next_reported == reported:
        return next_timestamp - (next_reported - reported)
    # As early as possible, so that an evicted duplicate is not later than its original.
    return min(preceding[1] + 1, next_timestamp)


def _evict(known: Corrections) -> Corrections:
    """Drop the oldest of the most frequent type, so that turns cannot displace a rare pause."""
    counts = Counter(item.type for item in known)
    evicted = max(known, key=lambda item: counts[item.type])
    return tuple(item for item in known if item is not evicted)


def _digest(text: str) -> int:
    """Return a short digest, because corrections are journaled with every change to a table."""
    return digest64(text) % 10**9
