"""Recording timelines and encoding them for the audit stream."""

import json
from dataclasses import replace
from typing import Any
from unittest.mock import patch

import pytest

from actors.shard.result import Refusal, Result
from actors.timeline.recorder import RecorderSnapshot
from actors.timeline.timeline import (
    MAX_ENTRIES,
    PROTECTED_ENTRIES,
)
from actors.worker.journal import Record
from statecharts import machine
from statecharts.admission import Admission
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND
from statecharts.messages.errors import EventRefusedError
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade, TurnUncovered
from tests.support.recorded import RecordedShard
from tests.support.snapshots import dump, load
from tests.support.stories import format_turn
from tests.support.timelines import (
    DECISION_APPLIED,
    DISCARD,
    FOLDED,
    FREE_CHECK,
    POLICIES,
    SESSION,
    START,
    TURN,
    ShardDriver,
    TimedEvent,
    entries_of,
    play,
)

REASONS = {admission.id: admission.description for admission in Admission}


def entry_count(record):
    return len(record["data"]["entries"]) + record["data"]["omitted_entries"]


def states(entries: list[dict[str, Any]]) -> list[str]:
    return [entry["to"] for entry in entries_of(entries, "transition")]


def test_decided_turn_is_written_at_decision_and_at_close() -> None:
    first, second = play(*FOLDED).records
    assert first["data"]["turn_id"] == second["data"]["turn_id"] == "h77-12"
    assert first["id"] != second["id"]
    assert first["time"] == "2026-03-01T20:15:48.250000Z"
    assert second["time"] == "2026-03-01T20:15:49.300000Z"
    prefix = first["data"]["entries"]
    assert second["data"]["entries"][: len(prefix)] == prefix
    assert entry_count(second) > entry_count(first)
    assert prefix[-1]["to"] == "auto_action"


def test_record_is_a_cloudevent() -> None:
    record = play(*FOLDED).records[-1]
    assert {name: record[name] for name in ("specversion", "source", "type", "subject")} == {
        "specversion": "1.0",
        "source": "/seatwarden",
        "type": "seatwarden.turn.timeline.v1",
        "subject": "t1/4",
    }
    assert record["id"] == play(*FOLDED).records[-1]["id"]


def test_entries_are_in_processing_order() -> None:
    labels = [
        entry.get("type") or entry.get("to") or entry.get("action")
        for entry in play(*FOLDED).entries
    ]
    assert labels == [
        "turn.started", "acting", "player.disconnected", "buffer", "disconnection_grace", "fold",
        "auto_action", "player.connected", "turn.acted", "idle",
    ]  # fmt: skip


def test_event_entry() -> None:
    disconnect = entries_of(play(*FOLDED).entries, "event")[1]
    assert disconnect == {
        "kind": "event",
        "type": "player.disconnected",
        "id": "g1-884",
        "source": "/gateways/eu-1",
        "time": "2026-03-01T20:15:07.000000Z",
        "arrival": "2026-03-01T20:15:07.040000Z",
        "effective_time": "2026-03-01T20:15:07.000000Z",
        "verdict": "applied",
        "transition_id": "disconnected",
        "reason": REASONS[disconnect["transition_id"]],
        "connected": False,
        "presence": "disconnected",
        "payload": {**SESSION, "reason": "ping-timeout"},
    }


def test_start_records_amounts_and_sessions() -> None:
    record = play(*FOLDED).records[-1]
    start = record["data"]["entries"][0]
    assert start["payload"] == {**TURN, "kind": "betting", "time_bank_seconds": 0}
    (session,) = record["data"]["sessions"]
    assert session["status"] == "live"
    assert session["since"] == "2026-03-01T20:14:50.000000Z"


def test_timer_transition_entry() -> None:
    buffer = entries_of(play(*FOLDED).entries, "transition")[1]
    assert buffer["transition_id"] == "turn-over:buffer-begins"
    assert "buffer" in buffer["reason"]
    assert buffer["citation"] == "T7, assumption 1"
    assert buffer["until"] == "2026-03-01T20:15:23.250000Z"
    assert buffer["processed_at"] == "2026-03-01T20:15:20.253000Z"
    assert buffer["late_ms"] == 3


