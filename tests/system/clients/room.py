"""Runs the tutorial's room as it is, in separate processes."""

import asyncio
import json
import os
import sqlite3
import sys
from asyncio.subprocess import PIPE, Process
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from functools import partial
from pathlib import Path
from typing import Any

import aio_pika
from aio_pika.abc import AbstractIncomingMessage
from websockets.asyncio.client import ClientConnection, connect
from websockets.asyncio.server import broadcast
from websockets.exceptions import ConnectionClosed

from actors.broker.topology import GATEWAY_EVENTS
from seatwarden_client import Engine
from tests.support.clients import PYTHON_EXAMPLES, until
from tests.support.ports import reserve_port
from tests.support.rabbitmq.proxy import Proxy

Message = dict[str, Any]
ROOM = PYTHON_EXAMPLES / "room"
BROKEN_SAVE = "RuntimeError: the test has broken the save"


class Player:
    """One socket, which answers pings and keeps the other messages."""

    def __init__(self, socket: ClientConnection) -> None:
        self.socket = socket
        self.messages: list[Message] = []
        self._ping_count = 0
        self._is_ready = False
        self.reading = asyncio.create_task(self._read())

    async def _read(self) -> None:
        with suppress(ConnectionClosed):
            async for text in self.socket:
                if text == "ping":
                    await self.socket.send("pong")
                    self._ping_count += 1
                else:
                    self._receive(json.loads(text))

    def _receive(self, message: Message) -> None:
        self._is_ready = True
        self.messages.append(message)

    async def read(self, kind: str) -> Message:
        """Return the next message of a kind, and forget the messages before it."""
        async with asyncio.timeout(120):
            while True:
                while self.messages:
                    message = self.messages.pop(0)
                    if message["type"] == kind:
                        return message
                await asyncio.sleep(0.01)

    async def wait_for_pings(self, count: int) -> None:
        target = self._ping_count + count
        await until(lambda: self._ping_count >= target)

    async def next_turn(self, previous: Message) -> Message:
        while True:
            turn = await self.read("turn")
            if turn["step"] != previous["step"]:
                return turn

    async def act(self, turn: Message, action: str) -> None:
        await until(lambda: self._is_ready)  # This player would not repeat an early click.
        await self.socket.send(f"{turn['table_id']} {turn['step']} {action}")


class App(Player):
    """A player who reconnects, and repeats their last click on each new socket."""

    def __init__(
        self, socket: ClientConnection, reconnect: Callable[[], Awaitable[ClientConnection]]
    ) -> None:
        self._reconnect = reconnect
        self._last_click = ""
        super().__init__(socket)

    async def _read(self) -> None:
        while True:
            await super()._read()
            await asyncio.sleep(0.3)
            self.socket = await self._reconnect()
            self._is_ready = False

    def _receive(self, message: Message) -> None:
        if not self._is_ready:
            broadcast([self.socket], self._last_click)
        super()._receive(message)

    async def act(self, turn: Message, action: str) -> None:
        self._last_click = f"{turn['table_id']} {turn['step']} {action}"
        broadcast([self.socket], self._last_click)

    async def close(self) -> None:
        self.reading.cancel()
        await asyncio.wait([self.reading])
        self.socket.transport.abort()


