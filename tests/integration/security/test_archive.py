"""Tampering with the archive, on SQLite and with the shipped PostgreSQL roles."""

import json
import os
import re
import subprocess
import sys
import zlib
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import psycopg
import pytest
import sqlalchemy as sa

from actors.archive import chain, retention
from actors.archive.database import Archive, ArchiveError
from actors.archive.records import VerificationError
from actors.archive.schema import JUDGEMENTS, Kind, players, records, state, unreadable
from actors.archive.verification import verify
from actors.broker.clock import SystemClock
from actors.timeline import audit_messages
from statecharts.base.time import SECOND, to_rfc3339
from tests.support.archiver import BY, new_archive
from tests.support.audit import archived
from tests.support.cli import invoke
from tests.support.postgres import Postgres
from tests.support.stories import to_record
from tests.support.timelines import DECISION_APPLIED, FOLDED, POLICIES, START, TimedEvent, play
from tests.support.tools import run_tool
from tests.system.deployment.broker import generate_passwords

ROLES = "archive_owner", "archive_writer", "archive_reader"
CALLED = TimedEvent("turn.acted", 9, {**DECISION_APPLIED, "action": "call", "by": "player"})
FOLD = play(*FOLDED)
[ACTED] = play(*FOLDED[:2], CALLED).records
[MESSAGE] = audit_messages.encode([ACTED], POLICIES.by_digest)
POLICY = audit_messages.decode(MESSAGE.body)[0]
FORGED = {**(to_record({**ACTED, "id": "forged"}) or {})}
"""A record that says that the folded player called, with the right columns for that."""
EXPLAIN = "explain", "--turn", "h77-12"
on_postgresql = pytest.mark.parametrize("site", ["postgresql"], indirect=True)


class Site(NamedTuple):
    """An archive's URL for each role. On SQLite they are the same."""

    owner: str
    writer: str
    reader: str

    def append(self, *new: chain.Record) -> None:
        with Archive(self.writer, writable=True) as archive, archive.write() as db:
            chain.append(db, new)

    def run(self, *arguments: str) -> Any:
        return invoke(*arguments, SEATWARDEN_ARCHIVE_URL=self.reader)

    def failure(self) -> str:
        with (
            Archive(self.reader) as archive,
            archive.read() as db,
            pytest.raises(VerificationError) as raised,
        ):
            verify(db)
        return raised.value.code


def execute(url: str, statement: sa.Executable) -> None:
    with Archive(url, writable=True) as archive, archive.write() as db:
        db.execute(statement)


