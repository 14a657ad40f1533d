"""The cheapest publisher that there is: AMQP 0-9-1 on a socket, many messages in one write.

It publishes with confirms, mandatory and persistent, as a backend should.  Who overloads a worker
on the machine of that worker must not take from it what he wants to overload.
"""

from __future__ import annotations

import select
import socket
import time
from collections.abc import Iterator
from itertools import takewhile
from struct import Struct
from typing import Self
from urllib.parse import unquote, urlsplit

from pamqp import commands, frame
from pamqp.base import Frame
from pamqp.constants import FRAME_END_CHAR
from pamqp.header import ContentHeader, ProtocolHeader

from actors.broker.topology import EVENTS
from statecharts.messages.events import CONTENT_TYPE

CHANNEL = 1
PERSISTENT = 2
ON_THE_WAY = 2000
"""Who waits for more confirms publishes nothing: what he says he says now, not soon."""
CHUNK = 1 << 18
PATIENCE = 60.0
"""Seconds without a word of the broker, where one is waited for."""
_FRAME = Struct(">BHI")
_METHOD = Struct(">HH")
_TAG = Struct(">QB")
_SIZE = Struct(">Q")
_BASIC, _RETURN, _ACK, _NACK = 60, 50, 80, 120
_METHOD_FRAME, _BODY_FRAME = 1, 3


class NotPublished(Exception):
    """The broker has not taken a message, or is gone; the message says which."""


class Publisher:
    """A connection of one channel, to be used in a `with`; what is published goes out by `turn`."""

    def __init__(self, url: str) -> None:
        """Connect; raises NotPublished, OSError."""
        parts = urlsplit(url)
        self._socket = socket.create_connection((parts.hostname or "", parts.port or 5672))
        self._socket.settimeout(PATIENCE)
        self._read = b""
        self._to_send = bytearray()
        self._tag = 0
        self._waiting: dict[int, None] = {}
        self._heads: dict[str, bytes] = {}
        self._tail = _header_but_size()
        user, password = (unquote(one or "guest") for one in (parts.username, parts.password))
        self._open(f"\0{user}\0{password}", unquote(parts.path[1:]) or "/")
        self._socket.settimeout(0)
        self._heard_at = time.monotonic()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        """Close the socket, in whatever order things are."""
        self._socket.close()

    @property
    def waiting(self) -> int:
        """So many messages are not confirmed yet."""
        return len(self._waiting)

    def publish(self, routing_key: str, body: bytes) -> None:
        """Take one event to be sent, at most a frame long."""
        head = self._heads.get(routing_key)
        if head is None:
            method = commands.Basic.Publish(
                exchange=EVENTS, routing_key=routing_key, mandatory=True
            )
            head = self._heads[routing_key] = frame.marshal(method, CHANNEL)
        self._tag += 1
        self._waiting[self._tag] = None
        before, after = self._tail
        size = len(body)
        self._to_send += b"".join((
            head, before, _SIZE.pack(size), after,
            _FRAME.pack(_BODY_FRAME, CHANNEL, size), body, FRAME_END_CHAR,
        ))  # fmt: skip

    def turn(self, seconds: float) -> None:
        """Send what the socket takes, and read what there is; wait so long for either.

        Raises NotPublished.
        """
        wanted = [self._socket] if self._to_send else []
        readable, writable, _ = select.select([self._socket], wanted, [], max(0.0, seconds))
        if writable:
            with memoryview(self._to_send) as left:
                sent = self._socket.send(left[:CHUNK])
            del self._to_send[:sent]
        if readable:
            data = self._socket.recv(CHUNK)
            if not data:
                raise NotPublished("the broker has closed the connection")
            self._heard_at = time.monotonic()
            self._take(data)
        elif not self._waiting:
            self._heard_at = time.monotonic()
        elif time.monotonic() - self._heard_at > PATIENCE:
            raise NotPublished(f"the broker has confirmed nothing for {PATIENCE:g} s")

    def close(self) -> None:
        """Close in good order, when all is confirmed."""
        self._socket.settimeout(PATIENCE)
        self._socket.sendall(frame.marshal(commands.Connection.Close(200, "done", 0, 0), 0))
        self._next(commands.Connection.CloseOk)

    # -- What the broker says

    def _take(self, data: bytes) -> None:
        self._read += data
        place = 0
        for begin, end in self._frames():
            kind, _, _ = _FRAME.unpack_from(self._read, place)
            place = end + 1
            if kind == _METHOD_FRAME:
                self._told(begin, end)
        self._read = self._read[place:]

    def _frames(self) -> Iterator[tuple[int, int]]:
        """Yield where the payload of each frame that is there begins and ends."""
        place, size = 0, len(self._read)
        while size - place > _FRAME.size:
            length = _FRAME.unpack_from(self._read, place)[2]
            begin = place + _FRAME.size
            if begin + length >= size:
                return
            yield begin, begin + length
            place = begin + length + 1

    def _told(self, begin: int, end: int) -> None:
        what = class_, method = _METHOD.unpack_from(self._read, begin)
        if what == (_BASIC, _ACK):
            tag, several = _TAG.unpack_from(self._read, begin + _METHOD.size)
            of = takewhile(lambda one: one <= tag, self._waiting) if several else (tag,)
            for one in tuple(of):
                del self._waiting[one]
        elif what == (_BASIC, _NACK):
            raise NotPublished("a queue is full")
        elif what == (_BASIC, _RETURN):
            raise NotPublished("no queue takes an event")
        else:
            told = self._read[begin + _METHOD.size : end]
            raise NotPublished(f"the broker says {class_}.{method}: {told!r}")

    # -- Opening

    def _open(self, response: str, host: str) -> None:
        self._socket.sendall(frame.marshal(ProtocolHeader(), 0))
        self._next(commands.Connection.Start)
        self._say(
            0, commands.Connection.StartOk({"connection_name": "overload"}, "PLAIN", response)
        )
        tune = self._next(commands.Connection.Tune)
        assert isinstance(tune, commands.Connection.Tune)
        self._say(0, commands.Connection.TuneOk(tune.channel_max, tune.frame_max, 0))
        self._say(0, commands.Connection.Open(host))
        self._next(commands.Connection.OpenOk)
        self._say(CHANNEL, commands.Channel.Open())
        self._next(commands.Channel.OpenOk)
        self._say(CHANNEL, commands.Confirm.Select())
        self._next(commands.Confirm.SelectOk)

    def _say(self, channel: int, what: Frame) -> None:
        self._socket.sendall(frame.marshal(what, channel))

    def _next(self, wanted: type[Frame]) -> Frame:
        """Return the next thing that the broker says; raises NotPublished if it is another."""
        while not any(True for _ in self._frames()):
            data = self._socket.recv(CHUNK)
            if not data:
                raise NotPublished("the broker has closed the connection")
            self._read += data
        size, _, told = frame.unmarshal(self._read)
        self._read = self._read[size:]
        if not isinstance(told, wanted):
            raise NotPublished(f"the broker says {told!r}, where {wanted.__name__} should come")
        return told


def _header_but_size() -> tuple[bytes, bytes]:
    """Return the frame of a content header before and after the size of the body."""
    properties = commands.Basic.Properties(content_type=CONTENT_TYPE, delivery_mode=PERSISTENT)
    whole = frame.marshal(ContentHeader(0, 0, properties), CHANNEL)
    place = _FRAME.size + 4  # class and weight
    return whole[:place], whole[place + _SIZE.size :]
