"""Watching and playing on the embedded broker."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest

from actors import policy as policies
from actors.broker.clock import SystemClock, VirtualClock
from actors.broker.memory import MemoryBroker, MemoryConnection, MemoryTransport
from actors.broker.slots import routing_key
from actors.broker.topology import DECISIONS, EVENTS, LAYOUT
from actors.broker.transport import (
    Binding,
    Connection,
    Delivery,
    Exchange,
    Message,
    Published,
    Queue,
    Topology,
)
from actors.cli.conform import Wanted, judge
from actors.cli.settings import Settings
from actors.contract.conformance.checker import Checker
from actors.contract.conformance.listening import EXCHANGES, CannotJudge
from actors.contract.conformance.playing import Play
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.watching import watch
from actors.shard.shard import Shard
from statecharts.base.time import SECOND, to_rfc3339
from tests.unit.contract.conformance.backend import BETTING, ENGINE, GATEWAY, START

KNOWN = policies.bundled()


class World:
    """A broker in memory on which nothing takes time, and a backend's connection to it."""

    def __init__(self) -> None:
        self.clock = VirtualClock(START)
        self.broker = MemoryBroker(self.clock)
        self.transport = MemoryTransport(self.broker)
        self.checker = Checker(Role.BOTH)
        self.stop = asyncio.Event()
        self.decisions: list[dict[str, Any]] = []
        self.backend: Connection
        self._number = 0

    async def settle(self) -> None:
        """Let everything be delivered that is on its way."""
        for _ in range(60):
            await asyncio.sleep(0)

    async def passes(self, seconds: float) -> None:
        """Let time pass, in steps."""
        for _ in range(round(seconds / 0.5)):
            self.clock.advance(SECOND // 2)
            await self.settle()

    async def say(
        self, name: str, seat: int | None = 1, source: str = ENGINE, **data: object
    ) -> Published:
        """Publish an event of table t1."""
        self._number += 1
        event = {
            "specversion": "1.0",
            "id": f"e{self._number}",
            "source": source,
            "type": f"seatwarden.{name}.v1",
            "time": to_rfc3339(self.clock.now()),
            "subject": "t1" if seat is None else f"t1/{seat}",
            "data": data,
        }
        answer = await self.backend.publish(
            Message(EVENTS, routing_key("t1"), json.dumps(event).encode())
        )
        await self.settle()
        return answer

    async def listens(self) -> None:
        """Have the backend read decisions."""
        bindings = (Binding("mine", DECISIONS, "decision.made.#"),)
        await self.backend.declare(Topology(queues=(Queue("mine"),), bindings=bindings))
        await self.backend.consume("mine", self._put, prefetch=100)

    def _put(self, delivery: Delivery) -> None:
        self.decisions.append(json.loads(delivery.body))

    def rules(self) -> list[Rule]:
        """Return what is broken by now."""
        return [finding.rule for finding in self.checker.findings(self.clock.now())]


@asynccontextmanager
async def playing() -> AsyncIterator[World]:
    """Have the service's part played."""
    world = World()
    world.backend = await world.transport.connect()
    connection = await world.transport.connect()
    play = Play(connection, world.checker, Shard(KNOWN), world.clock, stamps=False)
    task = asyncio.create_task(play.run(None, world.stop))
    await world.settle()
    try:
        yield world
    finally:
        world.stop.set()
        await task


@asynccontextmanager
async def watching() -> AsyncIterator[World]:
    """Watch, where the service has been."""
    world = World()
    world.backend = await world.transport.connect()
    connection = await world.transport.connect()
    await connection.declare(EXCHANGES)
    how = watch(connection, world.checker, world.clock, None, world.stop, stamps=False)
    task = asyncio.create_task(how)
    await world.settle()
    try:
        yield world
    finally:
        world.stop.set()
        await task


def turn(turn_id: str = "u1") -> dict[str, Any]:
    return {"hand_id": "h1", "turn_id": turn_id, "player_id": "p1", **BETTING}


async def lost_on_his_turn(world: World) -> None:
    who: dict[str, Any] = {"player_id": "p1", "session_id": "s1"}
    await world.say("player.connected", source=GATEWAY, **who)
    await world.say("turn.started", **turn())
    await world.passes(1)
    await world.say("player.disconnected", source=GATEWAY, **who)
    await world.passes(40)


async def test_it_decides_as_the_service_does_and_tells_each_decision_twice() -> None:
    async with playing() as world:
        await world.listens()
        await lost_on_his_turn(world)
        first, second = world.decisions
        assert first == second
        assert (first["data"]["action"], first["data"]["rule"]) == ("fold", "grace-expired")
        await world.say("turn.acted", **turn(), action="fold", by="decision")
        await world.passes(10)
        assert world.rules() == []


async def test_who_carries_out_both_is_told_so() -> None:
    async with playing() as world:
        await world.listens()
        await lost_on_his_turn(world)
        for _ in world.decisions:
            await world.passes(0.5)
            await world.say("turn.acted", **turn(), action="fold", by="decision")
        assert world.rules() == [Rule.DECISION_TWICE]


async def test_who_binds_no_queue_is_told_so() -> None:
    async with playing() as world:
        await lost_on_his_turn(world)
        assert world.rules() == [Rule.DECISION_UNHEARD]


async def test_a_refusal_of_the_machines_is_told() -> None:
    async with playing() as world:
        await world.say("turn.started", **turn(), policy="none of ours")
        assert world.rules() == [Rule.REFUSED]
        await world.say("turn.started", **{**turn("u2"), "to_call": 1.5})
        assert world.rules() == [Rule.FLOAT_MONEY, Rule.REFUSED]


async def test_it_does_not_play_beside_the_service() -> None:
    world = World()
    connection = await world.transport.connect()
    await connection.declare(Topology(queues=(Queue(LAYOUT, "stream", max_bytes=10**9),)))
    play = Play(connection, world.checker, Shard(KNOWN), world.clock, stamps=False)
    with pytest.raises(CannotJudge, match="has been on this virtual host"):
        await play.run(None, world.stop)


async def test_two_do_not_play_side_by_side() -> None:
    async with playing() as world:
        connection = await world.transport.connect()
        other = Play(connection, world.checker, Shard(KNOWN), world.clock, stamps=False)
        with pytest.raises(CannotJudge, match="another conform --play is on this virtual host"):
            await other.run(None, world.stop)
        await connection.close()
        await world.say("turn.started", **turn())
        assert world.checker.heard == 1


async def test_watching_needs_no_more_than_to_bind() -> None:
    """It declares no exchange, which a user who may only listen is not allowed."""
    world = World()
    connection = await world.transport.connect()
    await connection.declare(Topology(exchanges=(Exchange(EVENTS, "topic"),)))
    with pytest.raises(CannotJudge, match=r"seatwarden\.decisions.*run the service"):
        await watch(connection, world.checker, world.clock, None, world.stop, stamps=False)


async def test_watching_hears_backend_and_service() -> None:
    async with watching() as world:
        await world.say("turn.started", **turn())
        await world.passes(20)
        data = {"table_id": "t1", "seat": 1, "turn_id": "u1", "action": "fold"}
        decision = {"type": "seatwarden.decision.made.v1", "data": data}
        body = json.dumps(decision).encode()
        await world.backend.publish(Message(DECISIONS, "decision.made.t1.1", body))
        await world.passes(10)
        await world.say("turn.acted", **turn(), action="call", by="player")
        assert world.checker.heard == 2
        assert world.rules() == [Rule.DECISION_IGNORED]


async def test_watching_needs_the_exchanges() -> None:
    world = World()
    connection = await world.transport.connect()
    with pytest.raises(CannotJudge, match="run the service on this broker first"):
        await watch(connection, world.checker, world.clock, None, world.stop, stamps=False)


@pytest.mark.parametrize("plays", [True, False])
async def test_what_was_heard_before_the_connection_was_lost_is_kept(plays: bool) -> None:
    broker = MemoryBroker()
    transport = MemoryTransport(broker)
    backend = await transport.connect()
    await backend.declare(EXCHANGES)
    wanted = Wanted(Role.BOTH, "", plays, None)
    task = asyncio.create_task(judge(transport, SystemClock(), Settings(), KNOWN, wanted))
    message = Message(EVENTS, "4.table-7", b"{}")
    for _ in range(1000):
        if await backend.publish(message) is Published.CONFIRMED:  # else nobody listens yet
            break
    for _ in range(60):
        await asyncio.sleep(0)
    broker.cut(next(one for one in broker.connections if one is not backend), "pulled")
    checker, fault, now = await task
    assert str(fault) == "pulled"
    assert [finding.rule for finding in checker.findings(now)] == [Rule.MALFORMED]
    assert isinstance(backend, MemoryConnection)
    await backend.close()
