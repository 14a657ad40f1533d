"""The `topology`, `shards` and `reshard` commands against RabbitMQ."""

from __future__ import annotations

import asyncio
import json

import aio_pika
import pytest
from typer.testing import CliRunner, Result

from tests.conftest import Broker
from tests.support.cli import app, invoke
from tests.support.service import Service


@pytest.fixture(autouse=True)
def _wide_terminal_and_short_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "200")
    monkeypatch.setattr("actors.admin.resharding.WATCH_SECONDS", 0.2)
    monkeypatch.setattr("actors.admin.resharding.POLL_SECONDS", 0.2)
    monkeypatch.setattr("actors.admin.connection.BLOCKED_SECONDS", 0.5)


def run_command(broker: Broker, *arguments: str, shards: int = 4) -> Result:
    environment = {"SEATWARDEN_SHARDS": f"{shards}"}
    return CliRunner().invoke(app, [*arguments, "--amqp", broker.url], env=environment)


def test_topology_show_apply_and_check(broker: Broker) -> None:
    shown = run_command(broker, "topology", "show")
    assert (shown.exit_code, shown.stdout.count("seatwarden.journal.1.")) == (0, 4)
    assert "not created yet" in shown.stdout
    assert run_command(broker, "topology", "check").exit_code == 1
    assert run_command(broker, "topology", "apply").stdout == "created 4 shards (generation 1)\n"
    assert run_command(broker, "topology", "apply").stdout == "nothing to create\n"
    checked = run_command(broker, "topology", "check")
    assert (checked.exit_code, checked.stdout) == (0, "topology ok\n")
    for setting, argument in (("DAYS", "x-max-age"), ("GIB", "x-max-length-bytes")):
        environment = {f"SEATWARDEN_AUDIT_{setting}": "30", "SEATWARDEN_SHARDS": "4"}
        checked = invoke("topology", "check", "--amqp", broker.url, **environment)
        assert checked.exit_code == 1
        assert argument in checked.stdout


def test_commands_fail_instead_of_hanging_during_a_resource_alarm(broker: Broker) -> None:
    run_command(broker, "topology", "apply", shards=1)
    with broker.node.alarm():
        results = [run_command(broker, "shards"), run_command(broker, "explain", "--turn", "t1")]
    assert [result.exit_code for result in results] == [1, 2]
    assert all("memory or disk" in result.stderr for result in results)


async def test_shards_and_reshard(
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
        refused = await asyncio.to_thread(run_command, broker, "reshard", "2")
        assert refused.exit_code == 1
        assert "1 worker running" in refused.stderr
        assert await service.stop() == 0
    result = await asyncio.to_thread(run_command, broker, "reshard", "2")
    assert result.exit_code == 0
    assert "2 shards (generation 2)" in result.stdout
    checked = await asyncio.to_thread(run_command, broker, "topology", "check", shards=2)
    assert checked.stdout == "topology ok\n"


@pytest.mark.parametrize(
    "arguments",
    [
        ("topology", "show"),
        ("topology", "check"),
        ("shards",),
        ("reshard", "2"),
        ("dead-letters", "list"),
    ],
)
def test_unreachable_broker_is_a_one_line_error(arguments: tuple[str, ...]) -> None:
    result = CliRunner().invoke(app, [*arguments, "--amqp", "amqp://guest:s3cret@127.0.0.1:1/"])
    assert result.exit_code == 1
    assert result.stderr.startswith("seatwarden: cannot connect to amqp://guest:***@127.0.0.1:1/")
    assert result.stderr.count("\n") == 1


def test_missing_topology_suggests_apply(broker: Broker) -> None:
    for arguments in (("shards",), ("reshard", "2")):
        result = run_command(broker, *arguments)
        assert result.exit_code == 1
        assert "seatwarden topology apply" in result.stderr


def recreate_journals(broker: Broker, *flags: str, answer: str | None = None) -> Result:
    environment = {"SEATWARDEN_SHARDS": "4"}
    arguments = ["topology", "apply", "--recreate-journals", *flags, "--amqp", broker.url]
    return CliRunner().invoke(app, arguments, env=environment, input=answer)


def test_recreate_journals_requires_confirmation(
    broker: Broker,
) -> None:
    run_command(broker, "topology", "apply")
    assert recreate_journals(broker).stdout == "nothing to create\n", (
        "no prompt if no journal is lost"
    )
    asyncio.run(delete_queue(broker, "seatwarden.journal.1.3"))
    assert "(journal missing)" in run_command(broker, "shards").stdout
    for answer, expected in (
        (None, "--yes"),
        ("n\n", "nothing was changed"),
    ):
        declined = recreate_journals(broker, answer=answer)
        assert declined.exit_code == 1
        assert "the journal seatwarden.journal.1.3 is missing" in declined.stderr
        assert "slots 192-255" in declined.stderr
        assert expected in declined.stderr
        assert "recreated" not in declined.stdout
        assert run_command(broker, "topology", "check").exit_code == 1
    confirmed = recreate_journals(broker, answer="y\n")
    assert confirmed.exit_code == 0
    assert "recreated seatwarden.journal.1.3" in confirmed.stdout
    assert "republish turn.started" in confirmed.stderr
    assert "next steps for tables in slots 192-255" in confirmed.stderr
    asyncio.run(delete_queue(broker, "seatwarden.journal.1.0"))
    forced = recreate_journals(broker, "--yes")
    assert forced.exit_code == 0
    assert "slots 0-63" in forced.stderr
    assert run_command(broker, "topology", "check").exit_code == 0


def test_deleted_layout_is_not_reported_as_a_new_broker(broker: Broker) -> None:
    run_command(broker, "topology", "apply", shards=1)
    asyncio.run(delete_queue(broker, "seatwarden.layout"))
    for command in ("show", "check"):
        result = run_command(broker, "topology", command)
        assert result.exit_code == 1
        assert "--recreate-journals" in result.output


async def delete_queue(broker: Broker, queue: str) -> None:
    async with await aio_pika.connect(broker.url) as connection:
        channel = await connection.channel()
        await channel.queue_delete(queue)
