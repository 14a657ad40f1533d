"""The truth that a run is compared with: a shard without a broker, fed with a queue's messages."""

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
from tests.simulation.plan import Plan
from tests.simulation.recorder import Act, Fired, Noticed, Took

FOR_EVER = 1 << 62


@dataclass(slots=True)
class Arrived:
    """A message that stands in a shard's queue, as the shard must understand it."""

    message: Message
    at: int
    """Its arrival in milliseconds."""
    event: Event | None
    """None if it is refused unread, or moved."""
    is_moved: bool = False


class Replay:
    """Feeds a new shard with arrivals; interruptions stand where they do among the acts of a run.

    Where an interruption is still to come, deadlines fire no further than the run's ticks had them.
    """

    def __init__(self, plan: Plan, acts: Iterable[Act] = ()) -> None:
        self.shard = Shard(plan.policies, max_clock_lag=from_seconds(plan.options.max_clock_lag))
        self.outputs: list[Output] = []
        self.refused: set[bytes] = set()
        self._all_changes = plan.options.all_changes
        self._acts = list(acts)
        self._to_come = sum(isinstance(act, Noticed) for act in self._acts)
        self._position = 0
        # A batch may hold an event twice, and both copies arrive at the same instant.
        self._took: Counter[Act] = Counter()
        self._followed: Counter[Act] = Counter()
        self._taken = Counter(act for act in self._acts if isinstance(act, Took))

    def feed(self, arrived: Iterable[Arrived]) -> list[Output]:
        """Feed all; returns what is to be published, notices of refusals aside."""
        for one in arrived:
            self._follow()
            if one.event is not None:
                self._apply(one, one.event)
            elif not one.is_moved:
                self.refused.add(one.message.body)
        self._follow()
        self.outputs += self.shard.fire(FOR_EVER)
        return [
            one
            for one in self.outputs
            if not isinstance(one, EventRefused)
            and messages.should_publish(one, all_changes=self._all_changes)
        ]

    def _apply(self, one: Arrived, event: Event) -> None:
        at = one.at * MILLISECOND
        took = Took(event.id, at)
        if self._to_come and self._took[took] >= self._taken[took]:
            return  # a copy of what was known: passed over, it fires nothing
        if not self._to_come:
            self.outputs += self.shard.fire(at)
        self._took[took] += 1
        applied = self.shard.apply(event, at)
        self.outputs += applied.outputs
        if applied.verdict is Verdict.REJECTED:
            self.refused.add(one.message.body)

    def _follow(self) -> None:
        """Go on among the acts up to the last interruption, or what was not applied yet."""
        while self._to_come:
            act = self._acts[self._position]
            if isinstance(act, Took):
                if self._followed[act] >= self._took[act]:
                    return
                self._followed[act] += 1
            elif isinstance(act, Fired):
                self.outputs += self.shard.fire(act.before)
            elif isinstance(act, Noticed):
                self.outputs += self.shard.apply_outage(act.interruption, act.at)
                self._to_come -= 1
            self._position += 1
