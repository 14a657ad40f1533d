"""Choosing a working node of a cluster, and leaving one that has stopped working.

A node that has lost contact with the other nodes keeps its connections open, but confirms nothing.
A healthy node also confirms nothing while queues elect new leaders, and leaving it then would only
delay recovery. A timeout cannot tell the two cases apart. So the transport leaves a node only when
another node passes a check that the current node does not pass.

Streams need a similar comparison, because a stream can be read only through a node that has a
running replica of it. After a break in the link between two nodes, RabbitMQ may never restart a
replica. The transport leaves such a node only if another node can serve the stream. If no node can,
the connection stays open for the other streams.

To leave a node, the transport closes the connection. The caller's next `connect` then tries the
better node first.
"""

import asyncio
from collections.abc import Coroutine, Mapping, Sequence
from contextlib import suppress
from typing import Any, Protocol

from actors.broker.topology import AUDIT, PROBE_TYPE, WORKERS
from actors.broker.transport import (
    ConnectError,
    Connection,
    LoginError,
    Message,
    NoReplicaError,
    PublishResult,
    Transport,
    TransportError,
)

CHECK_INTERVAL_SECONDS = 1.0
SUSPECT_SECONDS = 2.0
"""How long the current node's check may take before other nodes are tried.

If another node passes, the current node gets this long again before the transport leaves it.
"""
HEAD_START_SECONDS = 1.0
"""How long a connection attempt runs before the next node is tried as well."""
CONNECT_SECONDS = 20.0
_POLL_SECONDS = 0.2


class NodeCheck(Protocol):
    """A test of whether a node works.

    Use `check_confirms` if the broker user may publish, because that is the stronger test.
    Otherwise use `check_subscribes`.
    """

    async def __call__(self, connection: Connection, queue: str = ..., /) -> None:
        """Return once a queue or stream works through this connection's node.

        The default queue must be one that works only if the node reaches a majority of the cluster.
        """


async def check_confirms(connection: Connection, queue: str = WORKERS) -> None:
    """Wait until a queue or stream confirms a probe, or a resource alarm blocks the connection."""
    probe = Message("", queue, b"", kind=PROBE_TYPE, expires=1)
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


async def check_subscribes(connection: Connection, stream: str = AUDIT) -> None:
    """Wait until a subscription to a stream is accepted, for a user who may not publish."""
    while not await connection.has_replica(stream):  # noqa: ASYNC110 - the broker sends no event
        await asyncio.sleep(_POLL_SECONDS)


