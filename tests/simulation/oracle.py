"""What must hold after a run, read from the journals, the queues, and what was published.

The truth is a shard of its own, without a broker, fed with each queue's messages in their order and
with the broker's stamps.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from actors.broker.memory.queues import Stream
from actors.broker.slots import is_routed_correctly
from actors.broker.topology import DEAD_LETTER_EXCHANGE, DEAD_LETTERS, DECISIONS
from actors.broker.transport import Delivery, Message
from actors.worker import messages
from actors.worker.journal import records
from actors.worker.journal.reader import FencingFilter
from actors.worker.processor import dedup_key
from actors.worker.ticks import PROBE_TYPE, TICK_TYPE
from statecharts.base.states import State
from statecharts.base.time import MILLISECOND, from_rfc3339, from_seconds, to_rfc3339
from statecharts.messages.errors import EventRejectedError
from statecharts.messages.events import decode
from statecharts.messages.outputs import ConnectionStorm, Output, SeatChanged
from statecharts.model.context import Outage
from tests.simulation.plan import START
from tests.simulation.recorder import Act, Fired, Noticed, Took
from tests.simulation.replay import Arrived, Replay
from tests.simulation.world import BACKEND, World

TRACE = ("traceparent", "tracestate")
_JSON = json.JSONDecoder()
Decisions = dict[tuple[str, str], dict[str, Any]]
"""By table and turn."""


@dataclass(slots=True)
class Book:
    """One shard's journal: what counts, in its order."""

    records: list[dict[str, Any]] = field(default_factory=list)
    acts: list[Act] = field(default_factory=list)
    at_record: list[int] = field(default_factory=list)
    """How many acts there were up to each record."""
    covers: list[int] = field(default_factory=list)
    """How many of its keys are each record's own."""

    @property
    def outbox(self) -> Iterator[Message]:
        """All that was to be sent."""
        for record in self.records:
            for entry in record["outbox"]:
                yield records.load_outbox_entry(entry).message

    @property
    def interruptions(self) -> list[Outage]:
        """All that were noticed."""
        return [act.interruption for act in self.acts if isinstance(act, Noticed)]


