"""A publisher is limited to the role of its exchange, whatever else it claims."""

import json
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

import pytest
import structlog

from actors import policy as policies
from actors.broker.slots import BROADCAST_KEY, routing_key
from actors.broker.topology import AUDIT, DECISIONS, ENGINE_EVENTS, GATEWAY_EVENTS
from actors.broker.transport import (
    ORIGINAL_PUBLISHER_HEADER,
    Binding,
    Delivery,
    Message,
    Queue,
    Topology,
)
from actors.shard.snapshots import ShardSnapshot
from actors.worker import oversized, rerouting
from actors.worker.journal import Record
from actors.worker.options import Options
from actors.worker.processor import DeliveryProcessor
from actors.worker.telemetry.metrics import Metrics
from actors.worker.ticks import TICK_TYPE
from statecharts.messages.payloads import EVENT_TYPES, Scope
from tests.support.audit import audit_records
from tests.support.publishers import Backend, foreign_slot
from tests.support.telemetry import counts
from tests.support.workers import START, TURN, WorkerHarness, running_worker, turn_started

SHARDS = 2
FORBIDDEN = "forbidden-publisher"
FORGED_TURN = {**TURN, "turn_id": "u2", "turn_seconds": 0.001, "contributed": 0, "connected": False}
SESSION = {"player_id": "p1", "session_id": "s1"}
OWN_IDS = {"hand_id": "h1", "turn_id": "u1", "player_id": "p1"}
GATEWAY_ONLY = {"player.connected", "player.disconnected", "gateway.reset", "gateway.heartbeat"}
EITHER = {"card.chosen", "table.query"}
WRONG_SLOT = foreign_slot("t1", SHARDS)


@pytest.fixture
async def harness() -> AsyncIterator[WorkerHarness]:
    """Provide a worker at whose table t1 a connected player has 20 s to act."""
    async with running_worker(shards=SHARDS) as running:
        await Backend(running, "gateway").connect()
        await Backend(running, "engine").start_turn()
        yield running


def refusals(harness: WorkerHarness) -> list[tuple[str, str | None]]:
    return [(item["code"], item.get("refused_user")) for item in harness.payloads("event.refused")]


async def assert_turn_is_unaffected(harness: WorkerHarness) -> None:
    await harness.advance(24)
    assert harness.decisions() == [("u1", "fold", "turn-timeout", 23.001)]


def create_processor() -> DeliveryProcessor:
    log = structlog.wrap_logger(structlog.ReturnLogger())
    record = Record(ShardSnapshot({}, {}))
    return DeliveryProcessor(policies.load_bundled(), Options(), log, Metrics(), record)


# -- Roles


@pytest.mark.parametrize("name", sorted(EVENT_TYPES.keys() - EITHER))
async def test_event_of_the_other_role_is_refused(harness: WorkerHarness, name: str) -> None:
    kind = EVENT_TYPES[name]
    user, victim = ("engine", "gateway") if name in GATEWAY_ONLY else ("gateway", "engine")
    attacker, subject = Backend(harness, user), "t1/1" if kind.scope is Scope.SEAT else "t1"
    data = {**kind.example, **OWN_IDS, **SESSION}
    body = attacker.encode(name, data, subject, source=f"/{victim}/1")
    await attacker.send_body(body)
    assert refusals(harness) == [(FORBIDDEN, user)]
    assert [(item.body, item.headers["publisher"]) for item in harness.dead_letters()] == [
        (body, user)
    ]
    await assert_turn_is_unaffected(harness)
    assert counts(harness.worker.metrics.events)[name, "refused"] == 1


async def test_each_event_of_a_batch_is_checked(harness: WorkerHarness) -> None:
    gateway = Backend(harness, "gateway")
    forged = gateway.encode("turn.cancelled", OWN_IDS)
    await gateway.send_body(b"[%b,%b]" % (forged, gateway.encode("player.disconnected", SESSION)))
    assert [letter.body for letter in harness.dead_letters()] == [forged]
    assert (await gateway.query())["data"]["seats"][0]["connected"] is False


@pytest.mark.parametrize("exchange", ["gateway.x", f"{ENGINE_EVENTS}.x", ""])
async def test_event_from_another_exchange_is_refused(
    harness: WorkerHarness, exchange: str
) -> None:
    gateway, queue = (
        Backend(harness, "gateway"),
        harness.broker.route(Message(ENGINE_EVENTS, "55", b"")),
    )
    body = gateway.encode("turn.started", FORGED_TURN)
    queue[0].put(Message(exchange, "55", body, user="gateway"))
    await assert_turn_is_unaffected(harness)
    assert refusals(harness) == [(FORBIDDEN, "gateway")]


@pytest.mark.parametrize("data", [FORGED_TURN, OWN_IDS], ids=["valid", "invalid"])
@pytest.mark.parametrize("key", ["55", BROADCAST_KEY])
async def test_gateway_cannot_send_an_engine_a_refusal(
    harness: WorkerHarness, data: dict[str, Any], key: str
) -> None:
    binding = Binding("victim", DECISIONS, "*.*.*.*./engines/1")
    await harness.declare(Topology(queues=(Queue("victim"),), bindings=(binding,)))
    gateway = Backend(harness, "gateway")
    body = gateway.encode("turn.started", data, source="/engines/1")
    await gateway.publish(Message(GATEWAY_EVENTS, key, body, user="gateway"))
    assert [name for _, name in refusals(harness)] == ["gateway"]
    assert harness.broker.depth("victim") == 0
    await Backend(harness, "engine").send("turn.started", OWN_IDS, source="/engines/1")
    assert harness.broker.depth("victim") == 1


