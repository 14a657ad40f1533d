"""Queries on the audit stream, which holds published outputs and the histories of closed turns.

Every query raises `StreamMissingError` if the stream does not exist, and `TransportError` if the
connection fails. Times are microseconds since the Unix epoch.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Collection, Iterable, Iterator, Mapping
from contextlib import asynccontextmanager
from itertools import pairwise
from typing import Any, NamedTuple

import pydantic_core

from actors.broker.streams import find_end_offset, read_range
from actors.broker.topology import AUDIT, OUTPUTS_TYPE
from actors.broker.transport import Connection, Delivery, StreamPosition
from actors.shard import late_reports
from actors.shard.late_reports import LateReportIndex
from actors.shard.timeline import entry_count, parse_records
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND, from_rfc3339, to_datetime
from statecharts.chart import TABLE
from statecharts.effects.turns import open_turn
from statecharts.messages.outputs import DecisionMade, Output, SeatChanged
from statecharts.model.transitions import Transition

Event = Mapping[str, Any]
CLOCK_MARGIN = 60 * SECOND
"""Allowed skew between event times and the broker's clock, which indexes the stream."""
READ_AHEAD = 3600 * SECOND
"""How far past the end of a time range to look for related messages."""
_TurnKey = tuple[str, int, str, str]
_TURN_FIELDS = {"table_id", "seat", "hand_id", "turn_id", "player_id"}
_DECISION_FIELDS = _TURN_FIELDS | {"action", "rule", "policy", "deadline", "late_ms"}
_CHANGE_FIELDS = _TURN_FIELDS | {"to", "trigger", "until"}
_START_TRANSITIONS = {
    entry.id for entry in TABLE if isinstance(entry, Transition) and entry.effect is open_turn
}


class TimeRange(NamedTuple):
    """A half-open time range. None means unbounded."""

    since: int | None = None
    until: int | None = None

    def contains(self, time: int) -> bool:
        """Return whether the range contains a time."""
        return (self.since is None or time >= self.since) and (
            self.until is None or time < self.until
        )


class TurnFilter(NamedTuple):
    """Selects turns by id and by closing time."""

    turn: str | None = None
    table: str | None = None
    hand: str | None = None
    since: int | None = None
    until: int | None = None

    def may_be_in(self, body: bytes) -> bool:
        """Return whether a message contains the ids, which avoids parsing most of the stream."""
        ids = (id_ for id_ in (self.turn, self.table, self.hand) if id_ is not None)
        return all(pydantic_core.to_json(id_) in body for id_ in ids)

    def matches(self, record: Event) -> bool:
        """Return whether the filter selects a turn's record."""
        data = record["data"]
        return (
            self.turn in (None, data["turn_id"])
            and self.table in (None, data["table_id"])
            and self.hand in (None, data["hand_id"])
            and TimeRange(self.since, self.until).contains(from_rfc3339(record["time"]))
        )


class Ending(NamedTuple):
    """How a turn was closed, and when (RFC 3339)."""

    by: str
    """The `by` field of `turn.acted`, or whichever other trigger closed the turn."""
    at: str
    action: str | None = None
    """The action that the engine reported, if any."""


class Decision(NamedTuple):
    """A published decision and its outcome."""

    event: Event
    ending: Ending | None
    """None if the turn is not known to have closed."""
    late_disconnect: Event | None = None
    """A disconnect that was reported only after the decision."""

    @property
    def is_acknowledged(self) -> bool:
        """Whether the engine has reported an action for the turn: this decision or another."""
        return self.ending is not None and self.ending.by in {"decision", "player", "engine"}


class AuditScan:
    """Accumulates the decisions made and the policies used in a time range."""

    def __init__(self, time_range: TimeRange) -> None:
        self._range = time_range
        self._events: dict[_TurnKey, Event] = {}
        self._endings: dict[_TurnKey, Ending] = {}
        self._late_reports = LateReportIndex()
        self.latest = 0
        """The latest event time seen."""
        self.policies: Counter[tuple[str, str]] = Counter()
        """Record counts by policy name and digest."""
        self.defaults: Counter[tuple[str, str]] = Counter()
        """The same counts, for turns that did not request a policy."""

    @property
    def is_past_range(self) -> bool:
        """Whether later messages can no longer concern the range."""
        return self._range.until is not None and self.latest > self._range.until + READ_AHEAD

    def add(self, delivery: Delivery) -> None:
        """Process an audit message. Unknown messages are ignored."""
        for event in parse_outputs(delivery, DecisionMade, _DECISION_FIELDS):
            at = self._observe_time(event)
            if self._range.contains(at):
                self._events.setdefault(_turn_key(event), event)
        self._late_reports.update(parse_records(delivery, late_reports.TYPE))
        for record in parse_records(delivery):
            if self._range.contains(self._observe_time(record)):
                policy = record["data"]["policy"]
                key = policy["name"], policy["digest"]
                self.policies[key] += 1
                self.defaults[key] += _uses_default_policy(record["data"]["entries"])
            entries = record["data"]["entries"]
            if find_decision(entries) and (ending := find_ending(entries)):
                self._endings[_turn_key(record)] = ending

    def decisions(self) -> list[Decision]:
        """Return the decisions in deadline order, without duplicates."""
        found = [
            Decision(event, self._endings.get(turn), self._late_reports.find(event["data"]))
            for turn, event in self._events.items()
        ]
        return sorted(found, key=lambda decision: from_rfc3339(decision.event["data"]["deadline"]))

    def _observe_time(self, event: Event) -> int:
        at = from_rfc3339(event["time"])
        self.latest = max(self.latest, at)
        return at


