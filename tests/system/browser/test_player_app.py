"""The integration guide's code for a player's app."""

import asyncio
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from http import HTTPStatus

import pytest
import pytest_asyncio
from playwright.async_api import BrowserContext, Page
from websockets import ConnectionClosed, Request, Response
from websockets.asyncio.server import ServerConnection, serve

from seatwarden_client.testing import Seatwarden
from tests.support.clients import CLIENTS, until
from tests.support.fastapi_backend import fastapi_backend
from tests.support.rabbitmq.proxy import Proxy

(RECIPE,) = re.findall(r"```js\n(.*?)```", (CLIENTS / "README.md").read_text(), re.DOTALL)
REPLACED = 4000
SLOW_SECONDS = 5.5


class Site:
    """A server that pings, and allows only one socket."""

    def __init__(self) -> None:
        self.port = 0
        self.handshake_seconds = 0.0
        self.sockets: list[ServerConnection] = []
        """Those that have answered a ping."""
        self.actions: list[str | bytes] = []

    async def answer(self, connection: ServerConnection, request: Request) -> Response | None:
        await asyncio.sleep(self.handshake_seconds)
        if "Upgrade" in request.headers:
            return None
        return connection.respond(HTTPStatus.NOT_FOUND, "")

    async def play(self, socket: ServerConnection) -> None:
        with suppress(ConnectionClosed):
            await socket.send("ping")
            assert await socket.recv() == "pong"
            for earlier in self.sockets:
                await earlier.close(REPLACED)
            self.sockets.append(socket)
            async for message in socket:
                if message != "pong":
                    self.actions.append(message)


@pytest_asyncio.fixture(loop_scope="session")
async def site() -> AsyncIterator[Site]:
    site = Site()
    options = {"open_timeout": None, "close_timeout": 0}
    async with serve(site.play, "127.0.0.1", 0, process_request=site.answer, **options) as server:  # type: ignore[arg-type]
        site.port = next(iter(server.sockets)).getsockname()[1]
        yield site
        site.handshake_seconds = 0


@asynccontextmanager
async def open_app(
    context: BrowserContext, port: int, *, holds_time: bool = False
) -> AsyncIterator[Page]:
    """Run the guide's code. With `holds_time`, its timers advance only in `advance`."""
    assert context.browser
    # The clock belongs to a context, and so does Chromium's count of failed WebSockets.
    async with await context.browser.new_context() as own:
        page = await own.new_page()
        if holds_time:
            await page.clock.install(time=0)
            await page.clock.pause_at(3600)
        app = f"""
            const url = 'ws://127.0.0.1:{port}/t1/0';
            const shown = [];
            const show = (message) => shown.push(message);
            let attempts = 0;
            window.WebSocket = class extends WebSocket {{
              constructor(url) {{ super(url); attempts++; }}
            }};
            let answers = 0;
            const plainFetch = fetch;
            window.fetch = (...options) => plainFetch(...options).then(() => answers++);
        """
        await page.add_script_tag(content=app + RECIPE)
        yield page


async def wait_for(page: Page, condition: str) -> None:
    """Unlike `wait_for_function`, this does not need the page's timers."""
    async with asyncio.timeout(60):
        while not await page.evaluate(condition):  # noqa: ASYNC110 - there is no event
            await asyncio.sleep(0.02)


async def advance(page: Page, seconds: float, *, settled: str = "true") -> None:
    """Advance the page's clock, and wait until `settled` is true after each step."""
    for _ in range(round(seconds * 4)):
        await page.clock.run_for(250)
        await wait_for(page, settled)


async def test_slow_handshake_is_completed(context: BrowserContext, site: Site) -> None:
    site.handshake_seconds = SLOW_SECONDS
    async with open_app(context, site.port), asyncio.timeout(60):
        await until(lambda: site.sockets)


@pytest.mark.parametrize(("failing", "hanging"), [(10.25, 0), (21, 0), (0, 10.25), (0, 27), (3, 6)])
async def test_app_is_back_within_3_seconds_of_the_network(
    context: BrowserContext, site: Site, failing: float, hanging: float
) -> None:
    """The attempts first fail for some seconds, and then hang for some."""
    async with (
        Proxy(site.port) as network,
        open_app(context, network.port, holds_time=True) as page,
    ):
        await until(lambda: site.sockets)
        if failing:
            await network.refuse()
            await wait_for(page, "socket.readyState === WebSocket.CLOSED")
            await advance(page, failing, settled="socket.readyState === WebSocket.CLOSED")
            await network.restore()
        if hanging:
            network.blackhole()
            await advance(page, hanging)
            await asyncio.sleep(1)  # So that the last attempt hangs too.
            await network.restore()

        await page.clock.run_for(2500)
        await wait_for(page, "socket.readyState === WebSocket.OPEN")


