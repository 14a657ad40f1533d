"""The Overview page."""

import re

from playwright.async_api import expect

from statecharts.base.states import State
from tests.system.browser import samples
from tests.system.browser.server import StubServer
from tests.system.browser.tab import NO_VALUE, PHONE, Tab

FIRST_ROW = ".seats tbody tr:first-child"


async def test_countdown_uses_the_server_clock(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, seconds_left=300)]
    page = tab.page
    await page.add_init_script("Date.now = () => 0")
    await page.goto(f"{server.address}/overview")
    countdown = page.locator(f"{FIRST_ROW} .column-decision span")
    await expect(countdown).to_have_text(re.compile(r"^04:[45]\d\.\d$"))


async def test_held_turn_has_no_countdown(tab: Tab, server: StubServer) -> None:
    server.data.seats = [{**samples.seat(1), "held": True}]
    page = await tab.open("/overview")
    await expect(page.locator(f"{FIRST_ROW} .column-decision")).to_contain_text("on hold")
    await expect(page.locator(f"{FIRST_ROW} .countdown")).to_have_count(0)


async def test_urgent_countdown_does_not_shift_the_layout(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, seconds_left=300), samples.seat(2, seconds_left=400)]
    page = await tab.open("/overview")
    countdown = page.locator(f"{FIRST_ROW} .column-decision span")
    await expect(countdown).to_have_class("countdown")
    columns = "all => all.map((item) => JSON.stringify(item.getBoundingClientRect()))"
    before = await page.eval_on_selector_all(".seats td", columns)
    server.data.seats[0] = samples.seat(1, seconds_left=2.5)
    await expect(countdown).to_have_class(re.compile("urgent|late"))
    text_colour = await page.evaluate("getComputedStyle(document.body).color")
    await expect(countdown).not_to_have_css("color", text_colour)
    assert await page.eval_on_selector_all(".seats td", columns) == before


async def test_countdown_runs_between_updates(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, seconds_left=300)]
    page = await tab.open("/overview")
    countdown = page.locator(f"{FIRST_ROW} .column-decision span")
    await expect(countdown).to_have_text(re.compile(r"^04:\d\d\.\d$"))
    server.is_stalled = True
    earlier = await countdown.inner_text()
    await expect(countdown).not_to_have_text(earlier)
    later = await countdown.inner_text()
    assert later < earlier


async def test_overdue_countdown_fits_its_cell(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, seconds_left=-754.5)]
    page = await tab.open("/overview")
    cell = page.locator(f"{FIRST_ROW} .column-decision > div", has_text="late")
    assert await cell.evaluate("cell => cell.scrollWidth <= cell.clientWidth")


async def test_reduced_motion_hides_tenths(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, seconds_left=20)]
    await tab.page.emulate_media(reduced_motion="reduce")
    page = await tab.open("/overview")
    await expect(page.locator(f"{FIRST_ROW} .column-decision span")).to_have_text(
        re.compile(r"^00:\d\d$")
    )


async def test_focus_survives_row_updates(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, seconds_left=30), samples.seat(2, seconds_left=40)]
    page = await tab.open("/overview")
    rows = page.locator(".seats tbody tr")
    await expect(rows).to_have_count(2)
    await rows.nth(1).get_by_role("link").focus()
    server.data.seats = [samples.seat(3, State.BUFFER, 1), samples.seat(2, seconds_left=40)]
    await expect(rows.nth(0)).to_contain_text("ring-103")
    await expect(rows).to_have_count(2)
    await expect(rows.nth(1).get_by_role("link")).to_be_focused()


async def test_state_counts_and_decisions_chart(tab: Tab) -> None:
    page = await tab.open("/overview")
    await tab.expect_text("#states", "grace period 3")
    await tab.expect_text("#decisions", "grace-expired 120")
    assert await page.locator("#decisions svg g").count() == 60
    await page.get_by_text("Show as table").click()
    row = page.get_by_role("table", name="Decisions per minute").get_by_role("row")
    await expect(row.nth(1)).to_be_visible()


async def test_chart_zooms_in_on_recent_decisions(tab: Tab, server: StubServer) -> None:
    server.data.by_minute[:50] = [{}] * 50
    page = await tab.open("/overview")
    await expect(page.locator("#decisions svg g")).to_have_count(15)


async def test_rules_name_their_source(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1), samples.seat(2)]
    server.data.seats[1]["pending"]["rule_source"] = "Policy night"
    page = await tab.open("/overview")
    await page.get_by_text("Rule details").click()
    details = page.locator("#rules tbody tr")
    await expect(details).to_have_count(2)
    await expect(details.nth(0)).to_contain_text("Stated in the policy")
    await expect(details.nth(1)).to_contain_text("Policy night")


