"""The Statechart page."""

import re

from playwright.async_api import Route, expect

from tests.support.tools import run_tool
from tests.system.browser import samples
from tests.system.browser.server import StubServer
from tests.system.browser.tab import PHONE, Tab


async def test_clicking_a_state_lists_its_seats(tab: Tab) -> None:
    page = await tab.open("/chart")
    await page.locator('[data-state="disconnection_grace"][aria-label]').click()
    await tab.expect_text("#selection", "grace period: 3 seats")
    await expect(page.locator("#seats tbody tr")).to_have_count(3)
    await expect(page.locator("#seats tbody tr").first).to_be_in_viewport()
    await tab.expect_text("#seats", "ring-101")
    await expect(page.get_by_role("button", name="grace period 3")).to_have_attribute(
        "aria-pressed", "true"
    )


async def test_selecting_another_policy(tab: Tab) -> None:
    run_tool("dot", "-V")
    page = await tab.open("/chart")
    await tab.expect_text("#diagram", "Policy adda52")
    await page.locator("#policy").select_option(label="betonline")
    await tab.expect_text('[data-state="disconnection_grace"]', "30 s")
    await expect(page.locator(".badge-edge text", has_text="1893")).to_be_visible()
    await page.locator("#policy").select_option(label="All policies")
    await tab.expect_text("#diagram", "all-in-protected")


async def test_address_holds_the_policy_and_the_state(tab: Tab) -> None:
    page = await tab.open("/chart")
    await tab.expect_text("#diagram", "Policy adda52")
    await page.locator("#policy").select_option(label="betonline")
    await page.get_by_role("button", name="returned 1").click()
    await page.reload()
    await tab.expect_text("#diagram", "Policy betonline")
    await tab.expect_text("#selection", "returned: 1 seat")
    await page.go_back()
    await page.go_back()
    await tab.expect_text("#diagram", "Policy adda52")
    await expect(page.locator("#policy")).to_have_value("adda52")
    await expect(page.locator("#seats table")).to_be_hidden()


async def test_unknown_policy_shows_no_other_diagram(tab: Tab) -> None:
    page = await tab.open("/chart?policy=retired")
    await tab.expect_text("main", "Unknown policy: retired")
    await expect(page.locator("#diagram svg")).to_be_hidden()


async def test_diagram_that_fails_to_load_is_hidden_and_retried(tab: Tab) -> None:
    page = await tab.open("/chart")
    await tab.expect_text("#diagram", "Policy adda52")
    await page.route("**/api/diagram?*", lambda route: route.abort())
    await page.locator("#policy").select_option(label="betonline")
    await expect(page.locator("#diagram svg")).to_be_hidden()
    await expect(page.locator("#offline")).to_be_visible()
    await page.unroute("**/api/diagram?*")
    await tab.expect_text("#diagram", "Policy betonline")
    await expect(page.locator("#offline")).to_be_hidden()
    tab.expect_errors("ERR_")


async def test_state_without_seats(tab: Tab, server: StubServer) -> None:
    server.data = samples.Dataset()
    page = await tab.open("/chart")
    await page.get_by_role("button", name="returned 0").click()
    await tab.expect_text("#seats", "None")
    await tab.expect_text("#transitions", "None")


async def test_transition_counts_update(tab: Tab, server: StubServer) -> None:
    page = await tab.open("/chart")
    await expect(page.locator(".badge-edge text", has_text="1893")).to_be_visible()
    await expect(page.locator(".badge-late")).to_have_count(0)
    server.data.transitions["grace-over"] = {"taken": 23, "late": 1}
    server.data.late = 1
    await expect(page.locator(".badge-late text")).to_have_text(["23", "1 late"])
    await expect(page.locator(".edge.late")).to_have_count(1)
    await tab.expect_stat("Late decisions", "1")
    await expect(page.locator("#transitions tbody tr").first).to_have_text(
        re.compile(r"^grace-over\s*23\s*1$")
    )


async def test_late_transition_is_not_a_late_decision(tab: Tab, server: StubServer) -> None:
    server.data.transitions["buffer-over:time-up"] = {"taken": 12, "late": 1}
    await tab.open("/chart")
    await tab.expect_stat("Late transitions", "1")
    await tab.expect_stat("Late decisions", "0")
    await tab.open("/overview")
    await tab.expect_text("#decision-totals", " 0 late")


