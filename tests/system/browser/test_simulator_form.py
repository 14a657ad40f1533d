"""The Simulator page's form, on a real console."""

import asyncio
import re

import pytest
from playwright.async_api import BrowserContext, Page, Route, expect

from tests.system.browser.tab import Tab, open_form

pytestmark = pytest.mark.usefixtures("room")


async def simulate(page: Page) -> None:
    await page.get_by_role("button", name="Simulate").click()


async def add_event(page: Page, seconds: str, label: str) -> None:
    await page.get_by_role("button", name="Add event").click()
    await page.get_by_label("At (s)").last.fill(seconds)
    await page.get_by_label("Event type").last.select_option(label)


@pytest.mark.parametrize("locale", ["en-US", "de-DE"])
async def test_numbers_are_read_as_typed_in_any_locale(
    tab: Tab, context: BrowserContext, locale: str
) -> None:
    assert context.browser
    async with await context.browser.new_context(locale=locale) as localized:
        local = Tab(await localized.new_page(), tab.address)
        page = await open_form(local)
        await page.get_by_label("Turn time").fill("7,5")
        await page.get_by_label("Main pot").fill("2 100")
        await page.get_by_label("Side pot 1").fill("7,25")
        await simulate(page)
        await local.expect_text(".outcome", "00:00:35.500")
        await local.expect_text(".outcome", "2107.25")
        assert local.errors == []


@pytest.mark.variants
@pytest.mark.parametrize(
    ("label", "text", "message"),
    [
        ("Side pot 1", "2,100", "comma"),
        ("Side pot 1", "", "empty"),
        ("Turn time", "1,000", "1000 or 1"),
        ("To call", "$5", "without a currency sign"),
        ("Player's pot contribution", "571", "their sum, 570"),
        ("At (s)", "soon", "one number"),
    ],
)
async def test_refusal_is_shown_at_its_field_and_replaces_the_result(
    tab: Tab, label: str, text: str, message: str
) -> None:
    page = await open_form(tab)
    await simulate(page)
    await tab.expect_text(".outcome", "fold")
    field = page.get_by_label(label)
    await field.fill(text)
    await simulate(page)
    await expect(field).to_have_accessible_description(re.compile(message))
    await expect(field).to_be_focused()
    await expect(page.locator(".outcome")).to_have_count(0)
    await tab.check_layout(f"simulator-invalid-{label[:2]}")
    await field.fill("5")
    await simulate(page)
    await tab.expect_text(".outcome", "fold")
    await expect(page.locator("[aria-invalid], .field-error")).to_have_count(0)
    tab.expect_errors("422")


async def test_late_action_is_not_shown_as_the_fold(tab: Tab) -> None:
    page = await open_form(tab)
    await add_event(page, "50", "Player reconnects")
    await add_event(page, "55", "Player acts")
    await simulate(page)
    await tab.expect_text(".outcome", "fold at 00:00:48.000")
    await tab.expect_text("#result", "The action at 55 s came too late")
    await tab.check_layout("simulator-late")


async def test_discard(tab: Tab) -> None:
    page = await open_form(tab)
    await page.get_by_label("Turn type").select_option("discard")
    await page.get_by_label("Policy", exact=True).select_option("ggpoker")
    await simulate(page)
    await tab.expect_text(".outcome", "discard 7c")
    await tab.expect_text("#result", "ran under timer-only")
    await expect(page.get_by_label("Time bank")).to_be_hidden()

    await page.get_by_label("Policy", exact=True).select_option("adda52")
    await page.get_by_label("Selected in advance").fill("kd")
    await add_event(page, "2", "Player selects a card")
    await page.get_by_label("Card", exact=True).last.fill("As")
    await simulate(page)
    await tab.expect_text(".outcome", "discard Kd")
    await tab.expect_text("#result", "D6a")
    await tab.expect_text("#result", "The selection at 2 s came too late")
    await tab.check_layout("simulator-discard")


async def test_pause_that_never_ends_is_explained(tab: Tab) -> None:
    page = await open_form(tab)
    await page.get_by_label("Event type").select_option("Table is paused")
    await simulate(page)
    await tab.expect_text("#result", "paused at 5 s and never resumed")


async def test_connected_player_without_events_is_connected(tab: Tab) -> None:
    page = await open_form(tab)
    await page.locator("#steps").get_by_role("button", name="Remove").click()
    await simulate(page)
    await tab.expect_text(".outcome", "counted as connected")
    await expect(page.locator(".outcome")).not_to_contain_text("No gateway")


