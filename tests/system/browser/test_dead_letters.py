"""The Dead letters page."""

from __future__ import annotations

from playwright.async_api import expect

from tests.system.browser import samples
from tests.system.browser.server import StubServer
from tests.system.browser.tab import Tab


async def test_letters_are_grouped_by_code(tab: Tab) -> None:
    page = await tab.open("/letters")
    await tab.expect_text("#summary", "13 dead letters of 2 codes.")
    part = page.get_by_role("region", name="invalid (12)")
    await expect(part).to_contain_text("the detail says which field")
    await expect(part).to_contain_text("3 of 12 are shown.")
    await expect(part.locator(".letters > li")).to_have_count(3)
    await part.get_by_text("The message").first.click()
    await expect(part.locator("pre").first).to_contain_text('"specversion": "1.0"')


async def test_redrive_needs_confirmation(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/letters")
    button = page.get_by_role("button", name="Redrive all 12 all the same ...")
    await button.click()
    dialog = page.get_by_role("dialog", name="Redrive?")
    await expect(dialog).to_contain_text("12 letters of the code invalid will be published again")
    await page.keyboard.press("Escape")
    await expect(dialog).to_be_hidden()
    await expect(button).to_be_focused()
    await button.click()
    await page.get_by_role("button", name="No, leave them").click()
    assert server.redriven == []
    await button.click()
    await page.get_by_role("button", name="Yes, redrive").click()
    await tab.expect_text("#done", "12 redriven.")
    await tab.expect_text("#done", "All were published.")
    assert server.redriven == [{"code": "invalid"}]
    await tab.expect_text("#summary", "1 dead letter of 1 code.")
    await expect(page.locator("#done")).to_be_focused()
    await tab.expect_text("#told", "12 redriven.")
    await page.get_by_role("button", name="Look again").click()
    await expect(page.locator("#done")).to_be_empty()


async def test_redrive_one_letter(tab: Tab, server: StubServer) -> None:
    server.data.letters = [samples.letter_group("failed", "Ours.", "redrive it", 3, "KeyError")]
    page = await tab.open("/letters")
    part = page.get_by_role("region", name="failed (3)")
    await expect(part).to_contain_text("Letterletter-failed-0")
    await expect(part).to_contain_text("Said2026-03-01 20:14:59.500")
    await part.get_by_role("button", name="Redrive this one ...").first.click()
    await tab.expect_text(
        "#sure-text", "The letter letter-failed-0 will be published again. The ser"
    )
    await page.get_by_role("button", name="Yes, redrive").click()
    await tab.expect_text("#done", "1 redriven, 12 left.")
    assert server.redriven == [{"ids": ["letter-failed-0"]}]


async def test_read_only_console_shows_commands(tab: Tab, server: StubServer) -> None:
    server.data = samples.degraded()
    page = await tab.open("/letters")
    await tab.expect_text("#may", "The console was started without a token")
    await tab.expect_text(
        "#codes", "drop them on a terminal: seatwarden dead-letters drop --code inv"
    )
    await tab.expect_text(
        "#codes", "To redrive them: seatwarden dead-letters redrive --code failed"
    )
    await expect(page.locator("main")).not_to_contain_text("redrive --code invalid")
    await expect(page.get_by_role("button", name="Redrive")).to_have_count(0)


async def test_broker_unavailable(tab: Tab, server: StubServer) -> None:
    server.data.cut_off = True
    page = await tab.open("/letters")
    await tab.expect_text("#fault", "The broker does not answer.")
    await tab.expect_text("#summary", "is not known: they could not be looked at")
    server.data.cut_off = False
    await page.get_by_role("button", name="Look again").click()
    await tab.expect_text("#summary", "13 dead letters of 2 codes.")
    await tab.expect_text('nav a[href="/letters"]', "Dead letters 13")
    tab.expect_errors("503")


async def test_redriven_letters_are_marked(tab: Tab, server: StubServer) -> None:
    group = server.data.letters[0]
    group["redriven"], group["refused_again"] = 2, 10
    item, two, *_ = group["letters"]
    item.update(redriven=1, first_refused="2026-03-01T19:00:00.000000Z")
    two.update(redriven=3, first_refused=None)
    page = await tab.open("/letters")
    part = page.get_by_role("region", name="invalid (12)")
    await expect(part).to_contain_text("2 of 12 were redriven before and refused again")
    letters = part.locator(".letters > li")
    await expect(letters.nth(0).locator(".chip")).to_have_text("redriven before")
    await expect(letters.nth(1).locator(".chip")).to_have_text("redriven before, 3 times")
    await expect(letters.nth(2).locator(".chip")).to_have_count(0)
    await expect(letters.nth(0)).to_contain_text(
        "First refused2026-03-01 19:00:00.000Refused again"
    )
    await expect(letters.nth(1)).to_contain_text("First refusednot knownRefused again")
    await expect(letters.nth(2)).not_to_contain_text("First refused")
    await part.get_by_role("button", name="Redrive 10 all the same ...").click()
    await tab.expect_text("#sure-text", "10 letters of the code invalid")


async def test_warns_about_repeated_rejection(tab: Tab, server: StubServer) -> None:
    server.data.letters = [samples.letter_group("stale", "Too late.", "then drop them", 4, "late")]
    page = await tab.open("/letters")
    await tab.expect_text("#codes", "seatwarden dead-letters drop --code stale")
    await tab.expect_text("#codes", "All 4 will be refused again, as things are now.")
    await expect(page.locator("#summary")).to_have_class("box warn summary")
    await page.get_by_role("button", name="Redrive all 4 all the same ...").click()
    await tab.expect_text("#sure-text", "All 4 will be refused again, as things are now.")
    await expect(page.locator("#sure-no")).to_have_class("main")
    await page.get_by_role("button", name="No, leave them").click()
    server.data.letters[0]["refused_again"] = 1
    await page.get_by_role("button", name="Look again").click()
    await tab.expect_text("#codes", "1 of 4 will be refused again, as things are now.")
    await tab.check_layout("letters-stale")


async def test_malformed_letter(tab: Tab, server: StubServer) -> None:
    group = samples.letter_group("malformed", "No CloudEvent.", "then drop them", 1, "no JSON")
    names = ("type", "source", "event_id", "table_id", "time")
    group["letters"][0].update(dict.fromkeys(names), redriven=1)
    server.data.letters = [group]
    page = await tab.open("/letters")
    await tab.expect_text("#codes", "nothing of it can be read: the message below is no event")
    await expect(page.locator("#codes")).not_to_contain_text("unknown")
    await expect(page.locator("#codes dt", has_text="Refused again")).to_have_count(1)
