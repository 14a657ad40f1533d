"""Keeps one player from freezing a gateway, which would give them extra time.

`Gateway.watch` applies the limit on bytes to a `websockets` connection by itself. If you pass it a
ping function instead, use `FloodLimit`, or `seatwarden_client.uvicorn.LimitedProtocol`.
"""

import asyncio

from seatwarden_client._clock import monotonic
from seatwarden_client._log import log

MAX_BYTES_PER_SECOND = 16_384
BURST_SECONDS = 8
"""How many seconds' worth of bytes may arrive at once.

That leaves room for one message of 100 KB, or for what an honest app sends during a stall of the
gateway. With more, one player could freeze a gateway by sending a burst on many sockets together.
"""
MAX_UNSENT_BYTES = 2**20


class ByteBudget:
    """The bytes that one socket may still send.

    It counts bytes and not messages, because WebSocket control frames never reach a handler.

    Attributes:
        sender: Who the log blames.
        is_exceeded: Whether the socket has ever sent too much.
    """

    def __init__(self, bytes_per_second: float, sender: str) -> None:
        self.sender = sender
        self.is_exceeded = False
        self._rate = bytes_per_second
        self._seconds_left: float = BURST_SECONDS
        self._counted_at = monotonic()

    def spend(self, count: int) -> bool:
        """Count received bytes, and return whether the socket may stay open."""
        if self.is_exceeded:
            return False
        now = monotonic()
        earned = now - self._counted_at
        self._seconds_left = min(self._seconds_left + earned, BURST_SECONDS) - count / self._rate
        self._counted_at = now
        if self._seconds_left < 0:
            self.is_exceeded = True
            log.warning("dropped %s for sending over %g bytes a second", self.sender, self._rate)
        return not self.is_exceeded


class FloodLimit(asyncio.Protocol):
    """Drops a socket that floods the server, or that has stopped reading.

    List it as the first base class of your server's asyncio protocol, as in
    `class Connection(FloodLimit, ServerConnection)` for the `websockets` package.

    Attributes:
        max_bytes_per_second: The limit, which a subclass may change. A socket may send 8 seconds'
            worth at once.
    """

    max_bytes_per_second: float = MAX_BYTES_PER_SECOND

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Leave room for a burst of 1 MiB of messages to a healthy player."""
        address = transport.get_extra_info("peername")
        self._flood_budget = ByteBudget(self.max_bytes_per_second, f"the socket from {address}")
        self.__transport: asyncio.Transport = transport  # type: ignore[assignment]
        super().connection_made(transport)
        self.__transport.set_write_buffer_limits(MAX_UNSENT_BYTES)

    def pause_writing(self) -> None:
        """Drop the socket once its buffer is full, instead of making the sender wait."""
        self.__transport.abort()

    def data_received(self, data: bytes) -> None:
        """Pass the data on, or else drop the socket."""
        if self._flood_budget.spend(len(data)):
            super().data_received(data)
        else:
            self.__transport.abort()
