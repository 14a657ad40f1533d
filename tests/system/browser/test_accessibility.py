"""Page structure, contrast, small screens and keyboard use."""

from __future__ import annotations

import re

import pytest
from playwright.async_api import Page, expect

from actors.console.security import PAGES
from tests.system.browser import samples
from tests.system.browser.server import StubServer
from tests.system.browser.tab import OPEN_PAGE, PHONE, Tab


@pytest.mark.parametrize("name", OPEN_PAGE)
async def test_layout_and_contrast(tab: Tab, server: StubServer, name: str) -> None:
    server.data = samples.degraded()
    await OPEN_PAGE[name](tab)
    await tab.check_layout(f"{name}-desktop-light")
    await tab.page.set_viewport_size(PHONE)
    await tab.page.emulate_media(color_scheme="dark")
    await tab.check_layout(f"{name}-phone-dark")


@pytest.mark.parametrize("path", PAGES)
async def test_landmarks_and_labels(tab: Tab, path: str) -> None:
    page = await tab.open(path)
    await tab.expect_text("footer", "seatwarden 0.1.0, policy adda52")
    assert re.fullmatch(r".+ - seatwarden", await page.title())
    assert await page.locator("html").get_attribute("lang") == "en"
    await expect(page.get_by_role("heading", level=1)).to_have_count(1)
    for landmark in ("banner", "navigation", "main", "contentinfo"):
        await expect(page.get_by_role(landmark)).to_have_count(1)
    marked = page.locator('header [aria-current="page"]')
    await expect(marked).to_have_attribute("href", path)
    nameless = await page.evaluate(
        """() => [...document.querySelectorAll("input, select, textarea, button, a[href]")]
             .filter((one) => !one.labels?.length && !one.textContent.trim()
                              && !one.getAttribute("aria-label")).map((one) => one.outerHTML)"""
    )
    assert nameless == []
    ids = "[...document.querySelectorAll('[id]')].map((item) => item.id)"
    found = await page.evaluate(ids)
    assert len(found) == len(set(found))


async def tab_to(page: Page, what: str) -> None:
    for _ in range(80):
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
            assert found["ring"] != "none" or found["stroke"] == "4px"
            return
    raise AssertionError(f"Tab does not lead to {what}")


async def test_turn_lookup_by_keyboard(tab: Tab) -> None:
    page = await tab.open("/now")
    await tab.expect_text("#summary", "known seats")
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
    await tab.expect_text("#results", "h77-12")
    await tab_to(page, "h77-12")
    await page.keyboard.press("Enter")
    await tab.expect_text(".answer", "Folded at")


async def test_state_selection_by_keyboard(tab: Tab) -> None:
    page = await tab.open("/chart")
    await tab.expect_text("#summary", "known seats")
    await page.locator(".badge-state").first.wait_for()
    await tab_to(page, "grace: 3 seats, list them")
    await page.keyboard.press("Space")
    await tab.expect_text("#state-title", "3 seats in the state grace")


async def test_form_by_keyboard(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/try")
    await page.locator("#policy option").first.wait_for(state="attached")
    await tab_to(page, "Remove")
    await page.keyboard.press("Enter")
    await expect(page.get_by_role("button", name="Add a step")).to_be_focused()
    await page.keyboard.press("Enter")
    await expect(page.get_by_label("At, s")).to_be_focused()
    await tab_to(page, "Play this turn")
    await page.keyboard.press("Enter")
    await tab.expect_text("#came", "Folded at")
    assert server.tried[0]["form"]["steps"] == [{"at": 5, "say": "player.connected"}]


async def test_redrive_by_keyboard(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/letters")
    await tab.expect_text("#summary", "13 dead letters")
    await tab_to(page, "Redrive it ...")
    await page.keyboard.press("Enter")
    await expect(page.get_by_role("button", name="No, leave them")).to_be_focused()
    await page.keyboard.press("Tab")
    await page.keyboard.press("Enter")
    await tab.expect_text("#done", "1 redriven.")
    await expect(page.locator("#done")).to_be_focused()
    assert server.redriven == [{"code": "failed"}]


async def test_only_status_changes_are_announced(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/now")
    await tab.expect_text("#told", "6 players")
    regions = page.locator("[role=status], [role=alert], [aria-live]")
    assert await regions.evaluate_all("all => all.map((e) => e.id)") == ["silence", "fault", "told"]
    server.data.cut_off = True
    await tab.expect_text("#told", "Cut off from the broker")
    await expect(page).to_have_title("(!) Cut off from the broker - Now - seatwarden")
