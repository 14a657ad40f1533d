"""Which events open, extend, pause and close a turn."""

from __future__ import annotations

from collections.abc import Iterator

from tests.property.model.history import (
    Arrival,
    History,
    ModelEvent,
)

ENDS = ("seat.vacated", "table.closed")
"""After these a seat, or all of a table, is forgotten."""


def begins(past: History, turn: Arrival) -> int:
    """The instant from which a turn's deadline counts."""
    lag = past.max_clock_lag
    return turn.time if lag is None else max(turn.time, turn.at - lag)


def _starts(past: History, table: str, seat: int) -> Iterator[Arrival]:
    for h in past.history:
        if h.event.type == "turn.started" and (h.event.table, h.event.seat) == (table, seat):
            yield h


def new_starts(past: History, table: str, seat: int) -> list[Arrival]:
    """Return the starts that are neither overtaken, nor repeated, nor out of date."""
    found: list[Arrival] = []
    for turn in _starts(past, table, seat):
        overtaken = any(ends_turn(h, turn) for h in past.history[: turn.n])
        if found and found[-1].event.source != turn.event.source:  # others have had turns since
            overtaken |= any(_is_as_old(turn, earlier) for earlier in found)
        if not overtaken and all(_follows(turn, earlier) for earlier in found):
            found.append(turn)
    return found


def _follows(turn: Arrival, earlier: Arrival) -> bool:
    """Whether this is another turn, and not one that its own clock puts before that one."""
    one, other = turn.event, earlier.event
    older = one.source == other.source and one.stamp < other.stamp
    return one.data["turn_id"] != other.data["turn_id"] and not older


def _is_as_old(turn: Arrival, earlier: Arrival) -> bool:
    one, other = turn.event, earlier.event
    return one.source == other.source and one.stamp == other.stamp


def opened(past: History, table: str, seat: int) -> list[Arrival]:
    """Return the starts that have opened a turn."""
    starts = new_starts(past, table, seat)
    return [turn for turn in starts if past.room.covers(turn.event.data)]


def closing(past: History, turn: Arrival) -> Arrival | None:
    """Return the first event that closes this turn."""
    starts = {h.n for h in new_starts(past, turn.event.table, turn.event.seat)}
    later = past.history[turn.n + 1 :]
    return next((h for h in later if h.n in starts or ends_turn(h, turn)), None)


def ends_turn(h: Arrival, turn: Arrival) -> bool:
    """Whether an event ends this turn, even if it arrived before the turn's start."""
    event, begun = h.event, turn.event
    if event.type == "gateway.reset" or event.table != begun.table:
        return False
    if event.type in ("turn.acted", "turn.cancelled"):
        return event.seat == begun.seat and event.data["turn_id"] == begun.data["turn_id"]
    if event.type == "hand.ended":
        return bool(event.data["hand_id"] == begun.data["hand_id"])
    if not empties(event, begun):
        return False
    # One clock says which was first; of two, or at equal times, the order of arrival does.
    if event.source == begun.source and event.stamp != begun.stamp:
        return event.stamp > begun.stamp
    return h.n > turn.n


def empties(event: ModelEvent, begun: ModelEvent) -> bool:
    """Whether this player's seat, or the whole table, is forgotten."""
    here = (event.seat, event.data.get("player_id")) == (begun.seat, begun.data["player_id"])
    return event.table == begun.table and (
        event.type == "table.closed" or (event.type == "seat.vacated" and here)
    )


def is_outdated(past: History, h: Arrival, turn: Arrival) -> bool:
    """Whether a departure is dated before a turn start already received from its source."""
    return any(
        start.n < h.n and start.event.source == h.event.source and start.event.stamp > h.event.stamp
        for start in new_starts(past, turn.event.table, turn.event.seat)
    )


def extends(h: Arrival, turn: Arrival) -> bool:
    event, begun = h.event, turn.event
    return (
        event.type == "turn.extended"
        and (event.table, event.seat) == (begun.table, begun.seat)
        and event.data["turn_id"] == begun.data["turn_id"]
    )


def paused_since(turn: Arrival, known: list[Arrival]) -> int | None:
    """Return when the current table pause began, or None."""
    latest: dict[str, tuple[int, bool]] = {}
    paused: int | None = None
    for h in known:
        event = h.event
        if event.table != turn.event.table:
            continue
        if event.type == "table.closed":
            paused = None
        elif event.type in ("table.paused", "table.resumed"):
            report = (event.stamp, event.type == "table.resumed")
            if report > latest.get(event.source, (report[0] - 1, False)):
                latest[event.source] = report
                paused = None if report[1] else h.time
    return paused


def stood(turn: Arrival, known: list[Arrival], standing: int | None) -> list[tuple[int, int]]:
    """Return the table's pauses before the turn."""
    found: list[tuple[int, int]] = []
    start: int | None = None
    for number, h in enumerate(known):
        paused = paused_since(turn, known[: number + 1])
        if start is None and paused is not None:
            start = max(paused, found[-1][1] if found else 0)
        elif start is not None and paused is None:
            found.append((start, max(start, h.at)))
            start = None
    return found if start is None or standing is None else [*found, (start, standing)]
