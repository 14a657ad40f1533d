"""`doctor` reports an archive that is stale or does not respond, even without a broker."""

import json
import time
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy as sa

from actors.admin.findings import Finding
from actors.archive.schema import state
from actors.broker.clock import SystemClock
from statecharts.base.time import SECOND
from tests.support.archiver import new_archive
from tests.support.cli import invoke
from tests.support.postgres import Postgres


def check(url: str, timeout: int = 60) -> Finding:
    arguments = "doctor", "--json", f"--timeout={timeout}", "--amqp", "amqp://127.0.0.1:1/"
    findings = json.loads(invoke(*arguments, SEATWARDEN_ARCHIVE_URL=url).stdout)["findings"]
    [finding] = [Finding(**each) for each in findings if each["check"] == "archive"]
    return finding


@pytest.mark.parametrize(
    ("lag", "level"), [(0, "ok"), (300, "warning"), (3601, "error"), (None, "error")]
)
def test_stale_archive(archive_url, lag, level, monkeypatch):
    monkeypatch.setattr("actors.admin.archive.START_SECONDS", 0)
    with new_archive(archive_url) as archive, archive.write() as db:
        until = None if lag is None else SystemClock().now() - lag * SECOND
        db.execute(state.update().values(covered_until=until))
    assert check(archive_url).level == level


def test_archiver_that_has_just_started_is_no_error(archive_url, monkeypatch):
    ends = iter([None, None, SystemClock().now()])
    monkeypatch.setattr("actors.admin.archive.START_SECONDS", 600)
    monkeypatch.setattr("actors.admin.archive._read_covered_until", lambda _: next(ends))
    assert check(archive_url).level == "ok"


def test_missing_archive(tmp_path: Path) -> None:
    assert check(str(tmp_path / "archive.db")).level == "error"


def test_frozen_database(postgres: Postgres) -> None:
    url = postgres.create_database()
    with new_archive(url), postgres.frozen():
        finding = check(url, timeout=1)
    assert finding.level == "error"
    assert finding.message.startswith("not checked"), "a slow machine looks the same"


def test_loading_the_driver_does_not_count_against_the_database(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    create_engine = sa.create_engine

    def load_slowly(*arguments: Any, **options: Any) -> sa.Engine:
        time.sleep(3.5)
        return create_engine(*arguments, **options)

    with new_archive(path := tmp_path / "archive.db") as archive, archive.write() as db:
        db.execute(state.update().values(covered_until=SystemClock().now()))
    monkeypatch.setattr(sa, "create_engine", load_slowly)
    assert check(str(path), timeout=3).level == "ok"
