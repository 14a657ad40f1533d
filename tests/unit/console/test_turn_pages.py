"""A search for turns, page by page."""

from __future__ import annotations

import asyncio

import pytest

from actors.console.projections import search as searching
from tests.support.workers import a_house
from tests.unit.console.asking import Shown, shown
from tests.unit.console.audited import decided, record, written


@pytest.mark.parametrize("limit", [1, 2, 3, 7, 50])
async def test_all_turns_are_found_page_by_page_each_once_the_latest_first(limit: int) -> None:
    async with a_house() as house, shown(house) as page:
        # Several in one message, of which a page may end within one.
        await written(
            house, [record("u1"), record("u2"), record("u3")], [record("u4")],
            [record("u5"), record("u6")],
        )  # fmt: skip
        await house.turn("u7", hand_id="h1")
        await house.pass_time(1)
        pages = await all_pages(page, "h1", limit)
        assert [turn for one in pages for turn in one] == [f"u{n}" for n in range(7, 0, -1)]
        assert all(len(one) <= limit for one in pages)
        assert len(pages[:-1]) == -(-7 // limit) - 1 or pages[-1] == []


async def all_pages(page: Shown, id_: str, limit: int) -> list[list[str]]:
    """Return the turns of each page, from the latest to the oldest."""
    pages: list[list[str]] = []
    before = ""
    while len(pages) < 50:
        answer_ = await page.browser.get(f"/api/turns?q={id_}&limit={limit}{before}")
        assert answer_.status == 200, answer_.body
        pages.append([one["turn_id"] for one in answer_.json["turns"]])
        if answer_.json["older"] is None:
            return pages
        before = f"&before={answer_.json['older']}"
    raise AssertionError(pages)


async def heard_of(page: Shown, newest: str) -> None:
    """Wait until the console, which reads the stream meanwhile, has come to its newest turn."""
    async with asyncio.timeout(30):
        while not (await page.browser.get(f"/api/turns?q={newest}")).json["turns"]:  # noqa: ASYNC110
            await asyncio.sleep(0.02)


async def test_older_pages_go_on_where_the_first_has_read_enough(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Also where a search reads but a few messages at once, and many of others lie between."""
    async with a_house() as house, shown(house) as page:
        others = [{**record(f"x{n}")} for n in range(30)]
        for one in others:
            one["data"] = {**one["data"], "hand_id": "h9", "player_id": "p9"}
        await written(house, *([one] for one in others[:15]), [record("u1")])
        await written(house, *([one] for one in others[15:]), [record("u2")])
        await heard_of(page, "u2")
        monkeypatch.setattr(searching, "FURTHER", (2, 4))
        monkeypatch.setattr(searching, "MOST_BYTES", 4_000)
        while (await page.browser.get("/api/turns?q=h1&limit=1")).json["older"] is None:  # noqa: ASYNC110
            await asyncio.sleep(0.02)  # until it knows where the stream ends
        pages = await all_pages(page, "h1", 1)
        assert [turn for one in pages for turn in dict.fromkeys(one)][-2:] == ["u2", "u1"]


async def test_of_very_many_the_latest_are_kept(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(searching, "MOST_TURNS", 4)
    async with a_house() as house, shown(house) as page:
        await written(house, *([record(f"u{n}")] for n in range(30)))
        await heard_of(page, "u29")
        found = (await page.browser.get("/api/turns?q=p1&limit=3")).json
        assert [one["turn_id"] for one in found["turns"]] == ["u29", "u28", "u27"]
        pages = await all_pages(page, "p1", 3)
        assert [turn for one in pages for turn in one] == [f"u{n}" for n in range(29, -1, -1)]


@pytest.mark.parametrize("before", ["", "1", "-1.0", "1.-1", "1.0.0", "x", "1" * 30 + ".0"])
async def test_a_place_that_no_answer_gave_is_refused(before: str) -> None:
    async with a_house() as house, shown(house) as page:
        answer_ = await page.browser.get(f"/api/turns?q=p1&before={before}")
        assert (answer_.status, answer_.json["error"]["code"]) == (422, "unusable")


@pytest.mark.parametrize(("before", "turns"), [("0.0", 0), ("0.9", 0), ("999999999.0", 1)])
async def test_a_place_where_nothing_is_has_an_answer(before: str, turns: int) -> None:
    """One beyond the end is the end."""
    async with a_house() as house, shown(house) as page:
        await decided(house)
        answer_ = await page.browser.get(f"/api/turns?q=p1&before={before}")
        assert answer_.status == 200
        assert len(answer_.json["turns"]) == turns
