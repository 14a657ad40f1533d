"""The demo on the in-memory broker, in accelerated time."""

from __future__ import annotations

import asyncio
import json
from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Any

import pytest

from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.topology import DECISIONS, EVENTS, shared_topology
from actors.broker.transport import Binding, ConnectionLostError, Exchange, Message, Queue, Topology
from actors.demo import game, records, script
from actors.demo.engine import Engine, run_in_virtual_time
from actors.demo.events import InputEvent
from actors.demo.live import LiveRun, NoWorkerError, RunRecorder, ScaledClock, run_embedded_worker
from actors.demo.runner import START
from actors.policy import load_bundled
from actors.shard.shard import Shard
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND

KNOWN = load_bundled()
RECORDS = {record.name: record for record in records.load_bundled_hands()}
A_FEW = game.deal_balanced(
    [RECORDS[name] for name in ("made 4", "made 9", "real 1", "crazy_pineapple 2")], 4
)


def engine() -> Engine:
    return Engine(
        A_FEW, run="test", seed=3, pace=script.ACCELERATED, policy=KNOWN.default, start=START
    )


async def play_embedded(speed: float) -> RunRecorder:
    one, tally, clock = engine(), RunRecorder(), ScaledClock(START, speed)
    clock.hold(one.next_time())
    async with run_embedded_worker(KNOWN, clock) as connection:
        await LiveRun(one, connection, clock, [tally], clock.hold).run()
    return tally


def _by_table(lines: Iterable[bytes]) -> dict[str, list[bytes]]:
    """Sort them by table: which of two is heard first in a moment is the machine's affair."""
    found: dict[str, list[bytes]] = defaultdict(list)
    for line in lines:
        found[json.loads(line).get("subject", "").partition("/")[0]].append(line)
    return found


@pytest.mark.parametrize("speed", [400, 3000])
async def test_the_embedded_run_is_the_rehearsed_one_at_any_speed(speed: float) -> None:
    rehearsed = RunRecorder()
    for each in run_in_virtual_time(engine(), Shard(KNOWN)):
        if isinstance(each, InputEvent):
            rehearsed.sent(each)
        else:
            rehearsed.received(each.cloudevent())
    tally = await play_embedded(speed)
    assert _by_table(tally.lines) == _by_table(rehearsed.lines)
    assert len(tally.decisions) == len(rehearsed.decisions) > 0
    comparison = tally.compare(KNOWN)
    assert (comparison.differences, comparison.gap_ms) == ([], 0)


class Pretender:
    """A service of a test: decides at once, and always the same, whatever is asked."""

    def __init__(self, broker: MemoryBroker, answer: Mapping[str, Any] | None) -> None:
        self._transport = MemoryTransport(broker)
        self._answer = answer
        self._tasks: set[asyncio.Task[Any]] = set()

    async def start(self) -> None:
        self._connection = await self._transport.connect()
        await self._connection.declare(
            Topology(
                exchanges=(Exchange(EVENTS), Exchange(DECISIONS)),
                queues=(Queue("pretender"),),
                bindings=(Binding("pretender", EVENTS),),
            )
        )
        await self._connection.consume("pretender", self._take, prefetch=0)

    def _take(self, delivery: Any) -> None:
        event = json.loads(delivery.body)
        if self._answer is None or event["type"] != f"seatwarden.{Trigger.TURN_STARTED}.v1":
            return
        table, _, seat = event["subject"].partition("/")
        data = {
            "table_id": table,
            "seat": int(seat),
            "turn_id": event["data"]["turn_id"],
            "deadline": event["time"],
            **self._answer,
        }
        decision = {**event, "type": "seatwarden.decision.made.v1", "data": data}
        message = Message(DECISIONS, "decision.made.x.1", json.dumps(decision).encode())
        task = asyncio.ensure_future(self._connection.publish(message))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)


async def play_with(answer: Mapping[str, Any] | None) -> RunRecorder:
    one, tally, clock = engine(), RunRecorder(), ScaledClock(START, 5000)
    broker = MemoryBroker(clock)
    pretender = Pretender(broker, answer)
    await pretender.start()
    connection = await MemoryTransport(broker).connect()
    clock.hold(one.next_time())
    await LiveRun(one, connection, clock, [tally], clock.hold).run()
    return tally


async def test_what_simulate_decides_otherwise_is_told() -> None:
    tally = await play_with({"action": "fold", "rule": "grace-expired"})
    differences = tally.compare(KNOWN).differences
    assert differences
    assert all(difference.endswith("only the service decides") for difference in differences)


async def test_a_service_that_says_nothing_is_told_and_ends_the_demo_all_the_same() -> None:
    tally = await play_with(None)
    differences = tally.compare(KNOWN).differences
    assert differences
    assert all("the service decides nothing" in difference for difference in differences)


async def test_decisions_about_other_tables_are_let_pass() -> None:
    elsewhere = {"table_id": "elsewhere", "action": "fold", "rule": "grace-expired"}
    tally = await play_with(elsewhere)
    assert not tally.decisions


async def test_without_a_service_the_demo_says_what_to_run() -> None:
    clock = ScaledClock(START, 5000)
    connection = await MemoryTransport(MemoryBroker(clock)).connect()
    with pytest.raises(NoWorkerError, match="seatwarden run"):
        await LiveRun(engine(), connection, clock, [], clock.hold).run()


async def test_where_all_workers_have_stopped_it_says_the_same() -> None:
    clock = ScaledClock(START, 5000)
    connection = await MemoryTransport(MemoryBroker(clock)).connect()
    await connection.declare(shared_topology())
    with pytest.raises(NoWorkerError, match="no worker is there: run `seatwarden run`"):
        await LiveRun(engine(), connection, clock, [], clock.hold).run()


async def test_a_lost_connection_ends_the_demo_even_while_it_waits() -> None:
    clock = ScaledClock(START, 1)
    broker = MemoryBroker(clock)
    await Pretender(broker, None).start()
    connection = await MemoryTransport(broker).connect()
    asyncio.get_running_loop().call_later(0.1, broker.stop)
    with pytest.raises(ConnectionLostError):
        await LiveRun(engine(), connection, clock, [], clock.hold).run()


async def test_a_paced_clock_waits_for_what_is_held() -> None:
    clock = ScaledClock(START, 1000)
    clock.hold(START + SECOND)
    await asyncio.sleep(0.01)
    for _ in range(10):
        clock.now()
        await asyncio.sleep(0.002)
    assert clock.now() == START + SECOND
    clock.hold(None)
    await clock.wait(asyncio.Event(), START + 2 * SECOND)
    assert clock.now() >= START + 2 * SECOND


async def test_a_paced_clock_loses_no_deadline_when_the_process_stands_still() -> None:
    clock = ScaledClock(START, 1000)
    await asyncio.sleep(0.05)  # 50 s of its time, at which nobody looks
    assert clock.now() <= START + SECOND
