"""Consuming decisions: each carried out once, and acknowledged when that is done."""

from __future__ import annotations

import asyncio
import json
import logging
from collections import OrderedDict, deque
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any, NamedTuple, Protocol

from pydantic import BaseModel, ConfigDict, ValidationError

from actors.broker.topology import DECISIONS
from actors.broker.transport import (
    Binding,
    Connection,
    ConnectionLost,
    Consumer,
    Delivery,
    Queue,
    Topology,
    Transport,
    TransportError,
)
from actors.client.connecting import Pause, Reconnecting, missing_exchange, way_to

REMEMBERED = 100_000
PREFETCH = 100
DECISION = "decision.made"
_LONGEST_PAUSE = 5.0
_LOG = logging.getLogger("seatwarden.client")


class NoQueue(TransportError):
    """The queue does not exist, and is not to be made."""


@dataclass(frozen=True, slots=True)
class Word:
    """Anything that the service publishes."""

    id: str
    name: str
    """Such as `decision.made`."""
    time: str
    subject: str | None
    data: Mapping[str, Any]


class Decision(BaseModel):
    """A decision; what a newer service adds is left out.  See `decision.made` in `README.md`."""

    model_config = ConfigDict(frozen=True, extra="ignore")

    event_id: str
    table_id: str
    seat: int
    hand_id: str
    turn_id: str
    player_id: str
    action: str
    rule: str
    connected: bool
    deadline: datetime
    late_ms: int
    card: str | None = None
    to_call: int | str | None = None
    time_bank_used_ms: int = 0


class Store(Protocol):
    """Where a backend keeps which decisions it has carried out, beyond its own restart."""

    async def has(self, event_id: str) -> bool:
        """Say whether a decision has been carried out."""

    async def add(self, event_id: str) -> None:
        """Keep that it has."""


class MemoryOfIds:
    """The last ids, in memory."""

    def __init__(self, most: int = REMEMBERED) -> None:
        """Keep so many."""
        self._most = most
        self._ids: OrderedDict[str, None] = OrderedDict()

    async def has(self, event_id: str) -> bool:
        return event_id in self._ids

    async def add(self, event_id: str) -> None:
        self._ids[event_id] = None
        if len(self._ids) > self._most:
            self._ids.popitem(last=False)


class _Given(NamedTuple):
    delivery: Delivery
    consumer: Consumer
    word: Word


Play = Callable[[Decision], Awaitable[None]]
Hear = Callable[[Word], Awaitable[None]]


