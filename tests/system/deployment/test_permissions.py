"""Who may do what on the broker: tried with each user, on both versions."""

from __future__ import annotations

import json

import aio_pika
import pytest
from aio_pika.abc import AbstractChannel
from pamqp.common import FieldTable

from actors.broker.topology import (
    AUDIT,
    DEAD,
    DEAD_LETTERS,
    DECISIONS,
    EVENTS,
    LAYOUT,
    WORKERS,
    Layout,
)
from tests.system.deployment.broker import (
    DEFINITIONS,
    RABBITMQ,
    VHOST,
    Act,
    Deployed,
    NotAllowed,
    User,
)

LAYOUT_HERE = Layout(1, 2)
JOURNALS = tuple(LAYOUT_HERE.journal(shard) for shard in range(2))
SHARDS = tuple(LAYOUT_HERE.queue(shard) for shard in range(2))
OURS = (*JOURNALS, *SHARDS, AUDIT, LAYOUT, WORKERS, DEAD_LETTERS)
OUTSIDERS = ("engine", "gateway", "reader")
OWN = {"engine": "engine.decisions", "reader": "reader.decisions"}
REFUSED = "ACCESS_REFUSED"
OF_ENGINES = ("4.engine", "255.engine.ring-3.t1")
OF_GATEWAYS = ("4.gateway", "0.gateway.eu-1", "all")
OF_NOBODY = (
    "",
    "4",
    "#",
    "4.enginex",
    "4.gatewayx",
    "4.x.engine",
    "x.gateway",
    "all.x",
    "x.all",
    "4.reader",
)
EVERYWHERE = (EVENTS, DECISIONS, DEAD, "", "amq.topic", "amq.fanout", "amq.direct", "amq.headers")


def publish(exchange: str, key: str, **headers: list[str]) -> Act:
    async def act(channel: AbstractChannel) -> None:
        target = (
            await channel.get_exchange(exchange, ensure=False)
            if exchange
            else channel.default_exchange
        )
        message = aio_pika.Message(b"{}", headers={name: [*keys] for name, keys in headers.items()})
        await target.publish(message, key, mandatory=bool(exchange))

    return act


def consume(queue: str) -> Act:
    async def act(channel: AbstractChannel) -> None:
        await channel.set_qos(1)
        arguments: FieldTable = (
            {"x-stream-offset": "first"} if queue in {*JOURNALS, AUDIT, LAYOUT} else {}
        )
        known = await channel.get_queue(queue, ensure=False)
        await known.consume(_ignore, arguments=arguments)

    return act


def get(queue: str) -> Act:
    async def act(channel: AbstractChannel) -> None:
        await (await channel.get_queue(queue, ensure=False)).get(fail=False)

    return act


def purge(queue: str) -> Act:
    async def act(channel: AbstractChannel) -> None:
        await (await channel.get_queue(queue, ensure=False)).purge()

    return act


def delete(queue: str) -> Act:
    async def act(channel: AbstractChannel) -> None:
        await channel.queue_delete(queue)

    return act


def declare_queue(name: str) -> Act:
    async def act(channel: AbstractChannel) -> None:
        await channel.declare_queue(name, durable=True)

    return act


def declare_exchange(name: str) -> Act:
    async def act(channel: AbstractChannel) -> None:
        await channel.declare_exchange(name, "topic", durable=True)

    return act


def delete_exchange(name: str) -> Act:
    async def act(channel: AbstractChannel) -> None:
        await channel.exchange_delete(name)

    return act


def bind(queue: str, exchange: str, key: str) -> Act:
    async def act(channel: AbstractChannel) -> None:
        await (await channel.get_queue(queue, ensure=False)).bind(exchange, key)

    return act


def pass_on(source: str, to: str) -> Act:
    async def act(channel: AbstractChannel) -> None:
        await (await channel.get_exchange(to, ensure=False)).bind(source, "#")

    return act


async def _ignore(_: aio_pika.abc.AbstractIncomingMessage) -> None:
    pass


# `pytest -s` shows the broker's words.


async def refused(user: User, act: Act, what: str) -> None:
    with pytest.raises(NotAllowed, match=REFUSED) as caught:
        await user.attempt(act)
    print(f"{user.name} {what}: {caught.value}")  # noqa: T201


async def allowed(user: User, act: Act, what: str) -> None:
    await user.attempt(act)
    print(f"{user.name} {what}: done")  # noqa: T201


# -- Events


@pytest.mark.parametrize(
    ("name", "may", "may_not"),
    [
        ("engine", OF_ENGINES, (*OF_GATEWAYS, *OF_NOBODY)),
        ("gateway", OF_GATEWAYS, (*OF_ENGINES, *OF_NOBODY)),
        ("reader", (), (*OF_ENGINES, *OF_GATEWAYS, *OF_NOBODY)),
        ("seatwarden", (*OF_ENGINES, *OF_GATEWAYS), ()),
        ("operator", (*OF_ENGINES, *OF_GATEWAYS), ()),
    ],
)
async def test_who_may_publish_which_events(
    deployed: Deployed, name: str, may: tuple[str, ...], may_not: tuple[str, ...]
) -> None:
    async with deployed.as_user(name) as user:
        for key in may:
            await allowed(user, publish(EVENTS, key), f"publishes {key!r}")
        for key in may_not:
            await refused(user, publish(EVENTS, key), f"publishes {key!r}")


