"""A short way for deliveries: from the socket's bytes to the consumer, past the library.

For each message the library makes three objects and a task, and waits six times: five times what
it costs here (aiormq 7.2).  The frames of a delivery (AMQP 0-9-1, sections 2.3.5 and 4.2) are taken
out of the bytes that the library reads; to it, it is as if they had not been there.
"""

import asyncio
from collections.abc import Callable, Iterable
from typing import Protocol, SupportsIndex

from pamqp.commands import Basic

from actors.broker.rabbitmq.frames import (
    CONTENT,
    DELIVER,
    FRAME,
    FRAME_END,
    HEADER,
    KINDS,
    METHOD,
    TAG,
)
from actors.broker.rabbitmq.messages import delivered
from actors.broker.transport import Delivery

_OF_USE = 0x2000 | 0x0020 | 0x0010
"""The flags of the properties that are read: headers, type and user_id."""
_NONE = Basic.Properties()
_SIGN_OF_LIFE = b"\x08\x00\x00\x00\x00\x00\x00\xce"
_SILENCE = 1.0
"""Seconds: the library drops a connection on which it hears nothing, deliveries included."""


class Takes(Protocol):
    """Takes some of the frames of one channel."""

    def takes(self, kind: int, payload: bytes) -> bool:
        """Take a frame, unless that is the library's."""


class Shortcut:
    """The short way on one channel, on which nothing but consuming is done."""

    __slots__ = ("_deliver", "_missing", "_parts", "_properties", "_told")

    def __init__(self, deliver: Callable[[Delivery], None]) -> None:
        """`deliver` is called with each message; it must not raise."""
        self._deliver = deliver
        self._told: tuple[int, bool, str, str] | None = None
        """What a delivery begins with: tag, whether redelivered, exchange, routing key."""
        self._properties: Basic.Properties
        self._parts: list[bytes] = []
        self._missing = 0

    def takes(self, kind: int, payload: bytes) -> bool:
        """Take a frame, unless it is not of a delivery."""
        if kind == METHOD:
            if payload.startswith(DELIVER):
                self._told = _begin(payload)
                return True
            return False
        if self._told is None:
            return False
        if kind == HEADER:
            _, _, self._missing, flags = CONTENT.unpack_from(payload)
            self._properties = _NONE
            if flags & _OF_USE:
                self._properties = Basic.Properties()
                self._properties.unmarshal(flags, payload[CONTENT.size :])
        else:
            self._parts.append(payload)
            self._missing -= len(payload)
        if self._missing <= 0:
            self._deliver(delivered(*self._told, b"".join(self._parts), self._properties))
            self._told, self._parts = None, []
        return True


class Reader(asyncio.StreamReader):
    """What the library reads from: all that arrives, but for what goes the short way."""

    def __init__(self, limit: int, time: Callable[[], float]) -> None:
        """`limit`: see `asyncio.StreamReader`; `time` is the loop's, in seconds."""
        super().__init__(limit)
        self._shortcuts: dict[int, Takes] = {}
        self._begun = b""
        """A frame of which not all is there."""
        self._lost_track = False
        self._heard_at = 0.0
        self._time = time

    def open(self, channel: int, shortcut: Takes) -> None:
        """Let what that takes of a channel's frames go the short way from now on."""
        self._shortcuts[channel] = shortcut

    def close(self, channel: int, shortcut: Takes) -> None:
        """Let them go the library's way, once its channel is closed."""
        if self._shortcuts.get(channel) is shortcut:
            del self._shortcuts[channel]

    def feed_data(self, data: Iterable[SupportsIndex]) -> None:
        """Take the bytes that have arrived."""
        if self._lost_track:
            super().feed_data(data)
        else:
            self._take(self._begun + bytes(data))

    def _take(self, data: bytes) -> None:
        left, place, size = [], 0, len(data)
        while size - place > FRAME.size:
            kind, channel, length = FRAME.unpack_from(data, place)
            begin = place + FRAME.size
            end = begin + length
            if end >= size and kind in KINDS:
                break
            if kind not in KINDS or data[end] != FRAME_END:
                # Not AMQP: whatever it is, the library says so.
                self._lost_track = True
                left.append(data[place:])
                place = size
                break
            shortcut = self._shortcuts.get(channel)
            if shortcut is None or not shortcut.takes(kind, data[begin:end]):
                left.append(data[place : end + 1])
            place = end + 1
        self._begun = data[place:]
        if left:
            self._heard_at = self._time()
            super().feed_data(b"".join(left))
        elif place and self._time() > self._heard_at + _SILENCE:
            self._heard_at = self._time()
            super().feed_data(_SIGN_OF_LIFE)


def _begin(payload: bytes) -> tuple[int, bool, str, str]:
    """Read a `basic.deliver`: tag, whether redelivered, exchange, routing key."""
    place = 5 + payload[4]
    tag, redelivered = TAG.unpack_from(payload, place)
    place += TAG.size
    key = place + 1 + payload[place]
    exchange = payload[place + 1 : key].decode("utf-8", "replace")
    routing_key = payload[key + 1 : key + 1 + payload[key]].decode("utf-8", "replace")
    return tag, bool(redelivered), exchange, routing_key