async def test_address_holds_the_form_and_its_result(tab: Tab) -> None:
    page = await open_form(tab)
    policy = page.get_by_label("Policy", exact=True)
    await policy.select_option("ggpoker")
    await add_event(page, "9", "Player acts")
    await simulate(page)
    await tab.expect_text(".outcome", "acted in time")
    await policy.select_option("relax")
    await page.get_by_role("button", name="Add side pot").click()
    await page.get_by_label("Side pot 2").fill("1")
    await page.get_by_role("link", name="Report").click()
    await page.wait_for_url("**/report*")

    await page.go_back()
    await expect(policy).to_have_value("relax")
    await expect(page.get_by_label("Side pot 2")).to_have_value("1")
    await page.go_back()
    await expect(policy).to_have_value("ggpoker")
    await expect(page.get_by_label("Event type").last).to_have_value("turn.acted")
    await tab.expect_text("#result", "ggpoker")


async def test_address_holds_a_scenario_file_and_its_errors(tab: Tab) -> None:
    page = await open_form(tab)
    text = f"# {'long ' * 3_000}\nscenarios: {{"
    await page.get_by_text("Use a scenario file").click()
    await page.get_by_label("Scenario YAML").fill(text)
    await page.get_by_role("button", name="Run scenarios").click()
    await tab.expect_text("#result", "invalid YAML")
    await page.reload()
    await expect(page.get_by_label("Scenario YAML")).to_have_value(text)
    await tab.expect_text("#result", "invalid YAML")
    await expect(page.locator("#error")).to_be_hidden()
    tab.expect_errors("422")


async def test_old_result_is_marked_after_an_edit_and_hidden_after_a_failure(tab: Tab) -> None:
    page = await open_form(tab)
    await simulate(page)
    await tab.expect_text(".outcome", "00:00:48.000")
    await page.get_by_label("Turn time").fill("30")
    await expect(page.locator("#result")).to_have_attribute("data-stale", re.compile("changed"))
    await tab.check_layout("simulator-edited")
    await page.route("**/api/simulate", lambda route: route.abort())
    await simulate(page)
    await expect(page.locator("#offline")).to_be_visible()
    await expect(page.locator(".outcome")).to_be_hidden()
    await page.unroute("**/api/simulate")
    await tab.expect_text(".outcome", "00:00:58.000")
    await expect(page.locator("#result[data-stale], #offline:visible")).to_have_count(0)
    tab.expect_errors("ERR_")


async def test_slow_reply_does_not_replace_a_newer_one(tab: Tab) -> None:
    page = await open_form(tab)
    held = asyncio.Queue[Route]()
    await page.route("**/api/simulate", lambda route: held.put_nowait(route))  # noqa: PLW0108
    await simulate(page)
    older = await held.get()
    await page.get_by_label("Turn time").fill("30")
    await simulate(page)
    await (await held.get()).continue_()
    await tab.expect_text(".outcome", "00:00:58.000")
    async with page.expect_event("requestfinished", lambda request: request == older.request):
        await older.continue_()
    await page.evaluate("fetch('/api/info')")  # By its end, the page has handled the older reply.
    assert "00:00:58.000" in await page.locator(".outcome").inner_text()


async def test_tournament_policy_in_a_cash_game_points_to_the_format(tab: Tab) -> None:
    page = await open_form(tab)
    await page.get_by_label("Policy", exact=True).select_option("gridpoker")
    await simulate(page)
    await tab.expect_text(".outcome", "fold")
    await tab.expect_text("#result", "ran under timer-only")
    await tab.expect_text("#result", 'Format to "Tournament"')
    await tab.check_layout("simulator-uncovered")


async def test_values_survive_a_simulation_of_another_type_of_turn(tab: Tab) -> None:
    page = await open_form(tab)
    await page.get_by_label("Side pot 1").fill("77")
    await page.get_by_label("Time bank").fill("not yet")
    await page.get_by_label("Turn type").select_option("discard")
    await page.get_by_label("Cards, from").fill("2 h 3 d")
    await simulate(page)
    await tab.expect_text(".outcome", "discard 3d")
    await page.get_by_label("Turn type").select_option("betting")
    await expect(page.get_by_label("Side pot 1")).to_have_value("77")
    await expect(page.get_by_label("Time bank")).to_have_value("not yet")
    await page.get_by_label("Time bank").fill("0")
    await simulate(page)
    await tab.expect_text(".outcome", "fold")
    await expect(page.get_by_label("Cards, from")).to_have_value("2 h 3 d")


