"""Run one turn in real time through a shard's queue, the real `Ticker` and the operator's faults.

The backend's clocks are right. Times are milliseconds of real time since `START`.
"""

from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from actors.broker.clock import ClockStep
from actors.broker.transport import Delivery, Message
from actors.shard.shard import Shard
from actors.worker.ticks import Ticker
from statecharts.base.time import MILLISECOND
from statecharts.messages.outputs import DecisionMade, Output, SeatChanged
from statecharts.model.context import TICK_INTERVAL
from statecharts.model.step import Outage
from statecharts.policies.policy import Policies
from tests.property.harness import START, apply_event
from tests.property.model import ModelEvent
from tests.support.clock import VirtualClock
from tests.support.holds import add_spare_gateway
from tests.support.snapshots import restore_copy

HORIZON = 300_000
"""Every turn has ended by this time."""
THRESHOLD = 3000
"""A longer gap between confirms is an outage. It is also the recovery time."""

Published = tuple[int, ModelEvent]
"""An event, dated in milliseconds, and when it reaches a healthy broker."""


@dataclass(frozen=True)
class BrokerDown:
    """Nothing is published or delivered. The backend reconnects `recovery` after the worker."""

    at: int
    length: int
    recovery: int = 0


@dataclass(frozen=True)
class Handover:
    """The shard has no owner for a time. The next owner's clock is ahead by `offset`."""

    at: int
    length: int
    offset: int = 0


@dataclass(frozen=True)
class Step:
    """The worker's clock jumps."""

    at: int
    size: int


@dataclass(frozen=True)
class HeartbeatGap:
    """Heartbeats are lost, although the gateways are running."""

    at: int
    length: int


@dataclass(frozen=True)
class Duplicates:
    """Every event so far is published again, apart from heartbeats that are no longer recent."""

    at: int


@dataclass(frozen=True)
class Overload:
    """Events and ticks that enter the queue in this period wait for `lag`."""

    at: int
    length: int
    lag: int


Fault = BrokerDown | Handover | Step | HeartbeatGap | Duplicates | Overload


class Result(NamedTuple):
    """How the turn ended."""

    ended: int
    """The deadline that ended the turn, or when the worker processed the player's action."""
    by_player: bool
    decision: DecisionMade | None
    bank_used: int
    budget_left: int
    start_arrival: int
    start_error: int
    """When the worker processed the start of the turn, and how far its clock was then ahead."""
    start_shard_time: int
    """The shard's time at the start of the turn. It is before the arrival if that was delayed."""
    outages: list[Outage]


def instant(time: int) -> int:
    return START + time * MILLISECOND


def enqueue_times(events: Iterable[Published], faults: Sequence[Fault]) -> list[Published]:
    """Return the events in the order in which they enter the queue, with their times."""
    published = sorted(events, key=lambda item: item[0])
    for fault in sorted(faults, key=lambda fault: fault.at):
        match fault:
            case HeartbeatGap(start, length):
                published = [
                    (at, event)
                    for at, event in published
                    if event.type != "gateway.heartbeat" or not start <= at < start + length
                ]
            case Duplicates(now):
                published += [
                    (now, event)
                    for at, event in published
                    if at <= now and (event.type != "gateway.heartbeat" or at > now - THRESHOLD)
                ]
                published.sort(key=lambda item: item[0])
    for down in sorted(_of(BrokerDown, faults), key=lambda fault: fault.at):
        back = down.at + down.length + down.recovery
        published = [(back if down.at <= at < back else at, event) for at, event in published]
    return published