@pytest.mark.parametrize("header", ["CC", "BCC"])
async def test_a_second_key_in_a_header_is_seen_by_rabbitmq_4_alone(
    deployed: Deployed, header: str
) -> None:
    act, what = publish(EVENTS, "4.engine", **{header: ["4.gateway"]}), f"{header}: 4.gateway"
    async with deployed.as_user("engine") as user:
        if deployed.node.version.startswith("3."):
            await allowed(user, act, what)
        else:
            await refused(user, act, what)


async def test_nobody_passes_for_another_user(deployed: Deployed) -> None:
    async def act(channel: AbstractChannel) -> None:
        events = await channel.get_exchange(EVENTS, ensure=False)
        message = aio_pika.Message(b"{}", user_id="gateway")
        await events.publish(message, "4.engine", mandatory=True)

    async with deployed.as_user("engine") as user:
        with pytest.raises(NotAllowed, match="user_id property set to 'gateway'"):
            await user.attempt(act)


# -- Everything else that could be published to


@pytest.mark.parametrize("name", OUTSIDERS)
async def test_nobody_else_publishes_anything_but_events(deployed: Deployed, name: str) -> None:
    async with deployed.as_user(name) as user:
        for exchange in EVERYWHERE:
            if exchange != EVENTS:
                await refused(user, publish(exchange, "4.engine"), f"publishes to {exchange!r}")
        for queue in OURS:
            await refused(user, publish("", queue), f"writes to {queue}")


# -- What could be read, emptied, deleted or bound


@pytest.mark.parametrize("name", OUTSIDERS)
async def test_nobody_else_reads_or_harms_a_queue_of_ours(deployed: Deployed, name: str) -> None:
    async with deployed.as_user(name) as user:
        for queue in OURS:
            await refused(user, consume(queue), f"reads {queue}")
            await refused(user, get(queue), f"gets from {queue}")
            await refused(user, purge(queue), f"empties {queue}")
            await refused(user, delete(queue), f"deletes {queue}")
            await refused(user, bind(queue, EVENTS, "#"), f"binds {queue}")


@pytest.mark.parametrize("name", OUTSIDERS)
async def test_nobody_else_makes_or_binds_anything(deployed: Deployed, name: str) -> None:
    own = OWN.get(name, "gateway.queue")
    async with deployed.as_user(name) as user:
        for made in (f"{name}.x", own, "seatwarden.shard.1.9", "x"):
            await refused(user, declare_queue(made), f"makes the queue {made}")
            await refused(user, declare_exchange(made), f"makes the exchange {made}")
        await refused(user, declare_exchange(DECISIONS), f"makes {DECISIONS}")
        await refused(user, delete(own), f"deletes {own}")
        await refused(user, bind(own, EVENTS, "#"), f"binds {own}")
        await refused(user, pass_on(DECISIONS, EVENTS), "passes decisions on as events")
        await refused(user, pass_on("amq.topic", EVENTS), "passes amq.topic on as events")


@pytest.mark.parametrize("name", OUTSIDERS)
async def test_each_reads_his_own_queue_and_no_other(deployed: Deployed, name: str) -> None:
    async with deployed.as_user(name) as user:
        for whose, queue in OWN.items():
            if whose == name:
                await allowed(user, consume(queue), f"reads {queue}")
            else:
                await refused(user, consume(queue), f"reads {queue}")


@pytest.mark.parametrize("name", ["seatwarden", "operator"])
async def test_workers_and_operators_read_what_is_ours(deployed: Deployed, name: str) -> None:
    async with deployed.as_user(name) as user:
        for queue in OURS:
            await allowed(user, consume(queue), f"reads {queue}")
        for queue in OWN.values():
            await refused(user, consume(queue), f"reads {queue}")
            await refused(user, delete(queue), f"deletes {queue}")


# -- Why an engine may make nothing of its own


async def test_who_could_make_an_exchange_could_have_any_key(deployed: Deployed) -> None:
    """The broker looks at the key where it comes in, not where an exchange passes it on."""
    name, own = "engine", r"^engine\..+$"
    definitions = json.loads((RABBITMQ / DEFINITIONS).read_text())
    (now,) = [one for one in definitions["permissions"] if one["user"] == name]
    try:
        grant(deployed, name, own, r"^(seatwarden\.events|engine\..+)$", own)
        async with deployed.as_user(name) as user:
            await user.attempt(declare_exchange("engine.x"))
            await user.attempt(pass_on("engine.x", EVENTS))
            await user.attempt(publish("engine.x", "4.gateway"))  # it is not returned
            await user.attempt(delete_exchange("engine.x"))
    finally:
        grant(deployed, name, now["configure"], now["write"], now["read"])
    async with deployed.as_user(name) as user:
        await refused(user, declare_exchange("engine.x"), "makes the exchange engine.x")


def grant(deployed: Deployed, name: str, *rights: str) -> None:
    texts = (f'<<"{one}">>'.replace("\\", "\\\\") for one in (name, VHOST, *rights, "tests"))
    deployed.node.eval(f"ok = rabbit_auth_backend_internal:set_permissions({', '.join(texts)})")
