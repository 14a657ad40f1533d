"""A gateway that reconnects to the broker resets its sessions, and reports each with a new id."""

from statecharts.model.presence import MAX_GATEWAY_FAILURES, Presence
from tests.support.scripts import Script

GATEWAY = "/gateways/a"
INTERVAL = 30
RESETS = 20
END = INTERVAL * (RESETS + 1)


def reconnect_repeatedly(script: Script, tabs: int = 1) -> None:
    for number in range(RESETS + 1):
        at = number * INTERVAL
        script.send(at, "gateway.reset", source=GATEWAY, gateway=GATEWAY)
        for tab in range(tabs):
            script.send(at + 1, "player.connected", source=GATEWAY, session_id=f"{number}-{tab}")


def test_seat_keeps_only_the_sessions_of_the_latest_failures() -> None:
    script = Script()
    reconnect_repeatedly(script, tabs=2)
    sessions = script.last_step.seat.sessions
    assert [item.is_live for item in sessions] == [False] * 2 * MAX_GATEWAY_FAILURES + [True] * 2


def test_player_who_has_not_returned_stays_disconnected() -> None:
    script = Script()
    script.send(-1, "player.connected", source=GATEWAY, player_id="absent", session_id="absent")
    reconnect_repeatedly(script)
    script.start(END, player_id="absent")
    assert script.last_step.seat.presence() is Presence.DISCONNECTED


def test_repeated_connect_does_not_reopen_a_forgotten_session() -> None:
    script = Script()
    reconnect_repeatedly(script)
    script.start(END)
    script.send(END + 1, "player.disconnected", source=GATEWAY, session_id=f"{RESETS}-0")
    script.send(1, "player.connected", source=GATEWAY, session_id="0-0", arrives=END + 2)
    assert script.decided_at() == [END + 20 + 3 + 15]


def test_failures_of_other_gateways_do_not_count() -> None:
    script = Script()
    gateways = [f"/gateways/{number}" for number in range(2 * MAX_GATEWAY_FAILURES)]
    for number, gateway in enumerate(gateways):
        at = number * INTERVAL
        script.send(at, "player.connected", source=gateway, session_id=str(number))
        script.send(at + 1, "gateway.reset", source=gateway, gateway=gateway)
    assert [item.source for item in script.last_step.seat.sessions] == gateways
