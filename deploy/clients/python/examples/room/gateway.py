"""Has the room's sockets. Usage: python gateway.py AMQP_URL PORT ENGINE_PORT.

A player opens a WebSocket to `/PLAYER_ID`, then sends `TABLE STEP ACTION [SIZE]` to act, `pong`
after each `ping`, and `quit` before they leave. A real gateway would authenticate the player, and
call `session.leave` when a table closes.
"""

import asyncio
import signal
import sys
from collections import defaultdict
from contextlib import suppress
from http import HTTPStatus

from game import find_seats
from websockets.asyncio.client import ClientConnection, connect
from websockets.asyncio.server import ServerConnection, broadcast, serve
from websockets.exceptions import ConnectionClosed, WebSocketException
from websockets.http11 import Request, Response

from seatwarden_client import ClientClosedError, ClientError, Gateway, Session
from seatwarden_client.limits import FloodLimit

REFUSED = 4000
"""The close code after which the player's app does not reconnect."""
MAX_SOCKETS = 4
"""For each player. With hundreds, a player could overload the engine, and so gain time."""

gateway = Gateway(sys.argv[1])
engine_url = f"ws://127.0.0.1:{sys.argv[3]}"
sessions: defaultdict[str, dict[ServerConnection, Session]] = defaultdict(dict)
"""By player. The socket that has been silent for longest comes first."""


class LimitedConnection(FloodLimit, ServerConnection):
    """Drops a socket that floods the gateway or stops reading."""


async def serve_player(socket: ServerConnection) -> None:
    """Relay a player's socket over a link of its own. If the link fails, the socket closes."""
    player_id = socket.request.path.strip("/") if socket.request else ""
    if not find_seats(player_id):
        await socket.close(REFUSED, "unknown player")
        return
    with suppress(OSError, WebSocketException, ClientClosedError):
        session = gateway.watch(player_id, ping=lambda: socket.send("ping"))
        sessions[player_id][socket] = session
        try:
            await limit_sockets(sessions[player_id])
            if socket not in sessions[player_id]:  # A burst of sockets must not reach the engine.
                return
            async with connect(
                f"{engine_url}/{player_id}", proxy=None, open_timeout=2, close_timeout=0,
                ping_interval=1, ping_timeout=1.5,  # Notice a silent failure within the buffer.
            ) as link:  # fmt: skip
                for table_id, seat in find_seats(player_id).items():
                    session.join(table_id, seat)
                downstream = asyncio.create_task(pass_to_player(link, socket, session))
                try:
                    await pass_to_engine(socket, link, sessions[player_id])
                finally:
                    downstream.cancel()  # Otherwise a player could cause a `server-restart`.
        finally:
            sessions[player_id].pop(socket, None)
            session.close()


async def limit_sockets(own: dict[ServerConnection, Session]) -> None:
    """Close a player's quietest socket at the limit, so that dead sockets lock no player out."""
    if len(own) > MAX_SOCKETS:
        quietest = next(iter(own))
        own.pop(quietest).close("kicked")
        # With another code, five tabs would keep replacing each other.
        await quietest.close(REFUSED, "too many sockets")


async def pass_to_engine(
    socket: ServerConnection, link: ClientConnection, own: dict[ServerConnection, Session]
) -> None:
    """Handle the player's messages, until they quit or their socket closes."""
    async for message in socket:
        if socket not in own:  # It has been replaced.
            return
        if message == "quit":
            own[socket].close("closed")
            return
        if message == "pong":
            own[socket] = own.pop(socket)  # Move it to the end.
            own[socket].pong()
        elif isinstance(message, str):
            broadcast([link], f"click {message}")  # Unlike `send`, it never waits.


async def pass_to_player(
    link: ClientConnection, socket: ServerConnection, session: Session
) -> None:
    """Pass the engine's messages on. If the link breaks, make the app try another gateway."""
    with suppress(ConnectionClosed):
        async for message in link:
            broadcast([socket], message)
    session.close("server-restart")
    await socket.close()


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
