"""Looking up a broker's host name, and opening a socket to one of its addresses."""

import asyncio
import socket
import ssl
from collections.abc import Sequence
from contextlib import suppress
from ipaddress import ip_address
from typing import Any

from aiormq import TransportFactory
from aiormq.exceptions import AMQPConnectionError
from yarl import URL

LOOKUP_SECONDS = 12.0
"""The initial time limit for looking up a host name, which `Resolver` doubles after a timeout.

A command that does not retry has only this initial limit. The limit is long because each name
server that does not respond delays a lookup by 5 s.
"""

_Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class SlowLookupError(OSError):
    """The name servers did not answer in time."""


class Resolver:
    """Looks up host names, within a limit that doubles whenever it is exceeded.

    With a fixed limit, slow name servers would make every attempt fail. The lookup's limit is
    separate from the limit for connecting, which must stay short so that the caller quickly gives
    up on a node that does not respond.
    """

    def __init__(self) -> None:
        self._seconds = LOOKUP_SECONDS

    async def look_up(self, host: str) -> list[str]:
        """Return a host's addresses, or raise `SlowLookupError` or `socket.gaierror`."""
        with suppress(ValueError):
            return [str(ip_address(host))]
        seconds = self._seconds
        try:
            async with asyncio.timeout(seconds):
                loop = asyncio.get_running_loop()
                found = await loop.getaddrinfo(host, None, type=socket.SOCK_STREAM)
        except TimeoutError:
            self._seconds = 2 * seconds
            raise SlowLookupError(
                f"looking up the host name took over {seconds:g} s; check the name servers"
            ) from None
        return [str(address[0]) for *_, address in found]


class SocketFactory(TransportFactory):
    """Opens the socket for aiormq and keeps it, so that it can be aborted.

    Args:
        addresses: The addresses of the URL's host, which are tried in order.
        tls: The TLS context, for an `amqps://` URL.
        seconds: The time limit for all addresses together. Each address but the last gets an
            equal share, so that one that does not respond leaves time for the others.
    """

    writer: asyncio.StreamWriter

    def __init__(
        self, addresses: Sequence[str], tls: ssl.SSLContext | None, seconds: float
    ) -> None:
        self._addresses = addresses
        self._tls = tls
        self._seconds = seconds

    async def create(self, url: URL, **options: Any) -> _Streams:  # noqa: ANN401 - aiormq's signature
        options.pop("ssl_context_provider", None)
        if self._tls:
            options.update(ssl=self._tls, server_hostname=url.host)
        try:
            reader, self.writer = await self._open(url.port, options)
        except OSError as error:
            raise AMQPConnectionError(*error.args) from error
        return reader, self.writer

    async def _open(self, port: int | None, options: dict[str, Any]) -> _Streams:
        *others, last = self._addresses
        for address in others:
            try:
                async with asyncio.timeout(self._seconds / len(self._addresses)):
                    return await asyncio.open_connection(address, port, **options)
            except ssl.SSLError:
                # Do not try the next address. If that address refused the connection, its error
                # would hide this one, which may be a problem with a certificate.
                raise
            except OSError:
                continue
        return await asyncio.open_connection(last, port, **options)
