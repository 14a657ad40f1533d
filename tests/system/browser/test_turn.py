"""The Turns page."""

import re
from typing import Literal

import pytest
from playwright.async_api import expect

from tests.support import timelines
from tests.support.console.records import CUSTOM_POLICY, record_turn
from tests.support.stories import describe_record
from tests.system.browser import samples
from tests.system.browser.samples import COVERAGE
from tests.system.browser.server import MANY_TURNS, StubServer
from tests.system.browser.tab import PHONE, TURN, Tab


async def test_opens_with_the_latest_decisions(tab: Tab) -> None:
    page = await tab.open("/turn")
    await tab.expect_text("#results h2", "Latest decisions")
    await page.get_by_role("link", name="h77-12").click()
    await tab.expect_text(".outcome", "The pot was 570 with side pots, at least 5 big blinds")
    await tab.expect_text(".outcome", "the grace period was 25 s")


@pytest.mark.parametrize(
    ("path", "api"), [("/turn", "decisions"), ("/turn?q=p9", "turns?*"), (TURN, "turn?*")]
)
async def test_opens_calmly_without_an_archive(tab: Tab, path: str, api: str) -> None:
    error = {"error": {"code": "no-archive", "advice": "Use --archive."}}
    await tab.page.route(f"**/api/{api}", lambda route: route.fulfill(status=503, json=error))
    page = await tab.open(path)
    await tab.expect_text("main .notice.info", "Use --archive.")
    await expect(page.locator("#error")).to_be_hidden()
    await page.set_viewport_size(PHONE)
    await tab.check_layout("no-archive-phone")
    tab.expect_errors("503")


async def test_search_by_table_and_hand(tab: Tab) -> None:
    page = await tab.open("/turn?table=t1&hand=h77")
    await tab.expect_text("#results", "h77-12")
    await expect(page.get_by_role("searchbox")).to_have_value("t1 h77")
    await tab.expect_text("#announcement", "1 turn found")


async def test_list_and_page_show_what_the_engine_did(tab: Tab, server: StubServer) -> None:
    checked = {**timelines.DECISION_APPLIED, "action": "check", "by": "fallback"}
    server.data.record = record_turn(
        *timelines.FOLDED[:3], timelines.TimedEvent("turn.acted", 49, checked)
    )
    await tab.open("/turn?q=many")
    row = tab.page.locator("#results tbody tr").first
    await expect(row).to_contain_text("check by the engine's fallback")
    await expect(row).not_to_contain_text("fold")
    await tab.check_layout("turns-fallback")
    await tab.open("/turn?table=t1&turn=h77-12")
    await tab.expect_text(".outcome", "fallback (check)")
    await tab.check_layout("turn-fallback")


@pytest.mark.parametrize("seconds", [-5, 5])
async def test_leave_is_not_shown_as_a_disconnect(
    tab: Tab, server: StubServer, seconds: int
) -> None:
    left = {**timelines.SESSION, "reason": "left"}
    events = [
        timelines.FOLDED[0],
        timelines.TimedEvent("turn.started", 0, timelines.FREE_CHECK),
        timelines.TimedEvent("player.disconnected", seconds, left),
    ]
    server.data.record = record_turn(*sorted(events, key=lambda event: event.arrival))
    page = await tab.open(TURN)
    await tab.expect_text(".timeline .band.left", "left the table")
    for part in (".outcome", ".reply", ".timeline", ".entries"):
        await expect(page.locator(part)).not_to_contain_text("disconnected", use_inner_text=True)
    await tab.check_layout("turn-left")


async def test_pagination(tab: Tab) -> None:
    page = await tab.open("/turn?q=many")
    turns = page.locator("#results tbody a")
    await expect(turns).to_have_count(50)
    await expect(page.locator("#results h2")).to_have_text(f"{MANY_TURNS} turns found")
    await tab.check_layout("search-many")
    for link, first, count in (
        ("Older", "m50", 50),
        ("Older", "m100", 20),
        ("Newer", "m50", 50),
        ("Newer", "m0", 50),
    ):
        await page.get_by_role("link", name=link).click()
        await expect(turns.first).to_have_text(first)
        await expect(turns).to_have_count(count)
    assert page.url.endswith("/turn?q=many")


