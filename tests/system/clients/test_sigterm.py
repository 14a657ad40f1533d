"""After SIGTERM, a socket that the server closes before its gateway is the server's doing."""

import asyncio
import os
import signal
import socket
import sys
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from pathlib import Path

import aio_pika
import pytest

from actors.broker.topology import EVENT_EXCHANGES
from seatwarden_client.testing import Seatwarden
from tests.support.clients import run, until
from tests.system.clients import careless_servers
from tests.system.clients.test_node import NPM_OPTIONS, copy_package
from tests.system.clients.test_servers import Player, Site

GUNICORN = "python -m gunicorn --bind 127.0.0.1:PORT --no-control-socket server:app"
SERVERS = {
    "uvicorn": (careless_servers.UVICORN, "python -m uvicorn --port PORT server:app"),
    "daphne": (careless_servers.DAPHNE, "python -m daphne --port PORT server:app"),
    "gunicorn-threads": (careless_servers.GUNICORN, f"{GUNICORN} --threads 4"),
    "gunicorn-gevent": (careless_servers.GUNICORN, f"{GUNICORN} --worker-class gevent"),
    "websockets": (careless_servers.WEBSOCKETS, "python server.py PORT"),
    "ws": (careless_servers.WS, "node server.mjs PORT"),
    "socket.io": (careless_servers.SOCKET_IO, "node server.mjs PORT"),
}


class WsgiSite(Site):
    """A server whose players send a request, and then lines."""

    async def _sit_with_websocket(self, tcp: socket.socket, table_id: str, seat: int) -> Player:
        reader, writer = await asyncio.open_connection(sock=tcp)
        self.stack.callback(writer.close)
        writer.write(f"GET /{table_id}/{seat} HTTP/1.1\r\nHost: room\r\n\r\n".encode())
        assert isinstance(writer.transport, asyncio.Transport)
        return Player(writer.transport, reader, lambda line: writer.write(line.encode()), "pong")


@pytest.fixture(scope="module")
def package(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = copy_package(tmp_path_factory.mktemp("node"))
    run("npm", "ci", *NPM_OPTIONS, cwd=folder)
    return folder


@pytest.fixture(params=SERVERS)
async def site(
    request: pytest.FixtureRequest, seatwarden: Seatwarden, package: Path
) -> AsyncIterator[Site]:
    code, command = SERVERS[request.param]
    (package / ("server.mjs" if command.startswith("node") else "server.py")).write_text(code)
    (package / "gunicorn.conf.py").write_text(careless_servers.GUNICORN_CONFIGURATION)
    environment = {**os.environ, "AMQP_URL": seatwarden.amqp_url, "PYTHONDONTWRITEBYTECODE": "1"}

    async with await aio_pika.connect(seatwarden.amqp_url) as connection, AsyncExitStack() as stack:
        site = (WsgiSite if "gunicorn" in command else Site)(request.param, stack)
        channel = await connection.channel()
        queue = await channel.declare_queue(exclusive=True)
        for exchange in EVENT_EXCHANGES:
            await queue.bind(exchange, "#")
        await queue.consume(site.collect, no_ack=True)

        words = command.replace("PORT", str(site.port)).split()
        arguments = [sys.executable if word == "python" else word for word in words]
        site.process = await asyncio.create_subprocess_exec(
            *arguments, cwd=package, env=environment, process_group=0
        )
        yield site
        if site.process.returncode is None:
            os.killpg(site.process.pid, signal.SIGKILL)
        await site.process.wait()


def last_reason(site: Site, seat: int) -> object:
    return site.named("player.disconnected", seat)[-1]["data"].get("reason")


async def test_only_the_socket_that_the_server_closed_is_its_doing(site: Site) -> None:
    player = await site.sit(0)
    cheat = await site.sit(1)
    cheat.transport.write(bytes([0x88, 0x82, 0, 0, 0, 0]) + (1012).to_bytes(2))  # A close frame.
    cheat.transport.close()
    await until(lambda: not site.is_connected(1))
    pings = player.pings
    await until(lambda: site.is_connected(0) and (player.pings > pings or site.server == "ws"))
    resets = len(site.named("gateway.reset"))

    site.process.terminate()
    await asyncio.wait_for(site.process.wait(), 60)
    await until(lambda: len(site.named("gateway.reset")) > resets and not site.is_connected(0))
    assert last_reason(site, 0) == "server-restart"
    assert last_reason(site, 1) != "server-restart"
