"""Open a socket to a broker node: look up its addresses, try each of them, and set up TLS."""

import asyncio
import socket
import ssl
from collections.abc import Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from aiormq.connection import TCPTransportFactory, TLSTransportFactory, TransportFactory

from seatwarden_client._tasks import broker_timeout

LOOKUP_SECONDS = 8
"""The initial time limit for a DNS lookup.

If the first name server does not answer, a lookup usually takes 5 seconds.
"""
CLOSE_TIMEOUT_SECONDS = 1
TLS_FILES = ("cafile", "certfile", "keyfile")
"""The parameters of a broker URL that name a file."""


class Resolver:
    """Looks up host names, within a limit that doubles whenever it is exceeded.

    With a fixed limit, slow name servers would make every attempt fail. The limit for a lookup is
    separate from the limit for connecting, which must stay short so that the client quickly leaves
    a node that does not answer.
    """

    def __init__(self) -> None:
        self._seconds = LOOKUP_SECONDS

    async def look_up(self, host: str) -> list[str]:
        """Return a host's addresses, or raise `OSError`."""
        with suppress(ValueError):
            return [str(ip_address(host))]
        seconds = self._seconds
        try:
            async with asyncio.timeout(seconds):
                loop = asyncio.get_running_loop()
                found = await loop.getaddrinfo(host, None, type=socket.SOCK_STREAM)
        except TimeoutError:
            self._seconds = 2 * seconds
            raise TimeoutError(
                f"looking up {host} took over {seconds} seconds; check the name servers"
            ) from None
        except socket.gaierror as error:
            raise ConnectionError(f"cannot look up {host}: {error.strerror}") from None
        return [str(address[0]) for *_, address in found]


class SocketFactory(TransportFactory):
    """Opens the socket for aiormq and keeps it, so that it can be aborted."""

    _writer: asyncio.StreamWriter | None = None

    def __init__(self, addresses: Sequence[str], timeout_seconds: float) -> None:
        self._addresses = addresses
        self._timeout_seconds = timeout_seconds

    async def create(self, url: Any, **options: Any) -> Any:  # noqa: ANN401 - aiormq's signature
        factory: TransportFactory = TCPTransportFactory()
        if url.scheme == "amqps":
            try:
                await options["ssl_context_provider"].get_context()  # aiormq keeps the result.
            except OSError as error:
                problem = await asyncio.to_thread(_describe_tls_files, url.query, error)
                raise ConnectionError(problem) from None
            factory = TLSTransportFactory()
            options["server_hostname"] = url.host
            # Limit the TLS shutdown. aiormq sometimes closes the socket by itself, as when a login
            # times out, and would then wait 30 seconds for a node that does not answer.
            options["ssl_shutdown_timeout"] = CLOSE_TIMEOUT_SECONDS

        async def open_socket(address: str) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
            reader, self._writer = await factory.create(url.with_host(address), **options)
            return reader, self._writer

        *others, last = self._addresses
        for address in others:
            # Share the time limit, so that an address that does not answer leaves time to try the
            # others.
            try:
                async with broker_timeout(self._timeout_seconds / len(self._addresses)):
                    return await open_socket(address)
            except OSError as error:
                # Raise a TLS error at once. If the next address refused the connection, that error
                # would hide the problem with the certificate.
                if isinstance(error.__cause__, ssl.SSLError):
                    raise
        return await open_socket(last)

    def abort(self) -> None:
        if self._writer:
            self._writer.transport.abort()


def _describe_tls_files(query: Mapping[str, str], error: OSError) -> str:
    """Describe a failure to load the TLS files. The errors of the `ssl` module name no file."""
    files = {parameter: query[parameter] for parameter in TLS_FILES if parameter in query}
    for parameter, file in files.items():
        try:
            Path(file).open("rb").close()
        except OSError as read_error:
            return f"cannot read the URL's {parameter} {file!r}: {read_error.strerror}"
    return f"cannot load the URL's TLS files {files}; check their contents: {error}"
