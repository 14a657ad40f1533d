"""What each broker user in the shipped definitions may and may not do."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock

import aio_pika
import pytest
from aio_pika.abc import AbstractConnection
from aiormq.abc import AbstractChannel
from aiormq.exceptions import AMQPError
from pamqp.commands import Basic

from actors.broker.topology import (
    AUDIT,
    DEAD_LETTER_EXCHANGE,
    DEAD_LETTERS,
    DECISIONS,
    ENGINE_EVENTS,
    EVENT_EXCHANGES,
    GATEWAY_EVENTS,
    LAYOUT,
    WORKERS,
    Layout,
    shared_topology,
)
from statecharts.messages.payloads import Role
from tests.support.publishers import declare_queue
from tests.system.deployment.broker import DeployedBroker

SERVICE_QUEUES = (
    *(Layout(2).journal(shard) for shard in range(2)),
    *(Layout(2).queue(shard) for shard in range(2)),
    AUDIT,
    LAYOUT,
    WORKERS,
    DEAD_LETTERS,
)
BACKEND_USERS = ("engine", "gateway", "backend", "reader")
BACKEND_QUEUES = ("engine./engine/1", "gateway./gateway/1", "reader.decisions")


@pytest.fixture
async def connection(deployed: DeployedBroker, user: str) -> AsyncIterator[AbstractConnection]:
    for role in Role:
        await declare_queue(deployed.url(role.value), role, f"/{role.value}/1")
    async with await aio_pika.connect(deployed.url(user)) as connection:
        yield connection


@asynccontextmanager
async def allowed(connection: AbstractConnection) -> AsyncIterator[AbstractChannel]:
    """Yield a new channel on which errors and unroutable mandatory messages raise."""
    channel = await connection.channel(on_return_raises=True)
    await channel.set_qos(1)  # required for consuming from a stream
    yield await channel.get_underlay_channel()
    await channel.close()


@asynccontextmanager
async def refused(
    connection: AbstractConnection, reason: str = "ACCESS_REFUSED"
) -> AsyncIterator[AbstractChannel]:
    """Yield a new channel, and assert that the broker refuses what is done with it."""
    with pytest.raises(AMQPError, match=reason):
        async with allowed(connection) as channel:
            yield channel


async def publish(
    channel: AbstractChannel, exchange: str, key: str, properties: Basic.Properties | None = None
) -> None:
    await channel.basic_publish(
        b"{}", exchange=exchange, routing_key=key, properties=properties, mandatory=True
    )


@pytest.mark.parametrize(
    ("user", "permitted"),
    [
        ("engine", (ENGINE_EVENTS,)),
        ("gateway", (GATEWAY_EVENTS,)),
        ("backend", EVENT_EXCHANGES),
        ("reader", ()),
        ("archiver", ()),
        ("console", ()),
        ("seatwarden", EVENT_EXCHANGES),
    ],
)
async def test_event_exchanges(connection: AbstractConnection, permitted: tuple[str, ...]) -> None:
    for exchange in EVENT_EXCHANGES:
        async with allowed(connection) if exchange in permitted else refused(connection) as channel:
            await publish(channel, exchange, "4")


@pytest.mark.parametrize("user", ["engine"])
async def test_user_id_cannot_be_forged(connection: AbstractConnection) -> None:
    async with refused(connection, "user_id property set to 'gateway'") as channel:
        await publish(channel, ENGINE_EVENTS, "4", Basic.Properties(user_id="gateway"))


@pytest.mark.parametrize("user", [*BACKEND_USERS, "archiver", "console"])
async def test_only_workers_publish_to_other_exchanges(connection: AbstractConnection) -> None:
    for exchange in (
        DECISIONS,
        DEAD_LETTER_EXCHANGE,
        "",
        "amq.topic",
        "amq.fanout",
        "amq.direct",
        "amq.headers",
    ):
        async with refused(connection) as channel:
            await publish(channel, exchange, "4")


@pytest.mark.parametrize("user", BACKEND_USERS)
async def test_backends_cannot_touch_service_queues(connection: AbstractConnection) -> None:
    for queue in SERVICE_QUEUES:
        async with refused(connection) as channel:
            await publish(channel, "", queue)
        async with refused(connection) as channel:
            await channel.basic_get(queue)
        async with refused(connection) as channel:
            await channel.queue_purge(queue)
        async with refused(connection) as channel:
            await channel.queue_delete(queue)
        async with refused(connection) as channel:
            await channel.queue_bind(queue, ENGINE_EVENTS, "#")


@pytest.mark.parametrize("user", BACKEND_USERS)
async def test_backends_declare_only_their_roles_queues(
    connection: AbstractConnection, user: str
) -> None:
    roles = {"backend": ("engine", "gateway"), "reader": ()}.get(user, (user,))
    for prefix in ("engine", "gateway", "reader", "reply", "seatwarden"):
        async with allowed(connection) if prefix in roles else refused(connection) as channel:
            await channel.queue_declare(f"{prefix}.x", durable=True)
    for role in roles:
        for exchange in EVENT_EXCHANGES:
            async with refused(connection) as channel:
                await channel.queue_bind(f"{role}.x", exchange, "#")
        for exchange in ("", DECISIONS, DEAD_LETTER_EXCHANGE):  # The first would forge ticks.
            async with refused(connection) as channel:
                await channel.queue_declare(
                    f"{role}.y", durable=True, arguments={"x-dead-letter-exchange": exchange}
                )
            async with refused(connection) as channel:
                await channel.exchange_declare(
                    f"{role}.y", durable=True, arguments={"alternate-exchange": exchange}
                )


@pytest.mark.parametrize("user", ["gateway"])
async def test_gateway_cannot_bind_to_decisions(connection: AbstractConnection) -> None:
    async with allowed(connection) as channel:
        await channel.exchange_declare("gateway.x", exchange_type="topic")
        for key in ("gateway./gateway/1", "seat.changed.t1.#"):
            await channel.queue_bind("gateway./gateway/1", DECISIONS, key)
    for key in (
        "#",
        "*.*.*.*./engine/1",
        "decision.made.#",
        "event.refused.#",
        "seat.#",
        "#.gateway.x",
    ):
        async with refused(connection) as channel:
            await channel.queue_bind("gateway./gateway/1", DECISIONS, key)
        async with refused(connection) as channel:
            await channel.exchange_bind("gateway.x", DECISIONS, key)


@pytest.mark.parametrize(
    ("user", "readable"),
    [
        ("engine", ("engine./engine/1",)),
        ("gateway", ("gateway./gateway/1",)),
        ("backend", BACKEND_QUEUES[:2]),
        ("reader", ("reader.decisions",)),
        ("archiver", (AUDIT,)),
        ("console", (AUDIT, DEAD_LETTERS, *SERVICE_QUEUES[:2])),
        ("seatwarden", SERVICE_QUEUES),
    ],
)
async def test_queue_access(connection: AbstractConnection, readable: tuple[str, ...]) -> None:
    for queue in SERVICE_QUEUES + BACKEND_QUEUES:
        async with allowed(connection) if queue in readable else refused(connection) as channel:
            await channel.basic_consume(queue, AsyncMock())
    for queue in BACKEND_QUEUES:
        may_delete = queue in readable and queue != "reader.decisions"
        async with allowed(connection) if may_delete else refused(connection) as channel:
            await channel.queue_delete(queue)


@pytest.mark.parametrize("user", ["archiver", "console", "reader"])
async def test_read_only_users_delete_and_declare_nothing(connection: AbstractConnection) -> None:
    """An exclusive queue in the place of one of the service's would keep workers from starting."""
    topology = shared_topology()
    shared = (entry.name for entry in topology.exchanges + topology.queues)
    for name in {*shared, *SERVICE_QUEUES, Layout(3).journal(2), "reader.decisions"}:
        for operation in ("queue_delete", "queue_declare", "exchange_delete", "exchange_declare"):
            async with refused(connection) as channel:
                await getattr(channel, operation)(name)


