"""A fault is certain or possible, and the headline, the reply and the list agree about which."""

import json
import re
from dataclasses import replace

import pytest
import sqlalchemy as sa

from actors.archive import queries, turns
from actors.archive.database import Archive
from actors.archive.queries import TurnFilter
from actors.archive.schema import state
from actors.archive.verification import verify
from actors.contract.audit import GapData
from statecharts.base.time import SECOND, to_rfc3339
from tests.support.audit import archived
from tests.support.cli import invoke
from tests.support.clock import VirtualClock
from tests.support.faults import LOST_CALL, TIMED_OUT, crash_gateway
from tests.support.holds import CONNECTED, LATE_HOLD, SPARE, held_turn
from tests.support.recorded import RecordedShard
from tests.support.stories import describe_record, format_turn, summarize_record
from tests.support.timelines import (
    DISCARD,
    NEW_SESSION,
    POLICIES,
    START,
    ShardDriver,
    TimedEvent,
    play_at_table,
    play_by_arrival,
    play_with_handovers,
)
from tests.support.turn_events import (
    CONFIRMED,
    FIRST,
    act,
    beat,
    cancel,
    close,
    join,
    outage,
    reset,
    start,
)
from tests.support.turn_pages import explain


def read(tmp_path, driver):
    """Return each turn's page, with its line in the list of losses as `loss`."""
    path = tmp_path / "a.db"
    with archived(path, driver) as db:
        verify(db)
        records = [turn.as_json() for turn in queries.find_turns(db, TurnFilter(), 10).turns]
    result = invoke(
        "explain", "--at-fault", "--since", "2026-01-01", "--json", "--archive", str(path)
    )
    lines = {
        line["timeline"]["data"]["turn_id"]: (line["fault"], line.get("certain"))
        for line in map(json.loads, result.stdout.splitlines())
    }
    pages = {}
    for record in records:
        turn_id = record["data"]["turn_id"]
        text = "\n".join(line.text for line in format_turn(record))
        page = describe_record(record["data"]) | {"loss": lines.get(turn_id), "text": text}
        if page["loss"]:
            _, is_certain = page["loss"]
            assert ("fault" in page["reply"]) == is_certain
            assert ("The operator was at fault" in text) == is_certain
            assert summarize_record(record)["certainty"] == (
                "certain" if is_certain else "possible"
            )
        pages[turn_id] = page
    return pages


# -- Victims


@pytest.mark.parametrize("cancelled_at", [9, 30], ids=["before the decision", "after it"])
def test_repeat_that_times_out_is_listed(tmp_path, cancelled_at):
    pages = read(
        tmp_path, play_with_handovers(start(0), cancel(cancelled_at), start(40, "again"), TIMED_OUT)
    )
    assert (pages[FIRST]["loss"], pages["again"]["loss"]) == (None, ("engine-restart", False))
    assert "did not act in time" not in pages["again"]["text"]


@pytest.mark.parametrize("opened_again", [1, 2], ids=["same opening", "new opening"])
def test_action_that_the_same_engine_has_lost_is_listed(tmp_path, opened_again):
    again = start(40, "again", opened_us=opened_again)
    events = [start(0, opened_us=1), act(5, FIRST, "call"), again, TIMED_OUT]
    pages = read(
        tmp_path, play_with_handovers(*(replace(event, source="/engine") for event in events))
    )
    is_certain = opened_again == 2  # Otherwise it may have been an undo.
    assert (pages["again"]["loss"], FIRST in pages) == (("lost-action", is_certain), True)


def test_round_of_checks_is_no_fault_if_two_streets_share_a_name(tmp_path):
    fields = {"opened_us": 1, "to_call": 0, "street": "postflop"}
    events = [start(0, **fields), act(5, FIRST, "check"), start(40, "again", **fields)]
    events.append(act(63.1, "again", "check", "decision"))
    pages = read(tmp_path, play_with_handovers(*(replace(each, source="/e") for each in events)))
    assert (pages["again"]["loss"], FIRST in pages) == (None, False)


