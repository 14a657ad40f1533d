"""Send one turn's events to a real worker, while the service and its broker fail.

The backend's clocks are right. Times are milliseconds of real time since `START`.
"""

import asyncio
import logging
import random
from collections.abc import Iterable, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from typing import NamedTuple

import structlog

from actors.broker.memory import MemoryBroker
from actors.broker.slots import routing_key
from actors.broker.topology import DECISIONS, ENGINE_EVENTS, GATEWAY_EVENTS
from actors.broker.transport import Message
from actors.embedded import LoopClock
from actors.worker.options import Options
from actors.worker.worker import Worker
from seatwarden_client.outputs import Decision, EventRefused, SeatChanged, decode_all
from statecharts.base.time import MILLISECOND, from_rfc3339
from statecharts.model.clock import Interval
from statecharts.model.context import TICK_INTERVAL
from statecharts.policies.policy import Policies
from tests.property.harness import START, encode_event
from tests.property.model import ModelEvent
from tests.simulation.loop import SimLoop, process_context
from tests.simulation.network import SimBroker, SimPipe, SimTransport
from tests.support.clock import SkewedClock

SPARE = ModelEvent("gateway.heartbeat", 1000, {"ttl_seconds": 600}, source="/spare")
"""A gateway that keeps serving, so that no failure leads to a hold."""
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
    decision: Decision | None
    bank_used: int
    budget_left: int
    start_arrival: int
    start_error: int
    """When the worker processed the start of the turn, and how far its clock was then ahead."""
    start_shard_time: int
    """The shard's time at the start of the turn. It is before the arrival if that was delayed."""
    outages: tuple[Interval, ...]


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


class _Broker(SimBroker):
    """A broker that shows its caller every output, and can make the shard's queue lag."""

    def __init__(self, clock, observe, lag):
        super().__init__(clock, lag=None)
        self._observe = observe
        self._queue_lag = lag

    def route(self, message):
        if message.exchange == DECISIONS:
            for output in decode_all(message.body):
                self._observe(output)
        return super().route(message)

    def subscribe(self, connection, name, prefetch, deliver, since):
        if not name.startswith("seatwarden.shard"):
            return super().subscribe(connection, name, prefetch, deliver, since)
        backlog = SimPipe(self._queue_lag, process_context(""))
        return MemoryBroker.subscribe(
            self, connection, name, prefetch, lambda item: backlog.put(deliver, item), since
        )


