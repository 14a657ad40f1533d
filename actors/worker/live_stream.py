"""Following the end of a stream, and noticing when that falls behind."""

import asyncio
from collections.abc import Callable
from uuid import uuid4

from actors.broker.clock import Clock
from actors.broker.topology import PROBE_TYPE, is_probe
from actors.broker.transport import Connection, Delivery, Headers, Message, close_consumer

WRITE_SECONDS = 1.0
"""The *interval* at which the reader appends a message of its own."""
RETRY_SECONDS = 0.5
"""The pause before a stream whose reading has failed is read again."""
MAX_UNREAD = 3
"""The reader subscribes again when this many of its own messages are unread.

The broker can drop a stream's reader without notifying it.
"""
UNREADABLE_INTERVALS = 5
"""A stream is unreadable once it has not been read for this many intervals in a row."""
PREFETCH = 5000
"""Enough for all gateways' heartbeats between two acknowledgements."""


class LiveStream:
    """Reads a stream's new messages, and appends one every second to measure its own delay.

    It recognizes its own messages by a random id, which only users who may read the stream can
    know. It cannot use their exchange or user, because a publisher can make a stream report any
    value for those.

    Args:
        name: The name of the stream.
        clock: The worker's clock.
        on_message: Called with each message, except probes and this reader's own.
    """

    def __init__(self, name: str, clock: Clock, on_message: Callable[[Delivery], None]) -> None:
        self.read_until = 0
        """Every message that the broker stored before this time has been read, or will never be."""
        self._name = name
        self._clock = clock
        self._on_message = on_message
        self._id = uuid4().hex
        self._sent = 0
        """The number of the latest own message."""
        self._read_back = 0
        """The number of the latest own message that has been read."""
        self._last_tag = 0
        """The tag of the latest delivery, or 0 if that has been acknowledged."""
        self._first = 0
        """The number of the current subscription's first own message."""
        self._unread_intervals = 0

    @property
    def is_delayed(self) -> bool:
        """Whether reading is more than one interval behind."""
        return self._sent - self._read_back > 1

    @property
    def is_readable(self) -> bool:
        """Whether the stream was read without gaps or delay during one of the recent intervals."""
        return self._unread_intervals <= UNREADABLE_INTERVALS

    async def watch(self) -> None:
        """Count the intervals for `is_readable`, until cancelled.

        `run` cannot count them, because it may fail or be waiting for the broker.
        """
        while True:
            await asyncio.sleep(WRITE_SECONDS)
            self._unread_intervals += 1

    async def run(self, connection: Connection, body: Callable[[], bytes] = bytes) -> None:
        """Read the stream, and append `body` or else a probe, until cancelled.

        Raises:
            NoReplicaError: If the stream cannot be read through this node.
            ConnectionLostError: If the connection closes.
        """
        while True:
            self._read_back = self._sent
            self.read_until = self._clock.now()
            self._last_tag = 0
            self._first = self._sent + 1
            reader = await connection.consume(
                self._name, self._read, since="next", prefetch=PREFETCH
            )
            while self._sent - self._read_back < MAX_UNREAD:
                self._sent += 1
                await connection.publish(self._message(body()))
                await asyncio.sleep(WRITE_SECONDS)
                tag = self._last_tag
                self._last_tag = 0
                if tag:
                    await reader.acknowledge(tag, multiple=True)
            await close_consumer(reader)

    def _message(self, body: bytes) -> Message:
        headers: Headers = {"writer": self._id, "number": self._sent, "time": self._clock.now()}
        kind = None if body else PROBE_TYPE
        return Message("", self._name, body, "application/json", kind, headers)

    def _read(self, delivery: Delivery) -> None:
        self._last_tag = delivery.tag
        headers = delivery.headers
        if headers.get("writer") == self._id:
            self._read_back = int(headers["number"])
            self.read_until = int(headers["time"])
            # A subscription's first own message does not show that the stream is readable. A reader
            # that is dropped every second still gets that message each time, but may miss all the
            # messages of other writers.
            if self._read_back > self._first and not self.is_delayed:
                self._unread_intervals = 0
        elif not is_probe(delivery):
            self._on_message(delivery)