@pytest.mark.parametrize("user", ["console"])
@pytest.mark.parametrize("queue", [Layout(2).queue(0), WORKERS])
async def test_console_can_only_look_up_the_queues_that_it_may_write_to(
    connection: AbstractConnection, queue: str
) -> None:
    """Write permission allows binding a queue, but only with read permission on the exchange."""
    async with allowed(connection) as channel:
        await channel.queue_declare(queue, passive=True)
    async with refused(connection) as channel:
        await channel.basic_consume(queue, AsyncMock())
    for operation in ("basic_get", "queue_purge", "queue_delete"):
        async with refused(connection) as channel:
            await getattr(channel, operation)(queue)

    service = [exchange.name for exchange in shared_topology().exchanges]
    built_in = ["", "amq.direct", "amq.fanout", "amq.headers", "amq.match", "amq.topic"]
    for exchange in (*service, *built_in):
        async with refused(connection) as channel:
            await publish(channel, exchange, queue)
        async with refused(connection) as channel:
            await channel.queue_bind(queue, exchange, "#")
        async with refused(connection) as channel:
            await channel.queue_unbind(queue, exchange, "4")

    # Permissions match names, so they would also apply to an exchange that was named like a queue.
    for name in (queue, AUDIT, DEAD_LETTERS, Layout(2).journal(0)):
        async with refused(connection) as channel:
            await channel.exchange_declare(name)
        async with refused(connection, "NOT_FOUND|ACCESS_REFUSED") as channel:
            await channel.queue_bind(queue, name, "#")


@pytest.mark.parametrize("user", ["archiver"])
async def test_archiver_cannot_change_the_audit_stream(connection: AbstractConnection) -> None:
    async with refused(connection) as channel:
        await publish(channel, "", AUDIT)
    async with refused(connection) as channel:
        await channel.queue_delete(AUDIT)
    # Read permission allows a purge, but streams do not support it.
    async with refused(connection, "NOT_IMPLEMENTED") as channel:
        await channel.queue_purge(AUDIT)
