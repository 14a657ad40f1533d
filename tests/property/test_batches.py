"""However events are put into batches: the same comes of them as of each by itself."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

import structlog
from hypothesis import given
from hypothesis import strategies as st

from actors.broker.slots import BROADCAST_KEY, routing_key
from actors.broker.topology import EVENTS
from actors.broker.transport import Delivery, Message
from actors.shard.shard import Shard
from actors.shard.snapshots import ShardSnapshot, dump, load
from actors.worker.journal import Record
from actors.worker.mailbox import Received
from actors.worker.options import Options
from actors.worker.processor import DeliveryProcessor
from actors.worker.telemetry.metrics import Metrics
from actors.worker.ticks import Ticker
from statecharts.base.time import MILLISECOND, SECOND
from statecharts.messages.batches import Batch, is_batch, split
from statecharts.messages.errors import EventRejectedError
from statecharts.messages.events import decode
from tests.property.model import ModelEvent
from tests.property.strategies import SEAT_EVENTS
from tests.property.world import POLICIES, START, encoded
from tests.support.messages import BODIES, JSON_VALUES
from tests.support.telemetry import counts

IN_A_BATCH = re.compile(r"batch element at index \d+: ")
LOG = structlog.wrap_logger(structlog.ReturnLogger())
QUEUE = "shard"
KEYS = st.sampled_from([routing_key("t1")] * 8 + [routing_key("another"), BROADCAST_KEY])


@st.composite
def lives(draw: st.DrawFn) -> bytes:
    """An event of one seat's life, mostly of the same few turns and sessions."""
    name, data, _, late = draw(SEAT_EVENTS.filter(lambda one: one[0] != "interruption"))
    stamp = START + draw(st.integers(0, 20)) * SECOND - late * SECOND
    id_ = f"e{draw(st.integers(0, 99))}"
    return encoded(ModelEvent(name, stamp, data, seat=1, id=id_, source="/source"))


@dataclass
class Group:
    """What arrives at one instant."""

    pause: int
    """Seconds since the one before."""
    bodies: Sequence[tuple[bytes, bool]]
    """Each message, and whether it begins a new batch."""
    key: str
    stamp: bool
    """Whether the broker has stamped it."""
    is_taken_over: bool
    """A new owner comes after it, and is delivered all of it again."""


GROUPS = st.lists(
    st.builds(
        Group,
        st.sampled_from([0, 1, 5]),
        st.lists(st.tuples(lives() | lives() | BODIES, st.booleans()), min_size=1, max_size=8),
        KEYS,
        st.booleans(),
        st.booleans(),
    ),
    max_size=6,
)


@dataclass
class Owner:
    """An intake, and what comes out of it; `take_over` goes on with another from its record."""

    options: Options
    now: int = START
    told: list[Message] = field(default_factory=list)
    figures: Metrics = field(default_factory=Metrics)
    covered: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        self.begin(Record(ShardSnapshot({}, {})))

    def begin(self, record: Record) -> None:
        shard = Shard(POLICIES, max_clock_lag=2 * SECOND, record_histories=True)
        self.intake = DeliveryProcessor(shard, self.options, LOG, self.figures, record, self.now)
        self.ticker = Ticker("owner")

    def tick(self) -> None:
        """Have a tick come through the queue."""
        tick = self.ticker.next(self.now)
        self.intake.arrivals.tick_sent(self.now)
        message = tick.message(QUEUE)
        self.take([Delivery(1, "", QUEUE, message.body, kind=message.kind)])

    def take(self, deliveries: Iterable[Delivery]) -> None:
        for one in deliveries:
            self.told += self.intake.process(Received(self.now, 0, one), self.now, self.ticker)
        self.covered += self.intake.drain_dedup_keys()
        self.intake.report_committed()

    def picture(self) -> str:
        """All that the journal would say, as JSON."""
        mark = self.intake.arrivals.watermark
        picture = replace(self.intake.shard.snapshot(), watermark=mark)
        timelines = [one.as_json() for one in self.intake.shard.drain_timelines()]
        return IN_A_BATCH.sub("", json.dumps([dump(picture), timelines]))

    def take_over(self) -> None:
        picture = replace(self.intake.shard.snapshot(), watermark=self.intake.arrivals.watermark)
        again = load(json.loads(json.dumps(dump(picture))), POLICIES.by_digest)
        alive = self.intake.last_heartbeat
        self.begin(Record(again, dedup_keys=self.covered, dedup_window=1000, last_heartbeat=alive))

    def output(self) -> list[tuple[str, str, str, bytes, dict[str, object]]]:
        """What was told, where, and the headers."""
        return [
            (one.exchange, one.routing_key, one.content_type, _plain(one.body), _headers(one))
            for one in self.told
        ]


