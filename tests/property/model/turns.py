"""Which events open, extend, pause and close a turn."""

from __future__ import annotations

from collections.abc import Iterator

from tests.property.model.history import (
    Arrival,
    History,
    ModelEvent,
)

DEPARTURE_TYPES = ("seat.vacated", "table.closed")
"""The events that clear the state of a seat or of a whole table."""


def start_time(history: History, turn: Arrival) -> int:
    """Return the time at which a turn's timer starts."""
    lag = history.max_clock_lag
    return turn.time if lag is None else max(turn.time, turn.at - lag)


def _starts(history: History, table: str, seat: int) -> Iterator[Arrival]:
    for item in history.arrivals:
        if item.event.type == "turn.started" and (item.event.table, item.event.seat) == (
            table,
            seat,
        ):
            yield item


def new_starts(history: History, table: str, seat: int) -> list[Arrival]:
    """Return the turn starts, except duplicates and those already closed or superseded."""
    accepted: list[Arrival] = []
    for turn in _starts(history, table, seat):
        is_obsolete = any(ends_turn(item, turn) for item in history.arrivals[: turn.index])
        if accepted and accepted[-1].event.source != turn.event.source:  # the source has changed
            is_obsolete |= any(_has_same_timestamp(turn, earlier) for earlier in accepted)
        if not is_obsolete and all(_follows(turn, earlier) for earlier in accepted):
            accepted.append(turn)
    return accepted


def _follows(turn: Arrival, earlier: Arrival) -> bool:
    """Whether this is a different turn that the same source has not dated earlier."""
    event, other = turn.event, earlier.event
    older = event.source == other.source and event.timestamp < other.timestamp
    return event.data["turn_id"] != other.data["turn_id"] and not older


def _has_same_timestamp(turn: Arrival, earlier: Arrival) -> bool:
    event, other = turn.event, earlier.event
    return event.source == other.source and event.timestamp == other.timestamp


def opened_turns(history: History, table: str, seat: int) -> list[Arrival]:
    """Return the `turn.started` events that opened a turn."""
    starts = new_starts(history, table, seat)
    return [turn for turn in starts if history.config.covers(turn.event.data)]


def closing_event(history: History, turn: Arrival) -> Arrival | None:
    """Return the first event that closes this turn."""
    starts = {item.index for item in new_starts(history, turn.event.table, turn.event.seat)}
    later = history.arrivals[turn.index + 1 :]
    return next((item for item in later if item.index in starts or ends_turn(item, turn)), None)


def ends_turn(item: Arrival, turn: Arrival) -> bool:
    """Whether an event ends this turn, even if it arrived before the turn's start."""
    event, start = item.event, turn.event
    if event.type == "gateway.reset" or event.table != start.table:
        return False
    if event.type in ("turn.acted", "turn.cancelled"):
        return event.seat == start.seat and event.data["turn_id"] == start.data["turn_id"]
    if event.type == "hand.ended":
        return bool(event.data["hand_id"] == start.data["hand_id"])
    if not vacates_seat(event, start):
        return False
    # Compare timestamps from the same source. Otherwise, or on a tie, use the arrival order.
    if event.source == start.source and event.timestamp != start.timestamp:
        return event.timestamp > start.timestamp
    return item.index > turn.index


def vacates_seat(event: ModelEvent, start: ModelEvent) -> bool:
    """Whether the event removes this turn's player or closes their table."""
    same_player = (event.seat, event.data.get("player_id")) == (start.seat, start.data["player_id"])
    return event.table == start.table and (
        event.type == "table.closed" or (event.type == "seat.vacated" and same_player)
    )


def is_outdated(history: History, item: Arrival, turn: Arrival) -> bool:
    """Whether a departure is dated before a turn start already received from its source."""
    return any(
        start.index < item.index
        and start.event.source == item.event.source
        and start.event.timestamp > item.event.timestamp
        for start in new_starts(history, turn.event.table, turn.event.seat)
    )


def extends(item: Arrival, turn: Arrival) -> bool:
    event, start = item.event, turn.event
    return (
        event.type == "turn.extended"
        and (event.table, event.seat) == (start.table, start.seat)
        and event.data["turn_id"] == start.data["turn_id"]
    )


def paused_since(turn: Arrival, known: list[Arrival]) -> int | None:
    """Return when the current table pause began, or None."""
    latest: dict[str, tuple[int, bool]] = {}
    paused: int | None = None
    for item in known:
        event = item.event
        if event.table != turn.event.table:
            continue
        if event.type == "table.closed":
            paused = None
        elif event.type in ("table.paused", "table.resumed"):
            report = (event.timestamp, event.type == "table.resumed")
            if report > latest.get(event.source, (report[0] - 1, False)):
                latest[event.source] = report
                paused = None if report[1] else item.time
    return paused


def earlier_pauses(
    turn: Arrival, known: list[Arrival], paused_at: int | None
) -> list[tuple[int, int]]:
    """Return the table's pauses before the turn."""
    pauses: list[tuple[int, int]] = []
    start: int | None = None
    for number, item in enumerate(known):
        paused = paused_since(turn, known[: number + 1])
        if start is None and paused is not None:
            start = max(paused, pauses[-1][1] if pauses else 0)
        elif start is not None and paused is None:
            pauses.append((start, max(start, item.at)))
            start = None
    return pauses if start is None or paused_at is None else [*pauses, (start, paused_at)]
