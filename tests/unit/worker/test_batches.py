"""Batch messages: each event is processed separately and exactly once."""

import asyncio
import json
from collections.abc import Iterable
from itertools import count, islice

import pytest
import structlog

from actors import policy as policies
from actors.broker.slots import routing_key
from actors.broker.topology import DEAD_LETTER_EXCHANGE, ENGINE_EVENTS
from actors.broker.transport import ORIGINAL_PUBLISHER_HEADER, Delivery, Message
from actors.shard.snapshots import ShardSnapshot
from actors.worker.journal import Record, records
from actors.worker.journal.records import RECORD
from actors.worker.options import Options
from actors.worker.poison import MAX_ATTEMPTS, POISON_DELIVERY_COUNT
from actors.worker.processor import DeliveryProcessor
from actors.worker.telemetry.metrics import Metrics
from statecharts.messages import events
from statecharts.messages.batches import CONTENT_TYPE, MAX_EVENTS
from tests.support.telemetry import counts, observed
from tests.support.workers import (
    JOURNAL,
    QUEUE,
    START,
    TURN,
    WorkerHarness,
    encode_event,
    running_worker,
    turn_started,
)

KEY = routing_key("t1")
GROUP_KEY = "32-63"
"""Covers t5 (slot 46) and t1 (slot 55), which have different owners with 5 or 24 shards."""


def batch(elements: Iterable[bytes]) -> bytes:
    return b"[" + b",\n ".join(elements) + b"]"


def dead_letters(harness: WorkerHarness) -> list[tuple[bytes, object]]:
    return [(letter.body, letter.headers["code"]) for letter in harness.dead_letters()]


def deliveries_per_record(harness: WorkerHarness) -> list[int]:
    """Return the number of deliveries in each journal record that has any."""
    parsed = [
        records.parse(message.body)
        for message in harness.broker.messages(JOURNAL)
        if message.kind == RECORD
    ]
    return [
        len(record["dedup_keys"])
        for record in parsed
        if record["dedup_keys"] and not record["all_keys"]
    ]


async def test_invalid_event_is_dead_lettered_individually() -> None:
    async with running_worker() as harness:
        bad = encode_event("turn.acted", "bad", {})
        extension = encode_event("turn.extended", "e2", {"turn_id": "u1", "seconds": 15})
        await harness.publish_raw(batch([b"17", turn_started("u1"), bad, extension]), KEY)
        assert dead_letters(harness) == [(b"17", "malformed"), (bad, "invalid")]
        assert [letter.content_type for letter in harness.dead_letters()] == [
            events.CONTENT_TYPE
        ] * 2
        first, second = harness.payloads("event.refused")
        assert "index 0" in first["detail"]
        assert (second["refused_id"], second["code"]) == ("bad", "invalid")
        await harness.advance(39)
        assert harness.decisions() == [("u1", "fold", "turn-timeout", 38.0)]
        metrics = harness.worker.metrics
        assert counts(metrics.batches).total() == 1
        assert counts(metrics.events) == {
            ("undecoded", "refused"): 2,
            ("turn.started", "applied"): 1,
            ("turn.extended", "applied"): 1,
        }


async def test_invalid_batch_is_one_dead_letter() -> None:
    async with running_worker() as harness:
        oversized, truncated = batch([b"{}"] * (MAX_EVENTS + 1)), batch([turn_started("u1")])[:-1]
        for body in (oversized, truncated, b"[]"):
            await harness.publish_raw(body, KEY)
        assert dead_letters(harness) == [
            (oversized, "too-large"),
            (truncated, "malformed"),
            (b"[]", "malformed"),
        ]
        assert {letter.content_type for letter in harness.dead_letters()} == {CONTENT_TYPE}
        assert len(harness.payloads("event.refused")) == 3
        assert counts(harness.worker.metrics.batches).total() == 0


async def test_misrouted_event_is_rerouted_individually() -> None:
    async with running_worker() as harness:
        await harness.publish_raw(
            batch([turn_started("u1"), turn_started("u2", "t2/1"), turn_started("u3", "t1/2")]), KEY
        )
        assert harness.worker.counts["rerouted"] == 1
        await harness.advance(24)
        assert [turn for turn, *_ in harness.decisions()] == ["u1", "u3", "u2"]
        assert harness.dead_letters() == []


