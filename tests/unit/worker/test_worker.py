"""End-to-end behavior of a worker on the in-memory broker, in virtual time."""

import asyncio
from itertools import takewhile

import pytest

from actors.broker.memory import MemoryTransport
from actors.broker.slots import routing_key
from actors.broker.topology import AUDIT, DEAD_LETTERS, DECISIONS, shared_topology
from actors.broker.transport import Binding, Queue, Topology
from actors.worker.journal import Journal, Record
from actors.worker.options import Options
from actors.worker.outbox import lanes
from actors.worker.ticks import TICK_TYPE, probe_message
from tests.support.workers import QUEUE, running_worker, settle, turn_started


async def test_disconnected_player_folds_after_grace_period() -> None:
    async with running_worker() as harness:
        await harness.start_turn()
        await harness.disconnect_player()
        await harness.advance(37.9)
        assert harness.decisions() == []
        await harness.advance(0.3)
        assert harness.decisions() == [("u1", "fold", "grace-expired", 38.0)]
        states = [(payload["from"], payload["to"]) for payload in harness.payloads("seat.changed")]
        assert states == [
            ("acting", "buffer"),
            ("buffer", "disconnection_grace"),
            ("disconnection_grace", "auto_action"),
        ]


async def test_next_owner_finishes_an_interrupted_tick() -> None:
    async with running_worker(Options(commit_batch_size=1)) as harness:
        for number in range(10):
            await harness.start_turn(f"u{number}", f"t{number}/1", to_call=0)
        await harness.advance(22.9)
        harness.clock.advance(200_000)
        for _ in takewhile(lambda _: not harness.decisions(), range(1000)):
            await asyncio.sleep(0)
        await harness.kill()
        assert 0 < len(harness.decisions()) < 5
        await harness.advance(10)  # The outage must not postpone the rest of the tick.
        harness.start()
        await harness.advance(1)
        decided = {(turn, deadline) for turn, _, _, deadline in harness.decisions()}
        assert decided == {(f"u{number}", 23.0) for number in range(10)}


async def test_decisions_overtake_an_outbox_backlog(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lanes, "MAX_WINDOW", 1)
    async with running_worker() as harness:
        for number in range(3):
            await harness.start_turn(f"u{number}", f"t{number}/1", to_call=0)
        await harness.advance(21)
        harness.outputs.clear()
        await harness.advance(3)
        kinds = [output["type"].split(".")[1] for output in harness.outputs]
        assert kinds[2:] == ["decision", "decision", "seat", "seat"]


async def test_processed_deliveries_are_acknowledged() -> None:
    async with running_worker() as harness:
        await harness.start_turn()
        await harness.publish("turn.acted", {"hand_id": "h1", "turn_id": "u1"})
        await harness.advance(5)
        await harness.stop()
        assert harness.broker.depth(QUEUE) <= 1, "at most the tick is left"


async def test_all_changes_publishes_routine_transitions() -> None:
    async with running_worker(Options(all_changes=True)) as harness:
        await harness.start_turn()
        assert [payload["to"] for payload in harness.payloads("seat.changed")] == ["acting"]


async def test_refused_message_is_dead_lettered_and_reported() -> None:
    async with running_worker() as harness:
        await harness.publish_raw(b"\xff{", "55")
        await harness.start_turn()
        letters = harness.dead_letters()
        assert [(letter.body, letter.headers["code"]) for letter in letters] == [
            (b"\xff{", "malformed")
        ]
        assert set(letters[0].headers) == {"code", "detail", "received"}
        assert [payload["code"] for payload in harness.payloads("event.refused")] == ["malformed"]
        await harness.advance(24)
        assert [turn for turn, *_ in harness.decisions()] == ["u1"], "the next one is unaffected"


async def test_misrouted_event_is_rerouted_and_applied() -> None:
    async with running_worker() as harness:
        await harness.publish_raw(turn_started(turn_seconds=5, to_call=0), routing_key("another"))
        await harness.advance(9)
        assert harness.worker.counts["rerouted"] == 1
        assert harness.decisions() == [("u1", "check", "turn-timeout", 8.0)]


