"""Table queries."""

import json
from typing import Any
from unittest.mock import AsyncMock

import pytest

from actors import policy
from actors.broker.memory import MemoryTransport
from actors.broker.topology import AUDIT
from actors.broker.transport import Delivery, Message, Queue, Topology
from actors.shard.shard import Shard
from actors.worker.journal import Journal, LeaseLossReason, LeaseLostError
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.messages.events import decode
from tests.support.schemas import strict_validator
from tests.support.workers import (
    START,
    WorkerHarness,
    encode_event,
    running_worker,
    settle,
    turn_started,
)

QUERY = encode_event("table.query", "q", {}, "t1")
TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"


async def send(
    harness: WorkerHarness,
    body: bytes = QUERY,
    key: str = "55",
    user: str = "engine",
    reply_to: str | None = "amq.gen-test",
) -> list[Any]:
    """Publish a message and return the replies to it."""
    connection = await MemoryTransport(harness.broker, user=user).connect()
    await connection.declare(Topology(queues=(Queue("amq.gen-test", "private"),)))
    replies: list[Delivery] = []
    await connection.consume("amq.gen-test", replies.append, prefetch=0)
    await connection.publish(
        Message(
            f"seatwarden.events.{user}",
            key,
            body,
            user=user,
            reply_to=reply_to,
            correlation_id="c1",
        )
    )
    await settle()
    await harness.advance(0.1)
    await connection.close()
    assert all(reply.correlation_id == "c1" for reply in replies)
    return [json.loads(reply.body) for reply in replies]


async def test_reply_has_the_deadlines_and_later_the_original_decision() -> None:
    async with running_worker() as harness:
        await harness.start_turn(trace=TRACE, connected=False)
        [reply] = await send(harness)
        strict_validator("table.state").validate(reply)
        [seat] = reply["data"]["seats"]
        assert (seat["until"], seat["connected"]) == (to_rfc3339(START + 20 * SECOND), False)
        await harness.advance(39)
        [decision] = [event for event in harness.outputs if "action" in event["data"]]
        assert decision["time"] == seat["act_by"]
        await harness.stop()
        harness.restart()
        await harness.advance(2)
        [reply] = await send(harness)
        [seat] = reply["data"]["seats"]
        assert (seat["decision"], seat["engine"], seat["act_by"]) == (decision, "/engine", None)
        await harness.publish("turn.acted", {"hand_id": "h1", "turn_id": "u1", "by": "decision"})
        [reply] = await send(harness)
        [seat] = reply["data"]["seats"]
        assert (seat["state"], seat["decision"]) == ("idle", None)


@pytest.mark.parametrize(("role", "sees_discard"), [("engine", True), ("gateway", False)])
async def test_only_an_engine_sees_a_card(role: str, *, sees_discard: bool) -> None:
    async with running_worker() as harness:
        await send(harness, turn_started(kind="discard", cards=["As", "Kh", "Qs"], turn_seconds=1))
        await harness.advance(5)
        [reply] = await send(harness, user=role)
        visible = [card in json.dumps(reply) for card in ("As", "Kh", "Qs")]
        assert visible == [False, False, sees_discard]


@pytest.mark.parametrize("reply_to", [None, AUDIT, "engine./engine", "reply.x", "amq.\ufffd"])
async def test_forbidden_reply_address_is_refused(reply_to: str | None) -> None:
    async with running_worker() as harness:
        await send(harness, reply_to=reply_to)
        assert [notice["code"] for notice in harness.payloads("event.refused")] == ["invalid"]
        assert not any(message.correlation_id for message in harness.broker.messages(AUDIT))


@pytest.mark.parametrize(
    ("body", "key"), [(QUERY, "56"), (encode_event("table.query", "q", {}), "55")]
)
async def test_refusal_is_the_reply_to_an_invalid_query(body: bytes, key: str) -> None:
    async with running_worker() as harness:
        [reply] = await send(harness, body, key)
        assert reply["data"]["code"] == "invalid"


async def test_reply_to_a_vanished_requester_is_not_retried_or_audited() -> None:
    async with running_worker() as harness:
        await send(harness, reply_to="amq.gen-gone")
        await harness.declare(Topology(queues=(Queue("amq.gen-gone"),)))
        await harness.advance(6)
        assert harness.broker.messages("amq.gen-gone") == harness.broker.messages(AUDIT) == []
        assert harness.outputs == []


async def test_fenced_worker_does_not_reply(monkeypatch: pytest.MonkeyPatch) -> None:
    async with running_worker() as harness:
        error = LeaseLostError(LeaseLossReason.FENCED, "a newer epoch exists")
        with monkeypatch.context() as patch:
            patch.setattr(Journal, "commit", AsyncMock(side_effect=error))
            assert await send(harness) == []


@pytest.mark.parametrize("events", [[], [turn_started()]])
def test_query_changes_nothing(events: list[bytes]) -> None:
    shard = Shard(policy.load_bundled())
    for event in events:
        shard.apply(decode(event), START)
    before = shard.snapshot()
    [reply] = shard.apply(decode(QUERY), START + 100 * SECOND).outputs
    assert len(reply.data()["seats"]) == len(events)
    assert shard.snapshot() == before
