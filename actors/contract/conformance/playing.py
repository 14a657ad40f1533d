"""Playing the service's part to a backend, on a broker without the service.

Turns are decided by the same machine as the service's, in real time.  What the service may do, and
seldom does, is done here always: each decision is published twice, with the same bytes.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable

from actors.broker.clock import Clock
from actors.broker.topology import EVENTS, LAYOUT, WORKERS
from actors.broker.transport import (
    Binding,
    Connection,
    ConnectionLost,
    Published,
    Queue,
    Topology,
    TopologyConflict,
)
from actors.contract.conformance.checker import Checker
from actors.contract.conformance.listening import EXCHANGES, PREFETCH, CannotJudge, Inbox, arrived
from actors.contract.conformance.words import Caught
from actors.shard.shard import Shard, refused
from actors.worker.messages import is_told, of_output
from statecharts.base.digests import long
from statecharts.messages import batches, events
from statecharts.messages.errors import Refusal
from statecharts.messages.outputs import DecisionMade, Output

QUEUE = "seatwarden.conform.play"
"""One on a virtual host: who has it plays the service's part there."""
_AGAIN = 0.2
"""Seconds until a message is published again that a full queue has refused."""


class Play:
    """One run on one connection."""

    def __init__(
        self,
        connection: Connection,
        checker: Checker,
        shard: Shard,
        clock: Clock,
        *,
        stamps: bool,
        begun: Callable[[], None] = lambda: None,
    ) -> None:
        """The shard is new, and fed here alone; `begun` is told when events can come."""
        self._connection = connection
        self._checker = checker
        self._shard = shard
        self._clock = clock
        self._begun = begun
        self._inbox = Inbox(clock, stamps=stamps)
        self._latest = 0
        """The latest arrival: arrivals do not run backwards."""

    async def run(self, until: int | None, stop: asyncio.Event) -> None:
        """Decide until an instant or a sign; raises CannotJudge, ConnectionLost."""
        for name in (LAYOUT, WORKERS):
            if await self._connection.survey(name) is not None:
                raise CannotJudge(
                    f"there is a queue {name}: the service has been on this virtual host, and"
                    " --play would answer beside it; leave --play out, or use a virtual host of"
                    " its own"
                )
        await self._connection.declare(EXCHANGES)
        await self._take_the_part()
        consumer = await self._connection.consume(QUEUE, self._inbox.put, prefetch=PREFETCH)
        self._connection.lost.add_done_callback(lambda _: self._inbox.woken.set())
        self._begun()
        stopping = asyncio.create_task(self._wake(stop))
        try:
            is_over = False
            while not is_over:
                await self._clock.wait(self._inbox.woken, self._next(until))
                self._inbox.woken.clear()
                is_over = stop.is_set() or (until is not None and self._clock.now() >= until)
                if is_over and not self._connection.lost.done():
                    await arrived(self._connection, QUEUE)
                last = await self._take()
                await self._tell(self._shard.fire(self._clock.now(), self._clock.now()))
                if self._shard.faults:
                    raise self._shard.faults[0]
                if self._connection.lost.done():
                    raise ConnectionLost(self._connection.lost.result())
                if last:
                    await consumer.acknowledge(last, multiple=True)
        finally:
            stopping.cancel()

    async def _take_the_part(self) -> None:
        """Make the queue of ours; raises CannotJudge if another has it."""
        bindings = (Binding(QUEUE, EVENTS),)
        try:
            await self._connection.declare(
                Topology(queues=(Queue(QUEUE, "private"),), bindings=bindings)
            )
        except TopologyConflict as error:
            raise CannotJudge(
                "another conform --play is on this virtual host, and both would answer; end that"
                f" one, or use a virtual host of its own ({error})"
            ) from None

    async def _wake(self, stop: asyncio.Event) -> None:
        await stop.wait()
        self._inbox.woken.set()

    def _next(self, until: int | None) -> int | None:
        soonest = self._shard.deadlines.next()
        # A deadline fires strictly after its instant: what comes in that instant is in time.
        due = [one for one in (until, soonest and soonest[0] + 1) if one is not None]
        return min(due, default=None)

    async def _take(self) -> int:
        last = 0
        while (taken := self._inbox.take()) is not None:
            delivery, caught = taken
            last = delivery.tag
            self._checker.event(caught)
            for output in self._applied(caught):
                await self._tell([output])
        return last

    def _applied(self, caught: Caught) -> list[Output]:
        arrival = self._latest = max(self._latest, caught.arrival)
        now, body = self._clock.now(), caught.body
        outputs = self._shard.fire(arrival, now)
        try:
            elements = batches.split(body) if batches.is_batch(body) else [body]
        except Refusal as refusal:
            return [*outputs, refused(refusal, arrival, long(body.hex()))]
        for element in elements:
            try:
                outputs += self._shard.apply(events.decode(element), arrival, now).outputs
            except Refusal as refusal:
                outputs.append(refused(refusal, arrival, long(element.hex())))
        return outputs

    async def _tell(self, outputs: Iterable[Output]) -> None:
        for output in outputs:
            if not is_told(output, all_changes=False):
                continue
            is_decision = isinstance(output, DecisionMade)
            made = self._clock.now()
            answer = await self._publish(output)
            self._checker.output(
                output.encoded(),
                made,
                is_unheard=is_decision and answer is Published.RETURNED,
            )
            if is_decision:
                await self._publish(output)

    async def _publish(self, output: Output) -> Published:
        """Publish until it is taken, or returned as no queue is bound for it."""
        while True:
            answer = await self._connection.publish(of_output(output))
            if answer is not Published.NACKED:
                return answer
            await asyncio.sleep(_AGAIN)
