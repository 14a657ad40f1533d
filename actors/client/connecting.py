"""A connection that is made anew when it is lost."""

from __future__ import annotations

import asyncio
import logging
import random
import re
from contextlib import suppress

from actors.broker.address import fault_in
from actors.broker.transport import Connection, Transport, TransportError

_MISSING = re.compile(r"NOT_FOUND - no exchange '(seatwarden\.[a-z]+)'")
FIRST_PAUSE, LONGEST_PAUSE = 0.1, 5.0
"""Seconds between two tries to connect: the first, doubled each time, to the longest."""


class Pause:
    """Pauses that grow, with a little chance in them, so that not all come back at once."""

    def __init__(self, longest: float = LONGEST_PAUSE) -> None:
        """`longest` in seconds."""
        self._longest = longest
        self._next = FIRST_PAUSE

    def reset(self) -> None:
        """Begin with short ones again."""
        self._next = FIRST_PAUSE

    async def take(self) -> None:
        """Wait."""
        seconds = self._next * random.uniform(0.75, 1.25)  # noqa: S311 - it keeps no secrets
        self._next = min(self._longest, self._next * 2)
        await asyncio.sleep(seconds)


class Reconnecting:
    """Holds one connection after another, from `start` to `close`."""

    def __init__(self, transport: Transport, log: logging.Logger) -> None:
        """Nothing is done before `start`."""
        self._transport = transport
        self._log = log
        self._connected: asyncio.Future[Connection] = asyncio.get_running_loop().create_future()
        self._task: asyncio.Task[None] | None = None
        self.pause = Pause()
        """To be reset by who knows that the connection is of use."""
        self.fault: str | None = None
        """Why there is no connection; None while there is one, or nothing was tried yet."""

    def start(self) -> None:
        """Begin to connect."""
        self._task = asyncio.create_task(self._run())

    async def get(self) -> Connection:
        """Wait for a connection that is not lost."""
        while True:
            connection = await asyncio.shield(self._connected)
            if not connection.lost.done():
                return connection
            await asyncio.sleep(0)  # until it is noticed

    async def close(self) -> None:
        """Close the connection, and make no other."""
        if self._task is not None:
            self._task.cancel()
            with suppress(asyncio.CancelledError):
                await self._task
        self._connected.cancel()

    async def _run(self) -> None:
        while True:
            try:
                connection = await self._transport.connect()
            except TransportError as error:
                self._note(str(error))
                await self.pause.take()
                continue
            except Exception as error:  # noqa: BLE001 - whatever it is, somebody waits for the next
                self._log.exception("connecting has failed in a way of which nothing is known")
                self._note(repr(error))
                await self.pause.take()
                continue
            try:
                self.fault = None
                self._connected.set_result(connection)
                reason = await asyncio.shield(connection.lost)
            finally:
                self._connected = asyncio.get_running_loop().create_future()
                await connection.close()
            self._note(reason)
            await self.pause.take()

    def _note(self, fault: str) -> None:
        missing = missing_exchange(fault)
        told = missing or fault
        if told != self.fault:
            self._log.warning("%s", missing or f"no connection: {fault}")
        self.fault = told


def missing_exchange(fault: str) -> str | None:
    """Say what a broker means that knows no exchange of ours; None where it means another thing.

    Publishing to one that is not there costs the connection.

    >>> missing_exchange("NOT_FOUND - no exchange 'seatwarden.events' in vhost '/'")
    'the exchange seatwarden.events is not there: start the service, or seatwarden conform --play'
    """
    if (found := _MISSING.search(fault)) is None:
        return None
    return f"the exchange {found[1]} is not there: start the service, or seatwarden conform --play"


def way_to(url: str | Transport, name: str) -> Transport:
    """Return the way to a broker; raises ValueError for an address that cannot be one.

    A string is an address, such as `amqp://user:password@broker:5672/vhost`.
    """
    if not isinstance(url, str):
        return url
    if fault := fault_in(url):
        raise ValueError(f"the broker's address is wrong, {fault}")
    from actors.broker.rabbitmq import RabbitTransport  # noqa: PLC0415 - not for who brings his own way

    return RabbitTransport(url, name=name)
