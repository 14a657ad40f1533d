"""Batches on the embedded broker: one message, many verdicts, and nothing done twice or never."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from itertools import count, islice
from typing import Any

import pytest
import structlog

from actors import policy as policies
from actors.admin.dead_letters import Filter, fetch_dead_letters, plan_redrive, redrive
from actors.broker.memory import MemoryTransport
from actors.broker.slots import routing_key, slot_of
from actors.broker.topology import DEAD_LETTER_EXCHANGE, DEAD_LETTERS, EVENTS
from actors.broker.transport import Delivery, Message
from actors.shard.shard import Shard
from actors.shard.snapshots import ShardSnapshot
from actors.worker.journal import Record, records
from actors.worker.journal.records import RECORD
from actors.worker.lease import MAX_ATTEMPTS
from actors.worker.messages import REDRIVEN
from actors.worker.options import Options
from actors.worker.processor import POISON_DELIVERY_COUNT, DeliveryProcessor
from actors.worker.telemetry.metrics import Metrics
from statecharts.messages import events
from statecharts.messages.batches import CONTENT_TYPE, MAX_EVENTS
from statecharts.messages.errors import RejectionCode
from statecharts.messages.events import Event
from tests.support.telemetry import counts, observed
from tests.support.workers import (
    JOURNAL,
    QUEUE,
    START,
    TURN,
    WorkerHarness,
    encode_event,
    running_worker,
    settle,
    turn_started,
)

KEY = routing_key("t1")
LOST = {"player_id": "p1", "session_id": "s1"}


def batch(elements: Iterable[bytes]) -> bytes:
    return b"[" + b",\n ".join(elements) + b"]"


def letters(house: WorkerHarness) -> list[tuple[bytes, object]]:
    return [(one.body, one.headers["code"]) for one in house.dead_letters()]


def covered(house: WorkerHarness) -> list[int]:
    """How many messages each record of the journal covers, those that cover none left out."""
    found = [
        records.parse(one.body) for one in house.broker.messages(JOURNAL) if one.kind == RECORD
    ]
    return [len(one["dedup_keys"]) for one in found if one["dedup_keys"] and not one["all_keys"]]


async def test_one_bad_event_does_not_sink_the_others_and_is_a_dead_letter_alone() -> None:
    async with running_worker() as house:
        bad = encode_event("turn.acted", "bad", {})
        lost = encode_event("player.disconnected", "e2", LOST)
        await house.publish_raw(batch([b"17", turn_started("u1"), bad, lost]), KEY)
        assert letters(house) == [(b"17", "malformed"), (bad, "invalid")]
        assert [one.content_type for one in house.dead_letters()] == [events.CONTENT_TYPE] * 2
        first, second = house.payloads("event.refused")
        assert first["detail"].startswith("batch element at index 0: not a JSON object")
        assert (second["refused_id"], second["code"]) == ("bad", "invalid")
        await house.advance(39)
        assert house.decisions() == [("u1", "fold", "grace-expired", 38.0)]
        figures = house.worker.metrics
        assert counts(figures.batches).total() == 1
        assert counts(figures.events) == {
            ("undecoded", "refused"): 2,
            ("turn.started", "applied"): 1,
            ("player.disconnected", "applied"): 1,
        }


async def test_a_batch_that_is_refused_as_a_whole_is_one_dead_letter() -> None:
    async with running_worker() as house:
        many, cut = batch([b"{}"] * (MAX_EVENTS + 1)), batch([turn_started("u1")])[:-1]
        for body in (many, cut, b"[]"):
            await house.publish_raw(body, KEY)
        assert letters(house) == [(many, "too-large"), (cut, "malformed"), (b"[]", "malformed")]
        assert {one.content_type for one in house.dead_letters()} == {CONTENT_TYPE}
        assert len(house.payloads("event.refused")) == 3
        assert counts(house.worker.metrics.batches).total() == 0


async def test_an_event_of_another_slot_is_moved_alone_and_the_others_are_taken_at_once() -> None:
    async with running_worker() as house:
        await house.publish_raw(
            batch([turn_started("u1"), turn_started("u2", "t2/1"), turn_started("u3", "t1/2")]), KEY
        )
        assert house.worker.counts["rerouted"] == 1
        await house.advance(24)
        assert [turn for turn, *_ in house.decisions()] == ["u1", "u3", "u2"]
        assert house.dead_letters() == []


@pytest.mark.parametrize("steps", range(0, 60, 3))
async def test_a_worker_that_dies_at_a_batch_leaves_all_of_it_or_nothing(steps: int) -> None:
    async with running_worker(Options(all_changes=True)) as house:
        await house.advance(1)
        elements = [turn_started(f"u{seat}", f"t1/{seat}") for seat in range(1, 6)]
        publishing = asyncio.create_task(house.publish_raw(batch([*elements, b"{}"]), KEY))
        for _ in range(steps):
            await asyncio.sleep(0)
        await house.kill()
        await publishing
        house.start()
        await house.advance(24)
        opened = [one["turn_id"] for one in house.payloads("seat.changed") if one["to"] == "acting"]
        assert list(dict.fromkeys(opened)) == [f"u{seat}" for seat in range(1, 6)]
        told = {one["id"] for one in house.outputs if one["type"].endswith("refused.v1")}
        assert len(told) == 1
        assert set(letters(house)) == {(b"{}", "malformed")}
        assert len({turn for turn, *_ in house.decisions()}) == 5


async def test_a_batch_that_comes_again_is_known_as_a_whole() -> None:
    async with running_worker() as house:
        await house.publish_raw(batch([turn_started("u1"), b"{}"]), KEY)
        house.broker.requeue_unacknowledged(QUEUE)
        await house.advance(24)
        assert house.worker.counts["duplicate"] == 1
        assert letters(house) == [(b"{}", "malformed")]
        assert [turn for turn, *_ in house.decisions()] == ["u1"]


async def test_no_more_is_taken_together_than_a_group_and_the_rest_of_a_batch() -> None:
    same_slot = (f"t{n}" for n in count(1) if routing_key(f"t{n}").startswith(f"{slot_of('t1')}."))
    async with running_worker(Options(commit_batch_size=10)) as house:
        await house.advance(1)
        await house.stop()
        for number, table in enumerate(islice(same_slot, 12)):
            turns = [turn_started(f"u{number}-{seat}", f"{table}/{seat}") for seat in (1, 2, 3, 4)]
            await house.publish_raw(batch(turns) if number % 3 else turns[0], KEY)
        earlier = len(covered(house))
        house.restart()
        await house.advance(1)
        # Of 1, 4, 4, 1, 4, 4 ... events: until there are 10.
        assert covered(house)[earlier:] == [4, 4, 4]
        await house.advance(60)
        assert len({turn for turn, *_ in house.decisions()}) == 8 * 4 + 4
        assert observed(house.worker.metrics.commit_batch_size, "sum") >= 36


async def test_large_batches_are_not_taken_together(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("actors.worker.lease.MAX_BATCH_BYTES", 1000)
    async with running_worker() as house:
        await house.advance(1)
        await house.stop()
        for number in range(6):
            await house.publish_raw(batch([turn_started(f"u{number}"), b"1" * 300]), KEY)
        earlier = len(covered(house))
        house.restart()
        await house.advance(1)
        assert max(covered(house)[earlier:]) == 2


class DeathError(BaseException):
    """What no worker survives."""


def dies_of(monkeypatch: pytest.MonkeyPatch, id_: str) -> None:
    """Have workers die when they read an event."""
    read = events.from_json_value

    def deadly(raw: Any) -> Event:
        if isinstance(raw, dict) and raw.get("id") == id_:
            raise DeathError
        return read(raw)

    monkeypatch.setattr(events, "from_json_value", deadly)


async def survive(house: WorkerHarness) -> int:
    """Start workers again and again until one lives; returns how many have died."""
    deaths = 0
    while house.running is not None and house.running.done():
        assert isinstance(house.running.exception(), BaseExceptionGroup)
        deaths += 1
        house.restart()
        await house.advance(4)
    return deaths


async def test_a_batch_that_ends_every_worker_is_taken_apart_and_only_the_one_event_parked(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    dies_of(monkeypatch, "deadly")
    deadly = encode_event("seat.vacated", "deadly", {"player_id": "p9"})
    async with running_worker() as house:
        await house.advance(1)
        await house.publish_raw(
            batch([turn_started("u1"), deadly, turn_started("u2", "t1/2")]), KEY
        )
        await house.publish_raw(
            batch([turn_started("u3", "t1/3"), turn_started("u4", "t1/4")]), KEY
        )
        deaths = await survive(house)
        assert (
            POISON_DELIVERY_COUNT + MAX_ATTEMPTS
            < deaths
            < 3 * (POISON_DELIVERY_COUNT + MAX_ATTEMPTS)
        )
        assert set(letters(house)) == {(deadly, "failed")}
        await house.advance(60)
        assert sorted(turn for turn, *_ in house.decisions()) == ["u1", "u2", "u3", "u4"]


async def test_a_batch_that_cannot_even_be_taken_apart_is_parked_and_may_be_redriven(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def deadly(_: bytes) -> list[bytes]:
        raise DeathError

    whole = batch([turn_started("u1"), encode_event("seat.vacated", "deadly", {"player_id": "p9"})])
    async with running_worker() as house:
        with monkeypatch.context() as broken:
            dies_of(broken, "deadly")
            broken.setattr("actors.worker.processor.split", deadly)
            await house.advance(1)
            await house.publish_raw(whole, KEY)
            await survive(house)
            assert set(letters(house)) == {(whole, "failed")}
        await house.advance(1)
        assert await redriven(house, Filter()) >= 1
        assert house.broker.depth(DEAD_LETTERS) == 0
        await house.advance(60)
        assert [turn for turn, *_ in house.decisions()] == ["u1"]


async def redriven(house: WorkerHarness, wanted: Filter) -> int:
    connection = await MemoryTransport(house.broker).connect()
    async with fetch_dead_letters(connection, wanted) as held:
        for letter in held.letters:
            assert letter.routing_key == KEY
        plan = plan_redrive(held.letters, wanted, house.clock.now(), include_redriven=False)
        done = await redrive(connection, held.consumer, plan.to_send)
    await connection.close()
    await settle()
    return done


async def test_the_letter_of_an_event_of_a_batch_is_redriven_as_one_event() -> None:
    async with running_worker() as house:
        early = encode_event("card.chosen", "early", {"hand_id": "h1", "card": "As"})
        discard = {**TURN, "kind": "discard", "cards": ["Kd", "7c"], "turn_id": "u1"}
        begin = encode_event("turn.started", "u1", discard)
        late = encode_event("card.chosen", "late", {"hand_id": "h1", "card": "2h"})
        await house.publish_raw(batch([early, begin, late]), KEY)
        assert letters(house) == [(late, "unknown-card")]
        assert await redriven(house, Filter(codes=(RejectionCode.UNKNOWN_CARD,))) == 1
        assert [(one.body, one.headers["seatwarden-redriven"]) for one in house.dead_letters()] == [
            (late, 1)
        ]


async def test_a_fault_of_ours_over_one_event_leaves_the_others(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    read = events.from_json_value

    def faulty(raw: Any) -> Event:
        if raw["id"] == "u1":
            raise ZeroDivisionError
        return read(raw)

    monkeypatch.setattr(events, "from_json_value", faulty)
    async with running_worker() as house:
        await house.publish_raw(batch([turn_started("u1"), turn_started("u2", "t1/2")]), KEY)
        assert letters(house) == [(turn_started("u1"), "failed")]
        await house.advance(24)
        assert [turn for turn, *_ in house.decisions()] == ["u2"]
        assert counts(house.worker.metrics.internal_errors).total() == 1


async def test_many_deaths_over_the_same_batches_cost_none_of_their_events() -> None:
    async with running_worker(Options(commit_batch_size=3)) as house:
        await house.advance(1)
        await house.stop()
        for number in range(8):
            turns = [turn_started(f"u{number}-{seat}", f"t{number}/{seat}") for seat in (1, 2)]
            key = routing_key(f"t{number}")
            for body in [batch(turns)] if number % 2 else turns:
                await house.publish_raw(body, key)
        for _ in range(30):
            house.restart()
            for _ in range(100):
                await asyncio.sleep(0)
            await house.kill()
            await house.advance(0.05)
        house.restart()
        await house.advance(60)
        assert len({turn for turn, *_ in house.decisions()}) == 16
        assert house.dead_letters() == []


def test_a_batch_is_taken_apart_unread_and_refused_where_that_cannot_be() -> None:
    log = structlog.wrap_logger(structlog.ReturnLogger())
    figures = Metrics()
    intake = DeliveryProcessor(
        Shard(policies.load_bundled()),
        Options(),
        log,
        figures,
        Record(ShardSnapshot({}, {})),
        START,
    )
    # Bytes that are no UTF-8 were replaced, each by three: as it is, the key fits into no message.
    key = "55." + 250 * "\N{REPLACEMENT CHARACTER}"
    whole = Delivery(1, EVENTS, key, b'[{"id": 1}, 2]', headers={REDRIVEN: 3})
    assert intake.split_poison_batch(whole, START) == [
        Message(EVENTS, "55.apart", body, headers={REDRIVEN: 3}) for body in (b'{"id": 1}', b"2")
    ]
    *_, letter = intake.split_poison_batch(Delivery(2, EVENTS, KEY, b"[1"), START)
    assert (letter.exchange, letter.headers["code"], letter.body) == (
        DEAD_LETTER_EXCHANGE,
        "malformed",
        b"[1",
    )
    assert len(intake.drain_dedup_keys()) == 2
    intake.report_committed()
    assert counts(figures.events) == {("undecoded", "split"): 1, ("undecoded", "refused"): 1}
