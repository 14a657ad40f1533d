"""The Simulator page."""

from playwright.async_api import Page, expect

from tests.system.browser.server import SCENARIO, StubServer
from tests.system.browser.tab import Tab, open_form


async def simulate(page: Page) -> None:
    await page.get_by_role("button", name="Simulate").click()
    await expect(page.locator("#result")).to_contain_text("Folded")


async def test_result_has_timeline_path_and_scenario(tab: Tab, server: StubServer) -> None:
    page = await open_form(tab)
    await simulate(page)
    await expect(page.locator("#result-title")).to_be_focused()
    await expect(page.locator("#result .timeline svg")).to_be_visible()
    await page.locator("#result .badge-step").first.wait_for()
    await expect(page.get_by_label("Scenario file for")).to_have_value(SCENARIO)
    assert server.simulations[0]["form"]["pots"] == ["450", "120"]


async def test_copy_scenario(tab: Tab) -> None:
    page = await open_form(tab)
    await page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    await simulate(page)
    await page.get_by_role("button", name="Copy").click()
    await expect(page.locator("#result")).to_contain_text("Copied")
    assert await page.evaluate("navigator.clipboard.readText()") == SCENARIO


async def test_copy_falls_back_to_selection(tab: Tab) -> None:
    page = await open_form(tab)
    await page.evaluate("Object.defineProperty(navigator, 'clipboard', {value: undefined})")
    await simulate(page)
    await page.get_by_role("button", name="Copy").click()
    await expect(page.locator("#result")).to_contain_text("Ctrl+C")
    selected = "item => item.value.slice(item.selectionStart, item.selectionEnd)"
    assert await page.locator("#export").evaluate(selected) == SCENARIO


async def test_file_with_several_scenarios(tab: Tab, server: StubServer) -> None:
    page = await open_form(tab)
    await page.get_by_text("Use a scenario file").click()
    await page.get_by_label("Scenario YAML").fill(SCENARIO)
    await page.get_by_role("button", name="Run scenarios").click()
    await expect(page.locator("#result")).to_contain_text("Passed")
    await expect(page.locator("#result")).to_contain_text("decisions: expected none, got one")
    await expect(page.locator("#result .timeline")).to_have_count(2)
    assert server.simulations == [{"scenario": SCENARIO}]


async def test_refusals_are_shown(tab: Tab, server: StubServer) -> None:
    server.refusals = [{"at": 12.5, "code": "unknown-turn", "detail": "no such turn"}]
    page = await open_form(tab)
    await simulate(page)
    await tab.expect_text("#result", "unknown-turn at 12.5 s: no such turn")


async def test_only_betting_turns_have_amounts(tab: Tab) -> None:
    page = await open_form(tab)
    await page.get_by_label("Turn type").select_option("draw")
    await expect(page.locator("#amounts")).to_be_hidden()
    await page.get_by_label("Turn type").select_option("betting")
    await expect(page.locator("#amounts")).to_be_visible()
