"""The module `poker` for the example of a Gunicorn configuration, with the other examples' code.

It has one table, at which the player `p1` has one turn after another. The request for any path
becomes that player's socket, which carries lines of text.
"""

import atexit
import os
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any
from uuid import uuid4

import psycopg
from psycopg_pool import ConnectionPool

from seatwarden_client import ClientClosedError, sync
from tests.support.clients import betting_turn, import_example

Connection = import_example("callbacks.connection").Connection
Outbox = import_example("callbacks.outbox").Outbox
saving = import_example("callbacks.saving")

LOSE_REPLY = Path("lose-reply")
"""If this file exists, the next commit succeeds, but seems to have failed."""
FAIL_PLAY = Path("fail-play")
"""If this file exists, the game fails to apply the next action."""


class LossyConnection(psycopg.Connection[Any]):
    def commit(self) -> None:
        super().commit()
        if LOSE_REPLY.exists():
            LOSE_REPLY.unlink()
            raise psycopg.OperationalError("the commit's reply was lost")


class Game:
    def start_turn(self, _table_id: str = "t1") -> None:
        with pool.connection() as database:
            (count,) = database.execute("SELECT count(*) FROM actions").fetchone()
        step = f"h1.{count}"
        event = betting_turn(turn_id=uuid4().hex, turn_seconds=1, time_bank_seconds=600)
        engine.start_turn(
            event,
            step=step,
            is_legal=self.is_legal,
            on_deadline=lambda _: broadcast(f"deadline {step}"),
            on_outcome=outcomes.apply,
        )

    def is_legal(self, action: str, data: object) -> bool:
        return action == "call" or (action == "raise" and int(data or 0) == 300)

    def play(self, _event: object, _: object, used_ms: int) -> None:
        if FAIL_PLAY.exists():
            FAIL_PLAY.unlink()
            raise RuntimeError("the test has broken the game")
        broadcast(f"played {used_ms}")
        self.start_turn()


engine = sync.Engine(os.environ["AMQP_URL"], find_paused=lambda _: [])
gateway = sync.Gateway(os.environ["AMQP_URL"])
game = Game()
outboxes: list[Any] = []
pool = ConnectionPool(
    os.environ["DATABASE_URL"],
    connection_class=LossyConnection,
    open=True,
    **saving.POOL_OPTIONS,
)
atexit.register(pool.close)
outcomes = saving.Outcomes(pool, game.play, game.start_turn)


def broadcast(message: str) -> None:
    for outbox in outboxes:
        outbox.send(message)


def start() -> None:
    engine.start()
    gateway.start()
    engine.run_table("t1", lambda *_: game.start_turn())


def stop_timers() -> None:
    """Do nothing, because this room has none."""


def close_sockets() -> None:
    """Ask the apps to close their sockets, as a WebSocket server does. A dead one never will."""
    broadcast("close")


def application(environ: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    def write(message: str) -> None:
        tcp.sendall(f"{message}\n".encode())

    tcp: socket.socket = environ["gunicorn.socket"]
    outbox = Outbox(write, partial(tcp.shutdown, socket.SHUT_RDWR))
    connection = Connection(engine, gateway, "t1", "p1", outbox.send)
    outboxes.append(outbox)
    with suppress(OSError, ClientClosedError), tcp.makefile() as lines:
        connection.on_open(1)
        for line in lines:
            connection.on_message(line.strip())
    connection.on_close()
    outboxes.remove(outbox)
    start_response("204 No Content", [])
    return []
