"""Checks a finished run's invariants against its journals, queues and published messages.

Expected outputs come from `Replay`, which applies each queue's messages in order, using the broker
timestamps as arrival times.

A tick is a timer message that a worker sends through a shard's queue. A storm hold postpones a
decision when many players disconnect at once.

A probe is an empty message with which a standby worker checks whether it is the active consumer.
"""

from __future__ import annotations

import json
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import Any

from actors.broker.memory.queues import Stream
from actors.broker.slots import GROUPS, is_routed_correctly, slot_of
from actors.broker.topology import AUDIT, DEAD_LETTER_EXCHANGE, DEAD_LETTERS, DECISIONS, PROBE_TYPE
from actors.broker.transport import Delivery, Message
from actors.worker import messages
from actors.worker.journal import records
from actors.worker.journal.reader import FencingFilter
from actors.worker.processor import dedup_key
from actors.worker.ticks import TICK_TYPE
from statecharts.base.states import State
from statecharts.base.time import MILLISECOND, from_rfc3339, from_seconds, to_rfc3339
from statecharts.messages.errors import EventRejectedError
from statecharts.messages.events import decode
from statecharts.messages.outputs import ConnectionStorm, Output, SeatChanged
from statecharts.model.context import Outage
from tests.simulation.plan import START
from tests.simulation.recorder import DeadlinesFired, EventApplied, Operation, OutageApplied
from tests.simulation.replay import Arrival, Baseline, Replay
from tests.simulation.world import BACKEND, World
from tests.support.audit import audit_records

TRACE_ATTRIBUTES = ("traceparent", "tracestate")
_JSON = json.JSONDecoder()
Decisions = dict[tuple[str, str], dict[str, Any]]
"""Decision payloads by table id and turn id."""


@dataclass(slots=True)
class JournalHistory:
    """A shard's committed records and the operations behind them, in order."""

    records: list[dict[str, Any]] = field(default_factory=list)
    operations: list[Operation] = field(default_factory=list)
    operation_counts: list[int] = field(default_factory=list)
    """The cumulative number of operations at each record."""
    new_key_counts: list[int] = field(default_factory=list)
    """The number of deduplication keys that each record adds."""

    @property
    def outbox(self) -> Iterator[Message]:
        """All committed outgoing messages."""
        for record in self.records:
            for entry in record["outbox"]:
                yield records.load_outbox_entry(entry).message

    @property
    def outages(self) -> list[Outage]:
        """All committed outages."""
        return [
            operation.outage
            for operation in self.operations
            if isinstance(operation, OutageApplied)
        ]


