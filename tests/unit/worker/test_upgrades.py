"""Handovers between releases: from each one's recorded journal, and from one with unknown fields.

`python -m tests.unit.worker.test_upgrades VERSION` records a release. See CONTRIBUTING.md first.
"""

import asyncio
import dataclasses
import json
import sys
from compression import zstd
from importlib.metadata import version
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from msgspec import Struct, structs
from packaging.version import Version
from pydantic import BaseModel

from actors import policy as policies
from actors.broker.memory import MemoryTransport
from actors.broker.slots import BROADCAST_KEY
from actors.broker.transport import Message
from actors.shard import snapshots
from actors.shard.result import Disposition
from actors.shard.shard import Shard
from actors.worker.journal import Journal, records
from actors.worker.options import Options
from seatwarden_client.outputs import decode_all
from statecharts.base.states import State
from statecharts.messages.events import decode
from statecharts.policies.policy import Policies, Policy
from tests.support.released_journals import JOURNALS, Line, load, read_recording
from tests.support.workers import JOURNAL, WorkerHarness, running_worker

EVENTS = JOURNALS / "events"
RECORDINGS = sorted(JOURNALS.glob("*.jsonl"), key=lambda path: Version(path.stem))
HOUSE_RULES = """
name: house
grace: [{pot_below_big_blinds: 5, seconds: 9}, {seconds: 12}]
assumed: [grace]
"""
TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
RECORDED_SECONDS = 6
EXPECTED = {
    ("unsent", "check", "turn-timeout"),
    ("acting", "fold", "turn-timeout"),
    ("in-time-bank", "fold", "turn-timeout"),
    ("in-buffer", "fold", "turn-timeout"),
    ("returned", "fold", "turn-timeout"),
    ("in-grace", "fold", "grace-expired"),
    ("house-rules", "fold", "grace-expired"),
    ("discarding", "discard", "chosen-card"),
    ("in-tournament", "fold", "turn-timeout"),
    ("played-again", "fold", "turn-timeout"),
}


class Recording(NamedTuple):
    """The messages of a journal, and the events that produced it."""

    journal: list[Line]
    events: list[Line]


async def record() -> Recording:
    """Record a journal whose owner crashed with seats in every state."""
    house = policies.parse(HOUSE_RULES, "house.yaml")
    loaded = Policies({**policies.load_bundled().by_name, house.name: house}, policies.DEFAULT)
    async with running_worker(Options(audit_all_turns=True), policy_set=loaded) as harness:
        publish, player = harness.publish, {"player_id": "p1", "session_id": "s1"}
        await publish("gateway.reset", {"gateway": "/gateway"}, subject="", key=BROADCAST_KEY)
        await publish("gateway.heartbeat", {"ttl_seconds": 60}, subject="", key=BROADCAST_KEY)
        for table in ("t2", "t3", "t7"):
            await publish("player.connected", player, subject=f"{table}/1")
            await publish("player.disconnected", player, subject=f"{table}/1")
        await harness.start_turn("acting", "t1/1", TRACE)
        await publish("turn.extended", {"turn_id": "acting", "seconds": 5})
        await harness.start_turn("in-grace", "t2/1", turn_seconds=1)
        await harness.start_turn("house-rules", "t3/1", turn_seconds=1, policy="house")
        await harness.start_turn(
            "discarding",
            "t4/1",
            kind="discard",
            cards=["As", "Kd", "7d"],
            variant="crazy-pineapple",
        )
        await publish("card.chosen", {"hand_id": "h1", "card": "Kd"}, subject="t4/1")
        await harness.start_turn("paused", "t5/1")
        await publish("table.paused", {}, subject="t5")
        await publish("seat.vacated", {"player_id": "p2"}, subject="t6/2")
        await publish("hand.ended", {"hand_id": "h0"}, subject="t6")
        await harness.start_turn("unsent", "t6/1", TRACE, turn_seconds=2.5, to_call=0)
        await harness.start_turn("returned", "t7/1", turn_seconds=1)
        await harness.start_turn("in-time-bank", "t8/1", turn_seconds=1, time_bank_seconds=10)
        await harness.start_turn("in-buffer", "t9/1", turn_seconds=5)
        await harness.start_turn(
            "in-tournament", "t10/1", format="tournament", if_uncovered="timer-only"
        )
        await harness.start_turn("not-saved", "t11/1", step="h1.3")
        fold = {"hand_id": "h1", "turn_id": "not-saved", "action": "fold", "by": "fallback"}
        await publish("turn.acted", fold, subject="t11/1")
        await harness.start_turn("played-again", "t11/1", step="h1.3")
        # The duplicate of an event that is dated in the future is recognized only by its hash.
        await publish("player.disconnected", player, subject="t6/3", seconds=60)
        await publish("protection.reset", {}, subject="t6", seconds=60)
        await harness.advance(RECORDED_SECONDS - 1)
        await publish("player.connected", {**player, "session_id": "s2"}, subject="t7/1")
        harness.broker.lose_leader("backend")
        await harness.advance(1)
        await harness.kill()
        harness.mark_stopped()
        assert not harness.dead_letters()
        journal = [_to_line(message) for message in harness.broker.messages(JOURNAL)]
        return Recording(journal, [json.loads(body) for body in harness.published])


def _to_line(message: Message) -> Line:
    is_record = message.kind == records.RECORD
    body = json.loads(zstd.decompress(message.body)) if is_record else None
    return {"kind": message.kind, "headers": message.headers, "record": body}


async def take_over(lines: list[Line]) -> WorkerHarness:
    """Let a worker with only the bundled policies restore a journal, and then another after it."""
    harness = await load(lines)
    await harness.advance(RECORDED_SECONDS)
    for seconds in (1, 55):
        harness.restart()
        await harness.advance(seconds)
        assert harness.worker.ready.is_set(), harness.worker.readiness.reason
        await harness.stop()
    return harness


