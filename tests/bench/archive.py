"""Lookups in a small and a large archive, and the archiver's rate relative to a worker's."""

import asyncio
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import count, product
from pathlib import Path
from random import Random
from statistics import median
from typing import Any

import sqlalchemy as sa

from actors.audit.chain import append
from actors.audit.database import Archive, open_archive
from actors.audit.queries import TurnFilter, find_turns
from actors.audit.records import to_record
from actors.audit.schema import Kind, players, records
from actors.broker.topology import AUDIT
from actors.shard import audit_messages
from statecharts.base.time import SECOND
from tests.bench import harness, throughput
from tests.bench.report import BenchmarkError, Result
from tests.bench.shard import START
from tests.support.archiver import archiver_process, simulated_records, wait_for_record
from tests.support.postgres import Postgres, find_postgres
from tests.support.rabbitmq.nodes import Node
from tests.support.workload import MixedWorkload

TEMPLATE = MixedWorkload(turns=1000, seconds=600, timeout_share=0.15)
LOOKUPS = 200
_ID_COLUMNS = {"id", "turn_key", "table_id", "hand_id", "turn_id", "player_ref", "ref", "player_id"}


@contextmanager
def _databases() -> Iterator[dict[str, Callable[[], str]]]:
    """Provide a function for each kind of database that returns the URL of an empty one."""
    if (programs := find_postgres()) is None:
        raise BenchmarkError("PostgreSQL is not installed; run `tests/setup.sh postgresql`")
    with tempfile.TemporaryDirectory() as directory, Postgres.running(programs) as server:
        paths = (f"{directory}/{number}.db" for number in count())
        yield {"SQLite": lambda: next(paths), "PostgreSQL": server.create_database}


def lookups(sizes: tuple[int, int]) -> Iterator[Result]:
    """Measure the median time to find a random turn, or a player's turns, at both sizes."""
    template = list(filter(None, map(to_record, simulated_records(TEMPLATE.events(START)))))
    rng = Random(1)
    with _databases() as databases:
        for name, create in databases.items():
            small, large = (open_archive(create(), create=True) for _ in sizes)
            with small, large:
                archives = dict(zip(sizes, (small, large), strict=True))
                for turns, archive in archives.items():
                    with archive.write() as db:
                        append(db, template)
                        _multiply(db, turns // TEMPLATE.turns)
                times = defaultdict[tuple[str, int], list[float]](list)
                # Alternate between the sizes, so that both see the same machine speed.
                for record, turns in product(rng.sample(template, LOOKUPS), sizes):
                    copy = rng.randrange(1, turns // TEMPLATE.turns)
                    for field, selection in (
                        ("turn", TurnFilter(turn=f"{record['turn_id']}.{copy}")),
                        ("player", TurnFilter(player=f"{record['player_id']}.{copy}")),
                    ):
                        times[field, turns].append(_lookup_ms(archives[turns], selection))
            for field in ("turn", "player"):
                baseline, result = (
                    Result(f"{name}: by {field} in {turns:,}", median(times[field, turns]), "ms")
                    for turns in sizes
                )
                yield from (baseline, result.relative_to(baseline))


def _multiply(db: sa.Connection, factor: int) -> None:
    """Copy all rows in SQL, with new ids and times. Lookups do not check the copies' hashes."""
    if db.dialect.name == "sqlite":
        db.exec_driver_sql("PRAGMA cache_size = -1000000")
    copies = sa.select(sa.cast(1, sa.BigInteger).label("number")).cte(recursive=True, nesting=True)
    copy = copies.union_all(sa.select(copies.c.number + 1).where(copies.c.number < factor - 1))
    steps = {"seq": 10 * TEMPLATE.turns, "time": int(TEMPLATE.duration * SECOND)}
    for table in (players, records):
        columns: dict[str, sa.ColumnElement[Any]] = dict(table.c.items())
        for name in columns.keys() & _ID_COLUMNS:
            columns[name] = columns[name].concat(".").concat(sa.cast(copy.c.number, sa.Text))
        for name in columns.keys() & steps:
            columns[name] += copy.c.number * steps[name]
        rows = sa.select(*columns.values()).join_from(copy, table, sa.true())
        db.execute(table.insert().from_select(list(columns), rows))
    # Leave the database as in production: the default cache, or the statistics of autovacuum.
    db.exec_driver_sql("PRAGMA cache_size = -2000" if db.dialect.name == "sqlite" else "ANALYZE")


def _lookup_ms(archive: Archive, selection: TurnFilter) -> float:
    start = time.perf_counter()
    with archive.read() as db:
        if not find_turns(db, selection, limit=20).turns:
            raise BenchmarkError(f"nothing was found for {selection}")
    return (time.perf_counter() - start) * 1000


def rates(node: Node, executable: Path, mix: MixedWorkload) -> Iterator[Result]:
    """Let a worker drain a backlog, then measure an archiver on the resulting audit stream."""
    with _databases() as databases:
        for mode, setting in (("default", "false"), ("all turns", "true")):
            with harness.service_vhost(node, executable) as url:
                first, last = throughput.drain(
                    url, executable, mix, batch=True, SEATWARDEN_AUDIT_ALL_TURNS=setting
                )
                turns = mix.turns * (1 - first.events / last.events)
                worker = Result(f"worker, {mode}", turns / (last.time - first.time), "turns/s")
                yield worker
                last_id = _last_record_id(url)
                for database, create in databases.items():
                    name = f"{database}, {mode}"
                    rate, *costs = asyncio.run(_archive(name, url, create(), last_id, mix.turns))
                    yield from (rate.relative_to(worker), *costs)


def _last_record_id(url: str) -> str:
    ids: list[str] = []
    with harness.open_channel(url) as channel:
        channel.basic_qos(prefetch_count=60_000)
        start = {"x-stream-offset": "first"}
        for _, properties, body in channel.consume(AUDIT, arguments=start, inactivity_timeout=2):
            if body is None:
                break
            if properties.type == audit_messages.KIND:
                kept = filter(None, map(to_record, audit_messages.decode(body)))
                ids += (record["id"] for record in kept if record["kind"] != Kind.POLICY)
    return ids[-1]


async def _archive(name: str, amqp_url: str, url: str, last_id: str, turns: int) -> list[Result]:
    with open_archive(url, create=True) as archive:
        empty = _size(archive)
        async with archiver_process(amqp_url, url, SEATWARDEN_HEALTH="127.0.0.1:0") as archiver:
            await archiver.wait_for("archive_ready")
            start = time.monotonic()
            await wait_for_record(archive, last_id)
            seconds = time.monotonic() - start
            peak = harness.memory_bytes(archiver.pid, peak=True)
        return [
            Result(name, turns / seconds, "turns/s"),
            Result(f"{name}: peak memory", peak / (1 << 20), "MiB"),
            Result(f"{name}: size", (_size(archive) - empty) / turns, "bytes/turn"),
        ]


def _size(archive: Archive) -> int:
    query = (
        "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"
        if archive.path
        else "SELECT pg_database_size(current_database())"
    )
    with archive.read() as db:
        return int(db.exec_driver_sql(query).scalar_one())
