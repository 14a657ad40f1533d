"""Publishers that try to act for others, under the permissions of the bundled deployments."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from actors.admin.doctor import check_workers
from actors.admin.findings import CheckContext, Level
from actors.broker.memory import MemoryTransport
from actors.broker.slots import routing_key, slot_of
from actors.broker.topology import AUDIT, DECISIONS, EVENTS, Layout
from actors.broker.transport import ORIGINAL_PUBLISHER_HEADER, Binding, Message, Queue, Topology
from actors.worker import messages
from actors.worker.options import Options
from statecharts.messages.payloads import EVENT_TYPES, Producer, Scope
from statecharts.model.presence import MAX_SESSIONS
from tests.support.audit import audit_records
from tests.support.publishers import DISCARD, Backend, bundled_options, foreign_slot
from tests.support.workers import TURN, WorkerHarness, running_worker

SHARDS = 2
FORBIDDEN = "forbidden-publisher"
FORGED_TURN = {**TURN, "turn_id": "u1", "turn_seconds": 0.001, "contributed": 0, "connected": False}
SESSION = {"player_id": "p1", "session_id": "s1"}
OWN_IDS = {"hand_id": "h1", "turn_id": "u1", "player_id": "p1"}
ENGINE_EVENTS = [name for name, kind in EVENT_TYPES.items() if Producer.ENGINE in kind.producers]


@pytest.fixture
async def harness() -> AsyncIterator[WorkerHarness]:
    """Provide a worker at whose table t1 a connected player has 20 s to act."""
    options = bundled_options(",engine-standby:turns+takeovers")
    async with running_worker(options, shards=SHARDS) as running:
        await Backend(running, "gateway").connect()
        await Backend(running, "engine").start_turn()
        yield running


def refusals(harness: WorkerHarness) -> list[tuple[str, str | None]]:
    return [(item["code"], item.get("refused_user")) for item in harness.payloads("event.refused")]


async def assert_turn_is_unaffected(harness: WorkerHarness) -> None:
    await harness.advance(24)
    assert harness.decisions() == [("u1", "fold", "turn-timeout", 23.001)]


async def seat(harness: WorkerHarness) -> Any:
    return (await Backend(harness, "engine").query())["data"]["seats"][0]


# -- Routing and headers


@pytest.mark.parametrize("user", ["gateway", "engine-blue", "engine"])
async def test_rerouted_header_does_not_start_a_turn_on_another_shard(
    harness: WorkerHarness, user: str
) -> None:
    attacker, key = Backend(harness, user), f"{foreign_slot('t1', SHARDS)}.gateway"
    headers: dict[str, str | int] = {messages.REROUTED: 1, ORIGINAL_PUBLISHER_HEADER: "engine"}
    body = attacker.encode("turn.started", FORGED_TURN)
    await attacker.publish(Message(EVENTS, key, body, headers=headers, user=user))
    assert refusals(harness) == [("turn-id-reused" if user == "engine" else FORBIDDEN, user)]
    await assert_turn_is_unaffected(harness)


@pytest.mark.parametrize("headers", [{}, {messages.REROUTED: 1}])
async def test_shard_never_applies_another_shards_event_even_without_permissions(
    headers: dict[str, int],
) -> None:
    async with running_worker(Options(), shards=SHARDS) as harness:
        engine, layout = Backend(harness, "engine"), Layout(SHARDS)
        await Backend(harness, "gateway").connect()
        await engine.start_turn()
        # Like a CC header, this binding delivers a correctly addressed event to the other shard.
        key, other = f"{slot_of('t1')}.copy", layout.queue(1 - layout.shard_of("t1"))
        await harness.declare(Topology(bindings=(Binding(other, EVENTS, key),)))
        body = engine.encode("turn.started", FORGED_TURN)
        await engine.publish(Message(EVENTS, key, body, headers=headers))
        assert {code for code, _ in refusals(harness)} <= {"turn-id-reused", "invalid"}
        assert len(refusals(harness)) == 2
        await assert_turn_is_unaffected(harness)


async def test_service_headers_from_a_backend_are_dropped(harness: WorkerHarness) -> None:
    gateway = Backend(harness, "gateway")
    headers: dict[str, str | int] = {
        messages.TRUNCATED: 10**9,
        "seatwarden-sender": "/engines/1",
        "x-delivery-count": 99,
    }
    await gateway.publish(Message(EVENTS, routing_key("t1"), b"{", headers=headers, user="gateway"))
    [letter] = harness.dead_letters()
    assert letter.headers["code"] == "malformed"
    assert not headers.keys() & letter.headers.keys()


# -- Sources


@pytest.mark.parametrize("user", ["gateway", "engine-blue"])
@pytest.mark.parametrize("data", [FORGED_TURN, OWN_IDS], ids=["valid", "invalid"])
async def test_refusal_is_not_sent_to_the_owner_of_a_forged_source(
    harness: WorkerHarness, user: str, data: dict[str, Any]
) -> None:
    binding = Binding("victim", DECISIONS, "*.*.*.*./engines/1")
    await harness.declare(Topology(queues=(Queue("victim"),), bindings=(binding,)))
    await Backend(harness, user).send("turn.started", data, source="/engines/1")
    assert [name for _, name in refusals(harness)] == [user]
    assert harness.broker.depth("victim") == 0
    await Backend(harness, "engine").send("turn.started", OWN_IDS, source="/engines/1")
    assert harness.broker.depth("victim") == 1


@pytest.mark.parametrize(
    ("name", "data", "subject", "source"),
    [
        ("player.disconnected", SESSION, "t1/1", ""),
        ("player.disconnected", SESSION, "t1/1", "/gateway/1"),
        ("gateway.reset", {"gateway": "/gateway/1"}, "", ""),
        ("gateway.heartbeat", {"ttl_seconds": 0.001}, "", "/gateway/1"),
        ("card.chosen", {"hand_id": "h1", "card": "As"}, "t1/1", ""),
    ],
)
async def test_gateway_cannot_act_for_another_gateways_player(
    harness: WorkerHarness, *, name: str, data: dict[str, Any], subject: str, source: str
) -> None:
    attacker = Backend(harness, "gateway-blue")
    await attacker.connect("s2", "accomplice")
    await attacker.send(name, data, subject, source)
    assert refusals(harness) == [(FORBIDDEN, "gateway-blue")]
    await assert_turn_is_unaffected(harness)


# -- Sessions


async def test_gateway_cannot_adopt_or_evict_anothers_session(harness: WorkerHarness) -> None:
    attacker = Backend(harness, "gateway-blue")
    for number in range(1, MAX_SESSIONS + 2):
        await attacker.connect(f"s{number}")
    await attacker.send("player.disconnected", SESSION)
    await attacker.send("gateway.reset", {"gateway": "/gateway-blue/1"}, "")
    assert (await seat(harness))["connected"] is True
    await Backend(harness, "gateway").send("player.disconnected", SESSION)
    assert (await seat(harness))["connected"] is False


async def test_sole_connect_replaces_other_users_sessions(harness: WorkerHarness) -> None:
    other = Backend(harness, "gateway-blue")
    await other.connect("s2", sole=True)
    await other.send("player.disconnected", {**SESSION, "session_id": "s2"})
    assert (await seat(harness))["connected"] is False
    assert refusals(harness) == []


async def test_sessions_from_before_authorization_can_still_be_ended() -> None:
    async with running_worker(Options(), shards=1) as harness:
        gateway = Backend(harness, "gateway")
        await gateway.connect()
        await harness.stop()
        harness.options = bundled_options()
        harness.restart()
        await harness.worker.ready.wait()
        await Backend(harness, "engine").start_turn()
        await gateway.send("player.disconnected", SESSION)
        assert (await seat(harness))["connected"] is False


@pytest.mark.parametrize(("player", "card"), [("p1", "As"), ("accomplice", "7c")])
async def test_choice_in_advance_counts_only_for_the_gateways_own_player(
    harness: WorkerHarness, player: str, card: str
) -> None:
    gateway = Backend(harness, "gateway-blue")
    await gateway.connect("s2", player)
    await gateway.send("card.chosen", {"hand_id": "h2", "card": "As"})
    discard = {**DISCARD, "hand_id": "h2", "turn_id": "u2", "cards": ["As", "Kd", "7c"]}
    await Backend(harness, "engine").send("turn.started", discard)
    await harness.advance(6)
    assert [decision["card"] for decision in harness.payloads("decision.made")] == [card]


# -- Tables


@pytest.mark.parametrize("name", sorted({*ENGINE_EVENTS} - {"table.query"}))
async def test_engine_cannot_change_another_users_table(harness: WorkerHarness, name: str) -> None:
    kind = EVENT_TYPES[name]
    subject = "t1/1" if kind.scope is Scope.SEAT else "t1"
    await Backend(harness, "engine-blue").send(name, {**kind.example, **OWN_IDS}, subject)
    assert refusals(harness) == [(FORBIDDEN, "engine-blue")]
    await assert_turn_is_unaffected(harness)


async def test_ownership_survives_closing_and_a_failover(harness: WorkerHarness) -> None:
    await Backend(harness, "engine").send("table.closed", {}, "t1")
    await harness.kill()
    harness.start()
    await harness.worker.ready.wait()
    other = Backend(harness, "engine-blue")
    await other.start_turn(turn_id="u2")
    await other.send("turn.started", {**TURN, "turn_id": "u3"}, "t2/1")
    assert [item["turn_id"] for item in harness.payloads("event.refused")] == ["u2"]


async def test_takeover_needs_the_permission_and_a_claim(harness: WorkerHarness) -> None:
    standby = Backend(harness, "engine-standby")
    await standby.send("table.paused", {}, "t1")
    assert refusals(harness) == [(FORBIDDEN, "engine-standby")]
    await standby.send("table.claimed", {}, "t1")
    await standby.send("table.paused", {}, "t1")
    await Backend(harness, "engine").send("table.resumed", {}, "t1")
    assert refusals(harness)[1:] == [(FORBIDDEN, "engine")]
    state = (await standby.query())["data"]
    assert (state["paused"], state["seats"][0]["engine"]) == (True, "/engine-standby/1")
    await harness.advance(1)
    [record] = audit_records(harness.broker.messages(AUDIT), "takeover")
    assert (record["data"]["user"], record["data"]["previous_user"]) == ("engine-standby", "engine")


async def test_engines_of_one_user_share_its_tables(harness: WorkerHarness) -> None:
    await Backend(harness, "engine").send("table.claimed", {}, "t1", "/engines/2")
    assert (await seat(harness))["engine"] == "/engines/2"


# -- Records and checks


@pytest.mark.parametrize(
    ("options", "level"), [(Options(), Level.WARNING), (bundled_options(), Level.OK)]
)
async def test_doctor_reports_the_workers_setting_not_its_own(
    options: Options, level: Level
) -> None:
    async with running_worker(options) as harness:
        await harness.advance(1)
        connection = await MemoryTransport(harness.broker).connect()
        for own in (Options(), bundled_options()):
            context = CheckContext(own, harness.policies, harness.clock)
            findings = await check_workers(connection, context)
            assert [item.level for item in findings if item.check == "publishers"] == [level]


async def test_timeline_names_the_user_of_each_event(harness: WorkerHarness) -> None:
    await Backend(harness, "gateway").send("player.disconnected", SESSION)
    await Backend(harness, "engine-blue").send("turn.cancelled", OWN_IDS)
    await Backend(harness, "gateway-blue").send("turn.cancelled", OWN_IDS, source="/engine/1")
    engine = Backend(harness, "engine")
    body = engine.encode("turn.acted", OWN_IDS)
    await engine.publish(Message(EVENTS, f"{foreign_slot('t1', SHARDS)}.x", body, user="engine"))
    await harness.advance(1)
    [record] = audit_records(harness.broker.messages(AUDIT), "timeline")
    assert [session["user"] for session in record["data"]["sessions"]] == ["gateway"]
    events = [entry for entry in record["data"]["entries"] if entry["kind"] == "event"]
    assert [(entry["user"], entry["verdict"]) for entry in events] == [
        ("engine", "applied"),
        ("gateway", "applied"),
        ("engine-blue", "refused"),
        ("gateway-blue", "refused"),
        ("engine", "applied"),
    ]
