"""A worker on the in-memory broker in virtual time, with a fake game backend."""

from __future__ import annotations

import asyncio
import itertools
import json
from collections.abc import Mapping
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import structlog

from actors import policy as policies
from actors.broker.clock import VirtualClock
from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.slots import routing_key
from actors.broker.topology import DEAD_LETTERS, DECISIONS, EVENTS, Layout, shared_topology
from actors.broker.transport import (
    Binding,
    Connection,
    Delivery,
    Message,
    PublishResult,
    Queue,
    Topology,
)
from actors.worker.options import Options
from actors.worker.ticks import TICK_TYPE
from actors.worker.worker import Worker
from statecharts.base.time import SECOND, from_rfc3339, from_seconds, to_rfc3339

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable

    from actors.shard.spans import Exporter
    from statecharts.policies.policy import Policies

START = from_rfc3339("2026-03-01T12:00:00Z")
STEP = 50_000
MAX_SETTLE_ROUNDS = 120
LAYOUT = Layout(1, 1)
QUEUE, JOURNAL = LAYOUT.queue(0), LAYOUT.journal(0)
TURN = {
    "hand_id": "h1", "player_id": "p1", "turn_seconds": 20, "format": "cash",
    "to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100,
}  # fmt: skip
"""A `turn.started` payload, without `turn_id`, for a player who has contributed and faces a bet."""


def encode_event(
    name: str,
    id_: str,
    data: Mapping[str, Any],
    subject: str = "t1/1",
    time: int = START,
    /,
    **attributes: str,
) -> bytes:
    """Return a CloudEvent as JSON, with optional extension attributes."""
    event = {
        "specversion": "1.0",
        "id": id_,
        "source": "/engine",
        "type": f"seatwarden.{name}.v1",
        "time": to_rfc3339(time),
        "subject": subject,
        **attributes,
        "data": data,
    }
    return json.dumps(event).encode()


def turn_started(turn_id: str = "u1", subject: str = "t1/1", **changes: Any) -> bytes:
    """Return an encoded `turn.started` event whose id is the turn's id."""
    return encode_event("turn.started", turn_id, {**TURN, "turn_id": turn_id, **changes}, subject)


