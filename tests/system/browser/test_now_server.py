"""The page Now: it says when the server is silent, and claims nothing that it does not know."""

from __future__ import annotations

import re

from playwright.async_api import expect

from tests.support import console as worlds
from tests.system.browser.conftest import Visit
from tests.system.browser.test_looks import looks_well_everywhere
from tests.system.browser.visiting import SETTLED
from tests.unit.console.fake import Fake

FIRST = ".seats tbody tr:first-child"


async def test_a_server_that_goes_is_missed_and_found_again(visit: Visit, fake: Fake) -> None:
    fake.world.seats = [worlds.seat(1, lasts=3), worlds.seat(2, lasts=60)]
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#link", "live")
    await expect(page.locator("#silence")).to_be_hidden()
    await fake.stop()
    await visitor.sees("#silence", re.compile(r"No word from the server since \d\d:\d\d:\d\d UTC"))
    await visitor.sees("#link", "silent since")
    # What was well then may not be now, and a deadline that passes now may be met.
    await expect(page.locator(".verdict-now", has_text="All is well.")).to_be_hidden()
    await expect(page.locator("#told")).to_have_text("")
    await expect(page).to_have_title("(!) Silent - Now - seatwarden")
    await expect(page.locator(".count", has_text="late")).to_have_count(0)
    await expect(page.locator(".c-until .count", has_text="not known").first).to_be_visible(
        timeout=SETTLED
    )
    await looks_well_everywhere(visitor, "now-silent")
    fake.world = worlds.empty()
    await fake.start()
    await expect(page.locator("#silence")).to_be_hidden(timeout=10_000)
    await visitor.sees("#summary", "Nobody waits.")
    # That nothing answers there is what the browser itself says to its console.
    assert all("ERR_" in fault for fault in visitor.faults)
    visitor.faults.clear()


async def test_an_open_stream_that_says_nothing_is_noticed(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#link", "live")
    fake.is_silent = True
    await visitor.sees("#silence", "No word from the server since")
    fake.is_silent = False
    await expect(page.locator("#silence")).to_be_hidden()


async def test_a_sign_in_that_has_ended_is_told_as_that(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/now?x=1")
    await visitor.sees("#link", "live")
    fake.is_signed_out = True
    await visitor.sees("#silence", "Your sign-in has ended.")
    await expect(page.locator("#silence")).not_to_contain_text("asks again")
    await expect(page).to_have_title("(!) Signed out - Now - seatwarden")
    await visitor.sees("#link", "signed out")
    link = page.get_by_role("link", name="Sign in again")
    await expect(link).to_have_attribute("href", "/sign-in?next=%2Fnow%3Fx%3D1")
    await looks_well_everywhere(visitor, "now-signed-out")
    fake.world = worlds.usual()  # pictures take time: no deadline of this one has passed
    fake.is_signed_out = False  # signed in on another tab
    await expect(page.locator("#silence")).to_be_hidden(timeout=10_000)
    await visitor.sees("#told", "All is well.")
    await expect(page).to_have_title("Now - seatwarden")
    assert all("401" in fault for fault in visitor.faults)
    visitor.faults.clear()


async def test_a_console_that_has_just_begun_claims_nothing(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.beginning()
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#decisions", "Not read yet.")
    await visitor.sees("#summary", "Not all is known yet. Still reading the journals of the shards")
    await expect(page.locator("#summary")).not_to_contain_text("All is well")
    await expect(page.locator("#problems-part")).to_be_hidden()
    await looks_well_everywhere(visitor, "now-beginning")
    fake.world = worlds.empty()
    await visitor.sees("#summary", "All is well. Nobody waits.")


async def test_from_what_was_before_nothing_follows(visit: Visit, fake: Fake) -> None:
    """Others may have decided in time, and their shards be up to date: it cannot be seen."""
    fake.world = worlds.cut_off()
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#problems", "What is shown is from before.")
    await expect(page.locator("#problems li")).to_have_count(1)
    await expect(page.locator(f"{FIRST} .c-decided span")).to_have_text("not known")
    await expect(page.locator("#shards")).not_to_contain_text("behind")
    await expect(page.locator("#summary")).not_to_contain_text("Nobody waits")
    await visitor.sees("#link", "cut off from the broker")
    # How many workers there are now cannot be seen either.
    fake.world.workers = 0
    await visitor.sees("#summary", "0 workers")
    await visitor.sees("#summary", "Cut off from the broker: this is how it was.")
    await expect(page.locator("main")).not_to_contain_text("Nobody decides")
    await looks_well_everywhere(visitor, "now-cut-off")


async def test_a_console_that_is_behind_claims_nothing_else(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.empty()
    fake.world.behind = 12
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    behind = "This console is 12 s behind; the service may be further."
    await visitor.sees("#summary", behind)
    for claim in ("All is well", "Nobody waits", "all at work", "Nobody."):
        await expect(page.locator("main")).not_to_contain_text(claim)
    fake.world.behind = None
    await visitor.sees("#summary", "How far this console has read is not known yet.")
    fake.world.behind = 0
    await visitor.sees("#summary", "All is well. Nobody waits.")


async def test_part_of_an_hour_is_told_to_be_one(visit: Visit, fake: Fake) -> None:
    fake.world.hours = 0.5
    fake.world.by_minute[:31] = [{}] * 31
    fake.world.late = 21
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#decisions-title", re.compile(r"^Decisions since \d\d:\d\d$"))
    await visitor.sees("#decisions .unknown", "not known")
    await visitor.sees("#decisions", "none late in the last 10 minutes; 21 of 180 since ")
    await expect(page.locator("#decisions .bad-text")).to_have_count(0)
    await visitor.shoot("now-half-an-hour")
    fake.world.hours = 1
    await visitor.sees("#decisions-title", "Decisions of the last hour")
    await expect(page.locator("#decisions .unknown")).to_have_count(0)
