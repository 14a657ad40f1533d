"""The `dead-letters` commands against RabbitMQ."""

import asyncio
import base64
import json
from collections.abc import Iterable
from urllib.parse import urlsplit

import pytest
from typer.testing import CliRunner, Result

from actors.admin.dead_letters import PREFETCH, get_remedy
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.streams import subscribe
from actors.broker.topology import DEAD_LETTERS
from actors.broker.transport import Connection, Delivery, Message
from statecharts.messages.errors import RefusalCode
from tests.conftest import Broker
from tests.support.cli import app
from tests.support.dead_letters import make_dead_letter, make_event, populate_broker
from tests.support.rabbitmq.proxy import Proxy


def run_command(broker: Broker, *arguments: str) -> Result:
    command = ["dead-letters", *arguments, "--amqp", broker.url]
    return CliRunner().invoke(app, command)


def add_dead_letters(broker: Broker, letters: Iterable[Message]) -> None:
    async def populate() -> None:
        connection = await RabbitTransport(broker.url).connect()
        await populate_broker(connection, letters)
        await connection.close()

    asyncio.run(populate())


def peek(broker: Broker) -> list[Delivery]:
    """Return the dead letters in order, without removing them."""

    async def read() -> list[Delivery]:
        connection = await RabbitTransport(broker.url).connect()
        deliveries = await consume_all(connection, DEAD_LETTERS)
        await connection.close()
        return deliveries

    return asyncio.run(read())


async def consume_all(connection: Connection, queue: str) -> list[Delivery]:
    stats = await connection.queue_stats(queue)
    assert stats is not None
    arrived: asyncio.Queue[Delivery] = asyncio.Queue()
    await connection.consume(queue, arrived.put_nowait, prefetch=65_535)
    return [await arrived.get() for _ in range(stats.messages)]


BODIES = [make_event(id_=f"e{number}") for number in range(30)]


def test_reading_preserves_queue_order(broker: Broker) -> None:
    add_dead_letters(broker, [make_dead_letter(body) for body in BODIES])
    for number in range(25):  # exceeds RabbitMQ 4's default delivery limit of 20
        result = run_command(broker, *(("list",) if number % 2 else ("show", "--id", "e3")))
        assert result.exit_code == 0
    deliveries = peek(broker)
    assert [message.body for message in deliveries] == BODIES
    assert {message.headers["x-delivery-count"] for message in deliveries} == {25}


async def test_connection_loss_while_reading_preserves_order(broker: Broker) -> None:
    direct = await RabbitTransport(broker.url).connect()
    await populate_broker(direct, [make_dead_letter(body) for body in BODIES])
    async with Proxy(broker.node.port) as proxy:
        proxy_url = (
            urlsplit(broker.url)._replace(netloc=f"guest:guest@127.0.0.1:{proxy.port}").geturl()
        )
        for _ in range(3):
            reader = await RabbitTransport(proxy_url).connect()
            async with subscribe(reader, DEAD_LETTERS, PREFETCH) as subscription:
                assert [(await subscription.next(60)).body for _ in BODIES] == BODIES
                proxy.cut()
                await reader.lost
            await reader.close()
            await wait_for_requeue(direct)
    assert [message.body for message in await consume_all(direct, DEAD_LETTERS)] == BODIES
    await direct.close()


async def wait_for_requeue(connection: Connection) -> None:
    """Wait until the broker has requeued the messages of a closed connection."""
    for _ in range(400):
        stats = await connection.queue_stats(DEAD_LETTERS)
        if stats and stats.messages == len(BODIES) and not stats.consumers:
            return
        await asyncio.sleep(0.05)
    pytest.fail("the messages were not requeued")


