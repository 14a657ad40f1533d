"""What every page has: a title, one heading of the first level, landmarks, and its place marked."""

from __future__ import annotations

import re

import pytest
from playwright.async_api import expect

from tests.system.browser.conftest import Visit
from tests.unit.console.fake import PAGES, TOKEN, Fake


@pytest.mark.parametrize("name", PAGES)
async def test_a_page(visit: Visit, fake: Fake, name: str) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open(f"/{name}")
    await visitor.sees("footer", "seatwarden 0.1.0, policy adda52")
    assert re.fullmatch(r".+ - seatwarden", await page.title())
    assert await page.locator("html").get_attribute("lang") == "en"
    await expect(page.get_by_role("heading", level=1)).to_have_count(1)
    for landmark in ("banner", "navigation", "main", "contentinfo"):
        await expect(page.get_by_role(landmark)).to_have_count(1)
    marked = page.locator('header [aria-current="page"]')
    await expect(marked).to_have_attribute("href", f"/{name}")
    nameless = await page.evaluate(
        """() => [...document.querySelectorAll("input, select, textarea, button, a[href]")]
             .filter((one) => !one.labels?.length && !one.textContent.trim()
                              && !one.getAttribute("aria-label")).map((one) => one.outerHTML)"""
    )
    assert nameless == []
    ids = "[...document.querySelectorAll('[id]')].map((one) => one.id)"
    found = await page.evaluate(ids)
    assert len(found) == len(set(found))


async def test_signing_in(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/sign-in")
    await expect(page.get_by_label("Token")).to_be_focused()
    await page.keyboard.type("wrong")
    await page.keyboard.press("Enter")
    await visitor.sees("#wrong", "That is not the console's token.")
    assert page.url.endswith("/sign-in")
    await page.get_by_label("Token").fill(TOKEN)
    await page.get_by_role("button", name="Sign in").click()
    await visitor.sees("#summary", "known seats")
    assert TOKEN not in page.url
