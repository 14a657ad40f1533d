"""What is accepted as the archive's address, and what is found there."""

from pathlib import Path

import pytest

from actors.archive.database import Archive
from tests.support.cli import invoke


@pytest.mark.parametrize(
    ("address", "cause"),
    [
        ("host=db dbname=room user=writer", "connection string"),
        ("service=archive", "connection string"),
        ("host = db password = s3cret", "connection string"),
        ("Host=db;Password=s3cret", "connection string"),
        ("postgresql://writer:s3cret@db-1:5432,db-2:5432/room", "several hosts"),
        ("postgresql://db-1/room postgresql://db-2/room", "several URLs"),
        ("postgresql://writer:s3cret@1@db/room", "%40"),
        ("$(DATABASE_URL)", "unexpanded"),
        ("records.db #production", "comment"),
        ("records.db# production", "comment"),
        ("sqlite:///records.db\t#production", "comment"),
        ("postgresql://writer:s3cret@db/room # production", "comment"),
        ("postgresql://writer:s3cret@127.0.0.1:1/room?schema=public", '"schema"'),
        ("postgresql://writer:s3cret@127.0.0.1:1/room?sslmod=require", '"sslmod"'),
        ("postgresql://writer:s3cret@127.0.0.1:1/room?sslmode=required", '"required"'),
        ("postgresql://writer:s3cret@127.0.0.1:1/room?target_session_attrs=master", '"master"'),
        ("postgresql://writer:s3cret@127.0.0.1:1/room?connect_timeout=5s", "connect_timeout"),
        ("postgresql://127.0.0.1:1/room?gssencmode=required", '"required"'),
        ("postgresql://127.0.0.1:1/room?gssencmode=require&sslmode=on", '"on"'),
        ("postgresql://127.0.0.1:1/room?service=misspelt", '"misspelt"'),
    ],
)
def test_cause_is_named_without_the_password(
    address: str, cause: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    result = invoke("archive", "migrate", "--archive", address)
    assert result.exit_code == 2
    assert cause in result.stderr
    assert "s3cret" not in result.output
    checked = invoke("config", SEATWARDEN_ARCHIVE_URL=address)
    assert (checked.exit_code, checked.output) == (2, result.output)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("path", ["./room=1.db", "/data/env=live/archive.db", "my archive.db"])
def test_unusual_path_is_a_file(path: str) -> None:
    with Archive(path) as archive:
        assert archive.path == Path(path).absolute()


@pytest.mark.parametrize(
    "url",
    [
        "postgresql://?service=archive",
        "postgresql://w:a@/room?host=db-1:5432&host=db-2:5432",
        "postgresql://w:a@db/room?sslmode=verify-full&sslrootcert=ca.pem",
        "postgresql://w@db/room?gssencmode=require",
        "postgresql://?service=kerberos",
        "postgresql://w:a@db/room?target_session_attrs=any&hostaddr=127.0.0.1&prepare_threshold=0",
    ],
)
def test_suggested_urls_are_accepted(
    url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    services = tmp_path / "pg_service.conf"
    services.write_text(
        "[archive]\nhost=db-1,db-2\nport=5432,5433\n[kerberos]\nhost=db\ngssencmode=require\n"
    )
    monkeypatch.setenv("PGSERVICEFILE", str(services))
    with Archive(url) as archive:
        assert archive.path is None


@pytest.mark.parametrize("options", ["gssencmode=require", "sslmode=require"])
def test_check_of_the_options_does_not_change_them(options, monkeypatch):
    monkeypatch.setenv("PGGSSENCMODE", "require")
    with Archive(f"postgresql://w@db/room?{options}") as archive:
        expected = "require" if "gssencmode" in options else None
        assert archive.engine.url.query.get("gssencmode") == expected


def test_name_that_resembles_a_comment_can_be_written_as_a_url() -> None:
    with Archive("sqlite:///room %232.db") as archive:
        assert archive.path == Path("room #2.db").absolute()
