"""A seat forgets its former players' sessions, but none that can still matter."""

import pytest

from statecharts.base.digests import digest64
from tests.support.scripts import Script

MINUTE = 60


def report(script: Script, seconds: float, name: str, player: str) -> None:
    script.send(seconds, name, player_id=player, session_id=player)


def remembered(script: Script) -> set[int]:
    return {session.player for session in script.last_step.seat.sessions}


@pytest.mark.parametrize("disconnect_delay", [-1, 1])
def test_seat_does_not_grow_as_players_come_and_go(disconnect_delay: int) -> None:
    script = Script()
    for number in range(20):
        player = f"player-{number}"
        start = number * 10 * MINUTE
        end = start + 9 * MINUTE
        report(script, start, "player.connected", player)
        if disconnect_delay < 0:
            report(script, end + disconnect_delay, "player.disconnected", player)
        script.send(end, "seat.vacated", player_id=player)
        if disconnect_delay > 0:
            report(script, end + disconnect_delay, "player.disconnected", player)
    assert remembered(script) == {digest64("player-18"), digest64("player-19")}


def test_sessions_that_can_matter_are_kept() -> None:
    script = Script()
    players = ("latest turn", "still connected", "left recently", "reported late")
    for player in players:
        report(script, 0, "player.connected", player)
    report(script, 1, "player.disconnected", "latest turn")
    report(script, 1, "player.disconnected", "left recently")
    script.start(2, player_id="latest turn")
    script.send(3, "hand.ended")
    script.send(20 * MINUTE, "seat.vacated", player_id="left recently")
    late = "reported late"
    script.send(4, "player.disconnected", player_id=late, session_id=late, arrives=21 * MINUTE)

    script.send(34 * MINUTE, "seat.vacated", player_id="another")
    assert remembered(script) == {digest64(player) for player in players}
