"""Each release's recorded archive stays valid, also under stricter checks of policies.

`python -m tests.unit.archive.test_upgrades VERSION` records a release. See CONTRIBUTING.md first.
"""

import hashlib
import json
import lzma
import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from importlib.metadata import version
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import Any

import psycopg
import pytest
import sqlalchemy as sa
import yaml
from packaging.version import Version

from actors import policy as policies
from actors.archive import retention, schema, stories
from actors.archive.database import Archive
from actors.archive.queries import TurnFilter
from actors.archive.records import _find_digest
from actors.archive.report import build_report
from actors.archive.schema import Kind, records
from actors.broker.topology import AUDIT
from actors.broker.transport import Message
from actors.explain.record import read_timeline
from actors.explain.story import Story
from actors.timeline import audit_messages
from actors.timeline.gaps import Gap, GapReason
from actors.timeline.hands import HandEnd
from statecharts.base.time import SECOND
from statecharts.policies.fields import NestedProblem
from statecharts.policies.policy import Policy
from tests.support import holds
from tests.support.archiver import BY
from tests.support.audit import archived
from tests.support.cli import invoke
from tests.support.postgres import Postgres, find_postgres
from tests.support.recorded import RecordedShard
from tests.support.released_archives import ARCHIVES, load, restore
from tests.support.stories import find_losses, read_story, to_record
from tests.support.timelines import (
    DECISION_APPLIED,
    DISCARD,
    FOLDED,
    POLICIES,
    SESSION,
    START,
    TURN,
    ShardDriver,
    TimedEvent,
)

RELEASES = sorted({path.stem for path in ARCHIVES.glob("*/*.sql")}, key=Version)
SAMPLES = Path(__file__).with_name("timelines.jsonl.xz")
"""Timelines of random turns, chosen to differ in their events, endings and judgements."""
JUDGEMENTS = {"0004": "2d7f3a7548047f64", "0005": "9caa2de6da4f36c7"}
"""By revision, a digest of the rows of `SAMPLES`. Never change that of a released revision."""
LIMITS = f"""
name: {"n" * 64}
source: {"s" * 1000}
covers_discards: [{"v" * 256}]
grace:
  - {{pot_below_big_blinds: 0.001, seconds: 0.001}}
  - {{pot_at_most_big_blinds: 1000000, seconds: 3600}}
  - {{turn_time_factor: 100}}
grace_uses_per_hand: 10000
all_in_protection: {{uses: 64}}
"""
"""A policy at the bounds that apply to stored policies too, so that lowering one fails a test."""


def play_turns() -> Iterator[list[Any]]:
    """Yield the audit records of turns that together have every type, each at its own table."""
    start = TimedEvent("turn.started", 0, TURN)
    lost = TimedEvent("player.disconnected", 19.5, SESSION)
    timeout = TimedEvent("turn.acted", 21, {**DECISION_APPLIED, "by": "engine"})
    first = replace(start, data={**TURN, "step": "h77.12"})
    again = {**first.data, "turn_id": "again"}
    turns = {
        "folded": FOLDED,
        "late": [start, replace(lost, arrives=24)],
        "late-hold": [holds.CONNECTED, start, *holds.LATE_HOLD],
        "shadow": [replace(start, data={**TURN, "shadow": True}), lost, timeout],
        "refused": [replace(start, data={**TURN, "policy": "unknown"})],
        "discard": [
            replace(start, data=DISCARD),
            TimedEvent("hand.ended", 30, {"hand_id": "h77"}, subject="t1"),
        ],
        "outage": [start],
        "tournament": [
            replace(start, data={**TURN, "format": "tournament", "if_uncovered": "timer-only"})
        ],
        "replayed": [
            first,
            TimedEvent("turn.acted", 24, DECISION_APPLIED),
            replace(first, seconds=30, data=again, source="/engines/next"),
        ],
    }
    for table, events in turns.items():
        driver = ShardDriver(RecordedShard(POLICIES))
        driver.send(*(replace(each, subject=each.subject.replace("t1", table)) for each in events))
        if table == "outage":
            driver.outage(5, 15, detected=15)
        driver.finish()
        outputs = [output.cloudevent() for output in driver.outputs]
        yield [*outputs, *(record.as_json() for record in driver.shard.records)]


