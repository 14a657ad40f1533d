"""The Dead letters page."""

from playwright.async_api import expect

from tests.system.browser import samples
from tests.system.browser.server import StubServer
from tests.system.browser.tab import Tab


async def test_messages_are_grouped_by_code(tab: Tab) -> None:
    page = await tab.open("/dead-letters")
    await tab.expect_stat("Dead letters", "13")
    section = page.get_by_role("region", name="invalid (12)")
    await expect(section).to_contain_text("Fix the publisher")
    await expect(section).to_contain_text("3 of 12 shown")
    await expect(section.locator(".dead-letters > li")).to_have_count(3)
    await section.get_by_text("Message body").first.click()
    await expect(section.locator("pre").first).to_contain_text('"specversion": "1.0"')


async def test_broker_unavailable(tab: Tab, server: StubServer) -> None:
    server.data.broker_unreachable = True
    page = await tab.open("/dead-letters")
    await tab.expect_text("#error", "Connection refused.")
    await expect(page.locator("#stats")).to_be_hidden()
    server.data.broker_unreachable = False
    await expect(page.locator("#error")).to_be_hidden()
    await tab.expect_stat("Dead letters", "13")
    await tab.expect_text('nav a[href="/dead-letters"]', "Dead letters 13")
    tab.expect_errors("503")


async def test_malformed_message(tab: Tab, server: StubServer) -> None:
    group = samples.dead_letter_group(
        "malformed", "No CloudEvent.", "Fix the publisher.", 1, "invalid JSON"
    )
    names = ("type", "source", "event_id", "table_id", "time")
    group["examples"][0].update(dict.fromkeys(names))
    server.data.dead_letters = [group]
    page = await tab.open("/dead-letters")
    await tab.expect_text("#groups", "invalid JSON")
    await expect(page.locator(".dead-letters dt")).to_have_text(["Id", "Refused"])
