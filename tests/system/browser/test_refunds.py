"""The list of turns to refund, after a gateway's crash, an engine's crash and a deploy."""

import csv
from dataclasses import replace

import pytest
from playwright.async_api import expect

from actors.broker.memory import MemoryTransport
from statecharts.base.time import SECOND
from tests.support.audit import publish
from tests.support.holds import SPARE
from tests.support.timelines import NEW_SESSION, START, play_by_arrival
from tests.support.turn_events import FIRST, act, beat, close, join, reset, start

FOLDED = act(99, FIRST, "fold", "decision")
TABLES = {
    "crash": [beat(-20, 22), FOLDED],
    "=engine": [act(5, FIRST, "call"), start(40, "again"), act(63.1, "again", "fold", "decision")],
    "gone before the deploy": [close(2), reset(9), FOLDED],
    "back after the deploy": [reset(9), join(11, NEW_SESSION), act(12, FIRST, "call")],
}


def play(table, events):
    events = [SPARE, join(-30), start(0), *events]
    return play_by_arrival(
        *(replace(each, subject=each.subject.replace("t1", table)) for each in events)
    )


async def test_list_marks_each_loss_and_can_be_downloaded(tab, room):
    connection = await MemoryTransport(room.harness.broker).connect()
    for table, events in TABLES.items():
        await publish(connection, play(table, events))
    await room.archive()

    page = await tab.open("/turn?at_fault=1&since=2026-03-01T20:15Z&until=2026-03-01T20:15:30Z")
    await tab.expect_text("#results", "Not listed: 2 turns")
    await page.get_by_label("To (UTC)").fill("2026-03-01 20:20")
    await page.get_by_role("button", name="Search").click()
    await tab.expect_text("#results h2", "3 turns found so far: 1 certain, 2 possible")
    await tab.expect_text("#results", "may still have been running")
    await expect(page.get_by_text("Certain fault")).to_have_count(1)
    await expect(page.get_by_text("Possible fault")).to_have_count(2)
    await tab.check_layout("turn-refunds")

    async with page.expect_download() as download:
        await page.get_by_role("link", name="Download as CSV").click()
    assert (await download.value).suggested_filename == "turns-incomplete.csv"
    text = (await (await download.value).path()).read_text("utf-8-sig")
    rows = csv.DictReader(text.splitlines())
    assert {row["table_id"]: row["certainty"] for row in rows} == {
        "crash": "possible",
        "'=engine": "certain",
        "gone before the deploy": "possible",
    }


async def test_period_of_an_incident_does_not_deny_its_later_losses(tab, room):
    await publish(await MemoryTransport(room.harness.broker).connect(), play("t1", TABLES["crash"]))
    room.harness.clock.advance(START + 3600 * SECOND - room.harness.clock.now())
    await room.harness.advance(1)
    await room.archive()

    period = "at_fault=1&since=2026-03-01T20:15Z&until=2026-03-01T20:15:30Z"
    page = await tab.open(f"/turn?{period}")
    await tab.expect_text("#results", "Not listed: 1 turn")
    await expect(page.locator("#result-notices .notice")).to_have_count(1)
    await tab.check_layout("turn-refunds-later")
    download = await page.request.get(f"{tab.address}/api/turns.csv?{period}")
    assert "turns-incomplete.csv" in download.headers["content-disposition"]


@pytest.mark.usefixtures("room")
async def test_recent_empty_list_does_not_blame_the_console(tab):
    page = await tab.open("/overview")
    await tab.expect_text("#losses", "None so far")
    await page.get_by_role("link", name="List these turns").click()
    await tab.expect_text("#results", "No match")
    await expect(page.locator("#result-notices .notice")).to_have_count(1)

    await page.get_by_label("To (UTC)").fill("2026-03-01 12:05")
    await page.get_by_role("button", name="Search").click()
    await tab.expect_text("#results", "may still have been running")
    await expect(page.locator("#result-notices .notice")).to_have_count(1)
    await tab.check_layout("turn-refunds-recent")


@pytest.mark.variants
@pytest.mark.parametrize("has_spare", [False, True], ids=["only-gateway", "one-of-two"])
async def test_overview_leads_to_every_victim_of_a_crash(tab, room, has_spare):
    harness = room.harness
    crashing = {"source": "/gateway/a"}
    if has_spare:
        await harness.start_spare_gateway()
    await harness.publish("gateway.heartbeat", {"ttl_seconds": 2}, key="all", attributes=crashing)
    players = ["p1", "p2", "p3"]
    for player in players:
        session = {"player_id": player, "session_id": player}
        seat = f"table-{player}/1"
        await harness.publish("player.connected", session, subject=seat, attributes=crashing)
        await harness.start_turn(subject=seat, player_id=player, turn_seconds=2, contributed=0)
    await harness.advance(10)
    await harness.start_spare_gateway()
    await harness.advance(30)
    await room.archive()

    page = await tab.open("/overview")
    await tab.expect_text("#losses", "3 turns: 0 certain, 3 possible")
    await tab.check_layout("overview-losses")
    await page.get_by_role("link", name="List these turns").click()
    await tab.expect_text("#results h2", "3 turns found so far")
    for player in players:
        await tab.expect_text("#result-table", f"table-{player}")
    async with page.expect_download() as download:
        await page.get_by_role("link", name="Download as CSV").click()
    assert (await download.value).suggested_filename == "turns-so-far.csv"