@pytest.mark.parametrize("at", [100, 400], ids=["gateway silent", "gateway forgotten"])
def test_locked_out_player_stays_on_the_list(tmp_path, at):
    events = [SPARE, join(-30), beat(-20, 22), start(at), act(at + 99, FIRST, None, "decision")]
    assert read(tmp_path, play_by_arrival(*events))[FIRST]["loss"][1] is False


@pytest.mark.parametrize(
    ("events", "is_certain"),
    [
        pytest.param([start(0), close(19.5, 24)], True, id="the grace period was lost"),
        pytest.param([start(0), replace(reset(19.5), arrives=24)], False, id="the socket may live"),
        pytest.param(
            [start(0, to_call=0), close(5), replace(join(19.5, NEW_SESSION), arrives=21)],
            True,
            id="the buffer was lost",
        ),
        pytest.param(
            [start(0), close(5), replace(join(47.5, NEW_SESSION), arrives=49)],
            False,
            id="the grace period ran in full",
        ),
    ],
)
def test_late_report_is_certain_only_if_it_cost_time(tmp_path, events, is_certain):
    page = read(tmp_path, play_by_arrival(SPARE, join(-30), *events))[FIRST]
    assert page["loss"][1] is is_certain


def test_late_report_costs_nothing_in_a_turn_that_already_had_its_stop(tmp_path):
    restart = {**NEW_SESSION, "reason": "server-restart"}
    late = replace(close(50, 70), data=restart)
    events = [SPARE, join(-30), start(0), reset(2), join(5, NEW_SESSION), late]
    page = read(tmp_path, play_by_arrival(*events))[FIRST]
    assert (page["ending"]["at"], page["loss"][1]) == (to_rfc3339(START + 63 * SECOND), False)


@pytest.mark.parametrize("fields", [{"shadow": True}, {"format": "tournament"}], ids=str)
def test_reset_is_listed_in_a_turn_that_the_engine_timed(tmp_path, fields):
    events = [
        join(-30),
        start(0, **fields),
        reset(5),
        join(5.001),
        act(20, FIRST, "fold", "engine"),
    ]
    assert read(tmp_path, play_by_arrival(SPARE, *events))[FIRST]["loss"] == (
        "gateway-reset",
        False,
    )


def test_decision_that_no_engine_confirmed_is_possible(tmp_path):
    page = read(tmp_path, play_by_arrival(join(-5), start(0)))[FIRST]
    assert page["loss"] == ("unconfirmed", False)
    assert "did not act in time" not in page["text"]


def test_absent_player_who_times_out_before_the_hold_is_listed(tmp_path):
    events = [join(-30), beat(-20, 37), close(-10), start(0, to_call=0)]
    page = read(tmp_path, play_by_arrival(*events, act(99, FIRST, None, "decision")))[FIRST]
    assert page["loss"][1] is False


def test_disconnect_after_a_decision_that_came_too_early_is_certain(tmp_path):
    extension = TimedEvent("turn.extended", 19, {"turn_id": FIRST, "seconds": 30}, 24)
    events = [join(-30), start(0), extension, close(30), act(50, FIRST, "fold", "decision")]
    assert read(tmp_path, play_by_arrival(SPARE, *events))[FIRST]["loss"] == ("late-event", True)


def test_certain_fault_outranks_a_possible_one(tmp_path):
    events = [join(-30), start(0), cancel(9), start(40, "again"), close(59.5, 64), TIMED_OUT]
    assert read(tmp_path, play_by_arrival(SPARE, *events))["again"]["loss"] == ("late-report", True)


def test_turn_that_may_repeat_a_lost_check_is_listed(tmp_path):
    events = [start(0, to_call=0), act(5, FIRST, "check"), start(40, "again", to_call=0)]
    pages = read(tmp_path, play_with_handovers(*events, act(63.1, "again", "check", "decision")))
    assert pages["again"]["loss"] == ("engine-restart", False)