async def test_busy_server_gets_a_long_but_limited_time(context: BrowserContext) -> None:
    """Copies that gave up early would join the queue for logins again, and keep it full."""
    logins: list[asyncio.StreamWriter] = []

    async def queue_login(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(asyncio.IncompleteReadError):
            if b"Upgrade: websocket" in await reader.readuntil(b"\r\n\r\n"):
                logins.append(writer)
                await reader.read()
            else:
                writer.write(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(queue_login, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        async with open_app(context, port, holds_time=True) as page:
            for attempt in (1, 2, 3):
                await wait_for(page, f"answers === {attempt}")
                await page.clock.run_for(19_000)
                assert await page.evaluate("attempts") == attempt
                await page.clock.run_for(1000)
    assert logins


async def test_restarted_server_gets_a_long_time_even_if_it_answers_nothing(
    context: BrowserContext, site: Site
) -> None:
    async with (
        Proxy(site.port) as network,
        open_app(context, network.port, holds_time=True) as page,
    ):
        await until(lambda: site.sockets)
        await network.refuse()
        await wait_for(page, "socket.readyState === WebSocket.CLOSED")
        await advance(page, 3, settled="socket.readyState === WebSocket.CLOSED")
        await network.restore()
        network.blackhole()
        before = await page.evaluate("attempts")
        await page.clock.run_for(19_000)
        assert await page.evaluate("attempts") == before + 1


async def test_second_tab_replaces_the_first_for_good(context: BrowserContext, site: Site) -> None:
    async with open_app(context, site.port, holds_time=True) as first:
        await until(lambda: site.sockets)
        async with open_app(context, site.port, holds_time=True):
            await wait_for(first, "socket.readyState === WebSocket.CLOSED")
            await first.clock.run_for(60_000)
            assert await first.evaluate("attempts") == 1


@pytest.mark.parametrize("closer", ["server", "app"])
async def test_deliberate_close_is_final(context: BrowserContext, site: Site, closer: str) -> None:
    async with open_app(context, site.port, holds_time=True) as page:
        await until(lambda: site.sockets)
        if closer == "server":
            await site.sockets[0].close(4001)
        else:
            await page.evaluate("socket.close(4001)")
        await wait_for(page, "socket.readyState === WebSocket.CLOSED")
        await page.clock.run_for(60_000)
        assert await page.evaluate("[attempts, shown]") == [1, ["closed 4001"]]


async def test_click_without_a_connection_is_never_sent(
    context: BrowserContext, site: Site
) -> None:
    async with open_app(context, site.port, holds_time=True) as page:
        await until(lambda: site.sockets)
        await site.sockets[0].close()
        await wait_for(page, "socket.readyState === WebSocket.CLOSED")
        assert await page.evaluate("act('u1', 'fold')") is False
        await advance(page, 3, settled="socket.readyState !== WebSocket.CONNECTING")
        await until(lambda: len(site.sockets) > 1)
        assert await page.evaluate("act('u2', 'call')") is True
        await until(lambda: site.actions)
    assert site.actions == ["u2 call"]


@pytest.mark.seatwarden(time_scale=1)
async def test_player_whose_network_fails_silently_returns_and_acts(
    context: BrowserContext, seatwarden: Seatwarden
) -> None:
    async with fastapi_backend(seatwarden.amqp_url) as (_, connect):
        elsewhere = await connect("/other/0")
        async with (
            Proxy(elsewhere.remote_address[1]) as network,
            open_app(context, network.port) as page,
        ):
            await wait_for(page, "shown.some((text) => text.startsWith('turn'))")
            network.blackhole()
            await wait_for(page, "attempts > 1")
            await page.evaluate("shown.length = 0")
            # The first attempt hangs, so the app must give that up too.
            await page.wait_for_timeout(1000)
            await network.restore()

            # The app may have been reloaded, so it acts on only what the new socket has sent.
            await wait_for(page, "shown.some((text) => /^deadline \\d/.test(text))")
            turn = await page.evaluate("shown.find((text) => text.startsWith('turn'))")
            _, turn_id, _ = turn.split()
            await page.evaluate(f"act('earlier', 'fold'); act('{turn_id}', 'call')")
            end = await page.wait_for_function("shown.find((text) => text.startsWith('end'))")
            assert await end.json_value() == "end call player"
