"""What the answer, the reply, the report and the list of losses state around failures."""

import json
import re
from dataclasses import replace

import pytest

from actors.archive.queries import TurnFilter
from actors.archive.report import build_report
from actors.timeline.recording import load_seat_recording
from statecharts.base.time import SECOND, from_rfc3339
from tests.support.audit import archived
from tests.support.cli import invoke
from tests.support.faults import LOST_CALL, crash_gateway
from tests.support.holds import SPARE, held_turn
from tests.support.stories import describe_record, find_losses, find_turns, format_turn, read_story
from tests.support.timelines import (
    DECISION_APPLIED,
    FOLDED,
    NEW_SESSION,
    SESSION,
    START,
    TURN,
    ShardDriver,
    TimedEvent,
    play_at_table,
    play_with_handovers,
)
from tests.support.turn_events import (
    CALLED,
    CONFIRMED,
    FIRST,
    HAND_ENDED,
    act,
    cancel,
    close,
    join,
    leave,
    start,
    start_turn,
)
from tests.support.turn_pages import explain, look_up


def list_losses(url, *drivers):
    with archived(url, *drivers) as db:
        stories = [read_story(turn["data"]) for turn in find_losses(db, TurnFilter(), 10).turns]
    return [(story.timeline.turn_id, story.loss.cause) for story in stories]


# -- A restarted engine


def test_lost_call_is_shown_in_both_turns(tmp_path):
    pages = look_up(tmp_path, *LOST_CALL)
    for page in pages.values():
        assert re.search(r"Your action \(call\) (was recorded )?at 20:15:05", page["reply"])
        assert "A fault on our side cost you your action." in page["reply"]
    assert pages[FIRST]["ending"]["how"] == "played_again"
    assert "did not act in time" not in " ".join(pages["again"]["explanation"])


def test_lost_call_survives_a_second_restart(tmp_path):
    third = [cancel(42, "again"), start(80, "third"), act(103.1, "third", "fold", "decision")]
    pages = look_up(tmp_path, *LOST_CALL[:3], *third)
    assert "Your action (call) at 20:15:05" in pages["third"]["reply"]
    assert list_losses(tmp_path / "b.db", play_with_handovers(*LOST_CALL[:3], *third)) == [
        ("third", "lost-action")
    ]


@pytest.mark.parametrize(
    ("streets", "expected"),
    [(("flop", "flop"), "replay_of"), (("flop", "turn"), None), ((None, None), "follows")],
)
def test_check_is_a_repeat_only_on_the_same_street(tmp_path, streets, expected):
    first = start(0, to_call=0, street=streets[0])
    second = start(40, "again", to_call=0, street=streets[1])
    pages = look_up(tmp_path, first, act(5, FIRST, "check"), second, act(45, "again", "bet"))
    links = [name for page in pages.values() for name in page["record"] if name == expected]
    assert (len(pages), len(links)) == ((2, 1) if expected else (0, 0))
    assert ("did not stand" in str(pages)) == (expected == "replay_of")


def test_doubtful_repeat_gives_the_earlier_action(tmp_path):
    events = [start(0, to_call=0), act(5, FIRST, "check"), start(40, "again", to_call=0)]
    reply = look_up(tmp_path, *events, act(63.1, "again", "check", "decision"))["again"]["reply"]
    assert "In your previous turn, the game applied your action (check) at 20:15:05." in reply
    assert "fault" not in reply


def test_same_engines_next_turn_is_no_repeat(tmp_path):
    again = replace(start(40, "again"), source=start(0).source)
    assert look_up(tmp_path, start(0), act(5, FIRST, "call"), again, CALLED) == {}


def test_turn_that_a_restart_cancelled_has_a_reply(tmp_path):
    reply = look_up(tmp_path, start(0), cancel(9), start(40, "again"), CALLED)[FIRST]["reply"]
    assert "restarted on our side, and cancelled this turn" in reply


@pytest.mark.parametrize("closing", [cancel(9), start(9, "next", contributed=150)])
def test_restart_without_a_replay_is_not_reported_to_have_undone_the_turn(tmp_path, closing):
    # The first engine may have saved a call, and crashed before its report reached the broker.
    reply = look_up(tmp_path, start(0), closing)[FIRST]["reply"]
    assert "restarted on our side" in reply
    assert "cancelled this turn" not in reply