def test_refused_turn_that_the_engine_timed_is_listed(tmp_path):
    events = [start(0, policy="unknown"), act(20, FIRST, "fold", "engine")]
    assert read(tmp_path, play_with_handovers(*events))[FIRST]["loss"] == ("fallback", False)


# -- Only possible


@pytest.mark.parametrize("dropped_at", [5, -3])
def test_drop_before_a_normal_stop_is_free_but_not_blamed_on_the_gateway(tmp_path, dropped_at):
    events = [SPARE, join(-30), close(dropped_at), start(0), reset(dropped_at + 8)]
    page = read(tmp_path, play_by_arrival(*events, act(99, FIRST, None, "decision")))[FIRST]
    assert page["loss"] == ("gateway-reset", False)
    assert "The player disconnected after the last contact" in page["text"]
    assert "does not count against you" in page["reply"]


def test_hold_is_only_possible_for_a_player_who_had_closed_their_app(tmp_path):
    events = [join(-90), close(-60), beat(-20, 22), start(0), replace(SPARE, seconds=60)]
    page = read(tmp_path, play_by_arrival(*events))[FIRST]
    assert page["loss"] == ("no-gateway", False)
    assert "no contact with any player" in page["reply"]


@pytest.mark.parametrize("closed_at", [-20, 4, 12])
def test_outage_is_never_certain(closed_at):
    page = explain(start(0), close(closed_at), outage(5, 9))
    assert "fault" not in page["reply"]
    assert "whether this failure affected the player" in page["text"]


def test_player_who_had_left_before_a_crash_is_a_possible_loss(tmp_path):
    assert read(tmp_path, crash_gateway(close(-25)))[FIRST]["loss"] == ("gateway-silent", False)


# -- A repeat that is still being played


@pytest.mark.parametrize("closing", [CONFIRMED, cancel(9)], ids=["folded", "cancelled"])
def test_repeat_counts_from_its_start(tmp_path, closing):
    driver = ShardDriver(RecordedShard(POLICIES, all_turns=False))
    driver.send(join(-5), start(0), closing, start(40, "again"))
    [page] = read(tmp_path, driver).values()
    assert (page["ending"]["how"], page["loss"]) == ("played_again", None)
    assert "your hand was folded" not in page["reply"]


# -- The cause, and the details


def test_blocked_broker_is_not_blamed_on_a_gateway(tmp_path):
    driver = ShardDriver().send(SPARE, join(-5), start(0)).outage(3, 12, detected=12)
    page = read(tmp_path, driver.send(reset(12), join(12.001, NEW_SESSION)).finish())[FIRST]
    assert page["loss"] == ("outage", False)
    assert not re.search("was cut off|reconnected|interrupted", page["text"])
    presences = [period["presence"] for period in page["connection"]]
    assert presences == ["connected", "unobserved", "connected"]


def test_own_drop_after_a_blocked_broker_is_not_blamed_on_a_gateway(tmp_path):
    driver = ShardDriver().send(SPARE, join(-5), start(0)).outage(3, 12, detected=12)
    driver.send(reset(12), join(12.001, NEW_SESSION), replace(close(20), data=NEW_SESSION))
    page = read(tmp_path, driver.finish())[FIRST]
    assert page["loss"] == ("outage", False)
    assert not re.search("was cut off|2 times", page["text"])


def test_report_of_a_socket_that_had_just_died_is_no_contact(tmp_path):
    last_pong = replace(close(10, 12.5), data=NEW_SESSION)
    events = [SPARE, join(-5), start(0), reset(12), join(12.001, NEW_SESSION), last_pong]
    reply = read(tmp_path, play_by_arrival(*events))[FIRST]["reply"]
    assert "our last contact with you at 20:15:10." in reply