def with_failover(nodes: Mapping[str, Transport], check: NodeCheck = check_confirms) -> Transport:
    """Return a `FailoverTransport` or, if there is only one node, that node's transport."""
    if len(nodes) > 1:
        return FailoverTransport(nodes, check)
    (transport,) = nodes.values()
    return transport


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
        self._left_for: dict[str, set[str]] = {node: set() for node in nodes}
        """For each node, the streams whose missing replicas have made the transport leave it."""
        self._watchers: set[asyncio.Task[None]] = set()

    async def connect(self) -> Connection:
        """Connect to the first node that passes the check.

        The node that was used last is tried first. If the transport has left that node for a better
        one, the better node is tried first instead.

        Raises:
            ConnectError: If none passes. The message has the reason for each node. It is a
                `LoginError` if any of them refused the login.
        """
        order = [self._preferred, *self._others(self._preferred)]
        node, connection = await self._race(order)
        self._preferred = node
        self._start_watcher(self._watch_node(node, connection), connection)
        self._start_watcher(self._watch_replicas(node, connection), connection)
        return connection

    def _start_watcher(self, watch: Coroutine[Any, Any, None], connection: Connection) -> None:
        watcher = asyncio.create_task(watch)
        self._watchers.add(watcher)
        watcher.add_done_callback(self._watchers.discard)
        connection.lost.add_done_callback(lambda _: watcher.cancel())

    def _others(self, node: str) -> list[str]:
        return [other for other in self._nodes if other != node]

    # -- Choosing a node

    async def _race(
        self, nodes: Sequence[str], stream: str | None = None
    ) -> tuple[str, Connection]:
        """Return the first of `nodes` that passes the check, and its connection.

        The attempts overlap, so a node that does not respond delays the next by only
        `HEAD_START_SECONDS`.
        """
        waiting = list(nodes)
        attempts: dict[asyncio.Task[Connection], str] = {}
        errors: list[ConnectError] = []
        try:
            while waiting or attempts:
                if waiting:
                    node = waiting.pop(0)
                    attempt = asyncio.create_task(self._open(node, stream))
                    attempts[attempt] = node
                done, _ = await asyncio.wait(
                    attempts,
                    timeout=HEAD_START_SECONDS if waiting else None,
                    return_when=asyncio.FIRST_COMPLETED,
                )
                for attempt in done:
                    node = attempts.pop(attempt)
                    try:
                        return node, attempt.result()
                    except ConnectError as error:
                        errors.append(error)
        finally:
            for attempt in attempts:
                attempt.cancel()
            for result in await asyncio.gather(*attempts, return_exceptions=True):
                if not isinstance(result, BaseException):
                    await result.close()
        reasons = "; ".join(sorted(str(error) for error in errors))
        if any(isinstance(error, LoginError) for error in errors):
            raise LoginError(reasons)
        raise ConnectError(reasons)

    async def _open(self, node: str, stream: str | None) -> Connection:
        """Connect to a node that passes the check, and that serves `stream` if one is given."""
        connection = await self._nodes[node].connect()
        try:
            async with asyncio.timeout(CONNECT_SECONDS):
                await self._check(connection)
                if stream is not None:
                    await self._check_stream(node, connection, stream)
        except BaseException as error:
            await connection.close()
            if isinstance(error, TimeoutError | TransportError):
                raise ConnectError(f"cannot use {node}: {_explain(error, connection)}") from None
            raise
        return connection

    async def _check_stream(self, node: str, connection: Connection, stream: str) -> None:
        # Also require the streams for which this node was left earlier. If one node lacked stream A
        # and another lacked stream B, a worker would otherwise move between them for ever.
        for needed in (stream, *self._left_for[node]):
            if not await connection.has_replica(needed):
                raise NoReplicaError(needed)
        # A running replica is not enough: if it is the only one left, the stream can be read, but
        # confirms nothing.
        await self._check(connection, stream)

    # -- Leaving a node

    async def _watch_node(self, node: str, connection: Connection) -> None:
        with suppress(TransportError):  # The connection reports its own failure.
            while True:
                await asyncio.sleep(CHECK_INTERVAL_SECONDS)
                if other := await self._find_better_node(node, connection):
                    await self._move(connection, other, f"{node} has stopped responding")
                    return

    async def _watch_replicas(self, node: str, connection: Connection) -> None:
        with suppress(TransportError):
            while True:
                await asyncio.sleep(CHECK_INTERVAL_SECONDS)
                for stream in sorted(connection.missing_replicas):
                    if other := await self._find_replica(node, connection, stream):
                        self._left_for[node].add(stream)
                        reason = f"{node} has no running replica of {stream}"
                        await self._move(connection, other, reason)
                        return

    async def _move(self, connection: Connection, other: str, reason: str) -> None:
        self._preferred = other
        await connection.close(f"{reason}; moving to {other}")

    async def _find_replica(self, node: str, connection: Connection, stream: str) -> str | None:
        """Return another node that serves a stream, if there is one and this node does not."""
        if await connection.has_replica(stream):
            return None
        try:
            other, trial = await self._race(self._others(node), stream)
        except ConnectError:
            return None
        await trial.close()
        # Wait, and test this node again. At the end of an election, the other node's replica may
        # merely have been the first to restart.
        await asyncio.sleep(SUSPECT_SECONDS)
        if await connection.has_replica(stream):
            return None
        return other

    async def _find_better_node(self, node: str, connection: Connection) -> str | None:
        """Check the current node, and return None once it passes.

        If the check is slow, try the other nodes meanwhile. Return one that passes, unless the
        current node also passes within a further `SUSPECT_SECONDS`.
        """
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


def _explain(error: TimeoutError | TransportError, connection: Connection) -> str:
    """Return why a node has failed its check."""
    if isinstance(error, TransportError):
        return str(error)
    if connection.missing_replicas:
        return str(NoReplicaError(min(connection.missing_replicas)))
    return "it does not seem to reach a majority of the cluster"


async def _finishes(future: asyncio.Future[Any], seconds: float) -> bool:
    await asyncio.wait([future], timeout=seconds)
    return future.done()
