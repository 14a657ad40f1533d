"""Outputs reach the engine that started the turn, or the sender of a refused event."""

import json
from pathlib import Path

import pytest

from actors import policy as policies
from statecharts.messages.outputs import routing_token
from statecharts.messages.payloads import Role
from statecharts.policies.policy import Policies
from tests.support.publishers import backend_queue, backend_topology
from tests.support.workers import TURN, WorkerHarness, running_worker, turn_started


def received(harness: WorkerHarness, queue: str) -> set[str]:
    """Return the type and table of each message in a queue."""
    return {message.routing_key.rsplit(".", 2)[0] for message in harness.broker.messages(queue)}


def test_published_vectors() -> None:
    vectors = Path(__file__).parents[3] / "deploy" / "clients" / "slots.json"
    for text, _, token, queue in json.loads(vectors.read_bytes()):
        assert (routing_token(text), backend_queue(Role.ENGINE, text)) == (token, queue)


async def test_each_backend_receives_its_own_messages_after_a_restart() -> None:
    policy = policies.parse(
        "name: advising\ngrace: []\nadvice: [{advise: sit_out, after_decisions: 1}]",
        "advising.yaml",
    )
    async with running_worker(policy_set=Policies({policy.name: policy}, policy.name)) as harness:
        await harness.declare(backend_topology(Role.GATEWAY, "g"))
        for engine in "ab":
            await harness.declare(backend_topology(Role.ENGINE, engine))
        turn = {**TURN, "turn_id": "u1", "turn_seconds": 1, "to_call": 0}
        events: list[tuple[str, str, str, dict[str, object]]] = [
            ("a", "turn.started", "t1/1", turn),
            ("g", "player.disconnected", "t1/1", {"player_id": "p1", "session_id": "s1"}),
            ("g", "player.connected", "t1/1", {}),
            ("b", "turn.started", "t2/1", {**turn, "format": "tournament"}),
            ("b", "turn.started", "t1/2", turn),
        ]
        for source, name, subject, data in events:
            await harness.publish(name, data, subject=subject, attributes={"source": source})
        await harness.stop()
        harness.restart()
        await harness.advance(5)
        # The restart impaired the first turn, so only the next one leads to advice.
        await harness.publish("turn.started", {**turn, "turn_id": "u2"}, attributes={"source": "a"})
        await harness.advance(5)
    assert received(harness, "engine.a") == {
        "decision.made.t1",
        "seat.changed.t1",
        "seat.advice.t1",
    }
    assert received(harness, "engine.b") == {"turn.uncovered.t2", "event.refused.t1"}
    assert received(harness, "gateway.g") == {"seat.changed.t1", "event.refused.t1"}


@pytest.mark.parametrize(
    ("body", "recipient"),
    [
        pytest.param(turn_started()[:-9], "/engine", id="truncated"),
        pytest.param(turn_started(to_call=float("nan")), "/engine", id="nan"),
        pytest.param(turn_started(padding="x" * 70_000), "/engine", id="large"),
        pytest.param(b"[%b]" % b",".join([turn_started()] * 257), "/engine", id="batch"),
        (rb'{"source": "\/engine",', "/engine"),
        (rb'{"source": "\ud800",', "%"),
        (b'{"source": "\xff"}', "%"),
    ],
)
async def test_unparsable_message_is_refused_to_its_sender(body: bytes, recipient: str) -> None:
    async with running_worker() as harness:
        await harness.declare(backend_topology(Role.ENGINE, "/engine"))
        await harness.publish_raw(body, "55")
        await harness.advance(0.1)
    assert len(harness.payloads("event.refused")) == 1
    assert len(harness.broker.messages("engine./engine")) == (recipient == "/engine")
