"""Fixtures for tests in the real Chromium: one browser for all, a context for each test."""

from __future__ import annotations

import os
import shutil
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any, Literal

import pytest
import pytest_asyncio
from playwright.async_api import Browser, async_playwright

from tests.system.browser.visiting import Visitor
from tests.unit.console.fake import Fake

PROGRAM = "chromium"
FLAGS = (
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
)
WIDE, NARROW = (1280, 900), (390, 844)

Scheme = Literal["light", "dark"]
Visit = Callable[..., Coroutine[Any, Any, Visitor]]


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Run all tests here in one loop: the browser's."""
    here = Path(__file__).parent
    for item in items:
        if here in item.path.parents:
            item.add_marker(pytest.mark.asyncio(loop_scope="session"), append=False)


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def browser() -> AsyncIterator[Browser]:
    program = shutil.which(PROGRAM)
    if program is None:
        missing = "no chromium; as root on Debian, tests/setup.sh brings it"
        # A laptop may do without; where the result counts, a test that did not run has failed.
        if os.environ.get("CI") == "true":
            pytest.fail(missing)
        pytest.skip(missing)
    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=program, args=[*FLAGS])
        yield browser
        await browser.close()


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def server() -> AsyncIterator[Fake]:
    server = Fake()
    await server.start()
    yield server
    await server.stop()


@pytest_asyncio.fixture(loop_scope="session")
async def fake(server: Fake) -> Fake:
    """Give the made-up server, as if it had just begun."""
    server.forget()
    await server.start()
    return server


@pytest.fixture(scope="session")
def shots() -> Path | None:
    """Where pictures go: the folder that SEATWARDEN_TEST_SCREENSHOTS names, or nowhere."""
    named = os.environ.get("SEATWARDEN_TEST_SCREENSHOTS")
    return Path(named) if named else None


@pytest_asyncio.fixture(loop_scope="session")
async def visit(browser: Browser, shots: Path | None, server: Fake) -> AsyncIterator[Visit]:
    """Give `visit(address, ...)`, a visitor; at the end of the test none may have met a fault.

    The pages are closed before the server is: one that is gone is a fault, too.
    """
    del server
    visitors: list[Visitor] = []
    async with AsyncExitStack() as stack:

        async def come(
            address: str,
            size: tuple[int, int] = WIDE,
            scheme: Scheme = "light",
            *,
            calm: bool = False,
        ) -> Visitor:
            context = await browser.new_context(
                viewport={"width": size[0], "height": size[1]},
                color_scheme=scheme,
                reduced_motion="reduce" if calm else "no-preference",
            )
            stack.push_async_callback(context.close)
            visitor = Visitor(await context.new_page(), address, shots)
            visitor.watch()
            visitors.append(visitor)
            return visitor

        yield come
    assert [fault for visitor in visitors for fault in visitor.faults] == []