async def test_direct_link_to_the_last_page(tab: Tab) -> None:
    page = await tab.open("/turn?q=many&before=100.0")
    await tab.expect_text("#results", "m119")
    await expect(page.locator(".pagination a")).to_have_text(["Newer"])


async def test_empty_search_states_the_period_covered(tab: Tab) -> None:
    await tab.open("/turn?q=nobody")
    await tab.expect_text("#results", COVERAGE)
    await tab.expect_text("#results .notice", "Ids must be exact")
    await tab.check_layout("search-empty")
    await tab.page.set_viewport_size(PHONE)
    await tab.check_layout("search-empty-phone")


async def test_timeline_is_to_scale(tab: Tab) -> None:
    page = await tab.open(TURN)
    acting, buffer, grace = (
        page.locator(f".timeline .state-{state} rect")
        for state in ("acting", "buffer", "disconnection_grace")
    )
    widths = [float(await item.get_attribute("width") or 0) for item in (acting, buffer, grace)]
    seconds = [20 - 0.012, 3, 25]
    scales = [width / span for width, span in zip(widths, seconds, strict=True)]
    assert max(scales) / min(scales) < 1.01
    reconnect = page.locator(".timeline .event", has_text="player.connected").locator("line")
    event_time, arrival_time = [float(await reconnect.get_attribute(x) or 0) for x in ("x1", "x2")]
    deadline = float(await page.locator(".timeline .decision line").first.get_attribute("x1") or 0)
    assert event_time < deadline < arrival_time


async def test_timeline_entries(tab: Tab) -> None:
    page = await tab.open(TURN)
    entries = page.locator(".entries tbody tr")
    await expect(entries).to_have_count(10)
    await expect(entries.nth(2)).to_contain_text("6.790 s")
    await expect(entries.nth(2).locator("dd")).to_contain_text(["20:15:07.000", "20:15:07.040"])
    await expect(entries.nth(5)).to_contain_text("Decision")
    await expect(entries.nth(5).locator("dd")).to_contain_text(["grace-expired", "20:15:48.253"])


async def test_late_disconnect_report(tab: Tab) -> None:
    late = timelines.TimedEvent("player.disconnected", 10, timelines.SESSION, 25)
    turn = describe_record(record_turn(*timelines.FOLDED[:2], late))
    await tab.page.route("**/api/turn?*", lambda route: route.fulfill(json=turn))
    await tab.open(TURN)
    await tab.expect_text(".outcome", "too late for a grace period")
    await tab.expect_text(".entries", "Late disconnect")
    await expect(tab.page.locator(".timeline .band", has_text="disconnected")).to_have_count(1)


async def test_connection_bar_during_an_outage(tab: Tab) -> None:
    fallback = {**timelines.DECISION_APPLIED, "by": "fallback"}
    driver = timelines.ShardDriver().send(*timelines.FOLDED[:2]).outage(5, 100, detected=100)
    driver.send(
        timelines.TimedEvent("player.disconnected", 27, timelines.SESSION, 100),
        timelines.TimedEvent("turn.acted", 80, fallback, 100),
    )
    turn = describe_record(driver.records[-1]["data"])
    await tab.page.route("**/api/turn?*", lambda route: route.fulfill(json=turn))
    page = await tab.open(TURN)
    bands = (
        page.locator(f".band.{name} rect") for name in ("connected", "unobserved", "disconnected")
    )
    widths = [float(await band.first.get_attribute("width") or 0) for band in bands]
    scales = [width / span for width, span in zip(widths, [4.75, 22, 53], strict=True)]
    assert max(scales) / min(scales) < 1.01
    await tab.check_layout("turn-outage")


