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
opening = asyncio.Semaphore(20)
"""If a large room's links were all opened at once, they would all time out, again and again."""
failure_count = 0


class LimitedConnection(FloodLimit, ServerConnection):
    """Drops a socket that floods the gateway or stops reading."""


async def serve_player(socket: ServerConnection) -> None:
    """Relay a player's socket over a link of its own. If the link fails, the socket closes."""
    player_id = socket.request.path.strip("/") if socket.request else ""
    if not find_seats(player_id):
        await socket.close(REFUSED, "unknown player")
        return
    own = sessions[player_id]
    with suppress(ConnectionClosed, ClientClosedError):
        own[socket] = gateway.watch(player_id, ping=lambda: socket.send("ping"))
        if len(own) > MAX_SOCKETS:  # Close the quietest, so that dead sockets lock no player out.
            quietest = next(iter(own))
            own.pop(quietest).close("kicked")
            # With another code, five tabs would keep replacing each other.
            await quietest.close(REFUSED, "too many sockets")
        if socket in own:  # A burst of sockets must not reach the engine.
            await read_socket(player_id, socket)


async def read_socket(player_id: str, socket: ServerConnection) -> None:
    """Handle the player's messages, until they quit or their socket closes."""
    own = sessions[player_id]
    session = own[socket]
    links: list[ClientConnection] = []  # Empty until the link opens. The app repeats early clicks.
    async with asyncio.TaskGroup() as tasks:
        link_task = tasks.create_task(read_link(player_id, socket, session, links))
        try:
            async for message in socket:
                if socket not in own:  # It has been replaced.
                    return
                if message == "quit":
                    session.close("closed")
                    return
                if message == "pong":
                    own[socket] = own.pop(socket)  # Move it to the end.
                    session.pong()
                elif isinstance(message, str):
                    broadcast(links, f"click {message}")  # Unlike `send`, it never waits.
        finally:
            own.pop(socket, None)
            session.close()
            for link in links:  # Wait for a pong, or a busy engine could lose the last click.
                await (await link.ping())
            link_task.cancel()


async def read_link(
    player_id: str, socket: ServerConnection, session: Session, links: list[ClientConnection]
) -> None:
    """Pass the engine's messages on. If the link fails, make the app try another gateway."""
    with suppress(OSError, WebSocketException):
        async with await open_link(player_id) as link:
            links.append(link)
            for table_id, seat in find_seats(player_id).items():
                session.join(table_id, seat)
            async for message in link:
                broadcast([socket], message)
    session.close("server-restart")
    await socket.close()


async def open_link(player_id: str) -> ClientConnection:
    """Connect to the engine. A failure also ends the wait of the sockets that are queued."""
    global failure_count  # noqa: PLW0603
    earlier_count = failure_count
    async with opening:
        if failure_count > earlier_count:
            raise ConnectionError("the engine is unreachable")
        try:
            return await connect(
                f"{engine_url}/{player_id}", proxy=None, open_timeout=2, close_timeout=0,
                ping_interval=1, ping_timeout=1.5,  # Notice a silent failure within the buffer.
            )  # fmt: skip
        except OSError, WebSocketException:
            failure_count += 1
            raise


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
