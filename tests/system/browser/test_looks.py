"""Each page in light and dark, on a desk and on a phone.

Nothing is wrong, nothing too wide, and each text has enough contrast; those who look get pictures.
"""

from __future__ import annotations

import pytest

from tests.support import console as worlds
from tests.system.browser.conftest import NARROW, WIDE, Scheme, Visit
from tests.system.browser.contrast import too_faint
from tests.system.browser.visiting import Visitor
from tests.unit.console.fake import Fake

TURN = "/turn?table=t1&turn=h77-12"


async def open_now(visitor: Visitor) -> None:
    await visitor.open("/now")
    await visitor.sees("#summary", "known seats")


async def open_chart(visitor: Visitor) -> None:
    page = await visitor.open("/chart")
    await visitor.sees("#summary", "known seats")
    await page.get_by_role("button", name="grace", exact=False).first.click()
    await visitor.sees("#state-title", "in the state grace")


async def open_search(visitor: Visitor) -> None:
    await visitor.open("/turn?q=p9")
    await visitor.sees("#results", "h77-12")


async def open_turn(visitor: Visitor) -> None:
    await visitor.open(TURN)
    await visitor.sees("#turn", "Folded at")
    await visitor.page.locator(".badge-step").first.wait_for()


async def open_try(visitor: Visitor) -> None:
    page = await visitor.open("/try")
    await page.locator("#policy option").first.wait_for(state="attached")
    await page.get_by_role("button", name="Play this turn").click()
    await visitor.sees("#came", "Folded at")
    await page.locator(".badge-step").first.wait_for()


async def open_letters(visitor: Visitor) -> None:
    await visitor.open("/letters")
    await visitor.sees("#summary", "13 dead letters of 2 codes.")


async def open_help(visitor: Visitor) -> None:
    await visitor.open("/help#shardsunserved")
    await visitor.sees("h3:target", "ShardsUnserved")


async def open_contract(visitor: Visitor) -> None:
    page = await visitor.open("/contract#turn.started")
    await visitor.sees('[id="turn.started"]', "kind: discard")
    await page.get_by_text("decision.made", exact=True).click()
    await visitor.sees('[id="decision.made"]', "time_bank_used_ms")


async def open_sign_in(visitor: Visitor) -> None:
    await visitor.open("/sign-in?wrong=1")
    await visitor.sees("#wrong", "not the console's token")


PAGES = {
    "now": open_now,
    "chart": open_chart,
    "search": open_search,
    "turn": open_turn,
    "try": open_try,
    "letters": open_letters,
    "help": open_help,
    "contract": open_contract,
    "sign-in": open_sign_in,
}
SIZES = {"desk": WIDE, "phone": NARROW}
SCHEMES: tuple[Scheme, ...] = ("light", "dark")


async def looks_well(visitor: Visitor, name: str) -> None:
    width = await visitor.page.evaluate("document.documentElement.scrollWidth")
    assert width <= await visitor.page.evaluate("innerWidth"), "the page scrolls sideways"
    assert await too_faint(visitor.page) == []
    await visitor.shoot(name)


async def looks_well_everywhere(visitor: Visitor, name: str) -> None:
    """On a desk and on a phone, in light and dark, as one who turns his phone sees it."""
    for size, (width, height) in SIZES.items():
        await visitor.page.set_viewport_size({"width": width, "height": height})
        for scheme in SCHEMES:
            await visitor.page.emulate_media(color_scheme=scheme)
            await looks_well(visitor, f"{name}-{size}-{scheme}")


@pytest.mark.parametrize("name", PAGES)
async def test_a_page(visit: Visit, fake: Fake, name: str) -> None:
    visitor = await visit(fake.address)
    await PAGES[name](visitor)
    await looks_well_everywhere(visitor, name)


@pytest.mark.parametrize("name", ["now", "chart", "letters"])
async def test_a_page_in_trouble(visit: Visit, fake: Fake, name: str) -> None:
    fake.world = worlds.troubled()
    visitor = await visit(fake.address, NARROW, "dark")
    await PAGES[name](visitor)
    await looks_well_everywhere(visitor, f"{name}-in-trouble")


async def test_an_empty_service_is_told_to_be_well(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.empty()
    visitor = await visit(fake.address)
    await visitor.open("/now")
    await visitor.sees("#summary", "All is well. Nobody waits. 0 open turns")
    await visitor.sees("#seats", "Nobody.")
    await visitor.sees("#decisions", "No decision since")
    await looks_well(visitor, "now-empty")


async def test_two_hundred_seats(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.crowded()
    visitor = await visit(fake.address)
    await visitor.open("/now")
    await visitor.sees("#summary", "237 players waited for")
    await visitor.sees("#seats", "37 more are left out")
    assert await visitor.page.locator(".seats tbody tr").count() == 200
    await looks_well(visitor, "now-crowded")
