"""The reasons and totals that a turn's audit record gives, where the decision is the same."""

from typing import Any

import pytest
from msgspec.structs import replace

from actors.policy.scenarios import encode_event
from statecharts.admission import Admission
from statecharts.messages.events import decode
from statecharts.messages.payloads import Role
from statecharts.model.step import Change
from tests.support.scripts import BET, Script, instant

DISCARD: dict[str, Any] = {"kind": "discard", "cards": ["As", "Kd", "7c"]}


@pytest.mark.parametrize(
    ("start", "transition"),
    [
        ({**BET, "to_call": 0}, "turn-over:disconnected-check"),
        ({**BET, "contributed": 0}, "turn-over:disconnected-fold"),
        (DISCARD, "discard-over:disconnected-discard"),
    ],
)
def test_decision_without_a_buffer_is_recorded_under_its_own_clause(
    start: dict[str, Any], transition: str
) -> None:
    script = Script()
    script.send(0, "turn.started", connected=False, **start)
    script.tick(21)
    changes = [item for item in script.last_step.effects if isinstance(item, Change)]
    assert [change.transition for change in changes] == [transition]


def test_outputs_of_a_seat_are_numbered_consecutively() -> None:
    script = Script()
    script.start()
    script.tick(24)
    assert [output.model_dump()["seq"] for output in script.outputs] == [1, 2, 3, 4]


@pytest.mark.parametrize(
    ("name", "data", "admission"),
    [
        ("seat.vacated", {}, Admission.PLAYER_LEFT),
        ("seat.vacated", {"player_id": "p2"}, Admission.DEPARTURE_RECORDED),
        ("table.closed", {}, Admission.TABLE_CLOSED),
        ("player.connected", {}, Admission.SESSION_RECORDED),
        ("player.connected", {"session_id": "s2"}, Admission.RECONNECTED),
        ("gateway.reset", {"gateway": "/scenario"}, Admission.DISCONNECTED),
        ("gateway.reset", {"gateway": "/other"}, Admission.DUPLICATE),
        ("turn.acted", {"turn_id": "other"}, Admission.CLOSED_BEFORE_START),
        ("turn.acted", {"turn_id": "h0-1"}, Admission.TURN_CLOSED),
        ("card.chosen", {"card": "As", "turn_id": "h0-1"}, Admission.TURN_CLOSED),
        ("card.chosen", {"card": "As", "hand_id": "h0"}, Admission.HAND_CLOSED),
    ],
)
def test_admission_during_a_connected_players_turn(
    name: str, data: dict[str, Any], admission: Admission
) -> None:
    script = Script()
    script.send(-30, "player.disconnected", session_id="old", source="/other")
    script.send(-20, "player.connected")
    script.start(-10, hand_id="h0")
    script.send(-5, "hand.ended", hand_id="h0")
    script.start()
    script.send(5, name, **data)
    assert script.last_step.admission is admission


def test_heartbeat_after_a_silence_is_a_recovery() -> None:
    script = Script()
    script.send(-10, "player.connected")
    script.start()
    script.send(1, "gateway.heartbeat", ttl_seconds=2.5)
    script.send(5, "gateway.heartbeat", ttl_seconds=2.5)
    assert script.last_step.admission is Admission.RECOVERED


def test_repeated_connect_of_the_older_of_two_sessions_is_a_duplicate() -> None:
    script = Script()
    script.send(0, "player.connected")
    script.send(1, "player.connected", session_id="s2")
    script.send(0, "player.connected", arrives=2)
    assert script.last_step.admission is Admission.DUPLICATE


def test_only_the_first_missed_extension_is_recorded_as_making_the_turn_free() -> None:
    script = Script()
    script.start()
    script.send(18, "turn.extended", seconds=5, arrives=24)
    first = script.last_step
    script.send(19, "turn.extended", seconds=5, arrives=25)
    assert first.admission is Admission.MISSED_BY_DECISION
    assert script.last_step.admission is Admission.TURN_CLOSED


def test_card_that_the_player_does_not_hold_is_neither_refused_to_a_gateway_nor_chosen() -> None:
    script = Script()
    script.send(0, "turn.started", chosen="Kd", **DISCARD)
    event = decode(encode_event("e", instant(5), "card.chosen", {"card": "2c"}))
    result = script.shard.apply(replace(event, role=Role.GATEWAY), instant(5))
    assert result.refusal is None
    assert [decision.card for decision in script.decisions()] == ["Kd"]


def test_reset_takes_effect_at_the_last_heartbeat() -> None:
    script = Script()
    script.send(0, "player.connected")
    script.send(5, "gateway.heartbeat", ttl_seconds=2.5)
    script.send(7, "gateway.reset", gateway="/scenario")
    assert script.last_step.date == instant(5)


def test_disconnects_count_only_the_losses_of_the_last_session() -> None:
    script = Script()
    script.send(-5, "player.connected")
    script.send(-5, "player.connected", session_id="s2")
    script.start()
    script.send(1, "player.disconnected")
    script.send(2, "player.disconnected", session_id="s2")
    script.send(3, "player.disconnected", session_id="s3")
    script.send(4, "player.disconnected", session_id="s4")
    assert script.facts()["disconnects"] == 1


@pytest.mark.parametrize(
    ("cut_off", "acted", "free_ms"),
    [(5, 19, 0), (5, 30, 10_000), (18, 22, 2000), (25, 24, 4000), (-5, 25, 5000)],
)
def test_free_time_is_what_the_player_took_beyond_the_20_s_of_the_turn(
    cut_off: float, acted: float, free_ms: int
) -> None:
    script = Script()
    if cut_off < 0:
        script.send(cut_off, "player.disconnected", reason="server-restart")
        script.start(time_bank_seconds=10)
    else:
        script.start(time_bank_seconds=10)
        script.send(cut_off, "player.disconnected", reason="server-restart")
    script.send(acted, "turn.acted", arrives=31)
    facts = script.facts()
    assert facts["free_time_ms"] == free_ms
    assert facts["impairment"] == "gateway-reset"


@pytest.mark.parametrize(
    "started", [-5, 1, 4, 60], ids=["open", "within the TTL", "after", "later"]
)
@pytest.mark.parametrize("reports", [False, True], ids=["reset only", "restart and reset"])
def test_clean_stop_is_not_recorded_as_silence(started: float, reports: bool) -> None:
    script = Script()
    script.send(-10, "player.connected")
    if started < 0:
        script.start(started)
    script.send(-0.5, "gateway.heartbeat", ttl_seconds=2.5)
    if reports:
        script.send(-0.01, "player.disconnected", reason="server-restart")
    script.send(0, "gateway.reset", gateway="/scenario")
    if started > 0:
        script.start(started)
    assert script.facts()["impairment"] == "gateway-reset"


def test_silence_that_overtook_the_start_is_recorded_as_the_cause() -> None:
    script = Script()
    script.send(-10, "player.connected")
    script.send(-1.5, "gateway.heartbeat", ttl_seconds=2.5)
    script.send(-1, "player.connected", session_id="s2", source="/other")
    script.start(arrives=1.5)
    assert script.facts()["impairment"] == "gateway-silent"
