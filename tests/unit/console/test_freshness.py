"""What the console says while it cannot know."""

import asyncio

import pytest

from actors.archive.chain import append
from actors.archive.schema import Kind
from actors.console.projections.journal import JournalFollower
from actors.console.views import Json
from statecharts.base.time import to_rfc3339
from tests.support.archiver import new_archive
from tests.support.console.client import TIMEOUT_SECONDS, Client, in_state
from tests.support.workers import WorkerHarness

TURN = "/api/turn?table=t1&turn=u1"
CALLED = {"hand_id": "h1", "turn_id": "u1", "by": "player", "action": "call"}


async def wait_for_problems(console: Client, *labels: str) -> None:
    async with asyncio.timeout(TIMEOUT_SECONDS):
        while True:
            status: Json = (await console.get("/api/status")).json
            if tuple(problem["label"] for problem in status["problems"]) == labels:
                return
            await asyncio.sleep(0.01)


async def test_decision_that_is_not_archived_reveals_a_stopped_archiver(
    harness: WorkerHarness, console: Client
) -> None:
    await harness.advance(1)
    await console.update_archive()
    await wait_for_problems(console)
    await harness.start_turn(connected=False, turn_seconds=1, to_call=0)
    await harness.advance(2)
    await wait_for_problems(console, "Records are behind")
    assert (await console.get(TURN)).json["reason"] == "pending"
    assert not (await console.get("/api/turns?q=p1")).json["is_complete"]
    assert not (await console.get("/api/decisions")).json["is_complete"]
    download = await console.get("/api/turns.csv?q=p1")
    assert "turns-incomplete.csv" in download.headers["content-disposition"]
    assert (await console.get("/api/turns?q=p1&until=2026-03-01 12:00")).json["is_complete"]
    await console.update_archive()
    await wait_for_problems(console)


async def test_archive_is_watched_while_the_broker_is_down(
    harness: WorkerHarness, console: Client
) -> None:
    await harness.advance(1)
    await console.update_archive()
    await wait_for_problems(console)
    harness.broker.stop()
    await wait_for_problems(console, "Broker unreachable")
    assert (await console.get(TURN)).json["reason"] == "pending"
    await harness.advance(21)
    await wait_for_problems(console, "Broker unreachable", "Records are behind")
    harness.broker.start()


async def test_stopped_worker_is_reported(harness: WorkerHarness, console: Client) -> None:
    await harness.advance(1)
    await harness.stop()
    await harness.advance(6)
    await console.update_archive()
    await wait_for_problems(console, "Delayed data")


async def test_console_that_is_behind_the_journal_says_how_far(
    harness: WorkerHarness, console: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    await harness.advance(1)
    await console.update_archive()
    await wait_for_problems(console)
    with monkeypatch.context() as patch:
        patch.setattr(JournalFollower, "read_lag", lambda *_: 12.4)
        [problem] = (await console.get("/api/status")).json["problems"]
        assert (problem["label"], problem["severity"]) == ("Delayed data", "warning")
        assert problem["messages"] == ["The console is 12 s behind."]
        assert (await console.get(TURN)).json["reason"] == "pending"
    await wait_for_problems(console)


@pytest.mark.parametrize(
    "condition", ["player=p2", "hand=h2", "until=2026-03-01T12:00:02", "at=2026-03-02"]
)
async def test_fold_that_a_lookup_excludes_was_not_played_in_time(
    harness: WorkerHarness, console: Client, condition: str
) -> None:
    path = f"{TURN}&{condition}"
    await console.update_archive()
    await harness.start_turn(connected=False, turn_seconds=3, contributed=0)
    await harness.advance(1)
    assert (await console.get(TURN)).json["open"]
    await console.get(path)
    await harness.advance(5)
    await console.wait_for(in_state("auto_action"))
    await console.get(path)
    await harness.advance(1)
    await console.update_archive()
    assert (await console.get(TURN)).json["ending"]["action"] == "fold"
    assert (await console.get(path)).json["reason"] == "unrecorded"


async def test_watched_turn_whose_table_closes_is_pending_until_it_is_archived(
    harness: WorkerHarness, console: Client
) -> None:
    await console.update_archive()
    await harness.start_turn()
    await harness.advance(1)
    assert (await console.get(TURN)).json["open"]
    await harness.publish("table.closed", {}, subject="t1")
    await harness.advance(1)
    await console.wait_for(in_state("acting", 0))
    assert (await console.get(TURN)).json["reason"] == "pending"
    await console.update_archive()
    assert (await console.get(TURN)).json["ending"]["how"] == "no_action"


@pytest.mark.parametrize(("has_gap", "reason"), [(False, "acted-in-time"), (True, "unrecorded")])
async def test_watched_turn_without_a_record_was_played_in_time(
    harness: WorkerHarness, console: Client, has_gap: bool, reason: str
) -> None:
    await console.update_archive()
    await harness.start_turn()
    await harness.advance(1)
    assert (await console.get(TURN)).json["open"]
    await harness.publish("turn.acted", CALLED)
    await harness.advance(1)
    await console.wait_for(in_state("acting", 0))
    assert (await console.get(TURN)).json["reason"] == "pending"

    await console.update_archive()
    if has_gap:
        assert console.monitor.archive
        now = harness.clock.now()
        gap = {"since": None, "until": to_rfc3339(now), "reason": "retention"}
        with new_archive(console.monitor.archive.name) as archive, archive.write() as db:
            append(db, [{"id": "gap", "kind": Kind.GAP, "time": now, "body": gap}])
    assert (await console.get(TURN)).json["reason"] == reason


async def test_unconfirmed_decision_is_provisional_at_first(
    harness: WorkerHarness, console: Client
) -> None:
    await harness.start_turn(connected=False, turn_seconds=1, to_call=0)
    for seconds, is_provisional in ((2, True), (3, False)):
        await harness.advance(seconds)
        await console.update_archive()
        assert (await console.get(TURN)).json["is_provisional"] == is_provisional
