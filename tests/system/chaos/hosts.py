"""A deployed three-node cluster whose hosts can go silent. Needs root, iproute2 and nftables.

Each node has its own network namespace. A further namespace routes between the nodes and this
process, and drops packets in transit, so that no sender sees an error. The namespaces have no
names: they and their links vanish with their processes, even if the test is killed.
"""

import os
import random
import re
import secrets
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from actors.broker.node import Home, Installation, ProcessGroup, home, wait_until
from tests.support.rabbitmq.certificates import CertificateAuthority
from tests.support.rabbitmq.nodes import Node
from tests.support.tools import require_linux, require_program
from tests.system.deployment.broker import VHOST, generate_passwords, install_files

NODES = 3
_CLUSTER_LINE = re.compile(r"^# (?=cluster_formation\.)", re.MULTILINE)
_TLS_LINE = re.compile(r"^# (?=(listeners|ssl_options|tcp_listen_options)\.)", re.MULTILINE)
_TLS_PORT = 5671


def _can_create_namespaces() -> bool:
    """Return whether this process may create network namespaces. In a container, root may not."""
    if os.geteuid() != 0 or not shutil.which("unshare"):
        return False
    probe = subprocess.run(["unshare", "--net", "true"], capture_output=True, check=False)  # noqa: S607
    return probe.returncode == 0


def require_namespaces() -> None:
    """Skip the test unless this machine can run `deploy_cluster`."""
    require_linux("network namespaces")
    if not _can_create_namespaces():
        pytest.skip("creating network namespaces needs root")
    for program in ("ip", "nft"):
        require_program(program, "namespaces")


