"""The order of publishing while confirms are slow."""

import asyncio
import json
from collections import Counter
from collections.abc import AsyncIterator, Iterable
from itertools import count
from unittest.mock import Mock

import pytest

from actors.broker.topology import AUDIT, DEAD_LETTER_EXCHANGE, DECISIONS, ENGINE_EVENTS
from actors.broker.transport import Message, PublishResult
from actors.worker.outbox.changes import ChangeBatcher
from actors.worker.outbox.lanes import GATEWAY_WINDOW, MAX_WINDOW, URGENT_WINDOW, Copy, Lane
from actors.worker.outbox.outbox import MAX_REFUSALS, Outbox
from actors.worker.storm import LULL, Storm
from actors.worker.telemetry.metrics import Metrics
from statecharts.base.time import to_rfc3339
from tests.support.clock import VirtualClock
from tests.support.workers import START

DECISION = Message(DECISIONS, "decision.made.t1", json.dumps({"time": to_rfc3339(0)}).encode())
REROUTED = Message(ENGINE_EVENTS, "55", b"{}")
COUNTDOWN = Message(DECISIONS, "seat.changed.t1", b"{}")
BATCH = Message(DECISIONS, "seat.changes.%.%.%", b"[{}]", bcc=("gateway.a",))
ENGINE_BATCH = Message(DECISIONS, "seat.changes.%.%.a", b"[{}]")
RECORD = Message("", AUDIT, b"")
REFUSAL = [Message(DECISIONS, "event.refused.t1", b"{}"), Message(DEAD_LETTER_EXCHANGE, "", b"1")]


class SlowBroker:
    """An outbox whose publishes are confirmed only while `confirming` is set."""

    def __init__(self) -> None:
        broker = Mock(publish=self.publish, positions=count(1), answered=Counter())
        self.clock = VirtualClock(START)
        self.storm = Storm(self.clock)
        self.outbox = Outbox(
            broker, broker, Mock(), Metrics(), self.clock, self.storm, ChangeBatcher()
        )
        self.confirming = asyncio.Event()
        self._published: list[Message] = []

    async def publish(self, message: Message) -> PublishResult:
        self._published.append(message)
        await self.confirming.wait()
        return PublishResult.CONFIRMED

    async def commit(
        self, messages: list[Message], uncommitted: Iterable[Message] = ()
    ) -> list[Message]:
        """Commit messages, start the next commit, and return what is published as a result."""
        self._published = []
        self.outbox.add(messages)
        self.outbox.mark_committed()
        self.outbox.add(uncommitted)
        for _ in range(20):
            await asyncio.sleep(0)
        return self._published


@pytest.fixture
async def slow() -> AsyncIterator[SlowBroker]:
    slow = SlowBroker()
    task = asyncio.create_task(slow.outbox.run(lambda: None))
    yield slow
    task.cancel()
    await asyncio.wait([task])


async def test_urgent_messages_do_not_wait_for_earlier_confirms(slow: SlowBroker) -> None:
    assert len(await slow.commit(100 * [COUNTDOWN])) == MAX_WINDOW
    assert await slow.commit([DECISION, COUNTDOWN, REROUTED]) == [DECISION, REROUTED]


async def test_decisions_in_flight_do_not_starve_other_messages(slow: SlowBroker) -> None:
    await slow.commit(URGENT_WINDOW * [DECISION])
    assert await slow.commit([COUNTDOWN]) == [COUNTDOWN]


async def test_other_messages_wait_while_further_decisions_are_committed(slow: SlowBroker) -> None:
    assert await slow.commit([COUNTDOWN, DECISION], uncommitted=[DECISION]) == [DECISION]
    assert await slow.commit([]) == [COUNTDOWN, DECISION]


async def test_other_messages_wait_for_another_shards_storm(slow: SlowBroker) -> None:
    slow.storm.record_decisions(START, has_more=True)
    assert await slow.commit([COUNTDOWN, RECORD, DECISION]) == [DECISION]
    slow.clock.advance(LULL)
    assert await slow.commit([]) == [COUNTDOWN, RECORD]


async def test_decision_does_not_wait_for_batches_of_changes(slow: SlowBroker) -> None:
    assert len(await slow.commit(2 * URGENT_WINDOW * [BATCH])) == URGENT_WINDOW
    assert await slow.commit([DECISION]) == [DECISION]


async def test_storm_lets_few_batches_into_the_channel_ahead_of_its_decisions(
    slow: SlowBroker,
) -> None:
    """Each commit of a storm has a batch for each gateway, and a channel sends in order."""
    slow.storm.record_decisions(START, has_more=True)
    published = []
    for _ in range(10):
        published += await slow.commit([DECISION, *20 * [BATCH], ENGINE_BATCH])
    assert published.count(DECISION) == 10
    assert published.count(ENGINE_BATCH) == 10
    assert published.count(BATCH) == GATEWAY_WINDOW

    slow.confirming.set()
    for _ in range(200 // GATEWAY_WINDOW):
        published += await slow.commit([])
    assert published.count(BATCH) == 200


async def test_single_change_does_not_overtake_a_batch(slow: SlowBroker) -> None:
    await slow.commit(URGENT_WINDOW * [BATCH])
    assert await slow.commit([BATCH, COUNTDOWN]) == []


async def test_storm_holds_nothing_back_from_a_lease_that_waits(slow: SlowBroker) -> None:
    slow.storm.record_decisions(START, has_more=True)
    slow.confirming.set()
    assert await slow.commit(3 * MAX_WINDOW * [COUNTDOWN]) == []
    await asyncio.wait_for(slow.outbox.flush(), 30)
    assert len(slow.outbox) == 0


def test_retry_is_not_held_back() -> None:
    lane = Lane(DECISIONS, recipient=None, answered=0)
    rejected = Copy(1, DECISION, committed_at=0)
    lane.failed.append(rejected)
    lane.retry_failed()
    lane.put(Copy(2, COUNTDOWN, committed_at=0))
    assert lane.take(only_urgent=True) == [rejected]


async def test_refusals_hold_up_nothing_and_are_bounded(slow: SlowBroker) -> None:
    await slow.commit(MAX_REFUSALS * REFUSAL)
    await asyncio.wait_for(slow.outbox.wait_for_capacity(), 30)
    assert await slow.commit([*REFUSAL, RECORD, DECISION]) == [RECORD, DECISION]
    assert len(slow.outbox) == 2 * MAX_REFUSALS + 2


async def test_no_output_overtakes_a_decision(slow: SlowBroker) -> None:
    await slow.commit(URGENT_WINDOW * [DECISION])
    assert await slow.commit([DECISION, BATCH, COUNTDOWN, RECORD]) == [RECORD]


async def test_stuck_decisions_do_not_stop_the_shard(slow: SlowBroker) -> None:
    await slow.commit((URGENT_WINDOW + 1) * [DECISION])
    async with asyncio.timeout(30):
        await slow.outbox.wait_for_capacity()
