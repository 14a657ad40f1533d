"""The integration guide's code for a player's app, against the FastAPI example."""

import re

import pytest
from playwright.async_api import BrowserContext

from seatwarden_client.testing import Seatwarden
from tests.support.clients import CLIENTS, until
from tests.support.fastapi_backend import fastapi_backend
from tests.support.rabbitmq.proxy import Proxy


@pytest.mark.seatwarden(time_scale=1)
async def test_player_whose_network_fails_silently_returns_and_acts(
    context: BrowserContext, seatwarden: Seatwarden
) -> None:
    (recipe,) = re.findall(r"```js\n(.*?)```", (CLIENTS / "README.md").read_text(), re.DOTALL)
    sockets: list[object] = []
    page = await context.new_page()
    page.on("websocket", lambda socket: sockets.append(socket))  # noqa: PLW0108 - it must be a function

    async with fastapi_backend(seatwarden.amqp_url) as (_, connect):
        elsewhere = await connect("/other/0")
        async with Proxy(elsewhere.remote_address[1]) as network:
            app = f"""
                const url = 'ws://127.0.0.1:{network.port}/t1/0';
                const shown = [];
                const show = (message) => shown.push(message);
            """
            await page.add_script_tag(content=app + recipe)
            await page.wait_for_function("shown.includes('turn 0')")
            network.blackhole()
            await until(lambda: len(sockets) > 1)
            # The first attempt hangs, so the app must give that up too.
            await page.wait_for_timeout(1000)
            await network.restore()
            await until(lambda: len(sockets) > 2)
            await page.wait_for_function("socket.readyState === WebSocket.OPEN")
            await page.evaluate("socket.send('call')")
            end = await page.wait_for_function("shown.find((text) => text.startsWith('end'))")
            assert await end.json_value() == "end call player"
            await page.close()
