"""The `topology` and `shards` commands against RabbitMQ."""

import asyncio
import json
import re
import shlex
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from typer.testing import CliRunner, Result

from actors.admin.connection import with_connection
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.streams import subscribe
from actors.broker.topology import AUDIT, shared_topology
from actors.broker.transport import Connection, Message, PublishResult, Queue, Topology
from tests.conftest import Broker
from tests.support.cli import app, invoke
from tests.support.service import Service

ROOT = Path(__file__).parents[3]
RECREATE = "topology", "recreate", "--shards=2"


@pytest.fixture(autouse=True)
def _wide_terminal_and_short_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "200")
    monkeypatch.setattr("actors.admin.connection.BLOCKED_SECONDS", 0.5)


def run_command(broker: Broker, *arguments: str, shards: int = 4) -> Result:
    environment = {"SEATWARDEN_SHARDS": f"{shards}"}
    return CliRunner().invoke(app, [*arguments, "--amqp", broker.url], env=environment)


def test_topology_show_apply_and_check(broker: Broker) -> None:
    shown = run_command(broker, "topology", "show")
    assert (shown.exit_code, shown.stdout.count("seatwarden.journal.")) == (0, 4)
    assert "not created yet" in shown.stdout
    assert run_command(broker, "topology", "check").exit_code == 1
    assert run_command(broker, "topology", "apply").stdout == "created 4 shards\n"
    assert run_command(broker, "topology", "apply").stdout == "nothing to create\n"
    checked = run_command(broker, "topology", "check")
    assert (checked.exit_code, checked.stdout) == (0, "topology ok\n")
    for setting, argument in (("DAYS", "x-max-age"), ("GIB", "x-max-length-bytes")):
        environment = {f"SEATWARDEN_AUDIT_{setting}": "31", "SEATWARDEN_SHARDS": "4"}
        checked = invoke("topology", "check", "--amqp", broker.url, **environment)
        assert checked.exit_code == 1
        assert argument in checked.stdout


async def declare_old_audit_stream(connection: Connection, days: int) -> None:
    """Declare the stream as releases up to 3.0 did."""
    stream = Queue(AUDIT, "stream", max_bytes=64 << 30, max_days=days, segment_bytes=256 << 20)
    await connection.declare(Topology(queues=(stream,)))


@pytest.mark.parametrize(
    ("days", "settings", "status"),
    [
        (1825, {}, 0),
        (1825, {"SEATWARDEN_AUDIT_DAYS": "1825"}, 0),
        (90, {"SEATWARDEN_AUDIT_DAYS": "90"}, 0),
        (90, {}, 1),
        (1825, {"SEATWARDEN_AUDIT_DAYS": "90"}, 1),
        (1825, {"SEATWARDEN_AUDIT_GIB": "128"}, 1),
    ],
)
def test_audit_stream_of_an_earlier_release_stays_valid(
    broker: Broker, days: int, settings: dict[str, str], status: int
) -> None:
    declare = partial(declare_old_audit_stream, days=days)
    asyncio.run(with_connection(RabbitTransport(broker.url), declare))
    settings = {**settings, "SEATWARDEN_SHARDS": "1", "SEATWARDEN_AMQP_URL": broker.url}
    assert invoke("topology", "apply", **settings).exit_code == 0
    assert invoke("topology", "check", **settings).exit_code == status


def find_command(page: str, start: str) -> list[str]:
    """Return the arguments of the first `rabbitmqctl` command in a page that begins so."""
    text = (ROOT / page).read_text()
    line, *_ = re.findall(rf"rabbitmqctl ({start} .*)", text)
    return shlex.split(line)


@pytest.mark.extended
def test_limits_of_an_existing_audit_stream_come_from_the_broker(broker: Broker) -> None:
    def run(arguments: list[str]) -> str:
        vhost = urlsplit(broker.url).path[1:]
        return broker.node.ctl(*(vhost if each == "seatwarden" else each for each in arguments))

    declare = partial(declare_old_audit_stream, days=1825)
    asyncio.run(with_connection(RabbitTransport(broker.url), declare))
    run_command(broker, "topology", "apply", shards=1)
    shown = run_command(broker, "topology", "show").stdout
    assert "30 days" not in shown
    listing = find_command("deploy/docs/archive.md", "list_queues")
    policies = find_command("deploy/docs/archive.md", "list_policies")
    page, heading = re.search(r'for its limits, see (\S+), "(.*)"', shown).groups()
    assert f"# {heading}\n" in (ROOT / page).read_text()
    assert "1825D" in run(listing)
    assert AUDIT in run(find_command("deploy/docs/runbooks.md", "list_queues .* arguments"))

    for page, gib in (("CHANGELOG.md", 64), ("deploy/docs/runbooks.md", 32)):
        run(find_command(page, "set_policy -p seatwarden --apply-to queues audit-size"))
        (line,) = (each for each in run(listing).splitlines() if each.startswith(AUDIT))
        name = line.split("\t")[-1]
        (policy,) = (each for each in run(policies).splitlines() if f"\t{name}\t" in each)
        assert "30D" in policy
        assert str(gib << 30) in policy

    limit = '{"max-length-bytes": 987654321}'
    run(["set_operator_policy", "-p", "seatwarden", "cap", AUDIT, limit])
    for page in ("deploy/docs/archive.md", "deploy/docs/runbooks.md"):
        assert "987654321" in run(find_command(page, "list_operator_policies"))


