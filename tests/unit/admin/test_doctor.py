"""The `doctor` check of policies, on the in-memory broker."""

import asyncio
import json
from collections.abc import Mapping
from itertools import chain, repeat
from pathlib import Path
from unittest.mock import AsyncMock, patch

import pytest

from actors import policy as policies
from actors.admin.doctor import (
    FAILOVER_PROPERTY,
    check_disk,
    check_journals,
    check_shards,
    check_version,
    check_workers,
    run_checks,
)
from actors.admin.findings import CheckContext, Finding, Level
from actors.admin.integration import check_integration
from actors.broker.memory import MemoryConnection, MemoryTransport
from actors.broker.topology import AUDIT, ROSTER, Layout, Retention
from actors.broker.transport import (
    AuthenticationError,
    ConnectError,
    Connection,
    Message,
    PublishResult,
    Transport,
    VhostAccessError,
)
from actors.worker import layout
from actors.worker.journal import reader
from actors.worker.options import Options
from statecharts.base.time import SECOND
from statecharts.policies.policy import Policies
from tests.support.audit import audit_with
from tests.support.broker import FaultyBroker
from tests.support.cli import invoke
from tests.support.clock import VirtualClock
from tests.support.recorded import RecordedShard
from tests.support.timelines import (
    FOLDED,
    FREE_CHECK,
    START,
    ShardDriver,
    TimedEvent,
    play,
)
from tests.support.workers import WorkerHarness, running_worker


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
    driver = ShardDriver(RecordedShard(policy_set))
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
    driver = ShardDriver(RecordedShard(policy_set))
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
    driver = ShardDriver(RecordedShard(policy_set))
    named = {**FREE_CHECK, "turn_id": "other", "policy": "adda52"}
    connection = await audit_with(driver.send(TimedEvent("turn.started", 0, named)).finish())
    assert await check_policies(connection, context(policy_set=policy_set)) == []


async def test_empty_or_missing_audit_stream() -> None:
    broker = FaultyBroker()
    connection = await MemoryTransport(broker).connect()
    assert await check_policies(connection, context()) == []
    broker.delete(AUDIT)
    [finding] = await check_integration(await MemoryTransport(broker).connect(), context())
    assert finding.level is Level.SKIPPED
    assert "not checked" in finding.message


