"""Connection errors, URL redaction and queue arguments, without a broker."""

import asyncio
import errno
import socket
from unittest.mock import Mock

import pytest

from actors.broker.address import redact_url
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.rabbitmq.connection import queue_arguments
from actors.broker.transport import (
    ConnectError,
    Queue,
    VhostAccessError,
)
from tests.support.rabbitmq.sockets import fake_name_server, wait_for_close
from tests.support.rabbitmq.stalled import stalled_broker
from tests.support.workers import yield_to_loop


async def _connect_error(url: str, seconds: float = 60) -> str:
    with pytest.raises(ConnectError) as caught:
        await RabbitTransport(url, timeout=seconds).connect()
    message = str(caught.value)
    assert "secret" not in message + repr(caught.value.__cause__)
    return message


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
async def test_connection_refused(host: str) -> None:
    assert "connection refused" in await _connect_error(f"amqp://guest:secret@{host}:1/")


async def test_unreachable_host_is_not_reported_as_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    failure = OSError(errno.EHOSTUNREACH, "No route to host")
    monkeypatch.setattr(asyncio, "open_connection", Mock(side_effect=failure))
    assert "No route to host" in await _connect_error("amqp://guest:secret@127.0.0.1/")


async def test_unknown_host(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail_lookup(*_: object, **__: object) -> None:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", fail_lookup)
    assert "host name not found" in await _connect_error("amqp://guest:secret@nowhere.invalid/")


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("http://guest:secret@broker/", "amqp:// or amqps://"),
        ("secret", "amqp:// or amqps://"),
        ("amqp:///vhost", "no host"),
        ("amqp://guest:secret@broker..local/", "host or port"),
        ("amqp://guest:secret/more@broker/", "%2F"),
        ("amqp://guest:12/secret@broker/", "%2F"),
    ],
)
async def test_invalid_url(url: str, expected: str) -> None:
    assert expected in await _connect_error(url)


async def test_handshake_timeout() -> None:
    async def never_reply(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read()
        writer.close()

    async with await asyncio.start_server(never_reply, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        assert "timed out" in await _connect_error(f"amqp://guest:secret@127.0.0.1:{port}/", 0.5)


async def test_slow_broker_is_not_taken_for_a_refused_virtual_host() -> None:
    async with stalled_broker() as url:
        with pytest.raises(ConnectError, match="timed out") as caught:
            await RabbitTransport(url).connect()
    assert not isinstance(caught.value, VhostAccessError)


async def test_server_with_another_protocol() -> None:
    async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(8)
        writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(refuse, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        assert "AMQP port" in await _connect_error(f"amqp://guest:secret@127.0.0.1:{port}/")


async def test_server_that_closes_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    wait_for_close(monkeypatch)
    async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1") as server:
        port = server.sockets[0].getsockname()[1]
        assert "proxy" in await _connect_error(f"amqp://guest:secret@127.0.0.1:{port}/")


async def test_slow_lookup_is_named_and_gets_more_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("actors.broker.rabbitmq.sockets.LOOKUP_SECONDS", 0.05)
    fake_name_server(monkeypatch, ["127.0.0.1"], seconds=0.3)
    transport = RabbitTransport("amqp://broker.test:1/")
    errors = []
    for _ in range(8):
        with pytest.raises(ConnectError) as caught:
            await transport.connect()
        errors.append(str(caught.value))
        if "name servers" not in errors[-1]:
            break
    assert "name servers" in errors[0]
    assert "connection refused" in errors[-1]


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("amqp://guest:secret@broker:5672/poker", "amqp://guest:***@broker:5672/poker"),
        ("amqp://guest:secret@broker", "amqp://guest:***@broker"),
        ("amqp://guest:sec%40ret@[::1]:5672/?x=secret", "amqp://guest:***@[::1]:5672/"),
        ("amqp://guest:sec@ret@broker/", "amqp://guest:***@broker/"),
        ("amqps://broker/", "amqps://broker/"),
        ("amqp://guest:sec/ret@broker/", "(invalid URL)"),
        ("amqp://guest:12/secret@broker/", "(invalid URL)"),
        ("amqp://guest:12#secret@broker/", "(invalid URL)"),
        ("guest:secret", "(invalid URL)"),
    ],
)
def test_password_is_redacted(url: str, expected: str) -> None:
    assert redact_url(url) == expected
    assert repr(RabbitTransport(url)) == f"RabbitTransport({expected!r})"


@pytest.mark.parametrize(
    ("version", "limit"),
    [
        ("3.10.8", {}),
        ("3.13.7", {}),
        ("4.0.5", {"x-delivery-limit": -1}),
        ("4.1.0-rc.1", {"x-delivery-limit": -1}),
        ("10.0.0", {"x-delivery-limit": -1}),
    ],
)
def test_delivery_limit_depends_on_the_version(version: str, limit: dict[str, int]) -> None:
    assert queue_arguments(Queue("shard"), version) == {"x-queue-type": "quorum", **limit}
    assert queue_arguments(Queue("exclusive", kind="private"), version) == {}


async def test_connect_that_is_cancelled_while_it_fails_raises_the_cancellation() -> None:
    async def hang_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(8)
        writer.close()
        has_hung_up.set()

    has_hung_up = asyncio.Event()
    async with await asyncio.start_server(hang_up, "127.0.0.1", 0) as server:
        transport = RabbitTransport(f"amqp://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        for iterations in range(20):
            has_hung_up.clear()
            connecting = asyncio.create_task(transport.connect())
            await has_hung_up.wait()
            await yield_to_loop(iterations)
            was_cancelled = connecting.cancel()
            with pytest.raises(asyncio.CancelledError if was_cancelled else ConnectError):
                await connecting
