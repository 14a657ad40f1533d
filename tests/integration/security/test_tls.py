"""TLS and mutual TLS to a broker: with whom it is spoken, and with whom not."""

from __future__ import annotations

import shutil
import ssl
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from actors.broker.rabbitmq import RabbitTransport
from actors.broker.transport import ConnectError, Delivery, Message, PublishResult, Queue, Topology
from actors.cli.settings import load_settings
from tests.integration.security.conftest import KEY_PASSWORD, Secured
from tests.integration.transport.harness import eventually
from tests.support.rabbitmq.certificates import CertificateAuthority, KeyPair
from tests.support.rabbitmq.proxy import Proxy

pytestmark = pytest.mark.slow

HUNG_UP = "may require a client certificate (SEATWARDEN_AMQP_CERT_FILE)"
"""What is left to say where the broker closes the connection before its reason has been read."""
QUEUE = Topology(queues=(Queue("over-tls", kind="private"),))


@pytest.fixture(scope="module")
def ours(authority: CertificateAuthority) -> KeyPair:
    return authority.sign("worker")


@pytest.fixture(scope="module")
def locked(authority: CertificateAuthority) -> KeyPair:
    return authority.sign("locked", password=KEY_PASSWORD)


@pytest.fixture(scope="module")
def stranger(tmp_path_factory: pytest.TempPathFactory) -> CertificateAuthority:
    return CertificateAuthority(tmp_path_factory.mktemp("tls") / "Stranger")


@pytest.fixture
def password(tmp_path: Path) -> Path:
    file = tmp_path / "key-password"
    file.write_text(KEY_PASSWORD + "\n")
    return file


async def why_not(url: str) -> str:
    with pytest.raises(ConnectError) as caught:
        await RabbitTransport(url).connect()
    return str(caught.value).partition(": ")[2]


# -- The right one


async def test_messages_pass_over_mutual_tls(secured: Secured, ours: KeyPair) -> None:
    url = secured.url(
        cafile=secured.authority.certificate, certfile=ours.certificate, keyfile=ours.key
    )
    connection = await RabbitTransport(url).connect()
    heard: list[Delivery] = []
    try:
        await connection.declare(QUEUE)
        consumer = await connection.consume("over-tls", heard.append, prefetch=10)
        bodies = [b"", b"short", bytes(range(256)) * 2000]
        for body in bodies:
            message = Message("", "over-tls", body, user="guest")
            assert await connection.publish(message) is PublishResult.CONFIRMED

        async def come() -> bool:
            return len(heard) == len(bodies)

        await eventually(come)
        assert [(one.body, one.user) for one in heard] == [(body, "guest") for body in bodies]
        await consumer.acknowledge(heard[-1].tag, multiple=True)
        await consumer.close()
    finally:
        await connection.close()


async def test_the_settings_name_the_files(
    secured: Secured, locked: KeyPair, password: Path
) -> None:
    settings = load_settings(
        amqp_url=secured.url(),
        amqp_ca_file=secured.authority.certificate,
        amqp_cert_file=locked.certificate,
        amqp_key_file=locked.key,
        amqp_key_password_file=password,
    )
    connection = await RabbitTransport(settings.amqp_url).connect()
    await connection.close()
    shown = "\n".join(f"{name}={value}" for name, value in settings.without_secrets().items())
    assert str(locked.key) in shown
    assert KEY_PASSWORD not in shown


async def test_a_renewed_certificate_counts_from_the_next_connection_on(
    secured: Secured, ours: KeyPair, authority: CertificateAuthority, tmp_path: Path
) -> None:
    old = authority.sign("old", days=-1)
    for file, name in zip(old, ("cert", "key"), strict=True):
        shutil.copy(file, tmp_path / name)
    transport = RabbitTransport(
        secured.url(
            cafile=authority.certificate, certfile=tmp_path / "cert", keyfile=tmp_path / "key"
        )
    )
    with pytest.raises(ConnectError):
        await transport.connect()
    for file, name in zip(ours, ("cert", "key"), strict=True):
        shutil.copy(file, tmp_path / name)
    await (await transport.connect()).close()


# -- The wrong ones


async def test_another_host_name_is_refused(secured: Secured, ours: KeyPair) -> None:
    told = await why_not(
        secured.url(
            "127.0.0.1", cafile=secured.authority.certificate, certfile=ours.certificate,
            keyfile=ours.key,
        )
    )  # fmt: skip
    assert told.startswith("TLS: the broker's certificate failed verification: IP address mismatch")
    assert "address that the certificate lists" in told


@pytest.mark.parametrize(
    ("host", "days", "told"),
    [
        ("DNS:broker.example", 2, "Hostname mismatch, certificate is not valid for 'localhost'"),
        ("DNS:localhost", -1, "certificate has expired; renew it"),
    ],
    ids=["other-host", "expired"],
)
async def test_a_broker_with_a_wrong_certificate_is_refused(
    secured: Secured, authority: CertificateAuthority, host: str, days: float, told: str
) -> None:
    shown = authority.sign("wrong", host=host, days=days)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(*shown)
    async with Proxy(urlsplit(secured.node.url).port or 0, context) as proxy:
        url = f"amqps://guest:hush@localhost:{proxy.port}/?cafile={authority.certificate}"
        assert told in await why_not(url)


async def test_a_broker_whose_signer_is_unknown_is_refused(
    secured: Secured, ours: KeyPair, stranger: CertificateAuthority
) -> None:
    files = {"certfile": ours.certificate, "keyfile": ours.key}
    for trusted in ({}, {"cafile": stranger.certificate}):
        told = await why_not(secured.url("localhost", "guest:guest", **files, **trusted))
        assert told.startswith("TLS: the broker's certificate failed verification: ")
        assert told.endswith("SEATWARDEN_AMQP_CA_FILE to the issuing CA's certificate")


async def test_who_shows_no_certificate_is_told_so(secured: Secured) -> None:
    told = await why_not(secured.url(cafile=secured.authority.certificate))
    assert "the broker requires a client certificate; set SEATWARDEN_AMQP_CERT_FILE" in told or (
        HUNG_UP in told
    )


async def test_a_certificate_of_a_stranger_is_refused(
    secured: Secured, stranger: CertificateAuthority
) -> None:
    theirs = stranger.sign("impostor")
    told = await why_not(
        secured.url(
            cafile=secured.authority.certificate, certfile=theirs.certificate, keyfile=theirs.key
        )
    )
    assert "the broker does not trust the client certificate's issuer" in told or HUNG_UP in told


async def test_our_own_expired_certificate_is_called_that(
    secured: Secured, authority: CertificateAuthority
) -> None:
    old = authority.sign("expired", days=-1)
    told = await why_not(
        secured.url(cafile=authority.certificate, certfile=old.certificate, keyfile=old.key)
    )
    assert "client certificate has expired" in told or HUNG_UP in told


async def test_a_port_without_tls_is_called_that(secured: Secured) -> None:
    parts = urlsplit(secured.node.url)
    told = await why_not(f"amqps://guest:guest@localhost:{parts.port}/")
    assert told.startswith("TLS failed: the port does not use TLS")


async def test_who_speaks_no_tls_to_a_port_with_it_is_told_so(secured: Secured) -> None:
    told = await why_not(f"amqp://guest:guest@localhost:{secured.port}/")
    assert "is that a RabbitMQ?" in told
