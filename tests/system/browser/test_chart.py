"""The Chart page."""

from __future__ import annotations

import re

from playwright.async_api import expect

from tests.system.browser import samples
from tests.system.browser.server import StubServer
from tests.system.browser.tab import PHONE, Tab


async def test_clicking_a_state_lists_its_seats(tab: Tab) -> None:
    page = await tab.open("/chart")
    await page.locator('[data-state="disconnection_grace"][aria-label]').click()
    await tab.expect_text("#state-title", "3 seats in the state grace")
    await expect(page.locator("#seats tbody tr")).to_have_count(3)
    await tab.expect_text("#seats", "ring-101")
    await expect(page.get_by_role("button", name="grace 3")).to_have_attribute(
        "aria-pressed", "true"
    )


async def test_state_without_seats(tab: Tab, server: StubServer) -> None:
    server.data = samples.Dataset()
    page = await tab.open("/chart")
    await page.get_by_role("button", name="returned 0").click()
    await tab.expect_text("#seats", "No seat is in this state.")
    await tab.expect_text("#lines", "None yet.")


async def test_transition_counts_update(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/chart")
    await expect(page.locator(".badge-edge text", has_text="1893")).to_be_visible()
    await expect(page.locator(".badge-late")).to_have_count(0)
    server.data.lines["grace-over"] = {"taken": 23, "late": 1}
    server.data.late = 1
    await expect(page.locator(".badge-late text")).to_have_text(["23", "1 late"])
    await expect(page.locator(".edge.late")).to_have_count(1)
    await expect(page.locator("#summary")).to_contain_text("1 decision late")
    await expect(page.locator("#lines tbody tr").first).to_have_text(
        re.compile(r"^grace-over\s*23\s*1$")
    )


async def test_late_transition_is_not_a_late_decision(tab: Tab, server: StubServer) -> None:
    server.data.lines["buffer-begins-connected:acting"] = {"taken": 12, "late": 1}
    await tab.open("/chart")
    await tab.expect_text("#summary", "1 of them noticed more than 1 s late; no decision late.")
    await tab.open("/now")
    await tab.expect_text("#decisions", "none later than 1 s")


async def test_badges_do_not_cover_labels(tab: Tab, server: StubServer) -> None:
    server.data = samples.degraded()
    page = await tab.open("/chart")
    await page.locator(".badge-late").wait_for()
    server.data.lines["grace-begins"] = {"taken": 12_345_678, "late": 0}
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


async def test_labels_do_not_overlap_edges_or_each_other(tab: Tab) -> None:
    page = await tab.open("/chart")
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


async def test_zoom_on_a_phone(tab: Tab) -> None:
    await tab.page.set_viewport_size(PHONE)
    page = await tab.open("/chart")
    drawing = page.locator("#diagram svg")
    await drawing.wait_for()
    before = await drawing.evaluate("item => item.getBoundingClientRect().width")
    await page.get_by_role("button", name="Larger").click()
    assert await drawing.evaluate("item => item.getBoundingClientRect().width") > 1.2 * before
    assert await page.locator("#diagram").evaluate("item => item.scrollWidth > item.clientWidth")
    await page.get_by_role("button", name="Fit the page").click()
    assert await drawing.evaluate("item => item.getBoundingClientRect().width") == before
