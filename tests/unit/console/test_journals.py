"""A shard followed from the middle of its journal is the shard as its owner knows it."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any

import pytest

from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.topology import Layout
from actors.broker.transport import Queue, Topology
from actors.console.projections import journals
from actors.console.projections.breath import Breath
from actors.console.projections.journals import ShardFollower
from actors.console.projections.rows import Rows, turn_id, until
from statecharts.base.states import State
from statecharts.model.seat import SnapshotError
from tests.support.workers import JOURNAL, House, a_house, settle

if TYPE_CHECKING:
    from collections.abc import AsyncIterator


@asynccontextmanager
async def followed(house: House, since: int) -> AsyncIterator[ShardFollower]:
    """Follow from an offset: the embedded broker's streams know no times."""
    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(journals, "to_datetime", lambda _: since)
        patched.setattr(journals, "QUIET", 0.05)
        patched.setattr(journals, "AGAIN", 0.01)
        connection = await MemoryTransport(house.broker).connect()
        known = house.policies
        one = ShardFollower(Layout(1, 1), 0, lambda: known, house.clock, Breath())
        running = asyncio.create_task(one.run(connection))
        async with asyncio.timeout(60):
            while not one.is_settled:  # noqa: ASYNC110 - as those do who ask
                await asyncio.sleep(0.01)
        try:
            yield one
        finally:
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)
            await connection.close()


async def played(house: House) -> None:
    for number in range(12):
        await house.turn(f"u{number}", f"t{number}/1", player_id=f"p{number}", connected=False)
        await house.pass_time(3)
        if number % 3 == 0:
            acted = {"hand_id": "h1", "turn_id": f"u{number}"}
            await house.publish("turn.acted", acted, subject=f"t{number}/1")


async def test_wherever_it_begins_it_comes_to_the_same() -> None:
    async with a_house() as house:
        await played(house)
        end = len(house.broker.messages(JOURNAL))
        found = []
        for since in (0, 1, end // 3, end // 2, end - 5, end - 2, end - 1, end, end + 10):
            async with followed(house, since) as one:
                assert one.problem is None
                assert one.rows is not None
                await settle()  # it is shown when it is as of two seconds ago, and goes on
                await settle()
                found.append(
                    {key: (turn_id(row), until(row)) for key, row in one.rows.seats.items()}
                )
                assert set(one.rows.tables) == {f"t{number}" for number in range(12)}
                counts = {state: one.rows.count(state) for state in State}
                assert counts == dict(house.worker.stations[0].seats)
        assert all(one == found[0] for one in found)
        assert len(found[0]) == 12


async def test_what_comes_later_is_laid_over() -> None:
    async with a_house() as house:
        await house.turn()
        await house.pass_time(2)
        async with followed(house, 0) as one:
            rows = one.rows
            assert rows is not None
            await house.pass_time(30)
            await settle()
            assert one.rows is rows
            assert rows.count(State.ACTING) == 0
            assert rows.count(State.AUTO_ACTION) == 1
            assert rows.sign_of_life is not None
            assert house.clock.now() - rows.sign_of_life < 2_000_000


async def test_a_journal_whose_beginning_is_lost_is_told() -> None:
    async with a_house() as house:
        await played(house)
        other = House()
        small = MemoryBroker(house.clock)
        connection = await MemoryTransport(small).connect()
        newest = house.broker.messages(JOURNAL)[-4:]
        most = sum(len(one.body) for one in newest)
        stream = Queue(JOURNAL, "stream", max_bytes=most)
        await connection.declare(Topology(queues=(stream,)))
        for message in house.broker.messages(JOURNAL):
            await connection.publish(message)
        other.broker = small
        async with followed(other, 0) as one:
            assert one.rows is None
            assert "has lost records that are still needed" in (one.problem or "")


# -- Rows


def record(**changes: Any) -> dict[str, Any]:
    plain: dict[str, Any] = {
        "owner": ["a", 1], "sign_of_life": 2, "seats": [], "seats_gone": [], "tables": [],
        "tables_gone": [], "policies": {},
        "facts": {"resets": [], "interruptions": [], "storms": [], "mark": 1},
    }  # fmt: skip
    return plain | changes


def row(state: str = "idle", seq: int = 1, touched: int = 1) -> list[Any]:
    return [touched, None, [2, "t1", 1, state, seq, None, *[[]] * 10]]


def rows() -> Rows:
    return Rows(House().policies)


async def test_a_row_that_says_nothing_new_leaves_the_old_one() -> None:
    one = rows()
    one.lay(record(seats=[row()]))
    first, facts = one.seats["t1", 1], one.facts
    one.lay(record(seats=[row(touched=9)], facts={**record()["facts"], "mark": 5}))
    assert one.seats["t1", 1] is first
    assert one.facts is facts
    one.lay(record(seats=[row(seq=2)]))
    assert one.seats["t1", 1] is not first


async def test_who_is_gone_is_counted_no_more() -> None:
    one = rows()
    one.lay(record(seats=[row("buffer")], tables=[["t1", 1]]))
    assert (one.count(State.BUFFER), len(one.tables)) == (1, 1)
    one.lay(record(seats=[row("acting")]))
    assert (one.count(State.BUFFER), one.count(State.ACTING)) == (0, 1)
    one.lay(record(seats_gone=[["t1", 1], ["t9", 9]], tables_gone=["t1", "t9"]))
    assert [one.count(state) for state in State] == [0] * len(State)
    assert (one.seats, one.tables) == ({}, {})


@pytest.mark.parametrize(
    "plain",
    [{}, record(seats=[row("asleep")]), record(seats=[[1]]), record(facts={}),
     record(policies={"x": {"name": 1}}), record(owner=[1])],
)  # fmt: skip
async def test_what_is_no_record_is_an_error_that_is_expected(plain: dict[str, Any]) -> None:
    with pytest.raises((LookupError, TypeError, ValueError, SnapshotError)):
        rows().lay(plain)
