"""The service and the Python client verify a broker's certificate, before they send a password."""

import asyncio
import ssl
from contextlib import asynccontextmanager, suppress

import pytest

from actors.broker.rabbitmq import RabbitTransport
from actors.broker.transport import ConnectError
from seatwarden_client import Engine
from tests.support.clients import until
from tests.support.rabbitmq.certificates import CertificateAuthority


@asynccontextmanager
async def serve_tls(pair):
    """Provide a server's port, and a list with the first bytes of each connection."""

    async def accept(reader, writer):
        greeting = b""
        with suppress(OSError):
            await writer.start_tls(context)
            greeting = await reader.read(4)
        greetings.append(greeting)
        writer.transport.abort()

    greetings = []
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(*pair)
    async with await asyncio.start_server(accept, "127.0.0.1", 0) as server:
        yield server.sockets[0].getsockname()[1], greetings


async def connect_service(url, greetings):
    with pytest.raises(ConnectError):
        await RabbitTransport(url, timeout=60).connect()
    await until(lambda: greetings)


async def connect_client(url, greetings):
    async with Engine(url, drain_seconds=0):
        await until(lambda: greetings)


@pytest.mark.parametrize("connect", [connect_service, connect_client])
@pytest.mark.parametrize(
    ("host", "is_trusted", "greeting"),
    [
        pytest.param("DNS:localhost", True, b"AMQP", id="valid"),
        pytest.param("DNS:other.test,IP:127.0.0.1", True, b"", id="another name"),
        pytest.param("DNS:localhost", False, b"", id="another authority"),
    ],
)
async def test_only_a_verified_broker_is_greeted(tmp_path, connect, host, is_trusted, greeting):
    trusted = CertificateAuthority(tmp_path / "trusted")
    signer = trusted if is_trusted else CertificateAuthority(tmp_path / "other")
    async with serve_tls(signer.sign("broker", host=host)) as (port, greetings):
        await connect(f"amqps://localhost:{port}/?cafile={trusted.certificate}", greetings)
    assert set(greetings) == {greeting}