class Oracle:
    """Checks one run."""

    def __init__(self, world: World) -> None:
        self.violations: list[str] = []
        self._world = world
        self._has_broker_timestamps = world.plan.options.trust_broker_timestamps
        self._published = [entry.message for entry in world.broker.history[BACKEND]]

    def check(self) -> list[str]:
        """Return the invariant violations."""
        self._check_published()
        outbox: list[Message] = []
        for shard in range(self._world.layout.shards):
            queue, journal = self._world.layout.queue(shard), self._world.layout.journal(shard)
            if queue not in self._world.broker.history:
                continue
            history = self._read_journal(journal)
            outbox += history.outbox
            arrivals = [*self._arrivals(queue, self._world.layout.slots(shard))]
            self._check_processed(queue, history, arrivals)
            self._check_order(queue, history, arrivals)
            if self._has_broker_timestamps:
                self._check_times(queue, history, arrivals)
                self._check_ticks(queue, history)
                self._check_outages(queue, history)
                self._check_outcome(queue, history, arrivals)
        self._check_outbox(outbox)
        return self.violations

    def _report(self, violation: str) -> None:
        self.violations.append(violation)

    # -- Outputs

    def _check_published(self) -> None:
        """Check that a turn has at most one decision, and an id or `seq` at most one body."""
        by_id: dict[str | None, Message] = {}
        decided: dict[tuple[str, str], bytes] = {}
        numbers: dict[tuple[str, int, int], bytes] = {}
        for message in self._published:
            event = json.loads(message.body)
            first = by_id.setdefault(message.id, message)
            # A duplicate of an invalid message is rejected again, with a different time.
            is_rejection = event["type"] == "seatwarden.event.refused.v1"
            if first.body != message.body and not is_rejection:
                self._report(f"two messages with the same id: {first.body!r} and {message.body!r}")
            data = event["data"]
            if event["type"] == "seatwarden.decision.made.v1":
                turn = (data["table_id"], data["turn_id"])
                if decided.setdefault(turn, message.body) != message.body:
                    self._report(f"two decisions for one turn: {decided[turn]!r} {message.body!r}")
            if "seq" in data:
                number = (data["table_id"], data["seat"], data["seq"])
                if numbers.setdefault(number, message.body) != message.body:
                    self._report(
                        f"two messages with the same seq: {numbers[number]!r} {message.body!r}"
                    )

    def _check_outbox(self, outbox: list[Message]) -> None:
        """Check that exactly the committed messages were published."""
        committed = {message.body for message in outbox if message.exchange == DECISIONS}
        published = {message.body for message in self._published}
        for body in published - committed:
            self._report(f"published but not committed: {body!r}")
        for body in committed - published:
            self._report(f"committed but never published: {body!r}")
        audit = audit_records(self._world.broker.messages(AUDIT))
        audited = {record["id"] for record in audit}
        expected = {
            record["id"] for record in (*map(json.loads, committed), *audit_records(outbox))
        }
        if audited != expected:
            self._report(f"the audit stream and the journals differ in {audited ^ expected}")
        dead = {message.body for message in outbox if message.exchange == DEAD_LETTER_EXCHANGE}
        dead_lettered = {entry.message.body for entry in self._world.broker.history[DEAD_LETTERS]}
        if dead != dead_lettered:
            self._report(f"dead letters {dead_lettered}, the journals have {dead}")

    # -- Inputs

    def _read_journal(self, journal: str) -> JournalHistory:
        stream = self._world.broker.directory[journal]
        assert isinstance(stream, Stream)
        fence, history = FencingFilter(known_committed=True), JournalHistory()
        part = self._world.plan.sizes.get(
            "actors.worker.journal.records.MAX_PART_BYTES", records.MAX_PART_BYTES
        )
        for offset, message in stream._messages.items():
            delivery = Delivery(
                0, message.exchange, message.routing_key, message.body,
                kind=message.kind, headers=message.headers, offset=offset,
            )  # fmt: skip
            for record in fence.feed(delivery):
                history.records.append(records.parse(record.body))
                first = record.number - (len(record.body) - 1) // part
                key = journal, record.epoch, first
                history.operations += self._world.recording.operations.get(key, ())
                history.operation_counts.append(len(history.operations))
                history.new_key_counts.append(self._world.recording.new_key_counts.get(key, 0))
        return history

    def _arrivals(self, queue: str, slots: range) -> Iterator[Arrival]:
        watermark = 0
        for entry in self._world.broker.history[queue]:
            message = entry.message
            if message.kind == PROBE_TYPE:
                continue
            watermark = max(watermark, entry.at)
            if message.kind == TICK_TYPE:
                continue
            group = GROUPS.get(message.routing_key.partition(".")[0])
            for body in _elements(message.body):
                table = re.search(rb'"subject": "([^/"]*)', body)
                slot = slot_of(table[1].decode()) if table else -1
                if group is None or (slot if slot in group else group[0]) in slots:
                    yield _decode_arrival(replace(message, body=body), watermark)

    def _check_processed(
        self, queue: str, history: JournalHistory, arrivals: list[Arrival]
    ) -> None:
        """Check that every message was committed and every event applied at most once per copy."""
        committed = Counter(self._new_keys(history))
        acknowledged = Counter(
            _key(message)
            for message in self._world.broker.acknowledged[queue]
            if message.kind not in {TICK_TYPE, PROBE_TYPE}
        )
        for key, count in acknowledged.items():
            if committed[key] < count:
                self._report(f"{queue}: {count} acknowledged, {committed[key]} committed")
        copies = Counter(
            _key(entry.message)
            for entry in self._world.broker.history[queue]
            if entry.message.kind not in {TICK_TYPE, PROBE_TYPE}
        )
        for key, count in copies.items():
            if committed[key] < count:
                self._report(f"{queue}: {count} arrived, {committed[key]} committed")
        applied = Counter(
            operation.event
            for operation in history.operations
            if isinstance(operation, EventApplied)
        )
        applicable = Counter(arrival.event.id for arrival in arrivals if arrival.event)
        for event, count in applied.items():
            if count > applicable[event]:
                self._report(f"{queue}: {event} applied {count} times, sent {applicable[event]}")
        for event in applicable.keys() - applied.keys():
            self._report(f"{queue}: {event} was never applied")

    def _new_keys(self, history: JournalHistory) -> Iterator[str]:
        """Yield the keys that each record adds, skipping the older keys that it repeats."""
        for record, new in zip(history.records, history.new_key_counts, strict=True):
            yield from record["dedup_keys"][len(record["dedup_keys"]) - new :]

    def _check_order(self, queue: str, history: JournalHistory, arrivals: list[Arrival]) -> None:
        """Check that events were applied in queue order."""
        applied = dict.fromkeys(
            operation.event
            for operation in history.operations
            if isinstance(operation, EventApplied)
        )
        queued = dict.fromkeys(arrival.event.id for arrival in arrivals if arrival.event)
        if [*applied] != [event_id for event_id in queued if event_id in applied]:
            self._report(f"{queue}: order {[*applied]}, in the queue {[*queued]}")

    def _check_times(self, queue: str, history: JournalHistory, arrivals: list[Arrival]) -> None:
        """Check arrival times, and that no deadline fired ahead of an earlier event."""
        timestamps: dict[str, set[int]] = defaultdict(set)
        for arrival in arrivals:
            if arrival.event:
                timestamps[arrival.event.id].add(arrival.at * MILLISECOND)
        waiting = [(min(at), event) for event, at in timestamps.items()]
        waiting.sort(reverse=True)
        applied: set[str] = set()
        for operation in history.operations:
            if isinstance(operation, EventApplied):
                applied.add(operation.event)
                if operation.arrival not in timestamps[operation.event]:
                    self._report(
                        f"{queue}: {operation} has broker timestamps {timestamps[operation.event]}"
                    )
            elif isinstance(operation, DeadlinesFired):
                while waiting and waiting[-1][0] < operation.before:
                    _, event = waiting.pop()
                    if event not in applied:
                        self._report(f"{queue}: {operation}, but {event} was not read")

    def _check_ticks(self, queue: str, history: JournalHistory) -> None:
        """Check that nothing comes between the batches of one tick, even across a crash."""
        for first, second in pairwise(history.operations):
            is_unfinished = isinstance(first, DeadlinesFired) and first.has_more
            if is_unfinished and not isinstance(second, DeadlinesFired):
                self._report(f"{queue}: {second} interrupted {first}")

    def _check_outages(self, queue: str, history: JournalHistory) -> None:
        """Check that every long gap between ticks is an outage, during which nothing is decided."""
        options = self._world.plan.options
        skew = max(map(abs, self._world.plan.clock_offsets), default=0)
        max_gap = from_seconds(options.outage_threshold_seconds) + 2 * skew
        last_tick: int | None = history.records[0]["last_heartbeat"] if history.records else None
        outages: list[Outage] = []
        operations = iter(history.operations)
        done = 0
        for record, upto in zip(history.records, history.operation_counts, strict=True):
            earlier = list(outages)  # A record's decisions may precede its own outages.
            for _ in range(upto - done):
                operation = next(operations)
                if isinstance(operation, OutageApplied):
                    outages.append(operation.outage)
                if not isinstance(operation, DeadlinesFired):
                    continue
                if last_tick is not None and operation.before - last_tick > max_gap:
                    covering = [
                        outage for outage in outages if outage.start <= last_tick < outage.end
                    ]
                    if not covering:
                        gap = f"{_elapsed(last_tick)} to {_elapsed(operation.before)}"
                        self._report(f"{queue}: undetected outage, {gap}")
                last_tick = max(operation.before, last_tick or 0)
            done = upto
            for decision in _decisions(
                records.load_outbox_entry(entry).message for entry in record["outbox"]
            ):
                at = from_rfc3339(decision["deadline"])
                if any(outage.start <= at < outage.end for outage in earlier):
                    self._report(f"{queue}: decided during an outage: {decision}")

    # -- Comparison with the reference model

    def _check_outcome(self, queue: str, history: JournalHistory, arrivals: list[Arrival]) -> None:
        """Compare the committed outputs with replays with and without the run's outages."""
        outgoing = [message for message in history.outbox if message.exchange == DECISIONS]
        dead = Counter(
            message.body for message in history.outbox if message.exchange == DEAD_LETTER_EXCHANGE
        )
        replay = Replay(self._world.plan, history.operations)
        expected = self._normalize(output.cloudevent() for output in replay.feed(arrivals))
        self.violations += [
            f"internal error in the replay: {error!r}" for error in replay.shard.internal_errors
        ]
        actual = self._normalize(json.loads(message.body) for message in outgoing)
        for seat in sorted(expected.keys() | actual.keys()):
            if expected[seat] != actual[seat]:
                self._report(f"{queue}: {seat}: {_difference(expected[seat], actual[seat])}")
        copies = Counter(arrival.message.body for arrival in arrivals)
        if dead.keys() != replay.rejected:
            self._report(f"{queue}: dead letters {dead}, expected {replay.rejected}")
        for body, count in dead.items():
            if count > copies[body]:
                self._report(f"{queue}: {count} dead letters of {copies[body]} {body!r}")
        outputs = Baseline(self._world.plan, history.operations).feed(arrivals)
        self._compare(
            queue,
            outputs,
            {_turn(decision): decision for decision in _decisions(outgoing)},
            history,
        )

    def _compare(
        self, queue: str, outputs: list[Output], actual: Decisions, history: JournalHistory
    ) -> None:
        baseline, without_hold = self._decided(outputs), _deadlines_without_hold(outputs)
        for turn, decision in actual.items():
            expected = baseline.get(turn)
            if not history.outages:
                if expected is None or {**expected, "late_ms": 0} != {**decision, "late_ms": 0}:
                    self._report(f"{queue}: {decision}, baseline {expected}")
                continue
            earliest = expected and expected["deadline"]
            if decision["connected"]:  # A disconnect storm holds only disconnected players.
                earliest = without_hold.get(turn, earliest)
            if earliest is None or decision["deadline"] < earliest:
                self._report(
                    f"{queue}: an outage shortened a turn: {decision}, baseline {expected}"
                )
        if not history.outages:
            for turn in baseline.keys() - actual.keys():
                self._report(f"{queue}: undecided, baseline {baseline[turn]}")

    def _normalize(self, events: Iterable[dict[str, Any]]) -> dict[str, list[str]]:
        by_subject: dict[str, list[str]] = defaultdict(list)
        for event in events:
            if event["type"] != "seatwarden.event.refused.v1":
                data = {**event["data"], "late_ms": 0, "type": event["type"], "at": event["time"]}
                data |= {name: event[name] for name in TRACE_ATTRIBUTES if name in event}
                by_subject[event.get("subject", "storms")].append(json.dumps(data))
        return by_subject

    def _decided(self, outputs: Iterable[Output]) -> Decisions:
        outgoing = (messages.output_message(output) for output in outputs)
        return {_turn(decision): decision for decision in _decisions(outgoing)}


