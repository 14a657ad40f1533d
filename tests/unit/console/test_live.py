"""The page as it changes: server-sent events."""

from __future__ import annotations

import asyncio
import json
from typing import Any

import pytest

from actors.console import live
from actors.console.projections.hour import MINUTE, Hour
from tests.support.workers import a_house
from tests.unit.console.asking import HOST, TOKEN, shown


async def test_events_come_at_once_and_then_each_second(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(live, "EVERY", 0.01)
    monkeypatch.setattr(live, "LONGEST", 0.2)
    async with a_house() as house, shown(house) as page:
        await house.turn()
        answer = await page.browser.get("/api/live?with=chart")
        assert answer.status == 200
        assert answer.headers["content-type"].startswith("text/event-stream")
        assert answer.headers["cache-control"] == "no-store"
        lines = answer.body.decode().split("\n")
        names = [line for line in lines if line.startswith("event: ")]
        assert len(names) > 2
        assert names[:3] == ["event: now", "event: chart", "event: now"]
        told = [json.loads(line[6:]) for line in lines if line.startswith("data: ")]
        now, chart = told[:2]
        assert now.keys() >= {"at", "seats", "states", "decisions", "shards", "storms"}
        assert chart.keys() == {
            "at", "since", "states", "lines", "problems", "reading", "cut_off", "behind",
        }  # fmt: skip
        assert ": and so on" in lines
        alone = await page.browser.get("/api/live")
        assert b"event: chart" not in alone.body


async def test_who_only_asks_for_the_head_is_not_kept() -> None:
    async with a_house() as house, shown(house) as page:
        answer = await page.browser.ask("HEAD", "/api/live", b"", {})
        assert (answer.status, answer.body) == (200, b"")


async def test_so_many_look_at_once_and_no_more(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(live, "MOST", 1)
    monkeypatch.setattr(live, "EVERY", 0.01)
    async with a_house() as house, shown(house) as page:
        first = asyncio.create_task(page.browser.get("/api/live"))
        async with asyncio.timeout(60):
            while not page.watch.shards:  # noqa: ASYNC110 - somebody looks then
                await asyncio.sleep(0.01)
        answer = await page.browser.get("/api/live")
        assert answer.status == 503
        assert answer.json["error"]["code"] == "too-many"
        first.cancel()
        with pytest.raises(asyncio.CancelledError):
            await first


async def test_who_has_not_signed_in_hears_nothing() -> None:
    async with a_house() as house, shown(house, token=TOKEN) as page:
        assert (await page.browser.get("/api/live")).status == 401
        assert (await page.browser.get("/api/live", host=f"evil.{HOST}")).status == 421
        assert page.watch.shards == []


# -- The hour


def decision(number: int, at: int, late_ms: int) -> dict[str, Any]:
    stamp = f"2026-03-01T12:{at:02}:00Z"
    data = {"rule": "grace-expired", "late_ms": late_ms}
    return {"id": f"d{number}", "type": "seatwarden.decision.made.v1", "time": stamp, "data": data}


def test_late_decisions_are_counted_once_each_and_for_an_hour() -> None:
    hour = Hour()
    start = 1_772_366_400_000_000
    hour.since = start
    for number, late_ms in enumerate((0, 1_000, 1_001, 5_000)):
        for _ in range(2):
            hour.hear_output(decision(number, number, late_ms))
    told = hour.decisions(start + 5 * MINUTE)
    assert (told["total"], told["late"], told["worst_late_ms"]) == (4, 2, 5_000)
    assert [one["by_rule"] for one in told["minutes"][-6:]] == [{"grace-expired": 1}] * 4 + [{}, {}]
    assert told["since"] == "2026-03-01T12:00:00.000000Z"
    later = hour.decisions(start + 62 * MINUTE)
    assert (later["total"], later["worst_late_ms"]) == (1, 5_000)
    assert later["since"] == "2026-03-01T12:02:00.000000Z"
    assert hour.decisions(start + 200 * MINUTE)["worst_late_ms"] is None


def test_late_lines_are_counted_apart() -> None:
    hour = Hour()
    hour.since = 0
    entries = [
        {"what": "change", "line": "grace-over", "late_ms": late, "to": "idle"}
        for late in (0, 1_001)
    ]
    data = {"table_id": "t", "seat": 1, "turn_id": "u", "entries": entries}
    hour.hear_timeline({"id": "a", "time": "2026-03-01T12:00:00Z", "data": data})
    assert hour.lines(1_772_366_460_000_000) == {"grace-over": {"taken": 2, "late": 1}}
