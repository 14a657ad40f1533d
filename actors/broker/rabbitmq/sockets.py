"""The socket beneath the library."""

import asyncio
import ssl
from typing import Any

from aiormq.connection import SSLContextProvider, TransportFactory
from aiormq.exceptions import AMQPConnectionError
from yarl import URL

from actors.broker.rabbitmq.shortcut import Reader

LIMIT = 2**16
"""Bytes that may lie unread before the socket is (asyncio's own, doubled there)."""


class Sockets(TransportFactory):
    """A connection as the library opens it, with a reader of ours; it can be aborted."""

    reader: Reader
    _writer: asyncio.StreamWriter

    def __init__(self, context: ssl.SSLContext | None) -> None:
        """`context`: what TLS needs; None for a connection without it."""
        self._context = context

    async def create(
        self,
        url: URL,
        ssl_context_provider: SSLContextProvider | None = None,  # noqa: ARG002 - it can skip checks
        **options: Any,  # noqa: ANN401 - what the library passes on
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Open a TCP connection, with TLS for amqps; raises AMQPConnectionError."""
        loop = asyncio.get_running_loop()
        self.reader = Reader(LIMIT, loop.time)
        protocol = asyncio.StreamReaderProtocol(self.reader, loop=loop)
        try:
            transport, _ = await loop.create_connection(
                lambda: protocol, url.host or "", url.port or 0, ssl=self._context, **options
            )
        except OSError as error:
            raise AMQPConnectionError(*error.args) from error
        self._writer = asyncio.StreamWriter(transport, protocol, self.reader, loop)
        return self.reader, self._writer

    def write(self, frames: bytes) -> None:
        """Send whole frames: what the library sends goes before or behind them."""
        if not self._writer.transport.is_closing():
            self._writer.write(frames)

    def abort(self) -> None:
        """Close at once, unsent bytes or not."""
        self._writer.transport.abort()
