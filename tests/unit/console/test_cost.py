"""What looking costs: nothing before somebody looks, and nothing is done twice."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

import pytest

from actors.broker.memory import MemoryTransport
from actors.console.projections.view import View
from actors.console.projections.watch import Watch
from tests.support.workers import House, a_house, settle
from tests.unit.console.asking import LOG, Shown, shown
from tests.unit.console.now import in_state

if TYPE_CHECKING:
    from actors.broker.transport import Connection


class Quiet:
    """A connection on which nothing may be said."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self.closed = asyncio.Event()

    def __getattr__(self, name: str) -> Any:
        assert name not in ("publish", "declare", "consume", "delete", "unbind"), name
        return getattr(self._connection, name)

    async def close(self) -> None:
        await self._connection.close()
        self.closed.set()


class QuietTransport:
    def __init__(self, house: House) -> None:
        self._transport = MemoryTransport(house.broker)
        self.made: list[Quiet] = []

    async def connect(self) -> Any:
        self.made.append(Quiet(await self._transport.connect()))
        return self.made[-1]


async def test_nothing_is_asked_before_somebody_looks_nor_written_nor_kept_afterwards() -> None:
    async with a_house() as house:
        await house.turn()
        await house.pass_time(1)
        transport = QuietTransport(house)
        watch = Watch(transport, lambda: house.policies, house.clock, LOG, looks_for=0.3)
        running = asyncio.create_task(watch.run())
        view = View(watch, kept=0)
        await settle()
        assert transport.made == []
        for times in (1, 2):
            page = Shown(None, watch, view)  # type: ignore[arg-type]
            await page.now_when(in_state("acting"))
            assert len(transport.made) == times
            await transport.made[-1].closed.wait()
            assert watch.shards == []
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


async def test_what_has_not_changed_is_not_decoded_again(monkeypatch: pytest.MonkeyPatch) -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn(connected=False)
        await house.pass_time(21)
        told = await page.now_when(in_state("buffer"))
        monkeypatch.setattr("actors.console.projections.seats.told_seat", None)
        await house.pass_time(1)  # records go on, with ticks and seats that did not change
        assert (await page.view.now())["seats"] == told["seats"]
