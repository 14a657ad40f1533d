"""A seat and a table keep a bounded history, and it reaches as far back as promised."""

from typing import Any

import pytest

from statecharts.admission import Admission
from statecharts.model.presence import MAX_DISCONNECTS, MAX_SESSIONS
from statecharts.model.seat import MAX_CHOICES, MAX_EXTENSIONS, MAX_TURNS
from statecharts.model.table import MAX_FUTURE_EVENTS, MAX_PAUSES, MAX_SOURCES
from statecharts.policies.fields import MAX_PROTECTION_USES
from tests.support.scripts import Script


def flood(name: str, count: int, *, ahead: float = 0, **data: Any) -> Script:
    """Send an event for the seat every second, each with new ids and from a new source."""
    script = Script()
    script.send(0, "player.connected")
    for number in range(count):
        ids: dict[str, Any] = {
            "source": f"/{number}",
            "turn_id": f"t{number}",
            "hand_id": f"h{number}",
        }
        script.send(number + ahead, name, arrives=number, **ids, **data)
    script.send(count, "player.connected")
    return script


@pytest.mark.parametrize(
    ("name", "data", "field", "limit"),
    [
        ("turn.started", {}, "latest_starts", MAX_SOURCES),
        ("turn.cancelled", {}, "closed_turns", MAX_TURNS),
        ("turn.extended", {"seconds": 1}, "extensions", MAX_EXTENSIONS),
        ("card.chosen", {"card": "As"}, "choices", MAX_CHOICES),
        ("seat.vacated", {}, "departures", MAX_SOURCES),
    ],
)
def test_seat_keeps_a_bounded_history(
    name: str, data: dict[str, Any], field: str, limit: int
) -> None:
    seat = flood(name, limit + 1, **data).last_step.seat
    assert len(getattr(seat, field)) == limit


@pytest.mark.parametrize(
    ("name", "ahead", "field", "limit"),
    [
        ("hand.ended", 0, "hand_watermarks", MAX_SOURCES),
        ("table.resumed", 0, "pause_events", MAX_SOURCES),
        ("table.resumed", 0, "pauses", MAX_PAUSES),
        ("table.resumed", 3600, "future_events", MAX_FUTURE_EVENTS),
    ],
)
def test_table_keeps_a_bounded_history(name: str, ahead: float, field: str, limit: int) -> None:
    table = flood(name, limit + 1, ahead=ahead).last_step.context.table
    assert len(getattr(table, field)) == limit


def test_session_keeps_a_bounded_number_of_disconnects() -> None:
    [session] = flood("player.disconnected", MAX_DISCONNECTS + 1).last_step.seat.sessions
    assert len(session.disconnects) == MAX_DISCONNECTS


def test_account_keeps_a_bounded_number_of_protection_uses() -> None:
    script = Script("partypoker-classic")
    for number in range(MAX_PROTECTION_USES + 1):
        script.start(30 * number, hand_id=f"h{number}", connected=False, protection_left=1)
    script.decisions()
    [account] = script.last_step.context.table.accounts
    assert len(account.protection_uses) == MAX_PROTECTION_USES


def test_seat_remembers_its_last_turns_although_each_was_both_decided_and_closed() -> None:
    script = Script()
    for number in range(MAX_TURNS):
        script.send(10 * number, "turn.started", turn_id=f"t{number}", turn_seconds=1)
        script.send(10 * number + 5, "turn.acted", turn_id=f"t{number}")
    script.send(0, "turn.started", turn_id="t0", turn_seconds=1, arrives=10 * MAX_TURNS)
    assert script.last_step.admission is Admission.DUPLICATE_START


def test_other_players_sessions_do_not_evict_the_acting_players_disconnect() -> None:
    script = Script()
    script.start()
    script.send(1, "player.disconnected")
    for number in range(MAX_SESSIONS):
        script.send(2, "player.connected", player_id="p2", session_id=f"s{number}")
    assert script.decided_at() == [38]
