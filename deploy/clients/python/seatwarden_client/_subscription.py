"""The subscription to a source's queue, which is also the claim to that source.

A source is free if its queue has no consumer. Quorum queues have no exclusive consumers, so the
client counts them before and after subscribing. It does so only for its first connection: after a
change of node, the other consumer may be its own, which an unreachable node has yet to give up.

RabbitMQ counts a node's consumers for as long as that node is down. In a cluster, a client that has
waited in vain therefore tests whether the consumers that it counts still receive anything.
"""

import asyncio
import random
import re
import shlex
from collections.abc import Awaitable, Callable, Sequence
from hashlib import sha256
from time import monotonic, time_ns
from typing import Any

from aio_pika.abc import AbstractChannel, AbstractIncomingMessage
from aio_pika.exceptions import ChannelNotFoundEntity
from aiormq.exceptions import ChannelAccessRefused

from seatwarden_client._connection import Link, log
from seatwarden_client._publisher import SOURCE_CHECK, Role
from seatwarden_client.errors import AccessDeniedError, SourceInUseError

EXCHANGE = "seatwarden.decisions"
PREFETCH = 256
MAX_TOKEN_BYTES = 96
SUBSCRIBE_SECONDS = 10
RETRY_SECONDS = 0.5
RECOUNT_SECONDS = 10
SHARED_COUNTS = 2
CHECK_SECONDS = 5
_SHARING_FIX = "give each process its own source, or pass a list of sources to choose from"
_UNCHECKED = (
    "cannot check whether another process uses this source, because the broker refuses to count"
    " its consumers, as RabbitMQ 4.2.6 and 4.3.0 do. Upgrade the broker. Until then give each"
    " process its own single source: from a list, every process takes the first"
)


def token(value: str) -> str:
    """Encode a value as one word of a routing key."""
    escaped = re.sub(r"[%.*#]", lambda match: f"%{ord(match[0]):02X}", value)
    if len(escaped.encode()) > MAX_TOKEN_BYTES:
        return f"%%{_digest(value)}"
    return escaped


def queue_name(role: Role, source: str) -> str:
    """Return the name of an engine's or gateway's queue."""
    is_valid = re.fullmatch(r"[A-Za-z0-9_.:/@-]{1,96}", source)
    return f"{role}.{source}" if is_valid else f"{role}.#{_digest(source)}"


def _digest(value: str) -> str:
    return sha256(value.encode()).hexdigest()[:32]


