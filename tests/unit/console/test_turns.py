"""Turns that have closed: found by their ids, told with answer and path."""

from __future__ import annotations

import json
from urllib.parse import urlencode

import pytest

from actors.audit.answer import answer
from actors.broker.memory import MemoryTransport
from actors.broker.topology import AUDIT
from actors.broker.transport import Message
from actors.console.projections import search as searching
from actors.console.projections.breath import Breath
from actors.console.projections.hour import Hour
from actors.console.projections.paths import taken
from actors.console.projections.search import anything_called, search
from actors.console.turns import UNTELLABLE, in_words
from actors.shard.timeline import KIND
from statecharts.chart import TABLE
from tests.support.workers import a_house
from tests.unit.console.asking import shown
from tests.unit.console.audited import decided, record, written

EVIL = "<img src=x onerror=alert(1)>"


@pytest.mark.parametrize("id_", ["u1", "h1", "t1", "p1"])
async def test_a_turn_is_found_by_turn_hand_table_and_player(id_: str) -> None:
    async with a_house() as house, shown(house) as page:
        await decided(house)
        found = (await page.browser.get(f"/api/turns?q={id_}")).json
        [turn] = found["turns"]
        assert turn == {
            "table_id": "t1", "seat": 1, "hand_id": "h1", "turn_id": "u1", "player_id": "p1",
            "at": "2026-03-01T12:00:40.000000Z", "action": "fold", "rule": "grace-expired",
            "late_ms": turn["late_ms"], "open": False,
        }  # fmt: skip
        assert (found["q"], found["left_out"]) == (id_, 0)
        assert found["looked_back_to"] == "2026-01-30T12:00:41.000000Z"


@pytest.mark.parametrize("typed", ["t1 h1", "h1  t1", "t1 u1 p1", "h1 t1 s 1"])
async def test_a_turn_is_found_by_several_of_its_ids(typed: str) -> None:
    async with a_house() as house, shown(house) as page:
        await decided(house)
        await decided(house, "u2", hand_id="h2")
        await house.turn("u3", hand_id="h1")
        await house.pass_time(1)
        found = (await page.browser.get(f"/api/turns?{urlencode({'q': typed})}")).json["turns"]
        expected = {"t1 h1": ["u3", "u1"], "h1  t1": ["u3", "u1"], "t1 u1 p1": ["u1"]}
        assert [one["turn_id"] for one in found] == expected.get(typed, [])


@pytest.mark.parametrize("id_", ["u", "u11", "U1", "1", "adda52", "/engine", '"'])
async def test_ids_are_meant_exactly(id_: str) -> None:
    async with a_house() as house, shown(house) as page:
        await decided(house)
        assert (await page.browser.get(f"/api/turns?q={id_}")).json["turns"] == []


async def test_the_latest_come_first_and_what_is_left_out_is_told() -> None:
    async with a_house() as house, shown(house) as page:
        for number in range(3):
            await house.turn(f"u{number}")
            await house.publish("turn.acted", {"hand_id": "h1", "turn_id": f"u{number}"})
            await house.pass_time(1)
        found = (await page.browser.get("/api/turns?q=p1&limit=2")).json
        assert [one["turn_id"] for one in found["turns"]] == ["u2", "u1"]
        assert found["left_out"] == 1
        assert [one["action"] for one in found["turns"]] == [None, None]


async def test_a_closed_turn_is_told_with_its_answer_and_its_path() -> None:
    async with a_house() as house, shown(house) as page:
        await decided(house)
        told = (await page.browser.get("/api/turn?table=t1&turn=u1")).json
        assert told["record"]["turn_id"] == "u1"
        assert told["answer"] == answer(told["record"])
        assert told["answer"].startswith("Folded at 12:00:38.000: the grace was over.")
        assert (told["rule"]["action"], told["rule"]["rule"]) == ("fold", "grace-expired")
        assert told["path"] == [
            "turn-begins", "away-money-in-pot:acting", "grace-begins", "grace-over",
            "decision-played",
        ]  # fmt: skip
        assert set(told["path"]) <= {line.id for line in TABLE}


async def test_an_open_turn_is_told_as_its_seat() -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn()
        await house.pass_time(1)
        told = (await page.browser.get("/api/turn?table=t1&turn=u1")).json
        assert told["record"] is None
        assert (told["open"]["state"], told["open"]["turn_id"]) == ("acting", "u1")


async def test_an_unknown_turn_is_told_with_how_far_was_looked() -> None:
    async with a_house() as house, shown(house) as page:
        await decided(house)
        for ids in ("table=t1&turn=u9", "table=t9&turn=u1", "table=u1&turn=t1"):
            answer_ = await page.browser.get(f"/api/turn?{ids}")
            assert answer_.status == 404
            assert answer_.json["error"]["code"] == "unknown-turn"
            assert "since 2026-01-30" in answer_.json["error"]["detail"]


async def test_ids_like_markup_stay_text() -> None:
    async with a_house() as house, shown(house) as page:
        await decided(house, EVIL, player_id=EVIL, hand_id=EVIL)
        quoted = EVIL.replace("<", "%3C").replace(">", "%3E").replace(" ", "%20")
        for path in (f"/api/turns?q={quoted}", f"/api/turn?table=t1&turn={quoted}"):
            found = await page.browser.get(path)
            assert found.status == 200
            assert found.headers["content-type"] == "application/json"
            assert EVIL in json.dumps(found.json)


