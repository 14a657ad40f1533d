"""Routing through exchanges, and declaring a topology."""

import pytest

from actors.broker.transport import (
    Binding,
    Connection,
    Exchange,
    Message,
    PublishResult,
    Queue,
    Topology,
    TopologyConflictError,
    TransportError,
)
from tests.integration.transport.harness import Harness, Inbox, eventually

SHARD = Topology(
    exchanges=(Exchange("events"),),
    queues=(Queue("shard", single_active=True),),
    bindings=(Binding("shard", "events", "4.#"), Binding("shard", "events", "all")),
)


@pytest.mark.parametrize(
    ("pattern", "matching", "others"),
    [
        ("4.#", ["4", "4.a", "4.a.b", "4."], ["44", "5.4", "", "all", "44.a"]),
        ("all", ["all"], ["al", "all.a", "", "a.all"]),
        ("#", ["", "a", "a.b.c"], []),
        ("*", ["a"], ["a.b"]),
        ("decision.made.#", ["decision.made.t1.3", "decision.made"], ["decision.changed.t1.3"]),
        ("*.*.3", ["seat.t1.3"], ["seat.t1.4", "seat.3", "seat.t.1.3"]),
        ("#.3", ["3", "a.3", "a.b.3"], ["3.a"]),
        ("a.#.z", ["a.z", "a.b.z", "a.b.c.z", "a.z.z"], ["a", "z", "a.z.y"]),
        ("#.b.#", ["b", "a.b", "b.c", "a.b.c"], ["a.c", "bb"]),
        ("", [""], ["a"]),
    ],
)
async def test_topic_patterns(
    harness: Harness, pattern: str, matching: list[str], others: list[str]
) -> None:
    connection = await harness.connect()
    await connection.declare(
        Topology(
            exchanges=(Exchange("events"),),
            queues=(Queue("exclusive", kind="private"),),
            bindings=(Binding("exclusive", "events", pattern),),
        )
    )
    keys = matching + others
    published = {key: await connection.publish(Message("events", key, b"")) for key in keys}
    assert [key for key in keys if published[key] is PublishResult.CONFIRMED] == matching


async def test_overlapping_bindings_deliver_one_copy(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    await connection.declare(Topology(bindings=(Binding("shard", "events", "*.t1"),)))
    await connection.publish(Message("events", "4.t1", b"both"))
    await connection.publish(Message("events", "all", b"one"))
    inbox = Inbox(harness)
    await connection.consume("shard", inbox, prefetch=0)
    assert await inbox.bodies(2) == [b"both", b"one"]
    assert await inbox.stays_empty()


async def test_bcc_keys_are_routed_but_not_delivered(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    for body, bcc in ((b"none", ("5.t1",)), (b"one", ("5.t1", "all")), (b"two", ("4.t1", "all"))):
        await connection.publish(Message("events", "other", body, bcc=bcc))
    inbox = Inbox(harness)
    await connection.consume("shard", inbox, prefetch=0)
    deliveries = await inbox.receive(2)
    assert [(each.body, each.routing_key) for each in deliveries] == [
        (b"one", "other"),
        (b"two", "other"),
    ]
    assert await inbox.stays_empty()


async def test_default_exchange_routes_by_queue_name(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    assert await connection.publish(Message("", "shard", b"tick")) is PublishResult.CONFIRMED
    inbox = Inbox(harness)
    await connection.consume("shard", inbox, prefetch=1)
    (delivery,) = await inbox.receive()
    assert (delivery.exchange, delivery.routing_key) == ("", "shard")


async def test_declare_is_idempotent(harness: Harness) -> None:
    connection, other = await harness.connect(), await harness.connect()
    await connection.declare(SHARD)
    await connection.publish(Message("events", "4.t", b"kept"))
    await connection.declare(SHARD)
    await other.declare(SHARD)
    inbox = Inbox(harness)
    await connection.consume("shard", inbox, prefetch=0)
    assert await inbox.bodies(1) == [b"kept"]
    assert await inbox.stays_empty()


@pytest.mark.parametrize(
    "conflicting",
    [
        Topology(queues=(Queue("shard"),)),
        Topology(queues=(Queue("shard", single_active=True, max_bytes=9),)),
        Topology(queues=(Queue("shard", kind="private", single_active=True),)),
    ],
    ids=["single-active", "length", "kind"],
)
async def test_conflicting_declaration_keeps_the_connection(
    harness: Harness, conflicting: Topology
) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    with pytest.raises(TopologyConflictError):
        await connection.declare(conflicting)
    await connection.declare(SHARD)
    assert await connection.publish(Message("events", "4.t", b"")) is PublishResult.CONFIRMED


@pytest.mark.parametrize("missing", [Binding("missing", "events"), Binding("shard", "missing")])
async def test_invalid_binding_keeps_the_connection(harness: Harness, missing: Binding) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    with pytest.raises(TransportError, match=r"NOT_FOUND.*missing"):
        await connection.declare(Topology(bindings=(missing,)))
    assert await connection.publish(Message("events", "4.t", b"")) is PublishResult.CONFIRMED


async def test_only_the_owner_can_redeclare_a_private_queue(harness: Harness) -> None:
    owner, other = await harness.connect(), await harness.connect()
    private = Topology(queues=(Queue("exclusive", kind="private"),))
    await owner.declare(private)
    await owner.declare(private)
    with pytest.raises(TopologyConflictError, match="RESOURCE_LOCKED"):
        await other.declare(private)
    await other.declare(SHARD)


@pytest.mark.parametrize("end", ["closed", "cut"])
async def test_private_queue_is_deleted_with_its_connection(harness: Harness, end: str) -> None:
    owner, other = await harness.connect(), await harness.connect()
    await owner.declare(
        Topology(
            exchanges=(Exchange("events"),),
            queues=(Queue("exclusive", kind="private"),),
            bindings=(Binding("exclusive", "events"),),
        )
    )
    assert await other.publish(Message("events", "any", b"")) is PublishResult.CONFIRMED
    if end == "closed":
        await owner.close()
    else:
        harness.cut(owner)
    await eventually(lambda: _is_returned(other))


async def _is_returned(connection: Connection) -> bool:
    return await connection.publish(Message("events", "any", b"")) is PublishResult.RETURNED
