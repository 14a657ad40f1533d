"""One Chromium for the session, with a fresh tab and stub server for each test."""

import os
import shutil
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio
from playwright.async_api import BrowserContext, async_playwright, expect

from tests.system.browser.room import Room, open_room
from tests.system.browser.server import StubServer
from tests.system.browser.tab import DESKTOP, Tab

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

expect.set_options(timeout=30_000)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Run these tests in the session's event loop, which owns the browser."""
    here = Path(__file__).parent
    for item in items:
        if here in item.path.parents:
            item.add_marker(pytest.mark.asyncio(loop_scope="session"), append=False)


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def context() -> AsyncIterator[BrowserContext]:
    program = shutil.which("chromium")
    if program is None:
        reason = "Chromium is not installed; as root on Debian, run `tests/setup.sh browser`"
        if os.environ.get("CI") == "true":
            pytest.fail(reason)
        pytest.skip(reason)
    async with async_playwright() as playwright:
        chromium = await playwright.chromium.launch(executable_path=program, args=FLAGS)
        shared = await chromium.new_context(viewport=DESKTOP)
        await shared.new_page()  # Keeps the window open, so that a test only has to open a tab.
        yield shared
        await chromium.close()


@pytest_asyncio.fixture(loop_scope="session")
async def server() -> AsyncIterator[StubServer]:
    stub = StubServer()
    await stub.start()
    yield stub
    await stub.stop()


@pytest_asyncio.fixture(loop_scope="session")
async def tab(context: BrowserContext, server: StubServer) -> AsyncIterator[Tab]:
    """Open a tab on the stub server. Any unexpected browser error fails the test."""
    opened = Tab(await context.new_page(), server.address)
    yield opened
    for page in context.pages[1:]:
        await page.close()
    await context.clear_cookies()
    await context.clear_permissions()
    allowed = opened.allowed_error
    assert [error for error in opened.errors if not allowed or allowed not in error] == []


@pytest_asyncio.fixture(loop_scope="session")
async def room(tab: Tab, tmp_path: Path) -> AsyncIterator[Room]:
    """Point the tab at a real console, whose archive is up to date."""
    async with open_room(tmp_path / "archive.db") as opened:
        tab.address = opened.address
        yield opened
        await tab.page.goto("about:blank")  # An open page would report the console's end.
