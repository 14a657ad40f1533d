"""Mutations that each remove one safeguard, to prove that the simulation detects its absence."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any
from unittest import mock
from weakref import WeakKeyDictionary

from actors.broker.memory import MemoryConsumer
from actors.broker.memory.queues import Reader
from actors.broker.transport import Delivery, Message
from actors.worker.journal import Journal
from actors.worker.journal.records import RECORD
from actors.worker.lease import Lease
from actors.worker.mailbox import Received
from actors.worker.processor import DeliveryProcessor, _element
from statecharts.messages.batches import Batch
from statecharts.messages.errors import EventRejectedError
from statecharts.messages.events import Event
from statecharts.model import seat
from statecharts.model.seat import Turn


@contextmanager
def _publish_before_commit() -> Iterator[None]:
    """Publish outputs before they are journaled."""
    commit = Lease._commit

    async def commits(lease: Lease, messages: list[Message]) -> None:
        for message in messages:
            await lease._context.connection.publish(message)
        await commit(lease, messages)

    with mock.patch.object(Lease, "_commit", commits):
        yield


@contextmanager
def _ack_before_commit() -> Iterator[None]:
    """Acknowledge deliveries before they are journaled."""
    next_group = Lease._next_batch

    def takes(lease: Lease) -> tuple[list[Received], list[Delivery]]:
        group, suspects = next_group(lease)
        consumer: Any = lease._consumer
        if (last := group[-1].delivery.tag) > 1:
            consumer._connection.send(
                partial(consumer._broker.acknowledge, multiple=True),
                consumer._connection,
                consumer._registered,
                last - 1,
            )
        return group, suspects

    acknowledge = MemoryConsumer.acknowledge

    async def acknowledges(consumer: MemoryConsumer, tag: int, *, multiple: bool = False) -> None:
        if isinstance(consumer._registered, Reader):  # of a shard's queue it has been done
            await acknowledge(consumer, tag, multiple=multiple)

    with (
        mock.patch.object(Lease, "_next_batch", takes),
        mock.patch.object(MemoryConsumer, "acknowledge", acknowledges),
    ):
        yield


@contextmanager
def _confirm_as_commit() -> Iterator[None]:
    """Treat a confirmed record as committed without reading it back."""

    async def confirmed(journal: Journal, message: Message) -> None:
        await journal._publish(message)
        awaited = journal._pending
        is_first = journal._checkpoint.needs_all_keys and not journal._keys
        if message.kind == RECORD and awaited and not awaited.read_back.done() and not is_first:
            awaited.read_back.set_result(0)

    def send(journal: Journal, message: Message) -> asyncio.Task[None]:
        return journal._spawn(confirmed(journal, message))

    with mock.patch.object(Journal, "_send", send):
        yield


@contextmanager
def _no_deduplication() -> Iterator[None]:
    """Apply redeliveries again."""
    take = DeliveryProcessor.process

    def takes(intake: DeliveryProcessor, received: Received, *arguments: Any) -> list[Message]:
        new = replace(received.delivery, redelivered=False)
        return take(intake, received._replace(delivery=new), *arguments)

    with mock.patch.object(DeliveryProcessor, "process", takes):
        yield


@contextmanager
def _wall_clock_deadlines() -> Iterator[None]:
    """Fire deadlines by the wall clock, ahead of the backlog."""
    notice = DeliveryProcessor.detect_outage

    def notices(intake: DeliveryProcessor, arrival: int, now: int) -> list[Message]:
        messages = notice(intake, arrival, now)
        return [*messages, *intake._emit(intake.shard.fire(now, now))]

    with mock.patch.object(DeliveryProcessor, "detect_outage", notices):
        yield


@contextmanager
def _no_outage_detection() -> Iterator[None]:
    """Leave deadlines unchanged after an outage."""

    def notices(intake: DeliveryProcessor, arrival: int, _: int) -> list[Message]:
        intake.last_heartbeat = intake.last_heartbeat or arrival
        return []

    with mock.patch.object(DeliveryProcessor, "detect_outage", notices):
        yield


@contextmanager
def _trace_not_restored() -> Iterator[None]:
    """Drop a turn's trace context when restoring it."""
    load = seat._turn

    def loads(*arguments: Any) -> Turn:
        return load(*arguments)._replace(trace=None)

    with mock.patch.object(seat, "_turn", loads):
        yield


