"""A common test interface to the in-memory broker and to RabbitMQ behind a proxy."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AbstractContextManager, AsyncExitStack, contextmanager
from typing import Protocol
from urllib.parse import urlsplit

import aio_pika

from actors.broker.memory import MemoryConnection, MemoryTransport
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.transport import Connection, Delivery
from tests.conftest import Broker
from tests.support.broker import FaultyBroker
from tests.support.rabbitmq.proxy import Proxy

TIMEOUT_SECONDS = 60  # Seconds. Only a failing test waits this long.


class Harness(Protocol):
    """One test's broker, with fault injection."""

    quiet_seconds: float
    """Seconds to wait before concluding that nothing will arrive."""

    async def connect(self) -> Connection: ...

    def mute(self, connection: Connection) -> None:
        """Suppress the broker's replies on a connection."""

    def cut(self, connection: Connection) -> None:
        """Drop a connection without a close handshake."""

    def alarm(self) -> AbstractContextManager[None]:
        """Raise a resource alarm."""

    async def delete(self, queue: str) -> None: ...

    async def properties(self, queue: str) -> list[tuple[str | None, str | None]]:
        """Return the content type and id of each queued message."""

    async def close(self) -> None: ...


class MemoryHarness:
    quiet_seconds = 0.01

    def __init__(self) -> None:
        self.broker = FaultyBroker()
        self._peers: dict[Connection, MemoryConnection] = {}

    async def connect(self) -> Connection:
        connection = await MemoryTransport(self.broker).connect()
        self._peers[connection] = connection
        return connection

    def mute(self, connection: Connection) -> None:
        assert not connection.lost.done()
        self.broker.hold_confirms()

    def cut(self, connection: Connection) -> None:
        self.broker.cut(self._peers[connection], "cut by a test")

    @contextmanager
    def alarm(self) -> Iterator[None]:
        self.broker.block()
        yield
        self.broker.unblock()

    async def delete(self, queue: str) -> None:
        self.broker.delete(queue)

    async def properties(self, queue: str) -> list[tuple[str | None, str | None]]:
        return [(message.content_type, message.id) for message in self.broker.messages(queue)]

    async def close(self) -> None:
        for connection in self._peers:
            await connection.close()


class RabbitHarness:
    quiet_seconds = 0.1

    def __init__(self, broker: Broker) -> None:
        self.url = broker.url
        self._node = broker.node
        self._proxies: dict[Connection, Proxy] = {}
        self._open = AsyncExitStack()

    async def connect(self, heartbeat: int = 5) -> Connection:
        parts = urlsplit(self.url)
        proxy = await self._open.enter_async_context(Proxy(parts.port or 0))
        netloc = f"{parts.username}:{parts.password}@127.0.0.1:{proxy.port}"
        address = parts._replace(netloc=netloc).geturl()
        connection = await RabbitTransport(address, heartbeat=heartbeat).connect()
        self._open.push_async_callback(connection.close)
        self._proxies[connection] = proxy
        return connection

    def mute(self, connection: Connection) -> None:
        self._proxies[connection].blackhole()

    def cut(self, connection: Connection) -> None:
        self._proxies[connection].cut()

    def alarm(self) -> AbstractContextManager[None]:
        return self._node.alarm()

    async def delete(self, queue: str) -> None:
        async with await aio_pika.connect(self.url) as connection, connection.channel() as channel:
            await channel.queue_delete(queue)

    async def properties(self, queue: str) -> list[tuple[str | None, str | None]]:
        async with await aio_pika.connect(self.url) as connection, connection.channel() as channel:
            declared = await channel.get_queue(queue, ensure=False)
            found = []
            while message := await declared.get(fail=False):
                assert message.delivery_mode == aio_pika.DeliveryMode.PERSISTENT
                found.append((message.content_type, message.message_id))
            return found

    async def close(self) -> None:
        await self._open.aclose()


class Inbox:
    """A delivery callback that collects messages."""

    def __init__(self, harness: Harness) -> None:
        self._quiet_seconds = harness.quiet_seconds
        self._arrived: asyncio.Queue[Delivery] = asyncio.Queue()

    def __call__(self, delivery: Delivery) -> None:
        self._arrived.put_nowait(delivery)

    async def receive(self, count: int = 1) -> list[Delivery]:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            return [await self._arrived.get() for _ in range(count)]

    async def bodies(self, count: int) -> list[bytes]:
        return [delivery.body for delivery in await self.receive(count)]

    async def stays_empty(self) -> bool:
        await asyncio.sleep(self._quiet_seconds)
        return self._arrived.empty()


async def eventually(condition: Callable[[], Awaitable[bool]]) -> None:
    """Poll until a condition holds."""
    async with asyncio.timeout(TIMEOUT_SECONDS):
        while True:
            if await condition():
                return
            await asyncio.sleep(0.01)


async def wait_until_lost(connection: Connection) -> str:
    """Wait until a connection is lost, and return the reason."""
    async with asyncio.timeout(TIMEOUT_SECONDS):
        return await connection.lost
