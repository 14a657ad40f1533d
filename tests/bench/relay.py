"""The latency baseline: a worker's three durable hops, and nothing else.

At a deadline, the relay sends a tick through the shard's queue, writes it to the journal, reads it
back and publishes a decision. Like a worker, it runs on uvloop, sends each commit's decisions as
one batch, and journals all other messages in groups before it acknowledges them. It keeps no state,
validates nothing, and sends no countdowns, replies or audit records. It only parses messages that
mention an expiring turn, and serves one engine.

Usage: python -m tests.bench.relay URL READY_FILE
"""

import asyncio
import gc
import json
import sys
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import aio_pika
import uvloop
from aio_pika.abc import AbstractChannel, AbstractIncomingMessage

from actors.broker.topology import DECISIONS, Layout
from tests.bench.backend import EXPIRING
from tests.bench.baselines import ACK_EVERY, PREFETCH, persistent
from tests.bench.harness import SHARDS

LAYOUT = Layout(shards=SHARDS)


class ShardRelay:
    """Relays one shard. A tick has no exchange, the decision as body and the engine as type."""

    def __init__(self, shard: int, publisher: AbstractChannel, tasks: asyncio.TaskGroup) -> None:
        self._queue, self._journal = LAYOUT.queue(shard), LAYOUT.journal(shard)
        self._publisher, self._tasks = publisher, tasks
        self._waiting: list[AbstractIncomingMessage] = []
        self._must_commit = asyncio.Event()
        self._read_back = asyncio.Event()

    async def start(self, queues: AbstractChannel, streams: AbstractChannel) -> None:
        journal = await streams.get_queue(self._journal)
        await journal.consume(self._on_record, arguments={"x-stream-offset": "next"})
        await (await queues.get_queue(self._queue)).consume(self._on_message)
        self._tasks.create_task(self._commit())

    async def _on_message(self, message: AbstractIncomingMessage) -> None:
        self._waiting.append(message)
        if not message.exchange or len(self._waiting) >= ACK_EVERY:
            self._must_commit.set()
        if message.exchange and EXPIRING.encode() in message.body:
            events = json.loads(message.body)
            for event in events if isinstance(events, list) else [events]:
                if "turn_seconds" in event["data"] and EXPIRING in event["data"]["turn_id"]:
                    self._tasks.create_task(self._send_tick(event))

    async def _send_tick(self, started: dict[str, Any]) -> None:
        turn = started["data"]
        deadline = datetime.fromisoformat(started["time"]).timestamp() + turn["turn_seconds"]
        when = datetime.fromtimestamp(deadline, UTC).isoformat()
        table_id, seat = started["subject"].split("/")
        data = {key: turn[key] for key in ("hand_id", "turn_id", "player_id")} | {
            "table_id": table_id, "seat": int(seat), "seq": 1, "deadline": when, "late_ms": 0,
            "action": "fold" if turn["to_call"] else "check", "rule": "relay", "connected": False,
        }  # fmt: skip
        decision = started | {"type": "seatwarden.decision.made.v1", "time": when, "data": data}
        tick = persistent(json.dumps(decision).encode())
        tick.type = started["source"]
        await asyncio.sleep(deadline - time.time())
        await self._publisher.default_exchange.publish(tick, self._queue)

    async def _commit(self) -> None:
        decisions = await self._publisher.get_exchange(DECISIONS, ensure=False)
        while await self._must_commit.wait():
            self._must_commit.clear()
            self._read_back.clear()
            batch, self._waiting = self._waiting, []
            record = persistent(b"\n".join(message.body for message in batch))
            self._tasks.create_task(self._publisher.default_exchange.publish(record, self._journal))
            await self._read_back.wait()
            if ticks := [message for message in batch if not message.exchange]:
                body = b"[%b]" % b",".join(tick.body for tick in ticks)
                key = f"decision.made.relay.relay.{ticks[0].type}"
                self._tasks.create_task(decisions.publish(persistent(body), key))
            self._tasks.create_task(batch[-1].ack(multiple=True))

    async def _on_record(self, record: AbstractIncomingMessage) -> None:
        self._read_back.set()
        if (record.delivery_tag or 0) % ACK_EVERY == 0:  # A stream needs acks only for credit.
            await record.ack(multiple=True)


async def relay(url: str, ready: Path) -> None:
    """Relay every shard until killed."""
    async with await aio_pika.connect(url) as connection, asyncio.TaskGroup() as tasks:
        publisher = await connection.channel()
        channels = [await connection.channel() for _ in range(2 * LAYOUT.shards)]
        for channel in channels:
            await channel.set_qos(prefetch_count=PREFETCH)
        for shard in range(LAYOUT.shards):
            await ShardRelay(shard, publisher, tasks).start(*channels[2 * shard : 2 * shard + 2])
        gc.freeze()
        await asyncio.to_thread(ready.touch)


if __name__ == "__main__":
    uvloop.run(relay(sys.argv[1], Path(sys.argv[2])))