def add_unknown_fields(value: object, encoded: Any) -> None:
    """Add a field to the encoding of every object within a value, as a later release might."""
    if isinstance(encoded, dict) and (
        isinstance(value, BaseModel) or dataclasses.is_dataclass(value)
    ):
        for name in encoded:
            add_unknown_fields(getattr(value, name), encoded[name])
        encoded["added_later"] = [1, 2]
    elif isinstance(encoded, list) and isinstance(value, Struct | tuple):
        items = structs.astuple(value) if isinstance(value, Struct) else value
        # The encoding of a tagged struct starts with its tag.
        for item, encoded_item in zip(reversed(items), reversed(encoded), strict=False):
            add_unknown_fields(item, encoded_item)
        if type(value) is not tuple:
            encoded.append("added later")


async def record_as_later_release() -> list[Line]:
    lines, _ = await record()
    known = dict(policies.load_bundled().by_digest)
    metadata: dict[str, Any] = {}
    for values in (line["record"] for line in lines if line["record"]):
        data = dict(zip(records.parse(json.dumps(values).encode()), values, strict=True))
        known |= records.load_policies(data["policies"], policies.load_bundled())
        snapshots.merge_metadata(metadata, data["metadata"])
        add_unknown_fields(snapshots.load_metadata(metadata, {}, {}), data["metadata"])
        for seat in data["seats"]:
            entry, recording = snapshots.load_seat(seat, known), records.load_recording(seat, known)
            add_unknown_fields(recording, seat[2])
            add_unknown_fields(entry.value, seat[0])
            seat.append("added later")
        for table in data["tables"].values():
            add_unknown_fields(snapshots.load_table(table).value, table[0])
            table.append("added later")
        for digest, keys in data["policies"].items():
            add_unknown_fields(known[digest], keys)
            keys["assumed"] = ["added_later"]
        for array in filter(None, (values, data["owner"], *data["outbox"])):
            array.append("added later")
    # A key that is set changes the policy's digest.
    digest = policies.parse(HOUSE_RULES, "house.yaml").digest
    return [*json.loads(json.dumps(lines).replace(digest, digest[::-1]))]


async def check_handover(lines: list[Line]) -> None:
    """Check that every turn in a journal gets its decision, in a form that the client accepts."""
    harness, text = await take_over(lines), json.dumps(lines)
    expected = {decision for decision in EXPECTED if f'"{decision[0]}"' in text}
    assert {decision[:3] for decision in harness.decisions()} == expected
    [house] = [each for each in harness.payloads("decision.made") if each["table_id"] == "t3"]
    assert house["policy"]["digest"] in text
    # An unsent output is published as the previous release encoded it.
    assert len(decode_all(json.dumps(harness.outputs).encode())) == len(harness.outputs)


@pytest.mark.parametrize("path", RECORDINGS, ids=lambda path: path.stem)
async def test_open_turns_survive_an_upgrade(path: Path) -> None:
    await check_handover(read_recording(path))


@pytest.mark.parametrize("path", RECORDINGS, ids=lambda path: path.stem)
async def test_events_retried_across_an_upgrade_are_duplicates(path: Path) -> None:
    harness = await load(read_recording(path))
    await harness.advance(RECORDED_SECONDS)
    journal = Journal(await MemoryTransport(harness.broker).connect(), JOURNAL, "reader")
    restored = await journal.open(harness.policies)
    await journal.close()
    shard = Shard(harness.policies)
    shard.restore(restored.changes)

    events = (EVENTS / path.name).read_bytes().splitlines()
    assert events
    for event in events:
        result = shard.apply(decode(event), harness.clock.now())
        assert result.disposition is Disposition.IGNORED, (event, result.reason)


@pytest.mark.parametrize("path", RECORDINGS, ids=lambda path: path.stem)
def test_policies_keep_their_digests_across_an_upgrade(path: Path) -> None:
    stored: dict[str, Any] = {}
    for line in read_recording(path):
        if line["record"]:
            stored |= records.parse(json.dumps(line["record"]).encode())["policies"]
    assert stored
    for digest, keys in stored.items():
        assert Policy.from_journal(keys).digest == digest


async def test_open_turns_survive_a_downgrade() -> None:
    await check_handover(await record_as_later_release())


def test_this_release_is_recorded() -> None:
    assert Version(RECORDINGS[-1].stem) >= Version(version("seatwarden"))


async def test_latest_recording_holds_every_state_and_an_unsent_decision() -> None:
    harness = await load(read_recording(RECORDINGS[-1]))
    journal = Journal(await MemoryTransport(harness.broker).connect(), JOURNAL, "reader")
    restored = await journal.open(harness.policies)
    await journal.close()
    seats = [entry.value for entry in restored.changes.seats.values() if entry]
    assert {seat.state for seat in seats} == set(State)
    assert {seat.turn.turn_id for seat in seats if seat.turn} >= {turn for turn, *_ in EXPECTED}
    assert any(seat.turn.decision for seat in seats if seat.turn)
    assert any(entry.message.routing_key.startswith("decision.made") for entry in restored.outbox)


def write_recording(path: Path, lines: list[Line]) -> None:
    path.write_text("".join(f"{json.dumps(line, separators=(',', ':'))}\n" for line in lines))


if __name__ == "__main__":
    file_name = f"{Version(sys.argv[1])}.jsonl"
    recorded = asyncio.run(record())
    write_recording(JOURNALS / file_name, recorded.journal)
    write_recording(EVENTS / file_name, recorded.events)
