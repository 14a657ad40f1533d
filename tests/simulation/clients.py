"""Run the real Python clients on the simulation's loop and broker."""

import random
from collections.abc import Iterator, Mapping
from contextlib import asynccontextmanager, closing, contextmanager
from datetime import UTC, datetime

from actors.broker.transport import TransportError
from actors.embedded import AmqpChannel, LoopClock
from seatwarden_client._clock import Clock, use_clock
from seatwarden_client._connection import Link, use_broker
from tests.simulation.loop import PROCESS
from tests.simulation.network import SimTransport

EPOCH = datetime(2026, 3, 1, 12, tzinfo=UTC)


@contextmanager
def simulated_clients(transports: Mapping[str, SimTransport], clock: LoopClock) -> Iterator[None]:
    """Make each client use a clock, and the transport of the process that it runs in."""

    @asynccontextmanager
    async def open_link(url, *_):
        try:
            connection = await transports[PROCESS.get()].connect()
        except TransportError as error:
            raise ConnectionError(error) from error
        with closing(AmqpChannel(connection)) as channel:
            link = Link(url, channel)
            try:
                yield link
            finally:
                link.fail(None)

    random.seed(0)  # The jitter of reconnects.
    with use_clock(Clock(clock.monotonic, clock.utc_now)), use_broker(open_link):
        yield
