"""A worker on the in-memory broker in virtual time, with a fake game backend.

A tick is a timer message that a worker sends through a shard's queue.
"""

import asyncio
import itertools
import json
import re
from collections.abc import Mapping
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import structlog

from actors import policy as policies
from actors.broker.memory import MemoryTransport
from actors.broker.slots import routing_key
from actors.broker.topology import (
    DEAD_LETTERS,
    DECISIONS,
    ENGINE_EVENTS,
    GATEWAY_EVENTS,
    Layout,
    shared_topology,
)
from actors.broker.transport import (
    Binding,
    Connection,
    Delivery,
    Message,
    PublishResult,
    Queue,
    Topology,
)
from actors.worker.journal.records import MARKER, RECORD
from actors.worker.options import Options
from actors.worker.ticks import TICK_TYPE
from actors.worker.worker import Worker
from statecharts.base.time import SECOND, from_rfc3339, from_seconds, to_rfc3339
from statecharts.messages.batches import load_all
from tests.support.broker import FaultyBroker
from tests.support.clock import SkewedClock, VirtualClock

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable

    from statecharts.policies.policy import Policies

START = from_rfc3339("2026-03-01T12:00:00Z")
STEP = 50_000
MAX_SETTLE_ROUNDS = 120
LAYOUT = Layout(1)
QUEUE, JOURNAL = LAYOUT.queue(0), LAYOUT.journal(0)
TURN = {
    "hand_id": "h1", "player_id": "p1", "turn_seconds": 20, "format": "cash",
    "to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100,
}  # fmt: skip
"""A `turn.started` payload, without `turn_id`, for a player who has contributed and faces a bet."""
DEFAULT_OPTIONS = Options(lease_seconds=600)
"""A lease runs in real time, but the ticks that renew it follow the virtual clock.

The usual lease would expire whenever a test took 5 s between two calls of `advance`.
"""

# The default formatter highlights each frame's source and variables, which can take seconds.
structlog.dev.ConsoleRenderer.get_active().exception_formatter = structlog.dev.plain_traceback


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


def exchange_for(event_type: str) -> str:
    """Return the exchange of an event type's usual publisher. The type may be short or full."""
    is_gateway = re.search(r"player\.(dis)?connected|gateway\.", event_type)
    return GATEWAY_EVENTS if is_gateway else ENGINE_EVENTS


def turn_started(turn_id: str = "u1", subject: str = "t1/1", **changes: Any) -> bytes:
    """Return an encoded `turn.started` event whose id is the turn's id."""
    return encode_event("turn.started", turn_id, {**TURN, "turn_id": turn_id, **changes}, subject)


