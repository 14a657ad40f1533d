"""A simulated game backend that publishes scripted turns and records the outputs.

It follows the integration guide: it binds a durable queue before the first event, republishes
until an event is routed and confirmed, keeps each table in order, and reports applied decisions.
"""

import asyncio
import itertools
import json
import random
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Self

from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import routing_key
from actors.broker.topology import DECISIONS, shared_topology
from actors.broker.transport import (
    Binding,
    Connection,
    Delivery,
    Message,
    PublishResult,
    Queue,
    Topology,
    TransportError,
)
from statecharts.base.time import SECOND, to_rfc3339
from tests.support.workers import exchange_for
from tests.system.chaos.plans import Plan, ScriptedEvent, mixed_turns

OUTPUT_QUEUE = "backend.outputs"
CONFIRM_SECONDS = 5.0
FINISH_SECONDS = 60.0
QUIET_SECONDS = 1.5
"""How long to wait for unexpected outputs after the last expected one."""


class ReceivedOutput(NamedTuple):
    """One delivery of a message that the service published."""

    id: str
    body: bytes
    received: int


@dataclass
class Turn:
    """The script of a turn and its outcome."""

    plan: Plan
    decisions: list[ReceivedOutput] = field(default_factory=list)
    has_acted: bool = False
    sent: dict[bytes, int | None] = field(default_factory=dict)
    """Its events, each with the time of its first publisher confirm."""

    @property
    def is_over(self) -> bool:
        return self.has_acted or bool(self.decisions)


