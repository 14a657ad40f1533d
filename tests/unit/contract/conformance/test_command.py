"""The command: its exit statuses, and what it says."""

from __future__ import annotations

import asyncio
import json
import sys
from asyncio.subprocess import PIPE

import aio_pika
import pytest
from typer.testing import CliRunner

from actors.broker.rabbitmq import RabbitTransport
from actors.broker.transport import NotPermitted
from actors.cli.conform import nothing_heard
from tests.conftest import Broker
from tests.integration.clients.examples import environment
from tests.support.cli import app

_MAIN = "from actors.__main__ import main; main()"


@pytest.mark.parametrize(
    ("arguments", "told"),
    [
        (["croupier"], "croupier"),
        (["engine", "--amqp", "http://broker/"], "does not begin with amqp://"),
        (["engine", "--amqp", "amqp://127.0.0.1:1/"], "nobody listens there"),
        (["engine", "--for", "0"], "--for"),
    ],
)
def test_what_cannot_be_judged_is_said_with_status_2(arguments: list[str], told: str) -> None:
    result = CliRunner().invoke(app, ["conform", *arguments])
    assert result.exit_code == 2
    assert told in result.output


@pytest.mark.parametrize(
    ("source", "others", "told"),
    [
        ("", 0, "nothing was heard, so nothing is proved"),
        ("/e", 0, "nothing of '/e' was heard, so nothing is proved"),
        ("/e", 1, "nothing of '/e' was heard (1 event of other sources or of none), so nothing is"),
    ],
)
def test_who_was_not_heard_is_named_beside_the_others(source: str, others: int, told: str) -> None:
    assert nothing_heard(source, others).startswith(told)


@pytest.mark.parametrize(
    ("arguments", "wanted", "unwanted"),
    [
        (["engine"], r"read on '^(seatwarden\.conform\..*|seatwarden\.(events", "--play"),
        (["engine", "--play"], "With --play the user needs configure on", "To watch"),
    ],
)
def test_who_lacks_a_permission_is_told_what_is_needed(
    arguments: list[str], wanted: str, unwanted: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def connect(_: RabbitTransport) -> None:
        raise NotPermitted("ACCESS_REFUSED - access to queue refused; the user lacks a permission")

    monkeypatch.setattr(RabbitTransport, "connect", connect)
    result = CliRunner().invoke(app, ["conform", *arguments])
    assert result.exit_code == 2
    assert "ACCESS_REFUSED" in result.output
    assert wanted in result.output
    assert unwanted not in result.output


async def conform(*arguments: str) -> tuple[int | None, str, str]:
    """Run it to its end; returns status, output, errors."""
    argv = [sys.executable, "-c", _MAIN, "conform", *arguments]
    process = await asyncio.create_subprocess_exec(
        *argv, stdout=PIPE, stderr=PIPE, env=environment()
    )
    out, err = await process.communicate()
    return process.returncode, out.decode(), err.decode()


async def test_nothing_heard_is_nothing_proved(broker: Broker) -> None:
    status, _, err = await conform("engine", "--amqp", broker.url, "--for", "1")
    assert (status, "run the service on this broker first" in err) == (2, True)
    arguments = ("--play", "--for", "1", "--source", "/engines/a")
    status, out, err = await conform("engine", "--amqp", broker.url, *arguments)
    assert out == ""
    assert status == 2
    assert "nothing of '/engines/a' was heard, so nothing is proved" in err


async def test_a_wrong_backend_is_told_in_words_with_status_1(broker: Broker) -> None:
    argv = [sys.executable, "-c", _MAIN, "conform", "engine", "--amqp", broker.url, "--play"]
    process = await asyncio.create_subprocess_exec(
        *argv, stdout=PIPE, stderr=PIPE, env=environment()
    )
    assert process.stderr is not None
    await process.stderr.readline()
    async with await aio_pika.connect(broker.url) as connection:
        channel = await connection.channel(on_return_raises=True)
        exchange = await channel.get_exchange("seatwarden.events", ensure=False)
        event = {
            "specversion": "1.0",
            "id": "1\u202e",
            "source": "/engines/a",
            "type": "seatwarden.hand.ended.v1",
            "time": "2026-03-01T20:15:00",
            "subject": "t1",
            "data": {"hand_id": "h1"},
        }
        message = aio_pika.Message(json.dumps(event).encode())
        await exchange.publish(message, "4.t1")
    process.terminate()
    out, err = (told.decode() for told in await process.communicate())
    assert (process.returncode, "Traceback" in err) == (1, False)
    lines = out.splitlines()
    assert lines[0] == "1 event of engines heard"
    assert lines[-1] == "3 things against the contract"
    for rule in ("naive-time", "not-persistent", "wrong-slot"):
        assert f"{rule}  /engines/a" in lines
    assert r"  - hand.ended 1\u202e at t1: routing key '4.t1', must be 55.<anything>" in lines
