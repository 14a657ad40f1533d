"""The commands for operators, on real brokers."""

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


def call(broker: Broker, *arguments: str, shards: int = 4) -> Result:
    environment = {"SEATWARDEN_SHARDS": f"{shards}"}
    return CliRunner().invoke(app, [*arguments, "--amqp", broker.url], env=environment)


def test_a_topology_is_shown_applied_and_checked(broker: Broker) -> None:
    shown = call(broker, "topology", "show")
    assert (shown.exit_code, shown.stdout.count("seatwarden.journal.1.")) == (0, 4)
    assert "not applied yet" in shown.stdout
    assert call(broker, "topology", "check").exit_code == 1
    assert call(broker, "topology", "apply").stdout == "made generation 1 with 4 shards\n"
    assert call(broker, "topology", "apply").stdout == "all is there\n"
    checked = call(broker, "topology", "check")
    assert (checked.exit_code, checked.stdout) == (0, "all is as it should be\n")
    for setting, argument in (("DAYS", "x-max-age"), ("GIB", "x-max-length-bytes")):
        environment = {f"SEATWARDEN_AUDIT_{setting}": "30", "SEATWARDEN_SHARDS": "4"}
        checked = invoke("topology", "check", "--amqp", broker.url, **environment)
        assert checked.exit_code == 1
        assert argument in checked.stdout


def test_commands_fail_instead_of_hanging_during_a_resource_alarm(broker: Broker) -> None:
    call(broker, "topology", "apply", shards=1)
    with broker.node.alarm():
        results = [call(broker, "shards"), call(broker, "explain", "--turn", "t1")]
    assert [result.exit_code for result in results] == [1, 2]
    assert all("memory or disk" in result.stderr for result in results)


async def test_shards_are_listed_with_their_owners_and_resharded_when_nobody_works(
    broker: Broker,
) -> None:
    async with Service(broker.url, {"SEATWARDEN_SHARDS": "4"}) as service:
        await service.wait_for("ready", after=1)
        await asyncio.sleep(1.5)
        listed = await asyncio.to_thread(call, broker, "shards", "--json")
        told = json.loads(listed.stdout)
        assert told["workers"] == 1
        assert [one["slots"] for one in told["shards"]] == ["0-63", "64-127", "128-191", "192-255"]
        assert len({one["owner"] for one in told["shards"]}) == 1
        assert all(one["lag_seconds"] is not None for one in told["shards"])
        assert "owner" in (await asyncio.to_thread(call, broker, "shards")).stdout
        refused = await asyncio.to_thread(call, broker, "reshard", "2")
        assert refused.exit_code == 1
        assert "1 workers are at work" in refused.stderr
        assert await service.stop() == 0
    done = await asyncio.to_thread(call, broker, "reshard", "2")
    assert (done.exit_code, "generation 2 with 2 shards is in force" in done.stdout) == (0, True)
    checked = await asyncio.to_thread(call, broker, "topology", "check", shards=2)
    assert checked.stdout == "all is as it should be\n"


@pytest.mark.parametrize(
    "arguments",
    [
        ("topology", "show"),
        ("topology", "check"),
        ("shards",),
        ("reshard", "2"),
        ("dead-letters", "list"),
        ("dead-letters", "redrive"),
        ("dead-letters", "drop", "--all"),
    ],
)
def test_a_broker_that_is_not_there_is_told_in_one_line(arguments: tuple[str, ...]) -> None:
    result = CliRunner().invoke(app, [*arguments, "--amqp", "amqp://guest:hush@127.0.0.1:1/"])
    assert result.exit_code == 1
    assert result.stderr.startswith("seatwarden: cannot connect to amqp://guest:***@127.0.0.1:1/")
    assert result.stderr.count("\n") == 1


def test_without_a_topology_there_is_nothing_to_list_or_to_divide(broker: Broker) -> None:
    for arguments in (("shards",), ("reshard", "2")):
        result = call(broker, *arguments)
        assert result.exit_code == 1
        assert "seatwarden topology apply" in result.stderr


def recreate_journals(broker: Broker, *more: str, answer: str | None = None) -> Result:
    environment = {"SEATWARDEN_SHARDS": "4"}
    arguments = ["topology", "apply", "--recreate-journals", *more, "--amqp", broker.url]
    return CliRunner().invoke(app, arguments, env=environment, input=answer)


def test_nothing_is_begun_anew_before_it_was_told_what_is_given_up_and_agreed_to(
    broker: Broker,
) -> None:
    call(broker, "topology", "apply")
    assert recreate_journals(broker).stdout == "all is there\n", (
        "nothing is given up, so nothing is asked"
    )
    asyncio.run(delete(broker, "seatwarden.journal.1.3"))
    for answer, said in (
        (None, "nobody answered; add --yes to begin anew unasked"),
        ("n\n", "nothing was changed"),
    ):
        refused = recreate_journals(broker, answer=answer)
        assert refused.exit_code == 1
        assert "the journal seatwarden.journal.1.3 is missing" in refused.stderr
        assert "every turn that is open at the tables of slots 192-255" in refused.stderr
        assert said in refused.stderr
        assert "began" not in refused.stdout
        assert call(broker, "topology", "check").exit_code == 1
    agreed = recreate_journals(broker, answer="y\n")
    assert agreed.exit_code == 0
    assert "began seatwarden.journal.1.3 anew" in agreed.stdout
    assert "the engines publish turn.started again" in agreed.stderr
    assert "(slots 192-255)" in agreed.stderr
    asyncio.run(delete(broker, "seatwarden.journal.1.0"))
    unasked = recreate_journals(broker, "--yes")
    assert (unasked.exit_code, "slots 0-63" in unasked.stderr) == (0, True)
    assert call(broker, "topology", "check").exit_code == 0


async def delete(broker: Broker, queue: str) -> None:
    async with await aio_pika.connect(broker.url) as connection:
        channel = await connection.channel()
        await channel.queue_delete(queue)
