"""A shard with a recorder, as a worker combines them."""

import math
from typing import Any

from actors.shard.result import Result, ShardStep
from actors.shard.shard import Shard
from actors.shard.snapshots import Key
from actors.timeline.recorder import AuditRecord, Recorder
from actors.worker.journal import Record
from statecharts.messages.events import Event
from statecharts.model.step import Outage
from statecharts.policies.policy import Policies
from tests.support.snapshots import round_trip


class RecordedShard(Shard):
    """Collects its steps, audit records and internal errors."""

    def __init__(self, policies: Policies, *, all_turns: bool = True, **options: Any) -> None:
        super().__init__(policies, **options)
        self.recorder = Recorder(all_turns=all_turns)
        self.steps: list[ShardStep] = []
        self.records: list[AuditRecord] = []
        self.errors: list[Exception] = []
        self.changed: set[Key] = set()

    def apply(self, event: Event, arrival: int) -> Result:
        return self.record(super().apply(event, arrival))

    def fire(self, before: int, processed_at: int | None = None, limit: float = math.inf) -> Result:
        return self.record(super().fire(before, processed_at, limit))

    def apply_outage(self, outage: Outage, at: int) -> Result:
        return self.record(super().apply_outage(outage, at))

    def record(self, result: Result) -> Result:
        recorded = self.recorder.record(result.steps)
        if recorded.errors and not self._contain_errors:
            raise recorded.errors[0]
        self.steps += result.steps
        self.records += recorded.records
        self.errors += (s for s in (*result.steps, *recorded.errors) if isinstance(s, Exception))
        self.changed.update(result.changed, recorded.changed)
        return result

    def state(self) -> Record:
        """Return the whole state as a journal record."""
        snapshot = self.snapshot()
        return Record(snapshot, recordings=self.recorder.snapshot(snapshot))

    def fail_over(self, record: Record | None = None) -> None:
        """Replace the state with a record, by default its own after a round trip through JSON."""
        record = record or round_trip(self.state())
        self.restore(record.changes)
        self.recorder.restore(record.recordings, record.changes)
