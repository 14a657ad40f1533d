"""The Try it page."""

from __future__ import annotations

from playwright.async_api import Page, expect

from tests.system.browser.server import SCENARIO, StubServer
from tests.system.browser.tab import Tab, open_form


async def play(page: Page) -> None:
    await page.get_by_role("button", name="Play this turn").click()
    await expect(page.locator("#came")).to_contain_text("Folded at")


async def test_form_values_are_submitted(tab: Tab, server: StubServer) -> None:
    page = await open_form(tab)
    await page.get_by_label("To call").fill("0.50")
    await page.get_by_label("His in the pot").fill("1.00")
    await page.get_by_label("Pots").fill("4.50, 1.20")
    await page.get_by_label("Big blind").fill("1.00")
    await page.get_by_label("When the turn begins he is").select_option("away")
    await page.get_by_role("button", name="Add a step").click()
    await page.keyboard.type("")
    await page.get_by_label("What happens").nth(1).select_option("he acts")
    await play(page)
    (asked,) = server.tried
    assert asked["form"] == {
        "policy": "adda52",
        "format": "cash",
        "kind": "betting",
        "variant": None,
        "to_call": "0.50",
        "contributed": "1.00",
        "pots": ["4.50", "1.20"],
        "big_blind": "1.00",
        "turn_seconds": 20,
        "time_bank_seconds": 0,
        "connected": False,
        "steps": [{"at": 5, "say": "player.disconnected"}, {"at": 10, "say": "turn.acted"}],
    }


async def test_result_has_timeline_path_and_scenario(tab: Tab, server: StubServer) -> None:
    page = await open_form(tab)
    await play(page)
    await expect(page.locator("#came-title")).to_be_focused()
    await expect(page.locator("#came .timeline svg")).to_be_visible()
    await page.locator("#came .badge-step").first.wait_for()
    await expect(page.get_by_label("Save it as a file")).to_have_value(SCENARIO)
    assert server.tried[0]["form"]["pots"] == [450, 120]


async def test_copy_scenario(tab: Tab) -> None:
    page = await open_form(tab)
    await page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    await play(page)
    await page.get_by_role("button", name="Copy as scenario").click()
    await expect(page.locator("#came")).to_contain_text("Copied.")
    assert await page.evaluate("navigator.clipboard.readText()") == SCENARIO


async def test_copy_falls_back_to_selection(tab: Tab) -> None:
    page = await open_form(tab)
    await page.evaluate("Object.defineProperty(navigator, 'clipboard', {value: undefined})")
    await play(page)
    await page.get_by_role("button", name="Copy as scenario").click()
    await expect(page.locator("#came")).to_contain_text("press Ctrl+C")
    selected = "item => item.value.slice(item.selectionStart, item.selectionEnd)"
    assert await page.locator("#scenario").evaluate(selected) == SCENARIO


async def test_file_with_several_scenarios(tab: Tab, server: StubServer) -> None:
    page = await open_form(tab)
    await page.get_by_text("Or play a scenario file").click()
    await page.get_by_label("The text of a file").fill(SCENARIO)
    await page.get_by_role("button", name="Play the scenarios").click()
    await expect(page.locator("#came")).to_contain_text("Passed: all came as the scenario expects.")
    await expect(page.locator("#came")).to_contain_text("decisions: expected none, one came")
    await expect(page.locator("#came .timeline")).to_have_count(2)
    assert server.tried == [{"scenario": SCENARIO}]


async def test_file_errors_are_shown(tab: Tab) -> None:
    page = await tab.open("/try")
    await page.get_by_text("Or play a scenario file").click()
    await page.get_by_label("The text of a file").fill("broken")
    await page.get_by_role("button", name="Play the scenarios").click()
    await tab.expect_text("#came", "line 1: invalid")
    await expect(page.locator("#fault")).to_be_hidden()
    tab.expect_errors("422")


async def test_form_errors_are_shown_at_their_fields(tab: Tab) -> None:
    page = await tab.open("/try")
    await page.locator("#policy option").first.wait_for(state="attached")
    await page.get_by_label("To call").fill("-1")
    await page.get_by_role("button", name="Play this turn").click()
    await tab.expect_text("#came", "form.to_call: must not be negative")
    field = page.get_by_label("To call")
    await expect(field).to_have_accessible_description("must not be negative")
    await expect(field).to_have_attribute("aria-invalid", "true")
    await expect(page.get_by_label("At, s")).to_have_accessible_description("is too late")
    await expect(page.get_by_label("Policy", exact=True)).to_have_accessible_description(
        "is unknown"
    )
    await field.fill("1")
    await play(page)
    await expect(page.locator(".field-fault")).to_have_count(0)
    await expect(page.locator("[aria-invalid]")).to_have_count(0)
    tab.expect_errors("422")


async def test_refusals_are_shown(tab: Tab, server: StubServer) -> None:
    server.refused = [{"at": 12.5, "code": "unknown-turn", "detail": "no turn of this id is open"}]
    page = await tab.open("/try")
    await page.locator("#policy option").first.wait_for(state="attached")
    await play(page)
    await tab.expect_text("#came", "at 12.5 s: unknown-turn: no turn of this id is open")


async def test_only_betting_turns_have_amounts(tab: Tab) -> None:
    page = await open_form(tab)
    await page.get_by_label("Kind of turn").select_option("draw")
    await expect(page.locator("#money")).to_be_hidden()
    await page.get_by_label("Kind of turn").select_option("betting")
    await expect(page.locator("#money")).to_be_visible()
