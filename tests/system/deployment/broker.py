"""A private node with the configuration, the definitions and the passwords of a deployment."""

import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from actors.broker.node import LOCALHOST, Installation, home
from tests.support.ports import reserve_port
from tests.support.rabbitmq.nodes import Node

RABBITMQ = Path(__file__).parents[3] / "deploy" / "rabbitmq"
VHOST = "seatwarden"
DEFINITIONS = "definitions.json"
# The AMQP port is set through the node's environment.
_TEST_CONFIG = """
log.file = false
log.console = true
log.console.level = warning
prometheus.tcp.ip = 127.0.0.1
prometheus.tcp.port = {port}
"""
_DISK = ("disk_free_limit.absolute = 4GB", "disk_free_limit.absolute = 50MB")
_PATH = "/etc/rabbitmq/definitions.json"


@dataclass(frozen=True)
class DeployedBroker:
    """A node configured from `deploy/rabbitmq`, and the folder with its passwords."""

    node: Node
    folder: Path
    metrics_url: str

    def url(self, user: str, password: str | None = None) -> str:
        """Return the AMQP URL for a user."""
        secret = (self.folder / user).read_text().strip() if password is None else password
        return f"amqp://{user}:{quote(secret, safe='')}@{LOCALHOST}:{self.node.port}/{VHOST}"

    def import_definitions(self, name: str) -> str:
        """Import definitions from the folder and return the resulting Erlang term."""
        file = f"{self.folder}/{name}"
        read = f'element(2, file:read_file("{file}"))'
        return self.node.eval(f"rabbit_definitions:import_raw({read})")

    def reset(self) -> None:
        """Recreate the virtual host from the definitions, without any journal.

        A worker that finds an earlier test's journal treats the time between the tests as an
        outage. If that exceeds the outage threshold, it stops every turn's clock for the recovery
        time, which some tests set to a minute.
        """
        self.node.eval(f'ok = rabbit_vhost:delete(<<"{VHOST}">>, <<"tests">>)')
        assert self.import_definitions(DEFINITIONS) == "ok"


def generate_passwords(folder: Path, *options: str) -> str:
    """Run passwords.py and return its output."""
    result = subprocess.run(
        [sys.executable, RABBITMQ / "passwords.py", folder, *options],
        capture_output=True,
        text=True,
        check=True,
    )
    return result.stdout


def install_files(directory: Path, secrets: Path, metrics_port: int) -> None:
    """Put the files of `deploy/rabbitmq` into a node's directory."""
    config = (RABBITMQ / "rabbitmq.conf").read_text()
    for old, new in ((_PATH, str(secrets / DEFINITIONS)), _DISK):
        assert config.count(old) == 1, old
        config = config.replace(old, new)
    (directory / "rabbitmq.conf").write_text(_TEST_CONFIG.format(port=metrics_port) + config)
    for name in ("advanced.config", "enabled_plugins"):
        shutil.copy(RABBITMQ / name, directory)


@contextmanager
def deploy(installation: Installation) -> Iterator[DeployedBroker]:
    """Run a node with the files in `deploy/rabbitmq`, adapted as the operator's guide describes."""
    with home(installation) as node_home, ExitStack() as stack:
        node = Node(node_home)
        secrets = node.directory / "secrets"
        generate_passwords(secrets)
        port = reserve_port(stack)
        install_files(node.directory, secrets, port)
        try:
            node.start()
            yield DeployedBroker(node, secrets, f"http://{LOCALHOST}:{port}")
        finally:
            node.kill()
