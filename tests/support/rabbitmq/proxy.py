"""A TCP proxy that injects network failures between a client and a server."""

import asyncio
import contextlib
import socket
import ssl
import struct
from collections import deque
from collections.abc import Iterable, Iterator
from enum import Enum
from typing import NamedTuple, Self

from actors.broker.node import LOCALHOST, free_ports

_RESET_ON_CLOSE = struct.pack("ii", 1, 0)
# Long enough to fill the rest of any frame that it interrupts in a handshake.
_HTTP_ERROR = (
    b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\n\r\n" + b"No server. " * 400
)


class Ending(Enum):
    """How the client sees its connection end."""

    FIN = "fin"
    RST = "rst"
    HTTP = "http"


class Cut(NamedTuple):
    """Ends a connection once the client has been sent `offset` bytes.

    Unless it is `at_once`, it waits until the server sends more, so it takes the place of a reply.
    """

    offset: int
    ending: Ending
    at_once: bool = True


def cuts_around(offsets: Iterable[int]) -> Iterator[Cut]:
    """Yield cuts before and inside the reply that starts at each offset."""
    for offset in offsets:
        yield Cut(offset, Ending.FIN)
        yield Cut(offset, Ending.RST, at_once=False)
        yield Cut(offset, Ending.HTTP, at_once=False)
        yield Cut(offset + 9, Ending.HTTP)  # in the payload of an AMQP frame or a TLS record


class Proxy:
    """Forwards loopback connections to a port, terminating TLS if it is given a context."""

    def __init__(self, port: int, tls: ssl.SSLContext | None = None) -> None:
        self.port = free_ports(1)[0]
        """The listening port, which stays the same across `refuse` and `restore`."""
        self.latency = 0.0
        """The one-way delay in seconds."""
        self.cuts: Iterator[Cut | None] = iter(())
        """Each new connection takes the next. With None, or when none is left, it is not cut."""
        self.made: list[Cut] = []
        """The cuts that have happened."""
        self.replies: list[list[int]] = []
        """For each connection, the offsets at which the server's writes began."""
        self._target = port
        self._tls = tls
        self._silent = False
        self._sides: list[_Side] = []
        self._tasks: set[asyncio.Task[None]] = set()
        self._server: asyncio.Server | None = None

    async def __aenter__(self) -> Self:
        await self.restore()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.refuse()
        await asyncio.gather(*self._tasks)

    def redirect(self, url: str) -> str:
        """Return a URL of the server with the proxy's port."""
        return url.replace(f":{self._target}/", f":{self.port}/")

    def cut(self) -> None:
        """Reset both sides of all open connections. New connections still work."""
        for side in self._sides:
            side.reset()
        self._sides.clear()

    def blackhole(self) -> None:
        """Silently drop all traffic, including disconnects. New connections open but hang."""
        self._silent = True
        for side in self._sides:
            side.silence()

    def delay(self, seconds: float) -> None:
        """Add latency in each direction to data received from now on."""
        self.latency = seconds

    def stall(self, seconds: float) -> None:
        """Hold back the traffic of the open connections for a while, and then deliver it."""
        for side in self._sides:
            side.stall(seconds)

    def stalled(self) -> contextlib.AbstractContextManager[None]:
        """Hold back the traffic of the open connections until the block ends."""
        return _paused(list(self._sides))

    @contextlib.contextmanager
    def partitioned(self) -> Iterator[None]:
        """Like `stalled`, but the connections that open meanwhile hang for ever."""
        self._silent = True
        try:
            with self.stalled():
                yield
        finally:
            self._silent = False

    def stalled_replies(self) -> contextlib.AbstractContextManager[None]:
        """Like `stalled`, but what the clients send still reaches the broker."""
        return _paused([side for side in self._sides if not isinstance(side, _ClientSide)])

    async def refuse(self) -> None:
        """Reset all connections and stop listening."""
        server, self._server = self._server, None
        if server is not None:
            server.close()
        self.cut()
        if server is not None:
            await server.wait_closed()

    async def restore(self) -> None:
        """Forward new connections without latency. Blackholed connections keep hanging."""
        self._silent = False
        self.latency = 0.0
        if self._server is None:
            self._server = await asyncio.get_running_loop().create_server(
                lambda: _ClientSide(self), LOCALHOST, self.port, ssl=self._tls
            )

    def on_accept(self, client: _ClientSide) -> None:
        """Open the upstream connection for a new client."""
        self._sides.append(client)
        if self._silent:
            client.silence()
            return
        task = asyncio.create_task(self._connect_upstream(client))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _connect_upstream(self, client: _ClientSide) -> None:
        loop = asyncio.get_running_loop()
        try:
            await loop.create_connection(lambda: client.other, LOCALHOST, self._target)
        except OSError:
            client.reset()  # too late to refuse: the client is already connected
            return
        if client.transport.is_closing():
            client.other.reset()
            return
        self._sides.append(client.other)
        if client.silent:
            client.other.silence()
        else:
            client.start_forwarding()


