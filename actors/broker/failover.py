"""Choosing a working node of a cluster, and leaving one that has stopped working.

A node that is cut off from the others keeps its connections open but confirms nothing. So does a
healthy node while queues elect new leaders, and leaving it would only delay recovery. A timeout
cannot tell the two apart, so a node is left only when another one passes a check that it does not.
"""

import asyncio
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import suppress
from typing import Any

from actors.broker.topology import AUDIT, PROBE_TYPE, WORKERS
from actors.broker.transport import (
    ConnectError,
    Connection,
    LoginError,
    Message,
    PublishResult,
    Transport,
    TransportError,
    close_consumer,
)

NodeCheck = Callable[[Connection], Coroutine[Any, Any, None]]
"""Returns once a node has shown that it can reach a majority of the cluster."""

CHECK_INTERVAL_SECONDS = 1.0
SUSPECT_SECONDS = 2.0
"""How long a check may take before other nodes are tried, and again after one has passed."""
HEAD_START_SECONDS = 1.0
"""How long a connection attempt runs before the next node is tried as well."""
CONNECT_SECONDS = 20.0
_POLL_SECONDS = 0.2


async def check_confirms(connection: Connection) -> None:
    """Wait until a quorum queue confirms a probe, or a resource alarm blocks the connection."""
    probe = Message("", WORKERS, b"", kind=PROBE_TYPE, expires=1)
    while not connection.is_blocked:
        publish = asyncio.ensure_future(connection.publish(probe))
        try:
            while not await _finishes(publish, _POLL_SECONDS):
                if connection.is_blocked:
                    return  # type: ignore[unreachable] # the property changes while waiting
            if publish.result() is not PublishResult.NACKED:
                return
        finally:
            publish.cancel()
        await asyncio.sleep(_POLL_SECONDS)


async def check_subscribes(connection: Connection) -> None:
    """Wait until a subscription to the audit stream is accepted, for a user who may not publish."""
    await close_consumer(await connection.consume(AUDIT, lambda _: None, since="next", prefetch=1))


def with_failover(nodes: Mapping[str, Transport], check: NodeCheck = check_confirms) -> Transport:
    """Return a `FailoverTransport` or, if there is only one node, that node's transport."""
    return FailoverTransport(nodes, check) if len(nodes) > 1 else next(iter(nodes.values()))


class FailoverTransport:
    """A `Transport` for several nodes of one cluster. Its connections close if their node fails.

    Args:
        nodes: A transport for each node in order of preference, by a name to use in messages.
        check: Tests a node before it is used, and regularly afterwards.
    """

    def __init__(self, nodes: Mapping[str, Transport], check: NodeCheck) -> None:
        self._nodes = nodes
        self._check = check
        self._preferred = next(iter(nodes))
        self._watchers: set[asyncio.Task[None]] = set()

    async def connect(self) -> Connection:
        """Connect to the first node that passes the check, starting with the last one used.

        Raises:
            ConnectError: If none does. The message has the reason for each node. It is a
                `LoginError` if any of them refused the login.
        """
        order = [self._preferred, *self._others(self._preferred)]
        self._preferred, connection = await self._race(order)
        watcher = asyncio.create_task(self._watch(self._preferred, connection))
        self._watchers.add(watcher)
        watcher.add_done_callback(self._watchers.discard)
        connection.lost.add_done_callback(lambda _: watcher.cancel())
        return connection

    def _others(self, node: str) -> list[str]:
        return [other for other in self._nodes if other != node]

    async def _race(self, nodes: Sequence[str]) -> tuple[str, Connection]:
        """Try nodes with overlapping attempts, so that a silent one causes little delay."""
        waiting = list(nodes)
        attempts: dict[asyncio.Task[Connection], str] = {}
        errors: list[ConnectError] = []
        try:
            while waiting or attempts:
                if waiting:
                    node = waiting.pop(0)
                    attempts[asyncio.create_task(self._open(node))] = node
                done, _ = await asyncio.wait(
                    attempts,
                    timeout=HEAD_START_SECONDS if waiting else None,
                    return_when=asyncio.FIRST_COMPLETED,
                )
                for attempt in done:
                    try:
                        return attempts.pop(attempt), attempt.result()
                    except ConnectError as error:
                        errors.append(error)
        finally:
            for attempt in attempts:
                attempt.cancel()
            for result in await asyncio.gather(*attempts, return_exceptions=True):
                if not isinstance(result, BaseException):
                    await result.close()
        kind = LoginError if any(isinstance(each, LoginError) for each in errors) else ConnectError
        raise kind("; ".join(sorted(map(str, errors))))

    async def _open(self, node: str) -> Connection:
        connection = await self._nodes[node].connect()
        try:
            await asyncio.wait_for(self._check(connection), CONNECT_SECONDS)
        except BaseException as error:
            await connection.close()
            if isinstance(error, TimeoutError | TransportError):
                reason = str(error) or "it does not seem to reach a majority of the cluster"
                raise ConnectError(f"cannot use {node}: {reason}") from None
            raise
        return connection

    async def _watch(self, node: str, connection: Connection) -> None:
        with suppress(TransportError):  # The connection reports its own failure.
            while True:
                await asyncio.sleep(CHECK_INTERVAL_SECONDS)
                if other := await self._find_better_node(node, connection):
                    self._preferred = other
                    await connection.close(f"{node} has stopped responding; moving to {other}")
                    return

    async def _find_better_node(self, node: str, connection: Connection) -> str | None:
        """Return None when the connection passes the check, or else a node that passed first."""
        check = asyncio.create_task(self._check(connection))
        try:
            while not await _finishes(check, SUSPECT_SECONDS):
                with suppress(ConnectError):
                    other, trial = await self._race(self._others(node))
                    await trial.close()
                    if not await _finishes(check, SUSPECT_SECONDS):
                        return other
            return check.result()
        finally:
            check.cancel()
            await asyncio.gather(check, return_exceptions=True)


async def _finishes(future: asyncio.Future[Any], seconds: float) -> bool:
    await asyncio.wait([future], timeout=seconds)
    return future.done()
