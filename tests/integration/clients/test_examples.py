"""The example backends play a turn with the service, and `conform` has nothing to say of them."""

from __future__ import annotations

import asyncio
import json
import shutil
import subprocess
import sys
import zipfile
from asyncio.subprocess import PIPE, Process
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from actors.broker.slots import slot_of
from tests.conftest import Broker
from tests.integration.clients import examples
from tests.support.service import Service

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Sequence

SECONDS = 40
_CONFORM = "from actors.__main__ import main; main()"


@pytest.fixture(scope="module")
def commands(tmp_path_factory: pytest.TempPathFactory) -> list[list[str]]:
    """Give the commands of the examples, of that in Go where it can be built."""
    folder = tmp_path_factory.mktemp("examples")
    found = [examples.python(), examples.node(folder)]
    if examples.go_is_here():
        examples.go("build", "-o", str(folder / "backend"), ".")
        found.append([str(folder / "backend")])
    return found


@asynccontextmanager
async def conforming(url: str, *flags: str) -> AsyncIterator[Process]:
    """Run `seatwarden conform`; it has begun to listen when this goes on."""
    argv = [sys.executable, "-c", _CONFORM, "conform", "both", "--amqp", url, "--json", *flags]
    process = await asyncio.create_subprocess_exec(
        *argv, stdout=PIPE, stderr=PIPE, env=examples.environment()
    )
    try:
        assert process.stderr is not None
        while (line := await process.stderr.readline()) and b"listening" not in line:
            pass
        yield process
    finally:
        if process.returncode is None:
            process.kill()
        await process.communicate()


async def report(process: Process) -> tuple[int | None, dict[str, Any]]:
    """End it as Ctrl-C does; returns its status and what it tells."""
    process.terminate()
    out, err = await process.communicate()
    assert out, err
    return process.returncode, json.loads(out)


async def run(example: Sequence[str], url: str) -> str:
    """Run an example to its end, and return what it prints."""
    process = await asyncio.create_subprocess_exec(
        *example, url, stdout=PIPE, stderr=PIPE, env=examples.environment()
    )
    try:
        ended = asyncio.ensure_future(process.communicate())
        done, _ = await asyncio.wait({ended}, timeout=SECONDS)
        if not done:
            process.kill()
        out, err = await ended
        assert done, (example, out, err)
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
    assert (process.returncode, err) == (0, b""), err
    return out.decode()


async def run_all(commands: list[list[str]], url: str) -> None:
    """Run examples side by side, each at its own table."""
    printed = await asyncio.gather(*(run(command, url) for command in commands))
    assert printed == ["fold, by the rule nothing-in-pot\n"] * len(commands)


async def test_the_examples_play_their_turns_with_the_service(
    commands: list[list[str]], broker: Broker
) -> None:
    async with Service(broker.url) as service:
        await service.wait_for("ready")
        async with conforming(broker.url) as watching:
            await run_all(commands, broker.url)
            status, told = await report(watching)
        assert await service.stop() == 0
        (stopped,) = [line for line in service.log_lines() if line["event"] == "stopped"]
    assert told["findings"] == []
    assert (status, told["events"]) == (0, 5 * len(commands))
    assert stopped["decisions"] == len(commands)
    assert "refused" not in stopped
    assert "moved" not in stopped


def test_slots_in_python_are_those_of_the_shared_file() -> None:
    for table, slot in json.loads((examples.EXAMPLES / "slots.json").read_text()):
        assert slot_of(table) == slot


def test_slots_in_node_are_too() -> None:
    examples.npm_or_skip()
    folder = examples.EXAMPLES / "node"
    subprocess.run(["node", "--test"], cwd=folder, check=True, capture_output=True)  # noqa: S607


def test_slots_in_go_are_too_and_its_example_is_without_fault() -> None:
    examples.go("vet", ".")
    examples.go("test", ".")


def test_the_page_for_python_shows_the_example_as_it_is() -> None:
    whole = (examples.EXAMPLES / "backend.py").read_text()
    shown = (examples.EXAMPLES.parent / "python.md").read_text()
    assert whole[whole.index("import asyncio") :] in shown


def test_users_import_it_by_the_products_name_from_the_wheel(tmp_path: Path) -> None:
    build = "from hatchling.build import build_wheel; import sys; build_wheel(sys.argv[1])"
    sources = tmp_path / "sources"
    sources.mkdir()
    for name in ("actors", "statecharts"):
        ignored = shutil.ignore_patterns("__pycache__")
        shutil.copytree(examples.ROOT / name, sources / name, ignore=ignored)
    (sources / "deploy").mkdir()
    for name in ("pyproject.toml", "README.md", "LICENSE", "deploy/README.md"):
        shutil.copy(examples.ROOT / name, sources / name)
    subprocess.run([sys.executable, "-c", build, str(tmp_path)], cwd=sources, check=True)
    (wheel,) = tmp_path.glob("*.whl")
    installed = tmp_path / "installed"
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(installed)
    assert not (installed / "actors" / "names").exists()
    assert (installed / "seatwarden" / "py.typed").exists()
    assert (installed / "actors" / "client" / "examples" / "backend.py").exists()
    look = (
        f"import sys; sys.path.insert(0, {str(installed)!r});"
        "from seatwarden.client import Publisher, Decisions; import seatwarden.client, actors;"
        "print(seatwarden.client.__file__, actors.__file__)"
    )
    said = subprocess.run(
        [sys.executable, "-c", look], cwd=tmp_path, capture_output=True, text=True, check=True
    )
    assert all(path.startswith(str(installed)) for path in said.stdout.split())
