"""pika's own loop, which no asyncio stands above: filling queues, feeding, the least in draining.

`python -m tests.bench.floors.selecting` feeds, as `actors.bench.feeding` does, for a third of
the processor time: where processors are few, who feeds must not take what is measured.
"""

from __future__ import annotations

import asyncio
import json
import sys
from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import asdict
from itertools import count, islice, takewhile
from typing import Any

import pika

from actors.bench.feeding import PAUSE, Fed, read
from actors.bench.mix import Said
from actors.broker.clock import SystemClock
from actors.broker.slots import routing_key
from actors.broker.topology import EVENTS
from actors.broker.transport import Message
from statecharts.base.time import MILLISECOND, SECOND
from tests.bench.floors.libraries import ACKNOWLEDGED, PREFETCH, Queues
from tests.bench.floors.watch import Watch

SECONDS = 120
ON_THE_WAY = 4000
PERSISTENT = 2


async def bare(queues: Queues, watch: Watch) -> None:
    """Consume and acknowledge, with `multiple`."""

    def opened(channel: Any) -> None:
        def take(_: object, method: Any, __: object, ___: bytes) -> None:
            number = watch.delivered()
            if number % ACKNOWLEDGED == 0 or number == watch.events:
                channel.basic_ack(method.delivery_tag, multiple=True)
                if number == watch.events:
                    watch.over()
                    channel.connection.close()

        channel.basic_qos(prefetch_count=PREFETCH)
        channel.basic_consume(queues.source, take)

    await asyncio.to_thread(_run, queues.url, opened)


class Publisher:
    """Publishes with confirms, without waiting for one before the next."""

    def __init__(self, url: str, messages: Iterable[Message], at_once: int = ON_THE_WAY) -> None:
        """Be ready for `run`; at most so many are on their way."""
        self._url = url
        self._left = iter(messages)
        self._at_once = at_once
        self._tags = count(1)
        self._waiting: dict[int, None] = {}  # confirms of different queues come in any order
        self._faults: list[str] = []

    def run(self) -> None:
        """Publish in order until all is confirmed; raises RuntimeError for what is not taken."""
        _run(self._url, self._opened)
        if self._faults:
            raise RuntimeError(f"{len(self._faults)} messages not taken: {self._faults[0]}")

    def _opened(self, channel: Any) -> None:
        self._channel = channel
        channel.add_on_return_callback(self._returned)
        channel.confirm_delivery(self._answered, callback=lambda _: self.more())

    def more(self) -> None:
        """Publish what there is room for; close when all is confirmed."""
        for message in islice(self._left, self._at_once - len(self._waiting)):
            self.publish(message)
        if not self._waiting:
            self._channel.connection.close()

    def publish(self, message: Message) -> None:
        """Publish one."""
        self._waiting[next(self._tags)] = None
        properties = pika.BasicProperties(
            content_type=message.content_type, delivery_mode=PERSISTENT, type=message.kind
        )
        where = (message.exchange, message.routing_key)
        self._channel.basic_publish(*where, message.body, properties, mandatory=True)

    def _answered(self, frame: Any) -> None:
        if isinstance(frame.method, pika.spec.Basic.Nack):
            self._faults.append("a queue is full")
        newest, several = frame.method.delivery_tag, frame.method.multiple
        over = takewhile(lambda tag: tag <= newest, self._waiting) if several else (newest,)
        for tag in tuple(over):
            del self._waiting[tag]
        if len(self._waiting) <= self._at_once // 2:
            self.more()

    def _returned(self, _: object, method: Any, *__: object) -> None:
        self._faults.append(f"no queue takes {method.exchange} {method.routing_key}")


class Feeder(Publisher):
    """Publishes events when they are due."""

    def __init__(self, url: str, events: Sequence[Said]) -> None:
        """Be ready for `run`."""
        super().__init__(url, ())
        self.late_ms: list[float] = []
        self._events = deque(events)
        self._clock = SystemClock()
        self._is_waiting = False

    def more(self) -> None:
        if self._is_waiting:
            return
        now = self._clock.now()
        while self._events and self._events[0].at <= now:
            event = self._events.popleft()
            self.publish(Message(EVENTS, routing_key(event.table_id), event.body))
            self.late_ms.append((now - event.at) / MILLISECOND)
        if self._events:
            self._is_waiting = True
            ahead = (self._events[0].at - now) / SECOND
            self._channel.connection.ioloop.call_later(max(PAUSE, ahead), self._go_on)
        elif not self._waiting:
            self._channel.connection.close()

    def _go_on(self) -> None:
        self._is_waiting = False
        self.more()


def _run(url: str, opened: Any) -> None:
    """Connect, have a channel used until that closes the connection; raises pika's errors."""
    failed: list[BaseException] = []

    def failing(_: object, error: BaseException) -> None:
        failed.append(error)
        connection.ioloop.stop()

    def closed(_: object, error: BaseException) -> None:
        if not isinstance(error, pika.exceptions.ConnectionClosedByClient):
            failed.append(error)
        connection.ioloop.stop()

    connection = pika.SelectConnection(
        pika.URLParameters(url),
        on_open_callback=lambda one: one.channel(on_open_callback=opened),
        on_open_error_callback=failing,
        on_close_callback=closed,
    )
    connection.ioloop.call_later(
        SECONDS, lambda: failing(None, TimeoutError("the broker does not answer"))
    )
    try:
        connection.ioloop.start()
    finally:
        connection.ioloop.close()
    if failed:
        raise failed[0]


def _main() -> None:
    order = read()
    feeder = Feeder(order.url, order.events)
    feeder.run()
    fed = Fed(len(feeder.late_ms), tuple(feeder.late_ms))
    sys.stdout.write(json.dumps(asdict(fed)))


if __name__ == "__main__":
    _main()
