"""The queues of engines and gateways, with the shipped users and policies."""

import asyncio

import pytest

from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import DECISIONS
from actors.broker.transport import Delivery, Message, PublishResult
from statecharts.messages.outputs import gateway_key, routing_token
from statecharts.messages.payloads import Role
from tests.support.publishers import backend_queue, declare_queue
from tests.system.deployment.broker import DeployedBroker


async def publish(deployed: DeployedBroker, name: str, bodies: list[tuple[str, bytes]]) -> None:
    """Publish an output for each pair of recipient and body, as a worker would."""
    connection = await RabbitTransport(deployed.url("seatwarden")).connect()
    for recipient, body in bodies:
        bcc = (gateway_key("/gateway/1" if name == "seat.changed" else recipient),)
        message = Message(DECISIONS, f"{name}.t1.1.{routing_token(recipient)}", body, bcc=bcc)
        assert await connection.publish(message) is PublishResult.CONFIRMED
    await connection.close()


async def peek(deployed: DeployedBroker, role: Role, source: str) -> bytes:
    """Receive a queue's first message and disconnect without acknowledging it."""
    connection = await RabbitTransport(deployed.url(role.value)).connect()
    deliveries: asyncio.Queue[Delivery] = asyncio.Queue()
    await connection.consume(backend_queue(role, source), deliveries.put_nowait, prefetch=1)
    delivery = await asyncio.wait_for(deliveries.get(), 30)
    await connection.close()
    return delivery.body


@pytest.mark.parametrize("role", Role)
async def test_any_source_gets_its_own_messages(deployed: DeployedBroker, role: Role) -> None:
    names = ["a.b", "a-b", "a%2Eb", "#", "*", "桌", "桌" * 40]
    sources = [f"/{role.value}s/{name}" for name in names]
    for source in sources:
        await declare_queue(deployed.url(role.value), role, source)
    await publish(deployed, "event.refused", [(source, source.encode()) for source in sources])
    assert [(await peek(deployed, role, source)).decode() for source in sources] == sources


async def test_full_gateway_queue_drops_only_its_own_messages(deployed: DeployedBroker) -> None:
    for role in Role:
        await declare_queue(deployed.url("backend"), role, f"/{role.value}/1")
    bodies = [("/engine/1", bytes([number]) * 2**18) for number in range(80)]
    await publish(deployed, "seat.changed", bodies)
    assert (await peek(deployed, Role.GATEWAY, "/gateway/1"))[0] > 0
    assert (await peek(deployed, Role.ENGINE, "/engine/1"))[0] == 0