class Oracle:
    """Judges one run."""

    def __init__(self, world: World) -> None:
        self.faults: list[str] = []
        self._world = world
        self._exact = world.plan.options.trust_broker_timestamps
        self._published = [taken.message for taken in world.broker.history[BACKEND]]

    def judge(self) -> list[str]:
        """Return what does not hold."""
        self._check_published()
        outbox: list[Message] = []
        for shard in range(self._world.layout.shards):
            queue, journal = self._world.layout.queue(shard), self._world.layout.journal(shard)
            if queue not in self._world.broker.history:
                continue
            book = self._book(journal)
            outbox += book.outbox
            arrived = [*self._arrived(queue)]
            self._check_covered(queue, book, arrived)
            self._check_order(queue, book, arrived)
            if self._exact:
                self._check_times(queue, book, arrived)
                self._check_interruptions(queue, book)
                self._check_outcome(queue, book, arrived)
        self._check_outbox(outbox)
        return self.faults

    def _fault(self, what: str) -> None:
        self.faults.append(what)

    # -- What was published

    def _check_published(self) -> None:
        """At most one decision a turn, by id and by content; one number, one message."""
        by_id: dict[str | None, Message] = {}
        decided: dict[tuple[str, str], bytes] = {}
        numbers: dict[tuple[str, int, int], bytes] = {}
        for message in self._published:
            event = json.loads(message.body)
            first = by_id.setdefault(message.id, message)
            # A message that comes twice is refused twice, at two instants.
            refusals = event["type"] == "seatwarden.event.refused.v1"
            if first.body != message.body and not refusals:
                self._fault(f"two messages of one id: {first.body!r} and {message.body!r}")
            data = event["data"]
            if event["type"] == "seatwarden.decision.made.v1":
                turn = (data["table_id"], data["turn_id"])
                if decided.setdefault(turn, message.body) != message.body:
                    self._fault(f"two decisions for one turn: {decided[turn]!r} {message.body!r}")
            if "seq" in data:
                number = (data["table_id"], data["seat"], data["seq"])
                if numbers.setdefault(number, message.body) != message.body:
                    self._fault(f"one seq twice: {numbers[number]!r} {message.body!r}")

    def _check_outbox(self, outbox: list[Message]) -> None:
        """What is published stands in records that count, and all of that is published."""
        to_tell = {one.body for one in outbox if one.exchange == DECISIONS}
        told = {one.body for one in self._published}
        for body in told - to_tell:
            self._fault(f"published, but in no record that counts: {body!r}")
        for body in to_tell - told:
            self._fault(f"in a record that counts, but never published: {body!r}")
        dead = {one.body for one in outbox if one.exchange == DEAD_LETTER_EXCHANGE}
        buried = {taken.message.body for taken in self._world.broker.history[DEAD_LETTERS]}
        if dead != buried:
            self._fault(f"dead letters {buried}, the journals have {dead}")

    # -- What was taken

    def _book(self, journal: str) -> Book:
        stream = self._world.broker._directory[journal]
        assert isinstance(stream, Stream)
        counting, book = FencingFilter(proven=True), Book()
        part = self._world.plan.sizes.get(
            "actors.worker.journal.records.MAX_PART_BYTES", records.MAX_PART_BYTES
        )
        for offset, message in stream._messages.items():
            delivery = Delivery(
                0, message.exchange, message.routing_key, message.body,
                kind=message.kind, headers=message.headers, offset=offset,
            )  # fmt: skip
            for found in counting.feed(delivery):
                book.records.append(records.parse(found.body))
                first = found.number - (len(found.body) - 1) // part
                key = journal, found.epoch, first
                book.acts += self._world.traces.acts.get(key, ())
                book.at_record.append(len(book.acts))
                book.covers.append(self._world.traces.covers.get(key, 0))
        return book

    def _arrived(self, queue: str) -> Iterator[Arrived]:
        mark = 0
        for taken in self._world.broker.history[queue]:
            message = taken.message
            if message.kind == PROBE_TYPE:
                continue
            mark = max(mark, taken.at)
            if message.kind == TICK_TYPE:
                continue
            for body in _elements(message.body):
                yield _understood(replace(message, body=body), mark)

    def _check_covered(self, queue: str, book: Book, arrived: list[Arrived]) -> None:
        """What is acknowledged is covered, and each message has got its verdict, once."""
        covered = Counter(self._new_keys(book))
        acknowledged = Counter(
            _key(message)
            for message in self._world.broker.acknowledged[queue]
            if message.kind not in {TICK_TYPE, PROBE_TYPE}
        )
        for key, count in acknowledged.items():
            if covered[key] < count:
                self._fault(f"{queue}: {count} acknowledged, {covered[key]} covered")
        copies = Counter(
            _key(taken.message)
            for taken in self._world.broker.history[queue]
            if taken.message.kind not in {TICK_TYPE, PROBE_TYPE}
        )
        for key, count in copies.items():
            if covered[key] < count:
                self._fault(f"{queue}: {count} arrived, {covered[key]} covered")
        taken = Counter(act.event for act in book.acts if isinstance(act, Took))
        applicable = Counter(one.event.id for one in arrived if one.event)
        for event, count in taken.items():
            if count > applicable[event]:
                self._fault(f"{queue}: {event} applied {count} times, came {applicable[event]}")
        for event in applicable.keys() - taken.keys():
            self._fault(f"{queue}: {event} was never applied")

    def _new_keys(self, book: Book) -> Iterator[str]:
        """Yield the keys that each record covers; some carry older ones, too, before their own."""
        for record, new in zip(book.records, book.covers, strict=True):
            yield from record["dedup_keys"][len(record["dedup_keys"]) - new :]

    def _check_order(self, queue: str, book: Book, arrived: list[Arrived]) -> None:
        """Messages take effect in the order of the queue."""
        took = dict.fromkeys(act.event for act in book.acts if isinstance(act, Took))
        came = dict.fromkeys(one.event.id for one in arrived if one.event)
        if [*took] != [one for one in came if one in took]:
            self._fault(f"{queue}: order {[*took]}, in the queue {[*came]}")

    def _check_times(self, queue: str, book: Book, arrived: list[Arrived]) -> None:
        """Arrivals are the stamps, and no deadline fires before what came before it is read."""
        stamps: dict[str, set[int]] = defaultdict(set)
        for one in arrived:
            if one.event:
                stamps[one.event.id].add(one.at * MILLISECOND)
        waiting = [(min(at), event) for event, at in stamps.items()]
        waiting.sort(reverse=True)
        took: set[str] = set()
        for act in book.acts:
            if isinstance(act, Took):
                took.add(act.event)
                if act.arrival not in stamps[act.event]:
                    self._fault(f"{queue}: {act} is stamped {stamps[act.event]}")
            elif isinstance(act, Fired):
                while waiting and waiting[-1][0] < act.before:
                    _, event = waiting.pop()
                    if event not in took:
                        self._fault(f"{queue}: {act}, but {event} was not read")

    def _check_interruptions(self, queue: str, book: Book) -> None:
        """Each silence is an interruption, and within it nothing is decided."""
        options = self._world.plan.options
        skew = max(map(abs, self._world.plan.ahead), default=0)
        longest = from_seconds(options.outage_threshold_seconds) + 2 * skew
        before: int | None = book.records[0]["last_heartbeat"] if book.records else None
        noticed: list[Outage] = []
        acts = iter(book.acts)
        done = 0
        for record, upto in zip(book.records, book.at_record, strict=True):
            earlier = list(noticed)  # what this record has decided, it may have before it noticed
            for _ in range(upto - done):
                act = next(acts)
                if isinstance(act, Noticed):
                    noticed.append(act.interruption)
                if not isinstance(act, Fired):
                    continue
                if before is not None and act.before - before > longest:
                    kept = [one for one in noticed if one.start <= before < one.end]
                    if not kept:
                        told = f"{_since(before)} to {_since(act.before)}"
                        self._fault(f"{queue}: a silence that nobody noticed, {told}")
                before = max(act.before, before or 0)
            done = upto
            for decision in _decisions(
                records.load_outbox_entry(one).message for one in record["outbox"]
            ):
                at = from_rfc3339(decision["deadline"])
                if any(one.start <= at < one.end for one in earlier):
                    self._fault(f"{queue}: decided within an interruption: {decision}")

    # -- What should have come of it

    def _check_outcome(self, queue: str, book: Book, arrived: list[Arrived]) -> None:
        """Compare with the same arrivals without a broker."""
        told = [one for one in book.outbox if one.exchange == DECISIONS]
        dead = Counter(one.body for one in book.outbox if one.exchange == DEAD_LETTER_EXCHANGE)
        replay = Replay(self._world.plan, book.acts)
        expected = self._in_short(one.cloudevent() for one in replay.feed(arrived))
        self.faults += [
            f"a fault of the shard: {fault!r}" for fault in replay.shard.internal_errors
        ]
        came = self._in_short(json.loads(one.body) for one in told)
        for seat in sorted(expected.keys() | came.keys()):
            if expected[seat] != came[seat]:
                self._fault(f"{queue}: {seat}: {_difference(expected[seat], came[seat])}")
        copies = Counter(one.message.body for one in arrived)
        if dead.keys() != replay.refused:
            self._fault(f"{queue}: dead letters {dead}, expected {replay.refused}")
        for body, count in dead.items():
            if count > copies[body]:
                self._fault(f"{queue}: {count} dead letters of {copies[body]} {body!r}")
        outputs = Replay(self._world.plan).feed(arrived)
        self._compare(queue, outputs, {_turn(one): one for one in _decisions(told)}, book)

    def _compare(self, queue: str, outputs: list[Output], came: Decisions, book: Book) -> None:
        undisturbed, unheld = self._decided(outputs), _unheld(outputs)
        for turn, decision in came.items():
            other = undisturbed.get(turn)
            if not book.interruptions:
                if other is None or {**other, "late_ms": 0} != {**decision, "late_ms": 0}:
                    self._fault(f"{queue}: {decision}, undisturbed {other}")
                continue
            least = other and other["deadline"]
            if decision["connected"]:  # a storm's hold is for who is away
                least = unheld.get(turn, least)
            if least is None or decision["deadline"] < least:
                self._fault(f"{queue}: earlier by an interruption: {decision}, else {other}")
        if not book.interruptions:
            for turn in undisturbed.keys() - came.keys():
                self._fault(f"{queue}: undecided, undisturbed {undisturbed[turn]}")

    def _in_short(self, events: Iterable[dict[str, Any]]) -> dict[str, list[str]]:
        found: dict[str, list[str]] = defaultdict(list)
        for event in events:
            if event["type"] != "seatwarden.event.refused.v1":
                data = {**event["data"], "late_ms": 0, "type": event["type"], "at": event["time"]}
                data |= {name: event[name] for name in TRACE if name in event}
                found[event.get("subject", "storms")].append(json.dumps(data))
        return found

    def _decided(self, outputs: Iterable[Output]) -> Decisions:
        told = (messages.output_message(one) for one in outputs)
        return {_turn(one): one for one in _decisions(told)}


