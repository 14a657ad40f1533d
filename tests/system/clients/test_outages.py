"""Both clients keep their tables playing while the service is frozen or the broker is stopped."""

import asyncio
import json
import shutil
import sys
import time
from asyncio.subprocess import PIPE
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import aio_pika
import pytest

from actors.broker.topology import EVENTS
from statecharts.messages import batches
from tests.support.clients import CLIENTS
from tests.support.profiles import LONG
from tests.support.rabbitmq.nodes import Node
from tests.support.service import ROOT, Service
from tests.support.tools import run_tool

TABLES = 10
ALLOWANCE_SECONDS = 2
POLICY = """
name: short
grace: [{seconds: 1.5}]
buffer_seconds: 0.5
disconnect_report_seconds: 0.5
"""
Turn = dict[str, Any]


@asynccontextmanager
async def playing(turns: list[Turn], *command: str | Path, cwd: Path) -> AsyncIterator[None]:
    process = await asyncio.create_subprocess_exec(*command, str(TABLES), cwd=cwd, stdout=PIPE)

    async def read() -> None:
        assert process.stdout
        async for line in process.stdout:
            turns.append(json.loads(line))  # noqa: PERF401 - read while it grows

    reader = asyncio.create_task(read())
    try:
        yield
    finally:
        process.kill()
        await reader
        await process.wait()


async def until_every_table_has(turns: list[Turn], by: str, *, answering: bool) -> None:
    since = time.time()
    async with asyncio.timeout(120):
        while True:
            ended = [t for t in turns if t["ended"] > since and t["answering"] == answering]
            if len({turn["table_id"] for turn in ended if turn["by"] == by}) == 2 * TABLES:
                return
            await asyncio.sleep(0.1)


async def declare_tap(connection: aio_pika.abc.AbstractConnection) -> aio_pika.abc.AbstractQueue:
    channel = await connection.channel()
    queue = await channel.declare_queue("tap", durable=True, arguments={"x-queue-type": "quorum"})
    await queue.bind(EVENTS, "*.engine")
    return queue


async def reported_endings(url: str) -> dict[tuple[str, str], list[str]]:
    """Return the `by` of each distinct `turn.acted`, by table and turn."""
    bodies: set[bytes] = set()
    async with await aio_pika.connect(url) as connection:
        queue = await declare_tap(connection)
        while message := await queue.get(no_ack=True, fail=False):
            body = message.body
            bodies.update(batches.split(body) if batches.is_batch(body) else [body])
    endings = defaultdict(list)
    for event in map(json.loads, bodies):
        if event["type"] == "seatwarden.turn.acted.v1":
            table_id, _ = event["subject"].split("/")
            endings[table_id, event["data"]["turn_id"]].append(event["data"].get("by", "player"))
    return endings


@pytest.mark.parametrize("failure", ["frozen service", "stopped broker"])
async def test_tables_keep_playing(own_node: Node, tmp_path: Path, failure: str) -> None:
    """With `SEATWARDEN_TEST_LONG`, the outage lasts two minutes and lateness is asserted too."""
    package = tmp_path / "node"
    shutil.copytree(CLIENTS / "node", package, ignore=shutil.ignore_patterns("node_modules"))
    run_tool("npm", "ci", "--omit=dev", "--no-audit", "--prefer-offline", cwd=package)
    (tmp_path / "short.yaml").write_text(POLICY)
    settings = {"SEATWARDEN_POLICY": str(tmp_path / "short.yaml"), "SEATWARDEN_SHARDS": "2"}
    url, turns = own_node.url, list[Turn]()
    async with Service(url, settings) as service:
        await service.wait_for("ready")
        async with await aio_pika.connect(url) as connection:
            await declare_tap(connection)
        fail, repair = service.freeze, service.thaw
        if failure == "stopped broker":
            fail, repair = own_node.stop, own_node.start
        async with (
            playing(turns, sys.executable, "-m", "tests.system.clients.tables", url, cwd=ROOT),
            playing(turns, "node", "test/tables.mjs", url, cwd=package),
        ):
            await until_every_table_has(turns, "decision", answering=True)
            await asyncio.to_thread(fail)
            await asyncio.sleep(120 if LONG else 0)
            await until_every_table_has(turns, "fallback", answering=False)
            await asyncio.to_thread(repair)  # Every table is in the middle of a turn.
            await until_every_table_has(turns, "decision", answering=True)
            finished = list(turns)
            await until_every_table_has(turns, "player", answering=True)
        assert service.logged("event_refused") == []

    endings = await reported_endings(url)
    for turn in finished:
        assert endings[turn["table_id"], turn["turn_id"]] == [turn["by"]]
        if turn["by"] == "fallback":
            assert turn["ended"] >= turn["due"] >= turn["started"] + 0.99 + ALLOWANCE_SECONDS
    lateness = max(turn["ended"] - turn["due"] for turn in finished)
    sys.stdout.write(f"{len(finished)} turns, at most {lateness:.2f} s past the deadline\n")
    assert lateness <= 2 or not LONG