def test_decision_entry() -> None:
    (decision,) = entries_of(play(*FOLDED).entries, "decision")
    assert (decision["rule"], decision["clause"]) == ("grace-expired", "I.ii.B")
    assert decision["late_ms"] == 3


def test_free_check_is_recorded() -> None:
    driver = play(
        TimedEvent("turn.started", 0, FREE_CHECK), TimedEvent("player.disconnected", 5, SESSION)
    )
    (decision,) = entries_of(driver.entries, "decision")
    assert (decision["action"], decision["rule"]) == ("check", "check-available")


def test_only_the_chosen_card_is_recorded() -> None:
    driver = play(
        TimedEvent("turn.started", 0, DISCARD),
        TimedEvent("card.chosen", 3, {"hand_id": "h77", "card": "Kd"}),
        TimedEvent("card.chosen", 4, {"hand_id": "h77", "card": "Qh"}),
        TimedEvent("card.chosen", 5, {"hand_id": "h78", "card": "Jh"}),
    )
    text = json.dumps(driver.records)
    assert [entry["verdict"] for entry in entries_of(driver.entries, "event")] == [
        "applied", "applied", "refused", "applied",
    ]  # fmt: skip
    (decision,) = entries_of(driver.entries, "decision")
    assert decision["card"] == "Kd"
    assert not [card for card in ("As", "7c", "Qh", "Jh") if f'"{card}"' in text]


def test_duplicate_event_is_recorded_as_ignored() -> None:
    disconnect = FOLDED[2]
    duplicate = TimedEvent(
        disconnect.name, 7, disconnect.data, 9, id=disconnect.id, source=disconnect.source
    )
    driver = play(*FOLDED[:3], duplicate, *FOLDED[3:])
    events = [entry for entry in entries_of(driver.entries, "event") if entry["id"] == "g1-884"]
    assert [entry["verdict"] for entry in events] == ["applied", "ignored"]
    assert events[1]["reason"] == REASONS[events[1]["transition_id"]]


def test_duplicate_table_event_is_recorded_as_ignored() -> None:
    hand_ended = TimedEvent("hand.ended", 3, {"hand_id": "h76"}, subject="t1")
    driver = play(TimedEvent("turn.started", 0, TURN), hand_ended, hand_ended)
    _, first, second = entries_of(driver.entries, "event")
    assert (first["verdict"], first["reason"]) == ("ignored", REASONS[first["transition_id"]])
    assert (second["verdict"], second["reason"]) == ("ignored", REASONS["duplicate"])


def test_refused_event_is_recorded_with_code() -> None:
    other = {**TURN, "turn_id": "h77-13", "policy": "unknown-policy"}
    driver = play(TimedEvent("turn.started", 0, TURN), TimedEvent("turn.started", 1, other))
    refused = entries_of(driver.entries, "event")[1]
    assert (refused["verdict"], refused["code"]) == ("refused", "invalid")
    assert "unknown-policy" in refused["reason"]
    assert refused["payload"] == {"hand_id": "h77", "turn_id": "h77-13"}


def test_undecodable_message_is_recorded_for_its_seat() -> None:
    driver = ShardDriver().send(TimedEvent("turn.started", 0, TURN))
    body = {
        "specversion": "1.0",
        "id": "x",
        "source": "/engine",
        "subject": "t1/4",
        "data": DECISION_APPLIED,
    }
    body |= {"type": "seatwarden.turn.acted.v1", "time": "soon"}
    with pytest.raises(EventRefusedError) as refused:
        decode(json.dumps(body).encode())
    for subject in ("t1/4", "t1/5", "t2/4"):
        table, seat = subject.split("/")
        identity = replace(refused.value.identity, table_id=table, seat=int(seat))
        refusal = EventRefusedError(refused.value.code, refused.value.detail, identity)
        driver.shard.record(Result([Refusal(refusal, START + 5 * SECOND, None)]))
    _, entry = entries_of(driver.fail_over().finish().entries, "event")
    assert (entry["type"], entry["time"], entry["code"]) == (None, None, "invalid")
    assert entry["arrival"] == "2026-03-01T20:15:05.000000Z"
    assert entry["payload"] == {"hand_id": "h77", "turn_id": "h77-12"}
    lines = [line.text for line in format_turn(driver.records[-1])]
    assert any(line.startswith("20:15:05.000") and "(invalid)" in line for line in lines)


