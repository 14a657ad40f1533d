"""Long reads of an SQLite archive: output that has to wait, and the guide's backup."""

import io
import re
import signal
import sqlite3
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import count
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from actors.archive import chain, database, export, queries, retention
from actors.archive.database import Archive
from actors.archive.queries import find_turns
from actors.archive.schema import records
from actors.archive.stories import fill
from actors.cli.app import build_app
from actors.explain.faults import FALLBACK, Fault
from actors.explain.story import Story
from statecharts.base.time import to_rfc3339
from tests.support.archiver import BY, new_archive
from tests.support.chains import NOW, POLICY, append, head_of, set_aside, turn
from tests.support.stories import to_record
from tests.support.timelines import FOLDED, play
from tests.support.tools import require_linux, require_program, run_tool
from tests.system.deployment.files import copy_deploy

ROOT = Path(__file__).parents[2]
GUIDE = (ROOT / "deploy/docs/upgrades.md").read_text()
SINCE = f"--since {to_rfc3339(0)}"
WAIT_SECONDS = 60
INTERRUPTED_COMMAND = """
import signal, sys, time
from actors.cli import app, spool

def work():
    while True:
        time.sleep(0.01)

def command():
    with spool.spool_output():
        print('x' * 1_000_000)
        {rest}

signal.signal(signal.SIGINT, signal.default_int_handler)  # A parent may ignore it.
app.run(command)
"""


class Pager(io.BytesIO):
    """A stream that accepts nothing until `wait` returns."""

    def __init__(self, wait: Callable[[], object]) -> None:
        super().__init__()
        self.wait = wait

    def seekable(self) -> bool:
        return False

    def write(self, data: Any) -> int:
        if data:
            self.wait()
        return super().write(data)


@pytest.fixture
def archive(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Archive]:
    monkeypatch.setenv("SEATWARDEN_ARCHIVE_URL", str(tmp_path / "archive.db"))
    driver = play(*FOLDED)
    events = [*driver.records, *(output.cloudevent() for output in driver.outputs)]
    with new_archive(tmp_path / "archive.db") as opened:
        append(opened, POLICY, *map(turn, range(10, 20)), *filter(None, map(to_record, events)))
        with opened.write() as db:
            fill(db)  # As the archiver does.
        yield opened


def run_paged(command: str, wait: Callable[[], object]) -> tuple[int, str]:
    """Run a command with `2>&1` into a pager, and return its status and output."""
    pager = Pager(wait)
    stream = io.TextIOWrapper(pager, "utf-8", write_through=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "stdout", stream)
        patch.setattr(sys, "stderr", stream)
        arguments = command.split()
        status = build_app(arguments[0])(arguments, standalone_mode=False)
    return status or 0, pager.getvalue().decode()


@pytest.mark.parametrize(
    ("command", "is_damaged", "status"),
    [
        ("explain --player bob", False, 0),
        ("explain --player bob --json --limit 2", False, 0),
        ("explain --player bob --policy-text", False, 0),
        ("explain --player nobody", False, 1),
        (f"explain {SINCE}", False, 0),
        (f"explain {SINCE} --unapplied", False, 1),
        (f"explain {SINCE} --moved", False, 1),
        ("archive report", False, 0),
        ("explain --player bob", True, 0),
    ],
)
def test_waiting_output_holds_no_snapshot_and_stays_complete(
    archive: Archive,
    monkeypatch: pytest.MonkeyPatch,
    command: str,
    status: int,
    *,
    is_damaged: bool,
) -> None:
    monkeypatch.setattr(database, "TIMEOUT_SECONDS", WAIT_SECONDS)
    archive.engine.dispose()  # The timeout applies to new connections.
    if is_damaged:
        with archive.write() as db:
            db.execute(records.update().where(records.c.seq == 3).values(rule="x"))
    expected = run_paged(command, lambda: None)
    log_sizes: list[int] = []

    def erase_once() -> None:
        if not log_sizes:
            append(archive, turn(90))
            assert retention.erase(archive, "bob", NOW, BY)
            log_sizes.append(Path(f"{archive.path}-wal").stat().st_size)

    assert run_paged(command, erase_once) == expected
    assert (expected[0], log_sizes) == (status, [0])


