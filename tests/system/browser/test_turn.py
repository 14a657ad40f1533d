"""The Turn page."""

from __future__ import annotations

from playwright.async_api import expect

from tests.support import histories
from tests.support.console.records import STORM_POLICY, record_turn
from tests.system.browser.server import StubServer
from tests.system.browser.tab import TURN, Tab


async def test_search_by_table_and_hand(tab: Tab) -> None:
    page = await tab.open("/turn?table=t1&hand=h77")
    await tab.expect_text("#results", "1 turn of t1 h77")
    await expect(page.get_by_role("searchbox")).to_have_value("t1 h77")
    await tab.expect_text("#told", "1 turn found")


async def test_pagination(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/turn?q=many")
    await tab.expect_text("#results", "The latest 50 turns of many. There are more;")
    await tab.check_layout("search-many")
    await page.get_by_role("link", name="Older turns").click()
    await tab.expect_text("#results", "50 older turns of many. There are more;")
    await page.get_by_role("link", name="Older turns").click()
    await tab.expect_text("#results", "20 older turns of many. The audit holds nothing older.")
    await expect(page.get_by_role("link", name="Older turns")).to_have_count(0)
    await tab.expect_text("#results", "m119")
    last = page.url
    await page.get_by_role("link", name="Newer turns").click()
    await tab.expect_text("#results", "m50")
    await page.get_by_role("link", name="Newer turns").click()
    await tab.expect_text("#results", "The latest 50 turns of many.")
    assert page.url.endswith("/turn?q=many")
    other = Tab(await page.context.new_page(), server.address)
    page = await other.open(last.removeprefix(server.address))
    await other.expect_text("#results", "m119")
    await page.get_by_role("link", name="The latest turns").click()
    await other.expect_text("#results", "The latest 50 turns of many.")


async def test_empty_search_can_continue(tab: Tab) -> None:
    page = await tab.open("/turn?q=nobody")
    await tab.expect_text("#results", "Nothing found for nobody. Looked back to 20")
    await page.get_by_role("link", name="Look further back").click()
    await tab.expect_text(
        "#results", "Nothing older found for nobody. The audit holds nothing older."
    )


async def test_timeline_is_to_scale(tab: Tab) -> None:
    page = await tab.open(TURN)
    acting, buffer, grace = (
        page.locator(f".timeline rect.state-{state}")
        for state in ("acting", "buffer", "disconnection_grace")
    )
    widths = [float(await item.get_attribute("width") or 0) for item in (acting, buffer, grace)]
    seconds = [20 - 0.012, 3, 25]
    scales = [width / span for width, span in zip(widths, seconds, strict=True)]
    assert max(scales) / min(scales) < 1.01
    lines = page.locator(".timeline .word line")
    said, heard = [float(await lines.nth(2).get_attribute(x) or 0) for x in ("x1", "x2")]
    deadline = float(await page.locator(".timeline .decision line").first.get_attribute("x1") or 0)
    assert said < deadline < heard


async def test_history_entries(tab: Tab) -> None:
    page = await tab.open(TURN)
    entries = page.locator(".entries > li")
    await expect(entries).to_have_count(10)
    await expect(entries.nth(2)).to_contain_text("6.790 s")
    await expect(entries.nth(2)).to_contain_text("reached the broker 20:15:07.040, 40 ms later")
    await expect(entries.nth(5)).to_contain_text("Decided: fold by the rule grace-expired")
    await expect(entries.nth(5)).to_contain_text("decided 20:15:48.253: 3 ms after")


async def test_path_is_marked_in_the_diagram(tab: Tab) -> None:
    page = await tab.open(TURN)
    await page.locator(".badge-step").first.wait_for()
    taken = await page.eval_on_selector_all(
        ".taken", "all => all.map((item) => item.dataset.lines.split(' ')).flat()"
    )
    assert {"turn-begins", "buffer-begins:acting", "grace-begins", "grace-over"} <= set(taken)
    visited = await page.eval_on_selector_all(".visited", "all => all.map((o) => o.dataset.state)")
    assert {"acting", "buffer", "disconnection_grace", "auto_action"} <= set(visited)
    assert "returned" not in visited


async def test_open_turn_updates_when_it_closes(tab: Tab, server: StubServer) -> None:
    server.data.is_open = True
    await tab.open("/turn?q=p9")
    await tab.expect_text("#results", "open, since")
    await tab.open(TURN)
    await tab.expect_text("#turn", "This turn is open.")
    await tab.expect_text(
        "#turn .facts-of", "Handh7001Turnh7001-2Policyadda52Open since2026-03-01 20:15"
    )
    server.data.is_open = False
    await tab.expect_text(".answer", "Folded at 20:15:48.250")


async def test_unknown_turn(tab: Tab) -> None:
    await tab.open("/turn?table=t1&turn=nobody")
    await tab.expect_text("#fault", "This turn is not known.")
    await tab.expect_text("#fault", "Search for its hand.")
    tab.expect_errors("404")


async def test_custom_policy_does_not_cite_published_clauses(tab: Tab, server: StubServer) -> None:
    server.data.record = record_turn(*histories.FOLDED[:3], policy=STORM_POLICY)
    page = await tab.open(TURN)
    await tab.expect_text(".answer", "A rule of the policy night.")
    await tab.expect_text(".answer", "so the decision was held for")
    await expect(page.locator(".timeline .hold")).to_have_count(1)
    await expect(page.locator(".timeline .hold text")).to_have_text("held by a storm")
    details = await page.locator("main").inner_text()
    for point in ("published", "I.ii.B", "T7", "D7", "reading 1"):
        assert point not in details, point
    await tab.check_layout("turn-held")


async def test_other_sessions_are_listed(tab: Tab, server: StubServer) -> None:
    first, begins, lost, *_ = histories.FOLDED
    other = {"player_id": "p9", "session_id": "s-77"}
    before = histories.TimedEvent("player.connected", -57, other, source="/gateways/eu-2")
    server.data.record = record_turn(before, first, begins, lost)
    page = await tab.open(TURN)
    await tab.expect_text(".answer", "but another connection of his (session")
    await page.get_by_text("His connections when the turn began: 2").click()
    listed = page.locator("#turn details li")
    await expect(listed.filter(has_text="s-31, open since 2026-03-01 20:14:50")).to_have_count(1)
    await expect(listed.filter(has_text="(a digest of its id, which")).to_have_count(1)
    await tab.check_layout("turn-other-connection")
