"""The page Now: what is wrong stands above all else, and is read aloud."""

from __future__ import annotations

import re

from playwright.async_api import Page, expect

from actors.console.projections.problems import Kind
from tests.support import console as worlds
from tests.system.browser.conftest import Visit
from tests.system.browser.test_looks import looks_well_everywhere
from tests.unit.console.fake import Fake

FIRST = ".seats tbody tr:first-child"


async def test_without_a_worker_nobody_decides(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.deserted()
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#summary", "Nobody decides: no worker is there. 1 problem, told below.")
    await expect(page.locator("#summary")).to_have_class(re.compile(r"\bbad\b"))
    await visitor.sees("#problems", "No worker is there: nothing is decided.")
    await visitor.sees("#shards", "8 shards and no worker, 0 messages not yet read; none at work.")
    await expect(page.locator("#shards td", has_text="was worker-a")).to_have_count(4)
    await looks_well_everywhere(visitor, "now-deserted")


async def test_one_fault_hides_no_other(visit: Visit, fake: Fake) -> None:
    fake.world.problems = [
        worlds.problem("The journal seatwarden.journal.1.5 cannot be read.", 5),
        worlds.problem("Shard 1 is 7 s behind: decisions there may come late.", 1),
    ]
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#summary", "2 problems, told below.")
    for place, one in enumerate(fake.world.problems):
        told = page.locator("#problems > li").nth(place)
        await expect(told).to_contain_text(one["text"])
        await expect(told).to_contain_text(f"Next: {one['next'].replace('`', '')}")
        await expect(told).to_contain_text("Runbook: WorkerNotReady")
    await expect(page.locator("#problems > li")).to_have_count(2)
    await visitor.sees("#shards", "8 shards with 2 workers, 0 messages not yet read; 2 shards with")
    rows = page.locator("#shards tbody tr")
    await expect(rows.nth(0)).to_contain_text("was worker-a")
    await expect(rows.nth(1)).to_have_text(fake.world.problems[1]["text"])
    await expect(rows.nth(3)).to_have_text(fake.world.problems[0]["text"])


async def test_a_long_problem_makes_no_column_narrow(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#shards", "all at work")
    widths = "all => all.map((one) => Math.round(one.getBoundingClientRect().width))"
    before = await page.eval_on_selector_all("#shards th", widths)
    fake.world.problems = [worlds.problem("It cannot be read, and it is long to tell why. " * 9, 3)]
    told = page.locator("#shards td.whole")
    await told.wait_for()
    after = await page.eval_on_selector_all("#shards th", widths)
    assert len(after) == len(before)
    assert all(wide >= narrow - 24 for narrow, wide in zip(before[:6], after[:6], strict=True))


async def test_a_problem_that_is_told_by_its_shard_only_is_told_above_too(
    visit: Visit, fake: Fake
) -> None:
    fake.world.shards[4]["problem"] = "its journal is missing"
    visitor = await visit(fake.address)
    await visitor.open("/now")
    await visitor.sees("#summary", "1 problem, told below.")
    await visitor.sees("#problems", "Shard 4: its journal is missing")


async def test_a_storm_is_told_while_it_lasts(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.stormy()
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#summary", "A storm is on. 7 players waited for.")
    await visitor.sees(
        "#summary",
        re.compile(
            r"A storm: 7 of 8 players lost at once in 1 shard, decisions held until [\d:]+ \(in 00:"
        ),
    )
    await visitor.sees("#storms", "Decisions by the policy adda52 are held until")
    await expect(page.locator(".c-state", has_text="held by a storm")).to_have_count(6)
    await visitor.sees(f"{FIRST} .c-state", "acting away, his time still runs")
    await looks_well_everywhere(visitor, "now-stormy")
    fake.world.storms[0]["held_until"] = fake.world.storms[0]["at"]
    await visitor.sees("#summary", "All is well.")
    await visitor.sees("#storms", "Decisions by the policy adda52 were held until")


async def test_what_is_to_be_seen_to_is_no_green(visit: Visit, fake: Fake) -> None:
    fake.world.waiting_letters = 8
    fake.world.workers = 1
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#summary", "No problem now, but something to see to.")
    await visitor.sees("#summary", "8 refused messages wait: Dead letters.")
    await visitor.sees("#summary", "1 worker: if it dies nobody decides.")
    await expect(page.locator("#summary")).to_have_class("box summary warn")
    await visitor.sees('nav a[href="/letters"]', "Dead letters 8")
    fake.world.waiting_letters, fake.world.workers = 0, 2
    await visitor.sees("#summary", "All is well.")
    await expect(page.locator("#summary")).to_have_class("box summary good")
    await expect(page.locator('nav a[href="/letters"]')).to_have_text("Dead letters")
    fake.world.recent_late = 1
    await visitor.sees("#summary", "1 problem, told below.")


async def live_regions(page: Page) -> list[str]:
    """Return how loud each part is that is read aloud by itself."""
    found: list[str] = await page.eval_on_selector_all(
        "[role=status], [role=alert], [aria-live]", "all => all.map((one) => one.id)"
    )
    return found


async def test_what_changes_each_second_is_not_read_aloud(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#told", "All is well. 6 players waited for.")
    assert sorted(await live_regions(page)) == ["fault", "silence", "told"]


async def test_a_change_for_the_worse_is_read_aloud_at_once_and_stands_in_the_title(
    visit: Visit, fake: Fake
) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#told", "All is well. 6 players waited for.")
    await expect(page).to_have_title("Now - seatwarden")
    fake.world = worlds.stormy()
    await expect(page.locator("#told")).to_contain_text("A storm is on.", timeout=3_000)
    await expect(page).to_have_title("(*) A storm is on - Now - seatwarden")
    fake.world = worlds.deserted()
    await expect(page.locator("#told")).to_contain_text("Nobody decides: no worker", timeout=3_000)
    await expect(page).to_have_title("(!) Nobody decides - Now - seatwarden")
    fake.world = worlds.cut_off()
    await expect(page.locator("#told")).to_contain_text("Cut off from the broker", timeout=3_000)
    await expect(page).to_have_title("(!) Cut off from the broker - Now - seatwarden")


async def test_while_the_count_of_dead_letters_is_unknown_nothing_is_green(
    visit: Visit, fake: Fake
) -> None:
    fake.world.waiting_letters = None
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#summary", "whether messages were refused is not known yet")
    await expect(page.locator("#summary")).to_have_class(re.compile(r"summary\s*$"))
    fake.world.waiting_letters, fake.world.workers = 0, None
    await visitor.sees("#summary", "workers are not counted yet")
    await expect(page.locator("#summary")).to_have_class(re.compile(r"summary\s*$"))
    fake.world.workers = 2
    text = "The queue seatwarden.dead-letters is missing."
    fake.world.problems = [worlds.problem(text, code=Kind.NO_LETTERS)]
    await visitor.sees("#problems", text)
    await visitor.sees("#problems", "Next: seatwarden topology apply makes it again.")
    await expect(page.locator("#summary")).to_have_class("box summary bad")


async def test_who_comes_a_minute_later_sees_the_interruption(visit: Visit, fake: Fake) -> None:
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#interruptions", "None.")
    fake.world.interruptions = [
        worlds.interruption(12, 60, [0, 1], 2), worlds.interruption(38, 1_200, [*range(8)], 14),
    ]  # fmt: skip
    await visitor.sees("#summary", "No problem now, but something to see to.")
    await visitor.sees("#summary", "In the last hour 2 interruptions, the longest 38 s: 16 deadli")
    listed = page.locator("#interruptions li")
    await expect(listed.nth(0)).to_contain_text("(12 s), the shards 0, 1. 2 deadlines within it")
    await expect(listed.nth(0)).to_contain_text("at the tables ring-100, ring-101.")
    await expect(listed.nth(1)).to_contain_text("(38 s), all shards. 14 deadlines")
    await expect(listed.nth(1)).to_contain_text("ring-109 and 4 more.")
    await looks_well_everywhere(visitor, "now-interrupted")
    del fake.world.interruptions[0]
    await visitor.sees("#summary", "All is well.")
    await visitor.sees("#summary", "In the last hour 1 interruption, 38 s: 14 deadlines moved, to")


async def test_a_recent_interruption_that_has_met_nobody_is_told_and_no_trouble(
    visit: Visit, fake: Fake
) -> None:
    fake.world.interruptions = [worlds.interruption(7, 60, [0], 0)]
    visitor = await visit(fake.address)
    await visitor.open("/now")
    await visitor.sees("#summary", "In the last hour 1 interruption, 7 s: 0 deadlines moved, to")
    await visitor.sees("#summary", "All is well.")


async def test_where_a_shard_is_not_served_nobody_claims_that_nobody_waits(
    visit: Visit, fake: Fake
) -> None:
    fake.world = worlds.empty()
    text = "Nobody serves shard 2 (slots 64-95): its owner w gave its last sign of life 57 s ago."
    fake.world.problems = [worlds.problem(text, 2, Kind.UNSERVED)]
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#summary", "Nobody decides for 1 shard. 1 problem, told below.")
    await expect(page.locator("main")).not_to_contain_text("Nobody waits")
    await visitor.sees("#seats", "Nobody that this console knows of.")
    # Who cannot read a journal does not know that nobody does.
    fake.world.problems = [worlds.problem("It cannot be shown.", 2, Kind.JOURNAL)]
    await visitor.sees("#summary", re.compile(r"^1 problem, told below\."))
    fake.world.problems = [worlds.problem("It is missing.", 2, Kind.JOURNAL_MISSING)]
    await visitor.sees("#summary", "Nobody decides for 1 shard. 1 problem")
    fake.world.problems = [worlds.problem("It takes nothing.", code=Kind.BROKER_TAKES_NOTHING)]
    await visitor.sees("#summary", "Nobody decides: the broker takes no messages. 1 problem")
    await expect(page.locator("main")).not_to_contain_text("Nobody waits")


async def test_a_storm_in_several_shards_is_told_as_one(visit: Visit, fake: Fake) -> None:
    fake.world = worlds.stormy()
    first = fake.world.storms[0]
    fake.world.storms = [
        {**first, "lost": 8, "open_turns": 15},
        {**first, "lost": 8, "open_turns": 12, "gateway": "eu-1"},
        {**first, "lost": 12, "open_turns": 25, "shard": 5},
        {**first, "policy": "ggpoker", "shard": 5, "held_until": None},
    ]
    visitor = await visit(fake.address)
    page = await visitor.open("/now")
    await visitor.sees("#summary", "20 of 40 players lost at once in 2 shards, decisions held")
    listed = page.locator("#storms li")
    await expect(listed).to_have_count(2)
    await visitor.sees("#storms", "20 of 40 players in open turns lost at once, in 2 of 8 shards")
    await visitor.sees("#storms", "(0, 5), above all behind eu-1.")


async def test_storms_that_are_not_read_yet_are_not_told_to_be_none(
    visit: Visit, fake: Fake
) -> None:
    fake.world = worlds.beginning()
    visitor = await visit(fake.address)
    await visitor.open("/now")
    await visitor.sees("#storms", "Not read yet.")
    await visitor.sees("#interruptions", "Not read yet.")
    fake.world = worlds.empty()
    await visitor.sees("#storms", "None.")
