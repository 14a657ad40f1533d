"""The examples with callbacks on Gunicorn and PostgreSQL, with the shipped broker users."""

import asyncio
import json
import os
import signal
import socket
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import Any

import psycopg
import pytest

from actors.broker.node import Installation
from seatwarden_client import Engine
from tests.support.clients import PYTHON_EXAMPLES, until
from tests.support.postgres import Postgres
from tests.support.rabbitmq.proxy import Proxy
from tests.support.service import ROOT, Service
from tests.system.clients.drivers import SETTINGS, slow
from tests.system.clients.saving_servers import BANK_MS, SCHEMA
from tests.system.clients.sites import STALLED_POST
from tests.system.deployment.broker import DeployedBroker, deploy

EXIT_SECONDS = 45
"""Less than the example's `graceful_timeout`, for which Gunicorn would wait for a dead socket."""
WRITE_SECONDS = 9


class Player:
    """Answers pings, and closes its socket when asked to."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.writer = writer
        self.messages: list[str] = []
        self.reading = asyncio.create_task(self._read(reader))

    async def _read(self, reader: asyncio.StreamReader) -> None:
        with suppress(ConnectionError):
            async for line in reader:
                message = line.decode().strip()
                if message == "ping":
                    self.writer.write(b"pong\n")
                elif message == "close":
                    break
                else:
                    self.messages.append(message)
        self.writer.close()

    async def read(self, *prefixes: str) -> str:
        """Remove the first message that starts with one of the prefixes, and return it."""

        def find() -> list[str]:
            return [message for message in self.messages if message.startswith(prefixes)]

        await until(find)
        message = find()[0]
        self.messages.remove(message)
        return message

    async def open_turn(self) -> str:
        """Return the first step that the player is shown."""
        message = await self.read("turns ")
        if turns := json.loads(message.removeprefix("turns ")):
            return str(turns[0][0])
        prompt = await self.read("deadline ")  # The table was still opening.
        return prompt.split()[1]

    def click(self, step: str, action: str = "call") -> None:
        self.writer.write(f"t1 {step} {action}\n".encode())


class Room:
    """Gunicorn, its database, and its link to the broker."""

    process: asyncio.subprocess.Process

    def __init__(self, stack: AsyncExitStack, folder: Path, link: Proxy, **variables: str) -> None:
        self.folder = folder
        self.link = link
        self._stack = stack
        self._variables = variables
        self._listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self._log = stack.enter_context((folder / "log").open("w"))
        self.database = self.connect_to_database()

    def connect_to_database(self) -> psycopg.Connection[Any]:
        connection = psycopg.connect(self._variables["DATABASE_URL"], autocommit=True)
        return self._stack.enter_context(connection)

    async def start(self) -> None:
        descriptor = self._listener.fileno()
        self.process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "gunicorn", f"--bind=fd://{descriptor}", "poker"),
            cwd=self.folder,
            env={**os.environ, **self._variables, "PYTHONPATH": str(ROOT)},
            pass_fds=[descriptor],
            stderr=self._log,
            start_new_session=True,
        )
        self._stack.push_async_callback(stop, self.process)

    async def sit(self) -> Player:
        reader, writer = await asyncio.open_connection(*self._listener.getsockname())
        writer.write(b"GET / HTTP/1.1\r\nHost: room\r\n\r\n")
        player = Player(reader, writer)
        self._stack.push_async_callback(asyncio.wait, [player.reading])
        self._stack.callback(writer.transport.abort)
        async with asyncio.timeout(120):
            while not player.messages:  # noqa: ASYNC110 - there is no event to wait for
                await asyncio.sleep(0.05)
        return player

    async def stall_request(self) -> None:
        _, writer = await asyncio.open_connection(*self._listener.getsockname())
        self._stack.callback(writer.close)
        writer.write(STALLED_POST)

    async def wait_for_exit(self) -> None:
        assert await asyncio.wait_for(self.process.wait(), EXIT_SECONDS) == 0

    def column(self, query: str) -> list[Any]:
        return [row[0] for row in self.database.execute(query.encode())]

    def blocked_writers(self) -> list[int]:
        return self.column(
            "SELECT pid FROM pg_stat_activity"
            " WHERE datname = current_database() AND wait_event_type = 'Lock'"
        )


async def stop(process: asyncio.subprocess.Process) -> None:
    if process.returncode is None:
        process.terminate()
    await process.wait()


@pytest.fixture(scope="module")
def deployed(installation: Installation) -> Iterator[DeployedBroker]:
    with deploy(installation) as deployed:
        yield deployed


@pytest.fixture
async def room(deployed: DeployedBroker, postgres: Postgres, tmp_path: Path) -> AsyncIterator[Room]:
    (tmp_path / "gunicorn.conf.py").symlink_to(PYTHON_EXAMPLES / "callbacks" / "gunicorn_config.py")
    (tmp_path / "poker.py").symlink_to(Path(__file__).with_name("gunicorn_site.py"))
    deployed.reset()
    port = deployed.node.port
    async with (
        Service(deployed.url("seatwarden"), SETTINGS) as worker,
        Proxy(port) as link,
        AsyncExitStack() as stack,
    ):
        await worker.wait_for("ready")
        url = deployed.url("backend").replace(f":{port}/", f":{link.port}/")
        room = Room(stack, tmp_path, link, AMQP_URL=url, DATABASE_URL=postgres.create_database())
        room.database.execute(SCHEMA.encode())
        await room.start()
        yield room
    log = (tmp_path / "log").read_text()
    sys.stderr.write(log)
    assert log.count("Traceback") == log.count("RuntimeError: the test has broken the game")
    assert "SIGKILL" not in log


@pytest.mark.slow
async def test_dead_socket_does_not_delay_the_exit(room: Room) -> None:
    player = await room.sit()
    assert isinstance(player.writer.transport, asyncio.Transport)
    player.writer.transport.pause_reading()
    room.process.terminate()
    await room.wait_for_exit()


@pytest.mark.parametrize("how", ["SIGTERM", *slow("SIGTERM in an outage", "Ctrl-C")])
async def test_restart_waits_for_a_slow_write(room: Room, how: str) -> None:
    player = await room.sit()
    step = await player.open_turn()
    if how == "SIGTERM in an outage":
        await room.link.refuse()

    blocker = room.connect_to_database()
    with blocker.transaction():
        blocker.execute("LOCK TABLE actions")
        player.click(step)
        await until(room.blocked_writers)
        if how == "Ctrl-C":
            os.killpg(room.process.pid, signal.SIGINT)
        else:
            room.process.terminate()
        await asyncio.sleep(WRITE_SECONDS)
        assert room.process.returncode is None
    await room.wait_for_exit()
    assert room.column("SELECT step FROM actions") == [step]

    await room.start()
    player = await room.sit()
    next_step = await player.open_turn()
    player.click(step)
    player.click(next_step)
    await player.read("played ")
    assert room.column("SELECT step FROM actions ORDER BY step") == [step, next_step]
    await room.link.restore()


async def test_step_that_another_engine_has_saved_is_not_played(room: Room) -> None:
    player = await room.sit()
    step = await player.open_turn()
    room.database.execute("INSERT INTO actions VALUES ('t1', %s, 'other', 'fold')", [step])
    player.click(step)
    await player.read("deadline h1.1")
    assert room.column("SELECT action FROM actions") == ["fold"]
    assert not any(message.startswith("played") for message in player.messages)


async def test_only_checked_data_is_saved(room: Room) -> None:
    player = await room.sit()
    player.click(await player.open_turn(), "call 7")
    await player.read("deadline h1.1")
    for size in ("garbage", "3²", "9" * 5000, "-300", "7"):
        player.click("h1.1", f"raise {size}")
    # Python reads these full-width digits as 300, but PostgreSQL would refuse them as text.
    player.click("h1.1", "raise \uff13\uff10\uff10")
    await player.read("deadline h1.2")
    assert room.column("SELECT amount FROM actions ORDER BY step") == [None, 300]


async def test_table_continues_from_the_database_after_an_error(room: Room) -> None:
    player = await room.sit()
    (room.folder / "fail-play").touch()
    player.click(await player.open_turn())
    await player.read("deadline h1.1")
    assert room.column("SELECT action FROM actions") == ["call"]


async def test_worker_whose_table_is_taken_is_replaced(
    room: Room, deployed: DeployedBroker
) -> None:
    player = await room.sit()
    step = await player.open_turn()
    await room.stall_request()
    async with Engine(deployed.url("backend")) as engine:
        await engine.open_table("t1")
    await until(lambda: (room.folder / "log").read_text().count("Booting worker") == 2)
    player = await room.sit()
    assert await player.open_turn() == step
    player.click(step)
    await player.read("played ")


@pytest.mark.slow
async def test_failed_writes_lose_no_click_and_charge_the_time_bank_once(room: Room) -> None:
    player = await room.sit()
    step = await player.open_turn()
    # A busy machine can make a turn free, so play until one has been charged.
    charges: list[int] = []
    while not any(charges):
        assert len(charges) < 10
        await asyncio.sleep(3)
        blocker = room.connect_to_database()
        with blocker.transaction():
            blocker.execute("LOCK TABLE actions")
            player.click(step)
            await until(room.blocked_writers)
            (writer,) = room.blocked_writers()
            room.database.execute("SELECT pg_terminate_backend(%s)", [writer])
            (room.folder / "lose-reply").touch()
            player.messages.clear()

        played = await player.read("played ")
        charges.append(int(played.split()[1]))
        assert not (room.folder / "lose-reply").exists()
        player.messages = [each for each in player.messages if step not in each]
        prompt = await player.read("deadline ")
        step = prompt.split()[1]

    assert room.column("SELECT action FROM actions") == ["call"] * len(charges)
    assert room.column("SELECT bank_ms FROM players") == [BANK_MS - sum(charges)]