class Subscription:
    """Acquires the first free source, and subscribes to its queue on every link.

    For a cluster, `request_output` makes the service send something to a source's queue.

    Attributes:
        source: The acquired source, or `None` before the first connection.
    """

    def __init__(
        self,
        role: Role,
        sources: Sequence[str],
        wait_seconds: float,
        receive: Callable[[AbstractIncomingMessage], None],
        request_output: Callable[[Link, str], Awaitable[None]] | None,
    ) -> None:
        self.source: str | None = None
        self._role = role
        self._sources = sources
        self._wait_seconds = wait_seconds
        self._receive = receive
        self._request_output = request_output
        self._undeclared: set[str] = set()

    async def attach(self, link: Link) -> str:
        """Subscribe and return the source.

        Raises:
            SourceInUseError: If no source becomes free in time.
            AccessDeniedError: If the user may not read or create the queue.
        """
        deadline = monotonic() + self._wait_seconds
        while True:
            for source in [self.source] if self.source else self._sources:
                if await self._try_source(link, source):
                    return source
            if monotonic() >= deadline:
                for source in self._sources:
                    if await self._take_if_abandoned(link, source):
                        return source
                names = ", ".join(self._sources)
                raise SourceInUseError(f"another process is running as {names}; {_SHARING_FIX}")
            await asyncio.sleep(RETRY_SECONDS)

    async def monitor(self, link: Link, source: str) -> None:
        """Report another process that uses the source, or that the broker would not reveal one."""
        times_shared = 0
        while not link.failed:
            # Cancelling a request is a protocol error. It ends when the connection closes.
            count = await asyncio.shield(self._recount(link, source))
            if count is None:
                log.warning("%s: %s", source, _UNCHECKED)
                return
            times_shared = times_shared + 1 if count > 1 else 0
            if times_shared == SHARED_COUNTS:
                log.error(
                    "%s: its queue has another consumer. Unless a broker node is"
                    " unreachable, two processes share this source: %s",
                    source,
                    _SHARING_FIX,
                )
            await asyncio.sleep(RECOUNT_SECONDS)

    async def _recount(self, link: Link, source: str) -> int | None:
        """Count the consumers, and log a failure. The monitor may no longer be waiting for it."""
        try:
            return await self._count_consumers(link, source)
        except Exception as error:  # noqa: BLE001 - aiormq raises a bare one for a closed socket
            log.info("%s: cannot count the consumers of its queue: %r", source, error)
            return 0

    async def _take_if_abandoned(self, link: Link, source: str) -> bool:
        """Subscribe if an output reaches a consumer that every working one would outrank."""
        if self._request_output is None:
            return False
        arrived: asyncio.Queue[AbstractIncomingMessage] = asyncio.Queue()
        async with link.connection.channel() as channel:
            await channel.set_qos(prefetch_count=1)
            queue = await channel.get_queue(queue_name(self._role, source), ensure=False)
            # Of several processes that test at once, the first gets the outputs.
            await queue.consume(arrived.put, arguments={"x-priority": -time_ns() // 1_000_000})
            await self._request_output(link, source)
            try:
                message = await asyncio.wait_for(arrived.get(), CHECK_SECONDS)
            except TimeoutError:
                return False
            self.source = source
            await self._try_source(link, source)
            if SOURCE_CHECK.encode() in message.body:
                await message.ack()
        return True

    async def _try_source(self, link: Link, source: str) -> bool:
        """Subscribe unless the source is taken, declaring the queue only if it does not exist."""
        try:
            async with asyncio.timeout(SUBSCRIBE_SECONDS):
                try:
                    return await self._subscribe_if_free(link, source)
                except ChannelNotFoundEntity as error:
                    # RabbitMQ also replies NOT_FOUND for a queue that is temporarily unavailable.
                    if "no queue" not in str(error):
                        raise
                    self._undeclared.add(source)
                    return await self._subscribe_if_free(link, source)
        except ChannelAccessRefused as error:
            command = f"seatwarden topology add-{self._role} {shlex.quote(source)}"
            raise AccessDeniedError(
                f"{error}; have an operator run `{command}`, "
                f"and connect as a broker user with {self._role} permissions"
            ) from error

    async def _subscribe_if_free(self, link: Link, source: str) -> bool:
        if source in self._undeclared:
            async with link.connection.channel() as channel:
                await self._declare_queue(channel, source)
        while self.source or not await self._count_consumers(link, source):
            if await self._subscribe(link, source):
                return True
            # Two processes subscribed at once, and both may have withdrawn.
            await asyncio.sleep(random.uniform(0, RETRY_SECONDS))  # noqa: S311 - only jitter
        return False

    async def _subscribe(self, link: Link, source: str) -> bool:
        early: list[AbstractIncomingMessage] = []
        receive: Callable[[AbstractIncomingMessage], None] = early.append

        async def deliver(message: AbstractIncomingMessage) -> None:
            if not link.failed:  # It would overtake messages that are waiting for redelivery.
                receive(message)

        channel = await link.connection.channel()
        underlay = await channel.get_underlay_channel()
        underlay.on_consumer_cancel_callbacks.add(
            lambda _: link.fail(ConnectionError("the broker cancelled the consumer"))
        )
        await channel.set_qos(prefetch_count=PREFETCH)
        queue = await channel.get_queue(queue_name(self._role, source), ensure=False)
        # A lost node keeps its consumers until it times out, so the newest one must outrank them.
        await queue.consume(deliver, arguments={"x-priority": time_ns() // 1_000_000})
        if not self.source and (await self._count_consumers(link, source) or 0) > 1:
            await channel.close()  # This returns the early messages to their owner.
            return False
        channel.close_callbacks.add(lambda _, error: link.fail(error))
        self._channel = channel  # aio-pika's close callbacks last only as long as this object.
        self.source, receive = source, self._receive
        for message in early:
            receive(message)
        return True

    async def _count_consumers(self, link: Link, source: str) -> int | None:
        """Return `None` if the broker refuses. Only subscribing shows whether the user may read."""
        try:
            async with link.connection.channel() as channel:
                queue = await channel.declare_queue(queue_name(self._role, source), passive=True)
        except ChannelAccessRefused:
            return None
        return queue.declaration_result.consumer_count or 0

    async def _declare_queue(self, channel: AbstractChannel, source: str) -> None:
        # Check the exchange first: a later run would use an unbound queue and receive nothing.
        exchange = await channel.get_exchange(EXCHANGE)
        arguments: dict[str, Any] = {"x-queue-type": "quorum"}
        # RabbitMQ 4 drops a message after 20 redeliveries unless the limit is -1. RabbitMQ 3 has
        # no limit by default and does not treat -1 as unlimited.
        connection = (await channel.get_underlay_channel()).connection
        if not str(connection.server_properties["version"]).startswith("3."):
            arguments["x-delivery-limit"] = -1
        name = queue_name(self._role, source)
        queue = await channel.declare_queue(name, durable=True, arguments=arguments)
        if self._role == "engine":
            await queue.bind(exchange, f"*.*.*.*.{token(source)}")
        else:
            await queue.bind(exchange, f"gateway.{token(source)}")
        self._undeclared.discard(source)
