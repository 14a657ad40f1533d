"""Turn lookup and pagination."""

from typing import Any
from urllib.parse import urlencode

import pytest

from actors.explain.phrases import TOO_LATE
from statecharts import guards
from statecharts.chart import TRANSITIONS
from statecharts.decision_table import DECISION_TABLE
from statecharts.notation import Guard
from tests.support import timelines
from tests.support.console.client import Client
from tests.support.console.records import CUSTOM_POLICY, record_turn
from tests.support.stories import describe_record, explain_sentences
from tests.support.telemetry import counts
from tests.support.timelines import entries_of
from tests.support.workers import WorkerHarness


async def play_decided_turn(
    harness: WorkerHarness, console: Client, turn_id: str = "u1", **changes: Any
) -> None:
    await harness.start_turn(turn_id, connected=False, turn_seconds=1, to_call=0, **changes)
    await harness.advance(5)
    hand = changes.get("hand_id", "h1")
    applied = {"hand_id": hand, "turn_id": turn_id, "by": "decision", "action": "check"}
    await harness.publish("turn.acted", applied)
    await harness.advance(1)
    await console.update_archive()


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
    await play_decided_turn(harness, console)
    result = (await console.get(f"/api/turns?q={id_}")).json
    [turn] = result["turns"]
    assert turn == {
        "table_id": "t1", "seat": 1, "hand_id": "h1", "turn_id": "u1", "player_id": "p1",
        "at": "2026-03-01T12:00:01.000000Z", "late_ms": turn["late_ms"], "open": False,
        "time": "2026-03-01T12:00:05.000000Z", "fault": None, "certainty": None,
        "is_provisional": False,
        "ending": {
            "how": "applied", "shadow": False, "action": "check", "rule": "check-available",
            "at": "2026-03-01T12:00:05.000000Z", "card": None, "uncovered": None,
        },
    }  # fmt: skip


@pytest.mark.parametrize("query", ["t1 h1", "h1  t1", "t1 u1 p1", "h1 t1 s 1"])
async def test_finds_a_turn_by_several_ids(
    harness: WorkerHarness, console: Client, query: str
) -> None:
    await play_decided_turn(harness, console)
    await play_decided_turn(harness, console, "u2", hand_id="h2")
    await harness.start_turn("u3", hand_id="h1")
    await harness.advance(1)
    result = (await console.get(f"/api/turns?{urlencode({'q': query})}")).json["turns"]
    expected = {"t1 h1": ["u3", "u1"], "h1  t1": ["u3", "u1"], "t1 u1 p1": ["u1"]}
    assert [item["turn_id"] for item in result] == expected.get(query, [])


@pytest.mark.parametrize("id_", ["u", "u11", "U1", "1", "adda52", "/engine", '"'])
async def test_ids_must_match_exactly(harness: WorkerHarness, console: Client, id_: str) -> None:
    await play_decided_turn(harness, console)
    assert (await console.get(f"/api/turns?q={id_}")).json["turns"] == []


@pytest.mark.parametrize("id_", ["u2", "h2", "t1", "p1", "%20%09u2%20"])
async def test_open_turns_come_first(harness: WorkerHarness, console: Client, id_: str) -> None:
    await play_decided_turn(harness, console)
    await harness.start_turn("u2", hand_id="h2")
    await harness.advance(1)
    result = (await console.get(f"/api/turns?q={id_}")).json
    first = result["turns"][0]
    assert (first["turn_id"], first["open"], first["ending"]) == ("u2", True, None)
    closed = ["u1"] if id_ in ("t1", "p1") else []
    assert [item["turn_id"] for item in result["turns"][1:]] == closed


async def test_closed_turn_has_an_explanation(harness: WorkerHarness, console: Client) -> None:
    await play_decided_turn(harness, console)
    data = (await console.get("/api/turn?table=t1&turn=u1")).json
    assert data["record"]["turn_id"] == "u1"
    assert data["explanation"] == explain_sentences(data["record"])
    [decision] = timelines.entries_of(data["record"]["entries"], "decision")
    assert (decision["action"], decision["rule"]) == ("check", "check-available")
    path = [entry["transition_id"] for entry in entries_of(data["record"]["entries"], "transition")]
    assert (path[0], path[-1]) == ("turn-begins", "decision-closed")
    assert set(path) <= {item.id for item in TRANSITIONS}


async def test_open_turn_is_returned_as_its_seat(harness: WorkerHarness, console: Client) -> None:
    await harness.start_turn()
    await harness.advance(1)
    data = (await console.get("/api/turn?table=t1&turn=u1")).json
    assert data["record"] is None
    assert (data["open"]["state"], data["open"]["turn_id"]) == ("acting", "u1")


async def test_unknown_turn_reports_the_period_covered(
    harness: WorkerHarness, console: Client
) -> None:
    await play_decided_turn(harness, console)
    for ids in ("table=t1&turn=u9", "table=t9&turn=u1", "table=u1&turn=t1"):
        response = await console.get(f"/api/turn?{ids}")
        assert response.status == 404
        assert response.json["error"]["code"] == "unknown-turn"
        assert "2026-03-01T12:00" in response.json["error"]["advice"]


