"""Play the documented turns on default settings, and update the documents and the picture.

It takes about two minutes, because the turns run in real time.
"""

import asyncio
import json
import shutil
from datetime import datetime
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.async_api import FloatRect, async_playwright

from seatwarden_client import Engine, Gateway
from tests.support.cli import invoke
from tests.support.clients import betting_turn
from tests.support.console.client import TOKEN
from tests.support.rabbitmq.nodes import Node, find
from tests.support.readme import DISPUTED, ORDINARY, ROOT, render_documents, search_arguments
from tests.system.browser.conftest import FLAGS
from tests.system.browser.tab import DESKTOP, Tab
from tests.system.clients.disputes import (
    Json,
    Site,
    open_site,
    return_unnoticed,
    sit_down,
    wait_for_end,
    wait_until_sent,
)

TURN = betting_turn(
    seat=4, hand_id="h77", turn_id="h77-12", player_id="p9", pots=[450, 120], connected=None
)
MARGIN = 8


async def find_record(site: Site, fold: datetime, last: str) -> Json:
    """Return the turn's timeline once the archive has its `last` kind or type of entry."""
    minute = fold.isoformat()[:16]
    arguments = "explain", *search_arguments(minute), "--json", "--archive", site.archive
    async with asyncio.timeout(30):
        while f'"{last}"' not in (output := invoke(*arguments).stdout):  # noqa: ASYNC110 - no event
            await asyncio.sleep(0.5)
    return dict(json.loads(output)["timeline"])


async def take_picture(site: Site, path: Path) -> None:
    """Save the turn's page from its outcome to its timeline."""
    async with async_playwright() as playwright:
        program = shutil.which("chromium")
        chromium = await playwright.chromium.launch(executable_path=program, args=FLAGS)
        tab = Tab(await chromium.new_page(viewport=DESKTOP), site.console)
        page = await tab.open("/")
        await tab.sign_in(TOKEN)
        await page.wait_for_url("**/turn")
        await tab.open(f"/turn?q={TURN.player_id}")
        await page.get_by_role("link", name=TURN.turn_id).click()
        await page.locator(".badge-step").first.wait_for()
        first = await page.locator(".outcome").bounding_box()
        last = await page.locator("#turn figure").first.bounding_box()
        assert first is not None
        assert last is not None
        top, bottom = first["y"] - MARGIN, last["y"] + last["height"] + MARGIN
        clip = FloatRect(x=0, y=top, width=DESKTOP["width"], height=bottom - top)
        await page.screenshot(path=path, clip=clip, full_page=True)
        await chromium.close()


async def play_ordinary(url: str, directory: Path) -> Json:
    """Play and photograph a turn whose player disconnects and does not come back."""
    async with (
        open_site(url, directory) as site,
        Engine(url, name="ring-3") as engine,
        Gateway(url, name="eu-1") as gateway,
    ):
        session = sit_down(gateway, TURN)
        await wait_until_sent(gateway, TURN)
        turn = engine.start_turn(TURN)
        await asyncio.sleep(TURN.turn_seconds / 3)
        session.close("closed")
        _, fold = await wait_for_end(turn)
        record = await find_record(site, fold, "turn.acted")
        await take_picture(site, ROOT / "deploy/docs/console.png")
    return record


async def play_disputed(url: str, directory: Path) -> Json:
    async with open_site(url, directory) as site:
        _, fold = await return_unnoticed(site, TURN, lead=0.5)
        return await find_record(site, fold, "late_reconnect")


def main() -> None:
    with Node.running(find()) as node:
        for path, play in ((ORDINARY, play_ordinary), (DISPUTED, play_disputed)):
            print(f"Playing {path.name}, which takes a minute", flush=True)  # noqa: T201
            with node.vhost() as url, TemporaryDirectory() as directory:
                record = asyncio.run(play(url, Path(directory)))
            assert not record["data"]["facts"]["impairment"], "run this on an idle machine"
            path.write_text(json.dumps(record, indent=1) + "\n", "utf-8")
    for path, text in render_documents().items():
        path.write_text(text, "utf-8")


if __name__ == "__main__":
    main()