def test_list_groups_by_code(broker: Broker) -> None:
    add_dead_letters(
        broker,
        [
            make_dead_letter(make_event(id_="e1"), RefusalCode.FAILED, 0),
            make_dead_letter(make_event(id_="e2"), RefusalCode.FAILED, 60),
            make_dead_letter(b"\xff\x1b[31m", RefusalCode.MALFORMED, 30),
        ],
    )
    listed = run_command(broker, "list")
    assert listed.exit_code == 0
    assert listed.stdout.splitlines()[:6] == [
        "3 dead letters",
        "",
        "failed: 2",
        "  oldest     2026-03-01T20:15:00.000000Z",
        "  newest     2026-03-01T20:16:00.000000Z",
        "  sources    /engines/ring-3 (2)",
    ]
    assert get_remedy("failed") in listed.stdout
    report = json.loads(run_command(broker, "list", "--json").stdout)
    assert (report["count"], report["unread"]) == (3, 0)
    failed, malformed = report["codes"]
    assert (failed["code"], failed["count"]) == ("failed", 2)
    assert failed["oldest"] == "2026-03-01T20:15:00.000000Z"
    assert failed["newest"] == "2026-03-01T20:16:00.000000Z"
    assert malformed["sources"] == {"unreadable": 1}
    assert json.loads(run_command(broker, "list", "--json", "--code", "stale").stdout)["count"] == 0
    assert "no matching dead letters" in run_command(broker, "list", "--code", "stale").stdout


def test_show_prints_escaped_details(broker: Broker) -> None:
    add_dead_letters(
        broker,
        [
            make_dead_letter(make_event(id_="e1")),
            make_dead_letter(b"\xff\x1b[31m", RefusalCode.MALFORMED),
        ],
    )
    shown = run_command(broker, "show")
    assert shown.exit_code == 0
    for part in ("the detail of failed", '"player_id": "p1"', "/engines/ring-3", r"\\xff\x1b[31m"):
        assert part.replace(r"\\", "\\") in shown.stdout
    assert "\x1b" not in shown.stdout
    first, second = map(json.loads, run_command(broker, "show", "--json").stdout.splitlines())
    assert (first["id"], first["body"]) == ("e1", json.loads(make_event(id_="e1")))
    assert base64.b64decode(second["base64"]) == b"\xff\x1b[31m"
    only = run_command(broker, "show", "--json", "--id", second["dead_letter_id"])
    assert json.loads(only.stdout) == second
    limited = run_command(broker, "show", "--limit", "1")
    assert limited.stdout.count("letter ") == 1
    assert "1 more" in limited.stderr
    assert run_command(broker, "show", "--id", "e9").exit_code == 1


@pytest.mark.slow
def test_queue_with_a_delivery_limit_is_not_read(
    broker: Broker,
) -> None:
    if not broker.node.version.startswith("4."):
        pytest.skip("only RabbitMQ 4 has a default delivery limit")

    async def declare_as_rabbitmq_3() -> None:
        connection = await RabbitTransport(broker.url).connect()
        connection.broker_version = "3.10.8"
        await populate_broker(connection, [make_dead_letter(body) for body in BODIES])
        await connection.close()

    asyncio.run(declare_as_rabbitmq_3())
    result = run_command(broker, "list")
    assert result.exit_code == 1
    assert "x-delivery-limit" in result.stderr
    assert "rabbitmqctl set_policy" in result.stderr
    vhost = broker.url.rpartition("/")[2]
    policy = ("seatwarden-dead-letters", r"^seatwarden\.dead-letters$", '{"delivery-limit": -1}')
    broker.node.ctl("set_policy", "-p", vhost, "--apply-to", "queues", *policy)
    for _ in range(25):
        assert run_command(broker, "list", "--assume-no-delivery-limit").exit_code == 0
    assert [message.body for message in peek(broker)] == BODIES


def test_invalid_since_option() -> None:
    result = CliRunner().invoke(app, ["dead-letters", "list", "--since", "yesterday"])
    assert result.exit_code == 2
    assert "--since: must be a date, or a date and a time" in result.stderr
