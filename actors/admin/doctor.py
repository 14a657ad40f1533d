"""Diagnostic checks of the broker, topology, workers and backend."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import suppress
from itertools import chain, starmap
from uuid import uuid4

from actors.admin import owners, topology
from actors.admin.connection import BROKER_ERRORS, BrokerBlockedError, with_connection
from actors.admin.findings import CheckContext, Finding, Level
from actors.admin.integration import check_integration
from actors.admin.owners import Ownership, ShardStatus
from actors.broker.failover import check_confirms
from actors.broker.topology import AUDIT, DEAD_LETTERS, EVENTS, PROBE_TYPE
from actors.broker.transport import (
    AuthenticationError,
    ConnectError,
    Connection,
    ConnectionLostError,
    Message,
    PublishResult,
    Queue,
    Topology,
    Transport,
    TransportError,
    VhostAccessError,
    parse_version,
)
from actors.worker import layout
from actors.worker.permissions import EXAMPLE
from statecharts.base.formatting import pluralize

MIN_VERSION = (3, 10)
NODE_SHARE, SHARD_SHARE = 0.3, 0.6
"""The parts of the timeout in which nodes, and after them shards, must respond."""
FAILOVER_PROPERTY = "seatwarden_failover"
"""The server property that deploy/rabbitmq/advanced.config sets along with its timeouts."""
STALLED_SECONDS = 10
"""A shard counts as stalled after this long without processing a clock tick."""
_ACCESS_REFUSED = "ACCESS_REFUSED"
_GRANT_PERMISSIONS = (
    "Grant the permissions:\n"
    "rabbitmqctl set_permissions -p VHOST USER '^(seatwarden\\..*|amq\\.default)$'"
    " '^(seatwarden\\..*|amq\\.default)$' '^(seatwarden\\..*|amq\\.default)$'"
)
_SYNC_CLOCKS = "Synchronize the clocks of the workers, the broker and this machine with NTP."
_SEE_LOG = "Check the broker's log."
_FIND_LOST_NODE = (
    "Run `rabbitmq-diagnostics cluster_status` to see which nodes are down or cut off."
)
_BROKER, _USER, _VHOST = "broker", "credentials", "virtual host"


Check = Callable[[Connection, CheckContext], Awaitable[list[Finding]]]
_CONNECTED = (
    Finding(_BROKER, Level.OK, "reachable"),
    Finding(_USER, Level.OK, "accepted"),
    Finding(_VHOST, Level.OK, "accessible"),
)
_NOT_CREATED = Finding(
    "topology",
    Level.WARNING,
    "not created yet",
    "Run `seatwarden topology apply` or start a worker.",
)


async def run_checks(
    nodes: Mapping[str, Transport], context: CheckContext
) -> AsyncIterator[Finding]:
    """Run every check, yielding findings in the order in which they should be fixed.

    Every node is tested, and the other checks use the first one that works. They run concurrently,
    each on its own connection. Only an unusable or blocked broker ends the run early.

    Args:
        nodes: A transport for each broker node, by its redacted URL.
        context: The configuration to check against.
    """
    deadline = asyncio.get_running_loop().time() + context.timeout
    async with asyncio.TaskGroup() as closing:
        tests = (_test_node(*node, context, closing) for node in nodes.items())
        results = dict(zip(nodes, await asyncio.gather(*tests), strict=True))
        usable = {node: ok for node, ok in results.items() if not isinstance(ok, list)}
        for result in results.values():
            for finding in result if isinstance(result, list) else ():
                if not usable or finding.level is not Level.OK:
                    yield finding
        if usable:
            for finding in (*_CONNECTED, _assess_failover(usable, len(nodes))):
                yield finding
            for finding in await _run_all(nodes[next(iter(usable))], context, deadline):
                yield finding


async def _test_node(
    node: str, transport: Transport, context: CheckContext, closing: asyncio.TaskGroup
) -> Connection | list[Finding]:
    """Return the connection to a working node, or else findings. `closing` closes it."""
    connection, seconds = None, NODE_SHARE * context.timeout
    try:
        async with asyncio.timeout(seconds):
            connection = await transport.connect()
            with suppress(ConnectionLostError):  # reported by check_permissions
                await check_confirms(connection)
    except ConnectError as error:
        return _diagnose_connect_error(error)
    except TimeoutError:
        problem = "is unreachable" if connection is None else "confirms no messages"
        message = f"{node} {problem} (waited {seconds:g} s)"
        remedy = f"{_FIND_LOST_NODE}\nRestore its network or restart it."
        return [Finding(_BROKER, Level.ERROR, message, remedy)]
    finally:
        if connection is not None:
            closing.create_task(connection.close())
    return connection


def _assess_failover(usable: Mapping[str, Connection], node_count: int) -> Finding:
    """Check the nodes' timeouts. A single URL does not reveal whether there is a cluster."""
    slow = [
        node for node, each in usable.items() if FAILOVER_PROPERTY not in each.server_properties
    ]
    if node_count == 1:
        message = "one broker URL; for a cluster, list every node in SEATWARDEN_AMQP_URL"
        return Finding("failover", Level.OK, message)
    if not slow:
        return Finding("failover", Level.OK, "the nodes use the recommended timeouts")
    message = f"a silent node may stop decisions for over a minute: check {', '.join(slow)}"
    remedy = "Install deploy/rabbitmq/advanced.config on every node, and restart them."
    return Finding("failover", Level.WARNING, message, remedy)


