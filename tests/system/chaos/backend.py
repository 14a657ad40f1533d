"""A game backend with many tables: says what happens there, and hears what is decided.

It does what `deploy/clients/README.md` asks of one: a durable queue of its own bound before the
first event; the same bytes again until the broker has confirmed them and not returned them; the
order kept at each table; a `turn.acted` for each decision.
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
from actors.broker.topology import DECISIONS, EVENTS, shared_topology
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
from tests.system.chaos.plans import Plan, Word, mixed

TOLD, SAID = "backend.told", "backend.said"
CONFIRM_SECONDS = 5.0
FINISH_SECONDS = 60.0
AFTER_SECONDS = 1.5
"""So long it listens for what should not come, after all that should have."""


class Heard(NamedTuple):
    """A copy of an event as it went through the exchange."""

    body: bytes
    stamp_in_ms: int | None
    """The broker's."""
    received: int


class Copy(NamedTuple):
    """A copy of something that the service has published."""

    id: str
    body: bytes
    received: int


@dataclass
class Turn:
    """What became of one turn, as the backend knows it."""

    plan: Plan
    decisions: list[Copy] = field(default_factory=list)
    has_acted: bool = False
    repeated: bool = False
    """An event of it had to be published again."""

    @property
    def is_over(self) -> bool:
        return self.has_acted or bool(self.decisions)


