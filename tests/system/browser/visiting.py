"""A visitor of the pages: a browser's page of his own, and all that went wrong in it."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from pathlib import Path

from playwright.async_api import ConsoleMessage, Dialog, Locator, Page, expect

SETTLED = 10_000
"""Milliseconds until a page shows what it was asked for, on a busy machine."""
LOUD = {"error", "warning"}


@dataclass
class Visitor:
    """Somebody before a page; `faults` are what a console that is well does not have."""

    page: Page
    address: str
    shots: Path | None
    faults: list[str] = field(default_factory=list)

    def watch(self) -> None:
        """Take note of errors, violations of the policy for contents, and dialogs."""
        self.page.on("console", self._heard)
        self.page.on("pageerror", lambda error: self.faults.append(f"not caught: {error}"))
        self.page.on("dialog", self._asked)

    async def open(self, path: str) -> Page:
        """Go to a page and wait until it has loaded."""
        await self.page.goto(f"{self.address}{path}", wait_until="load")
        return self.page

    async def sees(self, where: str, text: str | re.Pattern[str]) -> Locator:
        """Wait until an element has a text, and return it."""
        found = self.page.locator(where)
        await expect(found).to_contain_text(text, timeout=SETTLED)
        return found

    async def shoot(self, name: str) -> None:
        """Keep a picture of the whole page, if somebody wants to look at it."""
        if self.shots is not None:
            self.shots.mkdir(parents=True, exist_ok=True)
            await self.page.screenshot(path=self.shots / f"{name}.png", full_page=True)

    def _heard(self, message: ConsoleMessage) -> None:
        if message.type in LOUD:
            self.faults.append(f"{message.type}: {message.text}")

    async def _asked(self, dialog: Dialog) -> None:
        self.faults.append(f"a dialog: {dialog.message}")
        await dialog.dismiss()