# -- The service's own messages and headers


async def test_backend_cannot_forge_a_tick(harness: WorkerHarness) -> None:
    forged = Message(GATEWAY_EVENTS, "55", b"worker-1-1", kind=TICK_TYPE, user="gateway")
    await Backend(harness, "gateway").publish(forged)
    assert refusals(harness) == [("malformed", "gateway")]
    await assert_turn_is_unaffected(harness)


async def test_service_headers_from_a_backend_are_dropped(harness: WorkerHarness) -> None:
    headers: dict[str, str | int] = {
        oversized.TRUNCATED: 10**9,
        ORIGINAL_PUBLISHER_HEADER: "engine",
        "seatwarden-sender": "/engines/1",
        "x-delivery-count": 99,
    }
    forged = Message(GATEWAY_EVENTS, "55", b"{", headers=headers, user="gateway")
    await Backend(harness, "gateway").publish(forged)
    [letter] = harness.dead_letters()
    assert (letter.headers["code"], letter.headers["publisher"]) == ("malformed", "gateway")
    assert not headers.keys() & letter.headers.keys()


@pytest.mark.parametrize("headers", [{}, {rerouting.REROUTED: 1, ORIGINAL_PUBLISHER_HEADER: "x"}])
async def test_shard_never_applies_another_shards_event(
    harness: WorkerHarness, headers: dict[str, str | int]
) -> None:
    # Like a CC header, this delivers a correctly addressed event to the other shard.
    engine, [other] = (
        Backend(harness, "engine"),
        harness.broker.route(Message(ENGINE_EVENTS, str(WRONG_SLOT), b"")),
    )
    body = engine.encode("turn.started", {**FORGED_TURN, "turn_id": "u1"})
    other.put(Message(ENGINE_EVENTS, routing_key("t1"), body, headers=headers, user="engine"))
    await assert_turn_is_unaffected(harness)
    assert refusals(harness) == [("turn-id-reused", "engine")]


# -- Republished events and records


@pytest.mark.parametrize("user", ["engine", "gateway"])
async def test_rerouted_event_keeps_its_role(harness: WorkerHarness, user: str) -> None:
    discard = {**TURN, "turn_id": "u2", "kind": "discard", "cards": ["As", "Kd"]}
    await Backend(harness, "engine").send("turn.started", discard)
    sender = Backend(harness, user)
    body = sender.encode("card.chosen", {"hand_id": "h1", "card": "2c"}, source="/engine/1")
    await sender.send_body(body, str(WRONG_SLOT))
    assert harness.worker.counts["rerouted"] == 1
    assert refusals(harness) == ([("unknown-card", "engine")] if user == "engine" else [])


@pytest.mark.parametrize(
    ("exchange", "key", "republished"),
    [
        (ENGINE_EVENTS, "55", "55"),
        (GATEWAY_EVENTS, "0-31", "0-31"),
        (GATEWAY_EVENTS, "all", "all"),
        # A CC header delivers a message whose own key would not reach a shard.
        (ENGINE_EVENTS, "all", "0"),
        (GATEWAY_EVENTS, "heartbeat", "0"),
        (ENGINE_EVENTS, 255 * "\N{REPLACEMENT CHARACTER}", "0"),
    ],
)
def test_split_batch_keeps_its_role_and_user(exchange: str, key: str, republished: str) -> None:
    batch = Delivery(1, exchange, key, b"[1]", user="someone")
    headers = {ORIGINAL_PUBLISHER_HEADER: "someone"}
    expected = Message(exchange, republished, b"1", headers=headers)
    assert create_processor().split_poison_batch(batch, START) == [expected]


def test_splitting_gives_no_role_to_another_exchange() -> None:
    batch = Delivery(1, "gateway.x", "55", b"[%b]" % turn_started(), user="gateway")
    notice, letter = create_processor().split_poison_batch(batch, START)
    assert json.loads(notice.body)["data"]["refused_user"] == "gateway"
    assert (letter.body, letter.headers["publisher"]) == (batch.body, "gateway")


async def test_timeline_names_the_user_of_each_event(harness: WorkerHarness) -> None:
    gateway, engine = Backend(harness, "gateway"), Backend(harness, "engine")
    await gateway.send("player.disconnected", SESSION)
    await gateway.send("turn.cancelled", OWN_IDS, source="/engine/1")
    misrouted = Message(ENGINE_EVENTS, str(WRONG_SLOT), b"")
    await engine.publish(replace(misrouted, body=engine.encode("table.paused", {}, "t1")))
    await engine.send_body(engine.encode("turn.acted", OWN_IDS), misrouted.routing_key)
    await harness.advance(1)
    [record] = audit_records(harness.broker.messages(AUDIT), "timeline")
    assert [session["user"] for session in record["data"]["sessions"]] == ["gateway"]
    events = [entry for entry in record["data"]["entries"] if entry["kind"] == "event"]
    assert [(entry.get("user"), entry["verdict"]) for entry in events] == [
        ("engine", "applied"),
        ("gateway", "applied"),
        ("gateway", "refused"),
        (None, "applied"),
        ("engine", "applied"),
    ]
