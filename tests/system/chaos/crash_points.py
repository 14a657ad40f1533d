"""Run the service and kill it with SIGKILL before or after a particular broker call.

Usage: python -m tests.system.chaos.crash_points WHEN KIND NUMBER run [OPTIONS]

The transport is wrapped, so the service itself contains no fault injection.

A tick is a timer message that a worker sends through a shard's queue. A marker is the journal
message with which a new owner starts an epoch and fences earlier owners.
"""

import os
import signal
import sys
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple
from unittest.mock import patch

from actors.__main__ import main
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import AUDIT, DECISIONS, is_stream
from actors.broker.transport import Connection, Consumer, Delivery, Message, PublishResult
from actors.worker import ticks
from actors.worker.journal.records import MARKER, RECORD

KINDS = ("marker", "write", "record", "output", "audit", "tick", "acknowledge")
"""`write` is any journal record; `record` is one that includes deliveries."""


class CrashPoint(NamedTuple):
    """The moment `before` or `after` the n-th call of one of the `KINDS`."""

    when: str
    kind: str
    number: int = 1


class _Injector:
    def __init__(self, point: CrashPoint) -> None:
        self._point = point
        self._left = point.number

    async def intercept[T](self, kinds: set[str], call: Awaitable[T]) -> T:
        is_target = False
        if self._point.kind in kinds:  # Count before awaiting, because calls can overlap.
            self._left -= 1
            is_target = self._left == 0
        if is_target and self._point.when == "before":
            os.kill(os.getpid(), signal.SIGKILL)
        done = await call
        if is_target:
            os.kill(os.getpid(), signal.SIGKILL)
        return done


class _Connection:
    def __init__(self, inner: Connection, injector: _Injector) -> None:
        self._inner = inner
        self._injector = injector

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)

    async def publish(self, message: Message) -> PublishResult:
        return await self._injector.intercept(_kinds(message), self._inner.publish(message))

    async def consume(self, queue: str, deliver: Callable[[Delivery], None], **how: Any) -> Any:
        consumer = await self._inner.consume(queue, deliver, **how)
        return consumer if is_stream(queue) else _Consumer(consumer, self._injector)


class _Consumer:
    def __init__(self, inner: Consumer, injector: _Injector) -> None:
        self._inner = inner
        self._injector = injector

    async def acknowledge(self, tag: int, *, multiple: bool = False) -> None:
        await self._injector.intercept(
            {"acknowledge"}, self._inner.acknowledge(tag, multiple=multiple)
        )

    async def close(self) -> None:
        await self._inner.close()


def _kinds(message: Message) -> set[str]:
    if message.kind == RECORD:
        return {"write"} if b'"dedup_keys":[]' in message.body else {"write", "record"}
    if message.kind == MARKER:
        return {"marker"}
    if message.kind == ticks.TICK_TYPE:
        return {"tick"}
    if message.exchange == DECISIONS:
        return {"output"}
    return {"audit"} if message.routing_key == AUDIT else set()


def _run() -> None:
    when, kind, number = sys.argv[1:4]
    del sys.argv[1:4]
    injector = _Injector(CrashPoint(when, kind, int(number)))
    connect = RabbitTransport.connect

    async def connect_with_injector(transport: RabbitTransport) -> _Connection:
        return _Connection(await connect(transport), injector)

    with patch.object(RabbitTransport, "connect", connect_with_injector):
        main()


if __name__ == "__main__":
    _run()
