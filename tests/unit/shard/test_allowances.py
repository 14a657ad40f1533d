"""The allowances in `table.state`, from which clients compute their fallback deadline."""

import pytest

from actors.policy.registry import load_bundled
from actors.shard.allowances import describe_allowances
from seatwarden_client.engine import DEFAULT_ALLOWANCE_SECONDS
from statecharts.base.time import SECOND
from statecharts.policies.policy import CUT_OFF_STOP

POLICIES = load_bundled()


@pytest.mark.parametrize("name", POLICIES.by_name)
def test_bound_covers_the_policy_closely(name: str) -> None:
    (bound,) = (item for item in describe_allowances(POLICIES) if item.policy == name)
    for turn_seconds in (1, 5, 20, 60, 600):
        exact = (POLICIES.by_name[name].allowance(turn_seconds * SECOND) + CUT_OFF_STOP) / SECOND
        assert exact - 1e-6 <= bound.seconds + bound.turn_time_factor * turn_seconds <= exact + 3


@pytest.mark.parametrize("name", POLICIES.by_name)
def test_default_of_the_clients_covers_turns_of_up_to_two_minutes(name: str) -> None:
    allowance = POLICIES.by_name[name].allowance(120 * SECOND) + CUT_OFF_STOP
    assert allowance <= DEFAULT_ALLOWANCE_SECONDS * SECOND
