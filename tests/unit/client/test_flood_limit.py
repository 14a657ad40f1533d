"""Which sockets the flood limit drops."""

import pytest

from seatwarden_client._clock import Clock, use_clock
from seatwarden_client.limits import MAX_BYTES_PER_SECOND, ByteBudget

HALF = MAX_BYTES_PER_SECOND // 2


@pytest.mark.parametrize(
    ("reads", "dropped_at"),
    [
        pytest.param([(1, HALF), (7, 6 * HALF), (8, HALF)], None, id="the gateway stalls"),
        pytest.param([(1, HALF), (2, 102_400), (2, HALF), (3, HALF)], None, id="a large message"),
        pytest.param([(at / 10, 50_000) for at in range(1, 10)], 0.3, id="a flood"),
        pytest.param([(at, 4 * HALF) for at in range(1, 20)], 8, id="twice the limit"),
    ],
)
def test_budget(reads, dropped_at):
    now = 0
    with use_clock(Clock(monotonic=lambda: now)):
        budget = ByteBudget(MAX_BYTES_PER_SECOND, "p1")
        for now, count in reads:  # noqa: B007 - the clock reads it
            if not budget.spend(count):
                break
    assert (now if budget.is_exceeded else None) == dropped_at