def encode_policy(policy: Policy) -> Message:
    """Return an audit message with a policy's text."""
    named = {"type": "seatwarden.seat.advice.v1", "data": {"policy": {"digest": policy.digest}}}
    [message] = audit_messages.encode([named], {policy.digest: policy})
    return message


def record(url: str) -> None:
    """Create an archive with every kind of record."""
    limits = policies.parse(LIMITS, "limits.yaml")
    pruned = HandEnd("t0", "h0", START - 2 * SECOND)
    gap = Gap(GapReason.QUEUE_LOST, "seatwarden.shard.0", START, START + SECOND)
    messages = audit_messages.encode([pruned.as_json(), gap.as_json()], {})
    for events in play_turns():
        messages += audit_messages.encode(events, POLICIES.by_digest)
    messages += [encode_policy(policy) for policy in (*POLICIES.by_name.values(), limits)]
    messages += [Message("", AUDIT, body, kind=audit_messages.KIND) for body in (b"kept", b"p0")]
    with archived(url, *messages) as db:
        plan = retention.plan_prune(db, START - SECOND, START + 60 * SECOND)
    with Archive(url, writable=True) as archive:
        retention.prune(archive, plan, START + 60 * SECOND, BY)
        retention.erase(archive, "p0", START + 60 * SECOND, BY)


def dump_sqlite() -> str:
    """Record an archive in SQLite, and return the statements that create it again."""
    with TemporaryDirectory() as directory:
        path = f"{directory}/archive.db"
        record(path)
        with closing(sqlite3.connect(path)) as db:
            return "".join(f"{statement}\n" for statement in db.iterdump())


def dump_postgresql() -> str:
    """Record an archive in PostgreSQL, and return the statements that create it again."""
    programs = find_postgres()
    assert programs, "run `tests/setup.sh postgresql`"
    with Postgres.running(programs) as server:
        url = server.create_database()
        record(url)
        command = [programs / "pg_dump", "--inserts", "--no-owner", url]
        lines = subprocess.check_output(command, text=True).splitlines(keepends=True)
    # Leave out the comments, psql's own commands, and settings that another version may not have.
    return "".join(line for line in lines if not line.startswith(("\n", "--", "\\", "SET ")))


