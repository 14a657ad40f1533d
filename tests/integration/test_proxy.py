"""The network failures injected by the test proxy, as clients and servers see them."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass

import pytest

from actors.broker.node import LOCALHOST
from tests.support.rabbitmq.proxy import Proxy

DELAY_SECONDS = 0.2
TIMEOUT_SECONDS = 60


class _Server:
    """Echoes lines and records how each connection ended."""

    def __init__(self) -> None:
        self.close_reasons: asyncio.Queue[str] = asyncio.Queue()
        self.port = 0

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while line := await reader.readline():
                writer.write(line)
            self.close_reasons.put_nowait("closed")
        except ConnectionResetError:
            self.close_reasons.put_nowait("reset")
        finally:
            writer.close()


@dataclass
class _Client:
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    async def echo(self) -> bytes:
        self.writer.write(b"fold\n")
        async with asyncio.timeout(TIMEOUT_SECONDS):
            return await self.reader.readline()

    async def echo_times_out(self) -> bool:
        self.writer.write(b"fold\n")
        try:
            async with asyncio.timeout(DELAY_SECONDS):
                await self.reader.readline()
        except TimeoutError:
            return True
        return False


@pytest.fixture
async def server() -> AsyncIterator[_Server]:
    server = _Server()
    listening = await asyncio.start_server(server.serve, LOCALHOST, 0)
    server.port = listening.sockets[0].getsockname()[1]
    async with listening:
        yield server


@pytest.fixture
async def proxy(server: _Server) -> AsyncIterator[Proxy]:
    async with Proxy(server.port) as proxy:
        yield proxy


async def _connect(proxy: Proxy) -> _Client:
    return _Client(*await asyncio.open_connection(LOCALHOST, proxy.port))


async def _next_close_reason(server: _Server) -> str:
    async with asyncio.timeout(TIMEOUT_SECONDS):
        return await server.close_reasons.get()


async def test_forwards_until_the_client_closes(proxy: Proxy, server: _Server) -> None:
    client = await _connect(proxy)
    assert await client.echo() == b"fold\n"
    client.writer.close()
    assert await _next_close_reason(server) == "closed"


async def test_cut_resets_only_open_connections(proxy: Proxy, server: _Server) -> None:
    client = await _connect(proxy)
    await client.echo()
    proxy.cut()
    with pytest.raises(ConnectionResetError):
        await client.echo()
    assert await _next_close_reason(server) == "reset"
    new_client = await _connect(proxy)
    assert await new_client.echo() == b"fold\n"
    new_client.writer.close()


async def test_refuse_and_restore(proxy: Proxy, server: _Server) -> None:
    client = await _connect(proxy)
    await client.echo()
    await proxy.refuse()
    with pytest.raises(ConnectionResetError):
        await client.echo()
    assert await _next_close_reason(server) == "reset"
    with pytest.raises(ConnectionRefusedError):
        await _connect(proxy)
    await proxy.restore()
    new_client = await _connect(proxy)
    assert await new_client.echo() == b"fold\n"
    new_client.writer.close()


async def test_blackhole_drops_data_and_disconnects(proxy: Proxy, server: _Server) -> None:
    client, leaving = await _connect(proxy), await _connect(proxy)
    await client.echo()
    await leaving.echo()
    proxy.blackhole()
    assert await client.echo_times_out()
    leaving.writer.close()
    late = await _connect(proxy)
    assert await late.echo_times_out()
    await proxy.restore()
    assert await client.echo_times_out()
    assert server.close_reasons.empty()
    new_client = await _connect(proxy)
    assert await new_client.echo() == b"fold\n"
    for open_client in (client, late, new_client):
        open_client.writer.close()


async def test_delay_preserves_order(proxy: Proxy, server: _Server) -> None:
    loop = asyncio.get_running_loop()
    client = await _connect(proxy)
    await client.echo()
    proxy.delay(DELAY_SECONDS)
    start = loop.time()
    for number in range(5):
        client.writer.write(b"%d\n" % number)
        await asyncio.sleep(0.01)
    proxy.delay(0)
    client.writer.write(b"5\n")
    async with asyncio.timeout(TIMEOUT_SECONDS):
        assert await client.reader.readexactly(12) == b"0\n1\n2\n3\n4\n5\n"
    assert loop.time() - start >= DELAY_SECONDS
    client.writer.close()
    assert await _next_close_reason(server) == "closed"


async def test_unreachable_server_resets_the_client() -> None:
    async with Proxy(1) as proxy:
        client = await _connect(proxy)
        with pytest.raises(ConnectionResetError):
            await client.echo()