async def test_gateway_reset_disconnects_its_sessions() -> None:
    async with running_worker() as harness:
        await harness.publish("player.connected", {"player_id": "p1", "session_id": "s1"})
        await harness.start_turn(to_call=0)
        await harness.advance(1)
        await harness.publish("gateway.reset", {"gateway": "/engine"}, subject="-", key="all")
        await harness.advance(38)  # The clock stops for 15 s, and the buffer runs.
        assert [rule for _, _, rule, _ in harness.decisions()] == ["check-available"]


@pytest.mark.parametrize(("seconds", "has_backlog"), [(2, True), (6, True), (6, False)])
async def test_gateway_survives_an_outage_and_expires_when_it_dies(
    seconds: int, has_backlog: bool
) -> None:
    async with running_worker() as harness:

        async def send_heartbeats(count: int) -> None:
            for _ in range(count):
                await harness.publish("gateway.heartbeat", {"ttl_seconds": 2.5}, key="all")
                await harness.advance(1)

        await harness.start_spare_gateway()
        await harness.publish("player.connected", {"player_id": "p1", "session_id": "s1"})
        await harness.start_turn(to_call=0)
        await send_heartbeats(2)
        await harness.kill()
        await (send_heartbeats if has_backlog else harness.advance)(seconds)
        harness.start()
        if not has_backlog:
            await harness.advance(5)  # The client's longest reconnect delay. It then restates.
            await harness.publish("gateway.reset", {"gateway": "/engine"}, key="all")
            await harness.publish("player.connected", {"player_id": "p1", "session_id": "s2"})
        await send_heartbeats(2)
        assert harness.worker.counts["gateway_expiries"] == 0
        await harness.kill()
        harness.start()
        await harness.advance(45)
        assert harness.worker.counts["gateway_expiries"] == 1
        assert [payload["connected"] for payload in harness.payloads("decision.made")] == [False]


async def test_state_and_deadlines_survive_a_lost_connection() -> None:
    async with running_worker() as harness:
        await harness.start_turn()
        await harness.disconnect_player()
        await harness.advance(10)
        harness.drop_worker_connection("network failure")
        await settle()
        await harness.advance(29.1)
        [(*decision, deadline)] = harness.decisions()
        assert decision == ["u1", "fold", "grace-expired"]
        assert 38 <= deadline <= 39, "the clock stops at the last tick"


async def test_unconfirmed_decision_is_republished_unchanged() -> None:
    async with running_worker() as harness:
        await harness.start_turn(to_call=0)
        await harness.advance(22.9)
        harness.broker.hold_confirms()
        await harness.advance(0.3)
        harness.drop_worker_connection("closed before the confirm")
        harness.broker.release_confirms()
        await harness.advance(1)
        decisions = [
            output for output in harness.outputs if output["type"] == "seatwarden.decision.made.v1"
        ]
        assert len(decisions) == 2
        assert all(decision == decisions[0] for decision in decisions)


@pytest.mark.parametrize("seconds", [0.0, 5.0, 19.98, 20.0, 21.0, 24.0, 37.97, 38.0])
async def test_killed_worker_resumes_from_journal(seconds: float) -> None:
    async with running_worker() as harness:
        await harness.start_turn()
        await harness.disconnect_player()
        await harness.advance(seconds)
        await harness.kill()
        harness.start()
        await settle()
        await harness.advance(39.1 - seconds)
        [(*decision, deadline)] = set(harness.decisions())
        assert decision == ["u1", "fold", "grace-expired"]
        assert 38 <= deadline <= 39, "the clock stops at the last tick"
        ids = [
            output["id"]
            for output in harness.outputs
            if output["type"] == "seatwarden.decision.made.v1"
        ]
        assert len(set(ids)) == 1


async def test_full_consumer_queue_does_not_block_decisions() -> None:
    async with running_worker() as harness:
        bounded = Queue("bounded", max_bytes=1)
        binding = Binding(bounded.name, DECISIONS, "event.refused.#")
        await harness.declare(Topology(queues=(bounded,), bindings=(binding,)))
        for number in range(3):
            await harness.publish_raw(f"{number}".encode(), "55")
        await harness.start_turn(to_call=0)
        await harness.advance(24)
        assert [turn for turn, *_ in harness.decisions()] == ["u1"]