async def test_badges_do_not_cover_labels(tab: Tab, server: StubServer) -> None:
    server.data = samples.degraded()
    page = await tab.open("/chart")
    await page.locator(".badge-late").wait_for()
    server.data.transitions["buffer-over:grace-begins"] = {"taken": 12_345_678, "late": 0}
    await page.locator(".badge-edge text", has_text="12345678").wait_for()
    covered = await page.evaluate(
        """() => {
          const box = (node) => node.getBoundingClientRect();
          const labels = [...document.querySelectorAll("#diagram text:not(.badges *)")].map(box);
          const badges = [...document.querySelectorAll(".badges rect")].filter((node) =>
            node.checkVisibility()).map(box);
          const touches = (a, b) => a.left < b.right && b.left < a.right
            && a.top < b.bottom && b.top < a.bottom;
          return badges.filter((badge) => labels.some((label) => touches(badge, label))).length;
        }"""
    )
    assert covered == 0


async def test_labels_do_not_overlap_edges_or_each_other(tab: Tab) -> None:
    page = await tab.open("/chart")
    await page.locator("#diagram svg .graph").wait_for()
    overlaps = await page.evaluate(
        """() => {
          const root = document.querySelector("#diagram svg");
          const labels = [...root.querySelectorAll("text:not(.badges *)")].map((node) => [
            node.textContent, node.getBBox()]);
          const overlaps = [];
          for (const path of root.querySelectorAll("path")) {
            const hit = new Set();
            for (let at = 0; at <= path.getTotalLength(); at += 1) {
              const { x, y } = path.getPointAtLength(at);
              for (const [text, box] of labels)
                if (x > box.x - 1 && x < box.x + box.width + 1 && y > box.y + 1
                  && y < box.y + box.height - 1) hit.add(text);
            }
            overlaps.push(...hit);
          }
          const { width, height } = root.viewBox.baseVal;
          const { e: left, f: top } = root.querySelector(".graph").transform.baseVal
            .consolidate().matrix;
          for (const [text, box] of labels) {
            if (box.x < 1 - left || box.x + box.width > width - left - 1 || box.y < 1 - top
              || box.y + box.height > height - top - 1) overlaps.push(text);
            for (const [other, rect] of labels)
              if (box !== rect && box.x < rect.x + rect.width && rect.x < box.x + box.width
                && box.y < rect.y + rect.height - 3 && rect.y < box.y + box.height - 3)
                overlaps.push(`${text} / ${other}`);
          }
          return overlaps;
        }"""
    )
    assert overlaps == []


async def test_zoom_on_a_phone(tab: Tab) -> None:
    await tab.page.set_viewport_size(PHONE)
    page = await tab.open("/chart")
    diagram = page.locator("#diagram svg")
    await diagram.wait_for()
    before = await diagram.evaluate("item => item.getBoundingClientRect().width")
    await page.get_by_role("button", name="Zoom in").click()
    assert await diagram.evaluate("item => item.getBoundingClientRect().width") > 1.2 * before
    assert await page.locator("#diagram").evaluate("item => item.scrollWidth > item.clientWidth")
    await page.get_by_role("button", name="Fit").click()
    assert await diagram.evaluate("item => item.getBoundingClientRect().width") == before


async def test_transitions_without_an_arrow_are_named(tab: Tab) -> None:
    async def add_transition(route: Route) -> None:
        counts = await (await route.fetch()).json()
        counts["transitions"]["of-another-policy"] = {"taken": 7, "late": 0}
        await route.fulfill(json=counts)

    page = await tab.open("/chart")
    await expect(page.locator(".badge-edge text", has_text="1893")).to_be_visible()
    await expect(page.locator("#undrawn")).to_be_hidden()
    await page.route("**/api/overview", add_transition)
    await tab.expect_text("#undrawn", "7 transitions")
    await tab.expect_text("#undrawn", "of-another-policy")
    await tab.check_layout("chart-undrawn")
    await page.unroute_all(behavior="wait")