async def _run_all(transport: Transport, context: CheckContext, deadline: float) -> list[Finding]:
    late: set[str] = set()
    blocked: list[Finding] = []

    async def run(name: str, check: Check) -> list[Finding]:
        try:
            async with asyncio.timeout_at(deadline):
                return await with_connection(transport, lambda each: check(each, context))
        except TimeoutError:
            late.add(name)
            return []
        except BrokerBlockedError as error:
            remedy = "Free memory or disk space on the broker, then run doctor again."
            blocked.append(Finding("resources", Level.ERROR, str(error), remedy))
            return []
        except BROKER_ERRORS as error:
            remedy = _GRANT_PERMISSIONS if _ACCESS_REFUSED in str(error) else _SEE_LOG
            return [Finding(name, Level.ERROR, str(error), remedy)]

    findings = [*chain(*await asyncio.gather(*starmap(run, CHECKS.items())))]
    if blocked:
        return blocked[:1]  # An alarm distorts the other results.
    if late:
        names = ", ".join(name for name in CHECKS if name in late)
        message = f"not checked within {context.timeout:g} s: {names}"
        remedy = (
            f"Streams are slow to read while a node is down. {_FIND_LOST_NODE}\n"
            "To wait longer, use --timeout."
        )
        findings.append(Finding("timeout", Level.ERROR, message, remedy))
    return findings


def _diagnose_connect_error(error: ConnectError) -> list[Finding]:
    message = str(error)
    if isinstance(error, AuthenticationError):
        remedy = "Check the user and password in SEATWARDEN_AMQP_URL (`rabbitmqctl list_users`)."
        return [_CONNECTED[0], Finding(_USER, Level.ERROR, message, remedy)]
    if isinstance(error, VhostAccessError):
        remedy = (
            "Check the virtual host in SEATWARDEN_AMQP_URL (`rabbitmqctl list_vhosts`).\n"
            f"If it is missing, run `rabbitmqctl add_vhost VHOST`.\n{_GRANT_PERMISSIONS}"
        )
        return [*_CONNECTED[:2], Finding(_VHOST, Level.ERROR, message, remedy)]
    remedy = "Start the broker, or correct the host, port and TLS options in SEATWARDEN_AMQP_URL."
    return [Finding(_BROKER, Level.ERROR, message, remedy)]


async def check_version(connection: Connection, _: CheckContext) -> list[Finding]:
    """Check that the RabbitMQ version is supported."""
    version = connection.broker_version
    parsed = parse_version(version)
    if not parsed:
        message = f"unrecognized broker version {version!r}"
        return [Finding("version", Level.WARNING, message, "Use RabbitMQ 3.10 or later.")]
    if parsed < MIN_VERSION:
        message = f"RabbitMQ {version} is not supported; 3.10 or later is required"
        return [Finding("version", Level.ERROR, message, "Upgrade RabbitMQ, preferably to 4.x.")]
    return [Finding("version", Level.OK, f"RabbitMQ {version}")]