class Decisions:
    """Reads a durable queue of the backend's own, and has each decision played once.

    What concerns one table is handled in order, one at a time; tables do not wait for each other.
    A message is acknowledged when its handler has returned.  **A handler that raises** is called
    again with the same decision, after pauses that grow to 5 s, for ever; what the table has next
    waits behind it.  Nothing is returned to the queue (RabbitMQ 4 drops what is returned too
    often), and nothing is lost: a process that ends finds it there again.
    """

    def __init__(
        self,
        broker: str | Transport,
        queue: str,
        play: Play,
        *,
        hear: Hear | None = None,
        declare: bool = True,
        keys: Sequence[str] = (f"{DECISION}.#",),
        store: Store | None = None,
        prefetch: int = PREFETCH,
    ) -> None:
        """`play` is called with each decision; `hear`, if given, with all else that comes.

        `declare`: make the queue, durable, and bind it to the decisions with `keys`; else it has to
        be there (with the users of deploy/ it is: `engine.decisions`).  `store`: which decisions
        were carried out; left out, the last 100,000 are remembered in memory.  `prefetch`: so many
        are held at a time.  Raises ValueError for a wrong address.
        """
        self._transport = way_to(broker, f"seatwarden client {queue}")
        self._queue = queue
        self._play = play
        self._hear = hear
        self._declare = declare
        self._keys = tuple(keys)
        self._store = MemoryOfIds() if store is None else store
        self._prefetch = prefetch
        self._lanes: dict[str, deque[_Given]] = {}
        self._workers: set[asyncio.Task[None]] = set()
        self.ready = asyncio.Event()
        """Set while the queue is read: from then on turns may begin."""

    async def run(self) -> None:
        """Read until cancelled; raises NoQueue.  A lost broker is waited for."""
        link = Reconnecting(self._transport, _LOG)
        link.start()
        try:
            while True:
                connection = await link.get()
                try:
                    await self._consume(connection, link)
                except NoQueue:
                    raise
                except ConnectionLost:
                    continue
                except TransportError as error:
                    told = missing_exchange(str(error)) or error
                    _LOG.warning("cannot read the queue %s: %s", self._queue, told)
                    await link.pause.take()
                finally:
                    self.ready.clear()
        finally:
            for worker in tuple(self._workers):
                worker.cancel()
            await asyncio.gather(*self._workers, return_exceptions=True)
            self._lanes.clear()
            await link.close()

    async def _consume(self, connection: Connection, link: Reconnecting) -> None:
        await self._find_queue(connection)
        consumer: Consumer | None = None
        early: list[Delivery] = []

        def deliver(delivery: Delivery) -> None:
            if consumer is None:
                early.append(delivery)
            else:
                self._take(delivery, consumer)

        consumer = await connection.consume(self._queue, deliver, prefetch=self._prefetch)
        for delivery in early:
            self._take(delivery, consumer)
        link.pause.reset()
        self.ready.set()
        try:
            await asyncio.shield(connection.lost)
        finally:
            for lane in self._lanes.values():
                while len(lane) > 1:  # they come again; the first is being handled
                    lane.pop()

    async def _find_queue(self, connection: Connection) -> None:
        if self._declare:
            bindings = tuple(Binding(self._queue, DECISIONS, key) for key in self._keys)
            await connection.declare(Topology(queues=(Queue(self._queue),), bindings=bindings))
        elif await connection.survey(self._queue) is None:
            raise NoQueue(
                f"there is no queue {self._queue}: have your operator make it, or leave out"
                " declare=False"
            )

    def _take(self, delivery: Delivery, consumer: Consumer) -> None:
        given = _Given(delivery, consumer, _read(delivery))
        table = str(given.word.data.get("table_id"))
        lane = self._lanes.get(table)
        if lane is not None:
            lane.append(given)
            return
        self._lanes[table] = deque([given])
        worker = asyncio.create_task(self._work(table))
        self._workers.add(worker)
        worker.add_done_callback(self._workers.discard)

    async def _work(self, table: str) -> None:
        lane = self._lanes[table]
        while lane:
            await self._handle(lane[0])
            lane.popleft()
        del self._lanes[table]

    async def _handle(self, given: _Given) -> None:
        word = given.word
        if word.id:
            await self._until_done(word, "its handler", partial(self._once, word))
            await self._until_done(word, "keeping its id", partial(self._store.add, word.id))
        try:
            await given.consumer.acknowledge(given.delivery.tag)
        except ConnectionLost:
            _LOG.info("%s %s comes again, and is known then", word.name, word.id)

    async def _until_done(self, word: Word, what: str, act: Callable[[], Awaitable[None]]) -> None:
        """Call something of the backend's until it does not raise."""
        pause, tries = Pause(_LONGEST_PAUSE), 0
        while True:
            try:
                await act()
            except asyncio.CancelledError as error:
                task = asyncio.current_task()
                if task is None or task.cancelling():
                    raise
                fault: BaseException = error  # of something within the handler
            except Exception as error:  # noqa: BLE001 - whatever the backend raises: it is logged
                fault = error
            else:
                return
            tries += 1
            told = "%s %s is tried again: %s has failed (%d)"
            _LOG.error(told, word.name, word.id, what, tries, exc_info=fault)
            await pause.take()

    async def _once(self, word: Word) -> None:
        if await self._store.has(word.id):
            return
        if word.name == DECISION:
            await self._play(_decision(word))
        elif self._hear is not None:
            await self._hear(word)


def _read(delivery: Delivery) -> Word:
    """Read a message; one that is none of the service's has no id, and is passed over."""
    try:
        event: dict[str, Any] = json.loads(delivery.body)
        name = str(event["type"]).removeprefix("seatwarden.").removesuffix(".v1")
        return Word(
            str(event["id"]), name, str(event["time"]), event.get("subject"), dict(event["data"])
        )
    except (ValueError, TypeError, KeyError) as error:
        _LOG.error("a message in the queue is none of the service's: %r", error)
        return Word("", "", "", None, {})


def _decision(word: Word) -> Decision:
    try:
        return Decision.model_validate({**word.data, "event_id": word.id})
    except ValidationError as error:
        raise TypeError(f"decision {word.id} cannot be read: {error}") from None
