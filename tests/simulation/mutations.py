"""Mutations that each remove one safeguard, to prove that the simulation detects its absence."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any
from unittest import mock
from weakref import WeakKeyDictionary

from msgspec import structs

from actors.broker.memory import MemoryConsumer, Stream
from actors.broker.slots import SLOTS
from actors.broker.transport import Delivery, Message
from actors.worker.journal import Journal
from actors.worker.journal.records import RECORD
from actors.worker.lease import Lease
from actors.worker.processor import DeliveryProcessor
from actors.worker.ticks import Ticker
from statecharts import admission
from statecharts.admission import timing
from statecharts.messages.batches import Batch
from statecharts.messages.events import Event
from statecharts.model import seat
from tests.simulation.plan import PREFETCH
from tests.simulation.recorder import RecordingShard


@contextmanager
def _publish_before_commit() -> Iterator[None]:
    """Publish outputs before they are journaled."""
    commit = Lease._commit

    async def publish_then_commit(
        lease: Lease, messages: list[Message], *arguments: Any, **keywords: Any
    ) -> None:
        for message in messages:
            await lease._context.connection.publish(message)
        await commit(lease, messages, *arguments, **keywords)

    with mock.patch.object(Lease, "_commit", publish_then_commit):
        yield


@contextmanager
def _ack_before_commit() -> Iterator[None]:
    """Acknowledge deliveries before they are journaled."""
    next_batch = Lease._next_batch

    def next_batch_and_ack(lease: Lease) -> list[Delivery]:
        batch = next_batch(lease)
        consumer: Any = lease._consumer
        if (last := batch[-1].tag) > 1:
            consumer._connection.sent.put(
                partial(consumer._broker.acknowledge, multiple=True),
                consumer._connection,
                consumer._channel,
                last - 1,
            )
        return batch

    acknowledge = MemoryConsumer.acknowledge

    async def acknowledge_streams_only(
        consumer: MemoryConsumer, tag: int, *, multiple: bool = False
    ) -> None:
        # Shard deliveries were acknowledged above.
        if consumer._channel and isinstance(consumer._channel.store, Stream):
            await acknowledge(consumer, tag, multiple=multiple)

    with (
        mock.patch.object(Lease, "_next_batch", next_batch_and_ack),
        mock.patch.object(MemoryConsumer, "acknowledge", acknowledge_streams_only),
    ):
        yield


@contextmanager
def _confirm_as_commit() -> Iterator[None]:
    """Treat a confirmed record as committed without reading it back."""

    async def commit_on_confirm(journal: Journal, message: Message) -> None:
        await journal._publish(message)
        pending = journal._pending
        is_first = journal._checkpoint.needs_all_keys and not journal._dedup_keys
        if message.kind == RECORD and pending and not pending.read_back.done() and not is_first:
            pending.read_back.set_result(0)

    def send(journal: Journal, message: Message) -> asyncio.Task[None]:
        return journal._spawn(commit_on_confirm(journal, message))

    with mock.patch.object(Journal, "_send", send):
        yield


@contextmanager
def _no_deduplication() -> Iterator[None]:
    """Apply redeliveries again."""
    process = DeliveryProcessor.process

    def mutated_process(
        processor: DeliveryProcessor, delivery: Delivery, *arguments: Any
    ) -> list[Message]:
        return process(processor, structs.replace(delivery, redelivered=False), *arguments)

    with mock.patch.object(DeliveryProcessor, "process", mutated_process):
        yield


@contextmanager
def _wall_clock_deadlines() -> Iterator[None]:
    """Fire deadlines by the wall clock, ahead of the backlog."""
    receive = Ticker.receive

    def receive_as_now(ticker: Ticker, delivery: Delivery) -> int | None:
        return receive(ticker, delivery) and ticker.now()

    with mock.patch.object(Ticker, "receive", receive_as_now):
        yield


@contextmanager
def _backlog_as_outage() -> Iterator[None]:
    """Measure the gaps between the ticks' round trips instead of their confirms."""
    receive, confirm = Ticker.receive, Ticker.confirm

    def receive_as_confirm(ticker: Ticker, delivery: Delivery) -> int | None:
        confirm(ticker)
        return receive(ticker, delivery)

    with (
        mock.patch.object(Ticker, "receive", receive_as_confirm),
        mock.patch.object(Ticker, "confirm"),
    ):
        yield


@contextmanager
def _only_long_handovers() -> Iterator[None]:
    """Let the clocks run during a handover that is shorter than the outage threshold."""
    hand_over = Ticker._hand_over

    def hand_over_if_long(ticker: Ticker, last_tick: int, watermark: int, now: int) -> None:
        if now - last_tick > ticker._threshold:
            hand_over(ticker, last_tick, watermark, now)

    with mock.patch.object(Ticker, "_hand_over", hand_over_if_long):
        yield


@contextmanager
def _trace_not_restored() -> Iterator[None]:
    """Drop a turn's trace context when restoring it."""
    load = seat.load

    def load_without_trace(*arguments: Any) -> seat.Seat:
        restored = load(*arguments)
        restored.turn = restored.turn and structs.replace(restored.turn, trace=None)
        return restored

    with mock.patch.object(seat, "load", load_without_trace):
        yield


