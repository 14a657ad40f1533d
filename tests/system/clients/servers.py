"""Runs a Python example. The arguments are its name, the broker's URL and a port.

Each line of input makes the example's `on_deadline` send large updates in place of a countdown.
The examples with callbacks get what they leave to the reader: a socket server, a game and a turn.
"""

import asyncio
import os
import runpy
import signal
import socket
import sys
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from threading import Thread
from typing import Any

from seatwarden_client import BettingTurn, Engine, Gateway, Turn, sync
from tests.support.clients import PYTHON_EXAMPLES, betting_turn, import_example

outboxes = import_example("callbacks.outbox")
connections = import_example("callbacks.connection")

PADDING = "x" * 8000
EVENT = betting_turn(seat=0, player_id="t1-0", turn_seconds=600, connected=None)


def send_updates_on_request() -> None:
    """Read lines of update numbers, once a turn has started."""
    start_turn = Engine.start_turn
    seconds_left = Turn.seconds_left

    def start_first_turn(engine: Engine, event: BettingTurn, **options: Any) -> Turn:
        async def show(numbers: list[str]) -> None:
            for number in numbers:
                update = f"update-{number}-{PADDING}"
                Turn.seconds_left = update
                await engine._backend.call(options["on_deadline"], update)  # noqa: SLF001
                Turn.seconds_left = seconds_left

        def read() -> None:
            numbers = os.read(0, 4096).decode().split()
            tasks.append(asyncio.create_task(show(numbers)))

        tasks: list[asyncio.Task[None]] = []
        asyncio.get_running_loop().add_reader(0, read)
        Engine.start_turn = start_turn  # type: ignore[method-assign]
        return start_turn(engine, event, **options)

    Engine.start_turn = start_first_turn  # type: ignore[method-assign,assignment]


class Game:
    """Shows everything to every player."""

    def __init__(self) -> None:
        self.outboxes: list[Any] = []

    def show_turn(self, at: object) -> None:
        for outbox in self.outboxes:
            outbox.send(f"deadline {at}")

    def is_legal(self, *_: object) -> bool:
        return True


def open_connection(engine: object, gateway: object, game: Game, seat: int, outbox: Any) -> Any:
    """Follow the guide's steps for a new socket, and return its `Connection`."""
    connection = connections.Connection(engine, gateway, "t1", f"t1-{seat}", outbox.send)
    game.outboxes.append(outbox)
    connection.on_open(seat)
    return connection


def serve_threaded_callbacks(url: str, port: int) -> None:
    def handle(tcp: socket.socket) -> None:
        def write(message: str) -> None:
            tcp.sendall(f"{message}\n".encode())

        with tcp, tcp.makefile() as lines:
            seat = int(lines.readline().split()[1])
            close = partial(tcp.shutdown, socket.SHUT_RDWR)
            outbox = outboxes.Outbox(write, close)
            connection = open_connection(engine, gateway, game, seat, outbox)
            with suppress(OSError):
                for line in lines:
                    connection.on_message(line.strip())
            connection.on_close()

    game = Game()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with sync.Gateway(url) as gateway, sync.Engine(url) as engine:
        engine.open_table("t1")
        engine.start_turn(EVENT, step="h1.0", is_legal=game.is_legal, on_deadline=game.show_turn)
        with socket.create_server(("127.0.0.1", port)) as listener:
            while True:
                Thread(target=handle, args=[listener.accept()[0]], daemon=True).start()


async def serve_asyncio_callbacks(url: str, port: int) -> None:
    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async def write(message: str) -> None:
            writer.write(f"{message}\n".encode())
            await writer.drain()

        async def close() -> None:
            writer.close()

        seat = int((await reader.readline()).split()[1])
        outbox = outboxes.AsyncOutbox(write, close)
        connection = open_connection(engine, gateway, game, seat, outbox)
        with closing(writer), suppress(ConnectionError, asyncio.CancelledError):
            async for line in reader:
                connection.on_message(line.decode().strip())
        connection.on_close()

    game = Game()
    stopping = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    async with Gateway(url) as gateway, Engine(url) as engine:
        await engine.open_table("t1")
        engine.start_turn(EVENT, step="h1.0", is_legal=game.is_legal, on_deadline=game.show_turn)
        with closing(await asyncio.start_server(handle, "127.0.0.1", port)):
            await stopping.wait()


def run_script(name: str, *_: object) -> None:
    runpy.run_path(str(PYTHON_EXAMPLES / name), run_name="__main__")


EXAMPLES: dict[str, Callable[[str, int], None]] = {
    "backend": partial(run_script, "backend.py"),
    "fastapi": partial(run_script, "fastapi_backend.py"),
    "threaded-callbacks": serve_threaded_callbacks,
    "asyncio-callbacks": lambda url, port: asyncio.run(serve_asyncio_callbacks(url, port)),
}

if __name__ == "__main__":
    serve = EXAMPLES[sys.argv.pop(1)]
    send_updates_on_request()
    with suppress(KeyboardInterrupt):
        serve(sys.argv[1], int(sys.argv[2]))
