"""Batching events in any way gives the same results as sending them one by one.

A tick is a timer message that a worker sends through a shard's queue.
"""

import dataclasses
import json
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from unittest import mock

import structlog
from hypothesis import example, given
from hypothesis import strategies as st
from msgspec import structs

from actors.broker.slots import BROADCAST_KEY, routing_key
from actors.broker.topology import ENGINE_EVENTS, EVENT_EXCHANGES, GATEWAY_EVENTS
from actors.broker.transport import Delivery, Message
from actors.shard.snapshots import ShardSnapshot
from actors.timeline.recorder import AuditRecord
from actors.worker.journal import Record
from actors.worker.options import Options
from actors.worker.processor import DeliveryProcessor
from actors.worker.telemetry.metrics import Metrics
from actors.worker.ticks import Ticker
from statecharts.base.time import SECOND
from statecharts.messages.batches import Batch, is_batch, split
from statecharts.messages.errors import EventRefusedError
from statecharts.messages.events import decode
from tests.property.harness import POLICIES, START, encode_event
from tests.property.model import ModelEvent
from tests.property.strategies import SEAT_EVENTS
from tests.support.clock import VirtualClock
from tests.support.messages import BODIES, JSON_VALUES
from tests.support.snapshots import dump, round_trip
from tests.support.telemetry import counts

BATCH_ERROR_PREFIX = re.compile(r"batch element at index \d+: ")
LOG = structlog.wrap_logger(structlog.ReturnLogger())
QUEUE = "shard"
ROUTES = st.sampled_from(
    [(exchange, routing_key("t1")) for exchange in EVENT_EXCHANGES] * 4
    + [(ENGINE_EVENTS, routing_key("another")), (GATEWAY_EVENTS, BROADCAST_KEY)]
)


@st.composite
def seat_events(draw: st.DrawFn) -> bytes:
    """Generate an encoded event for one seat, from a small set of turns and sessions."""
    name, data, _, delay = draw(SEAT_EVENTS.filter(lambda event: event[0] != "outage"))
    timestamp = START + draw(st.integers(0, 20)) * SECOND - delay * SECOND
    id_ = f"e{draw(st.integers(0, 99))}"
    return encode_event(ModelEvent(name, timestamp, data, seat=1, id=id_, source="/source"))


@dataclass
class Group:
    """Messages that arrive at the same time."""

    wait: int
    """Seconds since the previous group."""
    bodies: Sequence[tuple[bytes, bool]]
    """Each message, and whether it begins a new batch."""
    route: tuple[str, str]
    """The exchange and the routing key."""
    fails_over: bool
    """Whether a new worker then takes over and receives the whole group again."""


GROUPS = st.lists(
    st.builds(
        Group,
        st.sampled_from([0, 1, 5]),
        st.lists(
            st.tuples(seat_events() | seat_events() | BODIES, st.booleans()), min_size=1, max_size=8
        ),
        ROUTES,
        st.booleans(),
    ),
    max_size=6,
)


@dataclass
class ShardOwner:
    """A delivery processor and the messages that it has published."""

    clock: VirtualClock = field(default_factory=lambda: VirtualClock(START))
    published: list[Message] = field(default_factory=list)
    metrics: Metrics = field(default_factory=Metrics)
    dedup_keys: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        self.restore(Record(ShardSnapshot({}, {})))

    def restore(self, record: Record) -> None:
        options = Options(all_changes=True, audit_all_turns=True)
        self.processor = DeliveryProcessor(POLICIES, options, LOG, self.metrics, record)
        self.audit: list[AuditRecord] = []
        self.ticker = Ticker("owner", self.clock, 3 * SECOND, None, 0)

    def tick(self) -> None:
        """Deliver a clock tick."""
        message = self.ticker.next(QUEUE)
        self.process([Delivery(1, "", QUEUE, message.body, kind=message.kind)])

    def process(self, deliveries: Iterable[Delivery]) -> None:
        for delivery in deliveries:
            self.published += self.processor.process(delivery, self.clock.now(), self.ticker)
        commit = self.processor.take_commit(lambda _: [])
        self.dedup_keys += commit.record.dedup_keys
        self.audit += commit.audit
        self.processor.reporter.committed()

    def snapshot(self) -> str:
        """Return the shard's state and its completed timelines as JSON."""
        timelines = [record.as_json() for record in self.audit]
        return BATCH_ERROR_PREFIX.sub("", json.dumps([dump(self.state()), timelines]))

    def state(self) -> Record:
        snapshot = self.processor.shard.snapshot()
        recordings, last_tick = self.processor.recorder.snapshot(snapshot), self.processor.last_tick
        return Record(snapshot, last_tick=last_tick, recordings=recordings)

    def fail_over(self) -> None:
        state = self.state()
        round_trip(state)
        self.restore(dataclasses.replace(state, dedup_keys=self.dedup_keys, dedup_window=1000))

    def output(self) -> list[tuple[str, str, str, bytes, dict[str, object]]]:
        """Return the published messages in a comparable form."""
        return [
            (
                message.exchange,
                message.routing_key,
                message.content_type,
                _strip_prefix(message.body),
                _headers(message),
            )
            for message in self.published
        ]


