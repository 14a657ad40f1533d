"""Runs a Python example as printed. The arguments are its name, the broker's URL and a port.

Each line of input makes the engine's client pass large updates to the example's `on_deadline`.
The guides' excerpts get what they leave to the reader: a socket server, a game and a turn.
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

from seatwarden_client import BettingTurn, Engine, Outcome, Turn
from tests.support.clients import CLIENTS, betting_turn, guide_section, websocket_example

PADDING = "x" * 8000
EVENT = betting_turn(seat=0, player_id="t1-0", turn_seconds=600, connected=None)


def send_updates_on_request() -> None:
    """Read lines of update numbers, once a turn has started."""
    start_turn = Engine.start_turn

    def start_first_turn(engine: Engine, event: BettingTurn, **options: Any) -> Turn:
        async def show(numbers: list[str]) -> None:
            for number in numbers:
                update = f"update-{number}-{PADDING}"
                await engine._backend.call(options["on_deadline"], update)  # noqa: SLF001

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

    def show_turn(self, _: BettingTurn, at: object) -> None:
        for outbox in self.outboxes:
            outbox.send(f"deadline {at}")

    def is_legal(self, *_: object) -> bool:
        return True

    def apply(self, *_: BettingTurn | Outcome) -> None:
        pass


def load_callbacks(*titles: str) -> dict[str, Any]:
    names: dict[str, Any] = {}
    for title in titles:
        (code,) = guide_section("callbacks.md", title)
        exec(code, names)  # noqa: S102 - the project's own guide
    return names


def open_connection(names: dict[str, Any], seat: int, **variables: object) -> Any:
    """Run the guide's lines for a new socket, and return their `connection`."""
    (code,) = guide_section("callbacks.md", "For each socket")
    scope = names | variables | {"seat": seat, "player_id": f"t1-{seat}"}
    exec(code, scope)  # noqa: S102 - the project's own guide
    return scope["connection"]


def serve_threaded_callbacks(url: str, port: int) -> None:
    def handle(tcp: socket.socket) -> None:
        def write(message: str) -> None:
            tcp.sendall(f"{message}\n".encode())

        with tcp, tcp.makefile() as lines:
            seat = int(lines.readline().split()[1])
            close = partial(tcp.shutdown, socket.SHUT_RDWR)
            connection = open_connection(
                names, seat, server=server, table=table, write=write, close=close
            )
            game.outboxes.append(connection.outbox)
            with suppress(OSError):
                for line in lines:
                    connection.on_message(line.strip())
            connection.on_close()

    names = load_callbacks("With threads or gevent")
    game = Game()
    server = names["Server"]()
    server.start(url, find_paused=lambda _: [])
    table = server.open_table("t1", game)
    table.start_turn(EVENT)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with socket.create_server(("127.0.0.1", port)) as listener:
        try:
            while True:
                Thread(target=handle, args=[listener.accept()[0]], daemon=True).start()
        finally:
            server.stop()


async def serve_asyncio_callbacks(url: str, port: int) -> None:
    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async def write(message: str) -> None:
            writer.write(f"{message}\n".encode())
            await writer.drain()

        async def close() -> None:
            writer.close()

        seat = int((await reader.readline()).split()[1])
        connection = open_connection(
            names, seat, server=server, table=table, write=write, close=close
        )
        game.outboxes.append(connection.outbox)
        with closing(writer), suppress(ConnectionError, asyncio.CancelledError):
            async for line in reader:
                connection.on_message(line.decode().strip())
        connection.on_close()

    names = load_callbacks("With threads or gevent", "With asyncio")
    game = Game()
    server = names["Server"]()
    await server.start(url, find_paused=lambda _: [])
    table = await server.open_table("t1", game)
    table.start_turn(EVENT)
    stopping = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    with closing(await asyncio.start_server(handle, "127.0.0.1", port)):
        try:
            await stopping.wait()
        finally:
            await server.stop()


def serve_readme(url: str, port: int) -> None:
    limits, example = websocket_example()
    # The example has one player, and ends with their turn.
    example = example.replace('"p9"', 'f"t1-{websocket.request.path[-1]}"')
    example = example.replace('"t1", 4', '"t1", int(websocket.request.path[-1])')
    example += "            await asyncio.Event().wait()\n"
    names: dict[str, Any] = {}
    exec(limits + example, names)  # noqa: S102 - the project's own guide
    asyncio.run(names["main"](url, "127.0.0.1", port, EVENT))


def run_script(name: str, *_: object) -> None:
    runpy.run_path(str(CLIENTS / "python" / name), run_name="__main__")


EXAMPLES: dict[str, Callable[[str, int], None]] = {
    "backend": partial(run_script, "backend.py"),
    "fastapi": partial(run_script, "fastapi_backend.py"),
    "websockets": serve_readme,
    "threaded-callbacks": serve_threaded_callbacks,
    "asyncio-callbacks": lambda url, port: asyncio.run(serve_asyncio_callbacks(url, port)),
}

if __name__ == "__main__":
    serve = EXAMPLES[sys.argv.pop(1)]
    send_updates_on_request()
    with suppress(KeyboardInterrupt):
        serve(sys.argv[1], int(sys.argv[2]))
