"""Audit records match their schemas, and every kind of record and entry is produced here."""

import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from io import BytesIO
from pathlib import Path
from typing import Any

import pytest

from actors.archive import retention
from actors.archive.export import Format, export
from actors.archive.queries import TurnFilter
from actors.archive.schema import Kind
from actors.contract import audit
from actors.policy import scenarios, simulate
from actors.timeline import audit_messages
from actors.timeline.gaps import Gap, GapReason
from statecharts.messages.payloads import EVENT_TYPES
from tests.support import holds
from tests.support.archiver import BY, new_archive
from tests.support.audit import archived, audit_records
from tests.support.cli import invoke
from tests.support.readme import ROOT
from tests.support.recorded import RecordedShard
from tests.support.schemas import load_schema, message_validator, strict_validator
from tests.support.stories import find_turns, format_turn, to_record
from tests.support.timelines import (
    DECISION_APPLIED,
    DISCARD,
    FOLDED,
    NEW_SESSION,
    POLICIES,
    SESSION,
    START,
    TURN,
    ShardDriver,
    TimedEvent,
    play,
    play_with_policy,
)

SCENARIO_FILES = sorted((ROOT / "statecharts" / "policies" / "scenarios").glob("*.yaml"))
CONNECTED, STARTED, DISCONNECTED, *_ = FOLDED
GAP = Gap(GapReason.QUEUE_LOST, "shard-0", None, START).as_json()


def schema_name(record: Any) -> str:
    return str(record["type"].removeprefix("seatwarden.").removesuffix(".v1"))


def stream_records(shard: RecordedShard) -> list[Any]:
    """Return a shard's records as a reader of the audit stream receives them."""
    records = [record.as_json() for record in shard.records]
    return audit_records(audit_messages.encode(records, shard.policies.by_digest))


def validate(records: Iterable[Any]) -> None:
    for record in records:
        strict_validator(schema_name(record)).validate(record)


@pytest.mark.extended
@pytest.mark.parametrize("file", SCENARIO_FILES, ids=lambda file: file.stem)
def test_scenario_records_match_schemas(file: Path) -> None:
    policies, cases = scenarios.load(file)
    records = []
    for case in cases:
        shard = RecordedShard(policies)
        list(scenarios.run_events(case, shard))
        records += stream_records(shard)
    assert records
    validate(records)


@pytest.mark.extended
def test_demo_records_match_schemas(tmp_path: Path) -> None:
    events = tmp_path / "events.jsonl"
    assert invoke("demo", "--speed", "10000", "--record", str(events)).exit_code == 0
    shard = RecordedShard(POLICIES)
    list(simulate.run_outputs(events.read_bytes().splitlines(), shard))
    assert shard.records
    validate(stream_records(shard))


def play_every_kind() -> Iterator[ShardDriver]:
    """Play turns that together produce every kind of record and entry."""

    def start(turn_id: str, **fields: Any) -> TimedEvent:
        return replace(STARTED, id=turn_id, data={**TURN, "turn_id": turn_id, **fields})

    late_reconnect = TimedEvent("player.connected", 19, NEW_SESSION, 31)
    yield play(CONNECTED, start("late"), replace(DISCONNECTED, arrives=30), late_reconnect)

    timeout = TimedEvent(
        "turn.acted", 21, {**DECISION_APPLIED, "turn_id": "shadow", "by": "engine"}
    )
    yield play(CONNECTED, start("shadow", shadow=True), DISCONNECTED, timeout)

    restart = replace(DISCONNECTED, data={**SESSION, "reason": "server-restart"})
    yield play(CONNECTED, start("cut-off"), restart)
    yield ShardDriver().send(start("outage")).outage(5, 9, detected=9).finish()
    yield play(holds.CONNECTED, start("hold"), holds.CRASH, holds.gateway_back())
    yield play(holds.CONNECTED, start("late-hold"), *holds.LATE_HOLD)
    again = replace(start("again"), seconds=90, arrives=90, source="/engines/next")
    yield play(start("undone"), again)
    yield play(start("uncovered", format="tournament"))
    yield play(start("refused", policy="unknown"))

    advice = {"advice": [{"advise": "sit_out", "after_decisions": 1}]}
    yield play_with_policy(advice, CONNECTED, start("advice"), DISCONNECTED)

    hand_end = TimedEvent("hand.ended", 60, {"hand_id": "h77"}, subject="t1")
    yield play(replace(STARTED, data=DISCARD), hand_end)
    yield play(start("hidden-card", kind="discard", cards=["As", "Kd"], hand_id="h78"))


