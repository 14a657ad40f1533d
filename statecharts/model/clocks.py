"""Correct the timestamps of future-dated events, before anything else compares them.

A source's events are ordered by timestamp, so one dated in the future would override all that
follow. It is given its arrival time instead, and new events that arrive later are placed after it.
Duplicates are also recognised by timestamp, so each correction is stored and repeated for them.
Times are microseconds since the Unix epoch.
"""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from msgspec import structs

from statecharts.base.digests import digest64
from statecharts.base.time import SECOND
from statecharts.messages.errors import STALE_AFTER
from statecharts.messages.events import Event

TOLERANCE = SECOND
"""Timestamps this far ahead are kept, so that rounding and ordinary skew need no corrections."""
MAX_CORRECTIONS = 32
MAX_LATEST = 128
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
Latest = dict[str, int]
"""The latest timestamps by source and type or, for corrected events, by source alone."""


def record_timestamp(latest: Latest, event: Event) -> None:
    """Update `latest` with an event that has been corrected if necessary."""
    key = event.source + " " + ("" if event.clock_error else event.name)
    latest[key] = max(event.timestamp, latest.pop(key, 0))
    if len(latest) > MAX_LATEST:
        del latest[next(iter(latest))]


def correct_timestamp(
    event: Event, arrival: int, latest: Latest, known: Corrections, related: Iterable[Correction]
) -> tuple[Event, Corrections]:
    """Return the event with a timestamp that is safe to order by, and the new value of `known`.

    Args:
        event: The event as it was published.
        arrival: Its arrival time.
        latest: The timestamps of previous events.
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
        future = [item for item in same_source if item.reported > item.timestamp]
        last = max((item.timestamp for item in same_source), default=0)
        # An event cannot be a duplicate if it is dated after all others of its type.
        seen = latest.get(f"{event.source} {event.name}", arrival - STALE_AFTER)
        if is_ahead or (is_full and last > reported):
            timestamp = _place_late_event(reported, future, window)
        is_overtaken = timestamp is None and not is_ahead and seen < reported <= last
        if is_overtaken:
            moved = [item for item in same_source if item not in future]
            placed = _place_late_event(reported, moved, STALE_AFTER) or last + SPACING
            timestamp = max([placed, *(item.timestamp + 1 for item in future)])
        if timestamp is None:
            own = (at for name, at in latest.items() if name.startswith(f"{event.source} "))
            timestamp = max(arrival, max(own, default=0) + SPACING) if is_ahead else reported
        if is_ahead or is_overtaken:
            known = (*(_evict(known) if is_full else known), Correction(*key, timestamp))
    return structs.replace(event, timestamp=timestamp, clock_error=reported - timestamp), known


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