class _Clock(VirtualClock):
    """A worker's clock, which is ahead of real time by `offset`."""

    def __init__(self, cluster: Cluster, offset: int) -> None:
        self.cluster, self.offset = cluster, offset
        self.steps: list[ClockStep] = []

    def now(self) -> int:
        return instant(self.cluster.now + self.offset)

    def step(self, size: int) -> None:
        self.steps.append(ClockStep(self.now(), size * MILLISECOND))
        self.offset += size

    def real_time(self, reading: int) -> int:
        return -((START - reading) // MILLISECOND) - self.offset

    def past_real_time(self, reading: int) -> int:
        """Return when the clock showed a reading, which may be from before it stepped forward."""
        time = self.real_time(reading)
        for start, size in reversed(self.steps):
            if size < 0 or reading > start:  # The shard shifts its times after a backward step.
                break
            time += size // MILLISECOND
        return time


class Cluster:
    """A queue and the worker that owns it, which follows the steps of a real lease."""

    def __init__(
        self, policies: Policies, events: Iterable[Published], faults: Sequence[Fault]
    ) -> None:
        self.now = 0
        self.faults = faults
        changes = (fault for fault in faults if isinstance(fault, Handover | Step))
        self.agenda = deque(sorted(changes, key=lambda fault: fault.at))
        self.backend = deque(enqueue_times(events, faults))
        self.queue = deque[tuple[int, ModelEvent | Message]]()
        """Events and ticks, with the earliest time at which each is processed."""
        self.shard, self.clock = Shard(policies), _Clock(self, 0)
        add_spare_gateway(self.shard)
        self.ticker: Ticker | None = None
        self.unconfirmed: Message | None = None
        self.last_tick: int | None = None
        self.owned_from = 0
        self.start = 0, 0, 0
        self.outages: list[Outage] = []

    def run(self) -> Result:
        """Run until the player's time ends."""
        while self.now < HORIZON:
            self._apply_faults()
            while self.backend and self.backend[0][0] <= self.now:
                self._enqueue(self.backend.popleft()[1])
            if self.ticker:
                self._tick(self.ticker)
                while self._is_broker_up() and self.queue and self.queue[0][0] <= self.now:
                    if result := self._result(self._process(self.ticker)):
                        return result
            self.now = self._next_time()
        raise AssertionError("the turn never ended")

    def _apply_faults(self) -> None:
        while self.agenda and self.agenda[0].at <= self.now:
            fault = self.agenda.popleft()
            if isinstance(fault, Step):
                self.clock.step(fault.size)
            else:
                self.shard = restore_copy(self.shard)
                self.ticker, self.unconfirmed = None, None
                self.clock, self.owned_from = _Clock(self, fault.offset), self.now + fault.length
        if self.ticker is None and self.now >= self.owned_from and self._is_broker_up():
            lease, threshold = f"{self.now}-{len(self.agenda)}", THRESHOLD * MILLISECOND
            self.ticker = Ticker(lease, self.clock, threshold, self.last_tick, self.shard.watermark)

    def _is_broker_up(self) -> bool:
        outages = _of(BrokerDown, self.faults)
        return not any(down.at <= self.now < down.at + down.length for down in outages)

    def _enqueue(self, item: ModelEvent | Message) -> None:
        overloads = _of(Overload, self.faults)
        lags = (load.lag for load in overloads if load.at <= self.now < load.at + load.length)
        self.queue.append((self.now + max(lags, default=0), item))

    def _tick_due(self, ticker: Ticker) -> int:
        ticker.now()
        earliest = self.shard.deadlines.next()
        return self.clock.real_time(ticker.due(earliest[0] if earliest else None))

    def _tick(self, ticker: Ticker) -> None:
        if self.unconfirmed is None and self._tick_due(ticker) <= self.now:
            self.unconfirmed = ticker.next("queue")
        if self.unconfirmed and self._is_broker_up():
            self._enqueue(self.unconfirmed)
            self.unconfirmed = None
            ticker.confirm()

    def _process(self, ticker: Ticker) -> list[Output]:
        now, outages = ticker.drain_outages()
        for outage in outages:
            self.outages.append(outage)
            self.shard.apply_outage(outage, now)
            if self.last_tick is not None:
                self.last_tick += min(0, outage.end - outage.start)
        _, item = self.queue.popleft()
        if isinstance(item, Message):
            if (sent := ticker.receive(Delivery(1, "", "queue", item.body))) is None:
                return []
            self.last_tick = sent
            return self.shard.fire(sent, now).outputs
        event = replace(item, timestamp=instant(item.timestamp))
        arrival = max(now, self.shard.watermark + 1) if event.timestamp > now else now
        result = apply_event(self.shard, event, arrival)
        assert result.refusal is None, item
        if event.type == "turn.started" and result.outputs:
            next_tick = self.clock.real_time((self.last_tick or now) + TICK_INTERVAL)
            self.start = self.now, self.clock.offset, min(self.now, max(next_tick, self.owned_from))
        return result.outputs

    def _result(self, outputs: list[Output]) -> Result | None:
        decision = next((item for item in outputs if isinstance(item, DecisionMade)), None)
        for change in outputs:
            if isinstance(change, SeatChanged) and change.time_bank_used_ms is not None:
                ended = self.clock.past_real_time(change.at)
                by_player = change.trigger == "turn.acted"
                used, left = change.time_bank_used_ms, change.budget_left_ms or 0
                return Result(ended, by_player, decision, used, left, *self.start, self.outages)
        return None

    def _next_time(self) -> int:
        times = [self.owned_from, *(down.at + down.length for down in _of(BrokerDown, self.faults))]
        times += (waiting[0][0] for waiting in (self.backend, self.queue) if waiting)
        times += (fault.at for fault in self.agenda)
        if self.ticker and self.unconfirmed is None:
            times.append(max(self.now + 1, self._tick_due(self.ticker)))
        return min(time for time in times if time > self.now)


def _of[FaultT: Fault](kind: type[FaultT], faults: Iterable[Fault]) -> list[FaultT]:
    return [fault for fault in faults if isinstance(fault, kind)]
