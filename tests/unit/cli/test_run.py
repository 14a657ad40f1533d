"""The worker process: policy reloading and event loop selection."""

import asyncio
import os
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import cast
from unittest.mock import AsyncMock, Mock

import pytest
import structlog
from structlog.testing import capture_logs
from structlog.typing import EventDict, FilteringBoundLogger
from typer.testing import CliRunner

from actors import policy as policies
from actors.cli import run
from actors.cli.run import ReadyFile, reload_policies
from statecharts.policies.policy import Policies
from tests.support.cli import app
from tests.support.workers import running_worker, settle

HOUSE = "name: house\ngrace: [{seconds: 10}]\n"
OTHER = "name: other\ngrace: []\n"


class ReloadHarness:
    """Runs `reload_policies`, recording its log and the policies that it activates."""

    def __init__(self, read: Callable[[], Policies], active: Policies) -> None:
        self.activated: list[Policies] = []
        self.requested = asyncio.Event()
        self._read, self._active = read, active
        self._lines: list[EventDict] = []
        self._finished = asyncio.Semaphore(0)  # Two reloads can finish before the test runs again.

    async def reload(self, *, times: int = 1) -> list[EventDict]:
        """Request a reload and return the log entries once `times` reloads have finished."""
        self._lines = []
        active = self.activated[-1] if self.activated else self._active
        task = asyncio.create_task(
            reload_policies(
                self.requested, active, self._read, self.activated.append, self._log(), Mock()
            )
        )
        self.requested.set()
        async with asyncio.timeout(60):
            for _ in range(times):
                await self._finished.acquire()
        await asyncio.to_thread(int)  # give an unexpected extra reload time to start
        task.cancel()
        return self._lines

    def _log(self) -> FilteringBoundLogger:
        return cast(
            "FilteringBoundLogger",
            structlog.wrap_logger(
                structlog.ReturnLogger(),
                processors=[structlog.processors.add_log_level, self._capture],
            ),
        )

    def _capture(self, _: object, __: str, line: EventDict) -> EventDict:
        self._lines.append(line)
        if line["event"] in {"policies_reloaded", "policy_reload_failed"}:
            self._finished.release()
        raise structlog.DropEvent


def digest(text: str) -> str:
    return policies.parse(text, "").digest


async def test_reload_logs_changed_digests(tmp_path: Path) -> None:
    house, other = tmp_path / "house.yaml", tmp_path / "other.yaml"
    house.write_text(HOUSE)
    read = partial(policies.load_for_service, "adda52", tmp_path)
    harness = ReloadHarness(read, read())
    other.write_text(OTHER)
    house.write_text(HOUSE.replace("10", "20"))
    [entry] = await harness.reload()
    old, new = digest(HOUSE), digest(HOUSE.replace("10", "20"))
    assert (entry["level"], entry["event"]) == ("info", "policies_reloaded")
    assert entry["added"] == {"other": digest(OTHER)}
    assert entry["changed"] == {"house": f"{old} -> {new}"}
    assert entry["removed"] == {}
    house.unlink()
    [entry] = await harness.reload()
    assert (entry["added"], entry["changed"], entry["removed"]) == ({}, {}, {"house": new})
    assert [loaded.get("house") is not None for loaded in harness.activated] == [True, False]
    [entry] = await harness.reload()
    assert (entry["added"], entry["changed"], entry["removed"]) == ({}, {}, {})


async def test_invalid_file_keeps_the_active_policies(tmp_path: Path) -> None:
    (tmp_path / "house.yaml").write_text(HOUSE)
    read = partial(policies.load_for_service, "house", tmp_path)
    harness = ReloadHarness(read, read())
    (tmp_path / "fine.yaml").write_text(OTHER)
    (tmp_path / "house.yaml").write_text("name: house\ngrace: [{seconds: -1}]\ncolour: red\n")
    entries = await harness.reload()
    assert harness.activated == []
    assert all(entry["level"] == "error" for entry in entries)
    locations = [(entry.get("file"), entry.get("line"), entry.get("key")) for entry in entries]
    file = str(tmp_path / "house.yaml")
    assert locations == [
        (file, 2, "grace[0].seconds"),
        (file, 3, "colour"),
        (None, None, None),
    ]
    assert entries[0]["reason"] == "must be 0, or a number from 0.001 to 3600"
    assert entries[2]["event"] == "policy_reload_failed"


