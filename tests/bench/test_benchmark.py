"""The benchmark runs, detects wrong decisions and keeps its workload."""

import json
import subprocess
import sys
from hashlib import md5
from pathlib import Path

import pytest

from tests.bench.__main__ import PARTS
from tests.bench.harness import simulated_decisions, wrong_turns
from tests.support.workload import DisconnectStorm, MixedWorkload

START = 10**15


def test_workload_is_unchanged() -> None:
    bodies = b"".join(sorted(event.body for event in MixedWorkload(2500, 60).events(START)))
    assert md5(bodies, usedforsecurity=False).hexdigest() == "80890ca6acda3a30c990ff7e8c39d11c"


@pytest.mark.parametrize("workload", [MixedWorkload(20, 20, timeout_share=1), DisconnectStorm(20)])
def test_every_timeout_gets_a_decision(workload: MixedWorkload | DisconnectStorm) -> None:
    assert len(simulated_decisions(workload.events(START))) == 20


def test_wrong_decisions_are_detected() -> None:
    check, fold = {"action": "check"}, {"action": "fold"}
    actual = {"same": check, "changed": fold, "extra": fold}
    expected = {"same": check, "changed": check, "missing": fold}
    assert wrong_turns(actual, expected, ["action"]) == ["changed", "extra", "missing"]


@pytest.mark.slow
@pytest.mark.usefixtures("installation", "postgres")
def test_quick_run_reports_ratios_for_every_part(tmp_path: Path) -> None:
    output = tmp_path / "bench.json"
    command = [sys.executable, "-m", "tests.bench", "--quick", "--json", str(output)]
    subprocess.run(command, cwd=Path(__file__).parents[2], check=True)
    report = json.loads(output.read_text())
    assert list(report) == list(PARTS)
    assert all(any(result["ratios"] for result in results) for results in report.values())