def test_invalid_policy_file_leaves_only_policy_usage_unchecked(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def play_turns() -> WorkerHarness:
        async with running_worker(policy_set=with_custom_default()) as harness:
            await harness.start_turn("u1", turn_seconds=1)
            await harness.start_turn("u2", "t2/1")
            await harness.advance(6)
        return harness

    harness = asyncio.run(play_turns())
    nodes = {"node": MemoryTransport(harness.broker)}
    monkeypatch.setattr("actors.cli.admin.create_node_transports", lambda _: nodes)
    monkeypatch.setattr("actors.cli.admin.SystemClock", lambda: harness.clock)
    (tmp_path / "night.yaml").write_text("name: night\ngrace: [{seconds: 9}]\n")
    (tmp_path / "typo.yaml").write_text("name: typo\ngrase: []\n")
    result = invoke("doctor", "--json", "--timeout=60", SEATWARDEN_POLICIES=str(tmp_path))
    findings = {each["check"]: each for each in json.loads(result.stdout)["findings"]}
    assert result.exit_code == 2
    assert findings["policy usage"]["message"].startswith("not checked")
    assert findings["policy usage"]["level"] == "skipped"
    assert not findings["policy usage"]["remedy"]
    assert (findings["journals"]["level"], findings["sessions"]["level"]) == ("ok", "warning")


@pytest.mark.parametrize("stream", [AUDIT, Layout(2).journal(0), Layout(2).journal(1)])
async def test_missing_stream_is_not_checked(stream: str) -> None:
    async with running_worker(shards=2) as harness:
        await harness.disconnect_player()
        await harness.advance(2)
    harness.broker.delete(stream)
    connection = await MemoryTransport(harness.broker).connect()
    [integration] = await check_integration(connection, context()._replace(clock=harness.clock))
    [journals] = await check_journals(connection, context()._replace(clock=harness.clock))
    assert integration.message.startswith("not checked")
    assert integration.level is Level.SKIPPED
    assert stream in integration.message
    assert journals.level is (Level.OK if stream == AUDIT else Level.SKIPPED)
    assert journals.message.startswith("not checked") == (stream != AUDIT)


class FailingTransport:
    """A node that refuses connections with an error or, without one, never answers."""

    def __init__(self, error: ConnectError | None = None) -> None:
        self._error = error

    async def connect(self) -> Connection:
        if self._error is None:
            await asyncio.Event().wait()
        raise self._error or AssertionError


async def find_problems(nodes: Mapping[str, Transport], seconds: float = 30) -> list[Finding]:
    checks = run_checks(nodes, context()._replace(timeout=seconds))
    return [finding async for finding in checks if finding.is_problem]


@pytest.mark.parametrize("error", [AuthenticationError, VhostAccessError])
async def test_node_that_alone_refuses_the_login_is_blamed(error: type[ConnectError]) -> None:
    nodes: dict[str, Transport] = {
        "full": FailingTransport(error("full refused")),
        "healthy": MemoryTransport(FaultyBroker()),
    }
    [finding] = [each for each in await find_problems(nodes) if each.level is Level.ERROR]
    assert finding.check == "broker"
    assert "full" in finding.message
    assert "disk" in finding.remedy


@pytest.mark.parametrize("error", [ConnectError, AuthenticationError])
async def test_only_a_refused_login_after_the_first_suggests_a_restart(
    error: type[ConnectError], monkeypatch: pytest.MonkeyPatch
) -> None:
    transport = MemoryTransport(FaultyBroker())
    attempts = chain([await transport.connect()], repeat(error("cannot connect")))
    monkeypatch.setattr(transport, "connect", AsyncMock(side_effect=attempts))
    findings = await find_problems({"node": transport})
    assert {"restart" in finding.remedy for finding in findings} == {error is AuthenticationError}


async def test_only_a_cluster_can_have_lost_a_node() -> None:
    [single] = await find_problems({"one": FailingTransport()}, 0.1)
    assert "cluster_status" not in single.remedy
    cluster = await find_problems({"one": FailingTransport(), "two": FailingTransport()}, 0.1)
    assert ["cluster_status" in finding.remedy for finding in cluster] == [True, True]


@pytest.mark.parametrize(("is_working", "level"), [(True, Level.WARNING), (False, Level.ERROR)])
async def test_lagging_shard_is_stalled_only_if_it_commits_nothing(
    is_working: bool, level: Level
) -> None:
    async with running_worker() as harness:
        await harness.advance(2)
        connection = await MemoryTransport(harness.broker).connect()
        checking = asyncio.create_task(check_workers(connection, context(seconds=600)))
        while not checking.done():
            await asyncio.sleep(0.1)
            if is_working:
                await harness.advance(1)
    finding = checking.result()[0]
    assert finding.level is level
    assert ("backlog" in finding.message) is is_working


@pytest.mark.parametrize(
    ("host", "is_amazon"),
    [
        ("b-1a2b.mq.eu-west-1.amazonaws.com", True),
        ("b-1a2b.mq.us-east-2.on.aws", True),
        ("ec2-1-2-3-4.compute-1.amazonaws.com", False),
    ],
)
async def test_amazon_mq_is_a_warning(host: str, is_amazon: bool) -> None:
    findings = await find_problems({f"amqps://{host}:5671/": MemoryTransport(FaultyBroker())})
    assert ("streams" in {finding.check for finding in findings}) is is_amazon


async def test_disk_requirement_follows_the_retention() -> None:
    async with running_worker(shards=3) as harness:
        connection = await MemoryTransport(harness.broker).connect()
        small = context()._replace(options=Options(audit=Retention(gib=2)))
        [finding] = await check_disk(connection, small)
    assert " 6 GiB" in finding.message


@pytest.mark.parametrize(
    ("version", "level"),
    [
        ("3.9.29", Level.ERROR),
        ("3.10.8", Level.OK),
        ("4.3.0+2.g1a2b3c4", Level.OK),
        ("14.3.0", Level.OK),
        ("unknown", Level.WARNING),
    ],
)
async def test_only_a_version_that_does_not_work_is_an_error(version: str, level: Level) -> None:
    connection = await MemoryTransport(FaultyBroker()).connect()
    connection.broker_version = version
    [finding] = await check_version(connection, context())
    assert finding.level is level


@pytest.mark.parametrize(("is_stopped", "status"), [(False, 0), (True, 1)])
def test_stopped_replica_sets_the_exit_status(
    monkeypatch: pytest.MonkeyPatch, is_stopped: bool, status: int
) -> None:
    """No alert reports a stopped replica, so a scheduled `doctor` must fail."""

    async def create_node() -> MemoryTransport:
        transport = MemoryTransport(FaultyBroker())
        connection = await transport.connect()
        await layout.find_or_create(connection, 1, Options().audit)
        await connection.close()
        return transport

    nodes = {name: asyncio.run(create_node()) for name in ("first", "second")}
    broker = nodes["second"].broker
    assert isinstance(broker, FaultyBroker)
    if is_stopped:
        broker.stop_replica(ROSTER)
    monkeypatch.setattr("actors.cli.admin.create_node_transports", lambda _: nodes)
    monkeypatch.setattr("actors.admin.doctor.CHECKS", {})  # They would find no workers.
    result = invoke("doctor", "--json", "--timeout=60")
    findings = json.loads(result.stdout)["findings"]
    errors = [each["check"] for each in findings if each["level"] == Level.ERROR]
    assert result.exit_code == status
    assert errors == (["replicas"] if is_stopped else [])


@pytest.mark.parametrize("is_configured", [False, True])
async def test_single_url_names_what_a_cluster_would_need(
    monkeypatch: pytest.MonkeyPatch, is_configured: bool
) -> None:
    transport = MemoryTransport(FaultyBroker())
    connection = await transport.connect()
    connection.server_properties = {FAILOVER_PROPERTY: "configured"} if is_configured else {}
    monkeypatch.setattr(transport, "connect", AsyncMock(return_value=connection))
    monkeypatch.setattr("actors.admin.doctor.CHECKS", {})
    findings = {each.check: each async for each in run_checks({"node": transport}, context())}
    message = findings["failover"].message
    assert findings["failover"].level is Level.SKIPPED
    assert "SEATWARDEN_AMQP_URL" in message
    assert ("advanced.config" in message) is not is_configured


async def test_each_journal_is_restored_once() -> None:
    async with running_worker(shards=3) as harness:
        await harness.advance(2)
        nodes = {"node": MemoryTransport(harness.broker)}
        settings = context()._replace(clock=harness.clock, timeout=60)
        with patch.object(reader, "restore", wraps=reader.restore) as restore:
            levels = {each.check: each.level async for each in run_checks(nodes, settings)}
    assert levels["journals"] is Level.OK
    assert levels["integration"] is Level.SKIPPED  # No turn was played.
    assert restore.call_count == 3


def test_skipped_checks_are_neither_ok_nor_problems(monkeypatch: pytest.MonkeyPatch) -> None:
    nodes = {"node": MemoryTransport(FaultyBroker())}
    monkeypatch.setattr("actors.cli.admin.create_node_transports", lambda _: nodes)
    monkeypatch.setattr("actors.admin.doctor.CHECKS", {"disk": check_disk})
    monkeypatch.setattr("actors.cli.admin.describe_unknown_variables", lambda _: [])
    text = invoke("doctor", "--timeout=60")
    as_json = invoke("doctor", "--json", "--timeout=60")
    assert text.exit_code == as_json.exit_code == 0

    lines = text.stdout.splitlines()
    shown = [line.split()[1] for line in lines if line.startswith("skipped ")]
    assert shown == ["archive", "failover", "disk"]
    assert lines[-1] == "0 errors, 0 warnings"

    report = json.loads(as_json.stdout)
    assert [each["check"] for each in report["findings"] if each["level"] == "skipped"] == shown
    assert report["errors"] == report["warnings"] == 0


@pytest.mark.parametrize("queue", [Layout(2).queue(1), Layout(2).journal(1)])
async def test_shard_without_its_queue_or_journal_is_skipped(queue: str) -> None:
    broker = FaultyBroker()
    connection = await MemoryTransport(broker).connect()
    await layout.find_or_create(connection, 2, Options().audit)
    [complete] = await check_shards(connection, context())
    assert complete.level is Level.OK
    broker.delete(queue)
    [incomplete] = await check_shards(connection, context())
    assert incomplete.level is Level.SKIPPED
    assert queue in incomplete.message


async def test_workers_are_skipped_until_every_shard_has_had_an_owner(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    connection = await MemoryTransport(FaultyBroker()).connect()
    await layout.find_or_create(connection, 2, Options().audit)
    monkeypatch.setattr("actors.admin.owners.count_workers", AsyncMock(return_value=2))
    [finding] = await check_workers(connection, context())
    assert finding.level is Level.SKIPPED


async def test_integration_needs_a_turn_and_excludes_the_amounts() -> None:
    async with running_worker() as harness:
        connection = await MemoryTransport(harness.broker).connect()
        settings = context()._replace(clock=harness.clock)
        await harness.publish("player.connected", {"player_id": "p1", "session_id": "s1"})
        await harness.advance(1)
        [without_turn] = await check_integration(connection, settings)
        await harness.start_turn()
        await harness.advance(1)
        [with_turn] = await check_integration(connection, settings)
    assert without_turn.level is Level.SKIPPED
    assert with_turn.level is Level.OK
    assert "`contributed`" in with_turn.message
