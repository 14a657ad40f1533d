"""Sessions in the browser, and protection against script injection."""

from urllib.parse import urlencode

import pytest
from playwright.async_api import expect

from tests.support.console.client import TOKEN
from tests.system.browser import samples
from tests.system.browser.server import StubServer
from tests.system.browser.tab import OPEN_PAGE, PHONE, Tab

IMAGE, SCRIPT, _, INVISIBLE, _, _ = samples.HOSTILE


async def test_sign_in_and_sign_out_of_all_tabs(tab: Tab, server: StubServer) -> None:
    server.set_token(TOKEN)
    page = await tab.open("/dead-letters")
    await tab.sign_in("wrong")
    await expect(page.locator("#invalid")).to_be_visible()
    await tab.sign_in(TOKEN)
    await expect(page).to_have_url(f"{tab.address}/dead-letters")
    other = await page.context.new_page()
    await other.goto(f"{tab.address}/turn")
    await expect(other.get_by_role("button", name="Sign out")).to_be_visible()
    await page.get_by_role("button", name="Sign out").click()
    for signed_out in (page, other):
        await expect(signed_out.locator("#signed-out")).to_be_visible()
    assert await page.context.cookies() == []


async def test_failed_sign_out_is_reported(tab: Tab, server: StubServer) -> None:
    server.set_token(TOKEN)
    page = await tab.open("/turn")
    await tab.sign_in(TOKEN)
    await page.get_by_role("button", name="Sign out").wait_for()
    await server.stop()
    await page.get_by_role("button", name="Sign out").click()
    await tab.expect_text("#error", "still signed in")
    tab.expect_errors("ERR_")


async def test_expired_session_is_reported(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/overview?x=1")
    await tab.expect_text("#status", "Live")
    server.set_token(TOKEN)
    await tab.expect_text("#offline", "Session expired")
    await expect(page.locator("#offline")).not_to_contain_text("Trying again")
    await expect(page).to_have_title("(!) Signed out - Overview - seatwarden")
    await tab.expect_text("#status", "Signed out")
    link = page.get_by_role("link", name="Sign in")
    await expect(link).to_have_attribute("href", "/sign-in?next=%2Foverview%3Fx%3D1")
    await tab.check_layout("overview-signed-out")
    server.set_token(None)
    await expect(page.locator("#offline")).to_be_hidden()
    await expect(page).to_have_title("Overview - seatwarden")
    tab.expect_errors("401")


async def assert_not_executed(tab: Tab) -> None:
    page = tab.page
    assert await page.evaluate("window.hit") is None
    assert await page.locator("main img, main script, main b, footer img").count() == 0
    assert await page.evaluate("[...document.scripts].every((item) => item.src)")
    text = await page.locator("body").inner_text()
    assert not set(text) & set("\u202e\u2066\u200b\x1b")


@pytest.mark.parametrize("name", ["overview", "chart", "report", "dead-letters"])
async def test_injection_in_api_data(tab: Tab, server: StubServer, name: str) -> None:
    server.data = samples.hostile()
    await tab.page.set_viewport_size(PHONE)
    await OPEN_PAGE[name](tab)
    await tab.expect_text("main", SCRIPT)
    await assert_not_executed(tab)
    await tab.check_layout(f"hostile-{name}")


async def test_injection_in_a_turn_record(tab: Tab, server: StubServer) -> None:
    server.data = samples.hostile()
    await tab.page.set_viewport_size(PHONE)
    page = await tab.open("/turn")
    for id_ in ("table_id", "hand_id", "player_id", "turn_id"):
        await page.get_by_role("searchbox").fill(server.data.record[id_])
        await page.keyboard.press("Enter")
        await tab.expect_text("#results", "1 turn found")
        await assert_not_executed(tab)
    await page.locator("#results a").first.click()
    await page.locator(".outcome").wait_for()
    await page.locator(".badges").wait_for(state="attached")
    await assert_not_executed(tab)
    await tab.check_layout("hostile-turn")


async def test_injection_in_the_url(tab: Tab) -> None:
    await tab.page.set_viewport_size(PHONE)
    for text in samples.HOSTILE:
        await tab.open("/turn?" + urlencode({"q": text}))
        await tab.expect_text("#results", "0 turns found")
        await assert_not_executed(tab)


async def test_injection_in_the_form(tab: Tab, server: StubServer) -> None:
    server.data = samples.hostile()
    await tab.page.set_viewport_size(PHONE)
    page = await tab.open("/simulator")
    await page.locator("#policy option").first.wait_for(state="attached")
    await page.get_by_label("Turn type").select_option("discard")
    await page.get_by_label("Variant").fill(IMAGE)
    await page.get_by_role("button", name="Simulate").click()
    await page.locator("#result .outcome").wait_for()
    await assert_not_executed(tab)
    assert server.simulations[0]["form"]["policy"] == IMAGE
    await tab.check_layout("hostile-simulator")


async def test_invisible_characters_are_escaped(tab: Tab, server: StubServer) -> None:
    server.data.seats = [{**samples.seat(1), "player_id": INVISIBLE}]
    await tab.open("/overview")
    await tab.expect_text(".seats", "\\u{202e}gnp.exe\\u{2066}\\u{200b}\\u{1b}[31m\\u{0}")