@pytest.fixture(scope="module")
def shipped(postgres: Postgres, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """Provide the shipped roles. They belong to a whole server, so this starts one."""
    secrets = tmp_path_factory.mktemp("secrets")
    with Postgres.running(postgres.programs) as server:
        generate_passwords(secrets, "--database", f"127.0.0.1:{server.port}")
        script = secrets / "archive.sql"
        run_tool(server.programs / "psql", "--set=ON_ERROR_STOP=1", "--file", script, server.url())
        yield Site(*((secrets / role).read_text().strip() for role in ROLES))


@pytest.fixture(params=["sqlite", "postgresql"])
def site(request: pytest.FixtureRequest, tmp_path: Path) -> Site:
    """Provide an archive with a policy, a fold's records and an unreadable message."""
    urls = Site(*[str(tmp_path / "archive.db")] * 3)
    if request.param == "postgresql":
        urls = request.getfixturevalue("shipped")
        tables = "records, stories, players, unreadable, state, alembic_version"
        execute(urls.owner, sa.text(f"DROP TABLE IF EXISTS {tables}"))
        execute(urls.owner, sa.text("DROP FUNCTION IF EXISTS check_append, check_state"))
    with new_archive(urls.owner), archived(urls.writer, FOLD, replace(MESSAGE, body=b"p1")) as db:
        verify(db)
    return urls


@pytest.mark.extended
def test_every_column_must_follow_from_the_body(site: Site) -> None:
    chained = {"seq", "body", "prev_hash", "hash", *JUDGEMENTS}  # Nothing reads the last ones.
    with Archive(site.writer, writable=True) as archive:
        for column in (column for column in records.c if column.name not in chained):
            with archive.write() as db:
                value = 7 if isinstance(column.type, sa.Integer) else "x"
                forged = {**FORGED, column.name: value}
                if column.name == "player_ref":
                    forged = {**FORGED, "player_id": "p1"}
                seq = verify(db).seq + 1
                chain.append(db, [forged])
                with pytest.raises(VerificationError) as raised:
                    verify(db)
                assert (raised.value.code, raised.value.seq) == ("record_invalid", seq), column
                db.rollback()


def other_policy(text: str) -> chain.Record:
    data = {**POLICY["data"], "digest": "0" * 16, "text": text}
    columns = {"id": data["digest"], "policy": data["name"], "policy_digest": data["digest"]}
    return {**columns, "kind": "policy", "time": START, "body": {**POLICY, "data": data}}


UNEXPLAINABLE = {**ACTED, "id": FORGED["id"], "data": {**ACTED["data"], "sessions": [1]}}
BAD_ROWS: dict[str, chain.Record] = {
    "another key": {**FORGED, "turn_key": "other", "time": START + 60 * SECOND},
    "another start": {**FORGED, "started_at": START - 1},
    "an empty body": {**FORGED, "body": {}},
    "a list as the body": {**FORGED, "body": []},
    "a timeline as a decision": {**FORGED, "kind": "decision"},
    "a timeline as a refusal": {**FORGED, "kind": "refusal"},
    "a timeline as a gap": {**FORGED, "kind": "gap"},
    "a timeline as a late disconnect": {**FORGED, "kind": "late_disconnect"},
    "a timeline as a moved deadline": {**FORGED, "kind": "moved_deadline"},
    "a timeline as a late reconnect": {**FORGED, "kind": "late_reconnect"},
    "a timeline as a comparison": {**FORGED, "kind": "comparison", "comparison": "cut_off"},
    "a misspelled erasure": {**FORGED, "kind": "Erasure", "body": {"data": {"login": ROLES[0]}}},
    "a timeline that cannot be shown": {**FORGED, "body": UNEXPLAINABLE},
    "a prune's cutoff": {**FORGED, "pruned_before": START},
    "another policy's text": other_policy(POLICY["data"]["text"]),
    "a policy that is not YAML": other_policy("{"),
}
READERS = (
    EXPLAIN,
    (*EXPLAIN, "--policy-text"),
    ("explain", "--since", to_rfc3339(START)),
    ("explain", "--since", to_rfc3339(START), "--moved"),
)


@pytest.mark.extended
@on_postgresql
@pytest.mark.parametrize("name", BAD_ROWS)
def test_a_bad_row_fails_verification_and_changes_no_answer(site: Site, name: str) -> None:
    def read() -> list[tuple[int, str]]:
        return [(result.exit_code, result.stdout) for result in (site.run(*r) for r in READERS)]

    answers, exported = read(), site.run("archive", "export").stdout
    site.append(BAD_ROWS[name])
    assert site.failure() == "record_invalid"
    assert read() == answers
    result = site.run("archive", "export")
    assert (result.exit_code, result.stdout) == (1, exported)
    assert "record_invalid" in result.stderr


@pytest.mark.extended
@pytest.mark.parametrize("body", [b"x", zlib.compress(b"{"), zlib.compress(b"NaN")], ids=len)
def test_an_undecodable_row_is_reported_and_skipped(site: Site, body: bytes) -> None:
    explained = site.run(*EXPLAIN).stdout
    with Archive(site.writer, writable=True) as archive, archive.write() as db:
        head = verify(db)
        [copy] = chain.scan(db, records.c.seq == 4)
        row = {**copy, "seq": head.seq + 1, "id": "x", "body": body, "prev_hash": head.hash}
        row["hash"] = chain.record_hash(row)
        db.execute(records.insert(), row)
        db.execute(state.update().values(head_seq=row["seq"], head_hash=row["hash"]))
    result = site.run(*EXPLAIN)
    assert (result.exit_code, result.stdout) == (0, explained)
    assert result.stderr.count("record_invalid") == 1
    assert site.failure() == "record_invalid"


def test_a_reader_does_not_trust_an_edited_row(site: Site) -> None:
    execute(site.owner, records.update().where(records.c.seq == 3).values(action="check"))
    result = site.run(*EXPLAIN, "--json")
    assert json.loads(result.stdout)["timeline"] == FOLD.records[-1]
    assert "record_altered" in result.stderr


def test_the_report_survives_rows_without_columns(site: Site) -> None:
    row = {"time": START, "body": {}, "shadow": 1, "comparison": "cut_off", "missed": "grace"}
    kinds = set(Kind) - {Kind.PRUNE, Kind.ERASURE}
    site.append(*({**row, "id": kind.value, "kind": kind.value} for kind in kinds))
    result = site.run("archive", "report")
    assert (result.exit_code, "record_invalid" in result.stderr) == (0, True)


@pytest.mark.extended
@pytest.mark.parametrize("column", ["time", "started_at", "pruned_before", "extra_ms", "wait_ms"])
def test_the_database_refuses_numbers_that_would_break_the_report(site: Site, column: str) -> None:
    for value in (2**63 - 1, -(2**63)):
        with pytest.raises(ArchiveError):
            site.append({**FORGED, column: value})


@on_postgresql
@pytest.mark.parametrize("kind", [Kind.ERASURE, Kind.PRUNE])
def test_only_the_owner_records_prunes_and_erasures(site: Site, kind: Kind) -> None:
    data = {**BY.model_dump(), "login": "archive_owner", "through": 0, "hash": "00" * 32}
    with pytest.raises(ArchiveError, match="archive_owner"):
        site.append({"id": "x", "kind": kind.value, "time": START, "body": {"data": data}})
    copy = "COPY records (seq, id, kind, time, body, prev_hash, hash) FROM STDIN"
    with psycopg.connect(site.writer) as db, pytest.raises(psycopg.errors.InsufficientPrivilege):  # noqa: SIM117 - the error comes when the copy ends
        with db.cursor().copy(copy) as rows:
            rows.write_row((100, "x", kind.value, START, b"", b"", b""))
    with Archive(site.owner, writable=True) as archive:
        assert retention.erase(archive, "p9", START, BY)
    assert site.run("archive", "verify").exit_code == 0


@pytest.mark.parametrize("has_erasure", [False, True])
def test_a_new_record_cannot_pass_as_erased(site: Site, has_erasure: bool) -> None:
    with Archive(site.owner, writable=True) as archive:
        with archive.read() as db:
            ref = str(db.scalar(sa.select(players.c.ref))) if has_erasure else "0" * 32
        assert retention.erase(archive, "p9", START, BY)
    with Archive(site.writer, writable=True) as archive, archive.write() as db:
        head = verify(db)
        body = json.dumps({**ACTED, "id": "forged"}, separators=(",", ":")).replace("p9", ref)
        row = dict.fromkeys(records.c.keys()) | FORGED | {"body": zlib.compress(body.encode())}
        del row["player_id"]
        row |= {"seq": head.seq + 1, "prev_hash": head.hash, "player_ref": ref}
        row["hash"] = chain.record_hash(row)
        db.execute(records.insert(), row)
        db.execute(state.update().values(head_seq=row["seq"], head_hash=row["hash"]))
    assert site.failure() == "player_altered"


def test_a_player_id_cannot_be_planted(site: Site) -> None:
    execute(site.writer, players.insert().values(ref="x", player_id="p1", salt=b""))
    assert site.failure() == "player_altered"


@pytest.mark.parametrize(
    "statement",
    [
        unreadable.update().values(content=b"p2"),
        unreadable.delete(),
        unreadable.insert().values(id="x", content=b""),
    ],
    ids=["changed", "deleted", "planted"],
)
def test_unreadable_content_is_verified(site: Site, statement: sa.Executable) -> None:
    execute(site.owner, statement)
    assert site.failure() == "content_altered"


def test_erased_and_pruned_content_is_accounted_for(site: Site) -> None:
    owner = "--yes", "--reason=test", "--archive", site.owner
    assert invoke("archive", "erase", "--player=p1", *owner).exit_code == 1
    assert site.run("archive", "verify").exit_code == 0
    now = to_rfc3339(SystemClock().now())
    assert invoke("archive", "prune", "--before", now, *owner).exit_code == 0
    assert site.run("archive", "verify").exit_code == 0


@on_postgresql
def test_the_archiver_can_only_extend_the_period_covered(site: Site) -> None:
    for change in (
        {"covered_since": 0},
        {"covered_since": None},
        {"covered_until": 0},
        {"covered_until": None},
        {"covered_until": 2**63 - 1},
    ):
        with pytest.raises(ArchiveError):
            execute(site.writer, state.update().values(change))


def test_the_period_covered_cannot_reach_into_the_future(site: Site) -> None:
    execute(site.writer, state.update().values(covered_until=SystemClock().now() + 86_400 * SECOND))
    assert site.failure() == "coverage_altered"


@pytest.mark.extended
@on_postgresql
def test_the_recommended_check_detects_an_edit_of_an_old_record(site: Site, tmp_path: Path) -> None:
    guide = (Path(__file__).parents[3] / "deploy/docs/installation.md").read_text()
    first, daily, weekly = re.findall(r"^\$SW archive verify.*", guide, re.MULTILINE)
    command = Path(sys.executable).with_name("seatwarden")
    environment = {"SW": str(command), "SEATWARDEN_ARCHIVE_URL": site.reader, "PATH": os.defpath}

    def run(line: str) -> subprocess.CompletedProcess[bytes]:
        shell = ["/bin/sh", "-c", line]
        return subprocess.run(
            shell, cwd=tmp_path, env=environment, capture_output=True, check=False
        )

    assert run(first).returncode == 0
    assert run(daily).returncode == 0
    assert run(weekly).returncode == 0
    with Archive(site.owner, writable=True) as archive, archive.write() as db:
        [row] = map(dict, chain.scan(db, records.c.seq == 3))
        text = zlib.decompress(row["body"]).replace(b'"fold"', b'"check"')
        row |= {"body": zlib.compress(text), "action": "check"}
        row["hash"] = chain.record_hash(row)
        db.execute(records.update().where(records.c.seq == 3).values(row))
    result = run(weekly)
    assert (result.returncode, b"record 3 " in result.stderr) == (1, True)

    # The quick check cannot see the edit, so it must name the records that it left out.
    saved = (tmp_path / "heads.txt").read_text().splitlines()[-1]
    quick, last_unread = (
        site.run("archive", "verify", "--head", saved),
        int(saved.split(":")[0]) - 1,
    )
    assert quick.exit_code == 0
    assert re.search(rf"\b1\D+{last_unread}\b.*{to_rfc3339(START)[:10]}", quick.stderr)
