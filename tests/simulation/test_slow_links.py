"""A gateway that cannot report a disconnect in time must fall silent (duty 14)."""

import pytest

from tests.simulation.turn import Player, SlowLink, play

BUFFER_SECONDS = 3
GRACE_SECONDS = 25


@pytest.mark.parametrize("turn_seconds", [15, 15.25, 15.5, 15.75])
@pytest.mark.parametrize(
    "link",
    [
        pytest.param(SlowLink(delay=1.1, other_events=30), id="busy"),
        pytest.param(SlowLink(delay=3), id="quiet"),
    ],
)
def test_player_whose_socket_dies_late_keeps_their_grace_period(
    link: SlowLink, turn_seconds: float
) -> None:
    """The turns end at different moments between two pings."""
    player = Player(drops_at=turn_seconds - 0.1)
    played = play("adda52", [], player, link, turn_seconds=turn_seconds)
    assert played.outcome.decision is not None
    assert played.outcome.decision.rule == "grace-expired"
    assert played.end >= turn_seconds + BUFFER_SECONDS + GRACE_SECONDS
