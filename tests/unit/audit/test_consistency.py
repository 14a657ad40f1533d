"""Attempts to rewrite a turn or a policy by appending to the audit stream or to the database."""

import json
from collections.abc import Callable
from copy import deepcopy
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from msgspec import structs

from actors.audit import chain, retention
from actors.audit.database import Archive
from actors.audit.facts import find_decision, find_ending
from actors.audit.queries import TurnFilter, find_decisions, find_turns, policy_text
from actors.audit.records import to_record
from actors.audit.report import build_report
from actors.audit.verification import find_forgeries, verify
from actors.policy import load_bundled
from actors.shard import audit_messages
from actors.shard.timeline import MAX_ENTRIES
from statecharts.base.time import SECOND
from tests.support.audit import archived
from tests.support.cli import invoke
from tests.support.dead_letters import BY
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
    return [*decisions, *driver.records, *driver.late_disconnects]


DECISION, DECIDED, CLOSED = records_of(play(*FOLDED))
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


def store(url: str | Path, *events: Json) -> str:
    """Archive events from the audit stream, and return the head hash."""
    with archived(url, *audit_messages.encode(events, POLICIES.by_digest)) as db:
        return str(verify(db))


def examine(url: str | Path, **ids: Any) -> tuple[list[Any], list[str]]:
    """Return the data of the turns that a lookup finds, and the codes of all forgeries."""
    with Archive(url) as archive, archive.read() as db:
        verify(db)
        turns = find_turns(db, TurnFilter(**ids), 10).turns
        return [turn["data"] for turn in turns], [error.code for error in find_forgeries(db)]


def test_a_fold_cannot_be_turned_into_an_action(archive_url: str) -> None:
    head = store(archive_url, DECISION, DECIDED, CLOSED)
    explain = "explain", "--turn", "h77-12", "--archive", archive_url
    original = invoke(*explain).stdout.splitlines()
    store(archive_url, forge(ACTED, omitted_entries=100))

    headline, warning, *others = invoke(*explain).stdout.splitlines()
    assert [headline, *others] == original
    assert "contradicts" in warning
    assert "contradicts" in invoke(*explain, "--json").stdout
    result = invoke("archive", "verify", "--head", head, "--archive", archive_url)
    assert result.exit_code == 1
    assert "record_contradicts" in result.stderr
    assert result.stdout.strip() not in {"", head}  # The chain can still be anchored.
    with Archive(archive_url) as archive, archive.read() as db:
        [decision] = find_decisions(db, TurnFilter(), 10)
        assert (decision.is_acknowledged, len(decision.contradictions)) == (True, 1)
        assert [build_report(db).turns, build_report(db).disconnects] == [1, 1]


def is_decision(entry: Json) -> bool:
    return bool(entry["kind"] == "decision")


ENTRIES = CLOSED["data"]["entries"]
FORGERIES = {
    "acted": forge(ACTED, omitted_entries=100),
    "acted, with another start": forge(ACTED, started_at="2026-03-01T20:15:00.250001Z"),
    "acted, with the start in another format": forge(ACTED, started_at="2026-03-01T20:15:00.25Z"),
    "acted, with an envelope that claims an earlier period": {
        **forge(ACTED, started_at="2026-03-01T20:15:00.250001Z"),
        "time": "2026-03-01T20:15:00.000000Z",
    },
    "another action": edit_entry(CLOSED, is_decision, action="check"),
    "another player": forge(CLOSED, player_id="p1"),
    "another policy": forge(CLOSED, policy={"name": "adda52", "digest": "0" * 16}),
    "other totals": forge(CLOSED, facts={**CLOSED["data"]["facts"], "disconnects": 0}),
    "a moved disconnect": edit_entry(
        CLOSED, lambda entry: entry.get("id") == "g1-884", time="2026-03-01T20:15:01.000000Z"
    ),
    "a removed disconnect": forge(CLOSED, entries=[e for e in ENTRIES if e.get("id") != "g1-884"]),
    "an inserted event": forge(CLOSED, entries=[*ENTRIES[:2], ENTRIES[0], *ENTRIES[2:]]),
    "a second decision": forge(
        CLOSED, entries=[*ENTRIES, {**(find_decision(ENTRIES) or {}), "action": "check"}]
    ),
    "an unreadable addition": forge(CLOSED, entries=[*ENTRIES, {"kind": "event"}]),
    "another published action": forge(DECISION, action="check"),
    "an earlier published decision": forge(DECISION, deadline="2026-03-01T20:15:30.000000Z"),
    "a late disconnect": forge(play(*LATE).late_disconnects[0]),
}


