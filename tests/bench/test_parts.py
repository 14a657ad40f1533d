"""Each part of the bench at a tiny size: that it measures, not what."""

import asyncio
import json
import shutil
import subprocess
import sys
from collections.abc import Iterable
from dataclasses import replace
from itertools import islice
from pathlib import Path

import pytest
from typer.testing import CliRunner

from actors.bench import command
from actors.bench.backlog import fill
from actors.bench.draining import WrongAnswers, drain
from actors.bench.mix import Mix, Storm
from actors.bench.process import Order, running
from actors.broker.transport import Connection, Message
from actors.cli import loops
from actors.worker.telemetry.metrics import Total
from tests.bench import costs, erlang, late, memory, rates, seats, simulation, steps, times
from tests.bench.rates import virtual_host
from tests.bench.tables import table
from tests.conftest import Broker
from tests.support.cli import app
from tests.support.rabbitmq.nodes import Node

TURNS = 40
STANDSTILL = 3.5
"""Seconds without a worker that are an interruption."""
ON_ONE = pytest.mark.parametrize("shared_node", ["3.10"], indirect=True)
"""How the measuring is done hangs on no version: one is enough for it."""


@pytest.mark.broker
@ON_ONE
@pytest.mark.parametrize(("loop", "together"), [("asyncio", 1), ("uvloop", 1), ("asyncio", 5)])
async def test_a_backlog_is_drained_and_its_answers_checked(
    shared_node: Node, loop: loops.Wanted, together: int
) -> None:
    async with virtual_host(shared_node) as (connection, url):
        mix = Mix(TURNS, seconds=5, decided=0.5, slots=2)
        done = await drain(connection, url, mix, shards=2, loop=loop, together=together)
    assert done.decisions > TURNS / 4
    assert done.events > 2 * TURNS
    assert len(done.rates(5)) == 5
    assert min(done.rates(5)) > 0


def test_the_chart_is_measured_in_erlang_where_that_is() -> None:
    recorded = steps.record(islice(simulation.lines(2), 200))
    found = [*erlang.measure(recorded)]
    assert len(found) == (shutil.which("escript") is not None)
    for told in found:
        [row] = told.told()["rows"]
        assert row["us/event"] > 0
        assert row["bytes"] > row["bytes at rest"] > 0


@pytest.mark.broker
@ON_ONE
async def test_a_service_that_decides_otherwise_gives_no_result(shared_node: Node) -> None:
    async def fill_wrongly(connection: Connection, messages: Iterable[Message]) -> None:
        """Let nobody face a bet, where the answers are those of players who do."""
        free = (b'"to_call":100', b'"to_call":0')
        await fill(connection, (replace(one, body=one.body.replace(*free)) for one in messages))

    async with virtual_host(shared_node) as (connection, url):
        mix = Mix(TURNS, seconds=60, decided=0.5)
        with pytest.raises(WrongAnswers, match="were to be made"):
            await drain(connection, url, mix, shards=2, loop="asyncio", fill=fill_wrongly)


@pytest.mark.broker
@ON_ONE
async def test_the_service_is_measured_beside_each_floor(shared_node: Node) -> None:
    found = await rates.measure(shared_node, rates.Size(rounds=1, turns=TURNS, slow=TURNS))
    assert {*found.found} == {*rates.FLOORS, *rates.OURS, rates.STEADY}
    assert found.best > 0
    assert len(found.table().rows) == len(found.found)


@pytest.mark.broker
@ON_ONE
async def test_the_time_before_a_worker_is_ready_does_not_count_as_overload(
    shared_node: Node,
) -> None:
    reports = []
    async with virtual_host(shared_node) as (_, url):
        for away in (0, STANDSTILL):
            await asyncio.sleep(away)
            async with running(Order(url, shards=1)) as worker:
                await worker.ready()
                reports.append(await worker.report())
    assert reports[-1].counts[Total.INTERRUPTIONS] == 1
    assert reports[-1].interruptions == 0


@pytest.mark.broker
@ON_ONE
async def test_lateness_is_measured_under_load_and_in_a_storm(shared_node: Node) -> None:
    storm = Storm(20, opens=0.5, turn_seconds=2)
    size = late.Size(seconds=1, turn_seconds=1, storm=storm, loads=(0.5,))
    told = (await late.measure(shared_node, size, 60)).told()
    floor, load, stormy = told["rows"]
    assert floor["median"] > 0
    assert load["decisions"] > 0
    assert stormy["decisions"] + stormy["undecided"] == 20


@pytest.mark.broker
@ON_ONE
async def test_costs_are_measured(shared_node: Node) -> None:
    which = [costs.FLOOR, "1 % to a decision, 8 shards, 2 workers", costs.DECIDING]
    assert {*which} < {*costs.cases(TURNS)}
    told = await costs.measure(shared_node, costs.Size(rounds=1, turns=TURNS), which)
    assert [row[0] for row in told.rows] == which
    assert "A decision costs" in told.notes


@pytest.mark.broker
@ON_ONE
async def test_starting_and_restoring_are_measured(shared_node: Node) -> None:
    told = await times.measure(shared_node, times.Size(rounds=1, seats=90))
    assert [row[0] for row in told.rows] == [times.FIRST, times.NEXT]
    assert "seats: opened in" in told.notes


def test_seats_are_weighed() -> None:
    (told,) = memory.measure([5_000])
    assert [row[0].partition(", ")[0] for row in told.rows] == [
        "5,000 seats: floor", "5,000 seats: idle", "5,000 seats: acting",
    ]  # fmt: skip


def test_events_are_measured_by_the_number_of_seats() -> None:
    told = seats.measure(seats.Size((12, 60), rounds=2, turns=10))
    assert [row[0] for row in told.rows] == ["12 seats", "60 seats"]


def test_a_table_is_written_with_its_numbers() -> None:
    told = table("Rates", ("", "per second", "x floor"), [("ours", "1,234", "")]).told()
    assert told["rows"] == [{"what": "ours", "per second": 1234.0, "x floor": None}]


async def test_a_part_is_chosen_by_its_name(tmp_path: Path) -> None:
    file = tmp_path / "found.json"
    status, _ = await _run("tests.bench", "decoding", "--json", str(file))
    assert status == 0
    found = json.loads(file.read_text())
    assert [part["part"] for part in found["parts"]] == ["decoding"]
    assert found["machine"]["processors"] > 0


async def test_a_part_that_there_is_not_is_told() -> None:
    status, told = await _run("tests.bench", "speed")
    assert status == 2
    assert "there is no part 'speed'" in told


@ON_ONE
def test_an_operator_can_measure_his_own_broker(
    broker: Broker, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(command, "LOADS", (0.5,))
    file = tmp_path / "found.json"
    sizes = ["--turns", "100", "--seconds", "1", "--json", str(file)]
    done = CliRunner().invoke(app, ["bench", "--amqp", broker.url, *sizes])
    assert done.exit_code == 0, done.output
    found = json.loads(file.read_text())
    assert found["events"] > 200
    assert found["late_ms"]["0.5"]
    again = CliRunner().invoke(app, ["bench", "--amqp", broker.url])
    assert again.exit_code == 2
    assert "the virtual host is in use" in again.output


async def _run(*arguments: str) -> tuple[int, str]:
    done = await asyncio.to_thread(
        subprocess.run, [sys.executable, "-m", *arguments],
        capture_output=True, text=True, check=False,
    )  # fmt: skip
    return done.returncode, done.stdout + done.stderr
