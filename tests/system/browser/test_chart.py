"""The page Chart: numbers on the drawing, and the seats of a state by mouse and by keyboard."""

from __future__ import annotations

import re

from playwright.async_api import expect

from tests.support import console as worlds
from tests.system.browser.conftest import NARROW, Visit
from tests.system.browser.test_looks import looks_well_everywhere
from tests.unit.console.fake import Fake


async def test_a_click_on_a_state_lists_its_seats(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/chart")
    await page.locator('[data-state="disconnection_grace"][aria-label]').click()
    await visitor.sees("#state-title", "3 seats in the state grace")
    await expect(page.locator("#seats tbody tr")).to_have_count(3)
    await visitor.sees("#seats", "ring-101")
    await expect(page.get_by_role("button", name="grace 3")).to_have_attribute(
        "aria-pressed", "true"
    )


async def test_enter_on_a_state_lists_its_seats(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/chart")
    state = page.get_by_role("button", name="buffer: 1 seat, list them")
    await state.focus()
    await page.keyboard.press("Enter")
    await visitor.sees("#state-title", "1 seat in the state buffer")
    await visitor.sees("#seats", "ring-100")


async def test_numbers_stand_on_the_drawing_and_follow(visit: Visit, fake: Fake) -> None:
    page = await (await visit(fake.address)).open("/chart")
    await expect(page.locator(".badge-edge text", has_text="1893")).to_be_visible()
    await expect(page.locator(".badge-late")).to_have_count(0)
    fake.world.lines["grace-over"] = {"taken": 23, "late": 1}
    fake.world.late = 1
    await expect(page.locator(".badge-late text")).to_have_text(["23", "1 late"])
    await expect(page.locator(".edge.late")).to_have_count(1)
    await expect(page.locator("#summary")).to_contain_text("1 decision late")
    await expect(page.locator("#lines tbody tr").first).to_have_text(
        re.compile(r"^grace-over\s*23\s*1$")
    )


async def test_no_badge_covers_a_word_of_the_drawing(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.troubled()
    page = await (await visit(fake.address)).open("/chart")
    await page.locator(".badge-late").wait_for()
    # One that grows finds another place.
    fake.world.lines["grace-begins"] = {"taken": 12_345_678, "late": 0}
    await page.locator(".badge-edge text", has_text="12345678").wait_for()
    covered = await page.evaluate(
        """() => {
          const box = (one) => one.getBoundingClientRect();
          const words = [...document.querySelectorAll("#diagram text:not(.badges *)")].map(box);
          const badges = [...document.querySelectorAll(".badges rect")].filter((one) =>
            one.checkVisibility()).map(box);
          const touches = (a, b) => a.left < b.right && b.left < a.right
            && a.top < b.bottom && b.top < a.bottom;
          return badges.filter((badge) => words.some((word) => touches(badge, word))).length;
        }"""
    )
    assert covered == 0


async def test_no_line_of_the_drawing_runs_through_a_word(visit: Visit, fake: Fake) -> None:
    """Frames count too; and no word reaches into another or over the edge of the picture."""
    page = await (await visit(fake.address)).open("/chart")
    await page.locator("#diagram svg .graph").wait_for()
    found = await page.evaluate(
        """() => {
          const root = document.querySelector("#diagram svg");
          const words = [...root.querySelectorAll("text:not(.badges *)")].map((one) => [
            one.textContent, one.getBBox()]);
          const bad = [];
          for (const path of root.querySelectorAll("path")) {
            const hit = new Set();
            for (let at = 0; at <= path.getTotalLength(); at += 1) {
              const { x, y } = path.getPointAtLength(at);
              for (const [text, box] of words)
                if (x > box.x - 1 && x < box.x + box.width + 1 && y > box.y + 1
                  && y < box.y + box.height - 1) hit.add(text);
            }
            bad.push(...hit);
          }
          const { width, height } = root.viewBox.baseVal;
          const { e: left, f: top } = root.querySelector(".graph").transform.baseVal
            .consolidate().matrix;
          for (const [text, box] of words) {
            if (box.x < 1 - left || box.x + box.width > width - left - 1 || box.y < 1 - top
              || box.y + box.height > height - top - 1) bad.push(text);
            for (const [other, its] of words)
              if (box !== its && box.x < its.x + its.width && its.x < box.x + box.width
                && box.y < its.y + its.height - 3 && its.y < box.y + box.height - 3)
                bad.push(`${text} / ${other}`);
          }
          return bad;
        }"""
    )
    assert found == []


async def test_the_drawing_is_enlarged_on_a_phone(visit: Visit, fake: Fake) -> None:
    page = await (await visit(fake.address, NARROW)).open("/chart")
    drawing = page.locator("#diagram svg")
    await drawing.wait_for()
    before = await drawing.evaluate("one => one.getBoundingClientRect().width")
    await page.get_by_role("button", name="Larger").click()
    assert await drawing.evaluate("one => one.getBoundingClientRect().width") > 1.2 * before
    assert await page.locator("#diagram").evaluate("one => one.scrollWidth > one.clientWidth")
    await page.get_by_role("button", name="Fit the page").click()
    assert await drawing.evaluate("one => one.getBoundingClientRect().width") == before


async def test_the_drawing_follows_the_width_of_the_page(visit: Visit, fake: Fake) -> None:
    page = await (await visit(fake.address, NARROW)).open("/chart")
    drawing = page.locator("#diagram svg")
    await expect(drawing).to_have_css("width", "690px")
    await page.set_viewport_size({"width": 1280, "height": 900})
    await expect(drawing).to_have_css("width", "960px")


async def test_a_state_without_seats_says_so(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.empty()
    visitor = await visit(fake.address)
    page = await visitor.open("/chart")
    await page.get_by_role("button", name="returned 0").click()
    await visitor.sees("#seats", "No seat is in this state.")
    await visitor.sees("#lines", "None yet.")


async def test_the_chart_is_never_green_when_something_is_wrong(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/chart")
    await visitor.sees("#summary", "All is well.")
    await visitor.sees("#link", "live")
    fake.world = worlds.cut_off()
    await visitor.sees("#summary", "Cut off from the broker: this is how it was. 1 problem, told")
    await visitor.sees("#problems", "The broker cannot be reached since")
    await visitor.sees("#link", re.compile(r"^cut off since \d\d:\d\d:\d\d UTC$"))
    await expect(page.locator("#summary")).to_have_class("box summary bad")
    await looks_well_everywhere(visitor, "chart-cut-off")
    fake.world = worlds.beginning()
    await visitor.sees("#summary", "Not all is known yet. Still reading the journals")
    await expect(page.locator("#summary")).to_have_class(re.compile(r"summary\s*$"))
    fake.world = worlds.usual()
    fake.world.behind = 7.5
    await visitor.sees("#summary", "This console is 7.5 s behind; the service may be further.")
    fake.world = worlds.deserted()
    await visitor.sees("#summary", "Nobody decides: no worker is there.")


async def test_the_legend_is_no_data(visit: Visit, fake: Fake) -> None:
    page = await (await visit(fake.address)).open("/chart")
    legend = await page.get_by_role("list", name="How the drawing is marked").inner_text()
    assert not re.search(r"\d", legend.replace("1 s", ""))


async def test_what_was_late_an_hour_ago_is_told_and_no_alarm(visit: Visit, fake: Fake) -> None:
    fake.world.lines["grace-over"] = {"taken": 23, "late": 2}
    fake.world.late = 2
    visitor = await visit(fake.address)
    page = await visitor.open("/chart")
    await visitor.sees("#summary", "2 decisions late by more than 1 s, none in the last 10 minutes")
    await expect(page.locator("#summary")).to_have_class("box summary good")
    fake.world.recent_late = 1
    await expect(page.locator("#summary")).to_have_class("box summary bad")
    await visitor.sees("#problems", "1 of 20 decisions of the last 10 minutes")


async def test_a_change_that_was_noticed_late_is_no_late_decision(visit: Visit, fake: Fake) -> None:
    """Both pages say the same of the same hour."""
    fake.world.lines["silent-money-in-pot:acting"] = {"taken": 12, "late": 1}
    visitor = await visit(fake.address)
    await visitor.open("/chart")
    await visitor.sees("#summary", "1 of them noticed more than 1 s late; no decision late.")
    await visitor.open("/now")
    await visitor.sees("#decisions", "none later than 1 s")