@asynccontextmanager
async def read_audit(
    connection: Connection, since: int | None, margin: int = 0
) -> AsyncIterator[AsyncIterator[Delivery]]:
    """Read from `margin` before `since`, or from the start, to the stream's current end."""
    start: StreamPosition = "first" if since is None else to_datetime(since - margin)
    async with read_range(
        connection, AUDIT, start, await find_end_offset(connection, AUDIT)
    ) as deliveries:
        yield deliveries


def parse_outputs(
    delivery: Delivery, kind: type[Output], fields: Collection[str]
) -> Iterator[Event]:
    """Yield the outputs in an audit message that are of type `kind` and have all `fields`."""
    type_ = f"seatwarden.{kind.name}.v1"
    if delivery.kind != OUTPUTS_TYPE or type_.encode() not in delivery.body:
        return
    try:
        batch = pydantic_core.from_json(delivery.body)
    except ValueError:
        return
    for event in batch if isinstance(batch, list) else ():
        if (
            isinstance(event, dict)
            and event.get("type") == type_
            and event["data"].keys() >= set(fields)
        ):
            yield event


async def search(connection: Connection, turns: TurnFilter) -> list[Event]:
    """Return the most complete record of each selected turn, with any late report merged in."""
    found: list[Event] = []
    reports = LateReportIndex()
    async with read_audit(connection, turns.since) as deliveries:
        async for delivery in deliveries:
            if turns.may_be_in(delivery.body):
                found += filter(turns.matches, parse_records(delivery))
                reports.update(parse_records(delivery, late_reports.TYPE))
    return [reports.merge(record) for record in most_complete(found)]


def most_complete(histories: Iterable[Event]) -> list[Event]:
    """Keep the most complete record of each turn, in order of first appearance."""
    kept: dict[_TurnKey, Event] = {}
    for record in histories:
        key = _turn_key(record)
        if key not in kept or entry_count(record) > entry_count(kept[key]):
            kept[key] = record
    return list(kept.values())


async def scan_decisions(
    connection: Connection, time_range: TimeRange, limit: int | None = None
) -> AuditScan:
    """Collect the decisions in a time range, reading at most `limit` messages."""
    scan, count = AuditScan(time_range), 0
    async with read_audit(connection, time_range.since, margin=CLOCK_MARGIN) as deliveries:
        async for delivery in deliveries:
            scan.add(delivery)
            count += 1
            if scan.is_past_range or count == limit:
                break
    return scan


async def moved_deadlines(connection: Connection, time_range: TimeRange) -> list[Event]:
    """Return the distinct state changes in which an outage moved a deadline, oldest first."""
    found: dict[str, Event] = {}
    async with read_audit(connection, time_range.since, margin=CLOCK_MARGIN) as deliveries:
        async for delivery in deliveries:
            latest = 0
            for event in parse_outputs(delivery, SeatChanged, _CHANGE_FIELDS):
                latest = from_rfc3339(event["time"])
                if event["data"]["trigger"] == Trigger.OUTAGE and time_range.contains(latest):
                    found.setdefault(event["id"], event)
            if time_range.until is not None and latest > time_range.until + READ_AHEAD:
                break
    return sorted(found.values(), key=lambda event: from_rfc3339(event["time"]))


def _turn_key(event: Event) -> _TurnKey:
    data = event["data"]
    return data["table_id"], data["seat"], data["hand_id"], data["turn_id"]


def _uses_default_policy(entries: list[dict[str, Any]]) -> bool:
    starts = (
        entry
        for entry in entries
        if entry["kind"] == "event" and entry["transition_id"] in _START_TRANSITIONS
    )
    return any("policy" not in start["payload"] for start in starts)


def find_decision(entries: list[Event]) -> Event | None:
    """Return the decision entry of a turn's record, if it has one."""
    return next((entry for entry in entries if entry["kind"] == "decision"), None)


def find_ending(entries: list[Event]) -> Ending | None:
    """Return how a turn was closed, or None if its record ends before that."""
    for cause, entry in pairwise([{}, *entries]):
        if entry["kind"] == "transition" and entry["to"] == "idle":
            if cause.get("type") == entry["trigger"] == "turn.acted":
                payload = cause["payload"]
                return Ending(payload["by"], entry["at"], payload.get("action"))
            return Ending(entry["trigger"], entry["at"])
    return None
