"""Turn lookup, pagination and the limits of a search."""

from __future__ import annotations

import json
from typing import Any
from urllib.parse import urlencode

import pytest

from actors.audit.answer import explain_sentences
from actors.broker.memory import MemoryTransport
from actors.broker.topology import AUDIT
from actors.broker.transport import Message
from actors.console.projections import monitor, search
from actors.console.projections.search import Query
from actors.console.turns import UNSUPPORTED_RECORD, describe_record
from actors.shard.late_reports import TOO_LATE
from actors.shard.timeline import KIND
from statecharts.chart import TABLE
from tests.support import histories
from tests.support.console.client import Client
from tests.support.console.records import record_turn, stub_record
from tests.support.telemetry import counts
from tests.support.workers import WorkerHarness


async def play_decided_turn(harness: WorkerHarness, turn_id: str = "u1", **changes: Any) -> None:
    await harness.start_turn(turn_id, connected=False, turn_seconds=1, to_call=0, **changes)
    await harness.advance(5)
    hand = changes.get("hand_id", "h1")
    applied = {"hand_id": hand, "turn_id": turn_id, "by": "decision", "action": "check"}
    await harness.publish("turn.acted", applied)
    await harness.advance(1)


async def write_audit(harness: WorkerHarness, *batches: list[dict[str, Any]]) -> None:
    connection = await MemoryTransport(harness.broker).connect()
    for batch in batches:
        await connection.publish(Message("", AUDIT, json.dumps(batch).encode(), kind=KIND))
    await connection.close()


async def all_pages(console: Client, id_: str, limit: int) -> list[list[str]]:
    pages: list[list[str]] = []
    before = ""
    while len(pages) < 50:
        response = await console.get(f"/api/turns?q={id_}&limit={limit}{before}")
        assert response.status == 200, response.body
        pages.append([item["turn_id"] for item in response.json["turns"]])
        if response.json["next_cursor"] is None:
            return pages
        before = f"&before={response.json['next_cursor']}"
    raise AssertionError(pages)


@pytest.mark.parametrize("id_", ["u1", "h1", "t1", "p1"])
async def test_finds_a_turn_by_any_id(harness: WorkerHarness, console: Client, id_: str) -> None:
    await play_decided_turn(harness)
    result = (await console.get(f"/api/turns?q={id_}")).json
    [turn] = result["turns"]
    assert turn == {
        "table_id": "t1", "seat": 1, "hand_id": "h1", "turn_id": "u1", "player_id": "p1",
        "at": "2026-03-01T12:00:05.000000Z", "action": "check", "rule": "check-available",
        "late_ms": turn["late_ms"], "open": False,
    }  # fmt: skip
    assert (result["q"], result["omitted"]) == (id_, 0)
    assert result["searched_since"] == "2026-01-30T12:00:06.000000Z"


@pytest.mark.parametrize("query", ["t1 h1", "h1  t1", "t1 u1 p1", "h1 t1 s 1"])
async def test_finds_a_turn_by_several_ids(
    harness: WorkerHarness, console: Client, query: str
) -> None:
    await play_decided_turn(harness)
    await play_decided_turn(harness, "u2", hand_id="h2")
    await harness.start_turn("u3", hand_id="h1")
    await harness.advance(1)
    result = (await console.get(f"/api/turns?{urlencode({'q': query})}")).json["turns"]
    expected = {"t1 h1": ["u3", "u1"], "h1  t1": ["u3", "u1"], "t1 u1 p1": ["u1"]}
    assert [item["turn_id"] for item in result] == expected.get(query, [])


@pytest.mark.parametrize("id_", ["u", "u11", "U1", "1", "adda52", "/engine", '"'])
async def test_ids_must_match_exactly(harness: WorkerHarness, console: Client, id_: str) -> None:
    await play_decided_turn(harness)
    assert (await console.get(f"/api/turns?q={id_}")).json["turns"] == []


@pytest.mark.parametrize("id_", ["u2", "h2", "t1", "p1", "%20%09u2%20"])
async def test_open_turns_come_first(harness: WorkerHarness, console: Client, id_: str) -> None:
    await play_decided_turn(harness)
    await harness.start_turn("u2", hand_id="h2")
    await harness.advance(1)
    result = (await console.get(f"/api/turns?q={id_}")).json
    first = result["turns"][0]
    assert (first["turn_id"], first["open"], first["rule"]) == ("u2", True, None)
    closed = ["u1"] if id_ in ("t1", "p1") else []
    assert [item["turn_id"] for item in result["turns"][1:]] == closed
    assert result["q"] == id_.replace("%20", "").replace("%09", "")