class WorkerHarness:
    """Everything stands still between calls; time passes in `pass_time` alone."""

    def __init__(
        self,
        options: Options | None = None,
        *,
        timestamps: bool = False,
        shards: int = 1,
        policy_set: Policies | None = None,
        exporter: Exporter | None = None,
    ) -> None:
        self.exporter = exporter
        self.clock = VirtualClock(START)
        self.broker = MemoryBroker(self.clock, timestamps=timestamps)
        self.options = replace(options or Options(), shards=shards)
        self.policies = policy_set or policies.load_bundled()
        """For workers that start."""
        self.log = structlog.wrap_logger(structlog.ReturnLogger())
        self.outputs: list[dict[str, Any]] = []
        self.worker = self._worker()
        self._stop = asyncio.Event()
        self.running: asyncio.Task[None] | None = None
        self._backend: Connection | None = None
        self._peer: object = None
        self._ids = itertools.count()

    # -- The worker

    def restart(self) -> None:
        """Start a new worker after the old one has stopped."""
        self.worker = self._worker()
        self.start()

    def start(self) -> None:
        """Start the worker."""
        self._stop = asyncio.Event()
        self.running = asyncio.create_task(self.worker.run(self._stop))

    async def stop(self) -> None:
        """Tell the worker to stop, and wait until it has."""
        self._stop.set()
        if self.running is not None:
            await self.running

    async def kill(self) -> None:
        """End the worker as a crash would: wherever it is; a new one has the journal alone."""
        if self.running is not None:
            self.running.cancel()
            await asyncio.gather(self.running, return_exceptions=True)
        self.worker = self._worker()

    def start_standby(self) -> Callable[[], Awaitable[None]]:
        """Start a second worker, which stands by; returns how to stop it."""
        stop = asyncio.Event()
        running = asyncio.create_task(self._worker().run(stop))

        async def end() -> None:
            stop.set()
            await running

        return end

    def mark_stopped(self) -> None:
        """The worker has ended by itself."""
        self.running = None

    def create_worker(self, name: str) -> Worker:
        """Return one more worker."""
        transport = MemoryTransport(self.broker)
        return Worker(
            transport, self.policies, self.clock, self.options, self.log, name,
            exporter=self.exporter,
        )  # fmt: skip

    def _worker(self) -> Worker:
        return self.create_worker("worker")

    def drop_worker_connection(self, reason: str) -> None:
        """Drop the worker's connection, without a notice."""
        for peer in self.broker.connections:
            if peer is not self._peer:
                self.broker.cut(peer, reason)

    # -- The game backend

    async def publish(
        self,
        name: str,
        data: Mapping[str, Any],
        *,
        subject: str = "t1/1",
        seconds: float | None = None,
        key: str | None = None,
        attributes: Mapping[str, str] | None = None,
    ) -> None:
        """Publish an event stamped `seconds` after the start, now if left out.

        `attributes` are extension attributes of CloudEvents.
        """
        stamp = self.clock.now() if seconds is None else START + from_seconds(seconds)
        body = encode_event(name, f"e{next(self._ids)}", data, subject, stamp, **(attributes or {}))
        await self.publish_raw(body, key or routing_key(subject.partition("/")[0]))

    async def publish_raw(self, body: bytes, key: str) -> None:
        """Publish bytes as they are."""
        assert self._backend is not None
        assert await self._backend.publish(Message(EVENTS, key, body)) is PublishResult.CONFIRMED
        await settle()

    async def forge_tick(self, body: bytes) -> None:
        """Publish to the shard's queue itself what claims to be a tick."""
        assert self._backend is not None
        await self._backend.publish(Message("", QUEUE, body, kind=TICK_TYPE))
        await settle()

    async def start_turn(
        self, turn_id: str = "u1", subject: str = "t1/1", trace: str | None = None, **changes: Any
    ) -> None:
        """Start a turn of 20 s for a player with money in the pot who faces a bet."""
        data = {**TURN, "turn_id": turn_id, **changes}
        await self.publish("turn.started", data, subject=subject, attributes=_within(trace))

    async def disconnect_player(self, session_id: str = "s1", trace: str | None = None) -> None:
        """Lose the player's session."""
        data = {"player_id": "p1", "session_id": session_id}
        await self.publish("player.disconnected", data, attributes=_within(trace))

    async def connect_backend(self) -> None:
        """Connect, and bind a queue for all that the service publishes."""
        self._backend = await MemoryTransport(self.broker).connect()
        [self._peer] = self.broker.connections
        queue = Queue("backend")
        await self.declare(shared_topology())
        await self.declare(Topology(queues=(queue,), bindings=(Binding(queue.name, DECISIONS),)))
        await self._backend.consume(queue.name, self._on_output, prefetch=10_000)

    async def declare(self, topology: Topology) -> None:
        """Have something exist on the broker."""
        assert self._backend is not None
        await self._backend.declare(topology)

    def _on_output(self, delivery: Delivery) -> None:
        self.outputs.append(json.loads(delivery.body))

    # -- What has come of it

    async def advance(self, seconds: float) -> None:
        """Let time pass in small steps, with all work done between them."""
        until = self.clock.now() + from_seconds(seconds)
        while self.clock.now() < until:
            self.clock.advance(min(STEP, until - self.clock.now()))
            await settle()

    def decisions(self) -> list[tuple[str, str, str, float]]:
        """Return turn, action, rule and the deadline in seconds since the start."""
        return [
            (
                event["data"]["turn_id"],
                event["data"]["action"],
                event["data"]["rule"],
                (from_rfc3339(event["data"]["deadline"]) - START) / SECOND,
            )
            for event in self.outputs
            if event["type"] == "seatwarden.decision.made.v1"
        ]

    def payloads(self, name: str) -> list[dict[str, Any]]:
        """Return the payloads of one type."""
        return [event["data"] for event in self.outputs if event["type"] == f"seatwarden.{name}.v1"]

    def dead_letters(self) -> list[Message]:
        """Return what lies in the dead letters."""
        return self.broker.messages(DEAD_LETTERS)


def _within(trace: str | None) -> dict[str, str]:
    return {} if trace is None else {"traceparent": trace}


@asynccontextmanager
async def running_worker(
    options: Options | None = None,
    *,
    timestamps: bool = False,
    policy_set: Policies | None = None,
    exporter: Exporter | None = None,
) -> AsyncIterator[WorkerHarness]:
    """A house with its worker at work; it is stopped in good order."""
    house = WorkerHarness(options, timestamps=timestamps, policy_set=policy_set, exporter=exporter)
    await house.connect_backend()
    house.start()
    await house.worker.ready.wait()
    await settle()
    yield house
    await house.stop()


async def settle() -> None:
    """Yield to the event loop until no other callback is ready, for a bounded number of rounds."""
    loop: Any = asyncio.get_running_loop()
    for _ in range(MAX_SETTLE_ROUNDS):
        await asyncio.sleep(0)
        if not loop._ready:  # noqa: SLF001 - asyncio has no public test for an idle loop
            return