async def test_reload_fails_if_the_default_policy_is_deleted(
    tmp_path: Path,
) -> None:
    file = tmp_path / "house.yaml"
    file.write_text(HOUSE)
    by_name, by_path = (
        ReloadHarness(read, read())
        for read in (
            partial(policies.load_for_service, "house", tmp_path),
            partial(policies.load_for_service, str(file)),
        )
    )
    file.unlink()
    [entry, _] = await by_name.reload()
    assert entry["file"] == "house"
    assert "(available: adda52, " in entry["reason"]
    [entry, _] = await by_path.reload()
    assert entry["file"] == str(file)
    assert "cannot be read: No such file or directory" in entry["reason"]
    assert by_name.activated == by_path.activated == []


async def test_reload_recovers_from_an_internal_error() -> None:
    active = policies.load_bundled()
    outcomes: list[Exception | None] = [RuntimeError("a bug"), None]

    def read() -> Policies:
        if error := outcomes.pop(0):
            raise error
        return active

    harness = ReloadHarness(read, active)
    [entry] = await harness.reload()
    assert (entry["event"], entry["reason"]) == ("policy_reload_failed", "internal error")
    assert str(entry["exc_info"]) == "a bug"
    assert harness.activated == []
    await harness.reload()
    assert harness.activated == [active]


async def test_requests_during_a_reload_cause_one_more(tmp_path: Path) -> None:
    loop, reads = asyncio.get_running_loop(), 0

    def read() -> Policies:
        nonlocal reads
        reads += 1
        loaded = policies.load_for_service("adda52", tmp_path)
        if reads == 1:
            (tmp_path / "house.yaml").write_text(HOUSE)  # too late for this reload
            for _ in range(2):
                loop.call_soon_threadsafe(harness.requested.set)
        return loaded

    harness = ReloadHarness(read, policies.load_bundled())
    await harness.reload(times=2)
    assert [loaded.get("house") is not None for loaded in harness.activated] == [False, True]
    assert reads == 2


async def test_overriding_a_bundled_policy_logs_a_warning(tmp_path: Path) -> None:
    read = partial(policies.load_for_service, "adda52", tmp_path)
    harness = ReloadHarness(read, read())
    (tmp_path / "custom.yaml").write_text("name: relax\ngrace: []\n")
    [entry, warning] = await harness.reload()
    old, new = (active.by_name["relax"].digest for active in (policies.load_bundled(), read()))
    assert entry["changed"] == {"relax": f"{old} -> {new}"}
    assert (warning["level"], warning["policy"]) == ("warning", "relax")
    assert (warning["digest"], warning["bundled_digest"]) == (new, old)


EARLY_SIGHUP_SCRIPT = """
import os, signal, sys

class HangUpOnImport:
    def find_spec(self, name, path, target=None):
        if name == "actors.cli.run":
            os.kill(os.getpid(), signal.SIGHUP)

sys.meta_path.insert(0, HangUpOnImport())
sys.argv[1:] = ["run", "--amqp", "amqp://127.0.0.1:1/", "--log-format", "json"]
from actors.__main__ import main
main()
"""


async def test_unwritable_ready_file_does_not_stop_decisions(tmp_path: Path) -> None:
    file = tmp_path / "removed" / "ready"
    async with running_worker() as harness:
        await harness.kill()
        with capture_logs() as log:
            harness.worker = harness.create_worker("worker", ReadyFile(file, harness.log))
            harness.start()
            await settle()
            await harness.start_turn(turn_seconds=1)
            await harness.advance(8)
        assert len(harness.decisions()) == 1
        assert [line["event"] for line in log].count("ready_file_failed") == 1
        file.parent.mkdir()
        harness.worker.ready.set()
        assert file.exists()


def test_sighup_during_start_up_causes_a_reload() -> None:
    argv = [sys.executable, "-c", EARLY_SIGHUP_SCRIPT]
    environment = os.environ | {"SEATWARDEN_RECONNECT_TIMEOUT_SECONDS": "60"}
    with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True, env=environment) as worker:
        has_reloaded = any("policies_reloaded" in line for line in worker.stderr or ())
        worker.kill()
    assert has_reloaded


@pytest.mark.parametrize(
    ("flags", "variable", "expected"),
    [([], "false", False), ([], "true", True), (["--all-changes"], "false", True)],
)
def test_flag_overrides_the_environment_only_if_given(
    monkeypatch: pytest.MonkeyPatch, flags: list[str], variable: str, expected: bool
) -> None:
    serve = AsyncMock()
    monkeypatch.setattr(run, "serve", serve)
    CliRunner().invoke(app, ["run", *flags], env={"SEATWARDEN_ALL_CHANGES": variable})
    assert serve.call_args.args[0].all_changes is expected