def _elements(body: bytes) -> list[bytes]:
    """Return the events of a batch, or the one that a message is, by another way than the product.

    What stands in a batch is JSON to Python's own reader, which takes NaN, once what is no UTF-8 is
    out of the way.
    """
    if not body.startswith(b"[") or body == b"[]":
        return [body]
    # Each byte a character, and a letter where JSON has none: places stay the same.
    text = body.decode("latin-1").replace("{\xff}", "[1]")
    found, place = [], 1
    while True:
        place += len(text[place:]) - len(text[place:].lstrip())
        end = _JSON.raw_decode(text, place)[1]
        found.append(body[place:end])
        place = end + len(text[end:]) - len(text[end:].lstrip())
        if text[place] == "]":
            return found
        place += 1


def _understood(message: Message, at: int) -> Arrived:
    try:
        event = decode(message.body)
    except EventRejectedError:
        return Arrived(message, at, None)
    right = is_routed_correctly(message.routing_key, event.table_id)
    is_moved = not right and messages.REROUTED not in message.headers
    return Arrived(message, at, None if is_moved else event, is_moved)


def _decisions(told: Iterable[Message]) -> Iterator[dict[str, Any]]:
    for message in told:
        if message.routing_key.startswith("decision.made."):
            yield json.loads(message.body)["data"]


def _unheld(outputs: Iterable[Output]) -> dict[tuple[str, str], str]:
    """Return, of turns that a storm has held, when they would have been decided without it."""
    ends, found = set[int](), dict[tuple[str, str], str]()
    for one in outputs:
        if isinstance(one, ConnectionStorm) and one.held_until is not None:
            ends.add(one.held_until)
        if (
            isinstance(one, SeatChanged)
            and one.to is State.DISCONNECTION_GRACE
            and one.until in ends
        ):
            found.setdefault((one.table_id or "", one.turn_id), to_rfc3339(one.at))
    return found


def _turn(decision: dict[str, Any]) -> tuple[str, str]:
    return decision["table_id"], decision["turn_id"]


def _key(message: Message) -> str:
    return dedup_key(Delivery(0, message.exchange, message.routing_key, message.body))


def _since(instant: int) -> str:
    return f"{(instant - START) / 1_000_000:.6f}"


def _difference(expected: list[str], came: list[str]) -> str:
    pairs = zip(expected, came, strict=False)
    same = next((n for n, (a, b) in enumerate(pairs) if a != b), min(len(expected), len(came)))
    return f"expected {expected[same : same + 1]}, came {came[same : same + 1]} (at {same})"
