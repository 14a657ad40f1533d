"""The page Dead letters: what to do about each code, and redriving for those who may."""

from __future__ import annotations

from playwright.async_api import expect

from tests.support import console as worlds
from tests.system.browser.conftest import Visit
from tests.system.browser.test_looks import looks_well_everywhere
from tests.unit.console.fake import Fake


async def test_letters_by_code_with_what_to_do(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/letters")
    await visitor.sees("#summary", "13 dead letters of 2 codes.")
    part = page.get_by_role("region", name="invalid (12)")
    await expect(part).to_contain_text("the detail says which field")
    await expect(part).to_contain_text("3 of 12 are shown.")
    await expect(part.locator(".letters > li")).to_have_count(3)
    await part.get_by_text("The message").first.click()
    await expect(part.locator("pre").first).to_contain_text('"specversion": "1.0"')


async def test_redriving_asks_first(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/letters")
    button = page.get_by_role("button", name="Redrive all 12 all the same ...")
    await button.click()
    dialog = page.get_by_role("dialog", name="Redrive?")
    await expect(dialog).to_contain_text("12 letters of the code invalid will be published again")
    await page.keyboard.press("Escape")
    await expect(dialog).to_be_hidden()
    await expect(button).to_be_focused()
    await button.click()
    await page.get_by_role("button", name="No, leave them").click()
    assert fake.redriven == []
    await button.click()
    await page.get_by_role("button", name="Yes, redrive").click()
    await visitor.sees("#done", "12 redriven.")
    await visitor.sees("#done", "All were published.")
    assert fake.redriven == [{"code": "invalid"}]
    # What is left is looked at at once, and the keyboard stays where it was told.
    await visitor.sees("#summary", "1 dead letter of 1 code.")
    await expect(page.locator("#done")).to_be_focused()
    await visitor.sees("#told", "12 redriven.")
    await page.get_by_role("button", name="Look again").click()
    await expect(page.locator("#done")).to_be_empty()


async def test_who_may_not_redrive_is_told_why_and_how_else(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.troubled()
    visitor = await visit(fake.address)
    page = await visitor.open("/letters")
    await visitor.sees("#may", "The console was started without a token")
    # Each with what its own advice says.
    await visitor.sees("#codes", "drop them on a terminal: seatwarden dead-letters drop --code inv")
    await visitor.sees("#codes", "To redrive them: seatwarden dead-letters redrive --code failed")
    await expect(page.locator("main")).not_to_contain_text("redrive --code invalid")
    await expect(page.get_by_role("button", name="Redrive")).to_have_count(0)


async def test_no_letters(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.empty()
    visitor = await visit(fake.address)
    await visitor.open("/letters")
    await visitor.sees("#summary", "No dead letters")


async def test_letters_that_cannot_be_looked_at(visit: Visit, fake: Fake) -> None:
    fake.world.cut_off = True
    visitor = await visit(fake.address)
    page = await visitor.open("/letters")
    await visitor.sees("#fault", "The broker does not answer.")
    await visitor.sees("#summary", "is not known: they could not be looked at")
    fake.world.cut_off = False
    await page.get_by_role("button", name="Look again").click()
    await visitor.sees("#summary", "13 dead letters of 2 codes.")
    await visitor.sees('nav a[href="/letters"]', "Dead letters 13")
    assert all("503" in fault for fault in visitor.faults)
    visitor.faults.clear()


async def test_letters_that_were_redriven_before_are_marked(visit: Visit, fake: Fake) -> None:
    group = fake.world.letters[0]
    group["redriven"], group["refused_again"] = 2, 10
    one, two, *_ = group["letters"]
    one.update(redriven=1, first_refused="2026-03-01T19:00:00.000000Z")
    two.update(redriven=3, first_refused=None)  # redriven by a version that did not keep it
    visitor = await visit(fake.address)
    page = await visitor.open("/letters")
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
    await visitor.sees("#sure-text", "10 letters of the code invalid")
    await visitor.shoot("letters-redriven-before")


async def test_what_will_be_refused_again_is_said_before(visit: Visit, fake: Fake) -> None:
    fake.world.letters = [
        worlds.letters_of("unknown-type", "Nobody knows it.", "drop them", 2, "what is this?")
    ]
    visitor = await visit(fake.address)
    page = await visitor.open("/letters")
    await page.get_by_role("button", name="Redrive all 2 all the same ...").click()
    await visitor.sees("#sure-text", "All 2 will be refused again, as things are now.")
    await expect(page.locator("#sure-no")).to_have_class("main")
    await expect(page.locator("#sure-yes")).not_to_have_class("main")


async def test_of_what_is_stale_the_page_says_to_drop_it(visit: Visit, fake: Fake) -> None:
    fake.world.letters = [worlds.letters_of("stale", "Too late.", "then drop them", 4, "late")]
    visitor = await visit(fake.address)
    page = await visitor.open("/letters")
    await visitor.sees("#codes", "seatwarden dead-letters drop --code stale")
    await visitor.sees("#codes", "All 4 will be refused again, as things are now.")
    await expect(page.locator("#summary")).to_have_class("box warn summary")
    await page.get_by_role("button", name="Redrive all 4 all the same ...").click()
    await visitor.sees("#sure-text", "All 4 will be refused again, as things are now.")
    await expect(page.locator("#sure-no")).to_have_class("main")
    await page.get_by_role("button", name="No, leave them").click()
    fake.world.letters[0]["refused_again"] = 1
    await page.get_by_role("button", name="Look again").click()
    await visitor.sees("#codes", "1 of 4 will be refused again, as things are now.")
    await looks_well_everywhere(visitor, "letters-stale")


async def test_one_letter_is_redriven_by_itself(visit: Visit, fake: Fake) -> None:
    fake.world.letters = [worlds.letters_of("failed", "Ours.", "redrive it", 3, "KeyError")]
    visitor = await visit(fake.address)
    page = await visitor.open("/letters")
    part = page.get_by_role("region", name="failed (3)")
    await expect(part).to_contain_text("Letterletter-failed-0")
    await expect(part).to_contain_text("Said2026-03-01 20:14:59.500")
    await part.get_by_role("button", name="Redrive this one ...").first.click()
    await visitor.sees("#sure-text", "The letter letter-failed-0 will be published again. The ser")
    await page.get_by_role("button", name="Yes, redrive").click()
    await visitor.sees("#done", "1 redriven, 12 left.")
    assert fake.redriven == [{"ids": ["letter-failed-0"]}]


async def test_what_cannot_be_read_is_no_unknown_event(visit: Visit, fake: Fake) -> None:
    group = worlds.letters_of("malformed", "No CloudEvent.", "then drop them", 1, "no JSON")
    names = ("type", "source", "event_id", "table_id", "time")
    group["letters"][0].update(dict.fromkeys(names), redriven=1)
    fake.world.letters = [group]
    visitor = await visit(fake.address)
    page = await visitor.open("/letters")
    await visitor.sees("#codes", "nothing of it can be read: the message below is no event")
    await expect(page.locator("#codes")).not_to_contain_text("unknown")
    await expect(page.locator("#codes dt", has_text="Refused again")).to_have_count(1)
