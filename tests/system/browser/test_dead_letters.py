"""The Dead letters page."""

from __future__ import annotations

from playwright.async_api import expect

from tests.system.browser import samples
from tests.system.browser.server import StubServer
from tests.system.browser.tab import NO_VALUE, Tab


async def test_messages_are_grouped_by_code(tab: Tab) -> None:
    page = await tab.open("/dead-letters")
    await tab.expect_stat("Dead letters", "13")
    section = page.get_by_role("region", name="invalid (12)")
    await expect(section).to_contain_text("Fix the publisher")
    await expect(section).to_contain_text("3 of 12 shown")
    await expect(section.locator(".dead-letters > li")).to_have_count(3)
    await section.get_by_text("Message body").first.click()
    await expect(section.locator("pre").first).to_contain_text('"specversion": "1.0"')


async def test_redrive_needs_confirmation(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/dead-letters")
    button = page.get_by_role("button", name="Redrive all (12)")
    await button.click()
    dialog = page.get_by_role("dialog", name="Redrive 12 messages?")
    await expect(dialog).to_contain_text("invalid")
    await page.keyboard.press("Escape")
    await expect(dialog).to_be_hidden()
    await expect(button).to_be_focused()
    await button.click()
    await page.get_by_role("button", name="Cancel").click()
    assert server.redriven == []
    await button.click()
    await page.get_by_label("Reason").fill("ticket 7")
    await page.get_by_role("button", name="Redrive", exact=True).click()
    await tab.expect_text("#result", "12 redriven")
    await tab.expect_text("#result", "All were published.")
    assert server.redriven == [{"code": "invalid", "reason": "ticket 7"}]
    await tab.expect_stat("Dead letters", "1")
    await expect(page.locator("#result")).to_be_focused()
    await tab.expect_text("#announcement", "12 redriven")
    await page.get_by_role("button", name="Refresh").click()
    await expect(page.locator("#result")).to_be_empty()


async def test_redrive_one_message(tab: Tab, server: StubServer) -> None:
    server.data.dead_letters = [
        samples.dead_letter_group("failed", "Internal error.", "redrive it", 3, "KeyError")
    ]
    page = await tab.open("/dead-letters")
    section = page.get_by_role("region", name="failed (3)")
    await expect(section).to_contain_text("letter-failed-0")
    await expect(section).to_contain_text("2026-03-01 20:14:59.500")
    await section.get_by_role("button", name="Redrive message").first.click()
    await tab.expect_text("dialog", "letter-failed-0")
    await page.get_by_label("Reason").fill("ticket 7")
    await page.get_by_role("button", name="Redrive", exact=True).click()
    await tab.expect_text("#result", "1 redriven, 12 remaining")
    assert server.redriven == [{"ids": ["letter-failed-0"], "reason": "ticket 7"}]


async def test_read_only_console_shows_commands(tab: Tab, server: StubServer) -> None:
    server.data = samples.degraded()
    page = await tab.open("/dead-letters")
    await tab.expect_text("#groups .notice", "SEATWARDEN_CONSOLE_TOKEN")
    await tab.expect_text("#groups", "seatwarden dead-letters drop --code invalid")
    await tab.expect_text("#groups", "seatwarden dead-letters redrive --code failed")
    await expect(page.locator("main")).not_to_contain_text("redrive --code invalid")
    await expect(page.get_by_role("button", name="Redrive")).to_have_count(0)


async def test_broker_unavailable(tab: Tab, server: StubServer) -> None:
    server.data.broker_unreachable = True
    page = await tab.open("/dead-letters")
    await tab.expect_text("#error", "Connection refused.")
    await tab.expect_stat("Dead letters", NO_VALUE)
    server.data.broker_unreachable = False
    await page.get_by_role("button", name="Refresh").click()
    await tab.expect_stat("Dead letters", "13")
    await tab.expect_text('nav a[href="/dead-letters"]', "Dead letters 13")
    tab.expect_errors("503")


async def test_redriven_messages_are_marked(tab: Tab, server: StubServer) -> None:
    group = server.data.dead_letters[0]
    group["redriven"], group["expected_refusals"] = 2, 10
    first, second, *_ = group["examples"]
    first.update(redriven=1, first_refused="2026-03-01T19:00:00.000000Z")
    second.update(redriven=3, first_refused=None)
    page = await tab.open("/dead-letters")
    section = page.get_by_role("region", name="invalid (12)")
    await expect(section).to_contain_text("2 (will be skipped)")
    messages = section.locator(".dead-letters > li")
    await expect(messages.nth(0).locator(".chip")).to_have_text("Redriven 1 time")
    await expect(messages.nth(1).locator(".chip")).to_have_text("Redriven 3 times")
    await expect(messages.nth(2).get_by_text("Redriven")).to_have_count(0)
    await expect(messages.nth(0)).to_contain_text("First refused2026-03-01 19:00:00.000")
    await expect(messages.nth(1)).to_contain_text(f"First refused{NO_VALUE}")
    await expect(messages.nth(2)).not_to_contain_text("First refused")
    await section.get_by_role("button", name="Redrive all (10)").click()
    await tab.expect_text("dialog", "10 messages")


async def test_warns_about_repeated_refusal(tab: Tab, server: StubServer) -> None:
    server.data.dead_letters = [
        samples.dead_letter_group("stale", "Too late.", "Drop them.", 4, "late")
    ]
    page = await tab.open("/dead-letters")
    await tab.expect_text("#groups", "seatwarden dead-letters drop --code stale")
    await tab.expect_text("#groups", "4 of 4 will be refused again")
    await page.get_by_role("button", name="Redrive all (4)").click()
    await tab.expect_text("dialog", "4 of 4 will be refused again")
    await expect(page.locator("#cancel")).to_have_class("primary")
    await page.get_by_role("button", name="Cancel").click()
    server.data.dead_letters[0]["expected_refusals"] = 1
    await page.get_by_role("button", name="Refresh").click()
    await tab.expect_text("#groups", "1 of 4 will be refused again")
    await tab.check_layout("letters-stale")


async def test_malformed_message(tab: Tab, server: StubServer) -> None:
    group = samples.dead_letter_group(
        "malformed", "No CloudEvent.", "Drop them.", 1, "invalid JSON"
    )
    names = ("type", "source", "event_id", "table_id", "time")
    group["examples"][0].update(dict.fromkeys(names), redriven=1)
    server.data.dead_letters = [group]
    page = await tab.open("/dead-letters")
    await tab.expect_text("#groups", "invalid JSON")
    await expect(page.locator(".dead-letters dt")).to_have_text(["Id", "First refused", "Refused"])