def _strip_prefix(body: bytes) -> bytes:
    return BATCH_ERROR_PREFIX.sub("", body.decode("latin-1")).encode("latin-1")


def _headers(message: Message) -> dict[str, object]:
    stripped = {"detail": BATCH_ERROR_PREFIX.sub("", str(message.headers.get("detail", "")))}
    return {**message.headers, **stripped}


def can_be_batched(body: bytes) -> bool:
    """Return whether the bytes form exactly one batch element and are not a batch themselves."""
    try:
        return not is_batch(body) and split(b"[" + body + b"]") == [body]
    except EventRefusedError:
        return False


def to_batches(bodies: Sequence[tuple[bytes, bool]]) -> list[bytes]:
    """Join the messages into batches where possible, starting a new one at each flag."""
    batches: list[list[bytes]] = []
    for body, starts_batch in bodies:
        if (
            starts_batch
            or not batches
            or not (can_be_batched(body) and can_be_batched(batches[-1][-1]))
        ):
            batches.append([body])
        else:
            batches[-1].append(body)
    return [
        b"[" + b", ".join(batch) + b"]" if len(batch) > 1 or can_be_batched(batch[0]) else batch[0]
        for batch in batches
    ]


@mock.patch("actors.worker.refusals.BYTES_PER_SEPARATE", 1)  # Report each refusal separately.
@given(GROUPS)
@example([Group(0, [(b"\0", True)], (GATEWAY_EVENTS, BROADCAST_KEY), fails_over=False)])
def test_batch_is_equivalent_to_single_events(groups: list[Group]) -> None:
    batched, unbatched = ShardOwner(), ShardOwner()
    batched.tick()
    unbatched.tick()
    for group in groups:
        for owner, bodies in (
            (unbatched, [body for body, _ in group.bodies]),
            (batched, to_batches(group.bodies)),
        ):
            owner.clock.advance(group.wait * SECOND)
            deliveries = [Delivery(tag, *group.route, body) for tag, body in enumerate(bodies, 1)]
            owner.process(deliveries)
            if group.fails_over:
                owner.fail_over()
                before = len(owner.published)
                owner.process(
                    structs.replace(delivery, redelivered=True) for delivery in deliveries
                )
                assert len(owner.published) == before, "redeliveries must be deduplicated"
            owner.tick()
        assert batched.output() == unbatched.output()
        assert batched.snapshot() == unbatched.snapshot()
    for owner in (batched, unbatched):
        owner.clock.advance(120 * SECOND)
        owner.tick()
    assert batched.output() == unbatched.output()
    assert batched.snapshot() == unbatched.snapshot()
    duplicates = ("undecoded", "duplicate")
    assert _without(counts(batched.metrics.events), duplicates) == _without(
        counts(unbatched.metrics.events), duplicates
    )
    assert counts(batched.metrics.refusals) == counts(unbatched.metrics.refusals)
    assert counts(batched.metrics.decisions) == counts(unbatched.metrics.decisions)
    assert (
        counts(batched.metrics.internal_errors).total()
        == counts(unbatched.metrics.internal_errors).total()
        == 0
    )


def _without(events: dict[tuple[str, str], int], duplicates: tuple[str, str]) -> dict[object, int]:
    """Drop the duplicate count, which differs because a redelivered batch counts only once."""
    return {key: count for key, count in events.items() if key != duplicates}


@given(
    st.lists(JSON_VALUES, min_size=1, max_size=8), st.sampled_from([None, 1, "\t"]), st.booleans()
)
def test_split_preserves_element_bytes(
    values: list[object], indent: int | str | None, ascii_: bool
) -> None:
    """The values include NaN and lone surrogates, which can make the whole batch invalid."""
    elements = [
        json.dumps(value, indent=indent, ensure_ascii=ascii_).encode("utf-8", "surrogatepass")
        for value in values
    ]
    for separator in (b",", b" ,\r\n\t"):
        body = b"[ " + separator.join(elements) + b"\n] "
        try:
            assert split(body) == Batch(body).elements == elements
        except EventRefusedError:
            assert re.search(rb"NaN|Infinity|\\ud|\xed", body)


@given(BODIES, st.binary(max_size=4), st.binary(max_size=4))
def test_arbitrary_batch_is_refused_or_decoded_per_element(
    body: bytes, before: bytes, after: bytes
) -> None:
    message = b"[" + before + b"," + body + after + b"]"
    try:
        batch = Batch(message)
    except EventRefusedError:
        return
    for index in range(len(batch)):
        element = batch.elements[index]
        assert element in message
        with suppress(EventRefusedError):
            assert batch.event(index) == decode(element)
