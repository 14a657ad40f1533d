"""The guides' pause switches hold through an outage, with the shipped broker users."""

import asyncio
import os
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from actors.broker.node import Installation
from tests.support.clients import run
from tests.support.service import ROOT, Service
from tests.system.clients.test_node import NPM_OPTIONS, SETTINGS, copy_package
from tests.system.deployment.broker import DeployedBroker, deploy

FALLBACK_SECONDS = 3
"""With no allowance, the turn of half a second would have fallen back by then."""


@dataclass
class EngineProcess:
    """The program that `switches` describes."""

    process: asyncio.subprocess.Process

    def send(self, command: str) -> None:
        assert self.process.stdin
        self.process.stdin.write(f"{command}\n".encode())

    async def read(self, seconds: float = 120) -> str:
        assert self.process.stdout
        line = await asyncio.wait_for(self.process.stdout.readline(), seconds)
        return line.decode().strip()

    async def ask(self, command: str) -> str:
        self.send(command)
        return await self.read()


@dataclass
class Room:
    """A worker, the room's storage, and a way to start engines."""

    worker: Service
    command: list[str]
    folder: Path

    def store(self, state: str) -> None:
        (self.folder / "new").write_text(state)
        (self.folder / "new").replace(self.folder / "switch")

    @asynccontextmanager
    async def engine(self, allowance_seconds: int = 300) -> AsyncIterator[EngineProcess]:
        """Run an engine, which crashes at the end of the block."""
        process = await asyncio.create_subprocess_exec(
            *self.command,
            str(allowance_seconds),
            cwd=self.folder,
            env={**os.environ, "PYTHONPATH": str(ROOT)},
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
        )
        try:
            yield EngineProcess(process)
        finally:
            process.kill()
            await process.communicate()

    async def pause_and_crash(self) -> None:
        """Leave the table paused by an engine that has crashed."""
        self.store("off")
        async with self.engine() as engine:
            assert await engine.ask("recover") == "done"
            self.store("on")
            assert await engine.ask("change") == "done"
            assert await engine.ask("query") == "paused"


@pytest.fixture(scope="module")
def deployed(installation: Installation) -> Iterator[DeployedBroker]:
    with deploy(installation) as deployed:
        yield deployed


@pytest.fixture(scope="module", params=["threads", "asyncio", "node"])
def program(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    if request.param != "node":
        return [sys.executable, "-m", "tests.system.clients.switches", request.param]
    package = copy_package(tmp_path_factory.mktemp("node"))
    run("npm", "ci", "--omit=dev", *NPM_OPTIONS, cwd=package)
    return ["node", str(package / "test" / "switch.mjs")]


@pytest.fixture
async def room(deployed: DeployedBroker, program: list[str], tmp_path: Path) -> AsyncIterator[Room]:
    deployed.reset()
    async with Service(deployed.url("seatwarden"), SETTINGS) as worker:
        await worker.wait_for("ready")
        yield Room(worker, [*program, deployed.url("engine")], tmp_path)


@pytest.mark.parametrize("opening", ["recover", "open"], ids=["restarted-engine", "new-table"])
async def test_turn_waits_while_the_switch_is_on(room: Room, opening: str) -> None:
    if opening == "recover":
        await room.pause_and_crash()
    room.worker.kill()
    room.store("on")

    async with room.engine(allowance_seconds=0) as engine:
        assert await engine.ask(opening) == "done"
        assert await engine.ask("turn") == "waiting"
        with pytest.raises(TimeoutError):
            await engine.read(FALLBACK_SECONDS)

        room.worker.start()
        assert await engine.ask("query") == "paused"
        room.store("off")
        assert await engine.ask("change") == "done"
        assert await engine.read() == "decision"


async def test_switch_that_was_turned_off_while_the_engine_was_down(room: Room) -> None:
    await room.pause_and_crash()
    room.worker.kill()
    room.store("off")

    async with room.engine() as engine:
        assert await engine.ask("recover") == "done"
        room.worker.start()
        assert await engine.ask("query") == "running"
        assert await engine.ask("turn") == "counting"
        assert await engine.read() == "decision"


async def test_switch_that_is_turned_on_while_a_table_opens(room: Room) -> None:
    room.store("slow")
    async with room.engine() as engine:
        assert await engine.ask("open") == "reading"
        room.store("on")
        assert await engine.ask("change") == "done"
        assert await engine.read() == "done"
        assert await engine.ask("query") == "paused"
        assert await engine.ask("turn") == "waiting"
