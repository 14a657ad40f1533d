"""An in-memory broker that records its traffic, and a network that can stall.

As with TCP, a client sees its connection close only after all data in transit has arrived, and not
while the network is partitioned or its process is frozen.
"""

import asyncio
import math
from collections import defaultdict
from collections.abc import Callable
from contextvars import Context
from dataclasses import dataclass
from functools import partial

from actors.broker.clock import Clock
from actors.broker.memory import Channel, MemoryConnection, Store, Stream
from actors.broker.transport import ConnectError, Delivery, Message, StreamPosition
from tests.simulation.loop import process_context
from tests.support.broker import FaultyBroker, FaultyConnection, FaultyPipe


class SimPipe(FaultyPipe):
    """A pipe that belongs to a process, and can simulate a network stall."""

    def __init__(self, latency: Callable[[], float] | None, context: Context) -> None:
        super().__init__(latency)
        self._context = context
        self.is_stalled = False
        self._held = 0

    def put(self, action: Callable[..., object], *arguments: object) -> None:
        self._context.copy().run(super().put, action, *arguments)

    def stall(self) -> None:
        """Hold all traffic until `resume` is called."""
        self.is_stalled = True

    def resume(self) -> None:
        """Deliver the held traffic and stop holding."""
        self.is_stalled = False
        while self._held:
            self._held -= 1
            self._loop.call_soon(self._run_next, context=self._context.copy())

    def _run_next(self) -> None:
        if self.is_stalled:
            self._held += 1
        else:
            super()._run_next()


@dataclass(frozen=True, slots=True)
class Enqueued:
    """A message accepted by a queue, with the real time."""

    message: Message
    at: int


class SimBroker(FaultyBroker):
    """A broker that records every enqueued and acknowledged message.

    Args:
        clock: The broker's clock.
        lag: Returns the seconds by which a delivery trails other responses, such as confirms.
    """

    def __init__(self, clock: Clock, *, lag: Callable[[], float] | None) -> None:
        super().__init__(clock)
        self._lag = lag
        self.readers: dict[MemoryConnection, list[SimPipe]] = defaultdict(list)
        """The pipes of each connection's stream consumers."""
        self.readers_by_stream: dict[str, list[SimPipe]] = defaultdict(list)
        self.history: dict[str, list[Enqueued]] = defaultdict(list)
        self.acknowledged: dict[str, list[Message]] = defaultdict(list)
        self.confirms_released_at = -math.inf
        """The event loop's time when held confirms were last sent."""

    def release_held_confirms(self) -> None:
        """Send the delayed confirms, but keep discarding new ones if another fault does.

        Only that fault's end closes the connections. Resuming earlier would confirm messages on a
        connection that has lost earlier confirms, and a real broker loses both together.
        """
        loses_confirms = self._loses_confirms
        self.release_confirms()
        self._loses_confirms = loses_confirms
        self.confirms_released_at = asyncio.get_running_loop().time()

    def route(self, message: Message) -> list[Store]:
        stores = super().route(message)
        for store in stores:
            if not isinstance(store, Stream):
                self.history[store.properties.name].append(Enqueued(message, self.clock.now()))
        return stores

    def subscribe(
        self,
        connection: MemoryConnection,
        name: str,
        prefetch: int,
        deliver: Callable[[Delivery], None],
        since: StreamPosition | None,
    ) -> Channel | None:
        # Order holds within a channel only: a confirm may overtake a pending stream delivery.
        channel = SimPipe(self._lag, process_context(""))
        if since is not None:
            self.readers[connection].append(channel)
            self.readers_by_stream[name].append(channel)
        return super().subscribe(connection, name, prefetch, partial(channel.put, deliver), since)

    def acknowledge(
        self, connection: MemoryConnection, channel: Channel, tag: int, *, multiple: bool
    ) -> None:
        before = dict(channel.unacknowledged)
        super().acknowledge(connection, channel, tag, multiple=multiple)
        if isinstance(channel.store, Stream) or tag not in before:
            return
        self.acknowledged[channel.store.properties.name] += [
            entry.message
            for other_tag, entry in before.items()
            if (other_tag <= tag if multiple else other_tag == tag)
            and other_tag not in channel.unacknowledged
        ]


class SimConnection(FaultyConnection):
    """A connection of one process."""

    sent: SimPipe
    received: SimPipe

    def __init__(
        self, broker: SimBroker, latency: Callable[[], float] | None, process: str
    ) -> None:
        sent, received = (SimPipe(latency, process_context(name)) for name in ("", process))
        super().__init__(broker, "guest", sent, received)
        if broker.is_blocking:
            self.set_blocked(blocked=True)

    def drop(self, reason: str) -> None:
        self.sent.close()
        self.received.put(self._end, reason)

    def stall(self) -> None:
        """Hold traffic in both directions."""
        self.sent.stall()
        self.received.stall()

    def resume(self) -> None:
        """Resume traffic in both directions."""
        self.sent.resume()
        self.received.resume()

    @property
    def is_stalled(self) -> bool:
        """Whether traffic is being held."""
        return self.sent.is_stalled

    def time_out(self, reason: str) -> None:
        """Close the client side without notifying the broker, as after missed heartbeats."""
        self.sent.close()
        self._end(reason)


class SimTransport:
    """Opens the connections of one process."""

    def __init__(
        self, broker: SimBroker, latency: Callable[[], float] | None, process: str
    ) -> None:
        self._broker = broker
        self._latency = latency
        self._process = process
        self._connections: list[SimConnection] = []
        self.is_partitioned = False

    @property
    def connections(self) -> list[SimConnection]:
        """The connections that the broker has not closed."""
        return [each for each in self._connections if each in self._broker.channels]

    async def connect(self) -> SimConnection:
        await asyncio.sleep(self._latency() if self._latency else 0)
        if self.is_partitioned or not self._broker.is_running:
            raise ConnectError("the broker cannot be reached")
        self._connections.append(SimConnection(self._broker, self._latency, self._process))
        return self._connections[-1]
