"""Page structure, contrast, small screens and keyboard use."""

import re
from collections import Counter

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


@pytest.mark.parametrize("name", ["chart", "turn", "simulator"])
async def test_diagram_fits_a_phone(tab: Tab, name: str) -> None:
    await tab.page.set_viewport_size(PHONE)
    await OPEN_PAGE[name](tab)
    await tab.page.locator(".diagram svg").wait_for()
    diagram = tab.page.locator(".diagram")
    assert await diagram.evaluate("item => item.scrollWidth <= item.clientWidth")


@pytest.mark.parametrize("width", [320, PHONE["width"]])
async def test_navigation_has_even_rows_on_a_phone(
    tab: Tab, server: StubServer, width: int
) -> None:
    server.data = samples.degraded()
    await tab.page.set_viewport_size({**PHONE, "width": width})
    await OPEN_PAGE["overview"](tab)
    links = tab.page.locator("header nav a")
    tops = await links.evaluate_all("all => all.map((link) => link.offsetTop)")
    assert list(Counter(tops).values()) == [3, 3]
    assert await tab.page.locator("header").evaluate("item => item.scrollWidth <= innerWidth")


@pytest.mark.parametrize("path", PAGES)
async def test_landmarks_and_labels(tab: Tab, path: str) -> None:
    page = await tab.open(path)
    await tab.expect_text("footer", "adda52")
    assert re.fullmatch(r".+ - seatwarden", await page.title())
    assert await page.locator("html").get_attribute("lang") == "en"
    await expect(page.get_by_role("heading", level=1)).to_have_count(1)
    for landmark in ("banner", "navigation", "main", "contentinfo"):
        await expect(page.get_by_role(landmark)).to_have_count(1)
    current_link = page.locator('header [aria-current="page"]')
    await expect(current_link).to_have_attribute("href", path)
    unlabelled = await page.evaluate(
        """() => [...document.querySelectorAll("input, select, textarea, button, a[href]")]
             .filter((node) => !node.labels?.length && !node.textContent.trim()
                              && !node.getAttribute("aria-label")).map((node) => node.outerHTML)"""
    )
    assert unlabelled == []
    ids = await page.evaluate("[...document.querySelectorAll('[id]')].map((node) => node.id)")
    assert len(ids) == len(set(ids))


async def tab_to(page: Page, label: str) -> None:
    for _ in range(80):
        await page.keyboard.press("Tab")
        focused: dict[str, str] = await page.evaluate(
            """() => {
              const node = document.activeElement;
              const label = node.labels?.[0]?.textContent;
              return {
                text: node.getAttribute("aria-label") ?? label ?? node.textContent,
                ring: getComputedStyle(node).outlineStyle,
                stroke: getComputedStyle(node.querySelector("path") ?? node).strokeWidth,
              };
            }"""
        )
        if focused["text"].strip().startswith(label):
            assert focused["ring"] != "none" or focused["stroke"] == "4px"
            return
    raise AssertionError(f"{label} is not reachable with the Tab key")


async def test_turn_lookup_by_keyboard(tab: Tab) -> None:
    page = await tab.open("/overview")
    await tab.page.locator(".stats").wait_for()
    await page.keyboard.press("Tab")
    await expect(page.get_by_role("link", name="Skip to content")).to_be_focused()
    await page.keyboard.press("Enter")
    await expect(page.locator("main")).to_be_focused()
    await page.reload()
    await tab_to(page, "Turn")
    await page.keyboard.press("Enter")
    await page.wait_for_url("**/turn")
    await expect(page.get_by_role("searchbox")).to_be_focused()
    await page.keyboard.type("h77")
    await page.keyboard.press("Enter")
    await tab.expect_text("#results", "1 turn found")
    await tab_to(page, "h77-12")
    await page.keyboard.press("Enter")
    await tab.expect_text(".outcome", "Folded")


async def test_state_selection_by_keyboard(tab: Tab) -> None:
    page = await tab.open("/chart")
    await tab.page.locator(".stats").wait_for()
    await page.locator(".badge-state").first.wait_for()
    await tab_to(page, "grace period: 3 seats")
    await page.keyboard.press("Space")
    await tab.expect_text("#selection", "grace period: 3 seats")


async def test_form_by_keyboard(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/simulator")
    await page.locator("#policy option").first.wait_for(state="attached")
    await tab_to(page, "At (s)")
    await tab_to(page, "Remove")
    await page.keyboard.press("Enter")
    await expect(page.get_by_role("button", name="Add event")).to_be_focused()
    await page.keyboard.press("Enter")
    await expect(page.get_by_label("At (s)")).to_be_focused()
    await tab_to(page, "Simulate")
    await page.keyboard.press("Enter")
    await tab.expect_text("#result", "Folded")
    [step] = server.simulations[0]["form"]["steps"]
    assert (step["at"], step["type"]) == ("5", "player.connected")


async def test_only_status_changes_are_announced(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/overview")
    await tab.expect_text("#status", "Live")
    regions = page.locator("[role=status], [role=alert], [aria-live]")
    assert await regions.evaluate_all("all => all.map((e) => e.id)") == [
        "error",
        "offline",
        "announcement",
    ]
    server.data.broker_unreachable = True
    await tab.expect_text("#announcement", "Broker unreachable")
    await expect(page).to_have_title("(!) Broker unreachable - Overview - seatwarden")
    server.data.broker_unreachable = False
    await tab.expect_text("#announcement", "Live")
