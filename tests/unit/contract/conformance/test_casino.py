"""A whole backend, lived through by chance: a right one is told nothing, a wrong one its fault."""

from __future__ import annotations

import pytest

from tests.unit.contract.conformance.casino.house import House
from tests.unit.contract.conformance.hasty import HASTY, Hasty

SEEDS = 8
"""More are tried by `python -m tests.unit.contract.conformance.casino`."""


@pytest.mark.parametrize("listens", [0, 75], ids=["from the beginning", "begun late"])
@pytest.mark.parametrize("seed", range(SEEDS))
def test_a_right_backend_is_told_nothing_whenever_one_looks(seed: int, listens: float) -> None:
    house = House(seed, listens=listens)
    for _ in range(4):
        house.world.run(75)
        assert [one.as_json() for one in house.findings()] == []


@pytest.mark.parametrize("hasty", HASTY.values(), ids=HASTY)
def test_a_hasty_one_is_told_his_fault_and_nothing_beside_it(hasty: Hasty) -> None:
    house = House(hasty.seed, **hasty.how)
    house.world.run(400)
    assert {one.rule for one in house.findings()} == {hasty.rule}
