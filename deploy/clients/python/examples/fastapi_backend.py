"""An engine and a gateway in a FastAPI server. Usage: python fastapi_backend.py AMQP_URL PORT.

A player opens a WebSocket to `/TABLE/SEAT`, then sends `TURN_ID call` or `TURN_ID fold`, and
`pong` after each `ping`. Two seats take turns. A real server would authenticate the player.
"""

import asyncio
import os
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from itertools import cycle
from typing import Annotated, Any
from uuid import uuid4

import uvicorn
from fastapi import FastAPI, Path, WebSocket, WebSocketDisconnect

from seatwarden_client import (
    BettingTurn,
    ClientClosedError,
    Engine,
    Gateway,
    HandEnded,
    Turn,
    UnsavedActionsError,
)
from seatwarden_client.uvicorn import LimitedProtocol

TURN_SECONDS = float(os.environ.get("TURN_SECONDS", "6"))

engine = Engine(sys.argv[1])
gateway = Gateway(sys.argv[1])
sockets: dict[str, set[WebSocket]] = {}
turns: dict[str, Turn] = {}


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    """Keep the clients open for as long as the server runs."""
    with suppress(UnsavedActionsError):  # `Server` reports it, and exits with a failure.
        async with gateway, engine:
            yield


app = FastAPI(lifespan=lifespan)


@app.get("/probe/{_}", status_code=204)
async def answer_probe(_: str) -> None:
    """Answer the requests by which the player's app checks that the server is reachable.

    Without this route they would get 404s, and repeated 404s can get a player banned.
    """


@app.websocket("/{table_id}/{seat}")
async def play(
    socket: WebSocket,
    table_id: Annotated[str, Path(pattern=r"^\w{1,64}$")],
    seat: Annotated[int, Path(ge=0, le=1)],
) -> None:
    """Report a player's connection, and pass on their actions."""
    await socket.accept()
    with (
        suppress(ClientClosedError),  # The server is stopping.
        # ASGI gives no access to WebSocket pings, so the ping is a message.
        gateway.watch(f"{table_id}-{seat}", lambda: send(socket, "ping")) as session,
    ):
        session.join(table_id, seat)
        if table_id not in sockets:
            sockets[table_id] = set()
            engine.run_table(table_id, deal)
        sockets[table_id].add(socket)
        try:
            # A returning player may have missed the turn and its deadline.
            if turn := turns.get(table_id):
                await send(socket, "turn", turn.event.turn_id, turn.event.seat)
                await send(socket, "deadline", turn.deadline)
            async for text in socket.iter_text():
                if text == "pong":
                    session.pong()
                else:
                    act(table_id, seat, text)
        finally:
            sockets[table_id].discard(socket)


def act(table_id: str, seat: int, text: str) -> None:
    """Pass on an action, unless it was meant for an earlier turn."""
    turn_id, _, action = text.partition(" ")
    turn = turns.get(table_id)
    if turn is None or turn.event.turn_id != turn_id:
        return
    if turn.event.seat == seat and action in ("call", "fold"):
        turn.act(action)


async def deal(table_id: str, _stopping: asyncio.Event) -> None:
    """Start turns. When the server stops, `await turn` raises an error that ends this loop."""
    for seat in cycle((0, 1)):
        event = BettingTurn(
            table_id=table_id, seat=seat, player_id=f"{table_id}-{seat}", format="cash",
            hand_id=uuid4().hex, turn_id=uuid4().hex, turn_seconds=TURN_SECONDS,
            to_call=50, big_blind=100,
            contributed=50, pots=[150],  # In the whole hand, not only on this street.
        )  # fmt: skip
        turn = engine.start_turn(event, on_deadline=lambda at: show(table_id, "deadline", at))
        turns[table_id] = turn
        await show(table_id, "turn", event.turn_id, seat)
        outcome = await turn
        del turns[table_id]
        await show(table_id, "end", outcome.action, outcome.by)
        engine.publish(HandEnded(table_id=table_id, hand_id=event.hand_id))


async def show(table_id: str, *words: object) -> None:
    """Send a message to the table's players."""
    for socket in list(sockets[table_id]):
        await send(socket, *words)


async def send(socket: WebSocket, *words: object) -> None:
    """Send a message, which never waits for a slow player (`LimitedProtocol` drops them).

    Errors are ignored here, because `play` notices a failed socket when it reads.
    """
    with suppress(WebSocketDisconnect, RuntimeError):
        await socket.send_text(" ".join(str(word) for word in words))


class Server(uvicorn.Server):
    """Closes the clients before the sockets, so that players stay connected during a slow save."""

    async def main_loop(self) -> None:
        """Serve until a signal arrives, and then close the engine and the gateway."""
        await super().main_loop()
        with suppress(UnsavedActionsError):
            await engine.close()
        await gateway.close()

    async def shutdown(self, sockets: list[Any] | None = None) -> None:
        """Close the sockets, and then fail if the engine has given up a table's loop."""
        await super().shutdown(sockets)
        await engine.close()  # Each call raises the same error.


if __name__ == "__main__":
    config = uvicorn.Config(app, port=int(sys.argv[2]), ws=LimitedProtocol, ws_max_size=4096)
    try:
        with suppress(KeyboardInterrupt):
            Server(config).run()
    except UnsavedActionsError as error:
        sys.exit(str(error))
