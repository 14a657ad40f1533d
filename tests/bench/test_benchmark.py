"""The benchmark runs, and does not report what it measured wrongly."""

import json
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from tests.bench import commands, recovery
from tests.bench.__main__ import run_rounds
from tests.bench.backend import open_backend, wrong_turns
from tests.bench.harness import Service, open_service
from tests.bench.parts import PARTS, Benchmark, Size
from tests.bench.peers import task_queues
from tests.bench.report import BenchmarkError, Figure, Result, median_figure
from tests.support.rabbitmq.nodes import Node
from tests.support.tools import require_linux


def test_wrong_decisions_are_detected() -> None:
    expected = dict.fromkeys(["same", "changed", "missing", "twice"], "check")
    decided = [(turn, "check") for turn in ("same", "extra", "twice", "twice")]
    wrong = wrong_turns([*decided, ("changed", "fold")], expected)
    assert wrong == ["changed", "extra", "missing", "twice"]


async def test_busy_room_has_tables_on_a_full_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recovery, "_measure_idle", AsyncMock(return_value=0))
    backend = AsyncMock(recovery.Backend)
    tables, _ = await recovery._fill_machine(backend, recovery.Plan(), tables=0)  # noqa: SLF001
    assert tables > 0
    backend.grow.assert_awaited_once_with(tables)


def test_each_round_is_announced_before_it_runs(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setitem(PARTS, "storm", lambda _: iter([Result(capsys.readouterr().err, 0)]))
    results = run_rounds(Benchmark(Size(), None, ExitStack()), "storm", 2)
    assert ["storm" in result.name for result in results] == [True, True]


def test_figure_is_the_ratio_of_the_medians() -> None:
    rounds = [Figure("", Result("", a), Result("", b)) for a, b in ((9, 1), (1, 2), (6, 8))]
    assert median_figure(rounds).value == 3


def test_growth_is_the_ratio_of_the_cpu_times() -> None:
    small = {"verify": commands.Cost("1 turn", cpu=2, elapsed=3)}
    large = {"verify": commands.Cost("10 turns", cpu=50, elapsed=60)}
    results = commands.describe(small, large)
    assert [result.value for result in results] == [2000, 50_000, 60_000, 25]


@pytest.mark.slow
async def test_unexpected_decision_fails_the_measurement(shared_node: Node) -> None:
    async def let_a_turn_expire(service: Service) -> None:
        async with open_backend(service) as backend:
            table = backend.open_table()
            await backend.start_turn(table, 0.1)

    with open_service(shared_node, profiler=None) as service:
        await service.start_worker()
        with pytest.raises(BenchmarkError, match=r"decisions|decided"):
            await let_a_turn_expire(service)


@pytest.mark.slow
@pytest.mark.usefixtures("installation", "postgres")
def test_quick_run_reports_every_part_and_figure(tmp_path: Path) -> None:
    require_linux("the CPU times in /proc")
    output = tmp_path / "bench.json"
    command = [sys.executable, "-m", "tests.bench", "--quick", "--rounds=1", "--json", str(output)]
    printed = subprocess.check_output(command, cwd=Path(__file__).parents[2], text=True)
    report = json.loads(output.read_text())
    assert [part for part, results in report.items() if results] == list(PARTS)
    figures = [each for part in report.values() for each in part if "baseline" in each]
    has_peers = task_queues.are_installed()
    assert len(figures) == 3 * has_peers + 3
    assert ("`make bench`" in printed) != has_peers