def test_unreadable_timeline_does_not_prevent_decision() -> None:
    driver = ShardDriver().send(*FOLDED[:3])
    data = dump(driver.shard.state())
    data["seats"][0][2][0] = [1, 2]
    driver.shard.fail_over(load(data, POLICIES.by_digest))
    assert states(driver.finish().entries) == ["buffer", "disconnection_grace", "auto_action"]


def test_outage_entry() -> None:
    driver = ShardDriver().send(TimedEvent("turn.started", 0, TURN))
    driver.outage(15, 40, detected=37)
    (outage,) = entries_of(driver.finish().entries, "outage")
    assert outage == {
        "kind": "outage",
        "at": "2026-03-01T20:15:37.000000Z",
        "start": "2026-03-01T20:15:15.000000Z",
        "end": "2026-03-01T20:15:40.000000Z",
        "until": "2026-03-01T20:15:45.000000Z",
    }


def test_known_outage_is_recorded_for_new_turn() -> None:
    driver = ShardDriver()
    driver.outage(15, 40, detected=37)
    (outage,) = entries_of(
        driver.send(TimedEvent("turn.started", 0, TURN, 38)).finish().entries, "outage"
    )
    assert outage["start"] == "2026-03-01T20:15:15.000000Z"


@pytest.mark.parametrize("second_turn", [False, True])
def test_uncovered_turn_is_written_at_start(second_turn: bool) -> None:
    tournament = {**TURN, "format": "tournament"}
    driver = play(TimedEvent("turn.started", 0, tournament))
    if second_turn:
        driver.send(TimedEvent("turn.started", 9, {**tournament, "turn_id": "h77-13"}))
    notices = [output for output in driver.outputs if isinstance(output, TurnUncovered)]
    assert len(notices) == 1 + second_turn
    expected = ["h77-12", "h77-12", "h77-13"] if second_turn else ["h77-12"]
    assert [record["data"]["turn_id"] for record in driver.records] == expected
    assert [entry["kind"] for entry in driver.records[0]["data"]["entries"]] == [
        "event",
        "uncovered",
    ]


def test_superseded_turn_has_its_own_record() -> None:
    driver = ShardDriver().send(
        TimedEvent("turn.started", 0, TURN),
        TimedEvent("turn.started", 5, {**TURN, "turn_id": "h77-13"}),
    )
    (cancelled,) = driver.records
    assert cancelled["data"]["turn_id"] == "h77-12"
    assert cancelled["data"]["entries"][-1]["transition_id"] == "closed"
    driver.finish()
    assert driver.records[-1]["data"]["turn_id"] == "h77-13"
    assert driver.entries[0]["payload"]["to_call"] == 100
    assert states(driver.entries)[0] == "acting"


def test_duplicates_are_dropped_before_transitions() -> None:
    disconnect = FOLDED[2]
    duplicates = [
        TimedEvent(disconnect.name, 7, disconnect.data, 8 + n / 20, source="/g") for n in range(200)
    ]
    driver = play(*FOLDED[:3], *duplicates, *FOLDED[3:])
    baseline = play(*FOLDED)
    assert len(driver.entries) == MAX_ENTRIES
    assert entry_count(driver.records[-1]) == len(baseline.entries) + 200
    assert driver.entries[0] == baseline.entries[0]
    assert entries_of(driver.entries, "transition") == entries_of(baseline.entries, "transition")
    assert entries_of(driver.entries, "decision") == entries_of(baseline.entries, "decision")
    assert driver.entries[-1]["to"] == "idle"


