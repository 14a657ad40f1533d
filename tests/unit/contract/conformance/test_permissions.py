"""What the broker's user needs: enough with what `conform`'s page says, told when it is less."""

from __future__ import annotations

import asyncio
import json
import sys
from asyncio.subprocess import PIPE
from collections.abc import Iterator
from datetime import UTC, datetime

import aio_pika
import pytest
from yarl import URL

from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import routing_key
from actors.broker.topology import EVENTS
from actors.contract.conformance.listening import EXCHANGES
from tests.conftest import Broker
from tests.integration.clients.examples import environment
from tests.unit.contract.conformance.backend import BETTING

USER = "conforming"
QUEUES = r"seatwarden\.conform\..*"
ALL = rf"^({QUEUES}|seatwarden\.(events|decisions))$"
Rights = tuple[str, str, str]
"""Patterns of what may be configured, written, read."""
TO_WATCH: Rights = (rf"^{QUEUES}$", rf"^{QUEUES}$", ALL)
TO_PLAY: Rights = (ALL, rf"^({QUEUES}|seatwarden\.decisions)$", ALL)
DEAF: Rights = (rf"^{QUEUES}$", rf"^{QUEUES}$", rf"^({QUEUES}|seatwarden\.events)$")
DUMB: Rights = (ALL, rf"^{QUEUES}$", ALL)


@pytest.fixture
def user(broker: Broker) -> Iterator[str]:
    """Give the address of a user who may do nothing yet."""
    name = f'<<"{USER}">>'
    broker.node.eval(f'ok = rabbit_auth_backend_internal:add_user({name}, {name}, <<"tests">>)')
    try:
        yield str(URL(broker.url).with_user(USER).with_password(USER))
    finally:
        broker.node.eval(f'rabbit_auth_backend_internal:delete_user({name}, <<"tests">>)')


def allow(broker: Broker, rights: Rights) -> None:
    """Let the user do so much."""
    patterns = ", ".join('<<"{}">>'.format(one.replace("\\", "\\\\")) for one in rights)
    vhost = URL(broker.url).path.removeprefix("/")
    broker.node.eval(
        f'ok = rabbit_auth_backend_internal:set_permissions(<<"{USER}">>, <<"{vhost}">>,'
        f' {patterns}, <<"tests">>)'
    )


async def conform(user: str, owner: str, *arguments: str) -> tuple[int | None, str]:
    """Run it while one turn is started and passes; returns its status and all that it says."""
    service = await RabbitTransport(owner).connect()
    await service.declare(EXCHANGES)
    await service.close()
    code = "from actors.__main__ import main; main()"
    argv = [sys.executable, "-c", code, "conform", "engine", "--amqp", user, "--for", "3"]
    process = await asyncio.create_subprocess_exec(
        *argv, *arguments, stdout=PIPE, stderr=PIPE, env=environment()
    )
    assert process.stderr is not None
    first = await process.stderr.readline()
    if b"listening" in first:
        await start_a_turn(owner)
    out, err = await process.communicate()
    return process.returncode, (first + out + err).decode()


async def start_a_turn(owner: str) -> None:
    """Start a turn that is soon decided."""
    named = {"hand_id": "h1", "turn_id": "u1", "player_id": "p1"}
    event = {
        "specversion": "1.0",
        "id": "e1",
        "source": "/engines/a",
        "type": "seatwarden.turn.started.v1",
        "time": datetime.now(UTC).isoformat(),
        "subject": "t1/1",
        "data": {**BETTING, **named, "turn_seconds": 0.1, "contributed": 0, "connected": False},
    }
    async with await aio_pika.connect(owner) as connection:
        channel = await connection.channel()
        exchange = await channel.get_exchange(EVENTS, ensure=False)
        message = aio_pika.Message(json.dumps(event).encode(), delivery_mode=2)
        await exchange.publish(message, routing_key("t1"))


async def test_to_watch_it_takes_so_much(broker: Broker, user: str) -> None:
    await asyncio.to_thread(allow, broker, TO_WATCH)
    status, said = await conform(user, broker.url)
    assert (status, "nothing against the contract" in said) == (0, True), said
    await asyncio.to_thread(allow, broker, DEAF)
    status, said = await conform(user, broker.url)
    assert status == 2
    assert "ACCESS_REFUSED" in said
    assert f"To watch, the user needs configure and write on '{TO_WATCH[0]}'" in said
    assert f"and read on '{TO_WATCH[2]}'" in said


async def test_to_play_it_takes_more(broker: Broker, user: str) -> None:
    await asyncio.to_thread(allow, broker, TO_PLAY)
    status, said = await conform(user, broker.url, "--play", "--for", "10")  # it decides in between
    assert (status, "decision-unheard  /engines/a" in said) == (1, True), said
    for rights in (TO_WATCH, DUMB):
        await asyncio.to_thread(allow, broker, rights)
        status, said = await conform(user, broker.url, "--play")
        assert status == 2
        assert "ACCESS_REFUSED" in said
        assert f"With --play the user needs configure on '{TO_PLAY[0]}'" in said
        assert f"write on '{TO_PLAY[1]}', and read on '{TO_PLAY[2]}'" in said
        assert "To watch" not in said


async def test_two_do_not_play_on_one_virtual_host(broker: Broker) -> None:
    service = await RabbitTransport(broker.url).connect()
    await service.declare(EXCHANGES)
    code = "from actors.__main__ import main; main()"
    argv = [sys.executable, "-c", code, "conform", "engine", "--amqp", broker.url, "--play"]
    first = await asyncio.create_subprocess_exec(*argv, stdout=PIPE, stderr=PIPE, env=environment())
    assert first.stderr is not None
    await first.stderr.readline()  # from then on it plays
    status, said = await conform(broker.url, broker.url, "--play")
    assert status == 2
    assert "another conform --play is on this virtual host" in said
    first.terminate()
    out, _ = await first.communicate()
    assert (first.returncode, out) == (2, b"")
    await service.close()
