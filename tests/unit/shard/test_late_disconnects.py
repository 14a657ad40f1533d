"""Disconnects that are reported after the turn has timed out."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from actors.audit.formatting import format_decision, format_turn
from actors.audit.queries import TurnFilter, find_decisions, find_turns
from tests.support.audit import archived
from tests.support.timelines import (
    DECISION_APPLIED,
    NEW_SESSION,
    SESSION,
    TURN,
    ShardDriver,
    TimedEvent,
    play,
    play_with_policy,
)

CONNECTED = TimedEvent("player.connected", -10, SESSION, source="/gw")
OTHER_SESSION = replace(CONNECTED, data=NEW_SESSION)
STARTED = TimedEvent("turn.started", 0, TURN)
NEXT_TURN = TimedEvent("turn.started", 23.2, {**TURN, "turn_id": "next"})
LATE = TimedEvent("player.disconnected", 19.5, SESSION, 23.6, source="/gw")
RESET = TimedEvent("gateway.reset", 19.5, {"gateway": "/gw"}, 23.6, subject="")
HEARTBEAT = TimedEvent("gateway.heartbeat", 19, {"ttl_seconds": 5}, source="/gw", subject="")


def missed(driver: ShardDriver) -> list[str]:
    return [report["data"]["missed"] for report in driver.late_disconnects]


@pytest.mark.parametrize("report", [LATE, RESET])
@pytest.mark.parametrize(
    "meanwhile",
    [
        TimedEvent("player.connected", 23.2, NEW_SESSION),
        TimedEvent("turn.acted", 23.2, DECISION_APPLIED),
        TimedEvent("hand.ended", 23.2, {"hand_id": "h77"}, subject="t1"),
        TimedEvent("seat.vacated", 23.2, {"player_id": "p9"}),
        NEXT_TURN,
    ],
)
def test_late_disconnect_is_explained_once(
    tmp_path: Path, meanwhile: TimedEvent, report: TimedEvent
) -> None:
    driver = ShardDriver().send(CONNECTED, STARTED, meanwhile)
    driver.fail_over().send(report).fail_over().send(LATE, RESET).finish()
    assert [report["data"]["gateway"] for report in driver.late_disconnects] == ["/gw"]
    with archived(tmp_path / "archive.db", driver, driver) as db:
        [record] = find_turns(db, TurnFilter("h77-12"), 10).turns
        [decision] = find_decisions(db, TurnFilter("h77-12"), 10)
    lines = [line.text for line in format_turn(record, verbose=True)]
    expected = "disconnected at 20:15:19.500, reported 4.1 s later, too late for a grace period"
    assert sum(expected in line for line in lines) == 2  # the answer and the timeline
    assert not any("were connected" in line or "as connected at" in line for line in lines)
    assert expected in format_decision(decision)


CASES: dict[str, tuple[list[TimedEvent], list[str]]] = {
    "reported in time": ([replace(LATE, arrives=23), replace(LATE, arrives=60)], []),
    "dated after the turn": ([replace(LATE, seconds=20.1)], []),
    "another player": ([replace(LATE, data={**SESSION, "player_id": "p2"})], []),
    "one of two sessions": ([OTHER_SESSION, LATE], []),
    "both sessions": ([OTHER_SESSION, LATE, replace(LATE, data=NEW_SESSION)], ["grace"]),
    "acted in time": ([TimedEvent("turn.acted", 19.9, DECISION_APPLIED), LATE], []),
    "two turns": ([NEXT_TURN, replace(LATE, arrives=60)], ["grace", "grace"]),
    "heartbeat expiry": ([HEARTBEAT, TimedEvent("turn.acted", 25, DECISION_APPLIED)], ["grace"]),
    "too old": ([replace(LATE, arrives=921)], []),
    "grace already given": (
        [
            replace(LATE, arrives=20),
            replace(OTHER_SESSION, seconds=30),
            replace(LATE, data=NEW_SESSION, seconds=47, arrives=60),
        ],
        ["nothing"],
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_which_reports_count(case: str) -> None:
    events, expected = CASES[case]
    assert missed(play(CONNECTED, STARTED, *events)) == expected


@pytest.mark.parametrize(
    ("keys", "disconnected_at", "expected"),
    [
        ({"grace": []}, 19, "nothing"),
        ({"grace": [], "all_in_protection": {"uses": 1}}, 19, "protection"),
        ({"disconnected_before_turn": "no_grace"}, -1, "nothing"),
        ({"disconnected_before_turn": "no_grace"}, 1, "grace"),
        ({"grace_starts_at": "disconnect", "buffer_seconds": 0}, -6, "nothing"),
        ({"grace_starts_at": "disconnect", "buffer_seconds": 0}, 1, "grace"),
    ],
)
def test_what_the_player_missed(keys: dict[str, Any], disconnected_at: int, expected: str) -> None:
    late = replace(LATE, seconds=disconnected_at)
    assert missed(play_with_policy(keys, CONNECTED, STARTED, late)) == [expected]
