"""Each of the archive's roles works with its generated credentials, and can do no more."""

import asyncio
from pathlib import Path

import psycopg
import pytest

from actors.archive.database import Archive
from actors.archive.schema import metadata
from actors.broker.rabbitmq import RabbitTransport
from actors.timeline import audit_messages
from statecharts.base.time import SECOND, to_rfc3339
from tests.support.archiver import simulated_records, wait_for_record
from tests.support.cli import invoke
from tests.support.postgres import Postgres
from tests.support.service import Service
from tests.support.timelines import START
from tests.support.tools import run_tool
from tests.support.workload import DisconnectStorm
from tests.system.deployment.broker import DeployedBroker, generate_passwords


async def test_archive_roles(deployed: DeployedBroker, postgres: Postgres, tmp_path: Path) -> None:
    generate_passwords(tmp_path, "--database", f"127.0.0.1:{postgres.port}")
    script = tmp_path / "archive.sql"
    run_tool(postgres.programs / "psql", "--set=ON_ERROR_STOP=1", "--file", script, postgres.url())
    owner, writer, reader = (
        {"SEATWARDEN_ARCHIVE_URL_FILE": str(tmp_path / role)}
        for role in ("archive_owner", "archive_writer", "archive_reader")
    )
    writer_url, reader_url = (
        (tmp_path / role).read_text().strip() for role in ("archive_writer", "archive_reader")
    )

    async def run(command: str, role: dict[str, str]) -> int:
        return (await asyncio.to_thread(invoke, *command.split(), **role)).exit_code

    events = simulated_records(DisconnectStorm(1).events(START))
    connection = await RabbitTransport(deployed.url("seatwarden")).connect()
    await connection.publish(audit_messages.encode(events, {})[0])
    await connection.close()

    async with Service(deployed.url("archiver"), writer, command="archive run") as archiver:
        assert "archive migrate" in (await archiver.wait_for("archive_retrying"))["error"]
        assert await run("archive migrate", owner) == 0
        await archiver.wait_for("archive_ready")
        with Archive(reader_url) as archive:
            await wait_for_record(archive, events[-1]["id"])
        assert await archiver.stop() == 0

    explain = f"explain --turn {events[0]['data']['turn_id']}"
    for command in (explain, "archive verify", "archive export", "archive report"):
        assert await run(command, reader) == 0, command

    erase = f"archive erase --player {events[0]['data']['player_id']} --reason test --yes"
    prune = f"archive prune --before {to_rfc3339(START + 3600 * SECOND)} --reason test --yes"
    assert [await run(command, writer) for command in (erase, prune)] == [2, 2]
    for command in (erase, prune, "archive migrate", "archive verify"):
        assert await run(command, owner) == 0, command

    rewrites = [
        "CREATE TABLE other ()",
        "CREATE TEMPORARY VIEW records AS SELECT 1",
        "CREATE SCHEMA archive_writer",
        "ALTER TABLE records RENAME TO hidden",
        "ALTER TABLE records DISABLE TRIGGER append_only",
        "SET session_replication_role = replica",
        "SET ROLE archive_owner",
        "UPDATE records SET rule = ''",
        "UPDATE players SET player_id = ''",
        "UPDATE unreadable SET content = ''",
        "UPDATE alembic_version SET version_num = ''",
        "INSERT INTO state SELECT",
    ]
    for statement in ("DELETE FROM {}", "TRUNCATE {}", "DROP TABLE {}"):
        rewrites += map(statement.format, metadata.tables)
    additions = [
        "UPDATE state SET head_seq = 0",
        *map("INSERT INTO {} SELECT".format, metadata.tables),
    ]
    for url, forbidden in ((writer_url, rewrites), (reader_url, [*rewrites, *additions])):
        with psycopg.connect(url, autocommit=True) as db:
            for statement in forbidden:
                with pytest.raises(psycopg.errors.InsufficientPrivilege):
                    db.execute(statement)
    earlier = (
        "INSERT INTO records (seq, id, kind, time, body, prev_hash, hash)"
        " SELECT min(seq) - 1, 'earlier', 'turn', 0, '', '', '' FROM records"
    )
    with psycopg.connect(writer_url) as db, pytest.raises(psycopg.errors.RaiseException):
        db.execute(earlier)