@contextmanager
def _refuse_rest_of_batch() -> Iterator[None]:
    """Refuse every event that follows an invalid one in a batch."""
    read = Batch.event

    def read_from_start(batch: Batch, index: int) -> Event:
        for earlier in range(index + 1):
            event = read(batch, earlier)
        return event

    with mock.patch.object(Batch, "event", read_from_start):
        yield


@contextmanager
def _partial_batch_commit() -> Iterator[None]:
    """Commit a batch after its first event and defer the rest to the next delivery."""
    process = DeliveryProcessor.process
    waiting: WeakKeyDictionary[DeliveryProcessor, list[Any]] = WeakKeyDictionary()

    def mutated_process(processor: DeliveryProcessor, *arguments: Any) -> list[Message]:
        rest = waiting.pop(processor, ())
        messages = [message for deferred in rest for message in processor._process_event(*deferred)]
        return [*messages, *process(processor, *arguments)]

    def batch(
        processor: DeliveryProcessor, delivery: Delivery, opened: Batch, now: int
    ) -> list[Message]:
        first, *waiting[processor] = [
            (structs.replace(delivery, body=body), partial(opened.event, index), now)
            for index, body in enumerate(opened.elements)
        ]
        return processor._process_event(*first)

    with (
        mock.patch.object(DeliveryProcessor, "process", mutated_process),
        mock.patch.object(DeliveryProcessor, "_process_batch", batch),
    ):
        yield


def _as_unaffected(*_: object) -> admission.Admission:
    return admission.Admission.NOT_AFFECTED


@dataclass(frozen=True)
class Mutation:
    """A deliberate bug, the violation that it must cause, and the conditions that expose it."""

    patch: Callable[[], AbstractContextManager[object]]
    violation: str
    """A regular expression for the oracle's message."""
    faults: tuple[str, ...]
    options: dict[str, Any] = field(default_factory=dict)
    """Overrides for the plan's worker options."""
    sizes: dict[str, int] = field(default_factory=dict, kw_only=True)
    """Overrides for the plan's constants."""
    first_seed: int = 0
    """Where the search starts. A seed known to expose the bug saves time."""


UNCOMMITTED_OUTPUT = "published but not committed"
CLOCK_RAN = "the clock ran for"
LOST_EVENT = "was never applied"

MUTATIONS = {
    "publish-before-commit": Mutation(
        _publish_before_commit, UNCOMMITTED_OUTPUT, ("crash-at-step", "drop-connection")
    ),
    "ack-before-commit": Mutation(
        _ack_before_commit,
        r"\d+ acknowledged, \d+ committed",
        ("crash-at-step", "drop-connection"),
        # The last delivery of a batch is never acknowledged, so only larger batches lose events.
        {"commit_batch_size": 50, "commit_interval_seconds": 0.5},
        sizes={PREFETCH: 50},
    ),
    "confirm-as-commit": Mutation(_confirm_as_commit, UNCOMMITTED_OUTPUT, ("freeze-and-failover",)),
    "no-deduplication": Mutation(_no_deduplication, r"applied \d+ times", ("requeue", "failover")),
    "wall-clock-deadlines": Mutation(_wall_clock_deadlines, "was not read", ("stream-lag",)),
    "no-outage-detection": Mutation(
        lambda: mock.patch.object(Ticker, "_check_gap"), CLOCK_RAN, ("block", "hold-confirms")
    ),
    "only-long-handovers": Mutation(_only_long_handovers, CLOCK_RAN, ("graceful-restart",)),
    "clock-steps-ignored": Mutation(
        lambda: mock.patch.object(Ticker, "now", lambda ticker: ticker._clock.now()),
        CLOCK_RAN,
        ("clock-step",),
    ),
    "backlog-as-outage": Mutation(_backlog_as_outage, "has no cause", ("stream-lag",)),
    "outage-skips-open-turns": Mutation(
        lambda: mock.patch.object(timing, "admit_outage", _as_unaffected),
        "decided early",
        ("clock-step",),
        first_seed=13,
    ),
    "unfinished-tick": Mutation(
        lambda: mock.patch.object(RecordingShard, "has_overdue", return_value=False),
        "interrupted DeadlinesFired",
        ("crash-at-step", "freeze"),
        {"commit_batch_size": 1},
        first_seed=29,
    ),
    "refuse-rest-of-batch": Mutation(_refuse_rest_of_batch, LOST_EVENT, ("drop-connection",)),
    "partial-batch-commit": Mutation(
        _partial_batch_commit, LOST_EVENT, ("crash-at-step", "drop-connection")
    ),
    "apply-whole-shared-batch": Mutation(
        lambda: mock.patch(
            "actors.worker.processor.DeliveryProcessor._slots",
            property(lambda _: range(SLOTS), lambda _self, _slots: None),
            create=True,
        ),
        r"applied \d+ times, sent 0",
        ("drop-connection",),
        {"shards": 5},
    ),
    "trace-not-restored": Mutation(
        _trace_not_restored,
        r"expected .*traceparent.*, got \['(?!.*traceparent)",
        ("crash", "graceful-restart"),
    ),
}