def test_truncation_keeps_first_and_last_entries() -> None:
    events = [
        TimedEvent(
            "player.disconnected" if n % 2 else "player.connected", 24 + n / 10,
            {**SESSION, "session_id": f"s{n // 2}"},
        )
        for n in range(1, 140)
    ]  # fmt: skip
    driver = play(*FOLDED[:3], *events)
    assert len(driver.entries) == MAX_ENTRIES
    assert (
        driver.entries[:PROTECTED_ENTRIES]
        == play(*FOLDED[:3], *events[:40]).entries[:PROTECTED_ENTRIES]
    )
    assert driver.entries[-1]["to"] == "auto_action"
    assert driver.records[-1]["data"]["facts"] == {
        "presence": "disconnected",
        "disconnects": 70,
        "reconnects": 69,
        "lost_to_gateway": False,
        "turn_time_ms": 20_000,
        "elapsed_ms": 48_000,
        "extra_time_ms": 28_000,
        "free_time_ms": 0,
        "impairment": None,
        "disconnected_at": "2026-03-01T20:15:37.900000Z",
    }


@pytest.mark.parametrize("split", range(1, len(FOLDED) + 1))
def test_timeline_survives_failover(split: int) -> None:
    driver = ShardDriver().send(*FOLDED[:split]).fail_over().send(*FOLDED[split:]).finish()
    assert driver.records == play(*FOLDED).records


def test_recording_can_start_mid_turn() -> None:
    driver = ShardDriver().send(*FOLDED[:3])
    driver.shard.fail_over(Record(driver.shard.snapshot()))
    driver.send(*FOLDED[3:])
    assert driver.records[-1]["data"]["turn_id"] == "h77-12"
    assert states(driver.entries) == ["buffer", "disconnection_grace", "auto_action", "idle"]


def test_idle_seat_has_no_timeline() -> None:
    [recording] = play(*FOLDED).shard.state().recordings.seats.values()
    assert recording.timeline is None


def test_evicted_seat_is_forgotten() -> None:
    driver = ShardDriver().send(TimedEvent("turn.started", 0, DISCARD))
    before = driver.shard.state()
    assert before.recordings.hands
    driver.send(TimedEvent("turn.started", 30 * 3600, TURN, subject="t2/1"))
    assert driver.shard.recorder.snapshot(before.changes) == RecorderSnapshot()


def test_recorded_refusal_marks_seat_changed() -> None:
    driver = ShardDriver().send(TimedEvent("turn.started", 0, TURN))
    driver.shard.changed.clear()
    driver.send(TimedEvent("turn.started", 1, {**TURN, "turn_id": "x", "policy": "unknown-policy"}))
    assert ("t1", 4) in driver.shard.changed


def test_abandoned_turn_is_recorded() -> None:
    driver = ShardDriver(RecordedShard(POLICIES, contain_errors=True)).send(*FOLDED[:3])
    step = machine.step

    def failing_step(*arguments: Any) -> machine.Outcome:
        if getattr(arguments[1], "name", None) is Trigger.CARD_CHOSEN:
            raise RuntimeError("injected error")
        return step(*arguments)

    with patch.object(machine, "step", failing_step):
        driver.send(TimedEvent("card.chosen", 8, {"hand_id": "h77", "card": "Kd"}))
    (record,) = driver.finish(internal_errors=1).records
    assert [entry["kind"] for entry in record["data"]["entries"][-3:]] == [
        "event", "uncovered", "transition",
    ]  # fmt: skip
    assert record["data"]["entries"][-3]["code"] == "failed"
    assert record["data"]["entries"][-1]["transition_id"] == machine.ABANDONED


def test_recorder_error_does_not_prevent_decision() -> None:
    with patch("actors.timeline.turns._append", side_effect=RuntimeError("injected error")):
        driver = ShardDriver(RecordedShard(POLICIES, contain_errors=True))
        driver.send(*FOLDED).finish(internal_errors=1)
    rules = [output.rule for output in driver.outputs if isinstance(output, DecisionMade)]
    assert rules == ["grace-expired"]
    assert not driver.records