@pytest.mark.usefixtures("archive")
@pytest.mark.parametrize("format_", ["jsonl", "csv"])
def test_an_export_to_a_pipe_is_streamed(monkeypatch: pytest.MonkeyPatch, format_: str) -> None:
    monkeypatch.setattr(chain, "BATCH_SIZE", 2)
    read_records = Mock(wraps=export.read_records)
    monkeypatch.setattr(export, "read_records", read_records)
    written_after: set[int] = set()
    command = f"archive export --format {format_}"
    status, _ = run_paged(command, lambda: written_after.add(read_records.call_count))
    assert (status, read_records.call_count > 2) == (0, True)
    assert written_after >= set(range(1, read_records.call_count + 1))


@pytest.mark.usefixtures("archive")
def test_losses_as_json_are_streamed(monkeypatch: pytest.MonkeyPatch) -> None:
    tally_turns = Mock(wraps=queries.tally_turns)  # It runs after the last line.
    monkeypatch.setattr(queries, "tally_turns", tally_turns)
    monkeypatch.setattr(Story, "loss", Fault(FALLBACK))
    monkeypatch.setattr(queries, "read_losses", lambda *arguments: find_turns(*arguments[:2], 1)[0])
    written_after: list[int] = []
    command = "explain --at-fault --json --player p9"
    run_paged(command, lambda: written_after.append(tally_turns.call_count))
    assert (written_after[0], written_after[-1]) == (0, 1)


@pytest.mark.extended
@pytest.mark.parametrize("is_finished", [True, False])
def test_ctrl_c_ends_a_command_whose_output_is_not_read(*, is_finished: bool) -> None:
    rest = "pass" if is_finished else "print(file=sys.__stdout__, flush=True); work()"
    argv = sys.executable, "-c", INTERRUPTED_COMMAND.format(rest=rest)
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        try:
            process.stdout.read(1)
            process.send_signal(signal.SIGINT)
            assert process.wait(WAIT_SECONDS) == -signal.SIGINT
        finally:
            process.kill()
        assert process.stderr.read() == b""


def test_the_log_shrinks_after_a_long_read(archive: Archive) -> None:
    log = Path(f"{archive.path}-wal")
    with archive.read() as db:
        db.execute(records.select()).all()
        set_aside(archive, bytes(12_000_000))
    grown = log.stat().st_size
    for time in range(100, 103):
        append(archive, turn(time))
    assert log.stat().st_size < 12_000_000 < grown


def test_the_guides_backup_finishes_under_writes(archive: Archive, tmp_path: Path) -> None:
    require_linux("flock")
    require_program("sqlite3", "sqlite")
    (command,) = re.findall(r"\S+backup\.sh archive sqlite FILE", GUIDE)
    ((restore, backup),) = re.findall(r"`(\S+restore\.sh) (\S+) FILE`", GUIDE)
    argv = "sh", "-c", command.replace("FILE", "archive.db")
    copy_deploy(tmp_path)
    (tmp_path / "backup").mkdir()
    (tmp_path / "backup/archive.new").write_text("left by an interrupted backup")
    set_aside(archive, bytes(20_000_000))  # Copying this takes longer than a write.
    saved = head_of(archive)
    stop = threading.Event()
    is_writing = threading.Event()

    def write() -> None:
        times = count(100)
        while not stop.is_set():
            append(archive, turn(next(times)))
            is_writing.set()

    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        try:
            assert is_writing.wait(WAIT_SECONDS)
            subprocess.run(argv, cwd=tmp_path, check=True, timeout=WAIT_SECONDS)
        finally:
            stop.set()
        writing.result()

    with Archive(tmp_path / "backup/archive.backup") as copy:
        copied = head_of(copy, saved)
    assert copied.seq > saved.seq
    append(archive, turn(99))
    archive.engine.dispose()
    run_tool(ROOT / restore, backup, "archive.db", cwd=tmp_path)
    assert head_of(archive) == copied
    append(archive, turn(99))
    with closing(sqlite3.connect(tmp_path / "archive.db")) as db:
        assert db.execute("PRAGMA journal_mode").fetchone() == ("wal",)
        # Lookups depend on these statistics.
        assert db.execute("SELECT idx FROM sqlite_stat1").fetchall() == [("records_by_kind",)]
