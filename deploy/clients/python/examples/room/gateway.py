"""Has the room's sockets. Usage: python gateway.py AMQP_URL PORT ENGINE_PORT.

A player opens a WebSocket to `/PLAYER_ID`, then sends `TURN_ID ACTION` to act, and `pong` after
each `ping`. A real gateway would authenticate the player.
"""

import asyncio
import signal
import sys
from collections import deque
from contextlib import closing, suppress
from http import HTTPStatus

from game import find_seats
from websockets.asyncio.client import ClientConnection, connect
from websockets.asyncio.server import ServerConnection, broadcast, serve
from websockets.exceptions import ConnectionClosed, WebSocketException
from websockets.http11 import Request, Response

from seatwarden_client import ClientClosedError, Gateway
from seatwarden_client.limits import FloodLimit

REFUSED = 4000
"""The close code after which the player's app does not reconnect."""

gateway = Gateway(sys.argv[1])
engine_url = f"ws://127.0.0.1:{sys.argv[3]}"


class LimitedConnection(FloodLimit, ServerConnection):
    """Drops a socket that floods the gateway or stops reading."""


class Link:
    """Carries one socket's messages to and from the engine, and outlasts the engine's restarts."""

    def __init__(self, player_id: str, socket: ServerConnection) -> None:
        self._engine: ClientConnection | None = None
        self._recent: deque[str] = deque(maxlen=50)
        self._task = asyncio.create_task(self._run(f"{engine_url}/{player_id}", socket))

    def send(self, message: str) -> None:
        """Send the engine a message, without waiting."""
        self._recent.append(message)
        if self._engine:
            broadcast([self._engine], message)

    def close(self) -> None:
        """Disconnect from the engine."""
        self._task.cancel()

    async def _run(self, url: str, socket: ServerConnection) -> None:
        while True:
            with suppress(OSError, WebSocketException):  # The engine is down, so try again.
                async with connect(
                    url, proxy=None, ping_interval=2, ping_timeout=3, close_timeout=1
                ) as self._engine:
                    # The last connection may have lost an action. The engine ignores repeats.
                    for action in self._recent:
                        broadcast([self._engine], action)
                    async for message in self._engine:
                        broadcast([socket], message)
            await asyncio.sleep(0.5)


async def serve_player(socket: ServerConnection) -> None:
    """Report a player's socket to seatwarden, and pass on their actions."""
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
        with closing(Link(player_id, socket)) as link:
            async for message in socket:
                if message == "pong":
                    session.pong()
                else:
                    link.send(str(message))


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
        open_timeout=5, close_timeout=1,  # Otherwise a dead socket would delay a restart.
    )  # fmt: skip
    async with server, gateway:  # The gateway closes first, and then the sockets.
        await server.start_serving()
        print(f"The gateway is listening on port {port}", flush=True)
        await stopping.wait()


if __name__ == "__main__":
    asyncio.run(main(int(sys.argv[2])))
