"""Reconnection with backoff, shared by the publisher and the consumer.

Both must act on a lost connection to keep each table in order, so they use plain connections
instead of the transparent recovery of `aio_pika.connect_robust`.
"""

import asyncio
import logging
import random
from collections.abc import Awaitable, Callable, Iterable
from typing import NoReturn
from urllib.parse import parse_qs, urlsplit

import aio_pika
from aio_pika.abc import AbstractChannel
from aio_pika.exceptions import CONNECTION_EXCEPTIONS

from seatwarden_client.errors import ClientError

HEARTBEAT_SECONDS = 5
CONNECT_TIMEOUT_SECONDS = 10
MIN_DELAY_SECONDS = 0.1

log = logging.getLogger("seatwarden_client")


class Backoff:
    """Exponentially growing retry delays with jitter."""

    def __init__(self, max_seconds: float = 5) -> None:
        self._max_seconds = max_seconds
        self._delay = MIN_DELAY_SECONDS

    def reset(self) -> None:
        """Return to the shortest delay."""
        self._delay = MIN_DELAY_SECONDS

    async def sleep(self) -> None:
        """Wait before the next attempt."""
        await asyncio.sleep(self._delay * random.uniform(0.6, 1))  # noqa: S311 - only jitter
        self._delay = min(self._max_seconds, 2 * self._delay)


class Session:
    """One connection's channel, and the first error that made it unusable."""

    def __init__(self, channel: AbstractChannel) -> None:
        self.channel = channel
        self._error: asyncio.Future[BaseException] = asyncio.Future()
        channel.close_callbacks.add(lambda _, error: self.fail(error))

    @property
    def failed(self) -> bool:
        """Whether the session has ended."""
        return self._error.done()

    def fail(self, error: BaseException | None) -> None:
        """End the session, which causes a reconnect."""
        if not self.failed:
            self._error.set_result(error or ConnectionError("channel closed"))

    async def wait(self) -> NoReturn:
        """Wait until the session fails, and raise its error."""
        raise await self._error


class Connector:
    """Opens a new session whenever the previous one fails."""

    def __init__(self, url: str, name: str) -> None:
        self._url = _prepare_url(url)
        self._name = f"seatwarden client {name}"
        self._backoff = Backoff()
        self.last_error: str | None = None

    def mark_healthy(self) -> None:
        """Reset the backoff. Connecting is not enough, since the first operation may be denied."""
        self._backoff.reset()
        self.last_error = None

    async def run(self, use_session: Callable[[Session], Awaitable[None]]) -> NoReturn:
        """Call `use_session` for each connection, until cancelled or it raises `ClientError`."""
        while True:
            try:
                connection = await aio_pika.connect(
                    self._url,
                    timeout=CONNECT_TIMEOUT_SECONDS,
                    client_properties={"connection_name": self._name},
                )
                async with connection:
                    await use_session(Session(await connection.channel(on_return_raises=True)))
            except ClientError:
                raise
            except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - logged, retried
                raise_if_cancelled()
                self._report(error)
            await self._backoff.sleep()

    def _report(self, error: BaseException) -> None:
        description = f"{type(error).__name__}: {error}"
        if description != self.last_error:
            expected = isinstance(error, (*CONNECTION_EXCEPTIONS, asyncio.CancelledError))
            traceback = None if expected else error
            log.warning("%s: reconnecting after %s", self._name, description, exc_info=traceback)
        self.last_error = description


def raise_if_cancelled() -> None:
    """Raise `CancelledError` if the current task was cancelled.

    Awaiting a cancelled future raises the same exception, but is an ordinary failure to retry.
    """
    task = asyncio.current_task()
    if task is not None and task.cancelling():
        raise asyncio.CancelledError


async def cancel_all(tasks: Iterable[asyncio.Task[None]]) -> None:
    """Cancel tasks and wait for them to finish."""
    if cancelled := [task for task in tasks if task.cancel()]:
        await asyncio.wait(cancelled)


def _prepare_url(url: str) -> str:
    """Validate a broker URL and add the default heartbeat."""
    try:
        parts = urlsplit(url)
        valid = parts.scheme in ("amqp", "amqps") and bool(parts.hostname) and parts.port != 0
    except ValueError:  # Its message can contain part of the password.
        valid = False
    if not valid:
        raise ValueError(
            "the broker URL must have the form amqp[s]://user:password@host:port/vhost"
        )
    if "heartbeat" in parse_qs(parts.query):
        return url
    query = f"{parts.query}&heartbeat={HEARTBEAT_SECONDS}".removeprefix("&")
    return parts._replace(query=query).geturl()