class Backend:
    """All tables together, from the start of the `async with` to its end."""

    def __init__(self, *urls: str, heartbeat: int = 5) -> None:
        """`urls` are the nodes of one broker, which are tried in turn."""
        self.turns: dict[str, Turn] = {}
        self.heard: list[Heard] = []
        self.outputs: dict[str, list[Copy]] = defaultdict(list)
        """All that the service has published, by the `type` of the event."""
        self.overhears = True
        """Whether it hears the events from the exchange, with the broker's stamps."""
        self._transports = [RabbitTransport(url, heartbeat=heartbeat, timeout=3) for url in urls]
        self._preferred = 0
        self._connection: Connection | None = None
        self._connecting = asyncio.Lock()
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._tasks: set[asyncio.Task[None]] = set()
        self._players: list[asyncio.Task[None]] = []
        self._seen: set[tuple[bytes, int | None]] = set()
        self.said: dict[bytes, int] = {}
        """All that was ever published, confirmed or not, and when it was first tried."""
        self._unheard: dict[bytes, Turn] = {}
        """What was published and not overheard yet."""
        self._failure: BaseException | None = None
        """Of what went on beside the playing."""

    async def __aenter__(self) -> Self:
        connection = await self._connected()
        queues = (Queue(TOLD), Queue(SAID))
        bindings = (Binding(TOLD, DECISIONS), Binding(SAID, EVENTS))
        await connection.declare(Topology(shared_topology().exchanges, queues, bindings))
        self._begin(self._listen(TOLD, self._tell))
        self._begin(self._listen(SAID, self._overhear))
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in [*self._players, *self._tasks]:
            task.cancel()
        await asyncio.gather(*self._players, *self._tasks, return_exceptions=True)
        if self._connection is not None:
            await self._connection.close()

    async def stop_overhearing(self) -> None:
        """Take for heard what was confirmed.

        The exchange returns what no queue takes, but for the queue that overhears it.
        """
        self.overhears = False
        await (await self._connected()).unbind([Binding(SAID, EVENTS)])

    # -- Playing

    def play(self, plans: Iterable[Plan]) -> None:
        """Begin to play these turns now."""
        begins = now()
        for plan in plans:
            self.turns[plan.turn] = turn = Turn(plan)
            self._players.append(asyncio.create_task(self._play(turn, begins)))

    @asynccontextmanager
    async def playing(self, turns: int, seconds: float, seed: int = 1) -> AsyncIterator[None]:
        """Have so many turns of all kinds begin in each so many seconds, until the end."""

        async def go_on() -> None:
            for number in itertools.count():
                self.play(mixed(turns, seconds, seed + number, f"{chr(97 + number % 26)}{number}-"))
                await asyncio.sleep(seconds)

        going = asyncio.create_task(go_on())
        try:
            yield
        finally:
            going.cancel()

    async def finish(self, seconds: float = FINISH_SECONDS) -> None:
        """Wait until all is said and each turn is over, then a little more.

        It gives up when it has been told nothing for so long: a busy machine may take its time.

        Raises RuntimeError when it has not heard what it must have, and so cannot reckon.
        """
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds) as patience:
                told = -1
                while not self._is_over():
                    if told < (told := sum(map(len, self.outputs.values()))):
                        patience.reschedule(asyncio.get_running_loop().time() + seconds)
                    await asyncio.sleep(0.05)
                await asyncio.gather(*self._players)  # raises what went wrong
        await asyncio.sleep(AFTER_SECONDS)
        with suppress(TimeoutError):
            async with asyncio.timeout(FINISH_SECONDS):
                while self._is_behind():  # noqa: ASYNC110
                    await asyncio.sleep(0.05)
        if self._failure is not None:
            raise RuntimeError("the backend could not go on") from self._failure
        if self._is_behind():
            raise RuntimeError(
                f"of {len(self.said)} events the backend has not overheard {len(self._unheard)}"
            )

    def _is_over(self) -> bool:
        """Say whether all is said, and each turn acted in or decided."""
        turns = self.turns.values()
        return all(one.done() for one in self._players) and all(turn.is_over for turn in turns)

    def _is_behind(self) -> bool:
        """Say whether it has yet to hear an event that the broker has surely taken once."""
        return self.overhears and not all(turn.repeated for turn in self._unheard.values())

    async def _play(self, turn: Turn, begins: int) -> None:
        plan = turn.plan
        previous, body = None, b""
        for number, word in enumerate(plan.words):
            at = begins + round(word.at * SECOND)
            await asyncio.sleep(max(0.0, (at - now()) / SECOND))
            if word.if_undecided and turn.decisions:
                continue
            if word is not previous:  # else the same bytes once more
                body = _event(plan, word, at, f"{plan.turn}-{number}")
            previous = word
            await self.say(turn, body)
            turn.has_acted |= word.name == "turn.acted"

    async def say(self, turn: Turn, body: bytes) -> None:
        """Publish an event of a turn until the broker has it."""
        plan = turn.plan
        message = Message(EVENTS, routing_key(plan.table), body)
        async with self._locks[plan.table]:
            if body not in self.said:
                self.said[body] = now()
                self._unheard[body] = turn
            for wait in itertools.chain((0.1, 0.2), itertools.repeat(0.4)):
                with suppress(TransportError):
                    if await self._publish(message) is PublishResult.CONFIRMED:
                        if not self.overhears:
                            self.heard.append(Heard(body, None, now()))
                        return
                turn.repeated = True
                await asyncio.sleep(random.uniform(0.5, 1.5) * wait)

    # -- Hearing

    async def _listen(self, queue: str, hear: Callable[[Delivery], object]) -> None:
        while True:
            with suppress(TransportError):
                connection = await self._connected()
                arrived: asyncio.Queue[Delivery] = asyncio.Queue()
                consumer = await connection.consume(queue, arrived.put_nowait, prefetch=1000)
                while True:
                    delivery = await _next(connection, arrived)
                    hear(delivery)
                    while not arrived.empty():
                        delivery = arrived.get_nowait()
                        hear(delivery)
                    await consumer.acknowledge(delivery.tag, multiple=True)
            await asyncio.sleep(0.05)

    def _tell(self, delivery: Delivery) -> None:
        event = json.loads(delivery.body)
        copy = Copy(event["id"], delivery.body, now())
        self.outputs[event["type"].removeprefix("seatwarden.").removesuffix(".v1")].append(copy)
        if event["type"] != "seatwarden.decision.made.v1":
            return
        turn = self.turns[event["data"]["turn_id"]]
        turn.decisions.append(copy)
        if len(turn.decisions) == 1 and not turn.has_acted:
            data = {"hand_id": "h1", "turn_id": turn.plan.turn, "by": "decision"}
            body = _event(turn.plan, Word(0, "turn.acted", data), now(), f"{turn.plan.turn}-over")
            self._begin(self.say(turn, body))

    def _overhear(self, delivery: Delivery) -> None:
        stamp = delivery.headers.get("timestamp_in_ms")
        stamp = stamp if isinstance(stamp, int) else None
        if delivery.redelivered and (delivery.body, stamp) in self._seen:
            return
        self._seen.add((delivery.body, stamp))
        self._unheard.pop(delivery.body, None)
        self.heard.append(Heard(delivery.body, stamp, now()))

    # -- The connection

    async def _publish(self, message: Message) -> PublishResult:
        """Publish a message. In a cluster, move to the next node if no confirm arrives.

        A partitioned RabbitMQ 4.2 node keeps its connections open but confirms nothing.
        """
        connection = await self._connected()
        try:
            async with asyncio.timeout(CONFIRM_SECONDS if len(self._transports) > 1 else None):
                return await connection.publish(message)
        except TimeoutError:
            if connection is self._connection:
                self._connection = None
                self._preferred += 1
                await connection.close()
            raise TransportError("no publisher confirm") from None

    async def _connected(self) -> Connection:
        """Return the connection, a new one if it is lost; raises TransportError."""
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
                    raise TransportError("no node takes us")
            return self._connection

    def _begin(self, work: Coroutine[Any, Any, None]) -> None:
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


def _event(plan: Plan, word: Word, at: int, id_: str) -> bytes:
    event = {
        "specversion": "1.0",
        "id": id_,
        "source": "/gateways/chaos" if word.name.startswith("player.") else "/engines/chaos",
        "type": f"seatwarden.{word.name}.v1",
        "time": to_rfc3339(at),
        "subject": f"{plan.table}/{plan.seat}",
        "data": word.data,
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
