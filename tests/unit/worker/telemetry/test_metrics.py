"""What a worker counts of itself, in virtual time."""

from __future__ import annotations

import random
import re
from collections import Counter
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families
from structlog.testing import capture_logs

from actors import policy as policies
from actors.shard.shard import Shard
from actors.shard.store import EVICT_AFTER, SWEEP_INTERVAL
from actors.worker.journal import LeaseLossReason, LeaseLostError
from actors.worker.options import Options
from statecharts.base.states import State
from statecharts.messages.events import decode
from tests.support.telemetry import counts, observed, samples, scrape
from tests.support.workers import JOURNAL, QUEUE, WorkerHarness, running_worker, settle
from tests.support.workload import Mix


async def test_events_are_counted_by_type_and_verdict_and_refusals_by_code() -> None:
    async with running_worker() as house:
        await house.start_turn()
        await house.start_turn()
        await house.disconnect_player()
        await house.start_turn("u9", subject="t2/1", policy="nobody")
        await house.publish_raw(b"\xff{", "55.t1")
        figures = house.worker.metrics
        assert counts(figures.events) == {
            ("turn.started", "applied"): 1,
            ("turn.started", "ignored"): 1,
            ("turn.started", "refused"): 1,
            ("player.disconnected", "applied"): 1,
            ("undecoded", "refused"): 1,
        }
        assert counts(figures.rejections) == {"invalid": 1, "malformed": 1}


async def test_a_type_that_nobody_knows_makes_no_label() -> None:
    async with running_worker() as house:
        await house.publish("made.up", {})
        assert counts(house.worker.metrics.events) == {("undecoded", "refused"): 1}
        assert counts(house.worker.metrics.rejections) == {"unknown-type": 1}


async def test_events_from_clocks_that_are_ahead_are_counted_and_their_senders_told() -> None:
    with capture_logs() as log:
        async with running_worker() as house:
            for seconds in (2, 2.1, 3600):
                word = {"player_id": "p1", "session_id": "s1"}
                await house.publish("player.connected", word, seconds=seconds)
            assert counts(house.worker.metrics.future_dated).total() == 2
    [told] = [one for one in log if one["event"] == "publisher_clock_ahead"]
    assert told["seconds"] == 2.1


async def test_decisions_are_counted_and_how_late_they_were() -> None:
    async with running_worker() as house:
        await house.start_turn()
        await house.disconnect_player()
        await house.advance(37.9)
        figures = house.worker.metrics
        assert not counts(figures.decisions)
        await house.advance(0.3)
        assert counts(figures.decisions) == {("grace-expired", "fold", "adda52"): 1}
        assert (
            observed(figures.lateness_until_made, "count")
            == observed(figures.lateness_until_confirmed, "count")
            == 1
        )
        late = house.payloads("decision.made")[0]["late_ms"] / 1000
        assert observed(figures.lateness_until_made, "sum") == pytest.approx(late)


async def test_a_decision_that_is_confirmed_late_counts_from_when_it_was_due() -> None:
    async with running_worker() as house:
        await house.start_turn(to_call=0)
        await house.advance(19.9)
        house.broker.hold_confirms()
        await house.advance(2)
        figures = house.worker.metrics
        confirms = observed(figures.confirms, "count")
        assert observed(figures.lateness_until_confirmed, "count") == 0
        house.broker.release_confirms()
        await settle()
        assert observed(figures.lateness_until_confirmed, "count") == 1
        assert 1.5 < observed(figures.lateness_until_confirmed, "sum") < 2
        assert observed(figures.confirms, "count") > confirms


