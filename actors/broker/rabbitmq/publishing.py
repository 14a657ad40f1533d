"""Publishing with the broker's answer: the library's way, and a short one past it.

For each message the library packs three objects, takes a lock, waits three times, and for each
answer looks through all that is not answered yet (aiormq 7.2).  The short way writes its frames
itself, those of all messages that are there at a time together, and takes the answers out of the
bytes that the library reads.
"""

import asyncio
from collections.abc import Callable
from itertools import takewhile
from typing import NamedTuple, Protocol
from uuid import uuid4

from aiormq import Channel
from aiormq.exceptions import DeliveryError, PublishError
from pamqp.commands import Basic

from actors.broker.rabbitmq import frames
from actors.broker.rabbitmq.messages import id_of, properties
from actors.broker.transport import Message, Published

_ANSWERS = {frames.ACK: Published.CONFIRMED, frames.NACK: Published.NACKED}
_MULTIPLE = 1


class Publisher(Protocol):
    """Publishes on a channel of its own."""

    async def publish(self, message: Message) -> Published:
        """Publish and wait for the broker's answer; messages leave in the order of the calls."""


class ByTheLibrary:
    """The library's way."""

    def __init__(self, channel: Channel, own: str) -> None:
        """`channel` confirms and raises returns; `own` is the connection's user."""
        self._channel = channel
        self._own = own

    async def publish(self, message: Message) -> Published:
        """See `Publisher`."""
        try:
            # On the channel beneath aio-pika's own, and without `wait`: so it is free for the next
            # message at once.
            await self._channel.basic_publish(
                message.body,
                exchange=message.exchange,
                routing_key=message.routing_key,
                properties=properties(message, self._own),
                mandatory=True,
                wait=False,
            )
        except PublishError:
            return Published.RETURNED
        except DeliveryError:
            return Published.NACKED
        return Published.CONFIRMED


class _Name(NamedTuple):
    """What is told of a message that is returned: an id alone may be that of several."""

    id: str
    exchange: str
    routing_key: str


class _Sent(NamedTuple):
    """A message that is not answered yet."""

    name: _Name
    answer: asyncio.Future[Published]


class Direct:
    """The short way, on a channel on which nothing but publishing is done."""

    def __init__(
        self, channel: int, write: Callable[[bytes], None], own: str, largest: int
    ) -> None:
        """`channel` is the number of one that confirms; `write` sends whole frames.

        `own` is the connection's user, `largest` the bytes of its largest frame.
        """
        self._channel = channel
        self._write = write
        self._own = own
        self._largest = largest
        self._loop = asyncio.get_running_loop()
        self._nameless = f"{uuid4().hex}-"
        """With what the names of messages begin that have none: no other does."""
        self._tag = 0
        self._sent: dict[int, _Sent] = {}
        """By delivery tag, in their order."""
        self._named: dict[_Name, list[int]] = {}
        """Delivery tags by what the broker tells of what it returns."""
        self._leaving: list[bytes | memoryview] = []
        self._returned: Basic.Properties | None = None
        self._missing = 0
        self._returning: tuple[str, str] | None = None
        """Exchange and routing key of the message that is coming back."""

    async def publish(self, message: Message) -> Published:
        """See `Publisher`."""
        tag = self._tag + 1
        name = _Name(
            id_of(message) or f"{self._nameless}{tag}", message.exchange, message.routing_key
        )
        packed = frames.published(
            message, self._channel, name=name.id, own=self._own, largest=self._largest
        )
        if not self._leaving:
            self._loop.call_soon(self._send)
        self._leaving += packed
        self._tag = tag
        sent = self._sent[tag] = _Sent(name, self._loop.create_future())
        self._named.setdefault(name, []).append(tag)
        return await sent.answer

    def _send(self) -> None:
        payload, self._leaving = b"".join(self._leaving), []
        self._write(payload)

    # -- Answers

    def takes(self, kind: int, payload: bytes) -> bool:
        """Take a frame, unless it is neither an answer nor part of a message that comes back."""
        if kind == frames.METHOD:
            if (published := _ANSWERS.get(payload[:4])) is not None:
                tag, bits = frames.TAG.unpack_from(payload, 4)
                self._answered(tag, bits & _MULTIPLE, published)
                return True
            self._returning = (
                frames.returned(payload) if payload.startswith(frames.RETURN) else None
            )
            return self._returning is not None
        if self._returning is None:
            return False
        if kind == frames.HEADER:
            _, _, self._missing, flags = frames.CONTENT.unpack_from(payload)
            self._returned = Basic.Properties()
            self._returned.unmarshal(flags, payload[frames.CONTENT.size :])
        else:
            self._missing -= len(payload)
        if self._missing <= 0 and self._returned is not None:
            self._comes_back(_Name(self._returned.message_id or "", *self._returning))
            self._returned = self._returning = None
        return True

    def _answered(self, tag: int, multiple: int, published: Published) -> None:
        tags = [*takewhile(lambda one: one <= tag, self._sent)] if multiple else [tag]
        for one in tags:
            sent = self._sent.pop(one)
            named = self._named.get(sent.name, [])
            if one in named:
                named.remove(one)
                if not named:
                    del self._named[sent.name]
            if not sent.answer.done():  # it was not returned, and is waited for
                sent.answer.set_result(published)

    def _comes_back(self, name: _Name) -> None:
        """Take that a message was returned: of those of its name the first, as it left first."""
        named = self._named.get(name, [])
        if not named:
            return  # not ours
        answer = self._sent[named.pop(0)].answer
        if not named:
            del self._named[name]
        if not answer.done():
            answer.set_result(Published.RETURNED)
