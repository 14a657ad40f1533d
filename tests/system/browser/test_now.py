"""The Now page."""

from __future__ import annotations

import re

from playwright.async_api import expect

from statecharts.base.states import State
from tests.system.browser import samples
from tests.system.browser.server import StubServer
from tests.system.browser.tab import PHONE, Tab

FIRST_ROW = ".seats tbody tr:first-child"


async def test_countdown_uses_the_server_clock(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, lasts=300)]
    page = tab.page
    await page.add_init_script("Date.now = () => 0")
    await page.goto(f"{server.address}/now")
    countdown = page.locator(f"{FIRST_ROW} .c-decided span")
    await expect(countdown).to_have_text(re.compile(r"^04:[45]\d\.\d$"))


async def test_urgent_countdown_does_not_shift_the_layout(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, lasts=300), samples.seat(2, lasts=400)]
    page = await tab.open("/now")
    countdown = page.locator(f"{FIRST_ROW} .c-decided span")
    await expect(countdown).to_have_class("count")
    columns = "all => all.map((item) => JSON.stringify(item.getBoundingClientRect()))"
    before = await page.eval_on_selector_all(".seats td", columns)
    server.data.seats[0] = samples.seat(1, lasts=2.5)
    await expect(countdown).to_have_class(re.compile("urgent|late"))
    red = "item => getComputedStyle(item).color === getComputedStyle(document.body).color"
    assert not await countdown.evaluate(red)
    assert await page.eval_on_selector_all(".seats td", columns) == before


async def test_countdown_runs_between_updates(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, lasts=300)]
    page = await tab.open("/now")
    countdown = page.locator(f"{FIRST_ROW} .c-decided span")
    await expect(countdown).to_have_text(re.compile(r"^04:\d\d\.\d$"))
    server.is_silent = True
    seen = await countdown.inner_text()
    await expect(countdown).not_to_have_text(seen)
    later = await countdown.inner_text()
    assert later < seen


async def test_overdue_countdown_fits_its_cell(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, lasts=-754.5)]
    page = await tab.open("/now")
    late = page.locator(f"{FIRST_ROW} .c-decided span", has_text="late")
    cell = page.locator(f"{FIRST_ROW} .c-decided")
    right = "item => item.getBoundingClientRect().right"
    assert await late.evaluate(right) + 6 < await cell.evaluate(right)


async def test_reduced_motion_hides_tenths(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, lasts=20)]
    await tab.page.emulate_media(reduced_motion="reduce")
    page = await tab.open("/now")
    await expect(page.locator(f"{FIRST_ROW} .c-decided span")).to_have_text(
        re.compile(r"^00:\d\d$")
    )


async def test_focus_survives_row_updates(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, lasts=30), samples.seat(2, lasts=40)]
    page = await tab.open("/now")
    rows = page.locator(".seats tbody tr")
    await expect(rows).to_have_count(2)
    await rows.nth(1).get_by_role("link").focus()
    server.data.seats = [samples.seat(3, State.BUFFER, 1), samples.seat(2, lasts=40)]
    await expect(rows.nth(0)).to_contain_text("ring-103")
    await expect(rows).to_have_count(2)
    await expect(rows.nth(1).get_by_role("link")).to_be_focused()


async def test_state_counts_and_decisions_chart(tab: Tab) -> None:
    page = await tab.open("/now")
    await tab.expect_text("#states", "grace3")
    await tab.expect_text("#decisions", "grace-expired 120")
    assert await page.locator("#decisions svg g").count() == 60
    await page.get_by_text("The same as a table").click()
    row = page.get_by_role("region", name="Decisions of each minute").get_by_role("row")
    await expect(row.nth(1)).to_be_visible()


async def test_rules_name_their_source(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1), samples.seat(2)]
    server.data.seats[1]["next"]["whose"] = "A rule of the policy night."
    page = await tab.open("/now")
    await page.get_by_text("The rules named here").click()
    details = page.locator("#rules dl dd")
    await expect(details).to_have_count(2)
    await expect(details.nth(0)).to_contain_text("(The published policy says so.)")
    await expect(details.nth(1)).to_contain_text("(A rule of the policy night.)")


