"""One backend's queues lose their majority, while the rest of the cluster works."""

import asyncio
from collections.abc import Iterator
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from pathlib import Path
from uuid import uuid4

import aio_pika
import pytest

from actors.broker.failover import check_confirms
from actors.broker.node import Installation
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import DECISIONS
from actors.broker.transport import Connection, Message
from seatwarden_client import Decision, Engine, Gateway, Outcome, OutputEvent, SeatChanged
from tests.support.archiver import archiver_process, new_archive, wait_for_record
from tests.support.clients import betting_turn, until, watch
from tests.support.rabbitmq.cluster import Cluster, clustered
from tests.support.service import Service
from tests.system.chaos.plans import POLICY

READER = "reader.decisions"
STRANDED_TURNS = 200
"""Their outputs fill every window of the outboxes."""


@pytest.fixture
def cluster(installation: Installation) -> Iterator[Cluster]:
    with clustered(installation) as cluster:
        yield cluster


@dataclass
class Backend:
    """An engine and a gateway, with what their queues have delivered."""

    engine: Engine = field(init=False)
    gateway: Gateway = field(init=False)
    to_engine: list[OutputEvent] = field(default_factory=list)
    to_gateway: list[OutputEvent] = field(default_factory=list)

    async def open(self, stack: AsyncExitStack, url: str, name: str) -> None:
        engine = Engine(url, name=name, on_event=self.to_engine.append, drain_seconds=1)
        gateway = Gateway(url, name=name, on_event=self.to_gateway.append, drain_seconds=1)
        self.engine = await stack.enter_async_context(engine)
        self.gateway = await stack.enter_async_context(gateway)

    @property
    def queues(self) -> list[str]:
        return [f"engine.{self.engine.source}", f"gateway.{self.gateway.source}"]

    async def time_out(self, table_id: str) -> Outcome:
        """Play the turn of a player who has disconnected."""
        with watch(self.gateway, "p1") as session:
            session.join(table_id, 1)
        turn = betting_turn(table_id=table_id, turn_id=uuid4().hex, turn_seconds=1)
        return await self.engine.start_turn(turn)

    async def expect_decision(self, table_id: str) -> Decision:
        """Play a turn whose decision and countdown must arrive without the help of a query."""
        outcome = await self.time_out(table_id)
        assert outcome.by == "decision"
        await until(lambda: _find(self.to_gateway, SeatChanged, table_id))
        await until(lambda: _find(self.to_engine, SeatChanged, table_id))
        await until(lambda: _find(self.to_engine, Decision, table_id))
        [decision] = _find(self.to_engine, Decision, table_id)
        assert isinstance(decision, Decision)
        return decision


def _find(events: list[OutputEvent], kind: type[OutputEvent], table_id: str) -> list[OutputEvent]:
    return [event for event in events if isinstance(event, kind) and event.table_id == table_id]


async def check_connection_stays_usable(connection: Connection) -> None:
    """Exceed a channel's credit with messages for a queue without a leader, and use another."""
    message = Message("", READER, b"")
    stuck = asyncio.gather(*(connection.publish(message) for _ in range(1000)))
    await asyncio.wait([stuck], timeout=2)
    await asyncio.wait_for(check_confirms(connection), 30)
    assert stuck.cancel()
    await asyncio.gather(stuck, return_exceptions=True)


async def test_other_backends_and_the_archive_continue(cluster: Cluster, tmp_path: Path) -> None:
    node, other, lost = cluster.nodes
    healthy, stranded = Backend(), Backend()
    async with AsyncExitStack() as stack:
        archive = stack.enter_context(new_archive(tmp_path / "archive.db"))
        settings = {"SEATWARDEN_POLICY": str(POLICY), "SEATWARDEN_SHARDS": "2"}
        worker = await stack.enter_async_context(Service(node.url, settings))
        await worker.wait_for("ready")
        await stack.enter_async_context(archiver_process(node.url, str(tmp_path / "archive.db")))
        await healthy.open(stack, node.url, "healthy")
        await stranded.open(stack, node.url, "stranded")
        await asyncio.gather(healthy.expect_decision("a"), stranded.expect_decision("b"))

        # Like queues that were declared during a partition, these are left with two members.
        async with await aio_pika.connect(node.url) as connection:
            channel = await connection.channel()
            await channel.declare_queue(READER, durable=True, arguments={"x-queue-type": "quorum"})
        publisher = await RabbitTransport(node.url).connect()
        stack.push_async_callback(publisher.close)
        await publisher.publish(Message("", READER, b""))
        leaderless = [*stranded.queues, READER]
        for queue in leaderless:
            call = f"""delete_member(<<"/">>, <<"{queue}">>, '{other.name}')"""
            await asyncio.to_thread(node.eval, f"ok = rabbit_quorum_queue:{call}")
        await asyncio.to_thread(lost.kill)
        await healthy.expect_decision("after-the-loss")
        mark = len(worker.log_lines())
        await check_connection_stays_usable(publisher)

        await asyncio.gather(*(stranded.time_out(f"b{n}") for n in range(STRANDED_TURNS)))
        watch(stranded.gateway, "p2").join("shared", 2)
        for table_id in ("shared", "own"):
            decision = await healthy.expect_decision(table_id)
            await wait_for_record(archive, decision.event_id)
        await worker.wait_for("outputs_stalled")
        blamed = {line["recipient"] for line in worker.logged("outputs_stalled")}
        assert {stranded.engine.source, stranded.gateway.source} <= blamed

        # A queue that receives everything leaves the engines only their queries.
        async with await aio_pika.connect(node.url) as connection:
            channel = await connection.channel()
            await (await channel.get_queue(READER, ensure=False)).bind(DECISIONS, "#")
        outcome = await healthy.time_out("read")
        assert outcome.decision
        await wait_for_record(archive, outcome.decision.event_id)

        # The runbook's remedy.
        await asyncio.gather(
            *(asyncio.to_thread(node.ctl, "delete_queue", queue) for queue in leaderless)
        )
        await stranded.open(stack, node.url, "restarted")
        await asyncio.gather(healthy.expect_decision("c"), stranded.expect_decision("d"))
        assert not worker.logged("lease_lost", after=mark)
        assert not worker.logged("connection_lost", after=mark)
