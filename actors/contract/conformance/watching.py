"""Watching a broker on which the service runs, by a queue of our own that dies with us."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from uuid import uuid4

from actors.broker.clock import Clock
from actors.broker.topology import DECISIONS, EVENTS
from actors.broker.transport import (
    Binding,
    Connection,
    ConnectionLost,
    Queue,
    Topology,
    TransportError,
)
from actors.contract.conformance.checker import Checker
from actors.contract.conformance.listening import PREFETCH, CannotJudge, Inbox, arrived

_MISSING = "NOT_FOUND - no exchange"


async def watch(
    connection: Connection,
    checker: Checker,
    clock: Clock,
    until: int | None,
    stop: asyncio.Event,
    *,
    stamps: bool,
    begun: Callable[[], None] = lambda: None,
) -> None:
    """Give the checker all that is published, until an instant or a sign.

    `begun` is told when nothing more can be missed.  Changes nothing for anybody, except that a
    message or decision that no other queue takes is not returned meanwhile.  Raises CannotJudge,
    ConnectionLost.
    """
    queue = f"seatwarden.conform.{uuid4()}"
    inbox = Inbox(clock, stamps=stamps)
    bindings = (Binding(queue, EVENTS), Binding(queue, DECISIONS))
    try:
        await connection.declare(Topology(queues=(Queue(queue, "private"),), bindings=bindings))
    except TransportError as error:
        if _MISSING not in str(error):
            raise
        raise CannotJudge(
            f"{error}: run the service on this broker first, or let --play take its part"
        ) from None
    consumer = await connection.consume(queue, inbox.put, prefetch=PREFETCH)
    connection.lost.add_done_callback(lambda _: inbox.woken.set())
    begun()
    stopping = asyncio.create_task(_wake(stop, inbox))
    try:
        is_over = False
        while not is_over:
            await clock.wait(inbox.woken, until)
            inbox.woken.clear()
            is_over = stop.is_set() or (until is not None and clock.now() >= until)
            if is_over and not connection.lost.done():
                await arrived(connection, queue)
            last = _read(inbox, checker)
            if connection.lost.done():
                raise ConnectionLost(connection.lost.result())
            if last:
                await consumer.acknowledge(last, multiple=True)
    finally:
        stopping.cancel()


def _read(inbox: Inbox, checker: Checker) -> int:
    """Give the checker what has come; returns the tag of the last of it."""
    last = 0
    while (taken := inbox.take()) is not None:
        delivery, caught = taken
        last = delivery.tag
        if delivery.exchange == EVENTS:
            checker.event(caught)
        else:
            checker.output(delivery.body, caught.arrival)
    return last


async def _wake(stop: asyncio.Event, inbox: Inbox) -> None:
    await stop.wait()
    inbox.woken.set()