@pytest.mark.parametrize("name", FORGERIES)
@pytest.mark.parametrize("last", [DECIDED, CLOSED], ids=["decided", "closed"])
def test_a_contradiction_is_reported_and_changes_nothing(
    tmp_path: Path, name: str, last: Json
) -> None:
    store(path := tmp_path / "a.db", DECISION, DECIDED, last, FORGERIES[name])
    for ids in ({"turn": "h77-12"}, {"player": "p9", "since": START + 48 * SECOND}):
        [turn], codes = examine(path, **ids)
        assert len(turn.pop("contradictions")) == 1
        assert (turn, codes) == (last["data"], ["record_contradicts"])


@pytest.mark.parametrize(("by", "action"), [("fallback", "check"), ("engine", "call")])
def test_another_action_is_an_addition_only_once(archive_url: str, by: str, action: str) -> None:
    acted = replace(FOLDED[-1], data={**DECISION_APPLIED, "by": by, "action": action})
    closed = play(*FOLDED[:-1], acted).records[-1]
    store(archive_url, DECISION, DECIDED, closed)
    assert examine(archive_url) == ([closed["data"]], [])
    store(archive_url, forge(CLOSED))
    [turn], codes = examine(archive_url)
    assert (turn["entries"], codes) == (closed["data"]["entries"], ["record_contradicts"])


def test_a_later_record_cannot_reword_or_move_a_turn(tmp_path: Path) -> None:
    reworded = edit_entry(CLOSED, is_decision, player_message="You acted in time.")
    store(path := tmp_path / "a.db", DECIDED, {**reworded, "time": "2030-01-01T00:00:00Z"})
    assert examine(path, until=START + 60 * SECOND) == ([CLOSED["data"]], [])


def test_a_turn_has_one_late_disconnect(tmp_path: Path) -> None:
    *_, report = events = records_of(play(*LATE))
    store(path := tmp_path / "a.db", *events, forge(report, missed="nothing"))
    [turn], codes = examine(path)
    assert (turn["entries"][-1]["missed"], codes) == ("grace", ["record_contradicts"])


def test_reused_ids_are_pointed_out_and_hide_nothing(tmp_path: Path) -> None:
    [later] = play(TimedEvent("turn.started", 200, TURN), replace(CALLED, seconds=201)).records
    store(path := tmp_path / "a.db", DECISION, DECIDED, CLOSED, later)
    (second, first), codes = examine(path)
    assert (first["same_ids"], second["same_ids"]) == (
        [second["started_at"]],
        [first["started_at"]],
    )
    assert codes == []
    [earlier] = play(TimedEvent("turn.started", -200, TURN), replace(CALLED, seconds=-199)).records
    store(
        path,
        forge(
            earlier,
            sessions=[1],
            facts=None,
            entries=[{"kind": "x", "at": earlier["time"]}, {"kind": "event"}],
        ),
    )
    result = invoke("explain", "--turn", "h77-12", "--archive", str(path))
    assert (result.exit_code, result.stdout.count("Folded")) == (2, 1)


