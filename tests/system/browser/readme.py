"""Play the README's dispute on default settings, and update the documents and the picture.

It takes about a minute, because the turn runs in real time.
"""

import asyncio
import json
import shutil
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.async_api import FloatRect, async_playwright

from tests.support.cli import invoke
from tests.support.clients import betting_turn
from tests.support.console.client import TOKEN
from tests.support.rabbitmq.nodes import Node, find
from tests.support.readme import RECORD, ROOT, render_documents, search_arguments
from tests.system.browser.conftest import FLAGS
from tests.system.browser.tab import DESKTOP, Tab
from tests.system.clients.disputes import Json, Site, open_site, return_unnoticed

TURN = betting_turn(seat=4, hand_id="h77", turn_id="h77-12", player_id="p9", pots=[450, 120])
MARGIN = 8


async def find_record(site: Site, minute: str) -> Json:
    """Return the turn's timeline once the archive has its late reconnect."""
    arguments = "explain", *search_arguments(minute), "--json", "--archive", site.archive
    async with asyncio.timeout(30):
        while '"late_reconnect"' not in (output := invoke(*arguments).stdout):  # noqa: ASYNC110 - no event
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


async def play(url: str, directory: Path) -> Json:
    async with open_site(url, directory) as site:
        _, fold = await return_unnoticed(site, TURN, lead=0.5)
        record = await find_record(site, fold.isoformat()[:16])
        await take_picture(site, ROOT / "deploy" / "console.png")
    return record


def main() -> None:
    with Node.running(find()) as node, node.vhost() as url, TemporaryDirectory() as directory:
        record = asyncio.run(play(url, Path(directory)))
    RECORD.write_text(json.dumps(record, indent=1) + "\n", "utf-8")
    for path, text in render_documents().items():
        path.write_text(text, "utf-8")


if __name__ == "__main__":
    main()
