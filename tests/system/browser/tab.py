"""A browser tab that records errors, and functions that open each page with all its content."""

import os
import re
from pathlib import Path

from playwright.async_api import ConsoleMessage, Dialog, Page, ViewportSize, expect

from tests.system.browser.contrast import low_contrast_texts

DESKTOP = ViewportSize(width=1280, height=900)
PHONE = ViewportSize(width=390, height=844)
NO_VALUE = "\N{EN DASH}"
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

    async def expect_stat(self, label: str, value: str) -> None:
        """Wait for the status figure with this label to have a value."""
        await expect(self.page.locator(f'.stats dt:text-is("{label}") + dd')).to_have_text(value)

    def expect_errors(self, text: str) -> None:
        """Allow the errors that contain `text`, such as the status of a failed request."""
        self.allowed_error = text

    async def check_layout(self, name: str) -> None:
        """Check width and contrast, and save a screenshot in SEATWARDEN_TEST_SCREENSHOTS if set."""
        assert await self.page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        failures = await low_contrast_texts(self.page)
        assert not failures, failures
        if directory := os.environ.get("SEATWARDEN_TEST_SCREENSHOTS"):
            await self.page.screenshot(path=Path(directory, f"{name}.png"), full_page=True)

    def _on_message(self, message: ConsoleMessage) -> None:
        if message.type in ("error", "warning"):
            self.errors.append(message.text)

    async def _on_dialog(self, dialog: Dialog) -> None:
        self.errors.append(f"dialog: {dialog.message}")
        await dialog.dismiss()


async def open_form(tab: Tab) -> Page:
    page = await tab.open("/simulator")
    await page.locator("#policy option").first.wait_for(state="attached")
    return page


async def open_overview(tab: Tab) -> None:
    await tab.open("/overview")
    await tab.page.locator(".stats").wait_for()


async def open_chart(tab: Tab) -> None:
    page = await tab.open("/chart")
    await tab.page.locator(".stats").wait_for()
    await page.get_by_role("button", name="grace", exact=False).first.click()
    await tab.expect_text("#selection", "grace period:")


async def open_latest_decisions(tab: Tab) -> None:
    await tab.open("/turn")
    await tab.expect_text("#results", "h77-12")


async def open_search(tab: Tab) -> None:
    await tab.open("/turn?q=p9")
    await tab.expect_text("#results", "h77-12")


async def open_turn(tab: Tab) -> None:
    await tab.open(TURN)
    await tab.expect_text("#turn", "Folded")
    await tab.expect_text(".reply", "Your turn in hand")
    await tab.page.locator(".badge-step").first.wait_for()


async def open_report(tab: Tab) -> None:
    await tab.open("/report")
    await tab.expect_stat("Returned in time", "105 (75%)")
    await tab.expect_text("#report .notice", "54 (67%) of 81")
    await tab.expect_text("#report", "most all-in protection")
    await tab.expect_text("#report", "most free time in impaired turns")
    await tab.page.get_by_role("img", name="140 disconnects by day").wait_for()


async def open_simulator(tab: Tab) -> None:
    page = await open_form(tab)
    await page.get_by_role("button", name="Simulate").click()
    await tab.expect_text("#result", "Folded")
    await page.locator(".badge-step").first.wait_for()


async def open_dead_letters(tab: Tab) -> None:
    await tab.open("/dead-letters")
    await tab.expect_stat("Dead letters", "13")
    await tab.page.locator(".dead-letters summary").first.click()


async def open_sign_in(tab: Tab) -> None:
    await tab.open("/sign-in?invalid=1")
    await tab.expect_text("#invalid", "Invalid token")


OPEN_PAGE = {
    "overview": open_overview,
    "chart": open_chart,
    "latest": open_latest_decisions,
    "search": open_search,
    "turn": open_turn,
    "report": open_report,
    "simulator": open_simulator,
    "dead-letters": open_dead_letters,
    "sign-in": open_sign_in,
}
