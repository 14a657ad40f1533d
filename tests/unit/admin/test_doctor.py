"""The `doctor` check of policies, on the in-memory broker."""

from __future__ import annotations

import asyncio

import pytest

from actors import policy as policies
from actors.admin.doctor import (
    run_checks,
)
from actors.admin.findings import CheckContext, Finding, Level
from actors.admin.integration import check_integration
from actors.broker.memory import MemoryConnection, MemoryTransport
from actors.broker.topology import AUDIT, Layout
from actors.broker.transport import Connection, Message, PublishResult
from actors.shard.shard import Shard
from actors.worker import layout
from actors.worker.options import Options
from statecharts.base.time import SECOND
from statecharts.policies.policy import Policies
from tests.support.audit import audit_with
from tests.support.broker import FaultyBroker
from tests.support.clock import VirtualClock
from tests.support.timelines import (
    FOLDED,
    FREE_CHECK,
    START,
    ShardDriver,
    TimedEvent,
    play,
)
from tests.support.workers import running_worker


def context(seconds: float = 120, policy_set: Policies | None = None) -> CheckContext:
    return CheckContext(
        Options(),
        policy_set or policies.load_bundled(),
        VirtualClock(START + round(seconds * SECOND)),
    )


async def check_policies(connection: Connection, context: CheckContext) -> list[Finding]:
    await layout.find_or_create(connection, 1, context.options.audit)
    findings = await check_integration(connection, context)
    return [finding for finding in findings if finding.check == "policy usage"]


def with_custom_default(name: str = "night") -> Policies:
    policy = policies.parse(f"name: {name}\ngrace: [{{seconds: 9}}]\n", "custom.yaml")
    return Policies({**policies.load_bundled().by_name, policy.name: policy}, policy.name)


async def test_stalled_shards_are_named_when_streams_do_not_respond(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    publish = MemoryConnection.publish

    async def without_leader(connection: MemoryConnection, message: Message) -> PublishResult:
        if message.routing_key == Layout(3).journal(1):
            await asyncio.Event().wait()
        return await publish(connection, message)

    async with running_worker(shards=3) as harness:
        await harness.stop()
        monkeypatch.setattr(MemoryConnection, "publish", without_leader)
        checks = run_checks(
            {"node": MemoryTransport(harness.broker)}, context()._replace(timeout=2)
        )
        errors = {each.check: each.message async for each in checks if each.level is Level.ERROR}
    assert errors["shards"].endswith(": 1")
    assert "workers" in errors["timeout"]


async def test_unknown_policy_is_a_warning() -> None:
    policy_set = with_custom_default()
    driver = ShardDriver(Shard(policy_set, timelines="all"), Shard(policy_set))
    connection = await audit_with(driver.send(TimedEvent("turn.started", 0, FREE_CHECK)).finish())
    [finding] = await check_policies(connection, context())
    assert finding.level is Level.WARNING
    assert f"not configured here: night ({policy_set.default.digest})" in finding.message
    assert "SEATWARDEN_POLICY" in finding.remedy
    assert await check_policies(connection, context(policy_set=policy_set)) == []


async def test_different_default_policy_is_a_warning() -> None:
    connection = await audit_with(play(*FOLDED))
    [finding] = await check_policies(connection, context(policy_set=with_custom_default()))
    assert finding.level is Level.WARNING
    assert "used adda52 (" in finding.message
    assert "default here is night (" in finding.message
    assert await check_policies(connection, context()) == []


async def test_mixed_default_policies_are_a_warning() -> None:
    policy_set = with_custom_default()
    driver = ShardDriver(Shard(policy_set, timelines="all"), Shard(policy_set))
    available = policy_set.by_name.values()
    configured = Policies({policy.name: policy for policy in available}, "adda52")
    connection = await audit_with(
        play(*FOLDED),
        driver.send(TimedEvent("turn.started", 0, {**FREE_CHECK, "turn_id": "other"})).finish(),
    )
    [finding] = await check_policies(connection, context(policy_set=configured))
    assert finding.level is Level.WARNING
    assert f"used night ({policy_set.default.digest})" in finding.message


async def test_explicit_policy_is_not_counted_as_a_default() -> None:
    policy_set = with_custom_default()
    driver = ShardDriver(Shard(policy_set, timelines="all"), Shard(policy_set))
    named = {**FREE_CHECK, "turn_id": "other", "policy": "adda52"}
    connection = await audit_with(driver.send(TimedEvent("turn.started", 0, named)).finish())
    assert await check_policies(connection, context(policy_set=policy_set)) == []


async def test_empty_or_missing_audit_stream() -> None:
    broker = FaultyBroker()
    connection = await MemoryTransport(broker).connect()
    assert await check_policies(connection, context()) == []
    broker.delete(AUDIT)
    [finding] = await check_integration(await MemoryTransport(broker).connect(), context())
    assert finding.level is Level.OK
    assert "not checked" in finding.message
