"""Consoles on the in-memory broker."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from actors.archive.database import Archive
from tests.support.console.client import TOKEN, Client, running_console
from tests.support.workers import WorkerHarness, running_worker


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Detect an idle stream by event loop iterations, so that machine load has no effect."""
    monkeypatch.setattr("actors.console.projections.reader.WAIT_SLICES", 60)
    for name in ("IDLE_SECONDS", "EMPTY_SECONDS"):
        monkeypatch.setattr(f"actors.console.projections.journal.{name}", 0)
    for name in ("MIN_RETRY_SECONDS", "POLL_SECONDS"):
        monkeypatch.setattr(f"actors.console.projections.monitor.{name}", 0.02)
    monkeypatch.setattr("actors.admin.dead_letters.TIMEOUT_SECONDS", 0.2)


@pytest.fixture
async def harness() -> AsyncIterator[WorkerHarness]:
    async with running_worker() as running:
        yield running


@pytest.fixture
async def console(harness: WorkerHarness, tmp_path: Path) -> AsyncIterator[Client]:
    """Run a console without a token. Its archive is missing until `update_archive` is called."""
    with Archive(tmp_path / "archive.db") as archive:
        async with running_console(harness, archive=archive) as client:
            yield client


@pytest.fixture
async def secured(harness: WorkerHarness) -> AsyncIterator[Client]:
    """Run a console that requires a token. The client has not signed in."""
    origins = ("https://console.example.org",)
    async with running_console(harness, token=TOKEN, origins=origins) as client:
        yield client
