"""The console shows the whole service, whoever works."""

from __future__ import annotations

import asyncio
import json

import pytest

from actors.admin import resharding
from actors.admin.resharding import Resharding
from actors.broker.memory import MemoryTransport
from actors.broker.topology import Layout
from actors.broker.transport import Message
from actors.console.projections import watch as watching
from actors.worker.journal.records import RECORD
from tests.support.workers import JOURNAL, QUEUE, House, a_house
from tests.unit.console.asking import shown
from tests.unit.console.now import at_rest, in_state


async def test_two_workers_one_is_killed_and_its_seats_go_on(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("actors.worker.supervisor.REBALANCE_SECONDS", 0.02)
    monkeypatch.setattr(watching, "SURVEY_EVERY", 0.01)
    house = House(shards=2)
    await house.listen()
    stop = asyncio.Event()
    workers = {name: house.another(name) for name in ("a", "b")}
    running = {name: asyncio.create_task(worker.run(stop)) for name, worker in workers.items()}
    async with shown(house) as page:
        await page.now_when(
            lambda now: at_rest(now) and {one["owner"] for one in now["shards"]} == {"a", "b"}
        )
        for table in ("t1", "t2", "t3", "t4"):
            await house.turn(f"u-{table}", f"{table}/1", connected=False)
        await house.pass_time(21)
        told = await page.now_when(lambda now: in_state("buffer", 4)(now) and now["workers"] == 2)
        assert {one["shard"] for one in told["seats"]} == {0, 1}
        running["a"].cancel()
        await asyncio.gather(running["a"], return_exceptions=True)
        await house.pass_time(4)
        told = await page.now_when(in_state("disconnection_grace", 4))
        assert {one["owner"] for one in told["shards"]} == {"b"}
        await house.pass_time(20)
        await page.now_when(lambda now: in_state("auto_action", 4)(now) and now["workers"] == 1)
        assert len(house.decisions()) == 4
        stop.set()
        await running["b"]


async def test_what_a_former_owner_writes_does_not_count() -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn()
        await house.pass_time(2)
        await page.now_when(in_state("acting"))
        connection = await MemoryTransport(house.broker).connect()
        last = [one for one in house.broker.messages(JOURNAL) if one.kind == RECORD][-1]
        forged = json.loads(last.body)
        forged["seats"] = [
            [row[0], None, [*row[2][:3], "buffer", *row[2][4:]]] for row in forged["seats"]
        ]
        number = int(last.headers["number"]) + 100  # it does not follow
        headers = {**last.headers, "number": number}
        body = json.dumps(forged).encode()
        await connection.publish(Message("", JOURNAL, body, kind=RECORD, headers=headers))
        # A successor's marker: from there on the owner's records are void.
        house.broker.usurp(QUEUE)
        await house.turn("u2", "t2/1")
        await house.pass_time(3)
        told = await page.now_when(in_state("acting", 2))
        assert told["states"]["buffer"] == 0
        await connection.close()


async def test_another_number_of_shards_is_followed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resharding, "WATCH_SECONDS", 0.1)
    async with a_house() as house, shown(house) as page:
        await house.turn()
        await house.turn("u2", "t2/5")
        await house.pass_time(1)
        await page.now_when(in_state("acting", 2))
        await house.stop()
        transport = MemoryTransport(house.broker)
        change = Resharding(transport, house.policies, house.clock, house.options, house.log)
        assert await change.run(5) == Layout(2, 5)
        house.restart()
        await house.worker.ready.wait()
        await house.pass_time(2)
        told = await page.now_when(
            lambda now: at_rest(now) and len(now["shards"]) == 5 and now["states"]["acting"] == 2
        )
        assert {one["owner"] for one in told["shards"]} == {"worker"}
