"""A backlog as a worker finds it who has been slow: events of a minute, its ticks among them.

While a shard is served a tick stands in its queue every second, however late it is read; so an
event of a backlog arrives at its own `time`, deadlines among the events fire in their places, and
nothing looks like an interruption (actors/client/README.md, "Time").  All of it lies in the past.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice

from actors.bench.mix import Said
from actors.broker.slots import routing_key, slot_of
from actors.broker.topology import EVENTS, Layout
from actors.broker.transport import Connection, Message, Published
from actors.worker.ticks import EVERY, Tick

AT_ONCE = 500
BATCH = "application/cloudevents-batch+json"


class NotTaken(Exception):
    """The broker did not take what it was to keep for the bench."""


def backlog(
    layout: Layout, events: Iterable[Said], began: int, ended: int, together: int = 1
) -> Iterator[Message]:
    """Yield the events, and for each shard the ticks of the time from `began` to `ended`.

    Up to so many events of one slot stand `together` in a batch, all between the same two ticks.
    """
    tick = began + EVERY
    batches: defaultdict[int, list[Said]] = defaultdict(list)
    for event in events:
        while tick <= event.at:
            yield from map(_message, batches.values())
            batches.clear()
            yield from _ticks(layout, tick)
            tick += EVERY
        batch = batches[slot := slot_of(event.table_id)]
        batch.append(event)
        if len(batch) == together:
            yield _message(batches.pop(slot))
    yield from map(_message, batches.values())
    while tick <= ended:
        yield from _ticks(layout, tick)
        tick += EVERY


def _message(events: Sequence[Said]) -> Message:
    key = routing_key(events[0].table_id)
    if len(events) == 1:
        return Message(EVENTS, key, events[0].body)
    body = b"[" + b",".join(event.body for event in events) + b"]"
    return Message(EVENTS, key, body, BATCH)


def _ticks(layout: Layout, at: int) -> Iterator[Message]:
    for shard in range(layout.shards):
        yield Tick(f"bench-{at}", at).message(layout.queue(shard))


async def fill(connection: Connection, messages: Iterable[Message]) -> None:
    """Publish in order, many at a time; raises NotTaken, ConnectionLost."""
    left = iter(messages)
    while some := list(islice(left, AT_ONCE)):
        answers = await asyncio.gather(*map(connection.publish, some))
        for message, answer in zip(some, answers, strict=True):
            if answer is not Published.CONFIRMED:
                where = message.exchange or message.routing_key
                raise NotTaken(f"a message to {where} was {answer.value} by the broker")