async def test_a_decision_that_a_successor_gets_confirmed_counts_from_when_it_was_due() -> None:
    async with running_worker() as house:
        await house.start_turn(to_call=0)
        await house.advance(19.9)
        house.broker.lose_confirms()
        await house.advance(0.3)
        assert counts(house.worker.metrics.decisions).total() == 1
        assert observed(house.worker.metrics.lateness_until_confirmed, "count") == 0
        house.broker.release_confirms()
        await house.kill()
        await house.advance(2)
        house.start()
        await house.worker.ready.wait()
        await settle()
        figures = house.worker.metrics
        assert counts(figures.decisions).total() == 0, "it was made by another"
        assert observed(figures.lateness_until_confirmed, "count") == 1
        assert observed(figures.lateness_until_confirmed, "sum") > 2


async def test_decisions_that_nobody_hears_are_counted() -> None:
    async with running_worker() as house:
        await house.start_turn(to_call=0)
        house.broker.delete("backend")
        await house.advance(21)
        assert counts(house.worker.metrics.unrouted).total() == 1
        assert observed(house.worker.metrics.lateness_until_confirmed, "count") == 0


async def test_seats_are_counted_by_state_wherever_they_come_from() -> None:
    async with running_worker() as house:
        await house.start_turn()
        await house.disconnect_player()
        await house.start_turn("u2", subject="t2/2", player_id="p2")
        assert seats(house) == {State.ACTING: 2}
        await house.advance(21)
        assert seats(house) == {State.BUFFER: 2}
        house.drop_worker_connection("the cable is pulled")
        await settle()
        await house.worker.ready.wait()
        assert seats(house) == {State.BUFFER: 2}
        await house.advance(2.2)
        assert seats(house) == {State.DISCONNECTION_GRACE: 1, State.AUTO_ACTION: 1}
        await house.publish("turn.acted", {"hand_id": "h1", "turn_id": "u1"})
        assert seats(house) == {State.IDLE: 1, State.AUTO_ACTION: 1}


def seats(house: WorkerHarness) -> dict[State, int]:
    [station] = house.worker.supervisors
    return {state: count for state, count in station.seats.items() if count}


def test_seats_are_counted_as_they_are_whatever_happens_to_them() -> None:
    shard = Shard(policies.load_bundled())
    chance = random.Random(7)
    seen = Counter[State]()
    events = [decode(event.body) for event in Mix(900, 900, timeout_share=0.3).events(10**15)]
    for event in events:
        shard.apply(event, event.timestamp)
        if chance.random() < 0.02:
            shard.fire(event.timestamp + 30_000_000)
        if chance.random() < 0.01:
            picture, shard = shard.snapshot(), Shard(policies.load_bundled())
            shard.restore(picture)
        assert +shard.state_counts == counted(shard)
        seen.update(+shard.state_counts)
    assert len(seen) >= 5, "else little has happened"
    shard.fire(events[-1].timestamp + EVICT_AFTER)
    shard.apply(events[0], events[-1].timestamp + 2 * EVICT_AFTER + SWEEP_INTERVAL)
    assert +shard.state_counts == counted(shard)
    assert shard.state_counts[State.IDLE] < seen[State.IDLE]


def counted(shard: Shard) -> Counter[State]:
    known = shard.snapshot().seats.values()
    return Counter(one.value.state for one in known if one is not None)


async def test_leases_are_counted_when_they_are_lost_and_not_when_they_are_handed_over() -> None:
    async with running_worker() as house:
        await house.advance(1)
        house.drop_worker_connection("the cable is pulled")
        await settle()
        await house.worker.ready.wait()
        losses = house.worker.metrics.leases_lost
        assert counts(losses) == {"connection": 1}
        assert observed(house.worker.metrics.restores, "count") == 2
        [station] = house.worker.supervisors
        station.release()
        await house.advance(1)
        assert counts(losses) == {"connection": 1}


async def test_a_shard_that_another_worker_takes_is_counted_as_that() -> None:
    async with running_worker() as house:
        end = house.start_standby()
        await house.advance(1)
        house.broker.force_failover(QUEUE)
        await house.advance(3)
        assert counts(house.worker.metrics.leases_lost) == {"fenced": 1}
        await end()