def test_choice_after_a_gateways_reset_is_a_contact(tmp_path):
    choice = {"turn_id": FIRST, "hand_id": "h77", "player_id": "p9", "card": DISCARD["cards"][0]}
    events = [SPARE, join(-5), TimedEvent("turn.started", 0, {**DISCARD, "turn_seconds": 20})]
    events += [reset(12), join(12.001, NEW_SESSION), TimedEvent("card.chosen", 12.4, choice)]
    last_pong = replace(close(11.5, 12.6), data=NEW_SESSION)
    reply = read(tmp_path, play_by_arrival(*events, last_pong))[FIRST]["reply"]
    assert "our last contact with you at 20:15:12." in reply


def test_own_decision_is_not_called_the_engines(tmp_path):
    text = read(tmp_path, play_with_handovers(*LOST_CALL))[FIRST]["text"]
    assert "the engine applied the decision (fold)" in text
    assert "too long" not in text


def test_loss_before_the_turn_is_not_counted_in_it():
    again = replace(close(9), data=NEW_SESSION)
    assert "2 times" not in explain(close(-5), start(0), join(4, NEW_SESSION), again)["text"]


def test_hold_is_shown_with_its_start_and_its_own_length():
    page = describe_record(held_turn().records[-1]["data"])
    [hold] = [entry for entry in page["record"]["entries"] if entry["kind"] == "hold"]
    assert [row["time"] for row in page["rows"] if row["label"] == "Turn held"] == [hold["start"]]
    assert f"clock for {page['record']['facts']['held_ms'] / 1000:g} s" in page["reply"]


@pytest.mark.parametrize("has_ended_earlier", [False, True])
def test_late_hold_is_listed_but_not_in_the_reply(tmp_path, has_ended_earlier):
    ending = replace(act(30, FIRST, "fold", "engine"), arrives=49)
    events = [CONNECTED, start(0), *LATE_HOLD, *[ending] * has_ended_earlier]
    page = read(tmp_path, play_with_handovers(*sorted(events, key=lambda event: event.arrival)))[
        FIRST
    ]
    assert page["loss"] == (None if has_ended_earlier else ("no-gateway", False))
    assert "any player" not in page["reply"]


def test_reply_omits_a_hold_that_began_after_the_turn_had_ended(tmp_path):
    ending = replace(act(40, FIRST, "call"), arrives=60)
    events = [CONNECTED, start(0), beat(2.5, 2.5), beat(20, 22), ending]
    events = [replace(each, source="/gw") if each.name != "turn.acted" else each for each in events]
    page = read(tmp_path, play_by_arrival(*events))[FIRST]
    holds = [entry["start"] for entry in page["record"]["entries"] if entry["kind"] == "hold"]
    assert [start[11:19] in page["reply"] for start in holds] == [True, False]


def test_restart_under_the_same_source_is_an_interruption(tmp_path):
    restart = reset(15), beat(15.01, 600), join(15.5, NEW_SESSION)
    page = read(tmp_path, play_by_arrival(SPARE, join(-5), start(0), beat(3, 2.5), *restart))[FIRST]
    assert "interrupted" in page["reply"]


# -- A period


@pytest.mark.parametrize("at_fault", [True, False])
def test_turns_that_end_after_the_period_are_counted(archive_url, at_fault):
    def fall_back(since, until):
        return play_at_table(f"t{since}", [start(since), act(until, FIRST, "fold", "fallback")])

    drivers = fall_back(0, 5), fall_back(1, 15), fall_back(2, 18), fall_back(11, 19)
    period = TurnFilter(since=START, until=START + 10 * SECOND)
    with archived(archive_url, *drivers) as db:
        tally = queries.tally_turns(db, period, at_fault=at_fault)
    assert tally == (1, 2, START + 18 * SECOND, 0 if at_fault else None)
    until = to_rfc3339(START + 3 * SECOND)
    result = invoke("explain", "--at-fault", "--until", until, "--archive", archive_url)
    assert "Not listed: 3 turns" in result.stderr
    [pasted] = re.findall(r"end the period at (\S+)\.", result.stderr)
    result = invoke("explain", "--at-fault", "--until", pasted, "--archive", archive_url)
    assert len(result.stdout.splitlines()) == 3


def test_total_counts_the_certainty_that_a_late_report_adds(archive_url):
    late = play_at_table("late", [join(-30), start(0), close(19.5, 24)])
    gone = play_at_table("gone", [join(-30), start(0)])
    with archived(archive_url, play_with_handovers(*LOST_CALL), late, gone) as db:
        tally = queries.tally_turns(db, TurnFilter(), at_fault=True)
    assert (tally.total, tally.certain) == (3, 2)


@pytest.mark.parametrize(
    ("options", "lines", "status"),
    [
        ("--since 2026-03-01T20:00Z --until 2026-03-01T20:30Z", 2, 0),
        ("--since 2026-03-01T20:20Z --until 2026-03-01T20:30Z", 0, 1),
        ("--since 2026-03-01T20:00Z --until 2026-03-01T20:30Z --limit 1", 1, 2),
        ("--since 2026-03-01T19:59Z --until 2026-03-01T20:30Z", 2, 2),
        ("--since 2026-03-01T20:00Z --until 2026-03-01T20:46Z", 2, 2),
        ("--since 2026-03-01T20:20Z --until 2026-03-01T22:00Z", 0, 2),
        ("--since 2026-03-01T20:00Z", 2, 2),
        # One turn is open from 20:15:00 to 20:15:23, and another from 20:15:40 to 20:16:03.
        ("--since 2026-03-01T20:00Z --until 2026-03-01T20:15:20Z", 0, 2),
        ("--since 2026-03-01T20:00Z --until 2026-03-01T20:16:00Z", 1, 0),
    ],
)
def test_list_that_may_lack_turns_is_a_failure(tmp_path, monkeypatch, options, lines, status):
    monkeypatch.setattr("actors.cli.explain.LIST_LIMIT", 1)
    path = tmp_path / "a.db"
    with archived(
        path, play_with_handovers(*LOST_CALL), play_at_table("gone", [join(-30), start(0)])
    ):
        pass
    set_coverage(path, START - 900 * SECOND, START + 2700 * SECOND)
    result = invoke("explain", "--at-fault", *options.split(), "--archive", str(path))
    assert (len(result.stdout.splitlines()), result.exit_code) == (lines, status)
    assert ("may lack turns" in result.stderr) == (status == 2)
    assert ("no turn was lost" in result.stderr) == (status == 1)


@pytest.mark.parametrize(
    ("options", "lag", "lines", "status"),
    [
        ("--turn again", 5, 1, 0),
        ("--since 2026-01-01T00:00Z", 5, 1, 0),
        ("--since 2026-03-01T20:00Z", 5, 1, 0),
        ("--since 2026-03-01T20:20Z", 5, 0, 1),
        ("--since 2026-03-01T20:00Z", 30, 1, 2),
        ("--since 2026-03-01T20:20Z", 30, 0, 2),
    ],
)
def test_list_without_an_end_needs_only_a_current_archive(
    tmp_path, monkeypatch, options, lag, lines, status
):
    path = tmp_path / "a.db"
    end = START + 600 * SECOND
    with archived(path, play_with_handovers(*LOST_CALL)):
        pass
    set_coverage(path, START - 900 * SECOND, end)
    clock = VirtualClock(end + lag * SECOND)
    monkeypatch.setattr("actors.cli.explain.SystemClock", lambda: clock)
    result = invoke("explain", "--at-fault", *options.split(), "--archive", str(path))
    assert (len(result.stdout.splitlines()), result.exit_code) == (lines, status)
    assert "or wait" not in result.stderr


def set_coverage(url, since, until):
    with Archive(url, writable=True) as archive, archive.write() as db:
        db.execute(state.update().values(covered_since=since, covered_until=until))


@pytest.mark.parametrize(("seconds", "total"), [(24, 0), (27, 1)])
def test_decision_is_no_loss_while_its_confirmation_may_be_on_its_way(tmp_path, seconds, total):
    path = tmp_path / "a.db"
    with archived(path, play_at_table("t1", [join(-30), start(0)])):
        pass
    set_coverage(path, START, START + seconds * SECOND)
    with Archive(path) as archive, archive.read() as db:
        assert queries.tally_turns(db, TurnFilter(), at_fault=True).total == total


def test_report_that_arrives_after_the_period_lists_its_turn(tmp_path):
    decided_at_23_reported_at_30 = join(-30), start(0), CONFIRMED, close(19.5, 30)
    period = TurnFilter(since=START, until=START + 25 * SECOND)
    with archived(tmp_path / "a.db", play_with_handovers(*decided_at_23_reported_at_30)) as db:
        found = queries.find_losses(db, period, 10).turns
    assert [turn.story.loss.cause for turn in found] == ["late-report"]


def test_long_list_is_read_in_batches(archive_url, monkeypatch):
    drivers = [
        play_at_table(f"t{number}", [join(-30), start(number), close(19.5 + number, 40)])
        for number in range(5)
    ]
    with archived(archive_url, *drivers):
        pass
    sizes = []

    def load_turns(db, keys):
        sizes.append(len(keys))
        return turns.load_turns(db, keys)

    monkeypatch.setattr(queries, "BATCH_SIZE", 2)
    monkeypatch.setattr(queries, "load_turns", load_turns)
    command = "explain", "--at-fault", "--player", "p9", "--archive", archive_url
    result = invoke(*command)
    assert re.findall(r" (t\d)/", result.stdout) == ["t0", "t1", "t2", "t3", "t4"]
    assert (result.exit_code, max(sizes)) == (0, 2)
    assert re.findall(r" (t\d)/", invoke(*command, "--limit", "3").stdout) == ["t2", "t3", "t4"]


@pytest.mark.parametrize(
    ("since", "until", "is_whole"),
    [(0, 9, 1), (0, 11, 0), (21, 30, 1), (0, None, 0), (21, None, 1)],
)
def test_list_may_lack_the_turns_in_a_gap(since, until, is_whole):
    start, end = (to_rfc3339(START + seconds * SECOND) for seconds in (10, 20))
    gap = GapData(reason="retention", since=start, until=end)
    covered = queries.Coverage(START, START + 3600 * SECOND, [gap], 0, None)
    period = TurnFilter(since=START + since * SECOND, until=until and START + until * SECOND)
    assert bool(list(covered.describe_omissions(period, covered.until))) != is_whole


def test_list_without_an_end_may_lack_pruned_turns():
    covered = queries.Coverage(START, START + 3600 * SECOND, [], 0, START + SECOND)
    assert list(covered.describe_omissions(TurnFilter(since=START), covered.until))


def test_list_reads_only_its_index(tmp_path):
    calls = []
    with archived(tmp_path / "a.db", play_with_handovers(*LOST_CALL)) as db:
        sa.event.listen(db, "before_cursor_execute", lambda *call: calls.append(call[2:4]))
        assert queries.find_losses(db, TurnFilter(since=START, until=START * 2), 10).turns
        plans = [
            str(db.exec_driver_sql(f"EXPLAIN QUERY PLAN {statement}", values).all())
            for statement, values in calls.copy()
        ]
    assert any("stories_by_loss_time" in plan for plan in plans)
    assert not [plan for plan in plans if "records_by_kind" in plan or "SCAN" in plan]


@pytest.mark.parametrize("format_", ["jsonl", "csv"])
def test_export_for_a_player_masks_the_others(tmp_path, format_):
    other = join(5, {"player_id": "ricardo", "session_id": "s-other"})
    with archived(tmp_path / "a.db", play_by_arrival(join(-5), start(0), other)):
        command = "archive", "export", "--format", format_, "--archive", str(tmp_path / "a.db")
    assert "ricardo" in invoke(*command).stdout
    own = invoke(*command, "--player", "p9").stdout
    assert ("ricardo" in own, "s-other" in own, "[another player]" in own) == (False, False, True)
