"""Running the demo on a broker, and checking its decisions against `simulate`."""

from __future__ import annotations

import asyncio
import json
import time
from collections import Counter, deque
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from dataclasses import dataclass, field
from typing import Any, Protocol
from uuid import uuid4

from actors.broker.clock import Clock
from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.topology import DECISIONS, EVENTS, WORKERS
from actors.broker.transport import (
    Binding,
    Connection,
    ConnectionLostError,
    Delivery,
    Exchange,
    PublishResult,
    Queue,
    Topology,
    Transport,
    TransportError,
)
from actors.demo.engine import Engine
from actors.demo.events import InputEvent, event_name
from actors.policy import simulate
from actors.shard.shard import Shard
from actors.worker.options import Options
from actors.worker.telemetry.logs import create_logger
from actors.worker.worker import Worker
from statecharts.base.states import Trigger
from statecharts.base.time import MILLISECOND, SECOND, from_rfc3339
from statecharts.messages.outputs import DecisionMade, EventRefused
from statecharts.policies.policy import Policies
from statecharts.policies.rules import Rule

PREFETCH = 1000
RETRY_SECONDS = 0.2
_MAX_STEP = SECOND // 10
OPTIONS = Options(
    trust_broker_timestamps=True, all_changes=True, outage_threshold_seconds=3600, shards=1
)
"""Options of the embedded worker. `PacedClock` pauses with the process, so there are no outages."""
_IGNORED_FIELDS = ("late_ms", "seq", "deadline")
"""Decision fields that depend on latency, the seat's earlier history or clock skew."""
Decisions = Mapping[str, Mapping[str, Any]]
"""The data of each `decision.made`, by turn."""
Observer = Callable[[Transport, Policies, Clock], AbstractAsyncContextManager[None]]
"""Another client of the in-memory broker. The worker runs until the observer's context exits."""


