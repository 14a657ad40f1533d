"""The commands that runbooks name do what is said there."""

from __future__ import annotations

import asyncio
import re
import subprocess
import sys
from pathlib import Path

import pytest

from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import slot_of
from actors.broker.topology import DECISIONS
from tests.system.deployment.broker import DEFINITIONS, VHOST, Deployed

README = (Path(__file__).parents[3] / "deploy" / "README.md").read_text()
QUEUE = "seatwarden.shard.1.0"


def commands(section: str) -> list[list[str]]:
    """Return the words of a section's commands in blocks, without what is a comment."""
    text = README.partition(f"### {section}\n")[2].partition("\n### ")[0]
    blocks = re.findall(r"^```\n(.*?)^```", text, re.DOTALL | re.MULTILINE)
    return [line.split(" #")[0].split() for block in blocks for line in block.splitlines()]


async def lines(deployed: Deployed, command: list[str]) -> list[list[str]]:
    """Return the columns that a command lists, while connections live on beside it."""
    told = await asyncio.to_thread(deployed.node.ctl, *command[1:])
    return [line.split("\t") for line in told.splitlines()]


async def test_who_stands_before_the_workers_is_found_and_shut_out(deployed: Deployed) -> None:
    consumers, channels, connections, close = commands("ShardsUnserved")
    stranger = RabbitTransport(deployed.url("operator"), name="reporting on vm-7")
    connection = await stranger.connect()
    await connection.consume(QUEUE, lambda _: None, prefetch=1)
    told = await lines(deployed, consumers)
    [(_, of_channel, *_)] = [line for line in told if line[0] == QUEUE]
    told = await lines(deployed, channels)
    [of_connection] = [line[1] for line in told if line[0] == of_channel]
    told = await lines(deployed, connections)
    [(pid, _, user, properties)] = [line for line in told if line[0] == of_connection]
    assert (user, "reporting on vm-7" in properties) == ("operator", True)
    assert close[:3] == ["rabbitmqctl", "close_connection", "'<PID>'"]
    await asyncio.to_thread(deployed.node.ctl, close[1], pid, "tests")
    assert "tests" in await asyncio.wait_for(connection.lost, 10)
    await connection.close()


def test_a_queue_that_was_deleted_is_made_again_and_bound_by_the_definitions(
    deployed: Deployed,
) -> None:
    bindings, imports = commands("DecisionsUnheard")[:2]
    listing = bindings[1 : bindings.index("|")]
    before = deployed.node.ctl(*listing)
    assert f"{DECISIONS}\tdecision.made.#\tengine.decisions" in before
    deployed.node.ctl("delete_queue", "engine.decisions", "-p", VHOST)
    assert "engine.decisions" not in deployed.node.ctl(*listing)
    assert imports[:2] == ["rabbitmqctl", "import_definitions"]
    deployed.node.ctl(imports[1], f"{deployed.folder}/{DEFINITIONS}")
    assert sorted(deployed.node.ctl(*listing).splitlines()) == sorted(before.splitlines())


def test_the_queues_that_take_memory_and_disk_are_listed(deployed: Deployed) -> None:
    [listing] = [one for one in commands("BrokerTakesNothing") if "list_queues" in one]
    assert "seatwarden.audit\tstream" in deployed.node.ctl(*listing[1:])


@pytest.mark.parametrize("table", ["t1", "table-7"])
def test_the_slot_of_a_table_is_found_as_it_is_said(table: str) -> None:
    [program] = re.findall(r"`python3 -c '([^']+)' TABLE`", README)
    told = subprocess.run(
        [sys.executable, "-c", program, table], capture_output=True, text=True, check=True
    )
    assert int(told.stdout) == slot_of(table)
