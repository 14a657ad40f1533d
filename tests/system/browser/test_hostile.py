"""Texts that others choose stay texts, in every field of every page."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Mapping
from typing import Any
from urllib.parse import urlencode

import pytest

from tests.support import console as worlds
from tests.system.browser.conftest import NARROW, Visit
from tests.system.browser.test_looks import looks_well
from tests.system.browser.visiting import Visitor
from tests.unit.console.fake import Fake

IMAGE, SCRIPT, _, TURNING, LONG, _ = worlds.HOSTILE


async def nothing_ran(visitor: Visitor) -> None:
    """No flag, no element of theirs, and (by the visitor's faults) no dialog and no violation."""
    page = visitor.page
    assert await page.evaluate("window.hit") is None
    assert await page.locator("main img, main script, main b, footer img").count() == 0
    assert await page.evaluate("[...document.scripts].every((one) => one.src)")
    text = await page.locator("body").inner_text()
    assert not set(text) & set("\u202e\u2066\u200b\x1b"), "letters that cannot be seen"


async def open_now(visitor: Visitor) -> str:
    await visitor.open("/now")
    await visitor.sees("#summary", "known seats")
    return "#problems"


async def open_chart(visitor: Visitor) -> str:
    page = await visitor.open("/chart")
    await page.get_by_role("button", name="grace 4", exact=True).click()
    await page.locator("#seats tbody tr").first.wait_for()
    return "#lines"


async def open_letters(visitor: Visitor) -> str:
    page = await visitor.open("/letters")
    await page.locator(".letters summary").first.click()
    await page.locator("pre").first.wait_for()
    return "#codes"


PAGES: Mapping[str, Callable[[Visitor], Coroutine[Any, Any, str]]] = {
    "now": open_now,
    "chart": open_chart,
    "letters": open_letters,
}


@pytest.mark.parametrize("name", PAGES)
async def test_a_page(visit: Visit, fake: Fake, name: str) -> None:
    fake.world = worlds.hostile()
    visitor = await visit(fake.address, NARROW)
    place = await PAGES[name](visitor)
    await nothing_ran(visitor)
    text = await visitor.page.locator(place).inner_text()
    assert IMAGE in text or SCRIPT in text
    await looks_well(visitor, f"hostile-{name}")


async def test_a_search_and_its_turn(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.hostile()
    assert fake.world.record is not None
    visitor = await visit(fake.address, NARROW)
    page = await visitor.open("/turn")
    for id_ in ("table_id", "hand_id", "player_id", "turn_id"):
        await page.get_by_role("searchbox").fill(fake.world.record[id_])
        await page.keyboard.press("Enter")
        await visitor.sees("#results", "1 turn of")
        await nothing_ran(visitor)
    await page.locator("#results a").first.click()
    await page.locator(".answer").wait_for()
    await page.locator(".badges").wait_for(state="attached")
    await nothing_ran(visitor)
    await looks_well(visitor, "hostile-turn")


async def test_in_the_address(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address, NARROW)
    for text in worlds.HOSTILE:
        page = await visitor.open("/turn?" + urlencode({"q": text}))
        await visitor.sees("#results", "Nothing found for")
        await nothing_ran(visitor)
        await page.goto("about:blank")


async def test_trying_it(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.hostile()
    visitor = await visit(fake.address, NARROW)
    page = await visitor.open("/try")
    await page.locator("#policy option").first.wait_for(state="attached")
    await page.get_by_label("Variant").fill(IMAGE)
    await page.get_by_role("button", name="Play this turn").click()
    await page.locator("#came .answer").wait_for()
    await nothing_ran(visitor)
    assert fake.tried[0]["form"]["policy"] == IMAGE
    await looks_well(visitor, "hostile-try")


async def test_letters_that_cannot_be_seen_are_spelled_out(visit: Visit, fake: Fake) -> None:
    fake.world.seats = [{**worlds.seat(1), "player_id": TURNING}]
    visitor = await visit(fake.address)
    await visitor.open("/now")
    await visitor.sees(".seats", "\\u{202e}gnp.exe\\u{2066}\\u{200b}\\u{1b}[31m\\u{0}")


async def test_a_long_id_is_whole(visit: Visit, fake: Fake) -> None:
    fake.world.seats = [{**worlds.seat(1), "player_id": LONG}]
    visitor = await visit(fake.address, NARROW)
    await visitor.open("/now")
    await visitor.sees(".seats", LONG)
    await looks_well(visitor, "hostile-long")
