"""A site with a worker, an archiver and a console, on which real clients play disputed turns."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urlsplit
from urllib.request import Request, urlopen

from seatwarden_client import BettingTurn, Engine, Gateway, Outcome, Session, Turn
from tests.support.clients import until
from tests.support.console.client import TOKEN
from tests.support.rabbitmq.proxy import Proxy
from tests.support.service import Service

Json = dict[str, Any]


@dataclass(frozen=True)
class Site:
    """The addresses of the broker, the archive and the console, and the worker's process."""

    url: str
    archive: str
    console: str
    worker: Service

    async def get(self, path: str, **query: str) -> Json:
        """Call the console's API."""
        headers = {"authorization": f"Bearer {TOKEN}"}
        request = Request(f"{self.console}{path}?{urlencode(query)}", headers=headers)  # noqa: S310

        def fetch() -> Json:
            with urlopen(request, timeout=60) as response:  # noqa: S310 - the test's own console
                return dict(json.load(response))

        return await asyncio.to_thread(fetch)

    @asynccontextmanager
    async def link(self) -> AsyncIterator[tuple[Proxy, str]]:
        """Provide a proxy to the broker, and the URL that leads through it."""
        port = urlsplit(self.url).port or 0
        async with Proxy(port) as proxy:
            yield proxy, self.url.replace(f":{port}/", f":{proxy.port}/")


@asynccontextmanager
async def open_site(url: str, directory: Path, **settings: str) -> AsyncIterator[Site]:
    """Start the three processes. `settings` are the worker's."""
    archive = {"SEATWARDEN_ARCHIVE_URL": str(directory / "archive.db")}
    access = {"SEATWARDEN_CONSOLE": "127.0.0.1:0", "SEATWARDEN_CONSOLE_TOKEN": TOKEN}
    async with (
        Service(url, {"SEATWARDEN_SHARDS": "1", **settings}) as worker,
        Service(url, archive, command="archive run"),
        Service("", access | archive, command="console") as console,
    ):
        await worker.wait_for("ready")
        address = f"http://127.0.0.1:{(await console.wait_for('console_listening'))['port']}"
        await until((directory / "archive.db").exists)
        yield Site(url, archive["SEATWARDEN_ARCHIVE_URL"], address, worker)


def sit_down(gateway: Gateway, event: Any) -> Session:
    """Connect the player of a turn, whose socket answers every ping."""
    session: Session = gateway.watch(event.player_id, lambda: session.pong())  # noqa: PLW0108
    session.join(event.table_id, event.seat)
    return session


async def wait_until_sent(gateway: Gateway, event: Any) -> None:
    """Wait until the service has processed what a gateway has reported for a turn's table."""
    await gateway.query(event.table_id, timeout_seconds=60)


async def sleep_until(time: datetime) -> None:
    await asyncio.sleep((time - datetime.now(UTC)).total_seconds())


async def wait_for_end(turn: Turn) -> tuple[Outcome, datetime]:
    """Return how and when the engine ended a turn."""
    outcome = await asyncio.wait_for(turn.wait(), 120)
    return outcome, datetime.now(UTC)


async def return_unnoticed(
    site: Site, event: BettingTurn, *, lead: float
) -> tuple[Outcome, datetime]:
    """Play a turn whose player is back `lead` seconds before the grace period ends.

    The gateway's link to the broker stalls at that moment, until 0.6 s after the fold.
    """
    async with (
        site.link() as (proxy, url),
        Engine(site.url, name="ring-3") as engine,
        Gateway(url, name="eu-1") as gateway,
    ):
        session = sit_down(gateway, event)
        await wait_until_sent(gateway, event)
        turn = engine.start_turn(event)
        await asyncio.sleep(event.turn_seconds / 3)
        session.close("closed")
        await wait_until_sent(gateway, event)
        [seat] = (await engine.query(event.table_id, timeout_seconds=60)).seats
        assert seat.act_by is not None
        await sleep_until(seat.act_by - timedelta(seconds=lead))
        with proxy.stalled():
            sit_down(gateway, event)
            end = await wait_for_end(turn)
            await asyncio.sleep(0.6)
        await wait_until_sent(gateway, event)
    return end
