"""Minimal programs that the service is compared with."""

import asyncio
import time
from collections.abc import Callable, Sequence
from itertools import islice
from statistics import median
from timeit import timeit
from typing import Any

import aio_pika
from aio_pika.abc import AbstractIncomingMessage
from faststream.rabbit import Channel, QueueType, RabbitBroker, RabbitQueue
from transitions import Machine

from tests.bench.harness import PERSISTENT, QUORUM, STALL_SECONDS, fresh_process, open_channel
from tests.bench.report import BenchmarkError, Result
from tests.support.rabbitmq.nodes import Node
from tests.support.workload import TimedEvent

INPUT, OUTPUT = "baseline.input", "baseline.output"
PREFETCH = 1000
ACK_EVERY = 250


def consumer_rates(node: Node, events: Sequence[TimedEvent]) -> list[Result]:
    """Measure how fast each library drains a quorum queue of persistent messages."""
    return [
        _drain(node, "aio-pika", _aio_pika, events),
        _drain(node, "pika", _pika, events),
        _drain(node, "FastStream", _faststream, events[: len(events) // 5]),  # It is much slower.
    ]


def confirm_latency(node: Node) -> Result:
    """Measure the median publisher confirm on an idle quorum queue."""
    with node.vhost() as url, open_channel(url) as channel:
        channel.queue_declare(INPUT, durable=True, arguments=QUORUM)
        channel.confirm_delivery()
        seconds = median(
            timeit(lambda: channel.basic_publish("", INPUT, b"x" * 300, PERSISTENT), number=1)
            for _ in range(200)
        )
    return Result("publisher confirm", seconds * 1000, "ms")


def trigger_cost(count: int) -> Result:
    """Measure one `transitions` trigger with a condition, as the mean of `count`."""
    machine = Machine(states=["on", "off"], initial="on", auto_transitions=False)
    machine.add_transition("toggle", "on", "off", conditions=lambda: True)
    machine.add_transition("toggle", "off", "on", conditions=lambda: True)
    seconds = timeit(machine.toggle, number=count, timer=time.process_time)
    return Result("transitions trigger", seconds / count * 1e6, "µs")


def _drain(
    node: Node, name: str, consumer: Callable[[str, int], float], events: Sequence[TimedEvent]
) -> Result:
    with node.vhost() as url, open_channel(url) as channel, fresh_process() as process:
        for queue in (INPUT, OUTPUT):
            channel.queue_declare(queue, durable=True, arguments=QUORUM)
        for event in events:
            channel.basic_publish("", INPUT, event.body, PERSISTENT)
        deadline = time.monotonic() + STALL_SECONDS
        while channel.queue_declare(INPUT, passive=True).method.message_count < len(events):
            if time.monotonic() > deadline:
                raise BenchmarkError("the broker did not store the baseline's messages")
            time.sleep(0.05)
        seconds = process.submit(consumer, url, len(events)).result()
    return Result(name, len(events) / seconds, "events/s")


def _pika(url: str, count: int) -> float:
    """Consume and acknowledge, and return the elapsed seconds."""
    with open_channel(url) as channel:
        channel.basic_qos(prefetch_count=PREFETCH)
        start = time.perf_counter()
        for method, _, _ in islice(channel.consume(INPUT), count):
            if method.delivery_tag % ACK_EVERY == 0 or method.delivery_tag == count:
                channel.basic_ack(method.delivery_tag, multiple=True)
        return time.perf_counter() - start


def _aio_pika(url: str, count: int) -> float:
    """Consume and acknowledge, and return the elapsed seconds."""
    done = asyncio.Event()

    async def handle(message: AbstractIncomingMessage) -> None:
        assert message.delivery_tag is not None
        if message.delivery_tag % ACK_EVERY == 0 or message.delivery_tag == count:
            await message.ack(multiple=True)
        if message.delivery_tag == count:
            done.set()

    async def consume() -> float:
        async with await aio_pika.connect(url) as connection:
            channel = await connection.channel()
            await channel.set_qos(prefetch_count=PREFETCH)
            queue = await channel.get_queue(INPUT)
            start = time.perf_counter()
            await queue.consume(handle)
            await done.wait()
            return time.perf_counter() - start

    return asyncio.run(consume())


def _faststream(url: str, count: int) -> float:
    """Decode each event, update a dict and publish a confirmed reply; return the seconds."""
    broker = RabbitBroker(url, default_channel=Channel(prefetch_count=100), logger=None)
    seats: dict[str, Any] = {}
    done, remaining = asyncio.Event(), count

    @broker.subscriber(RabbitQueue(INPUT, queue_type=QueueType.QUORUM, durable=True, declare=False))
    async def handle(event: dict[str, Any]) -> None:
        nonlocal remaining
        seats[event["subject"]] = event["data"]
        await broker.publish({"seat": event["subject"]}, queue=OUTPUT, persist=True)
        remaining -= 1
        if not remaining:
            done.set()

    async def consume() -> float:
        async with broker:
            await broker.start()
            start = time.perf_counter()
            await done.wait()
            return time.perf_counter() - start

    return asyncio.run(consume())
