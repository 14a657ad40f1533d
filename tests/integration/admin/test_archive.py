"""`doctor` reports an archive that is stale or does not respond, even without a broker."""

import json
from pathlib import Path

import pytest

from actors.audit.schema import state
from actors.broker.clock import SystemClock
from statecharts.base.time import SECOND
from tests.support.archiver import new_archive
from tests.support.cli import invoke
from tests.support.postgres import Postgres


def archive_level(url: str, timeout: int = 60) -> str:
    arguments = "doctor", "--json", f"--timeout={timeout}", "--amqp", "amqp://127.0.0.1:1/"
    findings = json.loads(invoke(*arguments, SEATWARDEN_ARCHIVE_URL=url).stdout)["findings"]
    [level] = [finding["level"] for finding in findings if finding["check"] == "archive"]
    return str(level)


@pytest.mark.parametrize(("lag", "level"), [(0, "ok"), (300, "warning"), (None, "warning")])
def test_stale_archive(archive_url: str, lag: int | None, level: str) -> None:
    with new_archive(archive_url) as archive, archive.write() as db:
        until = None if lag is None else SystemClock().now() - lag * SECOND
        db.execute(state.update().values(covered_until=until))
    assert archive_level(archive_url) == level


def test_missing_archive(tmp_path: Path) -> None:
    assert archive_level(str(tmp_path / "archive.db")) == "error"


def test_frozen_database(postgres: Postgres) -> None:
    url = postgres.create_database()
    with new_archive(url), postgres.frozen():
        assert archive_level(url, timeout=1) == "error"
