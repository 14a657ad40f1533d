"""The commands in the alert runbooks work as described."""

from __future__ import annotations

import asyncio
import re
import subprocess
import sys
from pathlib import Path

import pytest

from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import slot_of
from tests.system.deployment.broker import DeployedBroker

RUNBOOKS = (Path(__file__).parents[3] / "deploy" / "runbooks.md").read_text()
QUEUE = "seatwarden.shard.0"


def commands(section: str) -> list[list[str]]:
    """Return the commands in a section's code blocks as argument lists."""
    text = RUNBOOKS.partition(f"### {section}\n")[2].partition("\n### ")[0]
    blocks = re.findall(r"^```\n(.*?)^```", text, re.DOTALL | re.MULTILINE)
    return [line.split(" #")[0].split() for block in blocks for line in block.splitlines()]


async def run_listing(deployed: DeployedBroker, command: list[str]) -> list[list[str]]:
    """Run rabbitmqctl without blocking the event loop, and return its rows."""
    output = await asyncio.to_thread(deployed.node.ctl, *command[1:])
    return [line.split("\t") for line in output.splitlines()]


async def test_find_and_close_an_unexpected_consumer(deployed: DeployedBroker) -> None:
    consumers, channels, connections, close = commands("ShardsUnowned")
    other_client = RabbitTransport(deployed.url("seatwarden"), name="reporting on vm-7")
    connection = await other_client.connect()
    await connection.consume(QUEUE, lambda _: None, prefetch=1)
    rows = await run_listing(deployed, consumers)
    [(_, channel_pid, *_)] = [line for line in rows if line[0] == QUEUE]
    rows = await run_listing(deployed, channels)
    [connection_pid] = [line[1] for line in rows if line[0] == channel_pid]
    rows = await run_listing(deployed, connections)
    [(pid, _, user, properties)] = [line for line in rows if line[0] == connection_pid]
    assert (user, "reporting on vm-7" in properties) == ("seatwarden", True)
    assert close[:3] == ["rabbitmqctl", "close_connection", "'<PID>'"]
    await asyncio.to_thread(deployed.node.ctl, close[1], pid, "tests")
    assert "tests" in await asyncio.wait_for(connection.lost, 10)
    await connection.close()


def test_list_queue_sizes(deployed: DeployedBroker) -> None:
    [listing] = [command for command in commands("BrokerBlocked") if "list_queues" in command]
    assert "seatwarden.audit\tstream" in deployed.node.ctl(*listing[1:])


@pytest.mark.parametrize("table", ["t1", "table-7"])
def test_slot_command(table: str) -> None:
    [program] = re.findall(r"`python3 -c '([^']+)' TABLE`", RUNBOOKS)
    result = subprocess.run(
        [sys.executable, "-c", program, table], capture_output=True, text=True, check=True
    )
    assert int(result.stdout) == slot_of(table)
