"""A browser tab that records errors, and steps that bring each page to its full state."""

from __future__ import annotations

import os
import re
from pathlib import Path

from playwright.async_api import ConsoleMessage, Dialog, Page, ViewportSize, expect

from tests.system.browser.contrast import low_contrast_texts

DESKTOP = ViewportSize(width=1280, height=900)
PHONE = ViewportSize(width=390, height=844)
TURN = "/turn?table=t1&turn=h77-12"


class Tab:
    """Collects script errors, content security policy violations and dialogs in `errors`."""

    def __init__(self, page: Page, address: str) -> None:
        self.page = page
        self.address = address
        self.errors: list[str] = []
        self.allowed_error: str | None = None
        page.on("console", self._on_message)
        page.on("pageerror", lambda error: self.errors.append(f"uncaught: {error}"))
        page.on("dialog", self._on_dialog)

    async def open(self, path: str) -> Page:
        await self.page.goto(f"{self.address}{path}")
        return self.page

    async def sign_in(self, token: str) -> None:
        await self.page.get_by_label("Token").fill(token)
        await self.page.get_by_role("button", name="Sign in").click()

    async def expect_text(self, selector: str, text: str | re.Pattern[str]) -> None:
        await expect(self.page.locator(selector)).to_contain_text(text)

    def expect_errors(self, text: str) -> None:
        """Allow the errors that contain `text`, such as the status of a failed request."""
        self.allowed_error = text

    async def check_layout(self, name: str) -> None:
        """Check width and contrast, and save a screenshot in SEATWARDEN_TEST_SCREENSHOTS if set."""
        assert await self.page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        assert await low_contrast_texts(self.page) == []
        if directory := os.environ.get("SEATWARDEN_TEST_SCREENSHOTS"):
            await self.page.screenshot(path=Path(directory, f"{name}.png"), full_page=True)

    def _on_message(self, message: ConsoleMessage) -> None:
        if message.type in ("error", "warning"):
            self.errors.append(message.text)

    async def _on_dialog(self, dialog: Dialog) -> None:
        self.errors.append(f"dialog: {dialog.message}")
        await dialog.dismiss()


async def open_form(tab: Tab) -> Page:
    page = await tab.open("/try")
    await page.locator("#policy option").first.wait_for(state="attached")
    return page


async def open_now(tab: Tab) -> None:
    await tab.open("/now")
    await tab.expect_text("#summary", "known seats")


async def open_chart(tab: Tab) -> None:
    page = await tab.open("/chart")
    await tab.expect_text("#summary", "known seats")
    await page.get_by_role("button", name="grace", exact=False).first.click()
    await tab.expect_text("#state-title", "in the state grace")


async def open_search(tab: Tab) -> None:
    await tab.open("/turn?q=p9")
    await tab.expect_text("#results", "h77-12")


async def open_turn(tab: Tab) -> None:
    await tab.open(TURN)
    await tab.expect_text("#turn", "Folded at")
    await tab.page.locator(".badge-step").first.wait_for()


async def open_try(tab: Tab) -> None:
    page = await open_form(tab)
    await page.get_by_role("button", name="Play this turn").click()
    await tab.expect_text("#came", "Folded at")
    await page.locator(".badge-step").first.wait_for()


async def open_letters(tab: Tab) -> None:
    await tab.open("/letters")
    await tab.expect_text("#summary", "13 dead letters of 2 codes.")
    await tab.page.locator(".letters summary").first.click()


async def open_sign_in(tab: Tab) -> None:
    await tab.open("/sign-in?wrong=1")
    await tab.expect_text("#wrong", "not the console's token")


OPEN_PAGE = {
    "now": open_now,
    "chart": open_chart,
    "search": open_search,
    "turn": open_turn,
    "try": open_try,
    "letters": open_letters,
    "sign-in": open_sign_in,
}