async def test_stop_for_a_player_who_was_cut_off(tab: Tab, server: StubServer) -> None:
    restart = {**timelines.SESSION, "reason": "server-restart"}
    server.data.record = record_turn(
        *timelines.FOLDED[:2],
        timelines.TimedEvent("player.disconnected", 7, restart),
        timelines.TimedEvent("turn.acted", 63.3, timelines.DECISION_APPLIED),
    )
    page = await tab.open(TURN)
    await expect(page.locator(".timeline .band.outage")).to_have_count(1)
    for part in (".outcome", ".reply", ".entries"):
        await tab.expect_text(part, "15 s")
    await tab.check_layout("turn-cut-off")


async def test_refused_turn_shows_its_ending(tab: Tab, server: StubServer) -> None:
    server.data.record = record_turn(
        timelines.TimedEvent("turn.started", 0, {**timelines.TURN, "policy": "misspelt"}),
        timelines.TimedEvent("turn.acted", 20, {**timelines.DECISION_APPLIED, "by": "fallback"}),
    )
    page = await tab.open(TURN)
    await tab.expect_text(".outcome", "20:15:20.000")
    await tab.expect_text(".reply", "20:15:20")
    await expect(page.locator(".diagram")).to_have_count(0)  # The turn took no transition.


@pytest.mark.parametrize("theme", ["light", "dark"])
async def test_path_differs_from_the_main_path(
    tab: Tab, server: StubServer, theme: Literal["light", "dark"]
) -> None:
    server.data.record = record_turn(
        timelines.TimedEvent("turn.started", 0, {**timelines.FREE_CHECK, "connected": False}),
        timelines.TimedEvent("turn.acted", 21, {**timelines.DECISION_APPLIED, "action": "check"}),
    )
    await tab.page.emulate_media(color_scheme=theme)
    page = await tab.open(TURN)
    await page.locator(".badge-step").first.wait_for()
    read_strokes = """(paths) => paths.map((path) => getComputedStyle(path))
      .map((style) => [style.stroke, parseFloat(style.strokeWidth)])"""
    taken = await page.locator(".taken > path").evaluate_all(read_strokes)
    others = await page.locator(".edge:not(.taken) > path").evaluate_all(read_strokes)

    [(taken_color, taken_width)] = {tuple(stroke) for stroke in taken}
    other_colors = {color for color, _ in others}
    assert len(other_colors) == 2  # The turn has left the main path, which keeps its own colour.
    assert taken_color not in other_colors
    assert all(taken_width > 3 * width for _, width in others)
    await tab.check_layout(f"turn-path-{theme}")


async def test_path_is_marked_in_the_diagram(tab: Tab) -> None:
    page = await tab.open(TURN)
    await page.locator(".badge-step").first.wait_for()
    taken = await page.eval_on_selector_all(
        ".taken", "all => all.map((item) => item.dataset.transitions.split(' ')).flat()"
    )
    assert {
        "turn-begins",
        "turn-over:buffer-begins",
        "buffer-over:grace-begins",
        "grace-over",
    } <= set(taken)
    rows = page.locator(".entries tbody tr", has=page.locator("dt", has_text="trigger"))
    numbers = await rows.locator("td:first-child").all_text_contents()
    assert set(await page.locator(".badge-step").all_text_contents()) == set(numbers)
    visited = await page.eval_on_selector_all(
        ".visited", "all => all.map((node) => node.dataset.state)"
    )
    assert {"acting", "buffer", "disconnection_grace", "auto_action"} <= set(visited)
    assert "returned" not in visited
    await expect(page.locator(".applied text")).to_have_text(
        ["grace period expired", "fold", "grace-expired", "I.ii.B"]
    )


async def test_open_turn_updates_when_it_closes(tab: Tab, server: StubServer) -> None:
    server.data.is_open = True
    await tab.open("/turn?q=p9")
    await tab.expect_text("#results", "In progress")
    await tab.open(TURN)
    await tab.expect_text("#turn", "Turn in progress")
    await expect(tab.page.locator("#turn dd")).to_have_text(
        ["h7001", "h7001-2", "adda52", "2026-03-01 20:15:00.000"]
    )
    server.data.is_open = False
    await tab.expect_text(".outcome", "20:15:48.250")


