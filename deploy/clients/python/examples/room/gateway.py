"""Has the room's sockets. Usage: python gateway.py AMQP_URL PORT ENGINE_PORT.

A player opens a WebSocket to `/PLAYER_ID`, then sends `TABLE STEP ACTION` to act, and `pong`
after each `ping`. A real gateway would authenticate the player.
"""

import asyncio
import signal
import sys
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http import HTTPStatus

from game import find_seats
from websockets.asyncio.client import ClientConnection, connect
from websockets.asyncio.server import ServerConnection, broadcast, serve
from websockets.exceptions import ConnectionClosed, WebSocketException
from websockets.http11 import Request, Response

from seatwarden_client import ClientClosedError, ClientError, Gateway
from seatwarden_client.limits import FloodLimit

REFUSED = 4000
"""The close code after which the player's app does not reconnect."""

gateway = Gateway(sys.argv[1])
engine_url = f"ws://127.0.0.1:{sys.argv[3]}"
links: dict[str, Link] = {}
"""By player. A real gateway would remove a link when its player has left every table."""


class LimitedConnection(FloodLimit, ServerConnection):
    """Drops a socket that floods the gateway or stops reading."""


class Link:
    """Carries one player's messages to and from the engine.

    It outlasts the engine's restarts and the player's sockets. So a click that was made during a
    deploy reaches the next engine, even if the player has lost their connection since.
    """

    def __init__(self, player_id: str) -> None:
        self._engine: ClientConnection | None = None
        self._sockets: set[ServerConnection] = set()
        self._clicks: deque[str] = deque(maxlen=50)
        self._task = asyncio.create_task(self._run(f"{engine_url}/{player_id}"))

    @contextmanager
    def attach(self, socket: ServerConnection) -> Iterator[None]:
        """Pass the engine's messages to a socket, beginning with the open turns."""
        self._sockets.add(socket)
        self._send("hello")
        try:
            yield
        finally:
            self._sockets.discard(socket)

    def click(self, message: str) -> None:
        """Send the engine a click, and remember it for the next engine."""
        click = f"click {message}"  # Otherwise a player could flood their table with `hello`.
        self._clicks.append(click)
        self._send(click)

    def _send(self, message: str) -> None:
        if self._engine:
            broadcast([self._engine], message)  # Unlike `send`, it never waits.

    async def _run(self, url: str) -> None:
        while True:
            with suppress(OSError, WebSocketException):  # The engine is down, so try again.
                async with connect(
                    url, proxy=None, ping_interval=2, ping_timeout=3, close_timeout=1
                ) as self._engine:
                    for click in self._clicks:  # The engine ignores those whose step has passed.
                        self._send(click)
                    async for message in self._engine:
                        broadcast(self._sockets, message)
            await asyncio.sleep(0.5)


async def serve_player(socket: ServerConnection) -> None:
    """Report a player's socket to seatwarden, and pass on their clicks."""
    player_id = socket.request.path.strip("/") if socket.request else ""
    seats = find_seats(player_id)
    if not seats:
        await socket.close(REFUSED, "unknown player")
        return
    with (
        suppress(ConnectionClosed, ClientClosedError),
        gateway.watch(player_id, ping=lambda: socket.send("ping")) as session,
    ):
        for table_id, seat in seats.items():
            session.join(table_id, seat)
        if player_id not in links:
            links[player_id] = Link(player_id)
        with links[player_id].attach(socket):
            async for message in socket:
                if message == "pong":
                    session.pong()
                else:
                    links[player_id].click(str(message))


def answer_probe(socket: ServerConnection, request: Request) -> Response | None:
    """Answer the requests by which an app in a browser checks that the server is reachable."""
    if request.path.startswith("/probe/"):
        return socket.respond(HTTPStatus.NO_CONTENT, "")
    return None


async def main(port: int) -> None:
    """Serve players until a signal arrives."""
    stopping = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stopping.set)
    server = await serve(
        serve_player, "127.0.0.1", port, start_serving=False, process_request=answer_probe,
        create_connection=LimitedConnection, max_size=4096,
        compression=None,  # The flood limit counts bytes on the wire, and would miss a flood.
        open_timeout=5, close_timeout=1,  # Otherwise a dead socket would delay a restart.
    )  # fmt: skip
    async with server, gateway:  # The gateway closes first, and then the sockets.
        await server.start_serving()
        print(f"The gateway is listening on port {port}", flush=True)
        await stopping.wait()


if __name__ == "__main__":
    try:
        asyncio.run(main(int(sys.argv[2])))
    except ClientError as error:
        sys.exit(str(error))
