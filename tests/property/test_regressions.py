"""Replay the scenarios in `regressions/`, each of which once exposed a bug."""

from pathlib import Path

import pytest

from actors.policy import scenarios
from actors.policy.scenarios import Scenario
from statecharts.policies.policy import Policies

FILES = sorted(Path(__file__).parent.glob("regressions/*.yaml"))
CASES = [(policies, case) for policies, cases in map(scenarios.load, FILES) for case in cases]


@pytest.mark.parametrize(
    ("policies", "case"), [pytest.param(policies, case, id=case.name) for policies, case in CASES]
)
def test_regression(policies: Policies, case: Scenario) -> None:
    assert scenarios.run_scenario(case, policies) == []