def _run(*argv: str, stdin: str = "") -> None:
    result = subprocess.run(argv, input=stdin, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr


class Namespace:
    """A network namespace that lasts as long as the program that it was created for."""

    def __init__(self, stack: ExitStack, node_home: Home, *argv: str) -> None:
        log = node_home.directory / "namespaces.log"
        environment = dict(node_home.environment)
        del environment["ERL_EPMD_ADDRESS"]  # Other nodes must reach it.
        group = ProcessGroup(["unshare", "--net", *argv], environment, log)
        stack.callback(group.kill)
        self.pid = group.leader.pid
        self.enter = ("nsenter", f"--target={self.pid}", "--net")
        """The prefix that runs a command in the namespace."""
        link, own = Path(f"/proc/{self.pid}/ns/net"), Path("/proc/self/ns/net")
        wait_until(lambda: link.readlink() != own.readlink(), "a network namespace")
        _run(*self.enter, "ip", "link", "set", "lo", "up")


class Host(Node):
    """A node in its own namespace."""

    def __init__(self, node_home: Home, name: str, namespace: Namespace, address: str) -> None:
        super().__init__(node_home, name)
        self.address = address
        self.name = f"{name}@{address}"
        self._enter = namespace.enter
        self.environment |= {
            "RABBITMQ_NODENAME": self.name,
            "RABBITMQ_USE_LONGNAME": "true",
            "RABBITMQ_NODE_IP_ADDRESS": address,
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "",
            "RABBITMQ_CTL_ERL_ARGS": "",
        }

    def require_tls(self, authority: CertificateAuthority) -> None:
        """Uncomment every TLS line of `rabbitmq.conf`, and provide the files that they name."""
        server = authority.sign(self.address, host=f"IP:{self.address}")
        shutil.copy(authority.certificate, self.directory / "ca.pem")
        shutil.copy(server.certificate, self.directory / "server.pem")
        shutil.copy(server.key, self.directory / "server.key")
        file = self.directory / "rabbitmq.conf"
        config = _TLS_LINE.sub("", file.read_text())
        file.write_text(config.replace("/etc/rabbitmq/tls", str(self.directory)))
        # These would override `listeners.tcp = none`.
        del self.environment["RABBITMQ_NODE_IP_ADDRESS"]
        del self.environment["RABBITMQ_NODE_PORT"]

    def launch(self) -> None:
        argv = [*self._enter, "rabbitmq-server"]
        self._processes = ProcessGroup(argv, self.environment, self.directory / "node.log")

    def wait(self) -> None:
        def has_booted() -> bool:
            self.check_running()
            return "completed with" in self.log and self.eval("rabbit:is_booted()") == "true"

        wait_until(has_booted, f"{self.name} to start")

    def _run(self, *argv: str, stdin: str = "") -> str:
        long_names = ("-name" if argument == "-n" else argument for argument in argv)
        return super()._run(*self._enter, *long_names, stdin=stdin)


@dataclass(frozen=True)
class Network:
    """The hosts and their router. Methods block, but only for milliseconds."""

    hosts: Sequence[Host]
    _router: Namespace
    _secrets: Path
    _tls_options: str
    """The URLs' query with the client's certificate files, or empty without TLS."""

    def urls(self, user: str, first: int = 0) -> list[str]:
        """Return a user's URL on every node, starting with the node at index `first`."""
        password = (self._secrets / user).read_text().strip()
        hosts = (*self.hosts[first:], *self.hosts[:first])
        if self._tls_options:
            path = f"{VHOST}?{self._tls_options}"
            return [
                f"amqps://{user}:{password}@{host.address}:{_TLS_PORT}/{path}" for host in hosts
            ]
        return [f"amqp://{user}:{password}@{host.address}:{host.port}/{VHOST}" for host in hosts]

    def silence(self, host: Host) -> None:
        """Drop every packet from or to a host."""
        self._drop(f"ip saddr {host.address}", f"ip daddr {host.address}")

    def isolate(self, host: Host) -> None:
        """Drop the packets between a host and the other nodes. Clients can still reach it."""
        others = ", ".join(other.address for other in self.hosts if other is not host)
        self._drop(
            f"ip saddr {host.address} ip daddr {{ {others} }}",
            f"ip daddr {host.address} ip saddr {{ {others} }}",
        )

    def heal(self) -> None:
        """Deliver all packets again."""
        _run(*self._router.enter, "nft", "flush", "ruleset")

    def _drop(self, *matches: str) -> None:
        rules = "".join(f"{match} drop;" for match in matches)
        table = (
            f"table ip faults {{ chain drops {{ type filter hook forward priority 0; {rules} }}; }}"
        )
        _run(*self._router.enter, "nft", "--file", "-", stdin=table)


def _reserve_subnet(stack: ExitStack) -> str:
    """Return the first three numbers of a subnet that no parallel test uses.

    The reservation is a route. If this process is killed, the route remains, so that no client that
    outlives the namespaces reaches the default route. Otherwise all have stopped before it is
    deleted.
    """
    for number in random.sample(range(256), 256):
        subnet = f"198.18.{number}"  # reserved for tests by RFC 2544
        route = ("unreachable", f"{subnet}.0/24", "metric", "1000")
        command = ["ip", "route", "add", *route]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode == 0:
            stack.callback(_run, "ip", "route", "delete", *route)
            return subnet
    pytest.fail(f"cannot reserve a subnet: {result.stderr}")


def _connect(router: Namespace, subnet: str, number: int, enter: Sequence[str]) -> str:
    """Link the namespace that `enter` selects to the router, and return its address."""
    address, gateway = f"{subnet}.{4 * number + 2}", f"{subnet}.{4 * number + 1}"
    link, port = f"seatwarden{secrets.token_hex(2)}", f"port{number}"
    commands = f"""
        link add {link} type veth peer name {port} netns {router.pid}
        address add {address}/30 dev {link}
        link set {link} up
        route add {subnet}.0/24 via {gateway}
    """
    _run(*enter, "ip", "-batch", "-", stdin=commands)
    commands = f"address add {gateway}/30 dev {port}\nlink set {port} up\n"
    _run(*router.enter, "ip", "-batch", "-", stdin=commands)
    return address


def _require_tls(hosts: Sequence[Host], directory: Path) -> str:
    """Make the nodes require mutual TLS, and return the options that their URLs need."""
    authority = CertificateAuthority(directory)
    for host in hosts:
        host.require_tls(authority)
    client = authority.sign("client")
    return f"cafile={authority.certificate}&certfile={client.certificate}&keyfile={client.key}"


@contextmanager
def deploy_cluster(
    installation: Installation, *, default_timeouts: bool, tls: bool = False
) -> Iterator[Network]:
    """Run a cluster with the files in `deploy/rabbitmq`, or without its `advanced.config`."""
    with home(installation) as node_home, ExitStack() as stack:
        passwords = node_home.directory / "secrets"
        generate_passwords(passwords)
        subnet = _reserve_subnet(stack)
        router = Namespace(stack, node_home, "sleep", "infinity")
        _run(*router.enter, "tee", "/proc/sys/net/ipv4/ip_forward", stdin="1")
        _connect(router, subnet, 0, ())
        hosts = []
        for number in range(1, NODES + 1):
            namespace = Namespace(stack, node_home, "epmd")
            address = _connect(router, subnet, number, namespace.enter)
            hosts.append(Host(node_home, f"rabbit{number}", namespace, address))
        for host in hosts:
            install_files(host.directory, passwords, metrics_port=15692)
            file = host.directory / "rabbitmq.conf"
            config = _CLUSTER_LINE.sub("", file.read_text())
            for number, peer in enumerate(hosts, 1):
                config = config.replace(f"rabbit@broker-{number}", peer.name)
            file.write_text(config.replace("level = warning", "level = info"))
            if default_timeouts:
                (host.directory / "advanced.config").unlink()
        tls_options = ""
        if tls:
            tls_options = _require_tls(hosts, node_home.directory / "authority")
        for host in hosts:
            stack.callback(host.kill)
            host.launch()
        for host in hosts:
            host.wait()
        yield Network(hosts, router, passwords, tls_options)