async def test_turn_that_is_not_recorded(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/turn?table=t1&turn=later")
    await tab.expect_text("#turn .info", "not recorded")
    await tab.expect_text("#turn", "Search for its hand.")
    await expect(page.locator("#error")).to_be_hidden()
    await tab.check_layout("turn-missing")
    await page.set_viewport_size(PHONE)
    await tab.check_layout("turn-missing-phone")

    server.data.record["turn_id"] = "later"
    await tab.expect_text(".outcome", "Folded")
    await expect(page.locator("#turn")).not_to_contain_text("not recorded")
    tab.expect_errors("404")


async def test_countdown_ignores_the_browsers_clock_and_stops_without_the_server(
    tab: Tab, server: StubServer
) -> None:
    server.data.is_open = True
    server.data.open_seat = samples.seat(1, seconds_left=300)
    await tab.page.add_init_script("const now = Date.now; Date.now = () => now() + 600_000")
    page = await tab.open(TURN)
    countdown = page.locator("td.column-decision")
    await expect(countdown).to_have_text(re.compile(r"^0[345]:\d\d\.\d$"))
    await server.stop()
    await expect(countdown).to_have_text("unknown")
    await tab.expect_text("#offline", "Last update")
    await tab.check_layout("turn-offline")
    tab.expect_errors("ERR_")


async def test_deadline_is_not_late_just_because_it_passed_after_the_last_update(
    tab: Tab, server: StubServer
) -> None:
    server.data.is_open = True
    seat = samples.seat(1, seconds_left=-2)
    server.data.open_seat = {**seat, "as_of": seat["until"]}
    page = await tab.open(TURN)
    await expect(page.locator("td.column-decision")).to_have_text(re.compile("^00:00.0$|unknown"))


async def test_copy_reply(tab: Tab) -> None:
    await tab.page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    page = await tab.open(TURN)
    await page.get_by_role("button", name="Copy").click()
    await tab.expect_text("#turn", "Copied")
    copied = await page.evaluate("navigator.clipboard.readText()")
    assert copied == await page.locator(".reply").text_content()


async def test_copy_reply_falls_back_to_selection(tab: Tab) -> None:
    page = await tab.open(TURN)
    await page.evaluate("Object.defineProperty(navigator, 'clipboard', {value: undefined})")
    await page.get_by_role("button", name="Copy").click()
    await tab.expect_text("#turn", "Ctrl+C")
    selected = await page.evaluate("String(getSelection())")
    assert selected == await page.locator(".reply").text_content()


async def test_custom_policy_does_not_cite_published_clauses(tab: Tab, server: StubServer) -> None:
    server.data.record = record_turn(*timelines.FOLDED[:3], policy=CUSTOM_POLICY)
    page = await tab.open(TURN)
    await tab.expect_text("#turn > .properties", "night")
    for citation in ("clause", "I.ii.B", "T7", "D7", "assumption 1"):
        await expect(page.locator("main")).not_to_contain_text(citation, ignore_case=True)


async def test_other_sessions_are_listed(tab: Tab, server: StubServer) -> None:
    first, started, disconnected, *_ = timelines.FOLDED
    other = {"player_id": "p9", "session_id": "s-77"}
    before = timelines.TimedEvent("player.connected", -57, other, source="/gateways/eu-2")
    server.data.record = record_turn(before, first, started, disconnected)
    page = await tab.open(TURN)
    await tab.expect_text(".outcome", "session")
    await page.get_by_text("Sessions at turn start (2)").click()
    listed = page.locator(".sessions tbody tr")
    await expect(listed.filter(has_text="s-31").locator("td")).to_contain_text(
        ["open", "2026-03-01 20:14:50"]
    )
    await expect(listed.filter(has_text="(hash)")).to_have_count(1)
    await tab.check_layout("turn-other-connection")
