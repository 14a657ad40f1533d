"""Publisher permissions, including for rerouted events."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

import pytest
import structlog
from msgspec import structs

from actors import policy as policies
from actors.broker.memory import MemoryTransport
from actors.broker.slots import BROADCAST_KEY, routing_key
from actors.broker.topology import EVENTS
from actors.broker.transport import ORIGINAL_PUBLISHER_HEADER, Delivery, Message, PublishResult
from actors.shard.snapshots import ShardSnapshot
from actors.worker.journal import Record
from actors.worker.messages import REROUTED
from actors.worker.options import Options
from actors.worker.permissions import parse_publishers
from actors.worker.processor import DeliveryProcessor, dedup_key
from actors.worker.telemetry.metrics import Metrics
from statecharts.base.states import Trigger
from statecharts.messages.errors import EventRefusedError
from statecharts.messages.events import decode
from statecharts.messages.payloads import EVENT_TYPES
from tests.support.telemetry import counts
from tests.support.workers import (
    START,
    WorkerHarness,
    encode_event,
    running_worker,
    settle,
    turn_started,
)

SETTING = "engine:turns,gateway:sessions,operator:relays"
SERVICE_USER = "guest"
OPTIONS = Options(publishers=parse_publishers(SETTING, SERVICE_USER))
KEY = routing_key("t1")


SESSION = {"player_id": "p1", "session_id": "s1"}
DISCONNECT = encode_event("player.disconnected", "e-lost", SESSION, source="/gateway")


async def publish_as(
    harness: WorkerHarness,
    user: str,
    body: bytes,
    key: str = KEY,
    *,
    with_user_id: bool = True,
    rerouted: bool = False,
) -> None:
    """Publish as a broker user."""
    connection = await MemoryTransport(harness.broker, user=user).connect()
    headers = {REROUTED: 1} if rerouted else {}
    message = Message(EVENTS, key, body, headers=headers, user=user if with_user_id else None)
    assert await connection.publish(message) is PublishResult.CONFIRMED
    await settle()
    await connection.close()


def dead_letters(harness: WorkerHarness) -> list[tuple[bytes, object, object]]:
    return [
        (letter.body, letter.headers["code"], letter.headers.get("publisher"))
        for letter in harness.dead_letters()
    ]


async def decided_turns(harness: WorkerHarness) -> set[str]:
    await harness.advance(45)
    return {turn for turn, *_ in harness.decisions()}


# -- Direct publishing


async def test_permitted_events_are_applied() -> None:
    async with running_worker(OPTIONS) as harness:
        await publish_as(harness, "engine", turn_started(to_call=0))
        await publish_as(harness, "gateway", DISCONNECT)
        assert harness.dead_letters() == []
        await harness.advance(20.2)
        assert [(turn, rule) for turn, _, rule, _ in harness.decisions()] == [
            ("u1", "check-available")
        ]


async def test_forbidden_event_is_dead_lettered() -> None:
    async with running_worker(OPTIONS) as harness:
        await publish_as(harness, "gateway", turn_started())
        assert dead_letters(harness) == [(turn_started(), "forbidden-publisher", "gateway")]
        [notice] = harness.payloads("event.refused")
        assert (notice["code"], notice["refused_id"]) == ("forbidden-publisher", "u1")
        assert all(name in notice["detail"] for name in ("'gateway'", "sessions", "turns"))
        await publish_as(harness, "engine", turn_started("u2", "t1/2"))
        assert await decided_turns(harness) == {"u2"}
        assert counts(harness.worker.metrics.refusals) == {"forbidden-publisher": 1}
        assert counts(harness.worker.metrics.events)["turn.started", "refused"] == 1


async def test_missing_user_id_is_refused() -> None:
    async with running_worker(OPTIONS) as harness:
        await publish_as(harness, "engine", turn_started(), with_user_id=False)
        assert dead_letters(harness) == [(turn_started(), "forbidden-publisher", None)]
        assert "user_id" in harness.payloads("event.refused")[0]["detail"]
        assert await decided_turns(harness) == set()


async def test_user_without_permission_is_refused() -> None:
    async with running_worker(OPTIONS) as harness:
        for user in ("stranger", SERVICE_USER, "operator"):
            await publish_as(harness, user, turn_started())
        assert [publisher for *_, publisher in dead_letters(harness)] == [
            "stranger",
            SERVICE_USER,
            "operator",
        ]
        assert await decided_turns(harness) == set()


async def test_permissions_are_disabled_by_default() -> None:
    async with running_worker(Options()) as harness:
        await publish_as(harness, "gateway", turn_started())
        await publish_as(harness, "stranger", DISCONNECT, with_user_id=False)
        assert harness.dead_letters() == []
        assert await decided_turns(harness) == {"u1"}


async def test_batch_events_are_authorized_individually() -> None:
    async with running_worker(OPTIONS) as harness:
        batch = b"[" + b",".join([turn_started(), DISCONNECT, turn_started("u2", "t1/2")]) + b"]"
        await publish_as(harness, "engine", batch)
        assert dead_letters(harness) == [(DISCONNECT, "forbidden-publisher", "engine")]
        assert await decided_turns(harness) == {"u1", "u2"}


async def test_gateway_reset_requires_sessions_permission() -> None:
    async with running_worker(OPTIONS) as harness:
        reset = encode_event("gateway.reset", "r", {"gateway": "/gateway"}, "-", source="/gateway")
        await publish_as(harness, "engine", reset, BROADCAST_KEY)
        assert [code for _, code, _ in dead_letters(harness)] == ["forbidden-publisher"]
        await publish_as(harness, "gateway", reset.replace(b'"r"', b'"r2"'), BROADCAST_KEY)
        assert len(dead_letters(harness)) == 1


# -- Republishing


async def test_rerouting_keeps_publisher() -> None:
    async with running_worker(OPTIONS) as harness:
        await publish_as(harness, "engine", turn_started(), routing_key("another"))
        await publish_as(harness, "gateway", turn_started("u2", "t1/2"), routing_key("another"))
        assert harness.worker.counts["rerouted"] == 1
        assert dead_letters(harness) == [
            (turn_started("u2", "t1/2"), "forbidden-publisher", "gateway")
        ]
        assert await decided_turns(harness) == {"u1"}


@pytest.mark.parametrize("user", ["gateway", "stranger"])
async def test_forged_relay_header_is_ignored(user: str) -> None:
    async with running_worker(OPTIONS) as harness:
        await publish_as(harness, user, turn_started(), rerouted=True)
        connection = await MemoryTransport(harness.broker, user=user).connect()
        forged = Message(
            EVENTS, KEY, turn_started("u2", "t1/2"), headers={ORIGINAL_PUBLISHER_HEADER: "engine"}
        )
        assert await connection.publish(forged) is PublishResult.CONFIRMED
        await settle()
        assert [publisher for *_, publisher in dead_letters(harness)] == [user, user]
        assert await decided_turns(harness) == set()


def create_processor(options: Options = OPTIONS) -> DeliveryProcessor:
    log = structlog.wrap_logger(structlog.ReturnLogger())
    record = Record(ShardSnapshot({}, {}))
    return DeliveryProcessor(policies.load_bundled(), options, log, Metrics(), record)


def test_split_batch_keeps_publisher() -> None:
    batch = Delivery(1, EVENTS, KEY, b"[1, 2]", user="gateway")
    assert [message.headers for message in create_processor().split_poison_batch(batch, START)] == [
        {ORIGINAL_PUBLISHER_HEADER: "gateway"}
    ] * 2
    relayed = structs.replace(
        batch, user=SERVICE_USER, headers={ORIGINAL_PUBLISHER_HEADER: "engine"}
    )
    assert [
        message.headers for message in create_processor().split_poison_batch(relayed, START)
    ] == [{ORIGINAL_PUBLISHER_HEADER: "engine"}] * 2
    assert all(
        message.headers == {}
        for message in create_processor(Options()).split_poison_batch(batch, START)
    )


def test_poison_message_keeps_publisher() -> None:
    *_, letter = create_processor().dead_letter_poison(
        Delivery(1, EVENTS, KEY, b"{}", user="gateway"), START
    )
    assert (letter.headers["code"], letter.headers["publisher"]) == ("failed", "gateway")


# -- Redelivery


async def test_committed_refusal_survives_permission_change() -> None:
    async with running_worker(OPTIONS) as harness:
        await publish_as(harness, "gateway", turn_started())
        await harness.kill()
        extended = parse_publishers("engine:turns,gateway:turns+sessions@/engine", SERVICE_USER)
        harness.options = replace(harness.options, publishers=extended)
        harness.restart()
        await harness.worker.ready.wait()
        assert dead_letters(harness)[0] == (turn_started(), "forbidden-publisher", "gateway")
        assert await decided_turns(harness) == set()


def test_dedup_key_includes_publisher() -> None:
    """A permitted event must not be skipped as a duplicate of a forbidden copy."""
    options = OPTIONS
    forbidden = Delivery(1, EVENTS, KEY, turn_started(), user="gateway")
    allowed = structs.replace(forbidden, tag=2, user="engine", redelivered=True)
    publishers = options.publishers
    assert publishers is not None
    assert dedup_key(forbidden, publishers.principal(forbidden)) != dedup_key(
        allowed, publishers.principal(allowed)
    )
    assert dedup_key(forbidden) == dedup_key(allowed)


# -- The setting


PLAYER_EVENTS = {"card.chosen"}
SESSION_EVENTS = {"player.connected", "player.disconnected", "gateway.reset", "gateway.heartbeat"}


@pytest.mark.parametrize("name", EVENT_TYPES)
def test_permitted_users_by_event_type(name: Trigger) -> None:
    event = structs.replace(decode(turn_started()), name=name)
    publishers = parse_publishers(SETTING, SERVICE_USER)
    permitted = set()
    for user in ("engine", "gateway", "operator", SERVICE_USER):
        with suppress(EventRefusedError):
            own = structs.replace(event, source=f"/{user}/1")
            publishers.authorize(own, Delivery(1, EVENTS, KEY, b"", user=user))
            permitted.add(user)
    both, sessions = {"engine", "gateway"}, {"gateway"}
    shared = {*PLAYER_EVENTS, Trigger.TABLE_QUERY}
    expected = both if name in shared else sessions if name in SESSION_EVENTS else {"engine"}
    assert permitted == expected


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("engine", "'engine' must be user:permission"),
        ("engine:", "unknown permission ''"),
        (":turns", "must be user:permission"),
        ("engine:turns,,gateway:sessions", "'' must be user:permission"),
        ("engine:turn,gateway:sessions", "unknown permission 'turn'"),
        ("engine:turns,engine:sessions", "user 'engine' is listed twice"),
        ("engine:turns", "no user has the permission sessions"),
        ("gateway:sessions,operator:relays", "no user has the permission turns"),
        ("seatwarden:turns,gateway:sessions", "user 'seatwarden' is the service's own"),
        ("*:turns,gateway:sessions", "user 'seatwarden' is the service's own"),
        ("a:turns@/x/,b:sessions@/x/y", "the sources of 'a' and 'b' overlap"),
        ("a-*:turns@/x/,b:sessions", "a source has one user"),
    ],
)
def test_invalid_setting_is_rejected(text: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        parse_publishers(text, "seatwarden")


def test_setting_allows_spaces_and_colons_in_names() -> None:
    publishers = parse_publishers(" a:b:turns , gw : sessions,seatwarden:relays", "seatwarden")
    assert set(publishers.allowed) == {"a:b", "gw", "seatwarden"}