async def check_permissions(connection: Connection, _: CheckContext) -> list[Finding]:
    """Check the user's configure, write and read permissions."""
    operation = "configure"
    try:
        queue = await _temporary_queue(connection)
        operation = "write to amq.default"
        await connection.publish(Message("", queue, b""))
        operation = "read"
        await connection.consume(queue, lambda _: None, prefetch=1)
        operation = f"write to {EVENTS}"
        await connection.publish(Message(EVENTS, "doctor", b"", kind=PROBE_TYPE, expires=1))
    except TransportError as error:
        if _ACCESS_REFUSED in str(error):
            message = f"no permission to {operation}: {error}"
            return [Finding("permissions", Level.ERROR, message, _GRANT_PERMISSIONS)]
        if not (isinstance(error, ConnectionLostError) and "NOT_FOUND" in str(error)):
            raise
        # The exchange does not exist until the first worker creates it.
    return [Finding("permissions", Level.OK, "configure, write and read granted")]


async def check_resources(connection: Connection, _: CheckContext) -> list[Finding]:
    """Check for a resource alarm, which blocks a connection only after its first publish."""
    queue = await _temporary_queue(connection)
    for _attempt in range(2):
        await connection.publish(Message("", queue, b""))
    return [Finding("resources", Level.OK, "no memory or disk alarm")]


async def _temporary_queue(connection: Connection) -> str:
    name = f"seatwarden.doctor.{uuid4().hex}"
    await connection.declare(Topology(queues=(Queue(name, "private"),)))
    return name


async def check_shards(connection: Connection, context: CheckContext) -> list[Finding]:
    """Check that each shard's queue and journal confirm a probe."""
    if (active := await layout.find(connection)) is None:
        return []

    async def responds(shard: int) -> bool:
        probes = (
            Message("", active.queue(shard), b"", kind=PROBE_TYPE, expires=1),
            Message("", active.journal(shard), b"", kind=PROBE_TYPE),
        )
        with suppress(TimeoutError):
            async with asyncio.timeout(SHARD_SHARE * context.timeout):
                results = await asyncio.gather(*map(connection.publish, probes))
                return PublishResult.NACKED not in results
        return False

    responses = await asyncio.gather(*map(responds, range(active.shards)))
    if stalled := [
        str(shard) for shard, has_responded in enumerate(responses) if not has_responded
    ]:
        message = f"stalled, because the queue or journal confirms nothing: {', '.join(stalled)}"
        remedy = f"{_FIND_LOST_NODE}\nWorkers resume once a majority has elected new leaders."
        return [Finding("shards", Level.ERROR, message, remedy)]
    return [Finding("shards", Level.OK, "queues and journals respond")]


async def check_topology(connection: Connection, context: CheckContext) -> list[Finding]:
    """Check for missing or misconfigured exchanges, queues and bindings."""
    active = await layout.find(connection)
    if active is None:
        return [_NOT_CREATED]
    findings = [
        Finding("topology", Level.ERROR, line, _topology_remedy(line))
        for line in await topology.differences(connection, active, context.options.audit)
    ]
    if context.shards not in (None, active.shards):
        message = (
            f"the broker has {pluralize(active.shards, 'shard')}"
            f" but SEATWARDEN_SHARDS is {context.shards}"
        )
        remedy = (
            f"Set SEATWARDEN_SHARDS={active.shards},"
            f" or run `seatwarden topology recreate --shards {context.shards}`."
        )
        findings.append(Finding("topology", Level.WARNING, message, remedy))
    return findings or [Finding("topology", Level.OK, pluralize(active.shards, "shard"))]


async def check_journals(connection: Connection, context: CheckContext) -> list[Finding]:
    """Check that every journal can be restored."""
    active = await layout.find(connection)
    if active is None:
        return []
    errors = (await topology.journal_errors(connection, active, context.policies)).values()
    remedy = (
        "No worker can run this shard. If the journal cannot be recovered, run\n"
        "`seatwarden topology recreate --force`. This abandons all open turns."
    )
    return [Finding("journals", Level.ERROR, error, remedy) for error in errors] or [
        Finding("journals", Level.OK, f"{active.shards} readable")
    ]