class ScaledClock:
    """A clock that runs `speed` times faster than real time and can be held at an instant.

    It advances by at most a tenth of a second between readings. A suspended process or a busy
    machine therefore misses no deadline, and a run gives the same result everywhere.
    """

    def __init__(self, start: int, speed: float) -> None:
        """Begin at an instant, in microseconds since 1970."""
        self.speed = speed
        self._now = start
        self._last_read = time.monotonic_ns()
        self._hold: int | None = None

    def hold(self, instant: int | None) -> None:
        """Do not advance past `instant`; None removes the limit."""
        self.now()
        self._hold = instant

    def now(self) -> int:
        real_now = time.monotonic_ns()
        then = self._now + min(_MAX_STEP, int((real_now - self._last_read) * self.speed) // 1_000)
        self._last_read = real_now
        self._now = then if self._hold is None else max(self._now, min(then, self._hold))
        return self._now

    async def wait(self, woken: asyncio.Event, until: int | None) -> None:
        while not woken.is_set() and (until is None or self.now() < until):
            ahead = _MAX_STEP // 2 if until is None else min(_MAX_STEP // 2, until - self._now)
            try:
                async with asyncio.timeout(ahead / SECOND / self.speed):
                    await woken.wait()
            except TimeoutError:
                continue


@asynccontextmanager
async def run_embedded_worker(
    policies: Policies, clock: Clock, observer: Observer | None = None
) -> AsyncIterator[Connection]:
    """Run a worker and any observer on an in-memory broker, and yield a connection to it."""
    transport = MemoryTransport(MemoryBroker(clock, timestamps=True))
    worker = Worker(transport, policies, clock, OPTIONS, create_logger("auto", "error"))
    stop = asyncio.Event()
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(worker.run(stop))
        await worker.ready.wait()
        connection = await transport.connect()
        try:
            async with observer(transport, policies, clock) if observer else nullcontext():
                yield connection
        finally:
            await connection.close()
            stop.set()


class NoWorkerError(TransportError):
    """No worker or queue receives the demo's events."""


class Listener(Protocol):
    """An observer of a run."""

    def sent(self, sent: InputEvent) -> None:
        """Handle an input event that the broker has confirmed."""

    def received(self, event: Mapping[str, Any]) -> None:
        """Handle a CloudEvent from the service."""


class LiveRun:
    """Publishes an engine's events on schedule and passes it the service's decisions."""

    def __init__(
        self,
        engine: Engine,
        connection: Connection,
        clock: Clock,
        watchers: Sequence[Listener],
        hold: Callable[[int | None], None] = lambda _: None,
    ) -> None:
        """Prepare a run. `hold` is called with the time of each upcoming move."""
        self._engine = engine
        self._connection = connection
        self._clock = clock
        self._watchers = watchers
        self._hold = hold
        self._inbox: deque[Delivery] = deque()
        self._woken = asyncio.Event()

    async def run(self) -> None:
        """Play until every table has closed.

        Raises:
            NoWorkerError: If the service is not running on this broker.
            ConnectionLost: If the connection closes.
        """
        queue = f"seatwarden.demo.{uuid4()}"
        topology = Topology(
            exchanges=(Exchange(EVENTS), Exchange(DECISIONS)),
            queues=(Queue(queue, kind="private"),),
            bindings=(Binding(queue, DECISIONS),),
        )
        await self._connection.declare(topology)
        workers = await self._connection.queue_stats(WORKERS)
        if workers is not None and not workers.consumers:
            raise NoWorkerError("no worker is there: run `seatwarden run` on this broker first")
        consumer = await self._connection.consume(queue, self._put, prefetch=PREFETCH)
        self._connection.lost.add_done_callback(lambda _: self._woken.set())
        while (at := self._engine.next_time()) is not None:
            self._hold(at)
            await self._clock.wait(self._woken, at)
            self._woken.clear()
            if self._connection.lost.done():
                raise ConnectionLostError(self._connection.lost.result())
            if last := self._read():
                await consumer.acknowledge(last.tag, multiple=True)
            await asyncio.gather(*map(self._publish, self._due()))

    def _read(self) -> Delivery | None:
        """Process pending deliveries and return the last one."""
        last = None
        while self._inbox:
            last = self._inbox.popleft()
            event = json.loads(last.body)
            if event["data"].get("table_id") not in self._engine.table_ids:
                continue  # not one of the demo's tables
            if event_name(event) == DecisionMade.name:
                self._engine.receive_decision(event["data"])
            for watcher in self._watchers:
                watcher.received(event)
        return last

    def _due(self) -> list[InputEvent]:
        now, due = self._clock.now(), []
        while (at := self._engine.next_time()) is not None and at <= now:
            if sent := self._engine.advance():
                due.append(sent)
        return due

    async def _publish(self, sent: InputEvent) -> None:
        """Publish until confirmed."""
        while (
            answer := await self._connection.publish(sent.message)
        ) is not PublishResult.CONFIRMED:
            if answer is PublishResult.RETURNED:
                raise NoWorkerError(
                    "no queue takes the events: run `seatwarden run` on this broker first"
                )
            await asyncio.sleep(RETRY_SECONDS)
        for watcher in self._watchers:
            watcher.sent(sent)

    def _put(self, delivery: Delivery) -> None:
        self._inbox.append(delivery)
        self._woken.set()


@dataclass(frozen=True, slots=True)
class Comparison:
    """Differences between the service's decisions and those of `simulate`."""

    differences: list[str]
    gap_ms: int
    """The largest difference between corresponding deadlines."""


@dataclass(slots=True)
class RunRecorder:
    """Records and counts the events and decisions of a run."""

    events: list[InputEvent] = field(default_factory=list)
    decisions: dict[str, Mapping[str, Any]] = field(default_factory=dict)
    rejections: list[Mapping[str, Any]] = field(default_factory=list)
    """The data of each `event.refused`: there should be none."""
    by_rule: Counter[Rule] = field(default_factory=Counter)
    player_actions: int = 0
    """The number of turns in which the player acted."""
    turns: int = 0
    hands: set[str] = field(default_factory=set)

    def sent(self, sent: InputEvent) -> None:
        """Record an input event."""
        self.events.append(sent)
        self.turns += sent.trigger is Trigger.TURN_STARTED
        self.hands.add(sent.table.hand)
        acted = sent.trigger is Trigger.TURN_ACTED
        self.player_actions += acted and sent.cloud_event["data"]["by"] == "player"

    def received(self, event: Mapping[str, Any]) -> None:
        """Record a refusal or a decision. Duplicate decisions are ignored."""
        name, data = event_name(event), event["data"]
        if name == EventRefused.name:
            self.rejections.append(data)
        elif name == DecisionMade.name and data["turn_id"] not in self.decisions:
            self.decisions[data["turn_id"]] = data
            self.by_rule[Rule(data["rule"])] += 1

    @property
    def lines(self) -> list[bytes]:
        """The events as `seatwarden simulate` reads them, in order of arrival."""
        return [sent.line for sent in sorted(self.events, key=lambda sent: sent.arrival)]

    def compare(self, policies: Policies) -> Comparison:
        """Compare with what `simulate` decides for the same events, turn by turn."""
        outputs = simulate.run_outputs(self.lines, Shard(policies))
        simulated = {
            output.turn_id: output.data() for output in outputs if isinstance(output, DecisionMade)
        }
        return Comparison(
            list(_differences(self.decisions, simulated)),
            max((_gap(self.decisions[turn], simulated[turn]) for turn in simulated
                 if turn in self.decisions), default=0),
        )  # fmt: skip


def _differences(received: Decisions, simulated: Decisions) -> Iterator[str]:
    for turn_id in sorted({*received, *simulated}):
        actual, expected = received.get(turn_id), simulated.get(turn_id)
        if expected is None:
            yield f"{turn_id}: only the service decides"
        elif actual is None:
            yield f"{turn_id}: the service decides nothing, simulate {expected['rule']}"
        else:
            yield from (
                f"{turn_id}: {key} is {actual.get(key)!r}, with simulate {expected.get(key)!r}"
                for key in sorted({*actual, *expected}.difference(_IGNORED_FIELDS))
                if actual.get(key) != expected.get(key)
            )


def _gap(actual: Mapping[str, Any], expected: Mapping[str, Any]) -> int:
    return abs(from_rfc3339(actual["deadline"]) - from_rfc3339(expected["deadline"])) // MILLISECOND