async def test_while_the_broker_is_away_that_is_told() -> None:
    async with a_house() as house, shown(house) as page:
        house.broker.stop()
        found = await page.browser.get("/api/turns?q=u1")
        assert found.status == 503
        assert found.json["error"]["code"] == "broker-away"
        house.broker.start()


# -- How far it looks


async def test_of_two_records_of_a_turn_the_fuller_is_told() -> None:
    async with a_house() as house:
        await written(house, [record("u1", 3)], [record("u1", 1), record("u2")], [record("u1", 2)])
        connection = await MemoryTransport(house.broker).connect()
        found = await search(connection, anything_called("p1"), house.clock.now(), 9, Breath())
        fullest = {key[2]: len(one.record["data"]["entries"]) for key, one in found.kept.items()}
        assert fullest == {"u1": 3, "u2": 1}
        await connection.close()


async def test_what_was_not_read_to_its_end_is_not_said_to_be(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(searching, "MOST_BYTES", 1_000)
    async with a_house() as house, shown(house) as page:
        await written(house, *([record(f"u{number}")] for number in range(20)))
        found = (await page.browser.get("/api/turns?q=p1")).json
        assert found["looked_back_to"] is None
        assert 0 < len(found["turns"]) < 20


async def test_it_looks_for_so_long_and_no_longer(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(searching, "MOST_SECONDS", 0.0)
    async with a_house() as house, shown(house) as page:
        await written(house, [record("u1")])
        assert (await page.browser.get("/api/turns?q=p1")).json["looked_back_to"] is None


async def test_a_stall_is_not_taken_for_the_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(searching, "STALLED", 0.05)
    async with a_house() as house:
        await written(house, [record("u1")], [record("u2")])
        connection = await MemoryTransport(house.broker).connect()
        wanted, now = anything_called("p1"), house.clock.now()
        end = house.broker.depth(AUDIT)
        whole = await search(connection, wanted, now, 9, Breath(), end)
        assert whole.looked_back_to is not None
        cut = await search(connection, wanted, now, 9, Breath(), end + 1)  # which does not come
        assert cut.looked_back_to is None
        assert len(cut.kept) == len(whole.kept) == 2
        await connection.close()


async def test_where_enough_is_found_it_looks_no_further() -> None:
    async with a_house() as house, shown(house) as page:
        await written(house, [record("u1")])
        found = (await page.browser.get("/api/turns?q=p1&limit=1")).json
        assert found["looked_back_to"] == "2026-03-01T11:50:00.000000Z"


async def test_what_is_in_the_audit_and_not_ours_is_passed_over() -> None:
    async with a_house() as house, shown(house) as page:
        connection = await MemoryTransport(house.broker).connect()
        for kind in (KIND, "seatwarden.outputs", None):
            for body in (b"p1", b"[]", b'{"p1": 1}', b'["p1", {"type": "p1"}]'):
                await connection.publish(Message("", AUDIT, body, kind=kind))
        await connection.close()
        await decided(house)
        found = (await page.browser.get("/api/turns?q=p1")).json
        assert [one["turn_id"] for one in found["turns"]] == ["u1"]
        told = (await page.browser.get("/api/now")).json
        assert told["decisions"]["total"] == 1
        assert "cannot read" in " ".join(one["text"] for one in told["problems"])


# -- Lines


def test_an_event_that_changed_the_state_is_one_line() -> None:
    entries = [
        {"what": "input", "line": "a", "verdict": "applied"},
        {"what": "change", "line": "a"},
        {"what": "input", "line": "b", "verdict": "ignored"},
        {"what": "input", "line": "c", "verdict": "applied"},
        {"what": "input", "line": None, "verdict": "refused"},
        {"what": "decision", "rule": "r"},
        {"what": "change", "line": "d", "late_ms": 3},
        {"what": "input", "line": "f", "verdict": "applied"},
        {"what": "change", "line": "e"},
        {"what": "change", "line": "f"},
    ]
    assert [*taken({"entries": entries})] == [
        ("a", None), ("c", None), ("d", 3), ("e", None), ("f", None),
    ]  # fmt: skip


def test_a_record_of_a_newer_version_is_not_put_in_words() -> None:
    assert in_words({"entries": [{"what": "decision", "action": "x"}]}) == UNTELLABLE


def test_what_lies_before_the_reading_began_is_not_counted() -> None:
    hour = Hour()
    hour.since = 1_772_366_401_000_000  # 12:00:01
    hour.hear_timeline(record("u1"))
    assert hour.lines(hour.since) == {}
    assert hour.latest == 1_772_366_400_000_000


@pytest.mark.parametrize("id_", ["u2", "h2", "t1", "p1", "%20%09u2%20"])
async def test_an_open_turn_is_found_and_stands_first(id_: str) -> None:
    async with a_house() as house, shown(house) as page:
        await decided(house)
        await house.turn("u2", hand_id="h2")
        await house.pass_time(1)
        found = (await page.browser.get(f"/api/turns?q={id_}")).json
        first = found["turns"][0]
        assert (first["turn_id"], first["open"], first["rule"]) == ("u2", True, None)
        assert first["at"] <= "2026-03-01T12:00:42"
        closed = ["u1"] if id_ in ("t1", "p1") else []
        assert [one["turn_id"] for one in found["turns"][1:]] == closed
        assert found["q"] == id_.replace("%20", "").replace("%09", "")
