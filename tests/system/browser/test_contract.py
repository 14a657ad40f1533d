"""The page Contract: messages open by mouse, by keyboard and by the address."""

from __future__ import annotations

import json

from playwright.async_api import expect

from actors.contract.messages import INPUTS, NAMES, OUTPUTS
from tests.support.schemas import of_message
from tests.system.browser.conftest import Visit
from tests.unit.console.fake import Fake


async def test_every_message_is_there_and_closed(visit: Visit, fake: Fake) -> None:
    page = await (await visit(fake.address)).open("/contract")
    await expect(page.locator("details.message")).to_have_count(len(NAMES))
    await expect(page.locator("#in details")).to_have_count(len(INPUTS) + 1)
    await expect(page.locator("#out details")).to_have_count(len(OUTPUTS) + 1)
    await expect(page.locator("details[open]")).to_have_count(0)
    await expect(page.locator("#not-said")).to_contain_text("100.0")


async def test_a_message_tells_its_fields_and_an_example(visit: Visit, fake: Fake) -> None:
    page = await (await visit(fake.address)).open("/contract")
    message = page.locator('[id="turn.acted"]')
    await message.locator("summary").press("Enter")
    rows = message.locator("tbody tr")
    await expect(rows.nth(0)).to_contain_text("hand_id")
    await expect(rows.nth(0)).not_to_contain_text("optional")
    await expect(rows.nth(3)).to_contain_text("by (optional)")
    await expect(rows.nth(3)).to_contain_text("player or decision or engine")
    example = json.loads(await message.locator("pre").inner_text())
    assert of_message("turn.acted").is_valid(example)
    await expect(message.get_by_role("link")).to_have_attribute(
        "href", "/schemas/turn.acted.v1.json"
    )


async def test_the_address_opens_a_message(visit: Visit, fake: Fake) -> None:
    page = await (await visit(fake.address)).open("/contract#seat.advice")
    await expect(page.locator("details[open]")).to_have_attribute("id", "seat.advice")
    await expect(page.locator('[id="seat.advice"]')).to_be_in_viewport()
    await page.evaluate("location.hash = '#nothing%'")
    await page.evaluate("location.hash = '#in'")
    await page.evaluate("location.hash = '#card.chosen'")
    await expect(page.locator('[id="card.chosen"]')).to_have_attribute("open", "")


async def test_the_schema_of_a_message_is_a_click_away(visit: Visit, fake: Fake) -> None:
    page = await (await visit(fake.address)).open("/contract#gateway.reset")
    link = page.get_by_role("link", name="JSON Schema of gateway.reset")
    answer = await page.request.get(f"{fake.address}{await link.get_attribute('href')}")
    assert (await answer.json())["title"] == "seatwarden.gateway.reset.v1"