async def test_long_list_on_a_phone(tab: Tab, server: StubServer) -> None:
    server.data = samples.Dataset(seats=[samples.seat(n) for n in range(30)], left_out=37)
    await tab.page.set_viewport_size(PHONE)
    page = await tab.open("/now")
    await tab.expect_text("#summary", "67 players")
    await tab.expect_text("#seats", "37 more are left out")
    await page.get_by_role("navigation", name="On this page").get_by_text("Shards").click()
    await expect(page.locator("#shards-title")).to_be_in_viewport()


async def test_outages_and_storms(tab: Tab, server: StubServer) -> None:
    server.data.interruptions = [samples.interruption(38, 1_200, [*range(8)], 14)]
    server.data.storms = [samples.storm(), samples.storm(shard=5)]
    server.data.seats[1]["held"] = True
    await tab.open("/now")
    await tab.expect_text("#interruptions", "(38 s), all shards. 14 deadlines")
    await tab.expect_text("#storms li", "14 of 16 players")
    await tab.expect_text("#seats", "held by a storm")


async def test_incomplete_data_is_not_presented_as_an_idle_service(
    tab: Tab, server: StubServer
) -> None:
    server.data = samples.Dataset()
    page = await tab.open("/now")
    await tab.expect_text("#summary", "Nobody waits")
    await tab.expect_text("#shards", "all at work")
    for data, selector, text in (
        (samples.Dataset(reading=["Still reading."]), "#storms", "Not read yet."),
        (samples.Dataset(behind=12), "#summary", "12 s behind"),
        (samples.Dataset(errors=["No journal."]), "#summary", "No journal."),
        (samples.Dataset(workers=0), "#shards", "no worker"),
        (samples.Dataset(shards=[samples.shard(0, lag_seconds=57)]), "#shards", "57 s"),
        (samples.Dataset(cut_off=True, seats=[samples.seat(1, lasts=-9)]), "#seats", "not known"),
    ):
        server.data = data
        await tab.expect_text(selector, text)
        await expect(page.locator("main")).not_to_contain_text(
            re.compile("Nobody waits|all at work")
        )


async def test_partial_hour_is_marked(tab: Tab, server: StubServer) -> None:
    server.data.hours = 0.5
    server.data.by_minute[:31] = [{}] * 31
    server.data.late = 21
    page = await tab.open("/now")
    await tab.expect_text("#decisions-title", re.compile(r"^Decisions since \d\d:\d\d$"))
    await tab.expect_text("#decisions .unknown", "not known")
    await tab.expect_text("#decisions", "none late in the last 10 minutes; 21 of 180 since ")
    await expect(page.locator("#decisions .bad-text")).to_have_count(0)
    server.data.hours = 1
    await tab.expect_text("#decisions-title", "Decisions of the last hour")
    await expect(page.locator("#decisions .unknown")).to_have_count(0)


async def test_reconnects_after_a_server_restart(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, lasts=3), samples.seat(2, lasts=60)]
    page = await tab.open("/now")
    await tab.expect_text("#link", "live")
    await expect(page.locator("#silence")).to_be_hidden()
    await server.stop()
    await tab.expect_text(
        "#silence", re.compile(r"No word from the server since \d\d:\d\d:\d\d UTC")
    )
    await tab.expect_text("#link", "silent since")
    await expect(page.locator("#told")).to_have_text("")
    await expect(page).to_have_title("(!) Silent - Now - seatwarden")
    await expect(page.locator(".count", has_text="late")).to_have_count(0)
    await expect(page.locator(".c-until .count", has_text="not known").first).to_be_visible()
    await tab.check_layout("now-silent")
    server.data = samples.Dataset()
    await server.start()
    await expect(page.locator("#silence")).to_be_hidden()
    await tab.expect_text("#summary", "Nobody waits.")
    tab.expect_errors("ERR_")


async def test_silent_stream_is_detected(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/now")
    await tab.expect_text("#link", "live")
    server.is_silent = True
    await tab.expect_text("#silence", "No word from the server since")
    server.is_silent = False
    await expect(page.locator("#silence")).to_be_hidden()
