"""The page Turn: from a player's complaint to the answer, by addresses that can be shared."""

from __future__ import annotations

from playwright.async_api import expect

from tests.support import console as worlds
from tests.support import histories as stories
from tests.system.browser.conftest import Visit
from tests.system.browser.test_looks import looks_well_everywhere
from tests.unit.console.fake import Fake

TURN = "/turn?table=t1&turn=h77-12"


async def test_from_a_search_to_the_answer(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/turn")
    await expect(page.get_by_role("searchbox")).to_be_focused()
    await page.keyboard.type("p9")
    await page.keyboard.press("Enter")
    await visitor.sees("#results", "1 turn of p9")
    assert page.url.endswith("/turn?q=p9")
    assert await page.title() == "p9 - Turn - seatwarden"
    await page.get_by_role("link", name="h77-12").click()
    await visitor.sees(".answer", "Folded at 20:15:48.250: the grace was over.")
    assert page.url.endswith(TURN)


async def test_a_search_that_takes_long_is_seen_to_be_on(visit: Visit, fake: Fake) -> None:
    fake.pause.clear()
    visitor = await visit(fake.address)
    await visitor.open("/turn?q=p9")
    await visitor.sees("#results", "Searching for p9 ...")
    fake.pause.set()
    await visitor.sees("#results", "1 turn of p9")


async def test_nothing_found_says_what_to_do(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    await visitor.open("/turn?q=P9")
    await visitor.sees("#results", "Nothing found for P9")
    await visitor.sees("#results", "Ids must be exact")


async def test_older_turns_are_reached_page_by_page_and_back(visit: Visit, fake: Fake) -> None:
    fake.world.many = 120
    visitor = await visit(fake.address)
    page = await visitor.open("/turn?q=many")
    await visitor.sees("#results", "The latest 50 turns of many. There are more;")
    await looks_well_everywhere(visitor, "search-many")
    await page.get_by_role("link", name="Older turns").click()
    await visitor.sees("#results", "50 older turns of many. There are more;")
    await page.get_by_role("link", name="Older turns").click()
    await visitor.sees("#results", "20 older turns of many. The audit holds nothing older.")
    await expect(page.get_by_role("link", name="Older turns")).to_have_count(0)
    await visitor.sees("#results", "m119")
    last = page.url
    await page.get_by_role("link", name="Newer turns").click()
    await visitor.sees("#results", "m50")
    await page.get_by_role("link", name="Newer turns").click()
    await visitor.sees("#results", "The latest 50 turns of many.")
    assert page.url.endswith("/turn?q=many")
    # Somebody else, who was sent the address.
    other = await visit(fake.address)
    page = await other.open(last.removeprefix(fake.address))
    await other.sees("#results", "m119")
    await page.get_by_role("link", name="The latest turns").click()
    await other.sees("#results", "The latest 50 turns of many.")


async def test_where_nothing_is_found_it_can_look_further_back(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/turn?q=nobody")
    await visitor.sees("#results", "Nothing found for nobody. Looked back to 20")
    await page.get_by_role("link", name="Look further back").click()
    await visitor.sees("#results", "Nothing older found for nobody. The audit holds nothing older.")


async def test_a_turn_is_drawn_to_scale(visit: Visit, fake: Fake) -> None:
    page = await (await visit(fake.address)).open(TURN)
    acting, buffer, grace = (
        page.locator(f".timeline rect.state-{state}")
        for state in ("acting", "buffer", "disconnection_grace")
    )
    widths = [float(await one.get_attribute("width") or 0) for one in (acting, buffer, grace)]
    seconds = [20 - 0.012, 3, 25]
    scales = [width / span for width, span in zip(widths, seconds, strict=True)]
    assert max(scales) / min(scales) < 1.01
    # The word of his return: said before the deadline, heard after it.
    lines = page.locator(".timeline .word line")
    said, heard = [float(await lines.nth(2).get_attribute(x) or 0) for x in ("x1", "x2")]
    deadline = float(await page.locator(".timeline .decision line").first.get_attribute("x1") or 0)
    assert said < deadline < heard


async def test_a_turn_is_told_in_words_too(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open(TURN)
    entries = page.locator(".entries > li")
    await expect(entries).to_have_count(10)
    await expect(entries.nth(2)).to_contain_text("6.790 s")
    await expect(entries.nth(2)).to_contain_text("reached the broker 20:15:07.040, 40 ms later")
    await expect(entries.nth(5)).to_contain_text("Decided: fold by the rule grace-expired")
    await expect(entries.nth(5)).to_contain_text("decided 20:15:48.253: 3 ms after")


async def test_the_path_is_marked_in_the_chart(visit: Visit, fake: Fake) -> None:
    page = await (await visit(fake.address)).open(TURN)
    await page.locator(".badge-step").first.wait_for()
    taken = await page.eval_on_selector_all(
        ".taken", "all => all.map((one) => one.dataset.lines.split(' ')).flat()"
    )
    assert {"turn-begins", "away-money-in-pot:acting", "grace-begins", "grace-over"} <= set(taken)
    visited = await page.eval_on_selector_all(".visited", "all => all.map((o) => o.dataset.state)")
    assert {"acting", "buffer", "disconnection_grace", "auto_action"} <= set(visited)
    assert "returned" not in visited


async def test_an_open_turn_is_found(visit: Visit, fake: Fake) -> None:
    fake.world.open_until_asked = 1
    visitor = await visit(fake.address)
    await visitor.open("/turn?q=p9")
    await visitor.sees("#results", "open, since 2026-03-01 20:")
    await visitor.sees("#results", "nothing yet: it is open")


async def test_an_open_turn_is_told_when_it_closes(visit: Visit, fake: Fake) -> None:
    fake.world.open_until_asked = 3
    visitor = await visit(fake.address)
    await visitor.open(TURN)
    await visitor.sees("#turn", "This turn is open.")
    await visitor.sees(
        "#turn .facts-of", "Handh7001Turnh7001-2Policyadda52Open since2026-03-01 20:15"
    )
    await visitor.sees(".answer", "Folded at 20:15:48.250")


async def test_an_unknown_turn_says_what_to_do(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    await visitor.open("/turn?table=t1&turn=nobody")
    await visitor.sees("#fault", "This turn is not known.")
    await visitor.sees("#fault", "Search for its hand.")
    assert all("404" in fault for fault in visitor.faults)
    visitor.faults.clear()


async def test_a_server_that_is_gone_is_told(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/try")
    await page.locator("#policy option").first.wait_for(state="attached")
    await fake.stop()
    await page.get_by_role("button", name="Play this turn").click()
    await visitor.sees("#fault", "The server does not answer.")
    await fake.start()
    await page.get_by_role("button", name="Play this turn").click()
    await visitor.sees("#came", "Folded at")
    await expect(page.locator("#fault")).to_be_hidden()
    assert all("ERR_" in fault for fault in visitor.faults)
    visitor.faults.clear()


async def test_a_rooms_own_policy_is_not_called_the_published_one(visit: Visit, fake: Fake) -> None:
    fake.world.record = worlds.record_of(*stories.FOLDED[:3], policy=worlds.NIGHT)
    visitor = await visit(fake.address)
    page = await visitor.open(TURN)
    await visitor.sees(".answer", "A rule of the policy night.")
    await visitor.sees(".answer", "so the decision was held for")
    await expect(page.locator(".timeline .hold")).to_have_count(1)
    await expect(page.locator(".timeline .hold text")).to_have_text("held by a storm")
    told = await page.locator("main").inner_text()
    for point in ("published", "I.ii.B", "T7", "D7", "reading 1"):
        assert point not in told, point
    await looks_well_everywhere(visitor, "turn-held")


async def test_his_other_connection_is_named(visit: Visit, fake: Fake) -> None:
    first, begins, lost, *_ = stories.FOLDED
    other = {"player_id": "p9", "session_id": "s-77"}
    before = stories.Told("player.connected", -57, other, source="/gateways/eu-2")
    fake.world.record = worlds.record_of(before, first, begins, lost)
    visitor = await visit(fake.address)
    page = await visitor.open(TURN)
    await visitor.sees(".answer", "but another connection of his (session")
    await page.get_by_text("His connections when the turn began: 2").click()
    listed = page.locator("#turn details li")
    await expect(listed.filter(has_text="s-31, open since 2026-03-01 20:14:50")).to_have_count(1)
    await expect(listed.filter(has_text="(a digest of its id, which")).to_have_count(1)
    await looks_well_everywhere(visitor, "turn-other-connection")


async def test_an_address_with_table_and_hand_is_searched_for(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/turn?table=t1&hand=h77")
    await visitor.sees("#results", "1 turn of t1 h77")
    await expect(page.get_by_role("searchbox")).to_have_value("t1 h77")
    await visitor.sees("#told", "1 turn found")
