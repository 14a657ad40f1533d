"""Worker processes and a simulated backend on one virtual host."""

import asyncio
import json
from collections.abc import Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Self

import aio_pika

from actors.broker.topology import DEAD_LETTERS
from tests.support.rabbitmq.nodes import Node
from tests.support.service import Service
from tests.system.chaos import journals, oracle
from tests.system.chaos.backend import Backend
from tests.system.chaos.plans import POLICY, grace_period_turns

FIRST_SHARD_QUEUE = "seatwarden.shard.0"
TIMEOUT_SECONDS = 120


class Harness:
    """Starts workers, and checks their decisions against the oracle."""

    def __init__(self, nodes: Sequence[Node], urls: Sequence[str], artifacts: Path) -> None:
        """Prepare a harness for use in `async with`.

        Args:
            nodes: The broker's nodes.
            urls: The URL of the virtual host on each node.
            artifacts: Where to save logs, messages and journals for diagnosing a failure.
        """
        self.node = nodes[0]
        self.urls = urls
        self.backend = Backend(*urls)
        self.shards = 4
        self._nodes = nodes
        self._artifacts = artifacts
        self._workers: list[Service] = []
        self._stack = AsyncExitStack()

    async def __aenter__(self) -> Self:
        await self._stack.enter_async_context(self.backend)
        return self

    async def __aexit__(self, *_: object) -> None:
        async with self._stack:
            self._save_logs()

    async def start_worker(self, url: str | None = None) -> Service:
        """Start another worker and wait until it is ready."""
        settings = {
            "SEATWARDEN_POLICY": str(POLICY),
            "SEATWARDEN_SHARDS": str(self.shards),
            "SEATWARDEN_ALL_CHANGES": "true",
        }
        worker = await self._stack.enter_async_context(Service(url or self.urls[0], settings))
        self._workers.append(worker)
        await worker.wait_for("ready")
        return worker

    async def wait_for_owners(self, *workers: Service, balanced: bool = False) -> None:
        """Wait until each shard has exactly one owner.

        Args:
            workers: The workers to consider; by default, all that are running.
            balanced: Also wait until they own the same number of shards.
        """
        async with asyncio.timeout(TIMEOUT_SECONDS):
            while True:
                shares = [_owned_shards(w) for w in workers or self._workers if w.is_running]
                owned = sorted(shard for share in shares for shard in share)
                is_even = len({len(share) for share in shares}) == 1
                if owned == list(range(self.shards)) and (is_even or not balanced):
                    return
                await asyncio.sleep(0.1)

    async def open_grace_periods(self, *, reconnect_within: float) -> None:
        """Start turns whose players disconnect, and return when all are in their grace period.

        Half of the players reconnect between 0.5 and `reconnect_within` seconds later.
        """
        all_in_grace = 4.2
        self.backend.play(
            grace_period_turns(60, (all_in_grace + 0.5, all_in_grace + reconnect_within))
        )
        await asyncio.sleep(all_in_grace)

    async def verify(self, url: str | None = None) -> oracle.Verdict:
        """Wait for all turns to end, and assert that no decision is missing, conflicting or wrong.

        Args:
            url: A node to read the journals from, if the first one is unavailable.
        """
        await self.backend.finish()
        recorded = await journals.read(url or self.urls[0])
        verdict = await asyncio.to_thread(oracle.check_decisions, self.backend, recorded)
        errors = [*verdict.errors, *recorded.fencing_violations()]
        if errors:
            await asyncio.to_thread(self._save_broker_state, recorded)
        assert not errors, "\n".join(errors[:20])
        return verdict

    async def dead_letter_count(self) -> int | None:
        """Return the length of the dead-letter queue."""
        async with await aio_pika.connect(self.urls[0]) as connection:
            channel = await connection.channel()
            queue = await channel.declare_queue(DEAD_LETTERS, passive=True)
            return queue.declaration_result.message_count

    def _save_logs(self) -> None:
        """Save the logs and print a summary, which pytest shows if the test failed."""
        summary = [f"Logs are in {self._artifacts}"]
        for number, worker in enumerate(self._workers):
            log = worker.log.read_text()
            (self._artifacts / f"worker-{number}.log").write_text(log)
            summary += [f"Worker {number}:", *log.splitlines()[-15:]]
        for node in self._nodes:
            (self._artifacts / f"{node.name}.log").write_text(node.log)
        (self._artifacts / "turns.txt").write_text("\n".join(map(str, self.backend.turns.values())))
        for name, outputs in self.backend.outputs.items():
            (self._artifacts / f"{name}.txt").write_text("\n".join(map(str, outputs)))
        print("\n".join(summary))  # noqa: T201

    def _save_broker_state(self, recorded: journals.Journals) -> None:
        for shard, entries in enumerate(recorded.shards):
            lines = "\n".join(map(json.dumps, entries))
            (self._artifacts / f"journal-{shard}.jsonl").write_text(lines)
        for node in self._nodes:
            if node.accepts_connections():
                (self._artifacts / f"{node.name}-queues.txt").write_text(node.queues())


def _owned_shards(worker: Service) -> set[int]:
    """Return the shards that a worker owns according to its log."""
    shards: set[int] = set()
    for line in worker.log_lines():
        match line.get("event"):
            case "shard_acquired":
                shards.add(line["shard"])
            case "shard_released" | "lease_lost" | "shard_failed":
                shards.discard(line["shard"])
            case "starting" | "connection_lost":
                shards.clear()
    return shards
