"""Choosing and leaving broker nodes. Each node is an in-memory broker of its own."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from actors.broker import failover
from actors.broker.failover import FailoverTransport, NodeCheck, check_confirms, check_subscribes
from actors.broker.memory import MemoryTransport
from actors.broker.topology import AUDIT, HEARTBEATS, ROSTER, shared_topology
from actors.broker.transport import AuthenticationError, ConnectError, Connection, LoginError
from tests.support.broker import FaultyBroker


class SilentTransport:
    async def connect(self) -> Connection:
        return await asyncio.Future[Connection]()


class RefusingTransport:
    async def connect(self) -> Connection:
        raise AuthenticationError("wrong password")


@pytest.fixture(autouse=True)
def _short_intervals(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("CHECK_INTERVAL_SECONDS", "SUSPECT_SECONDS", "HEAD_START_SECONDS"):
        monkeypatch.setattr(failover, name, 0.02)


def transport_for(*brokers: FaultyBroker, check: NodeCheck = check_confirms) -> FailoverTransport:
    nodes = {f"node-{number}": MemoryTransport(each) for number, each in enumerate(brokers, 1)}
    return FailoverTransport(nodes, check)


@asynccontextmanager
async def connected(transport: FailoverTransport) -> AsyncIterator[Connection]:
    async with asyncio.timeout(30):
        connection = await transport.connect()
        yield connection
        await connection.close()


async def test_stopped_silent_and_unconfirming_nodes_are_skipped() -> None:
    stopped, isolated, healthy = FaultyBroker(), FaultyBroker(), FaultyBroker()
    stopped.stop()
    isolated.lose_confirms()
    nodes = {
        "stopped": MemoryTransport(stopped),
        "isolated": MemoryTransport(isolated),
        "healthy": MemoryTransport(healthy),
    }
    transport = FailoverTransport({"silent": SilentTransport(), **nodes}, check_confirms)
    async with connected(transport):
        assert (len(isolated.connections), len(healthy.connections)) == (0, 1)


async def test_error_has_the_reason_for_each_node(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failover, "CONNECT_SECONDS", 0.1)
    stopped, isolated = FaultyBroker(), FaultyBroker()
    stopped.stop()
    isolated.lose_confirms()
    with pytest.raises(ConnectError, match=r"node-2.*majority.*refused"):
        await transport_for(stopped, isolated).connect()
    assert not isolated.connections


async def test_refused_login_is_distinguished_from_an_outage() -> None:
    stopped = FaultyBroker()
    stopped.stop()
    with pytest.raises(ConnectError) as outage:
        await transport_for(stopped, stopped).connect()
    assert not isinstance(outage.value, LoginError)
    with pytest.raises(LoginError):
        await FailoverTransport(
            {"stopped": MemoryTransport(stopped), "refusing": RefusingTransport()}, check_confirms
        ).connect()


async def test_node_is_left_once_another_one_confirms() -> None:
    first, second = FaultyBroker(), FaultyBroker()
    transport = transport_for(first, second)
    async with connected(transport) as connection:
        first.lose_confirms()
        assert "node-1" in await connection.lost
    first.release_confirms()
    async with connected(transport):
        assert (len(first.connections), len(second.connections)) == (0, 1)


async def test_node_is_kept_during_an_election() -> None:
    brokers = FaultyBroker(), FaultyBroker()
    async with connected(transport_for(*brokers)) as connection:
        for broker in brokers:
            broker.hold_confirms()
        await asyncio.sleep(0.5)
        for broker in reversed(brokers):
            broker.release_confirms()
        await asyncio.sleep(0.2)
        assert not connection.lost.done()


async def test_resource_alarm_is_no_reason_to_avoid_a_node(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failover, "HEAD_START_SECONDS", 30)
    blocked = FaultyBroker()
    blocked.block()
    async with connected(transport_for(blocked, FaultyBroker())) as connection:
        await asyncio.sleep(0.5)
        assert connection.is_blocked


async def node_without(*streams: str) -> FaultyBroker:
    broker = FaultyBroker()
    connection = await MemoryTransport(broker).connect()
    await connection.declare(shared_topology())
    await connection.close()
    for stream in streams:
        broker.stop_replica(stream)
    return broker


@pytest.mark.parametrize("check", [check_confirms, check_subscribes])
async def test_node_is_left_for_one_with_a_running_replica(
    check: NodeCheck, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(failover, "HEAD_START_SECONDS", 30)
    brokers = [await node_without(ROSTER), await node_without(ROSTER), await node_without()]
    transport = transport_for(*brokers, check=check)
    async with connected(transport) as connection:
        assert not await connection.has_replica(ROSTER)
        assert ROSTER in await connection.lost
    async with connected(transport) as connection:
        assert await connection.has_replica(ROSTER)


async def test_node_is_kept_until_another_can_serve_the_stream(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(failover, "HEAD_START_SECONDS", 30)
    last_replica = await node_without()
    last_replica.lose_leader(ROSTER)
    transport = transport_for(await node_without(ROSTER), await node_without(ROSTER), last_replica)
    async with connected(transport) as connection:
        assert not await connection.has_replica(ROSTER)
        await asyncio.sleep(0.5)
        assert not connection.lost.done()
        last_replica.elect_leaders()
        assert "node-3" in await connection.lost


async def test_node_is_not_left_for_one_that_still_lacks_another_stream(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(failover, "HEAD_START_SECONDS", 30)
    first = await node_without(ROSTER)
    transport = transport_for(first, await node_without(HEARTBEATS))
    async with connected(transport) as connection:
        assert not await connection.has_replica(ROSTER)
        await connection.lost
    async with connected(transport) as connection:
        assert not await connection.has_replica(HEARTBEATS)
        await asyncio.sleep(0.5)
        assert not connection.lost.done()
        first.start_replicas()
        await connection.lost


async def test_error_names_the_stream_that_no_node_serves(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failover, "CONNECT_SECONDS", 1)
    brokers = [await node_without(AUDIT), await node_without(AUDIT)]
    with pytest.raises(ConnectError, match=AUDIT):
        await transport_for(*brokers, check=check_subscribes).connect()
