"""Which event loop the service runs in."""

import asyncio
from pathlib import Path

import pytest
from typer.testing import CliRunner

from actors.cli import loops
from tests.support.cli import app


async def _kind() -> str:
    return type(asyncio.get_running_loop()).__module__.partition(".")[0]


def test_uvloop_is_used_where_it_is_installed() -> None:
    assert loops.run(_kind(), "auto") == "uvloop"
    assert loops.run(_kind(), "uvloop") == "uvloop"


def test_asyncio_can_be_had_all_the_same() -> None:
    assert loops.run(_kind(), "asyncio") == "asyncio"


def test_without_it_asyncio_is_used(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loops, "find_spec", lambda _: None)
    assert loops.run(_kind(), "auto") == "asyncio"


def test_who_insists_on_what_is_not_there_is_told(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loops, "find_spec", lambda _: None)
    done = CliRunner().invoke(app, ["run"], env={"SEATWARDEN_LOOP": "uvloop"})
    assert done.exit_code == 2
    assert "pip install '.[uvloop]'" in done.output


def test_another_loop_is_no_setting(tmp_path: Path) -> None:
    file = str(tmp_path / "ready")
    env = {"SEATWARDEN_LOOP": "trio", "SEATWARDEN_READY_FILE": file}
    done = CliRunner().invoke(app, ["run"], env=env)
    assert done.exit_code == 2
    assert "SEATWARDEN_LOOP" in done.output
