"""Every record is archived exactly once, despite crashes, a database outage and two archivers."""

import asyncio
import signal
import sqlite3
from collections.abc import Iterator
from contextlib import AsyncExitStack, closing, contextmanager

import pytest
import sqlalchemy as sa

from actors.archive.chain import decompress
from actors.archive.database import Archive
from actors.archive.schema import records
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import shared_topology
from actors.timeline import audit_messages
from tests.conftest import Broker
from tests.support.archiver import archiver_process, simulated_records, wait_for_record
from tests.support.cli import invoke
from tests.support.postgres import Postgres
from tests.support.stories import load_bodies
from tests.support.timelines import START
from tests.support.workload import MixedWorkload

# Once records are inserted, the process sends itself SIGKILL before a given statement or commit.
CRASHING_MAIN = """
import os, sys, sqlalchemy
from actors.__main__ import main

point, steps = int(sys.argv.pop(1)), []

def step(connection, cursor=None, statement="COMMIT", *_):
    if len(steps) > point:
        os.kill(os.getpid(), 9)
    if steps or statement.startswith("INSERT INTO records"):
        steps.append(statement)

for name in ("before_cursor_execute", "commit"):
    sqlalchemy.event.listen(sqlalchemy.Engine, name, step)
main()
"""
CRASH_POINTS = 5
RECORDS_PER_ROUND = 60


@contextmanager
def database_outage(archive: Archive, request: pytest.FixtureRequest) -> Iterator[None]:
    """Crash and restart PostgreSQL. SQLite has no server, so lock the file instead."""
    if archive.path:
        with closing(sqlite3.connect(archive.path, timeout=60)) as connection:
            connection.execute("BEGIN EXCLUSIVE")
            yield
        return
    server = request.getfixturevalue("postgres")
    server.stop()
    try:
        yield
    finally:
        server.start()


@pytest.mark.smoke
async def test_every_record_is_stored_once(
    broker: Broker, archive_url: str, request: pytest.FixtureRequest
) -> None:
    events = simulated_records(MixedWorkload(1000, 60, timeout_share=1).events(START))
    sent = 0
    async with AsyncExitStack() as stack:
        archive = stack.enter_context(Archive(archive_url))
        # Restarting the database blocks the event loop, on a slow machine for several heartbeats.
        connection = await RabbitTransport(broker.url, heartbeat=600).connect()
        stack.push_async_callback(connection.close)
        await connection.declare(shared_topology())

        async def publish() -> None:
            """Publish more records, in messages that overlap as after a worker's crash."""
            nonlocal sent
            for _ in range(RECORDS_PER_ROUND // 10):
                sent += 10
                (message,) = audit_messages.encode(events[max(0, sent - 15) : sent], {})
                await connection.publish(message)

        first = await stack.enter_async_context(archiver_process(broker.url, archive_url))
        first.kill()
        for point in range(CRASH_POINTS):
            await publish()
            first.start(["-c", CRASHING_MAIN, str(point)])
            assert await first.wait_for_exit() == -signal.SIGKILL

        seen = len(first.log_lines())
        first.start()
        second = await stack.enter_async_context(archiver_process(broker.url, archive_url))
        await first.wait_for("archive_ready", after=seen)
        await second.wait_for("archive_ready")
        await publish()
        with database_outage(archive, request):
            await publish()
            for archiver in (first, second):
                assert (await archiver.wait_for("archive_retrying"))["source"] == "database"
        while sent < len(events):
            await publish()
        await wait_for_record(archive, events[-1]["id"])
        assert (await first.stop(), await second.stop()) == (0, 0)

        with archive.read() as db:
            bodies = db.scalars(sa.select(records.c.body).order_by(records.c.seq))
            assert load_bodies(db, [decompress(body) for body in bodies]) == events
    result = await asyncio.to_thread(invoke, "archive", "verify", "--archive", archive_url)
    assert result.exit_code == 0, result.output


@pytest.mark.parametrize("archive_url", ["postgresql"], indirect=True)
async def test_sigterm_stops_an_archiver_whose_database_is_frozen(
    broker: Broker, archive_url: str, postgres: Postgres
) -> None:
    async with archiver_process(broker.url, archive_url) as archiver:
        connection = await RabbitTransport(broker.url).connect()
        await connection.declare(shared_topology())
        await connection.close()
        await archiver.wait_for("archive_ready")
        seen = len(archiver.log_lines())
        with postgres.frozen():
            assert (await archiver.wait_for("archive_retrying", after=seen))["source"] == "database"
            assert await archiver.stop() == 0