@pytest.mark.parametrize("shards", [1, 5, 8, 24])
async def test_one_shard_handles_each_element_for_a_slot_group(shards: int) -> None:
    invalid = encode_event("turn.acted", "bad", {})
    turns = [turn_started(f"u{table}", f"t{table}/1") for table in (1, 2, 5)]
    async with running_worker(shards=shards) as harness:
        for body in (batch([*turns, b"{}", invalid]), b"[1", turn_started("u6", "t1/2")):
            await harness.publish_raw(body, GROUP_KEY)
        await harness.publish("turn.cancelled", {"turn_id": "u1"})
        await harness.advance(24)
        assert sorted(turn for turn, *_ in harness.decisions()) == ["u2", "u5", "u6"]
        assert sorted(body for body, _ in dead_letters(harness)) == [b"[1", invalid, b"{}"]
        assert harness.worker.counts["rerouted"] == 1


@pytest.mark.parametrize("steps", range(0, 60, 3))
async def test_batch_is_atomic_across_a_crash(steps: int) -> None:
    async with running_worker(Options(all_changes=True)) as harness:
        await harness.advance(1)
        elements = [turn_started(f"u{seat}", f"t1/{seat}") for seat in range(1, 6)]
        publishing = asyncio.create_task(harness.publish_raw(batch([*elements, b"{}"]), KEY))
        for _ in range(steps):
            await asyncio.sleep(0)
        await harness.kill()
        await publishing
        harness.start()
        await harness.advance(24)
        opened = [
            payload["turn_id"]
            for payload in harness.payloads("seat.changed")
            if payload["to"] == "acting"
        ]
        assert list(dict.fromkeys(opened)) == [f"u{seat}" for seat in range(1, 6)]
        refusal_ids = {
            output["id"] for output in harness.outputs if output["type"].endswith("refused.v1")
        }
        assert len(refusal_ids) == 1
        assert set(dead_letters(harness)) == {(b"{}", "malformed")}
        assert len({turn for turn, *_ in harness.decisions()}) == 5


async def test_redelivered_batch_is_skipped() -> None:
    async with running_worker() as harness:
        await harness.publish_raw(batch([turn_started("u1"), b"{}"]), KEY)
        harness.broker.requeue_unacknowledged(QUEUE)
        await harness.advance(24)
        assert harness.worker.counts["duplicate"] == 1
        assert dead_letters(harness) == [(b"{}", "malformed")]
        assert [turn for turn, *_ in harness.decisions()] == ["u1"]


async def test_commit_batch_size_counts_events() -> None:
    same_slot = (f"t{n}" for n in count(1) if routing_key(f"t{n}") == KEY)
    async with running_worker(Options(commit_batch_size=10)) as harness:
        await harness.advance(1)
        await harness.stop()
        for number, table in enumerate(islice(same_slot, 12)):
            turns = [turn_started(f"u{number}-{seat}", f"{table}/{seat}") for seat in (1, 2, 3, 4)]
            await harness.publish_raw(batch(turns) if number % 3 else turns[0], KEY)
        earlier = len(deliveries_per_record(harness))
        harness.restart()
        await harness.advance(1)
        # The messages hold 1, 4, 4, 1, 4, 4, ... events. A commit batch closes at 10 events.
        # The first also has the previous owner's last tick, and the last only a new tick.
        assert deliveries_per_record(harness)[earlier:] == [1 + 4, 4, 4, 1]
        await harness.advance(60)
        assert len({turn for turn, *_ in harness.decisions()}) == 8 * 4 + 4
        assert observed(harness.worker.metrics.commit_batch_size, "sum") >= 36


async def test_commit_batch_is_limited_by_bytes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("actors.worker.lease.MAX_BATCH_BYTES", 1000)
    async with running_worker() as harness:
        await harness.advance(1)
        await harness.stop()
        for number in range(6):
            await harness.publish_raw(batch([turn_started(f"u{number}"), b"1" * 300]), KEY)
        earlier = len(deliveries_per_record(harness))
        harness.restart()
        await harness.advance(1)
        # The first also has the previous owner's last tick.
        assert deliveries_per_record(harness)[earlier:][:3] == [1 + 2, 2, 2]


class FatalError(BaseException):
    """Crashes the worker, because `except Exception` does not catch it."""


def crash_on_event(monkeypatch: pytest.MonkeyPatch, id_: str) -> None:
    """Make workers crash when they decode the event with this id."""
    read = events.decode

    def poison(body: bytes) -> object:
        if json.loads(body)["id"] == id_:
            raise FatalError
        return read(body)

    monkeypatch.setattr(events, "decode", poison)
    monkeypatch.setattr("actors.worker.processor.decode", poison)


async def restart_until_stable(harness: WorkerHarness) -> int:
    """Restart the worker until it stays up, and return the number of crashes."""
    crashes = 0
    while harness.running is not None and harness.running.done():
        assert isinstance(harness.running.exception(), BaseExceptionGroup)
        crashes += 1
        harness.restart()
        await harness.advance(4)
    return crashes


