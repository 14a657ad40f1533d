"""One backend's queues lose their majority, while the rest of the cluster works."""

import asyncio
import json
import time
from asyncio.subprocess import PIPE, Process
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from functools import partial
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
from tests.support.rabbitmq.proxy import Proxy
from tests.support.service import Service
from tests.system.chaos.plans import POLICY
from tests.system.clients.drivers import install_node_driver

READER = "reader.decisions"
STRANDED_TURNS = 200
"""Their outputs fill every window of the outboxes."""
LEADERLESS_SECONDS = 25
"""Long enough for two attempts to consume to time out."""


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


async def remove_majority(cluster: Cluster, queues: list[str]) -> None:
    """Leave queues with two members, as if declared during a partition, and kill the last node."""
    node, other, lost = cluster.nodes
    for queue in queues:
        call = f"""delete_member(<<"/">>, <<"{queue}">>, '{other.name}')"""
        await asyncio.to_thread(node.eval, f"ok = rabbit_quorum_queue:{call}")
    await asyncio.to_thread(lost.kill)


async def check_connection_stays_usable(connection: Connection) -> None:
    """Exceed a channel's credit with messages for a queue without a leader, and use another."""
    message = Message("", READER, b"")
    stuck = asyncio.gather(*(connection.publish(message) for _ in range(1000)))
    await asyncio.wait([stuck], timeout=2)
    await asyncio.wait_for(check_confirms(connection), 30)
    assert stuck.cancel()
    await asyncio.gather(stuck, return_exceptions=True)


async def test_other_backends_and_the_archive_continue(cluster: Cluster, tmp_path: Path) -> None:
    node = cluster.nodes[0]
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

        async with await aio_pika.connect(node.url) as connection:
            channel = await connection.channel()
            await channel.declare_queue(READER, durable=True, arguments={"x-queue-type": "quorum"})
        publisher = await RabbitTransport(node.url).connect()
        stack.push_async_callback(publisher.close)
        await publisher.publish(Message("", READER, b""))
        leaderless = [*stranded.queues, READER]
        await remove_majority(cluster, leaderless)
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


async def play_python(python: Backend) -> tuple[str, bool]:
    """Return what ended a turn, and whether its player counted as connected."""
    event = betting_turn(turn_id=uuid4().hex, turn_seconds=1, connected=False)
    outcome = await python.engine.start_turn(event)
    return outcome.by, bool(outcome.decision and outcome.decision.connected)


async def play_node(javascript: Process) -> tuple[str, bool]:
    assert javascript.stdout
    since = time.time()
    while True:
        turn = json.loads(await javascript.stdout.readline())
        if turn["started"] > since and turn["by"] != "player" and not turn["card"]:
            return turn["by"], bool(turn["connected"])


async def keep_playing(play: Callable[[], Awaitable[tuple[str, bool]]], end: float) -> str:
    """Return what ended the last turn: a fallback, or a connected player's decision."""
    while True:
        by, is_connected = await play()
        if by != "decision" or (is_connected and time.time() > end):
            return by


async def test_clients_that_reconnect_still_publish_and_query(
    cluster: Cluster, tmp_path: Path
) -> None:
    """A player counts as connected only if their gateway has restated the session."""

    async def expect_decisions(seconds: float) -> None:
        plays = partial(play_python, python), partial(play_node, javascript)
        end = time.time() + seconds
        endings = await asyncio.gather(*(keep_playing(play, end) for play in plays))
        assert endings == ["decision"] * 2

    async def consumed_queues() -> set[str]:
        listed = await asyncio.to_thread(node.ctl, "list_consumers", "queue_name")
        return {name for name in listed.split() if name.startswith(("engine./", "gateway./"))}

    node, _, lost = cluster.nodes
    node_driver = install_node_driver(tmp_path)
    async with AsyncExitStack() as stack:
        settings = {"SEATWARDEN_POLICY": str(POLICY), "SEATWARDEN_SHARDS": "2"}
        worker = await stack.enter_async_context(Service(node.url, settings))
        await worker.wait_for("ready")
        proxy = await stack.enter_async_context(Proxy(node.port))
        url = node.url.replace(f":{node.port}", f":{proxy.port}")
        python = Backend()
        await python.open(stack, url, "python")
        watch(python.gateway, "p1").join("t1", 1)
        javascript = await asyncio.create_subprocess_exec(
            *node_driver, url, "node", "2", stdin=PIPE, stdout=PIPE
        )
        stack.push_async_callback(javascript.communicate)
        stack.callback(javascript.kill)
        await expect_decisions(0)
        queues = await consumed_queues()
        assert len(queues) == 4

        await remove_majority(cluster, sorted(queues))
        proxy.cut()
        await expect_decisions(LEADERLESS_SECONDS)
        assert (await python.time_out("queried")).by == "decision"
        assert not _find(python.to_engine, Decision, "queried")

        await asyncio.to_thread(lost.start)
        while await consumed_queues() != queues:  # noqa: ASYNC110 - there is no event to wait for
            await asyncio.sleep(1)
        await python.expect_decision("repaired")
