"""The `doctor` checks that read the audit stream, on the in-memory broker."""

from __future__ import annotations

import pytest

from actors import policy as policies
from actors.admin import doctor
from actors.admin.doctor import CheckContext, Finding, Level, check_decisions, check_policies
from actors.broker.clock import VirtualClock
from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.shard.shard import Shard
from actors.worker.options import Options
from statecharts.base.time import SECOND
from statecharts.policies.policy import Policies
from tests.support.audit import audit_with
from tests.support.histories import (
    DECISION_APPLIED,
    FOLDED,
    FREE_CHECK,
    START,
    ShardDriver,
    TimedEvent,
    play,
)


def context(seconds: float = 120, policy_set: Policies | None = None) -> CheckContext:
    return CheckContext(
        Options(),
        policy_set or policies.load_bundled(),
        VirtualClock(START + round(seconds * SECOND)),
    )


def unapplied_decision(turn: str) -> ShardDriver:
    return play(TimedEvent("turn.started", 0, {**FREE_CHECK, "turn_id": turn}))


def with_custom_default(name: str = "night") -> Policies:
    policy = policies.parse(f"name: {name}\ngrace: [{{seconds: 9}}]\n", "custom.yaml")
    return Policies({**policies.load_bundled().by_name, policy.name: policy}, policy.name)


async def decisions_finding(*shards: ShardDriver, seconds: float = 120) -> Finding:
    [finding] = await check_decisions(await audit_with(*shards), context(seconds))
    return finding


async def test_applied_decisions_are_ok() -> None:
    finding = await decisions_finding(play(*FOLDED))
    assert finding.level is Level.OK
    assert "1 of 1" in finding.message


async def test_all_decisions_unacknowledged_is_an_error() -> None:
    finding = await decisions_finding(*(unapplied_decision(f"u{number}") for number in range(4)))
    assert finding.level is Level.ERROR
    assert "4 of 4" in finding.message
    assert "2026-03-01T20:15:20.000000Z" in finding.message
    assert "decision.made.#" in finding.remedy
    assert "`seatwarden explain --unapplied --since 2026-03-01T20:15:20" in finding.remedy


async def test_few_unacknowledged_decisions_are_a_warning() -> None:
    some = await decisions_finding(play(*FOLDED), unapplied_decision("u"))
    assert some.level is Level.WARNING
    assert "1 of 2" in some.message
    only = await decisions_finding(unapplied_decision("u"))
    assert only.level is Level.WARNING


async def test_very_recent_and_old_decisions_are_ignored() -> None:
    shards = [unapplied_decision(f"u{number}") for number in range(4)]
    for seconds in (20 + 29, 20 + 601):
        finding = await decisions_finding(*shards, seconds=seconds)
        assert finding.level is Level.OK
        assert "not checked" in finding.message


async def test_partial_scan_reports_no_false_errors(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(doctor, "MAX_AUDIT_MESSAGES", 2)
    shards = [unapplied_decision(f"u{number}") for number in range(4)]
    assert (await decisions_finding(*shards)).level is Level.OK


async def test_unknown_policy_is_a_warning() -> None:
    policy_set = with_custom_default()
    driver = ShardDriver(Shard(policy_set, record_histories=True), Shard(policy_set))
    connection = await audit_with(driver.send(TimedEvent("turn.started", 0, FREE_CHECK)).finish())
    [finding] = await check_policies(connection, context())
    assert finding.level is Level.WARNING
    assert f"not configured here: night ({policy_set.default.digest})" in finding.message
    assert "SEATWARDEN_POLICY" in finding.remedy
    [matching] = await check_policies(connection, context(policy_set=policy_set))
    assert matching.level is Level.OK


async def test_different_default_policy_is_a_warning() -> None:
    connection = await audit_with(play(*FOLDED))
    [finding] = await check_policies(connection, context(policy_set=with_custom_default()))
    assert finding.level is Level.WARNING
    assert "used adda52 (" in finding.message
    assert "default here is night (" in finding.message
    [matching] = await check_policies(connection, context())
    assert matching.level is Level.OK


async def test_mixed_default_policies_are_a_warning() -> None:
    policy_set = with_custom_default()
    driver = ShardDriver(Shard(policy_set, record_histories=True), Shard(policy_set))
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
    driver = ShardDriver(Shard(policy_set, record_histories=True), Shard(policy_set))
    named = {**FREE_CHECK, "turn_id": "other", "policy": "adda52"}
    connection = await audit_with(driver.send(TimedEvent("turn.started", 0, named)).finish())
    [matching] = await check_policies(connection, context(policy_set=policy_set))
    assert matching.level is Level.OK


async def test_empty_or_missing_audit_stream() -> None:
    [finding] = await check_policies(await audit_with(), context())
    assert finding.level is Level.OK
    assert "not checked" in finding.message
    connection = await MemoryTransport(MemoryBroker()).connect()
    assert not await check_policies(connection, context())
    assert not await check_decisions(connection, context())


async def test_turn_closed_by_the_engine_counts_as_acknowledged() -> None:
    acted = TimedEvent("turn.acted", 22, {**DECISION_APPLIED, "by": "engine"})
    finding = await decisions_finding(play(TimedEvent("turn.started", 0, FREE_CHECK), acted))
    assert finding.level is Level.OK
