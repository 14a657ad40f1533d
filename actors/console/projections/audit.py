"""Statistics of the last hour, built from the audit stream. Times are in microseconds.

A storm is many players disconnecting at once.
"""

from __future__ import annotations

import asyncio
from collections import Counter, OrderedDict, deque
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import pairwise, takewhile
from typing import Any, NamedTuple

import pydantic_core

from actors.broker.clock import Clock
from actors.broker.streams import StreamMissingError
from actors.broker.topology import AUDIT, OUTPUTS_TYPE
from actors.broker.transport import Connection, ConnectionLostError, Delivery, TransportError
from actors.console.projections.reader import StreamReader, read_stream, require_stream
from actors.shard.timeline import parse_records
from statecharts.base.states import State, Trigger
from statecharts.base.time import SECOND, from_rfc3339, to_datetime, to_rfc3339

Record = Mapping[str, Any]
TurnKey = tuple[str, int, str]
"""Table id, seat number and turn id."""

MINUTE = 60 * SECOND
HOUR = 60 * MINUTE
RECENT_MINUTES = 10
LATE_MS = 1000
MAX_SEEN_IDS = 50_000
MAX_TRACKED_TURNS = 20_000
MAX_STORMS = 20

PREFETCH = 16
"""Small, because an audit message can be up to 4 MiB."""
IDLE_SECONDS = 0.3
CURRENT_SECONDS = 6
"""A busy stream is never idle, so loading also ends on reaching a record this recent."""
MAX_LAG_SECONDS = 5.0
RETRY_SECONDS = 5.0

MAX_BYTES = 128 * 1024 * 1024
"""The most history to read at the start. On a busy service this is less than an hour."""
SAMPLE_AGES_SECONDS = (3_600, 2_400, 1_500, 900, 600, 300, 120, 60, 20, 5)
SAMPLE_MESSAGES = 4
SAMPLE_IDLE_SECONDS = 0.02
TAIL_SECONDS = 1.0


def turn_key(data: Record) -> TurnKey:
    """Return the key of the turn that a record's data belongs to."""
    return data["table_id"], data["seat"], data["turn_id"]


def format_time(time: int | None) -> str | None:
    """Format an optional time as RFC 3339."""
    return None if time is None else to_rfc3339(time)


def transitions_taken(data: Record) -> Iterator[tuple[str, int | None]]:
    """Yield the id of each transition in a turn history, with its lateness in ms if it was timed.

    An event that changes the state has both an input entry and a change entry, but counts once.
    """
    entries = data["entries"]
    for index, entry in enumerate(entries):
        if not (transition := entry.get("transition_id")):
            continue
        if entry["kind"] == "transition":
            yield transition, entry.get("late_ms")
        elif entry.get("verdict") == "applied":
            effects = takewhile(lambda later: later["kind"] != "event", entries[index + 1 :])
            changes = [
                effect["transition_id"] for effect in effects if effect["kind"] == "transition"
            ]
            if transition not in changes:
                yield transition, None


@dataclass(slots=True)
class _Bucket:
    """The counts of one minute."""

    decisions: Counter[str] = field(default_factory=Counter)
    late_decisions: int = 0
    max_late_ms: int = 0
    transitions: Counter[str] = field(default_factory=Counter)
    late_transitions: Counter[str] = field(default_factory=Counter)


