"""A pause, resume or extension on a stalled link, judged from the player's seat and a cheat's."""

import pytest

from tests.simulation.turn import TURN_SECONDS, Fault, Kind, Player, play

BANK_SECONDS = 10


@pytest.mark.parametrize(
    ("policy", "player", "move", "stall"),
    [
        pytest.param(
            "adda52",
            Player(drops_at=2, returns_at=27, calls_at=35),
            Fault(Kind.PAUSE, 5, 5),
            Fault(Kind.LINK_STALL, 9, 4),
            id="resume",
        ),
        pytest.param(
            "ggpoker",
            Player(drops_at=26, returns_at=34, calls_at=43, bank_seconds=10, is_closed=True),
            Fault(Kind.EXTENSION, 18, 8),
            Fault(Kind.LINK_STALL, 17.7, 3.1),
            id="extension",
        ),
    ],
)
def test_call_counts_as_without_the_stall(
    policy: str, player: Player, move: Fault, stall: Fault
) -> None:
    normal = play(policy, [move], player)
    stalled = play(policy, [move, stall], player)
    assert (normal.outcome.action, normal.outcome.by) == ("call", "player")
    assert (stalled.outcome.action, stalled.outcome.by) == ("call", "player")
    assert stalled.bank_used_ms <= normal.bank_used_ms


@pytest.mark.parametrize("early", [0.0005, 0.5])
def test_buying_time_at_the_last_moment_and_leaving_frees_nothing(early: float) -> None:
    """The extension can reach the service after the turn's end, but not 2 seconds late."""
    bought_at = TURN_SECONDS - early
    cheat = Player(drops_at=bought_at, bank_seconds=BANK_SECONDS, is_closed=True)
    played = play("adda52", [Fault(Kind.EXTENSION, bought_at, 8)], cheat)
    assert played.bank_used_ms == BANK_SECONDS * 1000


def test_player_who_stays_connected_gains_nothing_from_a_late_extension() -> None:
    faults = [Fault(Kind.EXTENSION, 10, 8), Fault(Kind.LINK_STALL, 9.7, 3.1)]
    played = play("adda52", faults, Player(bank_seconds=BANK_SECONDS))
    assert played.bank_used_ms == BANK_SECONDS * 1000
    assert played.end == pytest.approx(TURN_SECONDS + 8 + BANK_SECONDS + 3, abs=0.25)
