"""Opening and migrating an archive, and appending to it."""

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext

from actors.archive.chain import GENESIS, append, decompress, record_hash
from actors.archive.database import Archive, ArchiveError
from actors.archive.schema import metadata, records
from actors.cli.settings import load_settings
from tests.support.archiver import new_archive
from tests.support.stories import load_bodies


def test_migrations_produce_the_schema(archive_url: str) -> None:
    with new_archive(archive_url) as archive, archive.read() as db:
        assert compare_metadata(MigrationContext.configure(db), metadata) == []


def test_concurrent_writers_build_one_chain(archive_url: str) -> None:
    ids = ["plain", "nul\0", "nul\1\2", 'quote"\\', "\U0001f0a1" * 256]

    def write(_: int) -> None:
        with new_archive(archive_url) as archive:
            for id_ in ids:
                record = {"id": id_, "kind": "turn", "time": 1, "body": {"player_id": id_}}
                with archive.write() as db:
                    append(db, [record, record])

    with ThreadPoolExecutor() as pool:
        list(pool.map(write, range(4)))
    with Archive(archive_url) as archive, archive.read() as db:
        rows = db.execute(records.select().order_by("seq")).mappings().all()
        bodies = load_bodies(db, [decompress(row["body"]) for row in rows])
    assert bodies == [{"player_id": id_} for id_ in ids]
    assert [row["prev_hash"] for row in rows] == [GENESIS, *map(record_hash, rows[:-1])]


def test_a_reader_neither_creates_nor_writes(archive_url: str, tmp_path: Path) -> None:
    with Archive(archive_url) as archive, pytest.raises(ArchiveError, match="archive_missing"):
        archive.check()
    assert not list(tmp_path.iterdir())
    with new_archive(archive_url), Archive(archive_url) as reader:
        reader.check()
        with pytest.raises(ArchiveError), reader.write() as db:
            db.execute(records.delete())


def test_an_inaccessible_file_is_not_reported_as_missing(tmp_path: Path) -> None:
    (path := tmp_path / "loop").symlink_to("loop")  # Permissions would not stop root.
    with Archive(path) as archive, pytest.raises(ArchiveError, match="archive_unavailable"):
        archive.check()


def test_a_newer_schema_is_refused(archive_url: str) -> None:
    with new_archive(archive_url) as archive, archive.write() as db:
        db.exec_driver_sql("UPDATE alembic_version SET version_num = '9999'")
    with pytest.raises(ArchiveError, match="archive_version"), new_archive(archive_url):
        pass


@pytest.mark.parametrize(
    ("url", "code"),
    [
        ("postgresql://user:s3cret@127.0.0.1:1/db", "archive_unavailable"),
        ("postgres://127.0.0.1:1/db?password=s3cret", "archive_unavailable"),
        ("postgresql://user:a@s3cret@host/db", "archive_url"),
        ("postgresql:/user:s3cret@host/db", "archive_url"),
        ("mysql://user:s3cret@host/db", "archive_url"),
        ("host=db password=s3cret", "archive_url"),
        ("postgresql://user:s3cret@db..svc/db", "archive_url"),
        ("postgresql://user:s3cret@host/db?port=x", "archive_url"),
    ],
)
def test_passwords_are_never_shown(url: str, code: str, tmp_path: Path) -> None:
    (tmp_path / "url").write_text(url)
    settings = load_settings(archive_url_file=tmp_path / "url")
    with (
        pytest.raises(ArchiveError, match=code) as caught,
        Archive(str(settings.archive_url)) as db,
    ):
        db.check()
    assert "s3cret" not in f"{caught.value} {settings} {settings.without_secrets()}"


@pytest.mark.parametrize("revision", [None, "0001", "000075ea83b7", "ae1027a6acf0"])
def test_another_applications_migrations_are_refused(
    archive_url: str, revision: str | None
) -> None:
    with Archive(archive_url, writable=True) as archive:
        with archive.write() as db:
            db.exec_driver_sql("CREATE TABLE alembic_version (version_num VARCHAR(32))")
            db.exec_driver_sql("CREATE TABLE players (name TEXT)")
            if revision:
                db.exec_driver_sql(f"INSERT INTO alembic_version VALUES ('{revision}')")  # noqa: S608
        for operation in (archive.migrate, archive.check):
            with pytest.raises(ArchiveError, match="another application"):
                operation()


def test_sqlite_files_are_private(tmp_path: Path) -> None:
    previous = os.umask(0)
    try:
        with new_archive(str(tmp_path / "archive.db")):
            modes = {file.name: file.stat().st_mode & 0o777 for file in tmp_path.iterdir()}
    finally:
        os.umask(previous)
    assert {"archive.db", "archive.db-wal", "archive.db-shm"} <= modes.keys()
    assert set(modes.values()) == {0o600}


def test_closed_sqlite_archive_is_one_file(tmp_path: Path) -> None:
    # Any other file would keep its owner when the archive is given to the archiver's user.
    path = tmp_path / "archive.db"
    with new_archive(path) as archive:
        assert archive.checkpoint()
    assert list(tmp_path.iterdir()) == [path]


def test_sqlite_checkpoint_waits_for_a_commit_to_finish(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("actors.archive.database.TIMEOUT_SECONDS", 0)
    path = tmp_path / "archive.db"
    errors: list[str] = []

    def try_checkpoint(*_: object) -> None:
        try:
            other.checkpoint()
        except ArchiveError as error:
            errors.append(error.code)

    with new_archive(path) as archive, Archive(path, writable=True) as other:
        # A connection is returned after its commit, when SQLite's own lock is already free.
        sa.event.listen(archive.engine, "checkin", try_checkpoint)
        with archive.write() as db:
            db.execute(records.delete())
        assert errors == ["archive_unavailable"]
        assert other.checkpoint()
