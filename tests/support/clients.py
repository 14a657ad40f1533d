"""Helpers for testing the clients in deploy/clients."""

import asyncio
import subprocess
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from seatwarden_client import DecisionConsumer

CLIENTS = Path(__file__).parents[2] / "deploy" / "clients"
EXAMPLE_OUTPUT = "fold, by the rule nothing-in-pot\n"


async def until(condition: Callable[[], object]) -> None:
    """Poll until a condition is true."""
    async with asyncio.timeout(30):
        while not condition():  # noqa: ASYNC110 - there is no event to wait for
            await asyncio.sleep(0.005)


@asynccontextmanager
async def consuming(consumer: DecisionConsumer) -> AsyncIterator[None]:
    """Run a consumer for the duration of the block, which starts once it has subscribed."""
    task = asyncio.create_task(consumer.run())
    try:
        await until(consumer.ready.is_set)
        yield
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


def run(*command: str | Path, cwd: Path) -> str:
    """Run a program that must succeed, and return its standard output."""
    result = subprocess.run(
        command, cwd=cwd, capture_output=True, text=True, timeout=120, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout
