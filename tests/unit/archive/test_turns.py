"""A turn's first record stands, and later ones only add to it."""

import json
from collections.abc import Callable
from copy import deepcopy
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from actors.archive import chain, retention
from actors.archive.database import Archive
from actors.archive.queries import Coverage, TurnFilter, find_decisions, policy_text
from actors.archive.records import VerificationError
from actors.archive.report import build_report
from actors.archive.schema import stories
from actors.archive.verification import verify
from actors.contract.audit import GapData
from actors.policy import load_bundled
from actors.timeline import audit_messages
from actors.timeline.timeline import MAX_ENTRIES
from actors.worker.journal import Record
from statecharts.base.time import SECOND
from statecharts.policies.policy import Policy
from tests.support.archiver import BY
from tests.support.audit import archived
from tests.support.cli import invoke
from tests.support.stories import find_turns, read_story, to_record
from tests.support.timelines import (
    DECISION_APPLIED,
    FOLDED,
    POLICIES,
    SESSION,
    START,
    TURN,
    ShardDriver,
    TimedEvent,
    play,
)

Json = dict[str, Any]
CALLED = TimedEvent("turn.acted", 9, {**DECISION_APPLIED, "action": "call", "by": "player"})
LATE = (*FOLDED[:2], TimedEvent("player.disconnected", 19.5, SESSION, 24, source="/gw"))


def records_of(driver: ShardDriver) -> list[Json]:
    decisions = [item.cloudevent() for item in driver.outputs if item.name == "decision.made"]
    return [*decisions, *driver.records, *driver.late_reports]


DECISION, DECIDED, CLOSED, _ = records_of(play(*FOLDED))
[ACTED] = play(*FOLDED[:2], CALLED).records
[POLICY, _] = audit_messages.decode(audit_messages.encode([DECIDED], POLICIES.by_digest)[0].body)


def forge(record: Json, **changes: Any) -> Json:
    return {**deepcopy(record), "id": "forged", "data": {**deepcopy(record["data"]), **changes}}


def edit_entry(record: Json, matches: Callable[[Json], object], **changes: Any) -> Json:
    entries = record["data"]["entries"]
    return forge(record, entries=[item | changes if matches(item) else item for item in entries])


def append(url: str | Path, *events: Json, **columns: object) -> None:
    """Append as someone with the archiver's database role would, choosing any id."""
    with Archive(url, writable=True) as archive, archive.write() as db:
        chain.append(db, [{**(to_record(item) or {}), **columns} for item in events])


def store(url: str | Path, *events: Json) -> None:
    """Archive events from the audit stream."""
    with archived(url, *audit_messages.encode(events, POLICIES.by_digest)) as db:
        verify(db)


def look_up(url: str | Path, **ids: Any) -> list[Any]:
    """Return the data of the turns that a lookup finds."""
    with Archive(url) as archive, archive.read() as db:
        return [turn["data"] for turn in find_turns(db, TurnFilter(**ids), 10).turns]


def test_a_fold_cannot_be_turned_into_an_action(archive_url: str) -> None:
    store(archive_url, DECISION, DECIDED, CLOSED)
    explain = "explain", "--turn", "h77-12", "--archive", archive_url
    original = invoke(*explain).stdout
    store(archive_url, forge(ACTED, omitted_entries=100))

    assert invoke(*explain).stdout == original
    with Archive(archive_url) as archive, archive.read() as db:
        [decision] = find_decisions(db, TurnFilter(), 10)
        assert decision.ending == read_story(CLOSED["data"]).ending
        report = build_report(db)
        assert [report.turns, report.disconnects, report.returned] == [1, 1, 0]


def is_decision(entry: Json) -> bool:
    return bool(entry["kind"] == "decision")


ENTRIES = CLOSED["data"]["entries"]
FORGERIES = {
    "acted": forge(ACTED, omitted_entries=100),
    "acted, with the start in another format": forge(ACTED, started_at="2026-03-01T20:15:00.25Z"),
    "another action": edit_entry(CLOSED, is_decision, action="check"),
    "another player": forge(CLOSED, player_id="p1"),
    "another policy": forge(CLOSED, policy={"name": "adda52", "digest": "0" * 16}),
    "other totals": forge(CLOSED, facts={**CLOSED["data"]["facts"], "disconnects": 0}),
    "a moved disconnect": edit_entry(
        CLOSED, lambda entry: entry.get("id") == "g1-884", time="2026-03-01T20:15:01.000000Z"
    ),
    "a removed disconnect": forge(CLOSED, entries=[e for e in ENTRIES if e.get("id") != "g1-884"]),
    "an inserted event": forge(CLOSED, entries=[*ENTRIES[:2], ENTRIES[0], *ENTRIES[2:]]),
    "another published action": forge(DECISION, action="check"),
}


@pytest.mark.parametrize("name", FORGERIES)
@pytest.mark.parametrize("last", [DECIDED, CLOSED], ids=["decided", "closed"])
def test_a_later_record_changes_nothing_up_to_the_decision(
    tmp_path: Path, name: str, last: Json
) -> None:
    store(path := tmp_path / "a.db", DECISION, DECIDED, last, FORGERIES[name])
    for ids in ({"turn": "h77-12"}, {"player": "p9", "since": START + 48 * SECOND}):
        assert look_up(path, **ids) in ([last["data"]], [CLOSED["data"]])


@pytest.mark.parametrize(("by", "action"), [("fallback", "check"), ("engine", "call")])
def test_another_action_is_an_addition_only_once(archive_url: str, by: str, action: str) -> None:
    acted = replace(FOLDED[-1], data={**DECISION_APPLIED, "by": by, "action": action})
    closed = play(*FOLDED[:-1], acted).records[-1]
    store(archive_url, DECISION, DECIDED, closed)
    assert look_up(archive_url) == [closed["data"]]
    store(archive_url, forge(CLOSED))
    assert look_up(archive_url) == [closed["data"]]


def test_a_later_record_cannot_reword_or_move_a_turn(tmp_path: Path) -> None:
    reworded = edit_entry(CLOSED, is_decision, player_message="You acted in time.")
    store(path := tmp_path / "a.db", DECIDED, {**reworded, "time": "2030-01-01T00:00:00.000000Z"})
    assert look_up(path, until=START + 60 * SECOND) == [CLOSED["data"]]


def test_a_later_record_cannot_make_a_turn_unexplainable(tmp_path: Path) -> None:
    spoiled = forge(CLOSED, entries=[*ENTRIES, {"kind": "event", "at": CLOSED["time"]}])
    store(path := tmp_path / "a.db", DECIDED)
    append(path, forge(CLOSED), body=spoiled)
    append(path, CLOSED)
    assert look_up(path) == [CLOSED["data"]]


def test_another_decision_does_not_borrow_the_ending_of_a_fold(tmp_path: Path) -> None:
    store(path := tmp_path / "a.db", DECISION, DECIDED, CLOSED, forge(DECISION, action="check"))
    with Archive(path) as archive, archive.read() as db:
        found = find_decisions(db, TurnFilter(), 10)
    assert [item.event["data"]["action"] for item in found if not item.is_unapplied] == ["fold"]


@pytest.mark.parametrize("field", ["started_at", "by_operator"])
def test_a_late_disconnect_has_the_fields_that_readers_need(field: str) -> None:
    *_, report = records_of(play(*LATE))
    del report["data"][field]
    with pytest.raises(ValueError, match=field):
        to_record(report)


@pytest.mark.parametrize(
    "change",
    [stories.update().values(stands=0), stories.delete().where(stories.c.seq == 4)],
    ids=["edited", "deleted"],
)
def test_a_changed_story_fails_even_a_check_from_a_saved_head(archive_url: str, change) -> None:
    store(archive_url, DECISION, DECIDED, CLOSED, {**CLOSED, "id": "copy"})
    with Archive(archive_url, writable=True) as archive, archive.write() as db:
        head = verify(db)
        db.execute(change)
        with pytest.raises(VerificationError, match="story_altered"):
            verify(db, head, full=True)


def test_a_gap_cannot_write_to_the_terminal() -> None:
    gap = GapData(since=None, until="", reason="\x1b[2J\nFolded")
    assert Coverage(None, None, [gap], 0, None).describe().isprintable()


def test_a_turn_has_one_late_disconnect(tmp_path: Path) -> None:
    *_, report = events = records_of(play(*LATE))
    store(path := tmp_path / "a.db", *events, forge(report, missed="nothing"))
    [turn] = look_up(path)
    assert turn["entries"][-1]["missed"] == "grace"


def test_a_late_disconnect_adds_nothing_else_and_only_to_a_connected_timeout(
    tmp_path: Path,
) -> None:
    *timelines, report = records_of(play(*LATE))
    forged = forge(report, kind="transition", to="idle", until=None, at="", reason="format")
    for number, events in enumerate(([ACTED], [DECIDED, CLOSED])):
        store(path := tmp_path / f"{number}.db", *events, forged)
        assert look_up(path) == [events[-1]["data"]]
    store(genuine := tmp_path / "genuine.db", *timelines, report)
    store(path := tmp_path / "forged.db", *timelines, forged)
    assert look_up(path) == look_up(genuine)


def test_reused_ids_are_pointed_out_and_hide_nothing(tmp_path: Path) -> None:
    [later] = play(TimedEvent("turn.started", 200, TURN), replace(CALLED, seconds=201)).records
    store(path := tmp_path / "a.db", DECISION, DECIDED, CLOSED, later)
    second, first = look_up(path)
    assert (first["same_ids"], second["same_ids"]) == (
        [second["started_at"]],
        [first["started_at"]],
    )
    [earlier] = play(TimedEvent("turn.started", -200, TURN), replace(CALLED, seconds=-199)).records
    append(
        path,
        forge(earlier),
        body=forge(
            earlier,
            sessions=[1],
            facts=None,
            entries=[{"kind": "x", "at": earlier["time"]}, {"kind": "event"}],
        ),
    )
    result = invoke("explain", "--turn", "h77-12", "--archive", str(path))
    assert (result.exit_code, result.stdout.count("Folded")) == (0, 1)
    assert "record_invalid" in result.stderr


def test_a_truncated_timeline_keeps_what_its_first_record_had(tmp_path: Path) -> None:
    names = ("player.connected", "player.disconnected") * MAX_ENTRIES
    flaps = [TimedEvent(name, 8 + n / 100, SESSION) for n, name in enumerate(names)]
    after = [replace(event, seconds=event.seconds + 100) for event in flaps]
    driver = play(*FOLDED[:3], *flaps, *after, TimedEvent("turn.acted", 200, DECISION_APPLIED))
    store(path := tmp_path / "a.db", *records_of(driver))
    [turn] = look_up(path)
    first, second = (record["data"] for record in driver.records)
    assert 0 < first["omitted_entries"] < second["omitted_entries"]
    assert turn["entries"][:MAX_ENTRIES] == first["entries"]
    assert read_story(turn).ending == read_story(second).ending


@pytest.mark.parametrize("order", [1, -1])
def test_a_timeline_lost_after_the_decision_is_continued(tmp_path: Path, order: int) -> None:
    driver = ShardDriver().send(*FOLDED[:3]).advance_to(49)
    driver.shard.fail_over(Record(driver.shard.snapshot()))  # without the recordings
    events = records_of(driver.send(*FOLDED[3:]))
    assert read_story(driver.records[-1]["data"]).timeline.decision is None
    store(path := tmp_path / "a.db", *events[::order])
    [turn] = look_up(path)
    assert len(turn["entries"]) == len(ENTRIES)
    assert read_story(turn).ending == read_story(CLOSED["data"]).ending


@pytest.mark.parametrize("format_", ["cash", "tournament"], ids=["covered", "uncovered"])
def test_a_start_replayed_to_a_new_journal_is_another_turn(tmp_path: Path, format_: str) -> None:
    start = TimedEvent("turn.started", 0, {**TURN, "format": format_})
    events = [*records_of(play(start)), *records_of(play(replace(start, arrives=100)))]
    store(path := tmp_path / "a.db", *events)
    assert len(look_up(path)) == 2


def test_an_erasure_between_two_records_stands(archive_url: str) -> None:
    store(archive_url, DECISION, DECIDED)
    with Archive(archive_url, writable=True) as archive:
        retention.erase(archive, "p9", START, BY)
    store(archive_url, CLOSED)
    [turn] = look_up(archive_url)
    assert (turn["player_id"], len(turn["entries"])) == (chain.ERASED, len(ENTRIES))


@pytest.mark.parametrize("column", ["turn_key", "started_at", "turn_id", "player_id"])
def test_a_record_cannot_hide_behind_other_columns(archive_url: str, column: str) -> None:
    store(archive_url, DECISION, DECIDED, CLOSED)
    append(archive_url, forge(ACTED), **{column: None})
    assert [turn["entries"] for turn in look_up(archive_url)] == [ENTRIES]


def test_a_policy_keeps_its_first_text(archive_url: str) -> None:
    digest, text = POLICY["data"]["digest"], POLICY["data"]["text"]
    forged = forge(POLICY, text=text.replace("seconds: 25", "seconds: 5"))
    assert forged["data"] != POLICY["data"]
    store(archive_url, DECIDED, forged)
    append(archive_url, POLICY, id="other", body=forged)
    result = invoke(
        "explain", "--turn", "h77-12", "--policy-text", "--json", "--archive", archive_url
    )
    assert json.loads(result.stdout) == {"digest": digest, "text": text}


def test_every_bundled_policy_matches_its_digest(tmp_path: Path) -> None:
    policies = load_bundled().by_digest
    events = [
        {
            **forge(DECISION, turn_id=digest, policy={"name": policy.name, "digest": digest}),
            "id": policy.name,
        }
        for digest, policy in policies.items()
    ]
    with archived(tmp_path / "a.db", *audit_messages.encode(events, policies)) as db:
        for digest in policies:
            text = policy_text(db, digest) or ""
            assert Policy.model_validate(yaml.safe_load(text)).digest == digest