class _Run:
    """A broker, and a worker that can be replaced."""

    def __init__(self, loop: SimLoop, policies: Policies, faults: Sequence[Fault]) -> None:
        self._loop = loop
        self._policies = policies
        self._faults = faults
        self._real_clock = LoopClock(loop, START)
        self._broker = _Broker(self._real_clock, self._observe, self._find_lag)
        self._transports: dict[str, SimTransport] = {}
        self._process = ""
        self._owned_from = 0
        self._decision: Decision | None = None
        self._start: tuple[int, int, int] | None = None
        self._result: asyncio.Future[Result] = loop.create_future()

    async def play(self, events: Iterable[Published]) -> Result:
        self._hand_over(Handover(0, 0))
        for fault in self._faults:
            if isinstance(fault, Handover):
                self._call_at(fault.at, self._hand_over, fault)
            elif isinstance(fault, Step):
                self._call_at(fault.at, self._step_clock, fault.size)
            elif isinstance(fault, BrokerDown):
                self._call_at(fault.at, self._update_network)
                # The backend's waiting events get ahead of the worker's waiting tick.
                self._call_at(fault.at + fault.length + 0.001, self._update_network)
        events = enqueue_times([(SPARE.timestamp, SPARE), *events], self._faults)
        self._loop.create_task(self._publish(events))
        async with asyncio.timeout(HORIZON / 1000):
            return await self._result

    async def _publish(self, events: Iterable[Published]) -> None:
        for at, event in events:
            if at > self._now():
                await asyncio.sleep((at - self._now()) / 1000)
            # Heartbeats go through the shard's queue too, which keeps them in order with the rest.
            key = routing_key("" if event.type.startswith("gateway.") else event.table)
            is_gateways = event.type.startswith(("gateway.", "player."))
            exchange = GATEWAY_EVENTS if is_gateways else ENGINE_EVENTS
            body = encode_event(replace(event, timestamp=instant(event.timestamp)))
            self._broker._store(Message(exchange, key, body, "application/cloudevents+json"))

    # -- Faults

    def _hand_over(self, handover: Handover) -> None:
        if self._process:
            self._loop.freeze(self._process)
            for connection in self._transports[self._process].connections:
                self._broker.cut(connection, "killed")
        name = self._process = f"worker-{len(self._transports)}"
        transport = self._transports[name] = SimTransport(self._broker, None, name)
        self._update_network()
        self._clock = SkewedClock(self._real_clock, handover.offset * MILLISECOND)
        self._owned_from = self._now() + handover.length
        quiet = structlog.make_filtering_bound_logger(logging.CRITICAL)
        log = structlog.wrap_logger(None, wrapper_class=quiet)
        # An overloaded worker keeps committing its backlog. Here it waits, which must not end its
        # lease.
        lease_seconds = 60 if _of(Overload, self._faults) else Options().lease_seconds
        options = Options(shards=1, all_changes=True, lease_seconds=lease_seconds)
        worker = self._worker = Worker(transport, self._policies, self._clock, options, log, name)

        async def run() -> None:
            await asyncio.sleep(handover.length / 1000)
            await worker.run(asyncio.Event())

        self._loop.create_task(run(), context=process_context(name))

    def _step_clock(self, size: int) -> None:
        self._clock.step(size * MILLISECOND)

    def _update_network(self) -> None:
        outages = _of(BrokerDown, self._faults)
        is_down = any(down.at <= self._now() < down.at + down.length for down in outages)
        transport = self._transports[self._process]
        transport.is_partitioned = is_down
        for connection in transport.connections:
            (connection.stall if is_down else connection.resume)()

    def _find_lag(self) -> float:
        overloads = _of(Overload, self._faults)
        lags = [load.lag for load in overloads if load.at <= self._now() < load.at + load.length]
        return max(lags, default=0) / 1000

    # -- Outputs

    def _observe(self, output) -> None:
        assert not isinstance(output, EventRefused), output
        if isinstance(output, Decision):
            self._decision = output
        if not isinstance(output, SeatChanged) or self._result.done():
            return
        if self._start is None:
            [lease] = self._worker.leases
            next_tick = self._real_time(lease._processor.last_tick + TICK_INTERVAL)
            shard_time = min(self._now(), max(next_tick, self._owned_from))
            self._start = self._now(), self._clock.offset // MILLISECOND, shard_time
        if output.time_bank_used_ms is not None:
            # The decision may follow its change of state.
            self._loop.call_later(0.001, self._finish, output)

    def _finish(self, change: SeatChanged) -> None:
        if self._result.done():
            return
        ended = self._past_real_time(from_rfc3339(change.time.isoformat()))
        outages = sum((lease._processor.shard.outages for lease in self._worker.leases), ())
        by_player = change.trigger == "turn.acted"
        charges = change.time_bank_used_ms, change.budget_left_ms or 0
        result = Result(ended, by_player, self._decision, *charges, *self._start, outages)
        self._result.set_result(result)

    # -- Time

    def _now(self) -> int:
        return round(self._loop.time() * 1000)

    def _call_at(self, time: float, function, *arguments) -> None:
        self._loop.call_at(time / 1000, function, *arguments)

    def _real_time(self, reading: int) -> int:
        return round((reading - START - self._clock.offset) / MILLISECOND)

    def _past_real_time(self, reading: int) -> int:
        """Return when the clock showed a reading, which may be from before it stepped forward."""
        time = self._real_time(reading)
        for start, size in reversed(self._clock.steps):
            if size < 0 or reading > start:  # The shard shifts its times after a backward step.
                break
            time += size // MILLISECOND
        return time


def play_events(policies: Policies, events: Iterable[Published], faults: Sequence[Fault]) -> Result:
    """Run until the player's time ends."""
    random.seed(0)  # The jitter of reconnects.
    with closing(SimLoop(random.Random(0), fifo=True, max_steps=600_000)) as loop:
        try:
            return loop.run_until_complete(_Run(loop, policies, faults).play(events))
        finally:
            problems = list(loop.problems)
            loop.cancel_all()
            assert problems == []


def _of[FaultT: Fault](kind: type[FaultT], faults: Iterable[Fault]) -> list[FaultT]:
    return [fault for fault in faults if isinstance(fault, kind)]
