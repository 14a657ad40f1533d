"""The archiver and support staff work with the generated credentials, and can do no more."""

import asyncio
from pathlib import Path

import psycopg
import pytest

from actors.audit.database import Archive
from actors.audit.schema import metadata
from actors.broker.rabbitmq import RabbitTransport
from actors.shard import audit_messages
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
    writer, reader = (
        {"SEATWARDEN_ARCHIVE_URL_FILE": str(tmp_path / role)}
        for role in ("archive_writer", "archive_reader")
    )
    reader_url = (tmp_path / "archive_reader").read_text().strip()
    events = simulated_records(DisconnectStorm(1).events(START))
    connection = await RabbitTransport(deployed.url("seatwarden")).connect()
    await connection.publish(audit_messages.encode(events, {})[0])
    await connection.close()

    async with Service(deployed.url("archiver"), writer, command="archive run") as archiver:
        await archiver.wait_for("archive_ready")
        with Archive(reader_url) as archive:
            await wait_for_record(archive, events[-1]["id"])
        assert await archiver.stop() == 0

    explain = f"explain --turn {events[0]['data']['turn_id']}"
    for command in (explain, "archive verify", "archive export", "archive report"):
        result = await asyncio.to_thread(invoke, *command.split(), **reader)
        assert result.exit_code == 0, result.output

    forbidden = ["CREATE TABLE other ()", "UPDATE records SET rule = ''"]
    for statement in ("DELETE FROM {}", "TRUNCATE {}", "DROP TABLE {}", "INSERT INTO {} SELECT"):
        forbidden += map(statement.format, metadata.tables)
    with psycopg.connect(reader_url, autocommit=True) as db:
        for statement in forbidden:
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                db.execute(statement)