def test_fold_that_release_1_1_remembered_is_kept():
    stored = [None, [], [], [], None, ["u1", START, 1, 2, 3, True]]
    recording = load_seat_recording(stored, {})
    assert (recording.last.turn_id, recording.last.action, recording.fold) == ("u1", "fold", None)


# -- The report


@pytest.mark.parametrize(
    ("events", "applied", "unconfirmed"),
    [
        ([CONFIRMED], 1, 0),
        ([], 0, 1),
        ([HAND_ENDED], 0, 0),
        ([TimedEvent("seat.vacated", 24, {"player_id": "p9"})], 0, 0),
        ([TimedEvent("table.closed", 24, {}, subject="t1")], 0, 0),
        ([cancel(24)], 0, 0),
        ([act(23.1, FIRST, "check", "decision")], 0, 0),
        ([act(23.1, FIRST, "call")], 0, 0),
        ([act(23.1, FIRST, "ACTION_RAISE", "decision")], 0, 0),
        ([act(23.1, FIRST, "F", "decision")], 1, 0),
        ([act(23.1, FIRST, "muck", "decision")], 1, 0),
        ([act(23.1, FIRST, "timeout_fold", "decision")], 1, 0),
        ([CONFIRMED, start(40, "again"), CALLED], 0, 0),
    ],
)
def test_report_counts_only_decisions_that_stood(archive_url, events, applied, unconfirmed):
    with archived(archive_url, play_with_handovers(start(0), *events)) as db:
        report = build_report(db)
    assert sum(row["count"] for row in report.actions) == applied
    assert report.unconfirmed == unconfirmed


@pytest.mark.parametrize(
    ("acted_at", "connected_at", "disconnects"), [(5, 12, 0), (15, 12, 0), (19, 17, 1)]
)
def test_reset_after_an_outage_is_no_disconnect(tmp_path, acted_at, connected_at, disconnects):
    driver = ShardDriver().send(SPARE, join(-5), start(0)).outage(3, 12, detected=12)
    reset = TimedEvent("gateway.reset", 12, {"gateway": "/gw"}, source="/gw", subject="")
    driver.send(reset, join(connected_at + 0.001, NEW_SESSION))
    driver.send(replace(act(acted_at, FIRST, "call"), arrives=max(acted_at, 12.1)))
    with archived(tmp_path / "a.db", driver.finish()) as db:
        report = build_report(db)
    assert (report.turns, report.disconnects, report.returned) == (1, disconnects, disconnects)


@pytest.mark.parametrize(
    ("period", "expected"),
    [(["--until", "2020-01-01"], "before the archive"), (["--since", "2999-01-01"], "after the")],
)
def test_period_outside_the_archive_is_named(tmp_path, period, expected):
    with archived(tmp_path / "a.db", play_with_handovers(start(0))) as db:
        assert build_report(db).notice is None
    result = invoke("archive", "report", *period, "--archive", str(tmp_path / "a.db"))
    assert result.stdout.startswith(f"This period is {expected}")


def test_turns_are_listed_in_the_order_of_their_times(archive_url):
    """The fold counts at its deadline, although its confirmation follows the other turn's call."""
    call = [start(0, "call", time_bank_seconds=9), act(23.021, "call", "call")]
    drivers = (
        play_with_handovers(start(0), CONFIRMED),
        play_with_handovers(*(replace(each, subject="t2/1") for each in call)),
    )
    with archived(archive_url, *drivers) as db:
        first = find_turns(db, TurnFilter(), 1)
        second = find_turns(db, TurnFilter(), 1, first.next)
    assert [turn["data"]["turn_id"] for turn in first.turns + second.turns] == ["call", FIRST]


# -- Who was at fault


def test_no_fault_is_admitted_to_a_player_who_had_left():
    driver = crash_gateway(close(-25))
    page = describe_record(driver.records[-1]["data"])
    assert page["record"]["facts"]["impairment"] == "gateway-silent"
    assert "fault" not in page["reply"] + " ".join(page["explanation"])
    assert "does not count against you" in page["reply"]


