"""Builds and runs the programs through which tests drive the Node.js client and the Go example."""

import asyncio
import json
import os
import shutil
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from tests.support.clients import CLIENTS, run
from tests.support.tools import run_tool
from tests.support.workers import TURN

DEBIAN_GOPATH = Path("/usr/share/gocode")
GO_DRIVER = Path(__file__).with_name("go_driver") / "main.go"
TURN_SECONDS = 4


def install_node_driver(folder: Path) -> list[str | Path]:
    """Return the command that plays tables with the Node.js client. See `tables.py`."""
    package = folder / "node"
    shutil.copytree(CLIENTS / "node", package, ignore=shutil.ignore_patterns("node_modules"))
    run_tool("npm", "ci", "--omit=dev", "--no-audit", "--prefer-offline", cwd=package)
    return ["node", package / "test" / "tables.mjs"]


def report_missing(requirement: str) -> None:
    report = pytest.fail if os.environ.get("CI") == "true" else pytest.skip
    report(f"needs {requirement}")


def build_go(main: Path, folder: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Set up Go's environment, and build the example with this `main.go`."""
    if not (shutil.which("go") and (DEBIAN_GOPATH / "src/github.com/rabbitmq").is_dir()):
        report_missing("Debian's golang-go and golang-github-rabbitmq-amqp091-go-dev")
    monkeypatch.setenv("GO111MODULE", "off")
    monkeypatch.setenv("GOPATH", str(DEBIAN_GOPATH))
    sources = Path(shutil.copytree(CLIENTS / "go", folder / "go"))
    shutil.copy(main, sources)
    run("go", "build", "-o", "backend", ".", cwd=sources)
    return sources / "backend"


@dataclass
class GoBackend:
    """The Go example, run by `go_driver`. Each of its tables has one player."""

    process: asyncio.subprocess.Process
    prefix: str = field(default_factory=lambda: uuid4().hex)
    lines: list[dict[str, Any]] = field(default_factory=list)

    async def do(self, command: str, table: str = "", **fields: object) -> None:
        assert self.process.stdin
        line = json.dumps({"do": command, "table": self.prefix + table, **fields})
        self.process.stdin.write(f"{line}\n".encode())
        while (await self._read()).get("done") != command:
            continue

    async def start(self, table: str, cards: list[str] | None = None, **changes: object) -> float:
        """Start a turn, and return a time just before."""
        now, data = time.time(), {**TURN, "turn_id": uuid4().hex, **changes}
        await self.do("start", table, seconds=TURN_SECONDS, cards=cards, data=data)
        return now

    async def outcome(self, table: str) -> dict[str, Any]:
        """Return how a turn ended. Only the player may end it before the countdown does."""
        table = self.prefix + table
        while not any(line.get("table") == table and "by" in line for line in self.lines):
            await self._read()
        *_, countdown, outcome = (line for line in self.lines if line.get("table") == table)
        self.lines = [line for line in self.lines if line.get("table") != table]
        assert outcome["by"] == "player" or outcome["at"] > countdown["shown"] - 0.01
        return outcome

    async def _read(self) -> dict[str, Any]:
        assert self.process.stdout
        self.lines.append(json.loads(await self.process.stdout.readline()))
        return self.lines[-1]


@asynccontextmanager
async def go_backend(driver: Path, urls: list[str], *tables: str) -> AsyncIterator[GoBackend]:
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(driver, *urls, stdin=pipe, stdout=pipe)
    try:
        async with asyncio.timeout(600):
            backend = GoBackend(process)
            for table in tables:
                await backend.do("sit", table)
            if tables:
                await backend.do("flush")
            yield backend
    finally:
        process.kill()
        await process.communicate()
