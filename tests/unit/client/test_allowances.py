"""A fallback waits for the longer allowance of the two policies under which a turn may run."""

from unittest.mock import Mock

import pytest

from seatwarden_client._fallback import Allowances
from tests.support.clients import betting_turn


@pytest.mark.parametrize(("own_seconds", "expected"), [(15, 18), (43, 43)])
def test_allowance_is_at_least_that_of_timer_only(own_seconds: int, expected: int) -> None:
    listed = [
        Mock(policy="house", seconds=own_seconds, turn_time_factor=0),
        Mock(policy="timer-only", seconds=18, turn_time_factor=0),
    ]
    allowances = Allowances(300)
    allowances.learn(Mock(default_policy="house", allowances=listed))
    assert allowances.seconds(betting_turn(format="tournament")) == expected