class Backend:
    """The engine and gateway of every table. Use it as an async context manager."""

    def __init__(self, *urls: str, heartbeat: int = 5) -> None:
        """Create a backend that tries the broker nodes in `urls` in order."""
        self.turns: dict[str, Turn] = {}
        self.outputs: dict[str, list[ReceivedOutput]] = defaultdict(list)
        """The received outputs by message type."""
        self._transports = [RabbitTransport(url, heartbeat=heartbeat, timeout=3) for url in urls]
        self._preferred = 0
        self._connection: Connection | None = None
        self._connecting = asyncio.Lock()
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._tasks: set[asyncio.Task[None]] = set()
        self._players: list[asyncio.Task[None]] = []
        self._failure: BaseException | None = None
        """The latest exception from a background task."""

    async def __aenter__(self) -> Self:
        connection = await self._ensure_connected()
        queues = (Queue(OUTPUT_QUEUE),)
        keys = ("*.*.*.*./engines/chaos", "event.refused.#")
        bindings = tuple(Binding(OUTPUT_QUEUE, DECISIONS, key) for key in keys)
        await connection.declare(Topology(shared_topology().exchanges, queues, bindings))
        self._spawn(self._consume(OUTPUT_QUEUE, self._on_output))
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in [*self._players, *self._tasks]:
            task.cancel()
        await asyncio.gather(*self._players, *self._tasks, return_exceptions=True)
        if self._connection is not None:
            await self._connection.close()

    # -- Publishing

    def play(self, plans: Iterable[Plan]) -> None:
        """Start these turns in the background."""
        start_time = now()
        for plan in plans:
            self.turns[plan.turn] = turn = Turn(plan)
            self._players.append(asyncio.create_task(self._play(turn, start_time)))

    @asynccontextmanager
    async def playing(self, turns: int, seconds: float, seed: int = 1) -> AsyncIterator[None]:
        """Start `turns` turns every `seconds` until the context exits."""

        async def generate() -> None:
            for number in itertools.count():
                self.play(
                    mixed_turns(turns, seconds, seed + number, f"{chr(97 + number % 26)}{number}-")
                )
                await asyncio.sleep(seconds)

        generator = asyncio.create_task(generate())
        try:
            yield
        finally:
            generator.cancel()

    async def finish(self, seconds: float = FINISH_SECONDS) -> None:
        """Wait until every turn has ended, or no output has arrived for `seconds`.

        Raises:
            RuntimeError: If the backend failed.
        """
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds) as timeout:
                output_count = -1
                while not self._is_over():
                    if output_count < (output_count := sum(map(len, self.outputs.values()))):
                        timeout.reschedule(asyncio.get_running_loop().time() + seconds)
                    await asyncio.sleep(0.05)
                await asyncio.gather(*self._players)  # propagates exceptions
        await asyncio.sleep(QUIET_SECONDS)
        if self._failure is not None:
            raise RuntimeError("a background task of the backend failed") from self._failure

    def _is_over(self) -> bool:
        """Return whether every script has ended and every turn has an action or a decision."""
        turns = self.turns.values()
        return all(task.done() for task in self._players) and all(turn.is_over for turn in turns)

    async def _play(self, turn: Turn, start_time: int) -> None:
        plan = turn.plan
        previous, body = None, b""
        for number, scripted in enumerate(plan.events):
            at = start_time + round(scripted.at * SECOND)
            await asyncio.sleep(max(0.0, (at - now()) / SECOND))
            if scripted.if_undecided and turn.decisions:
                continue
            if scripted is not previous:  # a duplicate must have identical bytes
                body = encode_event(plan, scripted, at, f"{plan.turn}-{number}")
            previous = scripted
            await self.send(turn, body)
            turn.has_acted |= scripted.name == "turn.acted"

    async def send(self, turn: Turn, body: bytes) -> None:
        """Publish an event, retrying until the broker confirms it."""
        plan = turn.plan
        message = Message(exchange_for(json.loads(body)["type"]), routing_key(plan.table), body)
        async with self._locks[plan.table]:
            turn.sent.setdefault(body, None)
            for wait in itertools.chain((0.1, 0.2), itertools.repeat(0.4)):
                with suppress(TransportError):
                    if await self._publish(message) is PublishResult.CONFIRMED:
                        turn.sent[body] = turn.sent[body] or now()
                        return
                await asyncio.sleep(random.uniform(0.5, 1.5) * wait)

    # -- Consuming

    async def _consume(self, queue: str, handle: Callable[[Delivery], object]) -> None:
        while True:
            with suppress(TransportError):
                connection = await self._ensure_connected()
                arrived: asyncio.Queue[Delivery] = asyncio.Queue()
                consumer = await connection.consume(queue, arrived.put_nowait, prefetch=1000)
                while True:
                    delivery = await _next(connection, arrived)
                    handle(delivery)
                    while not arrived.empty():
                        delivery = arrived.get_nowait()
                        handle(delivery)
                    await consumer.acknowledge(delivery.tag, multiple=True)
            await asyncio.sleep(0.05)

    def _on_output(self, delivery: Delivery) -> None:
        event = json.loads(delivery.body)
        output = ReceivedOutput(event["id"], delivery.body, now())
        self.outputs[event["type"].removeprefix("seatwarden.").removesuffix(".v1")].append(output)
        if event["type"] != "seatwarden.decision.made.v1":
            return
        turn = self.turns[event["data"]["turn_id"]]
        turn.decisions.append(output)
        if len(turn.decisions) == 1 and not turn.has_acted:
            data = {"hand_id": "h1", "turn_id": turn.plan.turn, "by": "decision"}
            body = encode_event(
                turn.plan, ScriptedEvent(0, "turn.acted", data), now(), f"{turn.plan.turn}-over"
            )
            self._spawn(self.send(turn, body))

    # -- The connection

    async def _publish(self, message: Message) -> PublishResult:
        """Publish a message. In a cluster, move to the next node if no confirm arrives.

        A partitioned RabbitMQ 4.2 node keeps its connections open but confirms nothing.
        """
        connection = await self._ensure_connected()
        try:
            async with asyncio.timeout(CONFIRM_SECONDS if len(self._transports) > 1 else None):
                return await connection.publish(message)
        except TimeoutError:
            if connection is self._connection:
                self._connection = None
                self._preferred += 1
                await connection.close()
            raise TransportError("no publisher confirm") from None

    async def _ensure_connected(self) -> Connection:
        """Return the connection, reconnecting if necessary. May raise `TransportError`."""
        async with self._connecting:
            if self._connection is None or self._connection.lost.done():
                for _ in self._transports:
                    transport = self._transports[self._preferred % len(self._transports)]
                    try:
                        self._connection = await transport.connect()
                        break
                    except TransportError:
                        self._preferred += 1
                else:
                    await asyncio.sleep(0.1)
                    raise TransportError("no broker node is reachable")
            return self._connection

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._done)

    def _done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            self._failure = task.exception() or self._failure


def now() -> int:
    """Microseconds since 1970."""
    return time.time_ns() // 1000


def encode_event(plan: Plan, scripted: ScriptedEvent, at: int, id_: str) -> bytes:
    """Return the body of a scripted event that is dated `at`."""
    event = {
        "specversion": "1.0",
        "id": id_,
        "source": "/gateways/chaos" if scripted.name.startswith("player.") else "/engines/chaos",
        "type": f"seatwarden.{scripted.name}.v1",
        "time": to_rfc3339(at),
        "subject": f"{plan.table}/{plan.seat}",
        "data": scripted.data,
    }
    return json.dumps(event).encode()


async def _next(connection: Connection, arrived: asyncio.Queue[Delivery]) -> Delivery:
    """Return the next delivery; raises TransportError when the connection is lost."""
    get = asyncio.ensure_future(arrived.get())
    try:
        ends: set[asyncio.Future[Any]] = {get, connection.lost}
        await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        if not get.done():
            raise TransportError(connection.lost.result())
        return get.result()
    finally:
        get.cancel()
