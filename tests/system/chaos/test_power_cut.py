"""The broker loses its unsynced writes while the Python clients play."""

import asyncio
import itertools
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack, ExitStack
from pathlib import Path
from time import monotonic
from typing import NamedTuple

import pytest

from actors.archive.queries import coverage
from actors.broker.node import Installation, home
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.streams import subscribe
from actors.broker.topology import DECISIONS, Layout
from actors.broker.transport import Binding, Message, Queue, Topology
from seatwarden_client import Engine, Gateway
from statecharts.messages.batches import load_all
from tests.support.archiver import archiver_process, new_archive
from tests.support.clients import betting_turn, watch
from tests.support.rabbitmq.nodes import Node
from tests.support.service import Service
from tests.system.chaos.disks import Disk, DiskUnavailableError, temporary_disk
from tests.system.chaos.harness import TIMEOUT_SECONDS
from tests.system.chaos.plans import POLICY

LAYOUT = Layout(2)
TABLES = 24
TURN_SECONDS = 2
EXTRA_SECONDS = 2.5
"""The buffer and the grace period that the policy gives a disconnected player in a small pot."""
TOLERANCE_SECONDS = 0.05
READER = "reader"


class Turn(NamedTuple):
    table: int
    is_absent: bool
    started: float
    seconds: float
    by: str


@pytest.fixture
def host(installation: Installation) -> Iterator[tuple[Node, Disk]]:
    """Provide a running node whose data is on a disk of its own."""
    with ExitStack() as stack:
        node = Node(stack.enter_context(home(installation)))
        try:
            disk = stack.enter_context(temporary_disk(node.directory / "mnesia"))
        except DiskUnavailableError as error:
            pytest.skip(str(error))
        stack.callback(node.kill)
        node.start()
        disk.sync()
        yield node, disk


async def play(engine: Engine, gateway: Gateway, table: int, turns: list[Turn]) -> None:
    """Play turns in which nobody acts. The player is disconnected in every other one."""
    await asyncio.sleep(table / TABLES * 4)
    for number in itertools.count():
        is_absent = (number + table) % 2 == 0
        table_id = f"t{table}-{number}"  # At the same seat, a new turn would close a restored one.
        session = watch(gateway, "p1")
        session.join(table_id, 1)
        started = monotonic()
        turn = engine.start_turn(betting_turn(table_id=table_id, turn_seconds=TURN_SECONDS))
        if is_absent:
            session.close()
        outcome = await turn
        turns.append(Turn(table, is_absent, started, monotonic() - started, outcome.by))
        session.close()


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(TIMEOUT_SECONDS):
        while not condition():  # noqa: ASYNC110 - there is no event to wait for
            await asyncio.sleep(0.2)


async def read_decisions(url: str) -> dict[tuple[str, str], set[tuple[str, str, str]]]:
    """Return the distinct decisions of each turn."""
    decisions = defaultdict(set)
    connection = await RabbitTransport(url).connect()
    await connection.publish(Message("", READER, b""))
    async with subscribe(connection, READER, prefetch=0) as reader:
        while body := (await reader.next(TIMEOUT_SECONDS)).body:
            for event in load_all(body):
                data = event["data"]
                decision = event["id"], data["action"], data["deadline"]
                decisions[data["table_id"], data["turn_id"]].add(decision)
    await connection.close()
    return decisions


@pytest.mark.parametrize("is_new", [False, True], ids=["established", "just-installed"])
async def test_power_cut(host: tuple[Node, Disk], is_new: bool, tmp_path: Path) -> None:
    (node, disk), turns = host, list[Turn]()

    async def play_until_decided_since(start: float) -> None:
        def decided() -> set[int]:
            return {turn.table for turn in turns if turn.by == "decision" and turn.started > start}

        await until(lambda: len(decided()) == TABLES)

    async with AsyncExitStack() as stack:
        settings = {"SEATWARDEN_POLICY": str(POLICY), "SEATWARDEN_SHARDS": str(LAYOUT.shards)}
        worker = await stack.enter_async_context(Service(node.url, settings))
        await worker.wait_for("ready")
        archive = stack.enter_context(new_archive(tmp_path / "archive.db"))
        archiver = archiver_process(node.url, str(archive.path))
        await (await stack.enter_async_context(archiver)).wait_for("archive_ready")
        connection = await RabbitTransport(node.url).connect()
        binding = Binding(READER, DECISIONS, "decision.made.#")
        await connection.declare(Topology(queues=(Queue(READER),), bindings=(binding,)))
        await connection.close()
        engine = await stack.enter_async_context(Engine(node.url))
        gateway = await stack.enter_async_context(Gateway(node.url))
        watch(gateway, "bystander").join("elsewhere", 1)  # Otherwise a hold can begin.
        tasks = await stack.enter_async_context(asyncio.TaskGroup())
        for table in range(TABLES):
            stack.callback(tasks.create_task(play(engine, gateway, table, turns)).cancel)

        if not is_new:
            await play_until_decided_since(0)
            await asyncio.to_thread(disk.sync)
        await play_until_decided_since(0 if is_new else monotonic())
        for step in (node.kill, disk.lose_power, node.start):
            await asyncio.to_thread(step)
        await play_until_decided_since(monotonic())

        def archived_gaps() -> set[tuple[str, str | None]]:
            with archive.read() as db:
                return {(gap.reason, gap.queue) for gap in coverage(db).gaps}

        lost = {("journal_rolled_back", LAYOUT.queue(shard)) for shard in range(LAYOUT.shards)}
        logged = [(line["reason"], line["queue"]) for line in worker.logged("shard_data_lost")]
        assert sorted(logged) == sorted(lost)
        await until(lambda: archived_gaps() >= {*lost, ("stream_rolled_back", None)})
        assert worker.is_running
        assert archiver.is_running

    decisions = await read_decisions(node.url)
    assert len(decisions) >= 2 * TABLES
    assert {turn: found for turn, found in decisions.items() if len(found) > 1} == {}
    for turn in turns:
        owed = TURN_SECONDS + (EXTRA_SECONDS if turn.is_absent else 0)
        assert turn.seconds >= owed - TOLERANCE_SECONDS, turn