@contextlib.contextmanager
def _paused(sides: list[_Side]) -> Iterator[None]:
    for side in sides:
        side.transport.pause_reading()
    try:
        yield
    finally:
        for side in sides:
            side.transport.resume_reading()


class _Side(asyncio.Protocol):
    """One side of a proxied connection."""

    transport: asyncio.Transport
    other: _Side

    def __init__(self, proxy: Proxy) -> None:
        self.silent = False
        self._proxy = proxy
        self._pending: deque[bytes | None] = deque()  # delayed data; None means close
        self._due = 0.0  # loop time at which the last pending item is written

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        self._socket = transport.get_extra_info("socket")

    def data_received(self, data: bytes) -> None:
        self.other.forward(data)

    def connection_lost(self, _: Exception | None) -> None:
        if hasattr(self.other, "transport"):
            self.other.forward(None)

    def forward(self, data: bytes | None) -> None:
        """Write data from the other side after the proxy's latency. None closes this side."""
        loop = asyncio.get_running_loop()
        now = loop.time()
        self._due = max(self._due, now + self._proxy.latency)
        self._pending.append(data)
        if len(self._pending) > 1 or self._due > now:
            loop.call_at(self._due, self._write_next)
        else:
            self._write_next()

    def _write_next(self) -> None:
        data = self._pending.popleft()
        if self.silent:
            return
        if data is None:
            self.transport.close()
        else:
            self.transport.write(data)

    def stall(self, seconds: float) -> None:
        """Write no further data for a while."""
        self._due = max(self._due, asyncio.get_running_loop().time() + seconds)

    def silence(self) -> None:
        """Stop reading and writing, so that even a disconnect goes unnoticed."""
        self.silent = True
        self.transport.pause_reading()

    def reset(self) -> None:
        """Abort the connection with a TCP reset."""
        with contextlib.suppress(OSError):  # it may be closed already
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
        self.transport.abort()


class _ClientSide(_Side):
    """The side that faces the client."""

    def __init__(self, proxy: Proxy) -> None:
        super().__init__(proxy)
        self.other = _Side(proxy)
        self.other.other = self
        self._cut = next(proxy.cuts, None)
        self._sent = 0
        self._replies: list[int] = []
        proxy.replies.append(self._replies)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self.transport.pause_reading()
        self._proxy.on_accept(self)

    def start_forwarding(self) -> None:
        """Forward the client's data, now that the upstream connection is open."""
        self.transport.resume_reading()
        self._end_if_due()

    def forward(self, data: bytes | None) -> None:
        if data and self._cut and self._sent + len(data) > self._cut.offset:
            super().forward(data[: self._cut.offset - self._sent])
            self._end(self._cut)
            return
        super().forward(data)
        if data:
            self._replies.append(self._sent)
            self._sent += len(data)
            self._end_if_due()

    def _end_if_due(self) -> None:
        if self._cut and self._cut.at_once and self._sent == self._cut.offset:
            self._end(self._cut)

    def _end(self, cut: Cut) -> None:
        self._proxy.made.append(cut)
        self._cut = None
        # Keep reading from the client, because closing a socket with unread data would reset it.
        self.silent = True
        self.other.silence()
        self.other.reset()
        if cut.ending is Ending.RST:
            self.reset()
            return
        if cut.ending is Ending.HTTP:
            self.transport.write(_HTTP_ERROR)
        with contextlib.suppress(OSError):  # The client may have reset its connection.
            self.transport.write_eof()
