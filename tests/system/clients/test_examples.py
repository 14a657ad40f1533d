"""The Python examples, against the real service."""

import asyncio
import time

import pytest

from seatwarden_client import Gateway
from seatwarden_client.testing import Seatwarden
from tests.support.clients import watch
from tests.support.fastapi_backend import fastapi_backend

pytestmark = pytest.mark.seatwarden(time_scale=1)


@pytest.fixture
def url(seatwarden: Seatwarden) -> str:
    """Provide the URL of a running service, for a user who may create queues."""
    return seatwarden.amqp_url


@pytest.mark.seatwarden(time_scale=5)
async def test_fastapi_recipe(url: str) -> None:
    async def play(table_id: str, replies: dict[str, str]) -> tuple[str, float]:
        """Return how the first turn ended, and after how many seconds."""
        started, socket = time.monotonic(), await connect(f"/{table_id}/0")
        while not (text := str(await socket.recv())).startswith("end"):
            kind, *words = text.split()
            if kind in replies:
                await socket.send(replies[kind].format(table_id, *words))
        await socket.close()
        return text, time.monotonic() - started

    async with Gateway(url) as other, fastapi_backend(url) as (_, connect):
        watch(other, "bystander").join("elsewhere", 1)  # Otherwise the two losses begin a hold.
        acted, lost = await asyncio.gather(
            play("acted", {"turn": "{} {} call", "ping": "pong"}), play("lost", {})
        )
    assert (acted[0], lost[0]) == ("end call player", "end fold decision")
    assert lost[1] >= 6 + (3 + 15) / 5  # The turn, and the scaled buffer and grace period.