def test_a_truncated_timeline_keeps_what_its_first_record_had(tmp_path: Path) -> None:
    names = ("player.connected", "player.disconnected") * MAX_ENTRIES
    flaps = [TimedEvent(name, 8 + n / 100, SESSION) for n, name in enumerate(names)]
    after = [replace(event, seconds=event.seconds + 100) for event in flaps]
    driver = play(*FOLDED[:3], *flaps, *after, TimedEvent("turn.acted", 200, DECISION_APPLIED))
    store(path := tmp_path / "a.db", *records_of(driver))
    [turn], codes = examine(path)
    first, second = (record["data"] for record in driver.records)
    assert 0 < first["omitted_entries"] < second["omitted_entries"]
    assert (turn["entries"][:MAX_ENTRIES], codes) == (first["entries"], [])
    assert find_ending(turn["entries"]) == find_ending(second["entries"])


@pytest.mark.parametrize("order", [1, -1])
def test_a_timeline_lost_after_the_decision_is_continued(tmp_path: Path, order: int) -> None:
    driver = ShardDriver().send(*FOLDED[:3]).advance_to(49)
    snapshot = driver.shard.snapshot()
    seats = {k: seat and structs.replace(seat, timeline=None) for k, seat in snapshot.seats.items()}
    driver.shard.restore(replace(snapshot, seats=seats))
    events = records_of(driver.send(*FOLDED[3:]))
    assert find_decision([*driver.entries]) is None
    store(path := tmp_path / "a.db", *events[::order])
    [turn], codes = examine(path)
    assert (len(turn["entries"]), codes) == (len(ENTRIES), [])
    assert find_ending(turn["entries"]) == find_ending(ENTRIES)


@pytest.mark.parametrize("format_", ["cash", "tournament"], ids=["covered", "uncovered"])
def test_a_start_replayed_to_a_new_journal_is_another_turn(tmp_path: Path, format_: str) -> None:
    start = TimedEvent("turn.started", 0, {**TURN, "format": format_})
    events = [*records_of(play(start)), *records_of(play(replace(start, arrives=100)))]
    store(path := tmp_path / "a.db", *events)
    turns, codes = examine(path)
    assert (len(turns), codes) == (2, [])


def test_an_erasure_between_two_records_is_no_contradiction(archive_url: str) -> None:
    store(archive_url, DECISION, DECIDED)
    with Archive(archive_url, writable=True) as archive:
        retention.erase(archive, "p9", START, BY)
    store(archive_url, CLOSED)
    [turn], codes = examine(archive_url)
    assert (turn["player_id"], len(turn["entries"]), codes) == (chain.ERASED, len(ENTRIES), [])


@pytest.mark.parametrize("column", ["turn_key", "started_at", "turn_id", "player_id"])
def test_a_record_cannot_hide_behind_other_columns(archive_url: str, column: str) -> None:
    store(archive_url, DECISION, DECIDED, CLOSED)
    append(archive_url, forge(ACTED), **{column: None})
    assert examine(archive_url)[0][0]["entries"] == ENTRIES
    result = invoke("archive", "verify", "--archive", archive_url)
    assert (result.exit_code, "record_invalid" in result.stderr) == (1, True)


@pytest.mark.parametrize("is_first", [False, True])
def test_a_policy_text_must_match_its_digest(archive_url: str, is_first: bool) -> None:
    digest, text = POLICY["data"]["digest"], POLICY["data"]["text"]
    forged = {**forge(POLICY, text=text.replace("seconds: 25", "seconds: 5")), "id": digest}
    assert forged != POLICY
    for event in [forged, DECIDED] if is_first else [DECIDED, forged]:
        head = store(archive_url, event)
    append(archive_url, forge(POLICY, text=f"# Nobody gets a grace period.\n{text}"), id="other")
    result = invoke(
        "explain", "--turn", "h77-12", "--policy-text", "--json", "--archive", archive_url
    )
    assert json.loads(result.stdout) == {"digest": digest, "text": text}
    result = invoke("archive", "verify", "--head", head, "--archive", archive_url)
    assert (result.exit_code, result.stderr.count("policy_mismatch")) == (1, 1)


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
        assert all(policy_text(db, digest) for digest in policies)
        assert find_forgeries(db) == []