@pytest.mark.parametrize("queue", [AUDIT, DEAD_LETTERS])
async def test_message_waits_for_a_deleted_queue(
    queue: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("actors.worker.outbox.stalls.DROP_AFTER", 0)
    async with running_worker() as harness, asyncio.timeout(30):
        harness.broker.delete(queue)
        await harness.publish_raw(b"{", "55")
        await harness.advance(5)
        await harness.declare(shared_topology())
        while not harness.broker.depth(queue):
            await harness.advance(0.05)
            await asyncio.sleep(0.05)


@pytest.mark.parametrize("is_deleted", [False, True])
async def test_only_a_recreated_queue_is_data_loss(is_deleted: bool) -> None:
    async with running_worker() as harness:
        await harness.start_turn(to_call=0, turn_seconds=1)
        standby = await MemoryTransport(harness.broker).connect()
        await standby.publish(probe_message(QUEUE))  # The last delivery, which then expires.
        await settle()
        await harness.kill()
        if is_deleted:
            harness.broker.delete(QUEUE)
        await harness.advance(2)
        harness.start()
        await harness.advance(5)
        assert harness.worker.counts["shard_gaps"] == is_deleted
        assert bool(harness.decisions()) != is_deleted


async def test_internal_error_in_step_abandons_turn(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with running_worker() as harness:
        await harness.start_turn()

        def broken(*_: object, **_keywords: bool) -> None:
            raise RuntimeError("a bug")

        monkeypatch.setattr("statecharts.machine.step", broken)
        await harness.disconnect_player()
        monkeypatch.undo()
        assert [payload["code"] for payload in harness.payloads("event.refused")] == ["failed"]
        assert [payload["reason"] for payload in harness.payloads("turn.uncovered")] == ["failed"]
        assert [letter.headers["code"] for letter in harness.dead_letters()] == ["failed"]
        await harness.start_turn("u2", to_call=0)
        await harness.advance(24)
        assert [turn for turn, *_ in harness.decisions()] == ["u2"]


async def test_turn_after_a_handover_is_not_postponed() -> None:
    async with running_worker() as harness:
        stop_standby = harness.start_standby()
        await harness.advance(40)
        await harness.stop()
        await harness.advance(1)
        await harness.start_turn(to_call=0)
        await harness.advance(23.2)
        assert harness.decisions() == [("u1", "check", "turn-timeout", 64.0)]
        assert harness.payloads("decision.made")[0]["late_ms"] < 100
        assert [
            payload
            for payload in harness.payloads("seat.changed")
            if payload["trigger"] == "outage"
        ] == []
        await stop_standby()


@pytest.mark.parametrize("body", [b"", b"worker-0-0-1", b"\xff"])
async def test_forged_tick_has_no_effect(body: bytes) -> None:
    async with running_worker() as harness:
        await harness.start_turn()
        await harness.forge_tick(body)
        await harness.advance(22.9)
        assert harness.decisions() == []
        await harness.advance(0.2)
        assert harness.decisions() == [("u1", "fold", "turn-timeout", 23.0)]


async def test_internal_error_in_decoding_refuses_only_that_event(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with running_worker() as harness:

        def broken(_: bytes) -> None:
            raise RuntimeError("a bug")

        monkeypatch.setattr("actors.worker.processor.decode", broken)
        await harness.start_turn("u1")
        monkeypatch.undo()
        assert [letter.headers["code"] for letter in harness.dead_letters()] == ["failed"]
        assert [payload["code"] for payload in harness.payloads("event.refused")] == ["failed"]
        await harness.start_turn("u2", to_call=0)
        await harness.advance(24)
        assert [turn for turn, *_ in harness.decisions()] == ["u2"]


async def test_nothing_is_published_or_acknowledged_before_its_commit(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    commit, may_commit = Journal.commit, asyncio.Event()

    async def held_commit(journal: Journal, record: Record) -> int:
        await may_commit.wait()
        return await commit(journal, record)

    async with running_worker(Options(lease_seconds=60)) as harness:
        await harness.start_turn(to_call=0, turn_seconds=0.5, connected=False)
        audited = harness.broker.depth(AUDIT)
        monkeypatch.setattr(Journal, "commit", held_commit)
        await harness.advance(0.6)
        assert (harness.decisions(), harness.broker.depth(AUDIT)) == ([], audited)
        assert [message.kind for message in harness.broker.messages(QUEUE)] == [None, TICK_TYPE]
        may_commit.set()
        await settle()
        assert len(harness.decisions()) == 1
