"""The space that turns take in the archive, including its indexes."""

import tempfile
from collections.abc import Iterator

from actors.audit.chain import append
from actors.audit.database import Archive
from actors.audit.records import to_record
from statecharts.base.time import SECOND
from tests.bench.report import BenchmarkError, Result
from tests.support.archiver import new_archive, simulated_records
from tests.support.postgres import Postgres, find_postgres
from tests.support.workload import MixedWorkload

START = 1_767_225_600 * SECOND


def sizes(turns: int) -> Iterator[Result]:
    """Store simulated turns of two kinds in SQLite and PostgreSQL."""
    if (programs := find_postgres()) is None:
        raise BenchmarkError("PostgreSQL is not installed; run `tests/setup.sh postgresql`")
    with tempfile.TemporaryDirectory() as directory, Postgres.running(programs) as server:
        for kind, share in (("played in time", 0), ("decided", 1)):
            mix = MixedWorkload(turns, seconds=600, timeout_share=share, table_interval=60)
            records = list(filter(None, map(to_record, simulated_records(mix.events(START)))))
            urls = {"SQLite": f"{directory}/{share}.db", "PostgreSQL": server.create_database()}
            for database, url in urls.items():
                with new_archive(url) as archive:
                    empty = _size(archive)
                    with archive.write() as db:
                        append(db, records)
                    size = _size(archive) - empty
                yield Result(f"{database}, turns {kind}", size / len(records), "bytes/record")
                yield Result(f"{database}, turns {kind}", size / turns, "bytes/turn")


def _size(archive: Archive) -> int:
    query = (
        "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"
        if archive.path
        else "SELECT pg_database_size(current_database())"
    )
    with archive.read() as db:
        return int(db.exec_driver_sql(query).scalar_one())
