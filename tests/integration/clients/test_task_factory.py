"""The client on an event loop with a task factory, such as the eager one of asyncio."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

import seatwarden_client
from seatwarden_client import Decision, Engine, Gateway, OutputEvent
from seatwarden_client.testing import Seatwarden
from tests.support.clients import betting_turn, until, watch

PACKAGE = Path(seatwarden_client.__file__).parent


@pytest.fixture
async def created() -> AsyncIterator[list[Any]]:
    """Install an eager task factory, and provide the code of the coroutines that it receives."""
    codes: list[Any] = []

    def create_task(loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any) -> Any:
        codes.append(getattr(coroutine, "cr_code", None))
        options.pop("eager_start", None)
        return asyncio.eager_task_factory(loop, coroutine, **options)

    loop = asyncio.get_running_loop()
    loop.set_task_factory(create_task)
    yield codes
    loop.set_task_factory(None)


async def test_callbacks_run_as_usual(seatwarden: Seatwarden, created: list[Any]) -> None:
    outputs: list[OutputEvent] = []
    deadlines: list[object] = []
    url = seatwarden.amqp_url
    async with Engine(url, on_event=outputs.append) as engine, Gateway(url) as gateway:
        await engine.query("t1", timeout_seconds=60)
        watch(gateway, "p1").join("t1", 1)
        turn = engine.start_turn(betting_turn(turn_seconds=0.1), on_deadline=deadlines.append)
        assert not deadlines  # A backend's callback may use the result of `start_turn`.
        await until(lambda: any(isinstance(output, Decision) for output in outputs))
        assert (await turn).by == "decision"
        assert deadlines

    own = [code for code in created if code and PACKAGE in Path(code.co_filename).parents]
    # aio-pika starts these two, which handle a message at once and in order either way.
    assert {code.co_name for code in own} <= {"deliver", "_receive_reply"}