class WorkerHarness:
    """A worker, a broker and a backend that share a virtual clock, which only `advance` moves."""

    def __init__(
        self,
        options: Options | None = None,
        *,
        shards: int = 1,
        policy_set: Policies | None = None,
    ) -> None:
        self.clock = VirtualClock(START)
        self.worker_clock = SkewedClock(self.clock)
        """The workers' clock, which is correct until a test changes it."""
        self.broker = FaultyBroker(self.clock)
        self.options = replace(options or DEFAULT_OPTIONS, shards=shards)
        self.policies = policy_set or policies.load_bundled()
        """The policies for workers created from now on."""
        self.log = structlog.wrap_logger(structlog.ReturnLogger())
        self.outputs: list[dict[str, Any]] = []
        self.published: list[bytes] = []
        """The message bodies that the backend has published."""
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
        """Shut the worker down gracefully."""
        self._stop.set()
        if self.running is not None:
            await self.running

    async def kill(self) -> None:
        """Simulate a crash, and create a replacement worker without starting it."""
        if self.running is not None:
            self.running.cancel()
            await asyncio.gather(self.running, return_exceptions=True)
        self.worker = self._worker()

    def start_standby(self) -> Callable[[], Awaitable[None]]:
        """Start a standby worker and return a function that stops it."""
        stop = asyncio.Event()
        running = asyncio.create_task(self._worker().run(stop))

        async def stop_standby() -> None:
            stop.set()
            await running

        return stop_standby

    def mark_stopped(self) -> None:
        """Record that the worker has already exited, so that `stop` does not await it."""
        self.running = None

    def create_worker(self, name: str, ready: asyncio.Event | None = None) -> Worker:
        """Create a worker without starting it."""
        transport = MemoryTransport(self.broker)
        return Worker(
            transport, self.policies, self.worker_clock, self.options, self.log, name, ready
        )

    def _worker(self) -> Worker:
        return self.create_worker("worker")

    def drop_worker_connection(self, reason: str) -> None:
        """Drop every connection except the backend's."""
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
        """Publish an event.

        Args:
            name: The event type, such as `turn.acted`.
            data: The payload.
            subject: The table and seat.
            seconds: The event time in seconds after `START`. Defaults to the current time.
            key: The routing key. Defaults to the table's key.
            attributes: CloudEvents extension attributes.
        """
        timestamp = self.clock.now() if seconds is None else START + from_seconds(seconds)
        body = encode_event(
            name, f"e{next(self._ids)}", data, subject, timestamp, **(attributes or {})
        )
        await self.publish_raw(
            body, key or routing_key(subject.partition("/")[0]), exchange_for(name)
        )

    async def start_spare_gateway(self) -> None:
        """Start a gateway that keeps serving, so that another's failure leads to no hold."""
        attributes = {"source": "/gateway/spare"}
        await self.publish(
            "gateway.heartbeat", {"ttl_seconds": 600}, key="all", attributes=attributes
        )

    async def publish_raw(
        self, body: bytes, key: str, exchange: str = ENGINE_EVENTS, /, **headers: str
    ) -> None:
        """Publish a message body and let the worker process it."""
        assert self._backend is not None
        self.published.append(body)
        message = Message(exchange, key, body, headers=headers)
        assert await self._backend.publish(message) is PublishResult.CONFIRMED
        await settle()

    async def forge_tick(self, body: bytes) -> None:
        """Publish a fake tick directly to the shard's queue."""
        assert self._backend is not None
        await self._backend.publish(Message("", QUEUE, body, kind=TICK_TYPE))
        await settle()

    async def write_as_a_newer_version(self) -> None:
        """Take the journal over, and commit a record that this version cannot read."""
        assert self._backend is not None
        headers = {"epoch": self.broker.depth(JOURNAL), "number": 1, "part": 0, "more": 0}
        await asyncio.gather(
            self._backend.publish(Message("", JOURNAL, b"", kind=MARKER)),
            self._backend.publish(Message("", JOURNAL, b"[99]", kind=RECORD, headers=headers)),
        )

    async def start_turn(
        self, turn_id: str = "u1", subject: str = "t1/1", trace: str | None = None, **changes: Any
    ) -> None:
        """Start a turn of 20 s for a player with money in the pot who faces a bet."""
        data = {**TURN, "turn_id": turn_id, **changes}
        await self.publish(
            "turn.started", data, subject=subject, attributes=_trace_attributes(trace)
        )

    async def disconnect_player(self, session_id: str = "s1") -> None:
        """Report that a session of player p1 has disconnected."""
        data = {"player_id": "p1", "session_id": session_id}
        await self.publish("player.disconnected", data)

    async def connect_backend(self) -> None:
        """Connect the backend and collect everything the service publishes in `outputs`."""
        self._backend = await MemoryTransport(self.broker).connect()
        [self._peer] = self.broker.connections
        queue = Queue("backend")
        await self.declare(shared_topology())
        await self.declare(Topology(queues=(queue,), bindings=(Binding(queue.name, DECISIONS),)))
        await self._backend.consume(queue.name, self._on_output, prefetch=10_000)

    async def declare(self, topology: Topology) -> None:
        """Declare exchanges, queues and bindings."""
        assert self._backend is not None
        await self._backend.declare(topology)

    def _on_output(self, delivery: Delivery) -> None:
        self.outputs += load_all(delivery.body)

    # -- Time and results

    async def advance(self, seconds: float) -> None:
        """Advance the clock in small steps, letting the worker catch up after each."""
        until = self.clock.now() + from_seconds(seconds)
        while self.clock.now() < until:
            self.clock.advance(min(STEP, until - self.clock.now()))
            await settle()

    def decisions(self) -> list[tuple[str, str, str, float]]:
        """Return each decision's turn id, action, rule and deadline in seconds after `START`."""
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
        """Return the payloads of all outputs of one type."""
        return [event["data"] for event in self.outputs if event["type"] == f"seatwarden.{name}.v1"]

    def dead_letters(self) -> list[Message]:
        """Return the messages in the dead-letter queue."""
        return self.broker.messages(DEAD_LETTERS)


def _trace_attributes(trace: str | None) -> dict[str, str]:
    return {} if trace is None else {"traceparent": trace}


@asynccontextmanager
async def running_worker(
    options: Options | None = None,
    *,
    shards: int = 1,
    policy_set: Policies | None = None,
) -> AsyncIterator[WorkerHarness]:
    """Yield a harness whose worker is ready, and shut the worker down on exit."""
    harness = WorkerHarness(options, shards=shards, policy_set=policy_set)
    await harness.connect_backend()
    harness.start()
    await harness.worker.ready.wait()
    await settle()
    yield harness
    await harness.stop()


async def settle() -> None:
    """Yield to the event loop until no other callback is ready, for a bounded number of rounds."""
    loop: Any = asyncio.get_running_loop()
    for _ in range(MAX_SETTLE_ROUNDS):
        await asyncio.sleep(0)
        if not loop._ready:  # noqa: SLF001 - asyncio has no public test for an idle loop
            return


async def yield_to_loop(iterations: int) -> None:
    """Let the event loop run for exactly this many iterations."""
    for _ in range(iterations):
        await asyncio.sleep(0)
