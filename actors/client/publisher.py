"""Publishing: confirmed, in order for each table, across a broker that is away for a time."""

from __future__ import annotations

import asyncio
import logging
import time
from asyncio import Future
from collections.abc import Callable
from types import TracebackType
from typing import Self

from actors.broker.slots import TO_ALL, slot_of
from actors.broker.topology import EVENTS
from actors.broker.transport import (
    Connection,
    ConnectionLost,
    Message,
    Published,
    Transport,
    TransportError,
)
from actors.client.connecting import Pause, Reconnecting, way_to
from actors.client.lane import Lane, Waiting
from actors.client.says import Said, Says

ROOM = 10_000
CLOSING_SECONDS = 10.0
_LONGEST_PAUSE = 2.0
_LOG = logging.getLogger("seatwarden.client")


class BufferFull(Exception):
    """So many events wait for the broker that no other is taken; nothing of this one is kept."""


class NotSent(Exception):
    """The publisher was closed before a queue of the service had confirmed this event."""


class Publisher(Says):
    """Publishes events, from the beginning of its `async with` to the end.

    Events of one table leave in the order of the calls, each when the one before it is confirmed;
    those of different tables do not wait for each other.  What the broker has not confirmed is sent
    again, with the same bytes, on the next connection.  To be used within one event loop.
    """

    def __init__(
        self,
        broker: str | Transport,
        source: str,
        *,
        key: str | None = None,
        room: int = ROOM,
        batches: bool = False,
        clock: Callable[[], int] = time.time_ns,
    ) -> None:
        """`broker`: its address, `amqp://` or `amqps://`; `source`: such as `/engines/ring-3`.

        `key` follows the slot in routing keys, where the broker lets a user publish with some
        only (`engine` or `gateway` with the users of deploy/); left out, it is the table's id.
        `room`: so many events may wait.  `batches`: those of one table that wait together go as
        one message.  `clock`: nanoseconds since 1970.  Raises ValueError for a wrong address.
        """
        super().__init__(source)
        self._transport = way_to(broker, f"seatwarden client {source}")
        self._key = key
        self._room = room
        self._batches = batches
        self._clock = clock
        self._latest = 0
        self._lanes: dict[str, Lane] = {}
        self._senders: set[asyncio.Task[None]] = set()
        self._empty = asyncio.Event()
        self._empty.set()
        self._count = 0
        self._link: Reconnecting | None = None

    async def __aenter__(self) -> Self:
        """Begin to connect; this waits for nothing, and neither do calls."""
        self._link = Reconnecting(self._transport, _LOG)
        self._link.start()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        """Wait until all is confirmed, for 10 s at most, and close."""
        await self.close()

    @property
    def waiting(self) -> int:
        """How many events are not confirmed yet."""
        return self._count

    @property
    def fault(self) -> str | None:
        """Why nothing can be published, such as no connection; None while there is one."""
        return self._link.fault if self._link else "not begun, or closed"

    def now(self) -> int:
        # A clock that is put back makes no older stamps: a start with one would open nothing.
        self._latest = max(self._latest + 1, self._clock() // 1_000)
        return self._latest

    def send(self, said: Said) -> Future[str]:
        """Put an event in its lane; raises BufferFull, and RuntimeError outside `async with`."""
        link = self._link
        if link is None:
            raise RuntimeError("a Publisher is used within its `async with`")
        if self._count >= self._room:
            fault = f" ({link.fault})" if link.fault else ""
            told = f"{self._count} events wait for the broker, and there is no room for more{fault}"
            raise BufferFull(told)
        confirmed: Future[str] = asyncio.get_running_loop().create_future()
        confirmed.add_done_callback(_look_at)
        lane = self._lanes.get(said.table_id)
        if lane is None:
            lane = self._lanes[said.table_id] = Lane(self._routing_key(said.table_id))
            sender = asyncio.create_task(self._empty_lane(said.table_id, lane, link))
            self._senders.add(sender)
            sender.add_done_callback(self._senders.discard)
        lane.waiting.append(Waiting(said, confirmed))
        self._count += 1
        self._empty.clear()
        return confirmed

    async def close(self, seconds: float = CLOSING_SECONDS) -> int:
        """Wait until all is confirmed, for so long at most, and close; twice is once.

        Returns how many events were not: who waits for one of them gets NotSent.
        """
        link, self._link = self._link, None
        if link is None:
            return 0
        try:
            async with asyncio.timeout(seconds):
                await self._empty.wait()
        except TimeoutError:
            _LOG.error("closed with %d events that are not confirmed", self._count)
        finally:
            for sender in tuple(self._senders):
                sender.cancel()
            await asyncio.gather(*self._senders, return_exceptions=True)
            await link.close()
        return self._give_up()

    def _give_up(self) -> int:
        left, self._count = self._count, 0
        for lane in self._lanes.values():
            for one in lane.waiting:
                if not one.confirmed.done():
                    one.confirmed.set_exception(NotSent(f"event {one.said.id}"))
        self._lanes.clear()
        return left

    def _routing_key(self, table_id: str) -> str:
        if not table_id:
            return TO_ALL
        rest = table_id.replace(".", "-") if self._key is None else self._key
        return f"{slot_of(table_id)}.{rest}"

    async def _empty_lane(self, table_id: str, lane: Lane, link: Reconnecting) -> None:
        while lane.waiting:
            events, body, content_type = lane.message(as_batch=self._batches)
            id_ = lane.waiting[0].said.id
            await self._publish(Message(EVENTS, lane.key, body, content_type, id=id_), link)
            link.pause.reset()
            lane.confirm(events)
            self._count -= events
            if not self._count:
                self._empty.set()
        # Nothing has waited since: the next event of this table has a lane of its own again.
        del self._lanes[table_id]

    async def _publish(self, message: Message, link: Reconnecting) -> None:
        """Publish until a queue has it for certain."""
        pause, known = Pause(_LONGEST_PAUSE), None
        while True:
            connection: Connection = await link.get()
            try:
                answer = await connection.publish(message)
            except ConnectionLost:
                continue
            except TransportError as error:
                _LOG.warning("event %s is tried again: %s", message.id, error)
                await pause.take()
                continue
            if answer is Published.CONFIRMED:
                return
            if answer is not known:
                why = "no queue takes it: is the service there?"
                told = why if answer is Published.RETURNED else "a queue is full"
                _LOG.warning("event %s is tried again: %s", message.id, told)
            known = answer
            await pause.take()


def _look_at(confirmed: Future[str]) -> None:
    """Take note of an error, so that who does not wait for an event is not told of it twice."""
    if not confirmed.cancelled():
        confirmed.exception()
