"""All of it by keyboard: from the address to a player's turn, seats of a state, a tried turn."""

from __future__ import annotations

from playwright.async_api import Page, expect

from tests.system.browser.conftest import Visit
from tests.unit.console.fake import Fake

MANY = 80


async def tab_to(page: Page, what: str) -> None:
    """Press Tab until the focus is on an element with this text or label, and is seen to be."""
    for _ in range(MANY):
        await page.keyboard.press("Tab")
        found: dict[str, str] = await page.evaluate(
            """() => {
              const one = document.activeElement;
              const label = one.labels?.[0]?.textContent;
              return {
                text: one.getAttribute("aria-label") ?? label ?? one.textContent,
                ring: getComputedStyle(one).outlineStyle,
                stroke: getComputedStyle(one.querySelector("path") ?? one).strokeWidth,
              };
            }"""
        )
        if found["text"].strip().startswith(what):
            assert found["ring"] != "none" or found["stroke"] == "4px", "the focus is not seen"
            return
    raise AssertionError(f"Tab does not lead to {what}")


async def test_to_a_turn_and_its_answer(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#summary", "known seats")
    await page.keyboard.press("Tab")
    await expect(page.get_by_role("link", name="Skip to the content")).to_be_focused()
    await page.keyboard.press("Enter")
    await expect(page.locator("main")).to_be_focused()
    await page.reload()
    await tab_to(page, "Turn")
    await page.keyboard.press("Enter")
    await page.wait_for_url("**/turn")
    await expect(page.get_by_role("searchbox")).to_be_focused()
    await page.keyboard.type("h77")
    await page.keyboard.press("Enter")
    await visitor.sees("#results", "h77-12")
    await tab_to(page, "h77-12")
    await page.keyboard.press("Enter")
    await visitor.sees(".answer", "Folded at")


async def test_to_the_seats_of_a_state(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/chart")
    await visitor.sees("#summary", "known seats")
    await page.locator(".badge-state").first.wait_for()
    await tab_to(page, "grace: 3 seats, list them")
    await page.keyboard.press("Space")
    await visitor.sees("#state-title", "3 seats in the state grace")


async def test_to_a_tried_turn(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/try")
    await page.locator("#policy option").first.wait_for(state="attached")
    await tab_to(page, "Remove")
    await page.keyboard.press("Enter")
    await expect(page.get_by_role("button", name="Add a step")).to_be_focused()
    await page.keyboard.press("Enter")
    await expect(page.get_by_label("At, s")).to_be_focused()
    await tab_to(page, "Play this turn")
    await page.keyboard.press("Enter")
    await visitor.sees("#came", "Folded at")
    assert fake.tried[0]["form"]["steps"] == [{"at": 5, "say": "player.connected"}]


async def test_to_redriven_letters(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/letters")
    await visitor.sees("#summary", "13 dead letters")
    await tab_to(page, "Redrive it ...")
    await page.keyboard.press("Enter")
    await expect(page.get_by_role("button", name="No, leave them")).to_be_focused()
    await page.keyboard.press("Tab")
    await page.keyboard.press("Enter")
    await visitor.sees("#done", "1 redriven.")
    await expect(page.locator("#done")).to_be_focused()
    assert fake.redriven == [{"code": "failed"}]
