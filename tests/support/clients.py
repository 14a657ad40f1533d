"""Helpers for testing the clients in deploy/clients."""

import asyncio
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Unpack
from unittest.mock import AsyncMock

from seatwarden_client import Engine, Options

CLIENTS = Path(__file__).parents[2] / "deploy" / "clients"
EXAMPLE_OUTPUT = "fold, by the rule nothing-in-pot\n"


async def until(condition: Callable[[], object]) -> None:
    """Poll until a condition is true."""
    async with asyncio.timeout(30):
        while not condition():  # noqa: ASYNC110 - there is no event to wait for
            await asyncio.sleep(0.005)


def open_engine(url: str | list[str], **options: Unpack[Options]) -> Engine:
    """Return an engine that discards its decisions."""
    return Engine(url, "/engine/1", on_decision=AsyncMock(), **options)


def run(*command: str | Path, cwd: Path) -> str:
    """Run a program that must succeed, and return its standard output."""
    result = subprocess.run(
        command, cwd=cwd, capture_output=True, text=True, timeout=120, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def install_client(target: Path) -> None:
    run(
        sys.executable,
        "-m",
        "hatchling",
        "build",
        "-t",
        "wheel",
        "-d",
        target,
        cwd=CLIENTS / "python",
    )
    (wheel,) = target.glob("*.whl")
    shutil.unpack_archive(wheel, target, "zip")
