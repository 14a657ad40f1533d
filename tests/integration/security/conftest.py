"""A node that speaks TLS alone to clients, and wants a certificate of theirs."""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.conftest import installed
from tests.support.rabbitmq.certificates import Authority
from tests.support.rabbitmq.home import home
from tests.support.rabbitmq.installation import FLAVOURS
from tests.support.rabbitmq.nodes import Node
from tests.support.rabbitmq.ports import free_ports, is_open

NAME = "rabbit"
KEY_PASSWORD = "pl@nted key p4ss"  # noqa: S105 - it locks a key that these tests make

_CONFIG = """
listeners.ssl.1 = 127.0.0.1:{port}
ssl_options.cacertfile = {ca}
ssl_options.certfile = {certificate}
ssl_options.keyfile = {key}
ssl_options.verify = verify_peer
ssl_options.fail_if_no_peer_cert = true
"""


@dataclass(frozen=True)
class Secured:
    """A node with TLS, and what one needs to speak it."""

    node: Node
    port: int
    authority: Authority

    def url(self, host: str = "localhost", user: str = "guest:guest", **files: Path) -> str:
        """Return an address of its default virtual host; `files` stand in it."""
        query = "&".join(f"{name}={file}" for name, file in files.items())
        return f"amqps://{user}@{host}:{self.port}/{'?' if query else ''}{query}"


@pytest.fixture(scope="package")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    """Give whom both sides trust."""
    return Authority(tmp_path_factory.mktemp("tls") / "Ours")


@pytest.fixture(scope="package", params=FLAVOURS)
def secured(request: pytest.FixtureRequest, authority: Authority) -> Iterator[Secured]:
    """Give a node that lets nobody in without a certificate; once for each version."""
    installation = installed(request.param)
    server = authority.sign(f"server-{request.param}", host="DNS:localhost")
    (port,) = free_ports(1)
    with home(installation) as place:
        node = Node(place, NAME)
        kept, inside = place.data / NAME, f"{place.inside}/{NAME}"
        for file in (authority.certificate, *server):
            shutil.copy(file, kept)
        config = _CONFIG.format(
            port=port,
            ca=f"{inside}/{authority.certificate.name}",
            certificate=f"{inside}/{server.certificate.name}",
            key=f"{inside}/{server.key.name}",
        )
        with (kept / "rabbitmq.conf").open("a") as out:
            out.write(config)
        try:
            node.start()
            while not is_open(port):  # it opens this one last
                time.sleep(0.01)
            yield Secured(node, port, authority)
        finally:
            node.kill()