async def test_closed_turn_has_an_explanation(harness: WorkerHarness, console: Client) -> None:
    await play_decided_turn(harness)
    data = (await console.get("/api/turn?table=t1&turn=u1")).json
    assert data["record"]["turn_id"] == "u1"
    assert data["explanation"] == explain_sentences(data["record"])
    assert (data["rule"]["action"], data["rule"]["rule"]) == ("check", "check-available")
    assert (data["path"][0], data["path"][-1]) == ("turn-begins", "decision-applied")
    assert set(data["path"]) <= {entry.id for entry in TABLE}


async def test_open_turn_is_returned_as_its_seat(harness: WorkerHarness, console: Client) -> None:
    await harness.start_turn()
    await harness.advance(1)
    data = (await console.get("/api/turn?table=t1&turn=u1")).json
    assert data["record"] is None
    assert (data["open"]["state"], data["open"]["turn_id"]) == ("acting", "u1")


async def test_unknown_turn_reports_the_period_searched(
    harness: WorkerHarness, console: Client
) -> None:
    await play_decided_turn(harness)
    for ids in ("table=t1&turn=u9", "table=t9&turn=u1", "table=u1&turn=t1"):
        response = await console.get(f"/api/turn?{ids}")
        assert response.status == 404
        assert response.json["error"]["code"] == "unknown-turn"
        assert "since 2026-01-30" in response.json["error"]["detail"]