@contextmanager
def _reject_rest_of_batch() -> Iterator[None]:
    """Reject every event that follows an invalid one in a batch."""
    read = Batch.event

    def reads(batch: Batch, place: int) -> Event:
        for one in range(place + 1):
            event = read(Batch(batch._body), one)
        return event

    with mock.patch.object(Batch, "event", reads):
        yield


@contextmanager
def _partial_batch_commit() -> Iterator[None]:
    """Commit a batch after its first event and defer the rest to the next delivery."""
    take = DeliveryProcessor.process
    waiting: WeakKeyDictionary[DeliveryProcessor, list[Any]] = WeakKeyDictionary()

    def takes(intake: DeliveryProcessor, *arguments: Any) -> list[Message]:
        rest = waiting.pop(intake, ())
        messages = [message for one in rest for message in intake._process_event(*one)]
        return [*messages, *take(intake, *arguments)]

    def batch(intake: DeliveryProcessor, delivery: Delivery, now: int) -> list[Message]:
        try:
            opened = Batch(delivery.body)
        except EventRejectedError as refusal:
            return intake._reject(delivery, refusal, now)
        first, *waiting[intake] = [
            (
                partial(opened.event, place),
                delivery,
                partial(_element, delivery, opened, place),
                now,
            )
            for place in range(len(opened))
        ]
        return intake._process_event(*first)

    with (
        mock.patch.object(DeliveryProcessor, "process", takes),
        mock.patch.object(DeliveryProcessor, "_process_batch", batch),
    ):
        yield


@dataclass(frozen=True)
class Mutation:
    """A deliberate bug, the violation that it must cause, and the conditions that expose it."""

    patch: Callable[[], AbstractContextManager[None]]
    violation: str
    """A regular expression for the oracle's message."""
    faults: tuple[str, ...]
    options: dict[str, Any] = field(default_factory=dict)
    """Overrides for the plan's worker options."""
    first_seed: int = 0
    """Where the search starts. A seed known to expose the bug saves time."""


UNCOMMITTED_OUTPUT = "published, but in no record that counts"
LOST_EVENT = "was never applied"

MUTATIONS = {
    "publish-before-commit": Mutation(
        _publish_before_commit, UNCOMMITTED_OUTPUT, ("crash at a step", "cut")
    ),
    "ack-before-commit": Mutation(
        _ack_before_commit,
        r"\d+ acknowledged, \d+ covered",
        ("crash at a step", "cut"),
        # The last delivery of a batch is never acknowledged, so only larger batches lose events.
        {"prefetch": 50, "group": 50, "commit_interval_seconds": 0.5},
        first_seed=24,
    ),
    "confirm-as-commit": Mutation(_confirm_as_commit, UNCOMMITTED_OUTPUT, ("overtake",)),
    "no-deduplication": Mutation(
        _no_deduplication, r"applied \d+ times", ("return unnoticed", "usurp")
    ),
    "wall-clock-deadlines": Mutation(_wall_clock_deadlines, "was not read", ("crash", "freeze")),
    "no-outage-detection": Mutation(
        _no_outage_detection, "a silence that nobody noticed", ("crash", "stop the broker")
    ),
    "reject-rest-of-batch": Mutation(_reject_rest_of_batch, LOST_EVENT, ("cut",)),
    "partial-batch-commit": Mutation(
        _partial_batch_commit, LOST_EVENT, ("crash at a step", "cut"), first_seed=39
    ),
    "trace-not-restored": Mutation(
        _trace_not_restored,
        r"expected .*traceparent.*, came \['(?!.*traceparent)",
        ("crash", "hand over"),
    ),
}
