"""A private node with the configuration, the definitions and the passwords of a deployment."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from tests.support.rabbitmq.nodes import TIMESTAMPS_CONFIG, Installation, Node, home
from tests.support.rabbitmq.ports import LOCALHOST, free_ports

RABBITMQ = Path(__file__).parents[3] / "deploy" / "rabbitmq"
VHOST = "seatwarden"
DEFINITIONS = "definitions.json"
# Where the node listens is told by its environment, and what it logs a test reads.  A machine for
# tests need not have so much free disk.
_FOR_TESTS = """
log.file = false
log.console = true
log.console.level = warning
prometheus.tcp.ip = 127.0.0.1
prometheus.tcp.port = {port}
"""
_DISK = ("disk_free_limit.absolute = 4GB", "disk_free_limit.absolute = 50MB")
_PATH = "/etc/rabbitmq/definitions.json"


@dataclass(frozen=True)
class Deployed:
    """A node as operators have it, and the folder with the passwords."""

    node: Node
    folder: Path
    figures: str
    """Where the node tells its figures to Prometheus."""

    def url(self, user: str, password: str | None = None) -> str:
        """Return the address with which a user connects."""
        known = (self.folder / user).read_text().strip() if password is None else password
        return f"amqp://{user}:{quote(known, safe='')}@{LOCALHOST}:{self.node.port}/{VHOST}"

    def imported(self, name: str) -> str:
        """Import definitions from the folder into the running node; returns Erlang's answer."""
        file = f"{self.folder}/{name}"
        read = f'element(2, file:read_file("{file}"))'
        return self.node.eval(f"rabbit_definitions:import_raw({read})")


def make_passwords(folder: Path) -> str:
    """Run passwords.py, and return what it says."""
    done = subprocess.run(
        [sys.executable, RABBITMQ / "passwords.py", folder],
        capture_output=True,
        text=True,
        check=True,
    )
    return done.stdout


@contextmanager
def deploy(installation: Installation) -> Iterator[Deployed]:
    """Run a node with the files in `deploy/rabbitmq`, adapted as the operator's guide describes."""
    with home(installation) as node_home:
        node = Node(node_home)
        secrets = node.directory / "secrets"
        make_passwords(secrets)
        config = (RABBITMQ / "rabbitmq.conf").read_text()
        replacements = [(_PATH, str(secrets / DEFINITIONS)), _DISK]
        if not installation.has_timestamps:
            replacements.append((TIMESTAMPS_CONFIG, ""))
        for old, new in replacements:
            assert config.count(old) == 1, old
            config = config.replace(old, new)
        (port,) = free_ports(1)
        (node.directory / "rabbitmq.conf").write_text(_FOR_TESTS.format(port=port) + config)
        shutil.copy(RABBITMQ / "enabled_plugins", node.directory)
        try:
            node.start()
            yield Deployed(node, secrets, f"http://{LOCALHOST}:{port}")
        finally:
            node.kill()