async def test_broker_unavailable(
    harness: WorkerHarness, console: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(monitor, "WAIT_SECONDS", 0.05)
    harness.broker.stop()
    response = await console.get("/api/turns?q=u1")
    assert (response.status, response.json["error"]["code"]) == (503, "broker-unavailable")
    harness.broker.start()


def test_record_description() -> None:
    description = describe_record(record_turn(*histories.FOLDED))
    assert "I.ii.B" in description["rule_source"]
    [session] = description["sessions"]
    assert (session["id"], session["status"]) == ("s-31", "live")


def test_unsupported_record_is_returned_without_an_explanation() -> None:
    data = record_turn(*histories.FOLDED)
    del data["policy"]
    description = describe_record(data)
    assert (description["record"], description["explanation"]) == (data, [UNSUPPORTED_RECORD])


async def test_late_report_is_shown_and_counted(harness: WorkerHarness, console: Client) -> None:
    await harness.start_turn()
    await harness.advance(24)
    await harness.publish("turn.acted", {"hand_id": "h1", "turn_id": "u1", "by": "decision"})
    for _ in range(2):
        session = {"player_id": "p1", "session_id": "s1"}
        await harness.publish("player.disconnected", session, seconds=19)
    await harness.advance(1)
    turn = (await console.get("/api/turn?table=t1&turn=u1")).json
    late = turn["record"]["entries"][-1]
    assert TOO_LATE["grace"] in turn["explanation"][1]
    assert TOO_LATE["grace"] in turn["rule"]["player_message"]
    assert counts(harness.worker.metrics.late_disconnects) == {(late["gateway"], "grace"): 1}


async def test_most_complete_record_wins(harness: WorkerHarness) -> None:
    await write_audit(
        harness,
        [stub_record("u1", 3)],
        [stub_record("u1", 1), stub_record("u2")],
        [stub_record("u1", 2)],
    )
    connection = await MemoryTransport(harness.broker).connect()
    result = await search.search(connection, Query.for_text("p1"), harness.clock.now(), 9)
    entry_counts = {
        key[2]: len(item.record["data"]["entries"]) for key, item in result.matches.items()
    }
    assert entry_counts == {"u1": 3, "u2": 1}
    await connection.close()


async def test_search_stops_at_the_byte_limit(
    harness: WorkerHarness,
    console: Client,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(search, "MAX_BYTES", 1_000)
    await write_audit(harness, *([stub_record(f"u{number}")] for number in range(20)))
    result = (await console.get("/api/turns?q=p1")).json
    assert result["searched_since"] is None
    assert 0 < len(result["turns"]) < 20


async def test_search_stops_at_the_time_limit(
    harness: WorkerHarness, console: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(search, "MAX_SECONDS", 0.0)
    await write_audit(harness, [stub_record("u1")])
    assert (await console.get("/api/turns?q=p1")).json["searched_since"] is None


async def test_stalled_scan_is_incomplete(
    harness: WorkerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(search, "STALL_SECONDS", 0.05)
    await write_audit(harness, [stub_record("u1")], [stub_record("u2")])
    connection = await MemoryTransport(harness.broker).connect()
    query, now = Query.for_text("p1"), harness.clock.now()
    end = harness.broker.depth(AUDIT)
    complete = await search.search(connection, query, now, 9, end)
    assert complete.searched_since is not None
    stalled = await search.search(connection, query, now, 9, end + 1)
    assert stalled.searched_since is None
    assert len(stalled.matches) == len(complete.matches) == 2
    await connection.close()


async def test_search_stops_with_enough_matches(harness: WorkerHarness, console: Client) -> None:
    await write_audit(harness, [stub_record("u1")])
    result = (await console.get("/api/turns?q=p1&limit=1")).json
    assert result["searched_since"] == "2026-03-01T11:50:00.000000Z"


async def test_unrecognized_messages_are_skipped(harness: WorkerHarness, console: Client) -> None:
    connection = await MemoryTransport(harness.broker).connect()
    for kind in (KIND, "seatwarden.outputs", None):
        for body in (b"p1", b"[]", b'{"p1": 1}', b'["p1", {"type": "p1"}]'):
            await connection.publish(Message("", AUDIT, body, kind=kind))
    await connection.close()
    await play_decided_turn(harness)
    result = (await console.get("/api/turns?q=p1")).json
    assert [item["turn_id"] for item in result["turns"]] == ["u1"]
    data = (await console.get("/api/overview")).json
    assert data["decisions"]["total"] == 1
    assert len(data["errors"]) == 1


@pytest.mark.parametrize("limit", [1, 2, 3, 7, 50])
async def test_pages_contain_each_turn_once(
    harness: WorkerHarness, console: Client, limit: int
) -> None:
    await write_audit(
        harness, [stub_record("u1"), stub_record("u2"), stub_record("u3")], [stub_record("u4")],
        [stub_record("u5"), stub_record("u6")],
    )  # fmt: skip
    await harness.start_turn("u7", hand_id="h1")
    await harness.advance(1)
    pages = await all_pages(console, "h1", limit)
    assert [turn for page in pages for turn in page] == [f"u{n}" for n in range(7, 0, -1)]
    assert all(len(item) <= limit for item in pages)
    assert len(pages[:-1]) == -(-7 // limit) - 1 or pages[-1] == []


async def test_pagination_resumes_after_the_byte_limit(
    harness: WorkerHarness,
    console: Client,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    others = [{**stub_record(f"x{n}")} for n in range(30)]
    for item in others:
        item["data"] = {**item["data"], "hand_id": "h9", "player_id": "p9"}
    await write_audit(harness, *([item] for item in others[:15]), [stub_record("u1")])
    await write_audit(harness, *([item] for item in others[15:]), [stub_record("u2")])
    monkeypatch.setattr(search, "SEGMENT_OFFSETS", (2, 4))
    monkeypatch.setattr(search, "MAX_BYTES", 4_000)
    pages = await all_pages(console, "h1", 1)
    assert [turn for item in pages for turn in dict.fromkeys(item)][-2:] == ["u2", "u1"]


async def test_newest_matches_are_retained(
    harness: WorkerHarness, console: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(search, "MAX_MATCHES", 4)
    await write_audit(harness, *([stub_record(f"u{n}")] for n in range(30)))
    result = (await console.get("/api/turns?q=p1&limit=3")).json
    assert [item["turn_id"] for item in result["turns"]] == ["u29", "u28", "u27"]
    pages = await all_pages(console, "p1", 3)
    assert [turn for page in pages for turn in page] == [f"u{n}" for n in range(29, -1, -1)]


@pytest.mark.parametrize(("before", "turns"), [("0.0", 0), ("0.9", 1), ("999999999.0", 1)])
async def test_cursor_outside_the_stream(
    harness: WorkerHarness, console: Client, before: str, turns: int
) -> None:
    await write_audit(harness, [stub_record("u1")])
    response = await console.get(f"/api/turns?q=p1&before={before}")
    assert response.status == 200
    assert len(response.json["turns"]) == turns
