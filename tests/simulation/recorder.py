"""Records every shard operation and the journal record that contains its result.

The oracle considers only operations whose record was committed.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any
from unittest import mock

from actors.broker.transport import Message
from actors.shard.shard import EventResult, Shard
from actors.worker.lease import Lease
from statecharts.messages.events import Event
from statecharts.messages.outputs import Output
from statecharts.model.context import Outage
from tests.simulation.loop import PROCESS


@dataclass(frozen=True, slots=True)
class EventApplied:
    """An event was applied."""

    event: str
    arrival: int


@dataclass(frozen=True, slots=True)
class DeadlinesFired:
    """Up to `limit` deadlines before a given time were fired."""

    before: int
    limit: float
    has_more: bool


@dataclass(frozen=True, slots=True)
class OutageApplied:
    """An outage was detected and applied."""

    outage: Outage
    at: int


Operation = EventApplied | DeadlinesFired | OutageApplied
RecordKey = tuple[str, int, int]
"""The journal, the epoch and the sequence number of a record's first part."""


@dataclass(slots=True)
class Recording:
    """The operations and leases of one run, and hooks for fault injection."""

    operations: dict[RecordKey, list[Operation]] = field(default_factory=dict)
    new_key_counts: dict[RecordKey, int] = field(default_factory=dict)
    """The number of deduplication keys that each record adds."""
    leases: dict[str, list[tuple[Lease, str]]] = field(default_factory=dict)
    """Each journal's leases and their processes, oldest first."""
    on_write: dict[str, Callable[[], None]] = field(default_factory=dict)
    """By process: a hook called once, just before its next commit of events."""
    on_decide: dict[str, Callable[[], None]] = field(default_factory=dict)
    """By process: a hook called once, just before its next commit of a decision."""


class RecordingShard(Shard):
    """A shard that records its operations."""

    def __init__(self, *arguments: Any, **keywords: Any) -> None:
        super().__init__(*arguments, **keywords)
        self.operations: list[Operation] = []

    def apply(self, event: Event, arrival: int, processed_at: int | None = None) -> EventResult:
        self.operations.append(EventApplied(event.id, arrival))
        return super().apply(event, arrival, processed_at)

    def fire(
        self, before: int, processed_at: int | None = None, limit: float = math.inf
    ) -> list[Output]:
        outputs = super().fire(before, processed_at, limit)
        self.operations.append(DeadlinesFired(before, limit, super().has_overdue(before)))
        return outputs

    def apply_outage(self, outage: Outage, at: int) -> list[Output]:
        self.operations.append(OutageApplied(outage, at))
        return super().apply_outage(outage, at)


@contextmanager
def record_leases() -> Iterator[Recording]:
    """Record the operations of all leases for the duration of the context."""
    recording = Recording()
    restore, commit = Lease._restore, Lease._commit

    def recording_restore(lease: Lease, *arguments: Any) -> None:
        restore(lease, *arguments)
        recording.leases.setdefault(lease._journal._stream, []).append((lease, PROCESS.get()))

    async def recording_commit(lease: Lease, messages: list[Message]) -> None:
        shard, journal = lease._processor.shard, lease._journal
        assert isinstance(shard, RecordingShard)
        assert journal.epoch is not None
        key = journal._stream, journal.epoch, journal._number + 1
        recording.operations[key], recording.new_key_counts[key] = (
            shard.operations,
            len(lease._processor._uncommitted_keys),
        )
        if any(isinstance(operation, EventApplied) for operation in shard.operations):
            recording.on_write.pop(PROCESS.get(), _no_op)()
        if any(message.routing_key.startswith("decision.made") for message in messages):
            recording.on_decide.pop(PROCESS.get(), _no_op)()
        shard.operations = []
        await commit(lease, messages)

    with (
        mock.patch("actors.worker.lease.Shard", RecordingShard),
        mock.patch.object(Lease, "_restore", recording_restore),
        mock.patch.object(Lease, "_commit", recording_commit),
    ):
        yield recording


def _no_op() -> None:
    """Do nothing."""