@pytest.mark.extended
async def test_a_small_rooms_old_records_leave_the_audit_stream(broker: Broker) -> None:
    """A policy shortens the 30 days to a second. One table writes these 10 MB in two days."""
    message = Message("", AUDIT, bytes(250_000))

    async def find_first_offset(connection: Connection) -> int | None:
        assert await connection.publish(message) is PublishResult.CONFIRMED
        async with subscribe(connection, AUDIT, prefetch=1, since="first") as subscription:
            return (await subscription.next(60)).offset

    async def fill(connection: Connection) -> None:
        await connection.declare(shared_topology())
        for _ in range(40):
            assert await connection.publish(message) is PublishResult.CONFIRMED
        assert await find_first_offset(connection) == 0
        await asyncio.sleep(1.1)
        vhost = urlsplit(broker.url).path[1:]
        broker.node.ctl("set_policy", "-p", vhost, "age", AUDIT, '{"max-age":"1s"}')
        for _ in range(100):  # RabbitMQ checks the retention when it starts a segment.
            if await find_first_offset(connection):
                return
            await asyncio.sleep(0.1)
        pytest.fail("the oldest record is still there")

    await with_connection(RabbitTransport(broker.url), fill)


def test_commands_fail_instead_of_hanging_during_a_resource_alarm(broker: Broker) -> None:
    run_command(broker, "topology", "apply", shards=1)
    with broker.node.alarm():
        results = [run_command(broker, "shards"), run_command(broker, "explain", "--turn", "t1")]
    assert [result.exit_code for result in results] == [1, 2]
    assert all("memory or disk" in result.stderr for result in results)


@pytest.mark.extended
async def test_shards_and_recreate(
    broker: Broker,
) -> None:
    async with Service(broker.url, {"SEATWARDEN_SHARDS": "4"}) as service:
        await service.wait_for("ready", after=1)
        await asyncio.sleep(1.5)
        listed = await asyncio.to_thread(run_command, broker, "shards", "--json")
        report = json.loads(listed.stdout)
        assert report["workers"] == 1
        assert [shard["slots"] for shard in report["shards"]] == [
            "0-63",
            "64-127",
            "128-191",
            "192-255",
        ]
        assert len({shard["owner"] for shard in report["shards"]}) == 1
        assert all(shard["lag_seconds"] is not None for shard in report["shards"])
        assert "owner" in (await asyncio.to_thread(run_command, broker, "shards")).stdout
        refused = await asyncio.to_thread(run_command, broker, *RECREATE)
        assert refused.exit_code == 1
        assert "1 worker running" in refused.stderr
        assert await service.stop() == 0
    result = await asyncio.to_thread(run_command, broker, *RECREATE)
    assert result.exit_code == 0
    assert "2 shards" in result.stdout
    checked = await asyncio.to_thread(run_command, broker, "topology", "check", shards=2)
    assert checked.stdout == "topology ok\n"


@pytest.mark.parametrize(
    "arguments",
    [
        ("topology", "show"),
        ("topology", "check"),
        ("shards",),
        RECREATE,
        ("dead-letters", "list"),
    ],
)
def test_unreachable_broker_is_a_one_line_error(arguments: tuple[str, ...]) -> None:
    result = CliRunner().invoke(app, [*arguments, "--amqp", "amqp://guest:s3cret@127.0.0.1:1/"])
    assert result.exit_code == 1
    assert result.stderr.startswith("seatwarden: cannot connect to amqp://guest:***@127.0.0.1:1/")
    assert result.stderr.count("\n") == 1


def test_missing_topology_suggests_apply(broker: Broker) -> None:
    result = run_command(broker, "shards")
    assert result.exit_code == 1
    assert "seatwarden topology apply" in result.stderr


@pytest.mark.extended
async def test_forced_recreate_with_a_running_worker(broker: Broker) -> None:
    async with Service(broker.url, {"SEATWARDEN_SHARDS": "4"}) as service:
        await service.wait_for("ready")
        mark = len(service.log_lines())
        result = await asyncio.to_thread(run_command, broker, *RECREATE, "--force")
        assert result.exit_code == 0, result.output
        await service.wait_for("shards_setting_ignored", after=mark)
        await service.wait_for("ready", after=mark)
        checked = await asyncio.to_thread(run_command, broker, "topology", "check", shards=2)
        assert checked.stdout == "topology ok\n"
