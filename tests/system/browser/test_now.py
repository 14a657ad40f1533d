"""The page Now: it counts down, and it stays where it is."""

from __future__ import annotations

import re

from playwright.async_api import expect

from statecharts.base.states import State
from tests.support import console as worlds
from tests.system.browser.conftest import NARROW, Visit
from tests.unit.console.fake import Fake

FIRST = ".seats tbody tr:first-child"


async def test_countdowns_go_by_the_clock_of_the_server(visit: Visit, fake: Fake) -> None:
    fake.world.seats = [worlds.seat(1, lasts=300)]
    page = (await visit(fake.address)).page
    # By the clock of the machine before us it is 1970.
    await page.clock.install(time=0)
    await page.goto(f"{fake.address}/now")
    countdown = page.locator(f"{FIRST} .c-decided span")
    await expect(countdown).to_have_text(re.compile(r"^04:[45]\d\.\d$"))


async def test_the_last_seconds_are_seen_and_nothing_moves(visit: Visit, fake: Fake) -> None:
    fake.world.seats = [worlds.seat(1, lasts=300), worlds.seat(2, lasts=400)]
    page = await (await visit(fake.address)).open("/now")
    countdown = page.locator(f"{FIRST} .c-decided span")
    await expect(countdown).to_have_class("count")
    columns = "all => all.map((one) => JSON.stringify(one.getBoundingClientRect()))"
    before = await page.eval_on_selector_all(".seats td", columns)
    fake.world.seats[0] = worlds.seat(1, lasts=2.5)
    await expect(countdown).to_have_class(re.compile("urgent|late"))
    red = "one => getComputedStyle(one).color === getComputedStyle(document.body).color"
    assert not await countdown.evaluate(red)
    assert await page.eval_on_selector_all(".seats td", columns) == before


async def test_a_countdown_goes_on_by_itself(visit: Visit, fake: Fake) -> None:
    fake.world.seats = [worlds.seat(1, lasts=20)]
    page = await (await visit(fake.address)).open("/now")
    countdown = page.locator(f"{FIRST} .c-decided span")
    await expect(countdown).to_have_text(re.compile(r"^00:1\d\.\d$"))
    fake.is_silent = True
    seen = await countdown.inner_text()
    await expect(countdown).not_to_have_text(seen)
    later = await countdown.inner_text()
    assert later < seen


async def test_a_passed_deadline_is_late(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.troubled()
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await expect(page.locator(f"{FIRST} .c-decided span")).to_have_text(
        re.compile(r"^00:\d\d\.\d late$")
    )
    await visitor.sees("#summary", re.compile(r"Next decision 00:\d\d\.\d late: fold"))
    await visitor.sees("#problems", "1 deadline passed without a decision")
    await visitor.sees("#problems", "1 of 20 decisions of the last 10 minutes came more than 1 s")
    await visitor.sees("#problems", "19 decisions have not been played by the engine, the oldest")
    await visitor.sees("#problems", "since 16:10:02.")
    await visitor.sees("#problems", "For example the turns h7000-1, h7001-2.")
    turn = page.locator("#problems .turns a").first
    await expect(turn).to_have_attribute("href", "/turn?table=ring-100&turn=h7000-1")
    await visitor.sees("#decisions", "late by more than 1 s: 1 in the last 10 minutes; 2 of 364")


async def test_no_tenths_for_those_who_want_no_motion(visit: Visit, fake: Fake) -> None:
    fake.world.seats = [worlds.seat(1, lasts=20)]
    page = await (await visit(fake.address, calm=True)).open("/now")
    await expect(page.locator(f"{FIRST} .c-decided span")).to_have_text(re.compile(r"^00:\d\d$"))


async def test_seats_come_and_go_and_focus_stays(visit: Visit, fake: Fake) -> None:
    fake.world.seats = [worlds.seat(1, lasts=30), worlds.seat(2, lasts=40)]
    page = await (await visit(fake.address)).open("/now")
    rows = page.locator(".seats tbody tr")
    await expect(rows).to_have_count(2)
    await rows.nth(1).get_by_role("link").focus()
    fake.world.seats = [worlds.seat(3, State.BUFFER, 1), worlds.seat(2, lasts=40)]
    await expect(rows.nth(0)).to_contain_text("ring-103")
    await expect(rows).to_have_count(2)
    await expect(rows.nth(1).get_by_role("link")).to_be_focused()


async def test_the_state_of_all_seats_and_the_hour(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#states", "idle\n412".replace("\n", ""))
    await visitor.sees("#decisions", "grace-expired 120")
    assert await page.locator("#decisions svg g").count() == 60
    await page.get_by_text("The same as a table").click()
    row = page.get_by_role("region", name="Decisions of each minute").get_by_role("row")
    await expect(row.nth(1)).to_be_visible()


async def test_the_rules_of_a_rooms_own_policy_are_not_called_published(
    visit: Visit, fake: Fake
) -> None:
    fake.world.seats = [worlds.seat(1), worlds.seat(2)]
    fake.world.seats[1]["next"]["whose"] = "A rule of the policy night."
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await page.get_by_text("The rules named here").click()
    told = page.locator("#rules dl dd")
    await expect(told).to_have_count(2)
    await expect(told.nth(0)).to_contain_text("(The published policy says so.)")
    await expect(told.nth(1)).to_contain_text("(A rule of the policy night.)")


async def test_on_a_phone_one_need_not_scroll_past_all_players(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.crowded()
    page = await (await visit(fake.address, NARROW)).open("/now")
    await page.locator(FIRST).wait_for()
    await page.get_by_role("navigation", name="On this page").get_by_text("Shards").click()
    await expect(page.locator("#shards-title")).to_be_in_viewport()
    await page.set_viewport_size({"width": 1280, "height": 900})
    await expect(page.locator(".jumps")).to_be_hidden()


async def test_a_late_countdown_does_not_touch_the_edge_of_its_cell(
    visit: Visit, fake: Fake
) -> None:
    fake.world.seats = [worlds.seat(1, lasts=-754.5)]
    page = await (await visit(fake.address)).open("/now")
    late = page.locator(f"{FIRST} .c-decided span", has_text="late")
    cell = page.locator(f"{FIRST} .c-decided")
    right = "one => one.getBoundingClientRect().right"
    assert await late.evaluate(right) + 6 < await cell.evaluate(right)
