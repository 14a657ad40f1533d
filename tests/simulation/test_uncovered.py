"""An engine charges an uncovered turn what the service charges under `timer-only`."""

import math
from random import Random

import pytest

from tests.simulation.turn import Fault, Kind, Player, play

TRANSIT_MS = 10
"""The service applies a resume or an extension when it arrives, and the engine when it is sent."""


@pytest.fixture(autouse=True)
def _leave_turns_uncovered(monkeypatch: pytest.MonkeyPatch) -> None:
    """Send no `if_uncovered`, as if the workers' `timer-only` did not cover the turn either."""
    monkeypatch.setattr("seatwarden_client.engine.TIMER_ONLY", None)


@pytest.mark.parametrize("turn_seconds", [0.001, 1, 5])
@pytest.mark.parametrize("seed", range(40))
def test_charges_agree(seed: int, turn_seconds: float) -> None:
    rng = Random(f"{seed} {turn_seconds}")
    bank_ms = rng.randrange(12_000)
    length = turn_seconds + bank_ms / 1000
    faults = []
    for kind in rng.choices([Kind.PAUSE, Kind.EXTENSION], k=rng.randrange(4)):
        fault = Fault(kind, start=rng.uniform(0, length), seconds=rng.uniform(0.5, 6))
        faults.append(fault)
        length += fault.seconds
    calls_at = rng.uniform(0.2, length) if rng.random() < 0.8 else math.inf
    player = Player(calls_at=calls_at, bank_seconds=bank_ms / 1000)

    uncovered = play("adda52", faults, player, format="tournament", turn_seconds=turn_seconds)
    covered = play("timer-only", faults, player, format="tournament", turn_seconds=turn_seconds)

    tolerance = TRANSIT_MS * (1 + len(faults))
    assert uncovered.bank_used_ms == pytest.approx(covered.bank_used_ms, abs=tolerance)
    assert uncovered.bank_used_ms <= bank_ms
    if calls_at == math.inf:
        assert uncovered.outcome.reason == "uncovered"
        assert covered.outcome.by == "decision"
        assert uncovered.bank_used_ms == covered.bank_used_ms == bank_ms


def test_frozen_worker_costs_an_uncovered_turn_nothing() -> None:
    frozen = Fault(Kind.SLOW_WORKER, start=0, seconds=13)
    player = Player(calls_at=18, bank_seconds=6)
    played = play("adda52", [frozen], player, format="tournament", turn_seconds=5)
    assert played.outcome.by == "player"
    assert played.bank_used_ms == 0
