"""A RabbitMQ node with a mutual TLS listener."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from actors.broker.node import Installation, free_ports
from tests.support.rabbitmq.certificates import CertificateAuthority
from tests.support.rabbitmq.nodes import Node

KEY_PASSWORD = "pl@nted key p4ss"  # noqa: S105 - protects a generated test key

_CONFIG = """
listeners.ssl.1 = 127.0.0.1:{port}
ssl_options.cacertfile = {ca}
ssl_options.certfile = {certificate}
ssl_options.keyfile = {key}
ssl_options.verify = verify_peer
ssl_options.fail_if_no_peer_cert = true
"""


@dataclass(frozen=True)
class TlsBroker:
    """A node, its TLS port and the CA that it trusts."""

    node: Node
    port: int
    authority: CertificateAuthority

    def url(self, host: str = "localhost", user: str = "guest:guest", **files: Path) -> str:
        """Return the default virtual host's URL, with `files` as query options."""
        query = "&".join(f"{name}={file}" for name, file in files.items())
        return f"amqps://{user}@{host}:{self.port}/{'?' if query else ''}{query}"


@pytest.fixture(scope="package")
def authority(tmp_path_factory: pytest.TempPathFactory) -> CertificateAuthority:
    """Provide the CA that both the broker and its clients trust."""
    return CertificateAuthority(tmp_path_factory.mktemp("tls") / "trusted-ca")


@pytest.fixture(scope="package")
def tls_broker(installation: Installation, authority: CertificateAuthority) -> Iterator[TlsBroker]:
    """Provide a node that requires a client certificate."""
    server = authority.sign("node", host="DNS:localhost")
    (port,) = free_ports(1)
    config = _CONFIG.format(
        port=port, ca=authority.certificate, certificate=server.certificate, key=server.key
    )
    with Node.running(installation, config) as node:
        yield TlsBroker(node, port, authority)