@pytest.fixture(params=[False, True], ids=["today's checks", "stricter checks"])
def _checks(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param:
        problem = NestedProblem(("grace",), "a later release refuses this")
        monkeypatch.setattr(Policy, "find_problems", lambda _: [problem])
    _find_digest.cache_clear()


@pytest.mark.usefixtures("_checks")
@pytest.mark.parametrize("release", RELEASES)
def test_archive_is_valid_after_an_upgrade(release: str, archive_url: str) -> None:
    restore(release, archive_url)
    head = invoke("archive", "verify", SEATWARDEN_ARCHIVE_URL=archive_url).stdout.strip()
    dump = (ARCHIVES / sa.make_url(archive_url).drivername / f"{release}.sql").read_text("utf-8")
    assert head.partition(":")[2] in dump.lower()
    for command in (
        "archive verify --full",
        "archive report --since 2026-03-01T00:00:00Z",
        "explain --player p9",
        "explain --table folded --turn h77-12 --policy-text",
    ):
        result = invoke(*command.split(), SEATWARDEN_ARCHIVE_URL=archive_url)
        assert result.exit_code == 0, result.output
        assert "Skipped" not in result.output


@pytest.mark.parametrize("release", RELEASES)
def test_no_stored_record_depends_on_a_definition(release, archive_url, monkeypatch):
    monkeypatch.setattr(Story, "extra_ms", 1234)
    monkeypatch.setattr(Story, "disconnects", 7)
    restore(release, archive_url)
    with Archive(archive_url, writable=True) as archive, archive.write() as db:
        db.execute(schema.stories.delete())  # A release that changes a definition does this.
        stories.fill(db)
    for command in ("archive verify --full", "explain --player p9", "archive export --kind turn"):
        result = invoke(*command.split(), SEATWARDEN_ARCHIVE_URL=archive_url)
        assert result.exit_code == 0, result.output
        assert "Skipped" not in result.output
    rows = [json.loads(line) for line in result.stdout.splitlines()]
    assert {(row["extra_ms"], row["disconnects"]) for row in rows} == {(1234, 7)}


def test_changed_judgement_has_a_migration() -> None:
    """Otherwise `archive verify` would report tampering in an untouched archive."""
    digest = hashlib.sha256()
    for line in lzma.decompress(SAMPLES.read_bytes()).splitlines():
        row = stories.derive_row(SimpleNamespace(data=read_timeline(json.loads(line))))
        digest.update(json.dumps(row, sort_keys=True).encode())
    message = "add a revision that empties the table `stories`, and its digest; see CONTRIBUTING.md"
    assert digest.hexdigest()[:16] == JUDGEMENTS.get(schema.REVISION), message


@pytest.mark.parametrize("archive_url", ["postgresql"], indirect=True)
def test_migration_names_a_backup_as_the_cause_of_its_failure(archive_url, monkeypatch) -> None:
    load("3.0.0", archive_url)
    monkeypatch.setattr("actors.archive.database.TIMEOUT_SECONDS", 2)
    with psycopg.connect(archive_url) as backup:
        backup.execute("LOCK stories IN ACCESS SHARE MODE")  # As pg_dump does.
        result = invoke("archive", "migrate", SEATWARDEN_ARCHIVE_URL=archive_url)
    assert result.exit_code != 0
    assert "a backup" in result.output
    assert invoke("archive", "migrate", SEATWARDEN_ARCHIVE_URL=archive_url).exit_code == 0


def test_old_turns_count_after_the_migration(archive_url: str) -> None:
    restore("1.1.0", archive_url)
    with Archive(archive_url) as archive, archive.read() as db:
        report = build_report(db)
        losses = find_losses(db, TurnFilter(), 10).turns
    # The fold at the table "replayed" was applied too, but did not stand.
    assert report.actions == [{"rule": "grace-expired", "action": "fold", "count": 1}]
    assert report.disconnects == 1
    causes = {turn["data"]["table_id"]: read_story(turn["data"]).loss.cause for turn in losses}
    confirmed = [table for table, cause in causes.items() if cause != "unconfirmed"]
    assert confirmed == ["replayed", "folded", "late"]


def test_this_release_is_recorded_with_every_kind_of_record(archive_url: str) -> None:
    assert Version(RELEASES[-1]) >= Version(version("seatwarden"))
    restore(RELEASES[-1], archive_url)
    with Archive(archive_url) as archive, archive.read() as db:
        kinds = set(db.scalars(sa.select(records.c.kind)))
    assert kinds == set(Kind)


@pytest.mark.parametrize(
    "change",
    [
        {"buffer_seconds": 1},
        {"buffer_seconds": 61},
        {"fold_at_once": True},
        {"grace": [{"pot_below_big_blinds": 5, "seconds": 15}, {"seconds": 25, "at_most": 1}]},
    ],
    ids=["another value", "an invalid value", "an unknown key", "an unknown nested key"],
)
def test_forged_policy_text_is_refused(change: dict[str, Any]) -> None:
    event, _ = audit_messages.decode(encode_policy(POLICIES.default).body)
    assert to_record(event)
    keys = yaml.safe_load(event["data"]["text"])
    event["data"]["text"] = yaml.safe_dump(keys | change)
    with pytest.raises(ValueError, match=r"digest|extra_forbidden"):
        to_record(event)


if __name__ == "__main__":
    name = f"{Version(sys.argv[1])}.sql"
    (ARCHIVES / "sqlite" / name).write_text(dump_sqlite(), "utf-8")
    (ARCHIVES / "postgresql" / name).write_text(dump_postgresql(), "utf-8")