async def test_long_list_on_a_phone(tab: Tab, server: StubServer) -> None:
    server.data = samples.Dataset(seats=[samples.seat(n) for n in range(30)], omitted_seats=37)
    await tab.page.set_viewport_size(PHONE)
    page = await tab.open("/overview")
    await tab.expect_stat("Waiting players", "67")
    await tab.expect_text("#omitted-seats", "37")
    await page.get_by_role("navigation", name="On this page").get_by_text("Shards").click()
    await expect(page.locator("#shards-title")).to_be_in_viewport()


async def test_outages_and_silent_gateways(tab: Tab, server: StubServer) -> None:
    server.data.outages = [samples.outage(38, 1_200, [*range(8)], 14)]
    server.data.seats[1] |= {"state": "buffer", "presence": "unknown"}
    await tab.open("/overview")
    await expect(tab.page.locator("#outages td")).to_contain_text(
        ["38 s", "0, 1, 2", "14", "4 more"]
    )
    await tab.expect_text("#seats", "buffer gateway silent")


async def test_incomplete_data_is_not_presented_as_an_idle_service(
    tab: Tab, server: StubServer
) -> None:
    server.data = samples.Dataset()
    await tab.open("/overview")
    await tab.expect_stat("Waiting players", "0")
    await tab.expect_stat("Active shards", "8 / 8")
    for data, selector, text in (
        (samples.Dataset(loading=["Loading."]), "#outages", "No data"),
        (samples.Dataset(read_lag_seconds=12), "#outages", "No data"),
        (samples.Dataset(errors=["No journal."]), "#warnings", "No journal."),
        (samples.Dataset(workers=0), "#shards", "No worker"),
        (samples.Dataset(shards=[samples.shard(0, lag_seconds=57)]), "#shards", "57 s"),
        (samples.Dataset(broker_unreachable=True), "#shards", "Unknown"),
    ):
        server.data = data
        await tab.expect_text(selector, text)
        await tab.expect_stat("Waiting players", NO_VALUE)
        await tab.expect_text("#seats", "No data")


async def test_past_deadline_is_unknown_without_the_broker(tab: Tab, server: StubServer) -> None:
    server.data = samples.Dataset(broker_unreachable=True, seats=[samples.seat(1, seconds_left=-9)])
    await tab.open("/overview")
    await tab.expect_text(f"{FIRST_ROW} .column-decision", "unknown")


async def test_missing_archive_is_not_presented_as_zero(tab: Tab, server: StubServer) -> None:
    server.data = samples.Dataset(hours=0, archive_error="No archive.")
    await tab.open("/overview")
    await tab.expect_text("#statistics-error", "No archive.")
    await tab.expect_stat("Decisions (10 min)", NO_VALUE)
    await tab.expect_stat("Waiting players", "0")


async def test_partial_hour_is_marked(tab: Tab, server: StubServer) -> None:
    server.data.hours = 0.5
    server.data.by_minute[:31] = [{}] * 31
    server.data.late = 21
    page = await tab.open("/overview")
    await tab.expect_text("#decision-totals", re.compile(r"^Since \d\d:\d\d.*180 total.*21 late"))
    await tab.expect_text("#decisions .no-data", "No data")
    await tab.expect_stat("Late (10 min)", "0")
    await expect(page.locator("#stats .error-text")).to_have_count(0)
    server.data.hours = 1
    await tab.expect_text("#decision-totals", "Last hour")
    await expect(page.locator("#decisions .no-data")).to_have_count(0)


async def test_reconnects_after_a_server_restart(tab: Tab, server: StubServer) -> None:
    server.data.seats = [samples.seat(1, seconds_left=3), samples.seat(2, seconds_left=60)]
    page = await tab.open("/overview")
    await tab.expect_text("#status", "Live")
    await expect(page.locator("#offline")).to_be_hidden()
    await server.stop()
    await tab.expect_text("#offline", re.compile(r"Last update: \d\d:\d\d:\d\d UTC"))
    await tab.expect_text("#status", "Offline")
    await expect(page.locator("#announcement")).to_have_text("")
    await expect(page).to_have_title("(!) Offline - Overview - seatwarden")
    await expect(page.locator(".countdown", has_text="late")).to_have_count(0)
    await expect(
        page.locator(".column-state-end .countdown", has_text="unknown").first
    ).to_be_visible()
    await tab.check_layout("overview-offline")
    server.data = samples.Dataset()
    await server.start()
    await expect(page.locator("#offline")).to_be_hidden()
    await tab.expect_stat("Waiting players", "0")
    tab.expect_errors("ERR_")


async def test_stalled_server_is_detected(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/overview")
    await tab.expect_text("#status", "Live")
    server.is_stalled = True
    await tab.expect_text("#offline", "Last update:")
    await tab.expect_text(f"{FIRST_ROW} .column-decision", "unknown")
    server.is_stalled = False
    await expect(page.locator("#offline")).to_be_hidden()
