"""The archive on a PostgreSQL with a standby or a connection pooler."""

import sqlalchemy as sa

from actors.archive.database import Archive
from actors.archive.schema import state
from actors.broker.node import LOCALHOST, free_ports
from tests.support.archiver import new_archive
from tests.support.postgres import Postgres


def test_writer_follows_a_switchover_and_a_reader_may_use_the_standby(postgres: Postgres) -> None:
    with Postgres.running(postgres.programs) as server:
        (port,) = free_ports(1)
        old, new = f"{LOCALHOST}:{server.port}", f"{LOCALHOST}:{port}"
        url = f"{server.url().replace(old, '')}?host={old}&host={new}"
        with new_archive(url) as writer, server.switched_over(port), Archive(url) as reader:
            with writer.write() as db:
                db.execute(state.update().values(covered_until=1))
                assert db.scalar(sa.select(sa.func.inet_server_port())) == port
            with reader.read() as db:
                assert db.scalar(sa.select(sa.func.pg_is_in_recovery()))


def test_no_statement_is_prepared(postgres: Postgres) -> None:
    with new_archive(postgres.create_database()) as archive, archive.write() as db:
        for until in range(10):
            db.execute(state.update().values(covered_until=until))
        assert db.scalar(sa.text("SELECT count(*) FROM pg_prepared_statements")) == 0
