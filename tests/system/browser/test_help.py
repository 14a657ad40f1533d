"""The page Help, reached from what is wrong; and signing out, on all pages of a browser."""

from __future__ import annotations

from playwright.async_api import expect

from tests.support import console as worlds
from tests.system.browser.conftest import NARROW, Visit
from tests.unit.console.fake import TOKEN, Fake


async def test_a_problem_leads_to_its_section_of_the_runbook(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.troubled()
    visitor = await visit(fake.address, NARROW)
    page = await visitor.open("/now")
    await page.get_by_role("link", name="ShardsUnserved").first.click()
    section = await visitor.sees("h3:target", "ShardsUnserved")
    await expect(section).to_be_in_viewport()
    await visitor.sees(".runbook", "A worker hangs: it is connected and does nothing")
    assert page.url.endswith("/help#shardsunserved")


async def test_an_alert_is_found_by_its_name(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/help")
    await page.locator(".alerts").get_by_role("link", name="DiskFilling").click()
    await expect(page.locator("h3:target")).to_be_in_viewport()
    await visitor.sees("h3:target", "DiskFilling")


async def test_signing_in_leads_back_to_the_section(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/sign-in?next=/help#backlog")
    await page.get_by_label("Token").fill(TOKEN)
    await page.get_by_role("button", name="Sign in").click()
    await visitor.sees("h3:target", "Backlog")
    assert page.url.endswith("/help#backlog")


async def test_without_a_token_there_is_nothing_to_sign_out_of(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("footer", "seatwarden 0.1.0")
    await expect(page.get_by_role("button", name="Sign out")).to_have_count(0)


async def test_signing_out_ends_all_pages_of_the_browser(visit: Visit, fake: Fake) -> None:
    fake.needs_token = True
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    other = await page.context.new_page()
    await other.goto(f"{fake.address}/turn")
    await expect(other.get_by_role("button", name="Sign out")).to_be_visible()
    await visitor.shoot("now-signed-in")
    await page.get_by_role("button", name="Sign out").click()
    await visitor.sees("#out", "You have signed out on this browser.")
    await expect(other.locator("#out")).to_be_visible()
    for one in (page, other):
        await expect(one).to_have_url(f"{fake.address}/sign-in")
    # A stream that has ended may ask once more before its page is left.
    assert all("401" in fault for fault in visitor.faults)
    visitor.faults.clear()


async def test_who_could_not_be_signed_out_is_told(visit: Visit, fake: Fake) -> None:
    fake.needs_token = True
    visitor = await visit(fake.address)
    page = await visitor.open("/turn")
    await page.get_by_role("button", name="Sign out").wait_for()
    await fake.stop()
    await page.get_by_role("button", name="Sign out").click()
    await visitor.sees("#fault", "The server does not answer.")
    await fake.start()
    assert all("ERR_" in fault for fault in visitor.faults)
    visitor.faults.clear()