async def test_poison_batch_is_split(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    crash_on_event(monkeypatch, "poison")
    poison = encode_event("seat.vacated", "poison", {"player_id": "p9"})
    async with running_worker(Options(), shards=5) as harness:  # The lease limits retry delays.
        await harness.advance(1)
        await harness.publish_raw(
            batch([turn_started("u1"), poison, turn_started("u2", "t5/2")]), GROUP_KEY
        )
        await harness.publish_raw(
            batch([turn_started("u3", "t1/3"), turn_started("u4", "t1/4")]), KEY
        )
        crashes = await restart_until_stable(harness)
        assert (
            POISON_DELIVERY_COUNT + MAX_ATTEMPTS
            < crashes
            < 3 * (POISON_DELIVERY_COUNT + MAX_ATTEMPTS)
        )
        assert set(dead_letters(harness)) == {(poison, "failed")}
        await harness.advance(60)
        assert sorted(turn for turn, *_ in harness.decisions()) == ["u1", "u2", "u3", "u4"]


async def test_unsplittable_poison_batch_is_dead_lettered_whole(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def poison(_: bytes) -> list[bytes]:
        raise FatalError

    message = batch(
        [turn_started("u1"), encode_event("seat.vacated", "poison", {"player_id": "p9"})]
    )
    async with running_worker(Options()) as harness:  # The lease limits retry delays.
        with monkeypatch.context() as patch:
            crash_on_event(patch, "poison")
            patch.setattr("actors.worker.processor.split", poison)
            await harness.advance(1)
            await harness.publish_raw(message, KEY)
            await restart_until_stable(harness)
            assert set(dead_letters(harness)) == {(message, "failed")}


async def test_refused_element_is_dead_lettered_individually() -> None:
    async with running_worker() as harness:
        early = encode_event("card.chosen", "early", {"hand_id": "h1", "card": "As"})
        discard = {**TURN, "kind": "discard", "cards": ["Kd", "7c"], "turn_id": "u1"}
        start = encode_event("turn.started", "u1", discard)
        late = encode_event("card.chosen", "late", {"hand_id": "h1", "card": "2h"})
        await harness.publish_raw(batch([early, start, late]), KEY)
        assert dead_letters(harness) == [(late, "unknown-card")]


async def test_internal_error_affects_only_one_event(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    read = events.decode

    def faulty(body: bytes) -> object:
        if json.loads(body)["id"] == "u1":
            raise ZeroDivisionError
        return read(body)

    monkeypatch.setattr(events, "decode", faulty)
    async with running_worker() as harness:
        await harness.publish_raw(batch([turn_started("u1"), turn_started("u2", "t1/2")]), KEY)
        assert dead_letters(harness) == [(turn_started("u1"), "failed")]
        await harness.advance(24)
        assert [turn for turn, *_ in harness.decisions()] == ["u2"]
        assert counts(harness.worker.metrics.internal_errors).total() == 1


async def test_repeated_crashes_lose_no_events() -> None:
    async with running_worker(Options(commit_batch_size=3)) as harness:
        await harness.advance(1)
        await harness.stop()
        for number in range(8):
            turns = [turn_started(f"u{number}-{seat}", f"t{number}/{seat}") for seat in (1, 2)]
            key = routing_key(f"t{number}")
            for body in [batch(turns)] if number % 2 else turns:
                await harness.publish_raw(body, key)
        for _ in range(30):
            harness.restart()
            for _ in range(100):
                await asyncio.sleep(0)
            await harness.kill()
            await harness.advance(0.05)
        harness.restart()
        await harness.advance(60)
        assert len({turn for turn, *_ in harness.decisions()}) == 16
        assert harness.dead_letters() == []


def test_split_republishes_elements_and_refuses_malformed_batch() -> None:
    log = structlog.wrap_logger(structlog.ReturnLogger())
    metrics = Metrics()
    processor = DeliveryProcessor(
        policies.load_bundled(), Options(), log, metrics, Record(ShardSnapshot({}, {}))
    )
    message = Delivery(1, ENGINE_EVENTS, KEY, b'[{"id": 1}, 2]')
    assert processor.split_poison_batch(message, START) == [
        Message(ENGINE_EVENTS, "55", body, headers={ORIGINAL_PUBLISHER_HEADER: ""})
        for body in (b'{"id": 1}', b"2")
    ]
    *_, letter = processor.split_poison_batch(Delivery(2, ENGINE_EVENTS, KEY, b"[1"), START)
    assert (letter.exchange, letter.headers["code"], letter.body) == (
        DEAD_LETTER_EXCHANGE,
        "malformed",
        b"[1",
    )
    assert len(processor.deduplicator.uncommitted) == 2
    processor.reporter.committed()
    assert counts(metrics.events) == {("undecoded", "split"): 1, ("undecoded", "refused"): 1}