async def test_edit_of_the_form_keeps_the_scenario_file(tab: Tab) -> None:
    page = await open_form(tab)
    text = "scenarios: [{name: a & b + c, events: [[0, turn.started]]}]"
    await page.get_by_text("Use a scenario file").click()
    await page.get_by_label("Scenario YAML").fill(text)
    await page.get_by_role("button", name="Run scenarios").click()
    await tab.expect_text(".outcome", "check")
    await page.get_by_label("Format").select_option("tournament")
    await page.reload()
    await expect(page.get_by_label("Scenario YAML")).to_have_value(text)
    await expect(page.get_by_label("Format")).to_have_value("tournament")
    await tab.expect_text("#result", "result of the scenario file")


async def test_deadline_that_was_not_reached_stands_at_its_time(tab: Tab) -> None:
    page = await open_form(tab)
    await page.get_by_label("Event type").select_option("Player acts")
    await simulate(page)
    await tab.expect_text(".timeline", "until 20 s")
    deadline = await page.locator(".timeline .deadline line").get_attribute("x1")
    ticks = page.locator(".timeline svg > text", has_text=re.compile("^20 s$"))
    assert float(deadline) == pytest.approx(float(await ticks.get_attribute("x")), abs=10)
    await tab.check_layout("simulator-acted")


async def test_pause_and_late_reconnect_are_drawn_at_their_times(tab: Tab) -> None:
    async def find_tick(seconds: int) -> float:
        tick = page.locator(".timeline svg > text", has_text=re.compile(f"^{seconds} s$"))
        return float(await tick.get_attribute("x"))

    page = await open_form(tab)
    await add_event(page, "10", "Table is paused")
    await add_event(page, "20", "Table is resumed")
    await add_event(page, "80", "Player reconnects")
    await simulate(page)
    pause = page.locator(".timeline .band", has_text="paused").locator("rect").first
    left = float(await pause.get_attribute("x"))
    right = left + float(await pause.get_attribute("width"))
    assert (left, right) == pytest.approx((await find_tick(10), await find_tick(20)), abs=1)
    reconnect = page.locator(
        ".timeline .event", has_text=re.compile("connect.* at (80|1 min 20) s")
    )
    position = float(await reconnect.locator("circle").last.get_attribute("cx"))
    assert position == pytest.approx(await find_tick(80), abs=10)
    deadlines = page.locator(".timeline .deadline", has_text="acting")
    await expect(deadlines).to_have_text(["acting until 30 s"])
    await tab.check_layout("simulator-paused")

    await page.get_by_label("At (s)").last.fill("600")
    await simulate(page)
    await tab.expect_text(".timeline", "off the scale")


async def test_uncovered_discard_has_no_path(tab: Tab) -> None:
    page = await open_form(tab)
    await page.get_by_label("Turn type").select_option("discard")
    await page.get_by_label("Variant").fill("Irish")
    await simulate(page)
    await tab.expect_text(".outcome", "left to the engine")
    await expect(page.locator("#result")).not_to_contain_text("amber")


async def test_file_opens_on_its_total_and_links_to_each_failure(tab: Tab) -> None:
    scenarios = """\
scenarios:
- {name: right, events: [[0, turn.started]], decisions: [[23, check]]}
- {name: unchecked, events: [[0, turn.started]]}
- name: wrong
  events: [[0, turn.started], [1, turn.started, {seat: 2, turn_id: h1-2, to_call: 100}]]
  decisions: [[23, check], [24, check]]
"""
    page = await open_form(tab)
    await page.get_by_text("Use a scenario file").click()
    await page.get_by_label("Scenario YAML").fill(scenarios)
    await page.get_by_role("button", name="Run scenarios").click()
    await tab.expect_text("#result > :first-child", "1 passed, 1 failed, 1 without expectations")
    await expect(page.locator("#total")).to_be_in_viewport()
    await tab.check_layout("simulator-total")
    address = page.url
    await page.locator("#total").get_by_role("link").click()
    await expect(page.get_by_role("heading", name="wrong")).to_be_focused()
    await expect(page.get_by_text("seat 2 at table t1: Decided to fold")).to_be_in_viewport()
    assert page.url == address
