"""Reconnection with backoff and failover.

A client has two links (see `_connection`) to the same broker node. `Connector` opens the link for
publishing, and moves to the next node when that link fails. `_consumer.Consumer` opens the link
that receives the service's messages, which are called *outputs*. A *denial* is a node's refusal of
the client's login or permissions.
"""

import asyncio
import logging
import random
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from urllib.parse import parse_qs, urlsplit

from aio_pika.exceptions import InvalidFrameError

from seatwarden_client._connection import Link, open_link
from seatwarden_client._failures import denial_reason, describe
from seatwarden_client._log import log, replace_traceback
from seatwarden_client._sockets import Resolver
from seatwarden_client._tasks import raise_if_cancelled
from seatwarden_client.errors import AccessDeniedError

HEARTBEAT_SECONDS = 5
MIN_DELAY_SECONDS = 0.1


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


class Connector:
    """Opens a publishing link to the next URL whenever the previous one fails.

    Attributes:
        source: The client's CloudEvent `source`, which is empty until the client starts.
        resolver: Looks up the hosts for all of the client's connections.
        denial: Why every node refused the client at start-up. Nothing else stops the retries.
        last_error: The latest failure.
        startup_ended: Set when `Client.start` may stop waiting: once start-up has succeeded, every
            node has denied the client, or an attempt has failed for another reason. If `start`
            waited in turn for each node that does not answer, a gateway could not accept players
            meanwhile.
    """

    def __init__(self, url: str | Sequence[str]) -> None:
        urls = [url] if isinstance(url, str) else url
        # `run` rotates the URLs so that the URL in use is first. `Client._drain` may call `run`
        # again while closing, and would otherwise spend its last seconds on an unresponsive node
        # that the client had already left.
        self._urls = deque(_prepare_url(each) for each in urls)
        if not self._urls:
            raise ValueError("at least one broker URL is required")
        self.source = ""
        self.resolver = Resolver()
        self.denial: AccessDeniedError | None = None
        self._backoff = Backoff()
        self.last_error: str | None = None
        self.startup_ended = asyncio.Event()
        logging.getLogger("aiormq.connection").addFilter(replace_traceback)  # added only once

    def mark_healthy(self) -> None:
        """Reset the backoff and the last error, because the broker has confirmed a message.

        A successful connect is not enough for that, since the first operation may be denied.
        """
        self._backoff.reset()
        self.last_error = None

    async def run(self, use_link: Callable[[Link], Awaitable[None]]) -> None:
        """Call `use_link` for each connection, until cancelled or denied."""
        while True:
            denials = 0
            for url in list(self._urls):
                try:
                    async with open_link(url, self.source, self.resolver) as link:
                        await use_link(link)
                except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - retried
                    raise_if_cancelled()
                    if self.is_startup_denial(url, error):
                        denials += 1
                    else:
                        self.startup_ended.set()
                    if denials == len(self._urls):
                        self.denial = AccessDeniedError(denial_reason(url, error))
                        self.startup_ended.set()
                        return
                    self.report(*describe(url, error))
                self._urls.rotate(-1)
            await self._backoff.sleep()

    def is_startup_denial(self, url: str, error: BaseException) -> bool:
        """Return whether a node has refused the client's credentials during start-up.

        After start-up, a denial is retried like any other failure, because a node with a full disk
        refuses even a correct password.
        """
        if self.startup_ended.is_set():
            return False
        # A refused virtual host is retried. The client cannot distinguish a wrong name from a
        # virtual host that is stopped, or has reached its connection limit.
        if isinstance(error, InvalidFrameError):
            return False
        return denial_reason(url, error) is not None

    def report(self, description: str, traceback: BaseException | None = None) -> None:
        """Log a failure, unless it repeats the previous one."""
        if description != self.last_error:
            log.warning("%s: %s; retrying", self.source, description, exc_info=traceback)
        self.last_error = description


def _prepare_url(url: str) -> str:
    """Validate a broker URL and add the default heartbeat."""
    try:
        parts = urlsplit(url)
        valid = parts.scheme in ("amqp", "amqps") and bool(parts.hostname) and parts.port != 0
    except ValueError, AttributeError:  # The error's text can contain part of the password.
        valid = False
    if not valid:
        raise ValueError(
            "the broker URL must have the form amqp[s]://user:password@host:port/vhost"
        )

    options = parse_qs(parts.query, keep_blank_values=True)
    if "no_verify_ssl" in options:
        raise ValueError(
            "no_verify_ssl is not supported, because an impostor could steal the password;"
            " to trust a private CA, add ?cafile=FILE to the broker URL"
        )

    if any(options.get("heartbeat", ())):
        return url
    query = f"{parts.query}&heartbeat={HEARTBEAT_SECONDS}".removeprefix("&")
    return parts._replace(query=query).geturl()
