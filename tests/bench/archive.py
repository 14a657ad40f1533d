"""The space that turns take in the audit stream, and in the archive with its indexes."""

import asyncio
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

from actors.archive.chain import append
from actors.archive.database import Archive
from actors.broker.rabbitmq import RabbitTransport
from actors.policy import load_bundled
from actors.timeline import audit_messages
from statecharts.base.time import SECOND
from tests.bench.harness import Service
from tests.bench.report import BenchmarkError, Result
from tests.support.archiver import new_archive, simulated_records
from tests.support.postgres import Postgres, find_postgres
from tests.support.stories import to_record
from tests.support.workload import MixedWorkload

START = 1_767_225_600 * SECOND
TURNS_PER_DAY = 235 * 86_400
"""At 1,000 tables."""
RECORDED_SHARE = 0.1
DECIDED_SHARE = 0.014
BANK_SHARE = 0.03
"""The turns that are recorded only because they use the time bank."""
KINDS = {"played in time": (0, 0), "played in the time bank": (0, 1), "decided": (1, 0)}
"""The `timeout_share` and `bank_share` that produce each kind of turn."""
STREAM = "audit stream"
STREAM_BYTES = 64 << 30


def sizes(service: Service, turns: int) -> Iterator[Result]:
    """Store simulated turns of each kind in the stream and both databases, and project growth."""
    per_turn = defaultdict[str, list[float]](list)
    if (programs := find_postgres()) is None:
        raise BenchmarkError("PostgreSQL is not installed; run `tests/setup.sh postgresql`")
    with tempfile.TemporaryDirectory() as directory, Postgres.running(programs) as server:
        for kind, (timeouts, banks) in KINDS.items():
            mix = MixedWorkload(
                turns, seconds=600, timeout_share=timeouts, bank_share=banks, table_interval=60
            )
            events = simulated_records(mix.events(START))
            growth = asyncio.run(_stream_growth(service, events))
            per_turn[STREAM].append(growth / turns)
            yield Result(f"{STREAM}, turns {kind}", per_turn[STREAM][-1], "bytes/turn")
            records = list(filter(None, map(to_record, events)))
            urls = {"SQLite": f"{directory}/{kind}.db", "PostgreSQL": server.create_database()}
            for database, url in urls.items():
                with new_archive(url) as archive:
                    empty = _size(archive)
                    with archive.write() as db:
                        append(db, records)
                    size = _size(archive) - empty
                yield Result(f"{database}, turns {kind}", size / len(records), "bytes/record")
                yield Result(f"{database}, turns {kind}", size / turns, "bytes/turn")
                per_turn[database].append(size / turns)
    for store, (played, banked, decided) in per_turn.items():
        yield from _project(store, played, banked, decided)


def _project(store: str, played: float, banked: float, decided: float) -> Iterator[Result]:
    """Yield the sizing guide's figures, given the bytes of a recorded turn of each kind."""
    for share in (RECORDED_SHARE, 1):
        name = f"{store}, 1,000 tables, {share:.0%} of turns recorded"
        played_share = share - BANK_SHARE - DECIDED_SHARE
        per_turn = played_share * played + BANK_SHARE * banked + DECIDED_SHARE * decided
        per_day = TURNS_PER_DAY * per_turn
        if store == STREAM:
            yield Result(name, STREAM_BYTES / per_day, "days in 64 GiB")
        else:
            yield Result(name, 365 * per_day / 1e9, "GB/year")


async def _stream_growth(service: Service, events: list[Any]) -> int:
    """Publish a message for each record, and return the bytes that the broker's disk gains.

    They include the broker's headers for each message and chunk, so each message waits for the
    last one's confirm. A busy worker compresses several records together.
    """
    policies = load_bundled().by_digest
    before = service.audit_bytes()
    connection = await RabbitTransport(service.url).connect()
    try:
        for event in events:
            for message in audit_messages.encode([event], policies):
                await connection.publish(message)
    finally:
        await connection.close()
    return service.audit_bytes() - before


def _size(archive: Archive) -> int:
    query = (
        "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"
        if archive.path
        else "SELECT pg_database_size(current_database())"
    )
    with archive.read() as db:
        return int(db.exec_driver_sql(query).scalar_one())
