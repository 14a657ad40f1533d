"""A storm in which half of the players get a grace period, while other tables keep playing."""

import asyncio
import math
import time
from collections.abc import AsyncIterator
from datetime import datetime
from functools import partial
from random import Random
from typing import Any

from seatwarden_client import BettingTurn, Turn
from tests.bench.backend import LONG_TURN_SECONDS, SHORT_TURN_SECONDS, Backend, Table, open_backend
from tests.bench.harness import Counters, Service
from tests.bench.report import Arrival, BenchmarkError, Result

OTHER_TABLES = 50
GRACE_SHOWN_SECONDS = 10
"""A countdown that ends this long after the turn includes the grace period, which takes 18."""


class MixedStorm:
    """The storm's turns, and what their players and those at the other tables saw."""

    def __init__(self, backend: Backend) -> None:
        self.first_deadline = math.inf
        self._backend = backend
        self._rng = Random(1)
        self._checks: list[Arrival] = []
        self._countdowns: dict[str, Arrival] = {}
        """When each grace period was first shown, by table."""
        self._blank: set[str] = set()
        self._grace_turns = 0
        self._charges: list[tuple[float, int]] = []
        """When each of the other tables' turns ended, and the time bank that it was charged."""

    def start_turn(self, number: int, deadline: float) -> None:
        """Start a disconnected player's turn. Every second one faces a bet."""
        self.first_deadline = min(self.first_deadline, deadline)
        table = Table(f"storm-{number}")
        seconds = deadline - time.time()
        if number % 2:
            event = _betting_turn(table, turn_seconds=seconds, to_call=100, connected=False)
            show = partial(self._show_countdown, table.id, deadline)
            turn = self._backend.start(event, decision="fold", on_deadline=show)
            self._backend.spawn(self._backend.await_decision(turn))
            self._grace_turns += 1
        else:
            event = _betting_turn(table, turn_seconds=seconds, to_call=0, connected=False)
            turn = self._backend.start(event, decision="check")
            self._backend.spawn(self._await_check(turn, deadline))

    async def play_other_table(self, table: Table, has_ended: asyncio.Event) -> None:
        """Play turns whose player acts in their time bank, from just before the storm."""
        await asyncio.sleep(self.first_deadline - time.time() - self._rng.uniform(1, 3))
        while not has_ended.is_set():
            event = _betting_turn(
                table,
                turn_seconds=SHORT_TURN_SECONDS,
                to_call=100,
                time_bank_seconds=LONG_TURN_SECONDS,
                connected=True,
            )
            turn = self._backend.start(event, decision=None)
            await asyncio.sleep(SHORT_TURN_SECONDS + self._rng.uniform(0.5, 1))
            turn.act("call")
            self._backend.events += 1
            acted_at = time.time()
            self._charges.append((acted_at, await turn.time_bank_used_ms()))

    def describe(self) -> list[Result]:
        countdowns = self._countdowns.values()
        if not countdowns:
            raise BenchmarkError("no player was shown their grace period")
        end = max(arrival.time for arrival in (*self._checks, *countdowns))
        charges = [ms for acted_at, ms in self._charges if self.first_deadline <= acted_at <= end]
        return [
            Result("worst decision", max(each.lateness_ms for each in self._checks), "ms"),
            Result("latest grace countdown", max(each.lateness_ms for each in countdowns), "ms"),
            Result(f"countdowns that were blank, of {self._grace_turns:,}", len(self._blank)),
            Result("countdowns that never came", self._grace_turns - len(countdowns)),
            Result("other tables: turns that ended in the time bank", len(charges)),
            Result("other tables: those that were not charged", charges.count(0)),
        ]

    async def _await_check(self, turn: Turn, deadline: float) -> None:
        await self._backend.await_decision(turn)
        self._checks.append(Arrival(deadline, time.time()))

    def _show_countdown(self, table_id: str, deadline: float, date: datetime | None) -> None:
        if table_id in self._countdowns:
            return
        if date is None:
            self._blank.add(table_id)
        elif date.timestamp() > deadline + GRACE_SHOWN_SECONDS:
            self._countdowns[table_id] = Arrival(deadline, time.time())


def _betting_turn(table: Table, **fields: Any) -> BettingTurn:
    table.turns += 1
    ids = f"{table.id}-{table.turns}"
    return BettingTurn(
        table_id=table.id, seat=1, player_id=table.player(1), hand_id=ids, turn_id=ids,
        format="cash", street="flop", contributed=50, pots=[450], big_blind=100, stack=10_000,
        **fields,
    )  # fmt: skip


async def play(service: Service, deadlines: AsyncIterator[float]) -> tuple[list[Result], Counters]:
    """Start a turn as each deadline is yielded. Return the results, and what the storm used."""
    await service.start_worker()
    async with open_backend(service) as backend:
        storm = MixedStorm(backend)
        others = [backend.open_table() for _ in range(OTHER_TABLES)]
        number = 0
        async for deadline in deadlines:
            storm.start_turn(number, deadline)
            number += 1

        has_ended = asyncio.Event()
        async with service.measuring("mixed", backend.counts) as usage:
            async with asyncio.TaskGroup() as tables:
                for table in others:
                    tables.create_task(storm.play_other_table(table, has_ended))
                await backend.finish()
                has_ended.set()
            await backend.catch_up(service)
    return storm.describe(), usage
