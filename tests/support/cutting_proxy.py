"""A TCP proxy that ends connections after an exact number of bytes, as a load balancer may."""

import selectors
import socket
import struct
import threading
from collections.abc import Iterable, Iterator
from contextlib import suppress
from enum import Enum
from typing import NamedTuple, Self

from actors.broker.node import LOCALHOST

_RESET_ON_CLOSE = struct.pack("ii", 1, 0)
_POLL_SECONDS = 0.05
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


class CuttingProxy:
    """Forwards loopback connections in threads, so it also serves blocking code.

    Attributes:
        cuts: Each new connection takes the next. With None, or when none is left, it is not cut.
        made: The cuts that have happened.
        replies: For each connection, the offsets at which the server's writes began.
    """

    def __init__(self, port: int) -> None:
        self.cuts: Iterator[Cut | None] = iter(())
        self.made: list[Cut] = []
        self.replies: list[list[int]] = []
        self._target = port
        self._listener = socket.create_server((LOCALHOST, 0))
        self.port: int = self._listener.getsockname()[1]
        self._stopped = threading.Event()
        self._acceptor = threading.Thread(target=self._accept)

    def __enter__(self) -> Self:
        self._acceptor.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        self._acceptor.join()
        self._listener.close()

    def redirect(self, url: str) -> str:
        """Return a URL of the server with the proxy's port."""
        return url.replace(f":{self._target}/", f":{self.port}/")

    def _accept(self) -> None:
        threads = []
        while not self._stopped.is_set():
            if self._wait_for_data(self._listener):
                client, _ = self._listener.accept()
                thread = threading.Thread(target=self._serve, args=(client, next(self.cuts, None)))
                thread.start()
                threads.append(thread)
        for thread in threads:
            thread.join()

    def _serve(self, client: socket.socket, cut: Cut | None) -> None:
        with client, suppress(OSError):  # Either side may reset its connection.
            with socket.create_connection((LOCALHOST, self._target)) as server:
                is_due = self._forward(client, server, cut)
            if cut and is_due:
                self.made.append(cut)
                self._end(client, cut.ending)

    def _forward(self, client: socket.socket, server: socket.socket, cut: Cut | None) -> bool:
        """Copy data until a side closes or the cut is due, and return whether it is."""
        replies: list[int] = []
        self.replies.append(replies)
        sent = 0
        for side in (client, server):
            side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while not self._stopped.is_set():
            if cut and cut.at_once and sent == cut.offset:
                return True
            for source in self._wait_for_data(client, server):
                data = source.recv(65536)
                if not data:
                    return False
                if source is client:
                    server.sendall(data)
                elif cut and sent + len(data) > cut.offset:
                    client.sendall(data[: cut.offset - sent])
                    return True
                else:
                    replies.append(sent)
                    client.sendall(data)
                    sent += len(data)
        return False

    def _end(self, client: socket.socket, ending: Ending) -> None:
        if ending is Ending.RST:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
            return
        if ending is Ending.HTTP:
            client.sendall(_HTTP_ERROR)
        client.shutdown(socket.SHUT_WR)
        # Closing a socket with unread data would reset it.
        while not self._stopped.is_set():
            if self._wait_for_data(client) and not client.recv(65536):
                return

    @staticmethod
    def _wait_for_data(*sockets: socket.socket) -> list[socket.socket]:
        with selectors.DefaultSelector() as selector:
            for each in sockets:
                selector.register(each, selectors.EVENT_READ, each)
            return [key.data for key, _ in selector.select(_POLL_SECONDS)]