@pytest.fixture
def archive_path(tmp_path: Path) -> Path:
    """Return an archive with every kind of record."""
    path = tmp_path / "archive.db"
    older = Gap(GapReason.JOURNAL_ROLLED_BACK, "shard-0", 1, 2).as_json()
    with archived(path, *audit_messages.encode([older], {})):
        pass  # The next stream does not continue this one, so the archiver finds a gap.

    records = [GAP, {"type": "unknown", "data": {}}]
    for driver in play_every_kind():
        records += [output.cloudevent() for output in driver.outputs]
        records += stream_records(driver.shard)
    with archived(path, *audit_messages.encode(records, {})) as db:
        plan = retention.plan_prune(db, 3, START)

    with new_archive(path) as archive:
        retention.prune(archive, plan, START, BY)
        retention.erase(archive, "p9", START, BY)
    return path


def test_every_kind_of_record_matches_the_schema_that_the_guide_names(archive_path: Path) -> None:
    guide = (ROOT / "deploy/docs/archive.md").read_text()
    schemas = dict(re.findall(r"^\| `(\w+)` \| \[`([\w.]+)`\]", guide, re.MULTILINE))
    output = BytesIO()
    with new_archive(archive_path) as archive, archive.read() as db:
        export(db, output, Format.JSONL)
    rows = [json.loads(line) for line in output.getvalue().splitlines()]

    for row in rows:
        strict_validator(schemas[row["kind"]]).validate(row["body"])
    validate([GAP])

    assert {row["kind"] for row in rows} == set(Kind) == set(schemas)
    assert set(audit.RECORDS) <= {*schemas.values(), schema_name(GAP)}
    gaps = {row["body"]["reason"] for row in rows if row["kind"] == Kind.GAP}
    assert gaps == {"queue_lost", "stream_rolled_back"}


def test_every_kind_of_entry_matches_the_schema(archive_path: Path) -> None:
    with new_archive(archive_path) as archive, archive.read() as db:
        turns = find_turns(db, TurnFilter(table="t1"), 100).turns
    validate(turns)

    entries = load_schema("turn.timeline")["properties"]["data"]["properties"]["entries"]
    declared = {entry["properties"]["kind"]["const"] for entry in entries["items"]["anyOf"]}
    assert {entry["kind"] for turn in turns for entry in turn["data"]["entries"]} == declared - {
        "unknown"
    }
    assert any("comparison" in turn["data"] for turn in turns)


def test_payload_declares_every_recorded_field() -> None:
    recorded = {name for event_type in EVENT_TYPES.values() for name in event_type.audit_fields}
    assert set(audit.Payload.__struct_fields__) == {*recorded, "card"}


def test_inherited_fields_have_descriptions() -> None:
    fields = load_schema("turn.late_disconnect")["properties"]["data"]["properties"]
    assert all("description" in field for field in fields.values())


def test_unknown_fields_are_accepted() -> None:
    record = play(*FOLDED).records[-1]
    expected = list(format_turn(record))
    data = record["data"]
    for part in (record, data, data["facts"], *data["sessions"], *data["entries"]):
        part["added_later"] = 1
    message_validator("turn.timeline").validate(record)
    assert to_record(record)
    assert list(format_turn(record)) == expected


def test_entry_with_a_wrong_type_does_not_match() -> None:
    record = play(*FOLDED).records[-1]
    record["data"]["entries"][0]["arrival"] = 1
    assert not message_validator("turn.timeline").is_valid(record)
