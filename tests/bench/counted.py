"""The program whose instructions are counted: the parts of the hot path, each between two marks.

It runs under callgrind, which writes down what was done since the last mark (`instructions.py`).
"""

from __future__ import annotations

import asyncio
import gc
import logging
import os
import subprocess
import sys
from collections.abc import Callable, Iterable
from itertools import islice

import structlog
from pamqp import frame
from pamqp.body import ContentBody
from pamqp.commands import Basic
from pamqp.header import ContentHeader
from transitions import Machine

from actors import policy as policies
from actors.broker.clock import VirtualClock
from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.rabbitmq.shortcut import Reader, Shortcut
from actors.broker.slots import routing_key
from actors.broker.topology import EVENTS as EXCHANGE
from actors.broker.transport import Delivery, Message
from actors.shard.shard import Shard
from actors.shard.snapshots import Picture
from actors.worker.batching import LEAST
from actors.worker.journal import Record
from actors.worker.journal.records import encoded
from actors.worker.mailbox import Received
from actors.worker.options import Options
from actors.worker.processor import Intake
from actors.worker.telemetry.metrics import Figures
from actors.worker.ticks import Ticker
from actors.worker.worker import Worker
from statecharts.messages.events import Event, decode
from tests.bench import simulation, steps
from tests.bench.machines import Ours

EVENTS = 256
GROUP = 64
CHANNEL = 2
LOG = structlog.wrap_logger(
    structlog.ReturnLogger(), wrapper_class=structlog.make_filtering_bound_logger(logging.ERROR)
)
LINES = [line.strip() for line in islice(simulation.lines(), EVENTS)]
READ = [decode(line) for line in LINES]
DELIVERIES = [
    Delivery(tag, EXCHANGE, routing_key(event.table_id), line)
    for tag, (event, line) in enumerate(zip(READ, LINES, strict=True), 1)
]

Run = Callable[[], int]
"""Does a part of the work; returns how often."""


def triggering() -> Run:
    """The floor: a transition of the library with one condition, and nothing of ours."""
    machine = Machine(states=["a", "b"], initial="a", send_event=True, queued=False)
    machine.add_transition("go", ["a", "b"], "=", conditions=[lambda _: True])
    trigger = machine.events["go"].trigger

    def run() -> int:
        for _ in range(EVENTS):
            trigger(machine)
        return EVENTS

    return run


def receiving() -> Run:
    """Take deliveries out of the socket's bytes."""
    sent = b"".join(map(_frames, DELIVERIES))

    def run() -> int:
        taken: list[Delivery] = []
        reader = Reader(2**16, lambda: 0.0)
        reader.open(CHANNEL, Shortcut(taken.append))
        reader.feed_data(sent)
        return len(taken)

    return run


def decoding() -> Run:
    """Read events."""
    return lambda: len([decode(line) for line in LINES])


def stepping() -> Run:
    """Take the steps of seats."""
    recorded = steps.record(LINES)
    seats = Ours(dict.fromkeys(one.seat for one in recorded))

    def run() -> int:
        seats.reset()
        seats.run(recorded)
        return len(recorded)

    return run


def taking() -> Run:
    """Take deliveries into a shard: read, step, tell their stories, count them."""
    return lambda: _take(_intake(), READ)


def encoding() -> Run:
    """Encode the records of the journal."""
    intake, groups = _intake(), list[Record]()
    for start in range(0, EVENTS, GROUP):
        _take(intake, READ[start : start + GROUP], start)
        groups.append(Record(intake.take_changes(), covered=intake.take_covered()))

    def run() -> int:
        for record in groups:
            encoded(record, 0, all_keys=False)
        return EVENTS

    return run


def working() -> Run:
    """Have a worker take events from a broker in memory, with journal and all."""
    return lambda: asyncio.run(_work())


def _frames(delivery: Delivery) -> bytes:
    properties = Basic.Properties(content_type="application/cloudevents+json", delivery_mode=2)
    frames = (
        Basic.Deliver(
            "ctag", delivery.tag, exchange=delivery.exchange, routing_key=delivery.routing_key
        ),
        ContentHeader(0, len(delivery.body), properties),
        ContentBody(delivery.body),
    )
    return b"".join(frame.marshal(one, CHANNEL) for one in frames)


def _intake() -> Intake:
    shard = Shard(policies.bundled(), timelines=True)
    # No time comes through here, and nothing is to be taken for an interruption.
    return Intake(shard, Options(settle_seconds=1e9), LOG, Figures(), Record(Picture({}, {})), 0)


def _take(intake: Intake, events: Iterable[Event], start: int = 0) -> int:
    ticker = Ticker("counted")
    place = start
    for place, event in enumerate(events, start):
        intake.take(Received(event.stamp, 0, DELIVERIES[place]), event.stamp, ticker)
    intake.shard.take_timelines()
    intake.committed()
    return place + 1 - start


async def _work() -> int:
    clock = VirtualClock(READ[0].stamp)
    broker = MemoryBroker(clock)
    # Groups of one size: where the machine is busy they are smaller, and each costs a commit.
    options = Options(shards=1, group=LEAST)
    worker = Worker(MemoryTransport(broker), policies.bundled(), clock, options, LOG)
    stop = asyncio.Event()
    working = asyncio.create_task(worker.run(stop))
    await worker.ready.wait()
    backend = await MemoryTransport(broker).connect()
    sent = (Message(one.exchange, one.routing_key, one.body) for one in DELIVERIES)
    await asyncio.gather(*map(backend.publish, sent))
    while worker.figures.events.total() < EVENTS:  # noqa: ASYNC110 - no time passes here
        await asyncio.sleep(0)
    stop.set()
    await working
    return EVENTS


PARTS = (triggering, receiving, decoding, stepping, taking, encoding, working)


def main() -> None:
    """Do each part between two marks, and print how often."""
    gc.disable()
    _begin_to_count()
    for part in PARTS:
        run = part()
        run()
        _mark()
        done = run()
        _mark()
        sys.stdout.write(f"{part.__name__} {done}\n")


def _begin_to_count() -> None:
    """Have callgrind count from now on: until then the program runs ten times as fast."""
    # Not waited for at rest: who sleeps is not told by it without the right to trace processes.
    control = ["callgrind_control", "--instr=on", str(os.getpid())]
    told = subprocess.Popen(control, stdout=subprocess.DEVNULL)
    while told.poll() is None:
        pass
    if told.returncode:
        sys.exit("callgrind_control has failed")


def _mark() -> None:
    """Where callgrind is told to write: at each call of this function of C."""
    os.getppid()


if __name__ == "__main__":
    main()