class Room:
    """The room's processes, its database and its log."""

    engine: Process
    gateway: Process

    def __init__(self, url: str, folder: Path, stack: AsyncExitStack) -> None:
        self.port = reserve_port(stack)
        self.turn_seconds = 600
        self.log = folder / "log"
        self.database = sqlite3.connect(folder / "room.db", timeout=60, isolation_level=None)
        stack.enter_context(closing(self.database))
        self.engine_port = reserve_port(stack)
        self.link_port = self.engine_port
        self.engine_script: str | Path = "engine.py"
        self.gateway_script: str | Path = "gateway.py"
        self._errors = stack.enter_context(self.log.open("w"))
        self.url = url
        self._folder = folder
        self._stack = stack

    async def run(self, script: str | Path, *arguments: object) -> Process:
        """Start one of the room's programs, and wait for its first line."""
        program = ["node"] if Path(script).suffix == ".mjs" else [sys.executable, "-u"]
        process = await self.spawn(*program, ROOM / script, *arguments)
        assert process.stdout
        assert await asyncio.wait_for(process.stdout.readline(), 120)
        return process

    async def spawn(self, *command: object) -> Process:
        process = await asyncio.create_subprocess_exec(
            *map(str, command),
            cwd=self._folder,
            env={**os.environ, "TURN_SECONDS": str(self.turn_seconds)},
            stdin=PIPE,
            stdout=PIPE,
            stderr=self._errors,
        )
        self._stack.push_async_callback(kill, process)
        return process

    async def start_engine(self) -> None:
        self.engine = await self.run(self.engine_script, self.url, self.engine_port)

    async def start_gateway(self) -> None:
        self.gateway = await self.run(self.gateway_script, self.url, self.port, self.link_port)

    async def add_link_proxy(self) -> Proxy:
        """Make the gateway, which must not have started, reach the engine through a proxy."""
        proxy = await self._stack.enter_async_context(Proxy(self.engine_port))
        self.link_port = proxy.port
        return proxy

    async def record_reasons(self, player_id: str) -> list[str | None]:
        """Return a list that gets the reason of each disconnect that is reported for a player."""

        async def record(message: AbstractIncomingMessage) -> None:
            body = json.loads(message.body)
            for event in body if isinstance(body, list) else [body]:
                is_disconnect = "player.disconnected" in event["type"]
                if is_disconnect and event["data"]["player_id"] == player_id:
                    reasons.append(event["data"].get("reason"))

        reasons: list[str | None] = []
        connection = await self._stack.enter_async_context(await aio_pika.connect(self.url))
        channel = await connection.channel()
        queue = await channel.declare_queue(exclusive=True)
        await queue.bind(GATEWAY_EVENTS, "#")
        await queue.consume(record, no_ack=True)
        return reasons

    async def fail_saves(self) -> None:
        """Make the saves of `failing_engine.py` raise, until that has happened three times."""

        def count_failures() -> int:
            return self.log.read_text().count(BROKEN_SAVE)

        before = count_failures()
        (self._folder / "fail").touch()
        await until(lambda: count_failures() >= before + 3)
        (self._folder / "fail").unlink()

    async def start(self) -> None:
        await asyncio.gather(self.start_engine(), self.start_gateway())

    async def _open_socket(self, player_id: str) -> ClientConnection:
        address = f"ws://127.0.0.1:{self.port}/{player_id}"
        return await connect(
            address, proxy=None, compression=None, ping_interval=None, open_timeout=None
        )

    async def open_app(self, player_id: str) -> App:
        app = App(await self._open_socket(player_id), partial(self._open_socket, player_id))
        self._stack.push_async_callback(app.close)
        return app

    async def connect(self, player_id: str) -> Player:
        socket = await self._open_socket(player_id)
        player = Player(socket)
        self._stack.push_async_callback(asyncio.wait, [player.reading])
        self._stack.callback(socket.transport.abort)
        return player

    async def wait_for_session(self, table_id: str) -> None:
        """Wait until the service knows that the player of the open turn is connected."""
        async with asyncio.timeout(120), Engine(self.url) as observer:
            while True:
                table = await observer.query(table_id)
                if any(seat.connected for seat in table.seats):
                    return
                await asyncio.sleep(0.1)

    async def wait_for_failed_write(self) -> None:
        await until(lambda: "retrying a transaction" in self.log.read_text())

    def set_bank_ms(self, player_id: str, bank_ms: int) -> None:
        self.database.execute("REPLACE INTO banks VALUES (?, ?)", [player_id, bank_ms])

    def bank_ms(self, player_id: str) -> int:
        query = "SELECT bank_ms FROM banks WHERE player_id = ?"
        (bank_ms,) = self.database.execute(query, [player_id]).fetchone()
        return int(bank_ms)

    def actions(self) -> list[tuple[str, str, str]]:
        query = "SELECT player_id, action, ended_by FROM actions ORDER BY rowid"
        return self.database.execute(query).fetchall()

    def prizes(self) -> list[tuple[str, int]]:
        return self.database.execute("SELECT player_id, amount FROM prizes").fetchall()

    def count_hands(self) -> int:
        rows = self.database.execute("SELECT step FROM actions")
        return len({step.partition(".")[0] for (step,) in rows})


async def kill(process: Process) -> None:
    if process.returncode is None:
        process.kill()
    await process.communicate()


@asynccontextmanager
async def open_room(url: str, folder: Path) -> AsyncIterator[Room]:
    """Yield a room whose processes have not started yet."""
    async with AsyncExitStack() as stack:
        room = Room(url, folder, stack)
        yield room
    log = room.log.read_text()
    sys.stderr.write(log)
    assert log.count("Traceback") == log.count(BROKEN_SAVE)
    assert "unsaved" not in log
