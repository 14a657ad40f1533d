"""Statistics and the report, and the console without an archive or without a broker."""

import asyncio
import gc
import threading
import tracemalloc
import weakref

import pytest

from actors.archive.chain import Record, append, scan
from actors.archive.database import Archive
from actors.archive.queries import TurnFilter, coverage
from actors.archive.schema import Kind, records, state, stories
from actors.console.archive import HOUR, MINUTE, count_losses, query, read_statistics
from actors.console.turns import summarize_turn
from statecharts.base.time import SECOND, to_rfc3339
from tests.support.archiver import new_archive
from tests.support.audit import archived
from tests.support.console.client import Client, in_state, running_console
from tests.support.faults import LOST_CALL
from tests.support.postgres import Postgres
from tests.support.stories import find_turns, to_record
from tests.support.timelines import START, play_at_table, play_with_handovers
from tests.support.turn_events import join, start
from tests.support.workers import WorkerHarness


def test_statistics_cover_the_last_hour(archive_url: str) -> None:
    now = 500_000 * HOUR
    decision = {"kind": Kind.DECISION, "rule": "r", "body": {}}
    rows = [
        {**decision, "id": str(late_ms), "time": now - age, "late_ms": late_ms}
        for age, late_ms in ((HOUR, 9_000), (2, 1_000), (1, 1_001))
    ]
    gap = {"since": None, "until": to_rfc3339(now), "reason": "retention"}
    with new_archive(archive_url) as archive, archive.write() as db:
        append(db, rows)
        db.execute(state.update().values(covered_since=1, covered_until=now))
        stats, stale = read_statistics(db, now), read_statistics(db, now + 3 * MINUTE)
        append(db, [{"id": "gap", "kind": Kind.GAP, "time": now, "body": gap}])
        assert "retention" in str(read_statistics(db, now).error)
    assert [*map(tuple, stats.decisions)] == [(now // MINUTE - 1, "r", 2, 1, 1_001)]
    assert (stats.since, stats.error, stale.since) == (now - HOUR, None, None)
    assert to_rfc3339(now) in str(stale.error)


def test_last_hours_losses_are_counted(archive_url: str) -> None:
    gone = play_at_table("gone", [join(-30), start(0)])
    with archived(archive_url, play_with_handovers(*LOST_CALL), gone) as db:
        assert count_losses(db, START + HOUR + 30 * SECOND) == (START, 2, 1)
        assert count_losses(db, START + HOUR + MINUTE) == (START + MINUTE, 1, 1)


async def test_overview_has_no_count_of_losses_during_the_backfill(
    harness: WorkerHarness, console: Client
) -> None:
    await harness.start_turn(connected=False)
    await harness.advance(45)
    await console.update_archive()
    await console.wait_for(lambda view: view["at_fault"]["total"] == 1)
    with new_archive(console.monitor.archive.name) as archive, archive.write() as db:
        db.execute(stories.delete())
    data = await console.wait_for(lambda view: view["at_fault"]["total"] is None)
    assert (data["archive_error"], data["decisions"]["total"]) == (None, 1)


def moved_deadline(table_id: str, at: int) -> Record:
    """Return the record of a deadline that an outage moved."""
    ids = {"table_id": table_id, "seat": 1, "hand_id": "h1", "turn_id": "u1", "player_id": "p1"}
    event = {
        "id": f"{table_id}-{at}",
        "type": "seatwarden.seat.changed.v1",
        "time": to_rfc3339(at),
        "data": {**ids, "trigger": "outage", "to": "acting", "until": to_rfc3339(at + MINUTE)},
    }
    record = to_record(event)
    assert record is not None
    return record


def test_repeated_outages_add_little_memory_to_the_statistics(archive_url: str) -> None:
    now = 500_000 * HOUR
    outages = [now - age * MINUTE for age in range(20)]
    rows = [moved_deadline(f"t{table}", at) for at in outages for table in range(100)]
    with new_archive(archive_url) as archive, archive.write() as db:
        db.execute(state.update().values(covered_since=1, covered_until=now))
        read_statistics(db, now)  # The first call compiles the queries.
        append(db, rows)
        tracemalloc.start()
        try:
            statistics = read_statistics(db, now)
            _, peak_bytes = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    assert len(statistics.moved) == len(rows)
    assert peak_bytes / len(rows) < 1_000


def test_statistics_keep_the_latest_moved_deadlines_that_have_a_table(
    archive_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("actors.console.archive.MAX_MOVED", 2)
    now = 500_000 * HOUR
    rows = [moved_deadline("t1", now - age) for age in (3, 1, 2)]
    forged = {"id": "x", "kind": Kind.MOVED_DEADLINE, "time": now, "body": {}}
    with new_archive(archive_url) as archive, archive.write() as db:
        append(db, [*rows, forged])
        db.execute(state.update().values(covered_since=1, covered_until=now))
        statistics = read_statistics(db, now)
    turn = ("t1", 1, "u1")
    assert statistics.moved == [(now - 1, turn), (now - 2, turn)]


@pytest.mark.parametrize("url", [None, "missing.db", "postgresql://u:secret@127.0.0.1:1/archive"])
async def test_live_data_needs_no_archive(harness: WorkerHarness, url: str | None) -> None:
    await harness.start_turn()
    await harness.advance(1)
    async with running_console(harness, archive=Archive(url) if url else None) as console:
        data = await console.wait_for(
            lambda view: in_state("acting")(view) and view["archive_error"]
        )
        assert data["decisions"]["since"] is None
        assert "secret" not in data["archive_error"]
        page = (await console.get("/api/turns?q=p1")).json
        assert (len(page["turns"]), page["warnings"]) == (1, [data["archive_error"]])
        for path in ("turns?q=u9", "turn?table=t1&turn=u9", "report"):
            error = (await console.get(f"/api/{path}")).json["error"]
            assert error["code"] == ("archive-unavailable" if url else "no-archive")


@pytest.mark.parametrize("has_broker", [False, True], ids=["not-configured", "down"])
async def test_archive_needs_no_broker(
    harness: WorkerHarness, console: Client, has_broker: bool
) -> None:
    await harness.start_turn(connected=False)
    await harness.advance(40)
    await console.update_archive()
    harness.broker.stop()
    archive = console.monitor.archive
    async with running_console(harness, archive=archive, has_broker=has_broker) as support:
        page = (await support.get("/api/turns?player=p1")).json
        assert (len(page["turns"]), bool(page["warnings"])) == (1, has_broker)
        [player] = (await support.get("/api/report")).json["extra_time"]
        assert (player["player_id"], player["extra_ms"]) == ("p1", 18_000)
        assert (await support.get("/api/report?since=2026-03-02T00:00")).json["turns"] == 0
        assert (await support.get("/api/dead-letters")).status == 503
    harness.broker.start()


@pytest.mark.parametrize("change", [{"seat": 2}, {"started_at": "2026-03-01T11:59:59.999999Z"}])
async def test_a_link_opens_the_first_record_and_not_a_valid_copy(
    harness: WorkerHarness, console: Client, change: dict[str, object]
) -> None:
    await harness.start_turn(connected=False)
    await harness.advance(40)
    await console.update_archive()
    [listed] = (await console.get("/api/turns?player=p1")).json["turns"]
    link = f"/api/turn?table=t1&turn=u1&hand=h1&at={listed['at']}"
    genuine = (await console.get(link)).json["record"]
    assert console.monitor.archive is not None
    with new_archive(console.monitor.archive.name) as archive, archive.write() as db:
        [event] = find_turns(db, TurnFilter(), 1).turns
        append(db, [to_record({**event, "id": "x", "data": {**event["data"], **change}}) or {}])
    assert (await console.get(link)).json["record"].items() >= genuine.items()


async def test_a_forged_copy_of_a_turn_is_skipped_with_a_warning(
    harness: WorkerHarness, console: Client
) -> None:
    await harness.start_turn(connected=False)
    await harness.advance(40)
    await console.update_archive()
    [listed] = (await console.get("/api/turns?player=p1")).json["turns"]
    link = f"/api/turn?table={listed['table_id']}&turn={listed['turn_id']}"
    genuine = (await console.get(link)).json
    assert console.monitor.archive is not None
    with new_archive(console.monitor.archive.name) as archive, archive.write() as db:
        [row] = scan(db, records.c.kind == Kind.TURN)
        append(db, [{**row, "id": key, "turn_key": key, "body": {}} for key in "abc"])
        append(db, [{"id": "gap", "kind": Kind.GAP, "time": 1, "body": {}}])
        statistics = read_statistics(db, harness.clock.now())
    assert "record_invalid" in str(statistics.error)
    assert statistics.transitions
    page, turn = (await console.get("/api/turns?player=p1")).json, (await console.get(link)).json
    assert (page["turns"], {**turn, "warnings": []}) == ([listed], genuine)
    for response in (page, turn, (await console.get("/api/report")).json):
        assert "record_invalid" in response["warnings"][0]


async def test_an_altered_turn_is_not_reported_as_unrecorded(
    harness: WorkerHarness, console: Client
) -> None:
    await harness.start_turn(connected=False)
    await harness.advance(40)
    await console.update_archive()
    assert console.monitor.archive is not None
    with new_archive(console.monitor.archive.name) as archive, archive.write() as db:
        db.execute(records.update().where(records.c.kind == Kind.TURN).values(rule="x"))
    response = await console.get("/api/turn?table=t1&turn=u1")
    assert response.json["error"]["code"] == "damaged-record"


@pytest.mark.parametrize("archive_url", ["postgresql"], indirect=True)
def test_a_frozen_database_does_not_keep_the_console_from_stopping(
    archive_url: str, postgres: Postgres
) -> None:
    async def give_up(archive: Archive) -> None:
        await asyncio.wait_for(query(archive, coverage), 0.1)

    with new_archive(archive_url) as archive:
        before = set(threading.enumerate())
        with postgres.frozen():
            with pytest.raises(TimeoutError):
                asyncio.run(give_up(archive))  # This waits for an executor's threads.
            [abandoned] = set(threading.enumerate()) - before
        assert abandoned.daemon
        abandoned.join()


@pytest.mark.parametrize("archive_url", ["postgresql"], indirect=True)
async def test_a_frozen_database_withdraws_the_statistics_until_it_responds(
    harness: WorkerHarness, archive_url: str, postgres: Postgres, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("actors.console.projections.monitor.STALL_SECONDS", 0.2)
    with new_archive(archive_url) as archive:
        with archive.write() as db:
            db.execute(state.update().values(covered_since=1, covered_until=harness.clock.now()))
        async with running_console(harness, archive=archive) as console:
            await console.wait_for(lambda view: view["decisions"]["since"])
            with postgres.frozen():
                data = await console.wait_for(lambda view: view["archive_error"])
                assert data["decisions"]["since"] is None
            data = await console.wait_for(lambda view: view["decisions"]["since"])
            assert data["archive_error"] is None


async def test_player_data_needs_the_token(secured: Client) -> None:
    for path in ("turns", "turn", "report"):
        assert (await secured.get(f"/api/{path}")).status == 401


@pytest.mark.parametrize("at_fault", ["", "1"])
async def test_download_keeps_only_a_batch_of_whole_turns(
    harness: WorkerHarness, console: Client, monkeypatch: pytest.MonkeyPatch, at_fault: str
) -> None:
    for table in "abcde":
        await harness.start_turn(subject=f"{table}/1", connected=False, turn_seconds=1, to_call=0)
    await harness.advance(5)
    await console.update_archive()
    references = []
    counts = []

    def summarize(story, covered):
        references.append(weakref.ref(story))
        gc.collect()
        counts.append(sum(reference() is not None for reference in references))
        return summarize_turn(story, covered)

    monkeypatch.setattr("actors.archive.queries.BATCH_SIZE", 2)
    monkeypatch.setattr("actors.console.turns.summarize_turn", summarize)
    response = await console.get(f"/api/turns.csv?at_fault={at_fault}")
    assert (response.status, len(counts)) == (200, 5)
    assert max(counts) <= 2
