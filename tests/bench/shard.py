"""CPU time per event and memory per seat, measured on one shard without a broker."""

import gc
import os
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import count, islice
from random import Random
from statistics import mean

from actors.cli.run import tune_garbage_collector
from actors.policy import load_bundled
from actors.shard import audit_messages
from actors.shard.late_reports import LateReport
from actors.shard.shard import Observation, Shard, raise_errors
from actors.shard.timeline import Timeline
from actors.worker.journal import records
from actors.worker.messages import output_message
from statecharts.base.time import MILLISECOND, SECOND
from statecharts.messages.events import decode
from tests.bench import baselines, harness
from tests.bench.report import BenchmarkError, Result
from tests.support.workload import MONEY_IN_POT, SEATS_PER_TABLE, MixedWorkload, TimedEvent, Turn

START = 1_767_225_600 * SECOND
COMMIT_BATCH_SIZE = 256
SAMPLE_SIZE = 4 * COMMIT_BATCH_SIZE
"""Events between samples of the baseline. A shared machine's speed changes within seconds."""


class Pipeline:
    """The worker's stages for each commit batch, with the CPU time of each."""

    def __init__(self) -> None:
        tune_garbage_collector()
        self.seconds = defaultdict[str, float](float)
        self.audit_bytes = 0
        self._records: list[Timeline | LateReport] = []
        self._shard = Shard(
            load_bundled(), histories="eventful", all_changes=False, observer=self._observe
        )

    def _observe(self, observation: Observation) -> None:
        raise_errors(observation)
        if isinstance(observation, Timeline | LateReport):
            self._records.append(observation)

    def process(self, events: Iterable[TimedEvent], batch_size: int = COMMIT_BATCH_SIZE) -> None:
        remaining = iter(events)
        while batch := list(islice(remaining, batch_size)):
            self._commit(batch)

    def _commit(self, batch: Sequence[TimedEvent]) -> None:
        with self._stage("decode"):
            events = [decode(event.body) for event in batch]
        with self._stage("statechart and turn history"):
            outputs = []
            for event in events:
                outputs += self._shard.fire(event.timestamp)
                result = self._shard.apply(event, event.timestamp)
                if result.rejection:
                    raise BenchmarkError(f"the shard rejected an event: {result.rejection}")
                outputs += result.outputs
        with self._stage("audit encoding"):
            audit = audit_messages.collect(map(output_message, outputs), self._records)
            self._records.clear()
            messages = audit_messages.encode(audit, self._shard.policies.by_digest)
        with self._stage("journal encoding"):
            outbox = tuple(map(records.OutboxEntry, count(), messages))
            changes = self._shard.drain_changes()
            records.encode(records.Record(changes, outbox), 0, records.policies_in_use(changes))
        self.audit_bytes += sum(len(message.body) for message in messages)

    @contextmanager
    def _stage(self, name: str) -> Iterator[None]:
        start = time.process_time()
        yield
        self.seconds[name] += time.process_time() - start


def cpu(mix: MixedWorkload) -> list[Result]:
    """Measure the CPU time of each stage, relative to a bare `transitions` trigger."""
    pipeline, events, samples = Pipeline(), mix.events(START), []
    for start in range(0, len(events), SAMPLE_SIZE):
        pipeline.process(events[start : start + SAMPLE_SIZE])
        samples.append(baselines.trigger_cost(2 * SAMPLE_SIZE))
    trigger = samples[0]._replace(value=mean(sample.value for sample in samples))
    light_load = Pipeline()
    light_load.process(events, batch_size=1)
    stages = {**pipeline.seconds, "total": sum(pipeline.seconds.values())}
    return [
        trigger,
        *(
            Result(stage, seconds / len(events) * 1e6, "µs/event").relative_to(trigger)
            for stage, seconds in stages.items()
        ),
        Result("audit size", pipeline.audit_bytes / mix.turns, "bytes/turn"),
        Result(
            "audit size, one event per commit", light_load.audit_bytes / mix.turns, "bytes/turn"
        ),
    ]


def memory(seats: int, turns: int) -> list[Result]:
    """Measure memory per seat, and the cost of an event relative to a shard of 1,000 seats."""
    with harness.fresh_process() as process:
        baseline = process.submit(_dict_memory, seats).result()
        small_cost = process.submit(_event_cost, 1000, turns).result()
        large_cost = process.submit(_event_cost, seats, turns).result()
    with harness.fresh_process() as process:
        sizes = process.submit(_seat_memory, seats).result()
    return [
        baseline,
        *(size.relative_to(baseline) for size in sizes),
        small_cost,
        large_cost.relative_to(small_cost),
    ]


def _dict_memory(seats: int) -> Result:
    before = _resident_bytes()
    entries = {(turn.table_id, turn.seat): None for turn in _turns(range(seats))}
    return Result("dict entry", (_resident_bytes() - before) / len(entries), "bytes")


def _seat_memory(seats: int) -> list[Result]:
    _connected_seats(COMMIT_BATCH_SIZE)  # Exclude one-time allocations.
    before = _resident_bytes()
    pipeline = _connected_seats(seats)
    idle = _resident_bytes() - before
    pipeline.process(turn.started(600, MONEY_IN_POT) for turn in _turns(range(seats)))
    acting = _resident_bytes() - before
    return [
        Result("idle seat", idle / seats, "bytes"),
        Result("acting seat", acting / seats, "bytes"),
    ]


def _event_cost(seats: int, turns: int) -> Result:
    pipeline = _connected_seats(seats)
    pipeline.seconds.clear()
    pipeline.process(
        event
        for turn in _turns(Random(1).choices(range(seats), k=turns), spacing=10 * MILLISECOND)
        for event in (turn.started(15, MONEY_IN_POT), turn.acted(0.005, "player"))
    )
    cost = sum(pipeline.seconds.values()) / (2 * turns)
    return Result(f"CPU at {seats:,} seats", cost * 1e6, "µs/event")


def _connected_seats(seats: int) -> Pipeline:
    pipeline = Pipeline()
    pipeline.process(turn.reconnected(0) for turn in _turns(range(seats)))
    return pipeline


def _turns(seat_indexes: Iterable[int], spacing: int = 0) -> Iterator[Turn]:
    event_ids = count()
    for number, index in enumerate(seat_indexes):
        table, seat = divmod(index, SEATS_PER_TABLE)
        yield Turn(f"table-{table}", seat + 1, number, START + number * spacing, event_ids)


def _resident_bytes() -> int:
    gc.collect()
    return harness.memory_bytes(os.getpid())