def _plain(body: bytes) -> bytes:
    return IN_A_BATCH.sub("", body.decode("latin-1")).encode("latin-1")


def _headers(message: Message) -> dict[str, object]:
    plain = {"detail": IN_A_BATCH.sub("", str(message.headers.get("detail", "")))}
    return {**message.headers, **plain}


def fits(body: bytes) -> bool:
    """Whether bytes can stand among others in a batch, and alone are one message."""
    try:
        return not is_batch(body) and split(b"[" + body + b"]") == [body]
    except EventRejectedError:
        return False


def in_batches(bodies: Sequence[tuple[bytes, bool]]) -> list[bytes]:
    """Return messages: what begins no new batch joins the one before."""
    found: list[list[bytes]] = []
    for body, begins in bodies:
        if begins or not found or not (fits(body) and fits(found[-1][-1])):
            found.append([body])
        else:
            found[-1].append(body)
    return [
        b"[" + b", ".join(many) + b"]" if len(many) > 1 or fits(many[0]) else many[0]
        for many in found
    ]


@given(GROUPS, st.booleans())
def test_a_batch_is_its_events_one_by_one(groups: list[Group], stamps: bool) -> None:
    options = Options(trust_broker_timestamps=stamps)
    together, alone = Owner(options), Owner(options)
    together.tick()
    alone.tick()
    for group in groups:
        for owner, bodies in (
            (alone, [body for body, _ in group.bodies]),
            (together, in_batches(group.bodies)),
        ):
            owner.now += group.pause * SECOND
            headers = {"timestamp_in_ms": owner.now // MILLISECOND} if group.stamp else {}
            deliveries = [
                Delivery(tag, EVENTS, group.key, body, headers=headers)
                for tag, body in enumerate(bodies, 1)
            ]
            owner.take(deliveries)
            if group.is_taken_over:
                owner.take_over()
                before = len(owner.told)
                owner.take(replace(one, redelivered=True) for one in deliveries)
                assert len(owner.told) == before, "it is known"
            owner.tick()
        assert together.output() == alone.output()
        assert together.picture() == alone.picture()
    for owner in (together, alone):
        owner.now += 120 * SECOND
        owner.tick()
    assert together.output() == alone.output()
    assert together.picture() == alone.picture()
    known = ("undecoded", "duplicate")
    assert _without(counts(together.figures.events), known) == _without(
        counts(alone.figures.events), known
    )
    assert counts(together.figures.rejections) == counts(alone.figures.rejections)
    assert counts(together.figures.decisions) == counts(alone.figures.decisions)
    assert not together.intake.shard.internal_errors
    assert (
        counts(together.figures.internal_errors).total()
        == counts(alone.figures.internal_errors).total()
        == 0
    )


def _without(events: dict[tuple[str, str], int], known: tuple[str, str]) -> dict[object, int]:
    """Return the counts but for what came again: batches count once there, being unread."""
    return {key: count for key, count in events.items() if key != known}


@given(
    st.lists(JSON_VALUES, min_size=1, max_size=8), st.sampled_from([None, 1, "\t"]), st.booleans()
)
def test_any_json_is_cut_out_as_it_stands(
    values: list[object], indent: int | str | None, ascii_: bool
) -> None:
    """Of Python's kind of JSON: NaN, lone surrogates and numbers of any size among it."""
    elements = [
        json.dumps(one, indent=indent, ensure_ascii=ascii_).encode("utf-8", "surrogatepass")
        for one in values
    ]
    for between in (b",", b" ,\r\n\t"):
        body = b"[ " + between.join(elements) + b"\n] "
        assert split(body) == elements
        batch = Batch(body)
        assert [batch.element(place) for place in range(len(batch))] == elements


@given(BODIES, st.binary(max_size=4), st.binary(max_size=4))
def test_whatever_bytes_stand_in_a_batch_it_is_refused_or_each_of_its_elements_judged(
    body: bytes, before: bytes, after: bytes
) -> None:
    whole = b"[" + before + b"," + body + after + b"]"
    try:
        batch = Batch(whole)
    except EventRejectedError:
        return
    for place in range(len(batch)):
        element = batch.element(place)
        assert element in whole
        with suppress(EventRejectedError):
            assert batch.event(place) == decode(element)