class HourlyStats:
    """Decisions, transitions and storms in a sliding window of one hour.

    Attributes:
        latest: The time of the newest decision or turn history.
        postponed: The new deadline of each turn that an outage affected.
    """

    def __init__(self, since: int | None = None) -> None:
        """Create empty statistics that ignore decisions and histories before `since`."""
        self.latest = 0
        self.postponed: OrderedDict[TurnKey, int] = OrderedDict()
        self._since = since
        self._buckets: dict[int, _Bucket] = {}
        self._seen_ids: OrderedDict[str, None] = OrderedDict()
        self._counted: OrderedDict[TurnKey, Counter[str]] = OrderedDict()
        self._storms: deque[tuple[int, Record]] = deque(maxlen=MAX_STORMS)

    def add_output(self, event: Record) -> None:
        """Count an event that the service published."""
        match event["type"]:
            case "seatwarden.decision.made.v1" if self._is_new(event["id"]):
                bucket = self._bucket(from_rfc3339(event["time"]))
                late_ms = int(event["data"]["late_ms"])
                bucket.decisions[str(event["data"]["rule"])] += 1
                bucket.late_decisions += late_ms > LATE_MS
                bucket.max_late_ms = max(bucket.max_late_ms, late_ms)
            case "seatwarden.connection.storm.v1" if self._is_new(event["id"]):
                self._storms.append((from_rfc3339(event["time"]), event["data"]))
            case "seatwarden.seat.changed.v1":
                data = event["data"]
                if data["trigger"] == Trigger.OUTAGE and data["until"] is not None:
                    key, deadline = turn_key(data), from_rfc3339(data["until"])
                    self.postponed[key] = max(self.postponed.pop(key, 0), deadline)
                    _trim(self.postponed, MAX_TRACKED_TURNS)

    def add_history(self, record: Record) -> None:
        """Count the transitions in a turn history.

        A decided turn is recorded at the decision and again when it closes. Only the additional
        transitions of the second record are counted.
        """
        if not self._is_new(record["id"]):
            return
        data, bucket = record["data"], self._bucket(from_rfc3339(record["time"]))
        previous, current = self._counted.pop(turn_key(data), Counter[str]()), Counter[str]()
        for transition, late_ms in transitions_taken(data):
            current[transition] += 1
            if current[transition] > previous[transition]:
                bucket.transitions[transition] += 1
                bucket.late_transitions[transition] += (late_ms or 0) > LATE_MS
        changes = [entry for entry in data["entries"] if entry["kind"] == "transition"]
        if changes and changes[-1]["to"] == State.AUTO_ACTION:
            self._counted[turn_key(data)] = current
            _trim(self._counted, MAX_TRACKED_TURNS)

    def window_start(self, now: int) -> int | None:
        """Return the time from which the counts are complete, or None if nothing was read."""
        return None if self._since is None else max(self._since, now - HOUR)

    def decisions(self, now: int) -> dict[str, Any]:
        """Return the number of decisions by rule and by minute, and how late they were."""
        window = self._window(now)
        buckets = [bucket for bucket in window.values() if bucket.decisions]
        by_rule = sum((bucket.decisions for bucket in buckets), Counter[str]())
        return {
            "since": format_time(self.window_start(now)),
            "is_full_hour": self.window_start(now) == now - HOUR,
            "total": by_rule.total(),
            "late": sum(bucket.late_decisions for bucket in buckets),
            "max_late_ms": max((bucket.max_late_ms for bucket in buckets), default=None),
            "by_rule": dict(by_rule.most_common()),
            "minutes": [
                {
                    "at": to_rfc3339(minute * MINUTE),
                    "by_rule": dict(window[minute].decisions) if minute in window else {},
                }
                for minute in range((now - HOUR) // MINUTE + 1, now // MINUTE + 1)
            ],
        }

    def recent(self, now: int) -> dict[str, int]:
        """Return the number of decisions, and of late ones, in the last few minutes."""
        cutoff = now // MINUTE - RECENT_MINUTES
        buckets = [bucket for minute, bucket in self._window(now).items() if minute > cutoff]
        return {
            "minutes": RECENT_MINUTES,
            "decisions": sum(bucket.decisions.total() for bucket in buckets),
            "late": sum(bucket.late_decisions for bucket in buckets),
        }

    def transitions(self, now: int) -> dict[str, dict[str, int]]:
        """Return how often each transition was taken, and how often it was late."""
        buckets = self._window(now).values()
        taken = sum((bucket.transitions for bucket in buckets), Counter[str]())
        late = sum((bucket.late_transitions for bucket in buckets), Counter[str]())
        return {name: {"taken": taken[name], "late": late[name]} for name in sorted(taken)}

    def storms(self, now: int) -> list[dict[str, Any]]:
        """Return the latest storms, newest first."""
        fields = ("gateway", "lost", "open_turns", "held_until", "one_of_them")
        return [
            {
                "at": to_rfc3339(time),
                "policy": data["policy"]["name"],
                **{name: data[name] for name in fields},
            }
            for time, data in sorted(self._storms, key=lambda storm: storm[0], reverse=True)
            if time > now - HOUR
        ]

    def _window(self, now: int) -> dict[int, _Bucket]:
        """Drop expired buckets and return the rest."""
        cutoff = (now - HOUR) // MINUTE
        self._buckets = {key: bucket for key, bucket in self._buckets.items() if key > cutoff}
        return self._buckets

    def _bucket(self, time: int) -> _Bucket:
        self.latest = max(self.latest, time)
        if time < (self._since or 0):
            return _Bucket()
        return self._buckets.setdefault(time // MINUTE, _Bucket())

    def _is_new(self, message_id: str) -> bool:
        """Deduplicate messages, which a shard's new owner may publish again."""
        if message_id in self._seen_ids:
            return False
        self._seen_ids[message_id] = None
        _trim(self._seen_ids, MAX_SEEN_IDS)
        return True


def _trim(items: OrderedDict[Any, Any], limit: int) -> None:
    if len(items) > limit:
        items.popitem(last=False)


class AuditFollower:
    """Follows the audit stream.

    Attributes:
        stats: The statistics, which are replaced when loading finishes.
        error: Why the stream, or a message in it, cannot be read.
        is_loaded: Whether the follower has caught up or failed. Reset if it falls behind.
        offset: The offset of the last message read.
    """

    def __init__(self, clock: Clock) -> None:
        """Create a follower. It reads nothing until `run` is called."""
        self.stats = HourlyStats()
        self.error: str | None = None
        self.is_loaded = False
        self.offset: int | None = None
        self._clock = clock
        self._reader: StreamReader | None = None

    def read_lag(self, now: int) -> float | None:
        """Return how many seconds the console is behind the stream, if known."""
        if self._reader is None:
            return None
        return min(self._reader.backlog_seconds, max(0.0, (now - self.stats.latest) / SECOND))

    async def run(self, connection: Connection) -> None:
        """Follow the stream until cancelled, retrying if it is unreadable.

        Raises:
            ConnectionLostError: If the connection closes.
        """
        while True:
            try:
                await self._follow(connection)
            except ConnectionLostError:
                raise
            except (TransportError, StreamMissingError) as error:
                self.error, self.is_loaded = str(error), True
            finally:
                self._reader = None
            await asyncio.sleep(RETRY_SECONDS)

    async def _follow(self, connection: Connection) -> None:
        await require_stream(connection, AUDIT)
        self.error, self.is_loaded = None, False
        since = await choose_start(connection, self._clock.now())
        stats = HourlyStats(since)
        async with read_stream(connection, AUDIT, to_datetime(since), prefetch=PREFETCH) as reader:
            while True:
                delivery = await reader.next(None if self.is_loaded else IDLE_SECONDS)
                if delivery is not None:
                    self.offset = delivery.offset
                    self._count(stats, delivery)
                self._update_progress(stats, reader, is_idle=delivery is None)

    def _count(self, stats: HourlyStats, delivery: Delivery) -> None:
        try:
            if delivery.kind == OUTPUTS_TYPE:
                for event in pydantic_core.from_json(delivery.body):
                    stats.add_output(event)
            else:
                for record in parse_records(delivery):
                    stats.add_history(record)
        except (LookupError, ValueError, TypeError) as error:
            self.error = f"this version cannot read a message ({type(error).__name__}: {error})"

    def _update_progress(self, stats: HourlyStats, reader: StreamReader, *, is_idle: bool) -> None:
        now = self._clock.now()
        if is_idle or (self.stats is not stats and stats.latest > now - CURRENT_SECONDS * SECOND):
            self.stats, self._reader, self.is_loaded = stats, reader, True
        elif self.stats is stats:
            self.is_loaded = (self.read_lag(now) or 0.0) <= MAX_LAG_SECONDS


class _Sample(NamedTuple):
    time: int
    offset: int
    message_bytes: float


async def choose_start(connection: Connection, now: int) -> int:
    """Return the earliest time in the last hour since which about MAX_BYTES or less was written.

    The volume is estimated between several samples, so that a burst or a pause does not distort
    the result. The last minute is always included.
    """
    samples = []
    for age in SAMPLE_AGES_SECONDS:
        if (sample := await _sample(connection, now - age * SECOND)) is None:
            break
        samples.append(sample)
    budget = float(MAX_BYTES)
    if samples:
        budget -= await _measure_tail(connection, samples[-1].offset)
    for older, newer in reversed(list(pairwise(samples))):
        size = (newer.offset - older.offset) * (older.message_bytes + newer.message_bytes) / 2
        if size > budget:
            fraction = budget / size if budget > 0 else 0.0
            return min(now - MINUTE, newer.time - int(fraction * (newer.time - older.time)))
        budget -= size
    return now - HOUR


async def _sample(connection: Connection, time: int) -> _Sample | None:
    """Measure the first few messages written since a time, if there are any."""
    since, deliveries = to_datetime(time), list[Delivery]()
    async with read_stream(connection, AUDIT, since, prefetch=SAMPLE_MESSAGES) as reader:
        while len(deliveries) < SAMPLE_MESSAGES:
            delivery = await reader.next(SAMPLE_IDLE_SECONDS if deliveries else IDLE_SECONDS)
            if delivery is None:
                break
            deliveries.append(delivery)
    if not deliveries:
        return None
    size = sum(len(delivery.body) for delivery in deliveries)
    return _Sample(time, deliveries[0].offset or 0, size / len(deliveries))


async def _measure_tail(connection: Connection, offset: int) -> int:
    """Return the number of bytes from an offset on, reading for at most TAIL_SECONDS."""
    loop = asyncio.get_running_loop()
    size, deadline = 0, loop.time() + TAIL_SECONDS
    async with read_stream(connection, AUDIT, offset, prefetch=PREFETCH) as reader:
        while loop.time() < deadline and size < MAX_BYTES:
            if (delivery := await reader.next(IDLE_SECONDS)) is None:
                break
            size += len(delivery.body)
    return size
