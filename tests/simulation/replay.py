"""The reference model: a shard that processes a queue's messages without a broker or faults.

A tick is a timer message that a worker sends through a shard's queue.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass

from actors.broker.transport import Message
from actors.shard.shard import Shard, Verdict
from actors.worker import messages
from statecharts.base.time import MILLISECOND, from_seconds
from statecharts.messages.events import Event
from statecharts.messages.outputs import EventRefused, Output
from statecharts.model.context import Outage
from tests.simulation.plan import Plan
from tests.simulation.recorder import DeadlinesFired, EventApplied, Operation, OutageApplied

END_OF_TIME = 1 << 62


@dataclass(slots=True)
class Arrival:
    """One event in a shard's queue, and its expected decoding."""

    message: Message
    at: int
    """The arrival time in milliseconds."""
    event: Event | None
    """None if the event is undecodable or must be rerouted."""
    is_rerouted: bool = False


class Replay:
    """Applies arrivals to a new shard, inserting outages where the recorded run applied them.

    Until the last outage, deadlines fire only as far as they did in the recorded run.
    """

    def __init__(self, plan: Plan, operations: Iterable[Operation] = ()) -> None:
        self.shard = Shard(plan.policies, max_clock_lag=from_seconds(plan.options.max_clock_lag))
        self.outputs: list[Output] = []
        self.rejected: set[bytes] = set()
        self._all_changes = plan.options.all_changes
        self._operations = list(operations)
        self._remaining_outages = sum(
            isinstance(operation, OutageApplied) for operation in self._operations
        )
        self._position = 0
        # A batch may hold an event twice, and both copies arrive at the same instant.
        self._applied: Counter[Operation] = Counter()
        self._replayed: Counter[Operation] = Counter()
        self._recorded = Counter(
            operation for operation in self._operations if isinstance(operation, EventApplied)
        )

    def feed(self, arrivals: Iterable[Arrival]) -> list[Output]:
        """Apply the arrivals and return the outputs to publish, except rejection notices."""
        for arrival in arrivals:
            self._catch_up()
            if arrival.event is not None:
                self._apply(arrival, arrival.event)
            elif not arrival.is_rerouted:
                self.rejected.add(arrival.message.body)
        self._catch_up()
        self.outputs += self.shard.fire(END_OF_TIME)
        return [
            output
            for output in self.outputs
            if not isinstance(output, EventRefused)
            and messages.should_publish(output, all_changes=self._all_changes)
        ]

    def _apply(self, arrival: Arrival, event: Event) -> None:
        at = arrival.at * MILLISECOND
        operation = EventApplied(event.id, at)
        if self._remaining_outages and self._applied[operation] >= self._recorded[operation]:
            return  # The run skipped this copy as a redelivery, so it fires no deadlines.
        if not self._remaining_outages:
            self.outputs += self.shard.fire(at)
        self._applied[operation] += 1
        result = self.shard.apply(event, at)
        self.outputs += result.outputs
        if result.verdict is Verdict.REJECTED:
            self.rejected.add(arrival.message.body)

    def _catch_up(self) -> None:
        """Replay recorded ticks and outages, up to the next unapplied event or the last outage."""
        while self._remaining_outages:
            operation = self._operations[self._position]
            if isinstance(operation, EventApplied):
                if self._replayed[operation] >= self._applied[operation]:
                    return
                self._replayed[operation] += 1
            elif isinstance(operation, DeadlinesFired):
                self.outputs += self.shard.fire(operation.before, limit=operation.limit)
            elif isinstance(operation, OutageApplied):
                self._apply_outage(operation)
                self._remaining_outages -= 1
            self._position += 1

    def _apply_outage(self, operation: OutageApplied) -> None:
        self.outputs += self.shard.apply_outage(operation.outage, operation.at)


class Baseline(Replay):
    """A replay in which outages postpone no deadline, but still keep gateways from expiring."""

    _outage = Outage(0, 0)

    def _apply_outage(self, operation: OutageApplied) -> None:
        self._outage = operation.outage
        self.shard.gateways.apply_outage(self._outage)

    def _apply(self, arrival: Arrival, event: Event) -> None:
        super()._apply(arrival, event)
        if arrival.at * MILLISECOND <= self._outage.end:
            self.shard.gateways.apply_outage(self._outage)