async def check_workers(connection: Connection, context: CheckContext) -> list[Finding]:
    """Check that every shard has a working owner."""
    active = await layout.find(connection)
    if active is None:
        return []
    ownership = await owners.read_ownership(connection, active)
    if not ownership.workers:
        message = "no workers are connected, so no decisions are being made"
        return [Finding("workers", Level.ERROR, message, "Start a worker with `seatwarden run`.")]
    return [_assess_ownership(ownership, context.clock.now()), *_assess_publishers(ownership)]


def _assess_publishers(ownership: Ownership) -> list[Finding]:
    """Check the workers' own setting, which may differ from that of this command."""
    owned = [status for status in ownership.shards if status.owner]
    if open_ := [status for status in owned if status.owner and not status.owner.authorizes]:
        message = f"not authorized by {_format_owners(open_)}: any publisher can fold any player"
        remedy = f"Except in development, give every worker\nSEATWARDEN_PUBLISHERS={EXAMPLE}"
        return [Finding("publishers", Level.WARNING, message, remedy)]
    return [Finding("publishers", Level.OK, "authorized")] if owned else []


def _assess_ownership(ownership: Ownership, now: int) -> Finding:
    connected = f"{pluralize(ownership.workers, 'worker')} connected"
    shards = ownership.shards
    if stalled := [status for status in shards if (status.lag(now) or 0) > STALLED_SECONDS]:
        numbers = ", ".join(str(status.shard) for status in stalled)
        longest = max(status.lag(now) or 0 for status in stalled)
        message = (
            f"shards stalled for up to {longest:.0f} s: {numbers}"
            f" (last owners: {_format_owners(stalled)}; {connected})"
        )
        remedy = (
            "1. Check the owner's /live endpoint. If it hangs, restart it (kill -9 if needed).\n"
            "2. Look for journal errors above and in the worker logs.\n"
            "3. Look for other programs consuming the shard queue: `rabbitmqctl list_consumers`.\n"
            "4. Check that this machine's clock is correct."
        )
        return Finding("workers", Level.ERROR, message, remedy)
    if ahead := [status for status in shards if status.owner and status.is_ahead(now)]:
        message = f"worker clocks are ahead of this machine's: {_format_owners(ahead)}"
        return Finding("workers", Level.ERROR, message, _SYNC_CLOCKS)
    if broken := [f"{status.shard} ({status.error})" for status in shards if status.error]:
        message = f"shards unavailable: {', '.join(broken)}"
        return Finding("workers", Level.ERROR, message, "Resolve the journal errors above.")
    if ownership.workers == 1:
        message = f"only {connected} ({_format_owners(shards)}); decisions stop if it fails"
        remedy = "Start a second worker on another machine."
        return Finding("workers", Level.WARNING, message, remedy)
    return Finding("workers", Level.OK, f"{connected}; shard owners: {_format_owners(shards)}")


def _format_owners(shards: list[ShardStatus]) -> str:
    return ", ".join(sorted({status.owner.worker for status in shards if status.owner})) or "none"


async def check_dead_letters(connection: Connection, _: CheckContext) -> list[Finding]:
    """Check that the dead-letter queue is empty."""
    stats = await connection.queue_stats(DEAD_LETTERS)
    if stats is None:
        return []
    if not stats.messages:
        return [Finding("dead letters", Level.OK, "none")]
    message = pluralize(stats.messages, "refused message")
    return [Finding("dead letters", Level.WARNING, message, "Run `seatwarden dead-letters list`.")]


def _topology_remedy(line: str) -> str:
    if "missing" in line:
        return "Run `seatwarden topology apply`."
    if AUDIT in line:
        return (
            "Set SEATWARDEN_AUDIT_DAYS and SEATWARDEN_AUDIT_GIB to the values that the stream was"
            " created with.\nDo not delete the stream: it holds the turns' timelines."
        )
    return (
        "RabbitMQ cannot change these properties in place.\n"
        "For a shard queue or journal, `seatwarden topology recreate` creates new ones.\n"
        "Otherwise save any messages you need, stop the workers, delete it and run"
        " `seatwarden topology apply`."
    )


CHECKS: Mapping[str, Check] = {
    "version": check_version,
    "permissions": check_permissions,
    "resources": check_resources,
    "shards": check_shards,
    "topology": check_topology,
    "journals": check_journals,
    "workers": check_workers,
    "dead letters": check_dead_letters,
    "integration": check_integration,
}