def test_headline_does_not_blame_a_player_who_was_cut_off():
    restart = close(5, reason="server-restart")
    page = explain(start_turn(), restart, join(8, NEW_SESSION))
    assert page["ending"]["rule"] == "turn-timeout"
    assert "failure on the operator's side" in page["explanation"][0]


@pytest.mark.parametrize("left_at", [19.9, 20.5, 22])
def test_player_who_left_is_not_called_connected(left_at):
    page = explain(start_turn(to_call=0), leave(left_at, 22.5))
    assert "left the table" in page["text"]
    assert "counted as connected" not in page["text"]


def test_confirmation_may_still_be_on_its_way():
    data = play_with_handovers(start(0)).records[-1]["data"]
    assert "not known yet" in describe_record(data, is_provisional=True)["explanation"][-1]
    assert "No engine has confirmed" in describe_record(data)["explanation"][-1]


def test_hold_has_its_real_length_and_cause():
    record = held_turn().records[-1]
    page = describe_record(record["data"])
    text = "\n".join(line.text for line in format_turn(record))
    assert "a gateway had stopped sending heartbeats" in text
    assert "clock was stopped for 70 s" in text
    assert "We stopped your clock for 5 s." in page["reply"]
    assert "at 20:15:10, so we stopped your clock for 65 s." in page["reply"]
    assert "15 s from" not in " ".join(page["explanation"])
    story = read_story(record["data"])
    total = story.stops.holds + story.stops.cut_off + story.timeline.facts.elapsed_ms * 1000
    assert (story.stops.rest, story.loss) == (0, ("no-gateway", False))
    assert total == from_rfc3339(story.timeline.decision.deadline) - from_rfc3339(
        story.timeline.started_at
    )


# -- The list of losses


def test_losses_are_listed(archive_url):
    late = TimedEvent("player.disconnected", 19.5, SESSION, 24, source="/gw")
    own = TimedEvent("turn.started", 100, {**TURN, "turn_id": "own"})
    drivers = [
        play_with_handovers(*LOST_CALL),
        play_at_table("late reconnect", FOLDED),
        play_at_table("late disconnect", [FOLDED[0], start(0, "late"), late]),
        play_at_table("fallback", [start(0, "fallback"), act(30, "fallback", "fold", "fallback")]),
        play_at_table("cancelled", [start(0, "cancelled"), cancel(9, "cancelled")]),
        play_at_table("called again", [start(0), CONFIRMED, start(40, "again"), CALLED]),
        play_at_table(
            "own disconnect", [*FOLDED[:3], TimedEvent("turn.acted", 49, DECISION_APPLIED)]
        ),
        play_at_table("own timeout", [FOLDED[0], own, act(123.1, "own", "fold", "decision")]),
        play_at_table("engine gone", [FOLDED[0], start(-1, "unconfirmed")]),
    ]
    assert list_losses(archive_url, *drivers) == [
        ("again", "lost-action"),
        (FIRST, "late-report"),
        ("fallback", "fallback"),
        ("late", "late-report"),
        ("unconfirmed", "unconfirmed"),
        ("cancelled", "engine-restart"),
    ]
    command = "explain", "--at-fault", "--archive", archive_url, "--since"
    result = invoke(*command, "2026-03-01T20:16:00Z")
    assert "fold  certain: the player's action did not stand" in result.stdout
    assert result.stderr.startswith("1 turn of 1 player")
    [line] = invoke(*command, "2026-03-01T20:16:00Z", "--json").stdout.splitlines()
    assert json.loads(line)["fault"] == "lost-action"
    assert invoke(*command, "2026-03-02").stdout == ""


def test_losses_are_paged_past_turns_that_only_seemed_to_be(tmp_path):
    harmless = TimedEvent("player.disconnected", 119.5, SESSION, 124, source="/gw")
    events = [FOLDED[0], start(100, to_call=0), act(123.1, FIRST, "check", "decision"), harmless]
    seeming = [play_at_table(name, events) for name in "abc"]
    with archived(tmp_path / "a.db", play_with_handovers(*LOST_CALL), *seeming) as db:
        page = find_losses(db, TurnFilter(until=START + 999 * SECOND), 1)
    assert [turn["data"]["turn_id"] for turn in page.turns] == ["again"]