async def test_an_interruption_and_what_is_delivered_again_are_counted() -> None:
    async with running_worker(Options(commit_batch_size=1)) as house:
        await house.advance(1)
        await house.start_turn()
        await house.kill()
        await house.advance(10)
        house.start()
        await house.worker.ready.wait()
        await house.advance(1)
        figures = house.worker.metrics
        assert counts(figures.outages).total() == 1
        assert counts(figures.redeliveries).total() >= 1
        assert (
            counts(house.worker.metrics.events)["undecoded", "duplicate"]
            == counts(figures.redeliveries).total()
        )


async def test_what_is_not_committed_is_not_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    async def unanswered(*_: object) -> int:
        monkeypatch.undo()
        raise LeaseLostError(LeaseLossReason.BROKER_TIMEOUT, "no answer")

    async with running_worker() as house:
        await house.advance(1)
        monkeypatch.setattr("actors.worker.lease.Journal.commit", unanswered)
        await house.start_turn()
        figures = house.worker.metrics
        assert counts(figures.leases_lost) == {"broker-timeout": 1}
        assert counts(figures.events) == {}
        await house.worker.ready.wait()
        assert counts(figures.events) == {("turn.started", "applied"): 1}
        assert counts(figures.redeliveries).total() == 1


async def test_a_fault_of_ours_is_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    async with running_worker() as house:
        await house.start_turn()

        def broken(*_: object) -> None:
            raise RuntimeError("a bug")

        monkeypatch.setattr("statecharts.machine.step", broken)
        await house.disconnect_player()
        monkeypatch.undo()
        figures = house.worker.metrics
        assert counts(figures.internal_errors).total() == 1
        assert counts(figures.uncovered) == {"failed": 1}
        assert counts(figures.events)["player.disconnected", "refused"] == 1


async def test_groups_and_bytes_of_the_journal_are_counted() -> None:
    async with running_worker() as house:
        figures = house.worker.metrics
        groups, size = figures.commit_batch_size, counts(figures.journal_bytes).total()
        records, covered = observed(groups, "count"), observed(groups, "sum")
        await house.start_turn()
        assert (observed(groups, "count"), observed(groups, "sum")) == (records + 1, covered + 1)
        written = sum(
            len(one.body)
            for one in house.broker.messages(JOURNAL)
            if one.headers.get("epoch") is not None
        )
        assert size < counts(figures.journal_bytes).total() <= written


async def test_no_label_names_a_table_a_player_a_session_a_hand_or_a_turn() -> None:
    async with running_worker() as house:
        ids = {"hand_id": "hand-x", "turn_id": "turn-x", "player_id": "player-x"}
        gone = {"player_id": "player-x", "session_id": "session-x"}
        await house.start_turn(subject="table-x/1", **ids)
        await house.publish("player.disconnected", gone, subject="table-x/1")
        await house.start_turn(subject="table-x/2", **{**ids, "policy": "policy-x"})
        await house.advance(40)
        assert len(house.decisions()) == 1
        page = await scrape(house.worker)
        values = {value for _, labels in samples(page) for _, value in labels}
        assert "grace-expired" in values
        assert not [value for value in values if value.endswith("-x")]


async def test_every_metric_is_documented_with_its_labels() -> None:
    guide = (Path(__file__).parents[4] / "deploy" / "watching.md").read_text()
    rows = re.findall(r"^\| (`(?:seatwarden|process)_[^|]+)\|([^|]*)\|", guide, re.MULTILINE)
    documented = {
        name: set(re.findall(r"\w+", labels))
        for names, labels in rows
        for name in re.findall(r"\w+", names)
    }
    async with running_worker() as house:
        await house.start_turn("u1", to_call=0, turn_seconds=1)
        await house.start_turn("u2", subject="t2/1", format="tournament")
        await house.advance(2)
        page = await scrape(house.worker)
    exported = {}
    for family in text_string_to_metric_families(page.decode()):
        suffix = "_total" if family.type == "counter" else ""
        exported[family.name + suffix] = family.samples[0].labels.keys() - {"le"}
    assert exported == documented