def test_record_description() -> None:
    description = describe_record(record_turn(*timelines.FOLDED))
    assert "I.ii.B" in description["rule_source"]
    [session] = description["record"]["sessions"]
    assert (description["session_ids"][session["session"]], session["status"]) == ("s-31", "live")


async def test_late_disconnect_is_shown_and_counted(
    harness: WorkerHarness, console: Client
) -> None:
    await harness.start_turn()
    await harness.advance(24)
    await harness.publish("turn.acted", {"hand_id": "h1", "turn_id": "u1", "by": "decision"})
    for _ in range(2):
        session = {"player_id": "p1", "session_id": "s1"}
        await harness.publish("player.disconnected", session, seconds=19)
    await harness.advance(1)
    await console.update_archive()
    turn = (await console.get("/api/turn?table=t1&turn=u1")).json
    late = turn["record"]["entries"][-1]
    assert TOO_LATE["grace"] in turn["explanation"][1]
    assert TOO_LATE["grace"] in turn["reply"]
    assert counts(harness.worker.metrics.late_disconnects) == {(late["gateway"], "grace"): 1}


@pytest.mark.parametrize("query", ["Big Joe u 1", "u 1 Big Joe", "h1 Big Joe u 1 t1"])
async def test_combines_ids_that_contain_spaces(harness, console, query) -> None:
    await play_decided_turn(harness, console, "u 1", player_id="Big Joe")
    await play_decided_turn(harness, console, "u 2", player_id="Big Joe")
    assert await all_pages(console, query.replace(" ", "+"), 5) == [["u 1"]]


@pytest.mark.parametrize(("until", "count"), [("2026-03-01", 1), ("2026-03-01+00:01", 0)])
async def test_date_in_to_includes_that_day(harness, console, until, count) -> None:
    await play_decided_turn(harness, console)
    period = f"since=2026-03-01&until={until}"
    assert (await console.get(f"/api/report?{period}")).json["turns"] == count
    assert len((await console.get(f"/api/turns?{period}")).json["turns"]) == count


async def test_refused_start_is_not_taken_for_an_action(harness, console) -> None:
    await harness.start_turn("u1", policy="misspelt")
    await harness.advance(1)
    await console.update_archive()
    assert (await console.get("/api/turn?table=t1&turn=u1")).json["reason"] == "refused"


async def test_filters_and_pages(harness: WorkerHarness, console: Client) -> None:
    for turn_id in ("u1", "u 2", "u3"):  # They are decided after 1, 7 and 13 seconds.
        await play_decided_turn(harness, console, turn_id)
    await harness.start_turn("u4")
    await harness.advance(1)
    for query, expected in {
        "h1": [["u4", "u3", "u 2"], ["u1"]],
        "u+2": [["u 2"]],
        "&player=h1": [[]],
        "&hand=h1&since=2026-03-01T12:00:12Z": [["u4", "u3"]],
        "&since=2026-03-01T12:00&until=2026-03-01T12:00:07Z": [["u1"]],
    }.items():
        assert await all_pages(console, query, 2) == expected


async def test_reused_turn_id_is_selected_by_time(harness: WorkerHarness, console: Client) -> None:
    await play_decided_turn(harness, console)
    await harness.start_turn("u1", "t1/2", hand_id="h2", player_id="p2", turn_seconds=1)
    await harness.advance(5)
    await console.update_archive()
    rows = (await console.get("/api/turns?q=u1")).json["turns"]
    applied = {"hand_id": "h2", "turn_id": "u1", "by": "decision"}
    await harness.publish("turn.acted", applied, subject="t1/2")  # The links must stay valid.
    await harness.advance(1)
    await console.update_archive()
    turns = [await console.get(f"/api/turn?table=t1&turn=u1&at={row['at']}") for row in rows]
    assert [turn.json["record"]["hand_id"] for turn in turns] == ["h2", "h1"]


async def test_latest_decisions(
    harness: WorkerHarness, console: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("actors.console.turns.LATEST_DECISIONS", 2)
    for turn_id in ("u1", "u2", "u3"):
        await play_decided_turn(harness, console, turn_id)
    await harness.start_turn("acted", connected=False)
    await harness.publish("turn.acted", {"hand_id": "h1", "turn_id": "acted", "by": "player"})
    await harness.start_turn("open")
    await harness.advance(1)
    await console.update_archive()
    everything = (await console.get("/api/turns")).json["turns"]
    assert [row["turn_id"] for row in everything] == ["open", "acted", "u3", "u2", "u1"]
    assert (await console.get("/api/decisions")).json["turns"] == everything[2:4]


@pytest.mark.parametrize(
    ("reason", "at", "guard"),
    [
        ("closed", 7, guards.check_forbidden),
        ("closed", 21, guards.present),
        ("server-restart", 7, guards.gateway_failed),
    ],
)
def test_decision_row(reason: str, at: int, guard: Guard) -> None:
    data = record_turn(
        timelines.FOLDED[0],
        timelines.TimedEvent("turn.started", 0, timelines.FREE_CHECK),
        timelines.TimedEvent("player.disconnected", at, {**timelines.SESSION, "reason": reason}),
        policy=f"{CUSTOM_POLICY}free_check: never",
    )
    description = describe_record(data)
    row = DECISION_TABLE[description["decision_row"]]
    assert guard in row.guards
    assert (row.rule, row.action) == (
        description["ending"]["rule"],
        description["ending"]["action"],
    )