def _elements(body: bytes) -> list[bytes]:
    """Split a batch into its elements, independently of the code under test.

    Any other body is returned as a single element.
    """
    if not body.startswith(b"[") or body == b"[]":
        return [body]
    # Latin-1 and a same-length substitute for the invalid element preserve byte offsets.
    text = body.decode("latin-1").replace("{\xff}", "[1]")
    elements, position = [], 1
    while True:
        position += len(text[position:]) - len(text[position:].lstrip())
        end = _JSON.raw_decode(text, position)[1]
        elements.append(body[position:end])
        position = end + len(text[end:]) - len(text[end:].lstrip())
        if text[position] == "]":
            return elements
        position += 1


def _decode_arrival(message: Message, at: int) -> Arrival:
    try:
        event = decode(message.body)
    except EventRejectedError:
        return Arrival(message, at, None)
    is_correct = is_routed_correctly(message.routing_key, event.table_id)
    is_rerouted = not is_correct and messages.REROUTED not in message.headers
    return Arrival(message, at, None if is_rerouted else event, is_rerouted)


def _decisions(outgoing: Iterable[Message]) -> Iterator[dict[str, Any]]:
    for message in outgoing:
        if message.routing_key.startswith("decision.made."):
            yield json.loads(message.body)["data"]


def _deadlines_without_hold(outputs: Iterable[Output]) -> dict[tuple[str, str], str]:
    """Return when each turn held by a disconnect storm would otherwise have been decided."""
    ends, deadlines = set[int](), dict[tuple[str, str], str]()
    for output in outputs:
        if isinstance(output, ConnectionStorm) and output.held_until is not None:
            ends.add(output.held_until)
        if (
            isinstance(output, SeatChanged)
            and output.to is State.DISCONNECTION_GRACE
            and output.until in ends
        ):
            deadlines.setdefault((output.table_id or "", output.turn_id), to_rfc3339(output.at))
    return deadlines


def _turn(decision: dict[str, Any]) -> tuple[str, str]:
    return decision["table_id"], decision["turn_id"]


def _key(message: Message) -> str:
    return dedup_key(Delivery(0, message.exchange, message.routing_key, message.body))


def _elapsed(time: int) -> str:
    return f"{(time - START) / 1_000_000:.6f}"


def _difference(expected: list[str], actual: list[str]) -> str:
    pairs = zip(expected, actual, strict=False)
    same = next((n for n, (a, b) in enumerate(pairs) if a != b), min(len(expected), len(actual)))
    return f"expected {expected[same : same + 1]}, got {actual[same : same + 1]} (at {same})"
