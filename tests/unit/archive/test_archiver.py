"""The archiver, on the in-memory broker and both databases."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest
import sqlalchemy as sa
from msgspec import to_builtins

from actors.archive.archiver import Archiver
from actors.archive.chain import decompress
from actors.archive.database import Archive, ArchiveError
from actors.archive.queries import coverage
from actors.archive.schema import records, unreadable
from actors.broker.memory import MemoryTransport
from actors.broker.topology import AUDIT
from actors.broker.transport import Message, Queue, Topology
from actors.timeline import audit_messages, late_reports
from actors.timeline.gaps import Gap, GapReason
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.messages.outputs import to_cloudevent
from tests.support.broker import FaultyBroker
from tests.support.clock import VirtualClock
from tests.support.postgres import Postgres
from tests.support.stories import load_bodies


def report(number: int, **changes: Any) -> dict[str, Any]:
    time = to_rfc3339(number * SECOND)
    names = "table_id", "hand_id", "turn_id", "player_id", "trigger", "gateway"
    data: dict[str, Any] = dict.fromkeys(names, "x")
    data |= {"started_at": time, "disconnected_at": time}
    fields = {**data, "seat": 1, "missed": "grace", "by_operator": False, **changes}
    return to_cloudevent(late_reports.DISCONNECT_TYPE, str(number), number * SECOND, None, fields)


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(30):
        while not condition():  # noqa: ASYNC110 - there is no event to wait for
            await asyncio.sleep(0.01)


class Setup:
    def __init__(self, archive: Archive) -> None:
        self.archive, self.broker, self.clock = archive, FaultyBroker(), VirtualClock(100 * SECOND)
        self.archiver = Archiver(archive, clock=self.clock, broker="first")

    async def create_stream(self, **limits: Any) -> None:
        self.connection = await MemoryTransport(self.broker).connect()
        await self.connection.declare(Topology(queues=(Queue(AUDIT, "stream", **limits),)))

    async def publish(self, *numbers: int) -> None:
        for number in numbers:
            await self.connection.publish(*audit_messages.encode([report(number)], {}))

    async def catch_up(self, *numbers: int) -> None:
        await self.publish(*numbers)
        await self.archiver.catch_up(self.connection)

    def bodies(self, kind: str) -> list[Any]:
        query = sa.select(records.c.body).where(records.c.kind == kind).order_by(records.c.seq)
        with self.archive.read() as db:
            return load_bodies(db, [decompress(body) for body in db.scalars(query)])

    def stored(self) -> list[int]:
        return [int(body["id"]) for body in self.bodies("late_disconnect")]

    def metric(self, name: str, **labels: str) -> float | None:
        return self.archiver.registry.get_sample_value(f"seatwarden_archive_{name}", labels)

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        async with asyncio.TaskGroup() as group:
            task = group.create_task(self.archiver.run(MemoryTransport(self.broker)))
            await until(lambda: self.metric("ready"))
            yield
            task.cancel()


@pytest.fixture
async def setup(archive_url: str, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Setup]:
    monkeypatch.setattr("actors.archive.archiver.QUIET_SECONDS", 0.05)
    monkeypatch.setattr("actors.archive.archiver.RETRY_SECONDS", 0.01)
    with Archive(archive_url, writable=True) as archive:
        yield Setup(archive)


async def test_duplicates_offset_holes_and_other_archivers_are_harmless(setup: Setup) -> None:
    await setup.create_stream(segment_bytes=1)
    await setup.catch_up(1, 2, 1)
    await asyncio.gather(setup.catch_up(2, 3), setup.catch_up(), setup.catch_up())
    assert (setup.stored(), setup.bodies("gap")) == ([1, 2, 3], [])


async def test_expired_messages_are_recorded_as_one_gap(setup: Setup) -> None:
    await setup.create_stream(max_bytes=1000)
    await setup.catch_up(1)
    setup.clock.advance(100 * SECOND)
    await setup.catch_up(*range(101, 120))
    await setup.catch_up()
    [gap], resumed = setup.bodies("gap"), setup.stored()[1]
    assert setup.stored() == [1, *range(resumed, 120)]
    assert (gap["since"], gap["until"]) == (report(100)["time"], report(resumed)["time"])
    assert (gap["reason"], setup.metric("gaps")) == ("retention", 1)


@pytest.mark.parametrize("last", [4, 20], ids=["shorter", "longer"])
async def test_a_recreated_stream_is_read_from_its_start(setup: Setup, last: int) -> None:
    await setup.create_stream()
    await setup.catch_up(1, 2, 3)
    setup.broker.delete(AUDIT)
    await setup.create_stream()
    await setup.publish(*range(4, last + 1))
    async with setup.running():
        await until(lambda: setup.stored() == [*range(1, last + 1)])
    assert [gap["reason"] for gap in setup.bodies("gap")] == ["stream_rolled_back"]


@pytest.mark.parametrize("kept", [0, 2])
@pytest.mark.parametrize("added", [1, 9], ids=["shorter", "longer"])
async def test_each_rollback_of_the_stream_is_a_gap(setup: Setup, kept: int, added: int) -> None:
    await setup.create_stream()
    expected = [1, 2, 3, 4]
    await setup.catch_up(*expected)
    async with setup.running():
        for first in (101, 201):
            setup.broker.stop()
            setup.broker.roll_back({AUDIT: kept})
            setup.clock.advance(100 * SECOND)
            setup.broker.start()
            await setup.create_stream()
            await setup.publish(*range(first, first + added))
            expected.extend(range(first, first + added))
            await until(lambda: setup.stored() == expected)
    periods = [(gap["reason"], gap["until"]) for gap in setup.bodies("gap")]
    assert periods == [("stream_rolled_back", report(first)["time"]) for first in (101, 201)]


async def test_a_workers_gap_is_a_gap_in_the_coverage(setup: Setup) -> None:
    await setup.create_stream()
    gap = Gap(GapReason.JOURNAL_ROLLED_BACK, "shard", None, 50 * SECOND)
    await setup.connection.publish(*audit_messages.encode([gap.as_json()], {}))
    await setup.catch_up()
    with setup.archive.read() as db:
        assert to_builtins(coverage(db).gaps) == [gap.data()]
    assert setup.metric("gaps") == 1  # Otherwise its alert would fire at the next restart.


async def test_another_broker_needs_confirmation_but_a_new_address_does_not(setup: Setup) -> None:
    await setup.create_stream()
    await setup.catch_up(1)
    await Archiver(setup.archive, broker="renamed").catch_up(setup.connection)
    setup.broker = FaultyBroker()
    await setup.create_stream()
    with pytest.raises(ArchiveError, match="archive_other_broker"):
        await setup.catch_up(2)
    assert setup.stored() == [1]
    await Archiver(setup.archive, broker="first", new_broker=True).catch_up(setup.connection)
    assert setup.stored() == [1, 2]
    assert [gap["reason"] for gap in setup.bodies("gap")] == ["broker_replaced"]


async def test_unreadable_records_are_set_aside(setup: Setup) -> None:
    changes: list[dict[str, Any]] = [
        *({"seat": seat} for seat in ("1", True, 1 << 63, None)),
        {"turn_id": "x" * 9000},
        {"nested": {"player_id": "x" * 9000}},
        {"entries": [1]},
        {"facts": {"extra_time_ms": 0, "presence": "disconnected", "disconnects": 1 << 31}},
    ]
    bad = [report(9, **change) for change in changes]
    bad += [{**report(9), name: None} for name in ("id", "type", "time")]
    await setup.create_stream()
    await setup.connection.publish(Message("", AUDIT, b"\0", kind=audit_messages.KIND))
    await setup.connection.publish(*audit_messages.encode([*bad, report(1, turn_id="\0")], {}))
    await setup.catch_up(2)
    assert setup.stored() == [1, 2]
    assert len(setup.bodies("unreadable")) == setup.metric("unreadable_records") == len(bad) + 1
    with setup.archive.read() as db:
        assert b"\0" in db.scalars(sa.select(unreadable.c.content)).all()


async def test_outages_are_visible_and_lose_nothing(setup: Setup) -> None:
    await setup.create_stream()
    await setup.catch_up(1)
    await setup.publish(2)
    await setup.connection.publish(Message("", AUDIT, b"", kind=audit_messages.KIND))
    with setup.archive.write() as db:  # The transaction now fails after it has inserted records.
        db.exec_driver_sql("ALTER TABLE unreadable RENAME TO hidden")
    setup.clock.advance(60 * SECOND)
    async with setup.running():
        await until(lambda: setup.metric("errors_total", source="database"))
        assert (setup.stored(), setup.metric("ready"), setup.metric("lag_seconds")) == ([1], 0, 60)
        setup.broker.stop()
        await until(lambda: setup.metric("errors_total", source="broker"))
        with setup.archive.write() as db:
            db.exec_driver_sql("ALTER TABLE hidden RENAME TO unreadable")
        setup.broker.start()
        await until(lambda: setup.metric("ready") and setup.metric("lag_seconds") == 0)
    assert (setup.stored(), setup.metric("unreadable_records")) == ([1, 2], 1)


@pytest.mark.parametrize("archive_url", ["postgresql"], indirect=True)
async def test_a_frozen_database_ends_readiness_until_it_responds(
    setup: Setup, postgres: Postgres, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("actors.archive.archiver.STALL_SECONDS", 0.2)
    await setup.create_stream()
    await setup.catch_up(1)
    async with setup.running():
        with postgres.frozen():
            await setup.publish(2)
            await until(lambda: not setup.metric("ready"))
            assert "archive_unavailable" in str(setup.archiver.problem)
        await until(lambda: setup.metric("ready") and setup.stored() == [1, 2])


@pytest.mark.parametrize("numbers", [(), (1,)])
async def test_a_quiet_stream_counts_as_covered(setup: Setup, numbers: tuple[int, ...]) -> None:
    await setup.create_stream()
    await setup.publish(*numbers)
    async with setup.running():
        setup.clock.advance(3600 * SECOND)
        await until(lambda: setup.metric("lag_seconds") == 0)
    assert setup.broker.depth(AUDIT) == len(numbers)
