"""Find RabbitMQ on this machine and run private nodes.

A node listens on loopback only, needs no root, and keeps its data in a temporary directory. Its
processes and data are removed even if the process that started it is killed.
"""

import itertools
import os
import secrets
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

import pamqp.commands
import pamqp.frame

from tests.support.rabbitmq.ports import LOCALHOST, free_ports, is_open

TIMEOUT_SECONDS = 120  # generous: a node starts in five seconds on an idle machine
TIMESTAMPS_CONFIG = "message_interceptors.incoming.set_header_timestamp.overwrite = true\n"

_CONFIG = """
disk_free_limit.absolute = 50MB
log.file = false
log.console = true
log.console.level = warning
"""

# Keep Erlang distribution on loopback, and stop idle schedulers from busy-waiting.
_ERLANG_ARGS = "-kernel inet_dist_use_interface {127,0,0,1} +sbwt none +sbwtdcpu none +sbwtdio none"

# Both scripts act when their standard input closes, which also happens when the parent dies. The
# watchdog has its own session so that it still runs while the process group is frozen.
_RUN_WITH_WATCHDOG = """
exec 3<&0 </dev/null
setsid sh -c 'read -r _ <&3; kill -s KILL -- "-$0" 2>/dev/null' $$ &
exec 3<&-
exec "$@"
"""
# A loop, because a dying node may still be writing.
_REMOVE_DIRECTORY = """
read -r _
while [ -e "$0" ]; do rm -rf "$0"; sleep 0.05; done 2>/dev/null
"""


class NodeError(Exception):
    """A node failed to start or to run a command."""


class BrokerMissingError(Exception):
    """The requested version of RabbitMQ is not installed."""


@dataclass(frozen=True, order=True)
class Installation:
    """A RabbitMQ installation.

    Attributes:
        version: Major and minor version.
        root: The directory that contains `sbin` and `plugins`.
    """

    version: tuple[int, int]
    root: Path

    def __str__(self) -> str:
        return ".".join(map(str, self.version))

    @property
    def has_timestamps(self) -> bool:
        """Whether this version can timestamp incoming messages without a plugin."""
        return self.version >= (3, 12)

    @property
    def search_path(self) -> str:
        """A `PATH` with this installation's scripts and its Erlang."""
        directories = [self.root / "sbin", self.root.parent / "erlang" / "bin"]  # conda's layout
        if erl := shutil.which("erl"):
            directories.append(Path(erl).resolve().parent)
        return os.pathsep.join([*map(str, directories), os.defpath])


def find(version: str | None = None) -> Installation:
    """Find RabbitMQ on `PATH`, among the system packages or in the cache of `tests/setup.sh`.

    Args:
        version: A version such as "4.2". Defaults to `SEATWARDEN_TEST_RABBITMQ` or, if that is not
            set, to the newest one installed.

    Raises:
        BrokerMissingError: If there is no such installation.
    """
    version = version or os.environ.get("SEATWARDEN_TEST_RABBITMQ")
    matches = [found for found in _installations() if not version or str(found) == version]
    if not matches:
        name = f"RabbitMQ {version}" if version else "RabbitMQ"
        raise BrokerMissingError(f"{name} is not installed; run `tests/setup.sh rabbitmq`")
    return max(matches)


def _installations() -> Iterator[Installation]:
    cache = Path(os.environ.get("SEATWARDEN_TEST_CACHE") or Path.home() / ".cache" / "seatwarden")
    roots = [
        *cache.glob("rabbitmq-*/lib/rabbitmq"),
        # Debian's command on PATH is a wrapper that switches to the rabbitmq user.
        *Path("/usr/lib/rabbitmq/lib").glob("rabbitmq_server-*"),
    ]
    if server := shutil.which("rabbitmq-server"):
        prefix = Path(server).resolve().parents[1]
        roots += [prefix, prefix / "lib" / "rabbitmq"]
    for root in roots:
        for application in root.glob("plugins/rabbit-*.*.*"):
            major, minor, *_ = application.name.removeprefix("rabbit-").split(".")
            yield Installation((int(major), int(minor)), root)


class ProcessGroup:
    """A program and its children, which are killed at the latest when this process exits."""

    def __init__(self, argv: Sequence[str], environment: Mapping[str, str], log: Path) -> None:
        """Start the program and append its output to `log`."""
        with log.open("ab") as output:
            self.leader = subprocess.Popen(
                ["/bin/sh", "-c", _RUN_WITH_WATCHDOG, "sh", *argv],
                env=environment,
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

    def freeze(self) -> None:
        """Suspend every process. Connections stay open."""
        os.killpg(self.leader.pid, signal.SIGSTOP)

    def thaw(self) -> None:
        """Resume after `freeze`."""
        os.killpg(self.leader.pid, signal.SIGCONT)

    def kill(self) -> None:
        """Send SIGKILL to every process that is left."""
        with suppress(ProcessLookupError):
            os.killpg(self.leader.pid, signal.SIGKILL)
        self.leader.communicate()


@dataclass(frozen=True)
class Home:
    """What the nodes of a cluster share: a directory, an Erlang cookie and a port mapper (epmd)."""

    installation: Installation
    directory: Path
    environment: Mapping[str, str]


@contextmanager
def home(installation: Installation) -> Iterator[Home]:
    """Create a temporary home for nodes and run its epmd."""
    directory = Path(tempfile.mkdtemp(prefix="seatwarden-node-"))
    cleanup = ["/bin/sh", "-c", _REMOVE_DIRECTORY, str(directory)]
    with subprocess.Popen(cleanup, stdin=subprocess.PIPE, start_new_session=True):
        cookie = directory / ".erlang.cookie"
        cookie.write_text(secrets.token_hex(16))
        cookie.chmod(0o400)
        (port,) = free_ports(1)
        # Nothing is inherited, so the user's own RabbitMQ and Erlang settings have no effect.
        environment = {
            "PATH": installation.search_path,
            "LANG": "C.UTF-8",
            "HOME": str(directory),
            "ERL_EPMD_ADDRESS": LOCALHOST,
            "ERL_EPMD_PORT": str(port),
        }
        # Erlang would otherwise start epmd as a daemon that outlives the node.
        epmd = ProcessGroup(["epmd"], environment, directory / "epmd.log")
        try:
            wait_until(lambda: is_open(port) or epmd.leader.poll() is not None, "epmd to start")
            if epmd.leader.poll() is not None:
                raise NodeError(f"epmd exited: {(directory / 'epmd.log').read_text()}")
            yield Home(installation, directory, environment)
        finally:
            epmd.kill()


class Node:
    """One RabbitMQ node. Methods block, so async code should call the slow ones in a thread.

    Attributes:
        directory: Holds the data, `rabbitmq.conf` and `enabled_plugins`.
        port: The AMQP port, which stays the same across restarts.
        version: The full server version, known once the node has started.
    """

    def __init__(self, home: Home, name: str = "rabbit", extra_config: str = "") -> None:
        """Prepare a node without starting it. `extra_config` is appended to rabbitmq.conf."""
        self.name = f"{name}@localhost"
        self.installation = home.installation
        self.directory = home.directory / name
        self.port, distribution_port = free_ports(2)
        self.version = ""
        self._processes: ProcessGroup | None = None
        self._vhost_numbers = itertools.count(1)

        self.directory.mkdir()
        config = _CONFIG + (TIMESTAMPS_CONFIG if self.installation.has_timestamps else "")
        (self.directory / "rabbitmq.conf").write_text(config + extra_config)
        (self.directory / "enabled_plugins").write_text("[].\n")
        self._environment = {
            **home.environment,
            "RABBITMQ_NODENAME": self.name,
            "RABBITMQ_NODE_IP_ADDRESS": LOCALHOST,
            "RABBITMQ_NODE_PORT": str(self.port),
            "RABBITMQ_DIST_PORT": str(distribution_port),
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": _ERLANG_ARGS,
            "RABBITMQ_CTL_ERL_ARGS": _ERLANG_ARGS,
            "RABBITMQ_MNESIA_BASE": f"{self.directory}/mnesia",
            "RABBITMQ_LOG_BASE": f"{self.directory}/log",
            "RABBITMQ_ENABLED_PLUGINS_FILE": f"{self.directory}/enabled_plugins",
            "RABBITMQ_CONFIG_FILE": f"{self.directory}/rabbitmq.conf",
            "RABBITMQ_ADVANCED_CONFIG_FILE": f"{self.directory}/advanced.config",
            "RABBITMQ_CONF_ENV_FILE": os.devnull,
            "ERL_CRASH_DUMP": f"{self.directory}/erl_crash.dump",
        }

    def __repr__(self) -> str:
        return f"Node({self.name!r})"

    @property
    def url(self) -> str:
        """The URL of the default virtual host."""
        return f"amqp://guest:guest@{LOCALHOST}:{self.port}/"

    @property
    def log(self) -> str:
        """Everything the node has logged."""
        return (self.directory / "node.log").read_text(errors="replace")

    def start(self) -> None:
        """Start the node and wait until it is ready."""
        self.launch()
        self.wait()

    def launch(self) -> None:
        """Start the node without waiting."""
        assert self._processes is None, "the node is already running"
        log = self.directory / "node.log"
        self._processes = ProcessGroup(["rabbitmq-server"], self._environment, log)

    def wait(self) -> None:
        """Wait until the node has booted and all its listeners accept connections.

        Raises:
            NodeError: If the node exits or takes too long. The message includes its log.
        """
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not (self.accepts_connections() and self.eval("rabbit:is_booted()") == "true"):
            status = self._running.leader.poll()
            if status is not None or time.monotonic() > deadline:
                self.kill()
                reason = "timed out" if status is None else f"exited with status {status}"
                raise NodeError(f"{self.name} {reason} during start-up:\n{self.log[-5000:]}")
            time.sleep(0.05)

    def accepts_connections(self) -> bool:
        """Return whether the node answers an AMQP handshake."""
        try:
            self.version = _server_version(self.port)
        except OSError:
            return False
        return True

    def stop(self) -> None:
        """Shut the node down cleanly, if it is running. Its data is kept."""
        if self._processes is not None:
            self._processes.leader.terminate()
            self._processes.leader.wait(TIMEOUT_SECONDS)
            self.kill()

    def restart(self) -> None:
        """Stop the node and start it again."""
        self.stop()
        self.start()

    def kill(self) -> None:
        """Kill the node with SIGKILL, if it is running. Its data is kept."""
        processes, self._processes = self._processes, None
        if processes is not None:
            processes.kill()
            # The Erlang VM is a grandchild, so it cannot be waited for directly.
            wait_until(lambda: not is_open(self.port), f"{self.name} to exit")

    def freeze(self) -> None:
        """Suspend the node. Connections stay open but get no response."""
        self._running.freeze()

    def thaw(self) -> None:
        """Resume after `freeze`."""
        self._running.thaw()

    def eval(self, expression: str) -> str:
        """Evaluate Erlang in the node and return the result as text. Takes milliseconds.

        Raises:
            NodeError: If the expression raises or the node cannot be reached.
        """
        caller = f"caller-{secrets.token_hex(8)}"  # concurrent callers need distinct names
        reply = self._run("erl_call", "-h", caller, "-n", self.name, "-e", stdin=f"{expression}.\n")
        if not reply.startswith("{ok, "):
            raise NodeError(f"{expression}: {reply}")
        return reply.removeprefix("{ok, ").removesuffix("}")

    def ctl(self, *arguments: str) -> str:
        """Run rabbitmqctl and return its output. Takes about a second, so prefer `eval`.

        Raises:
            NodeError: If the command fails.
        """
        return self._run("rabbitmqctl", "--quiet", *arguments)

    def queues(self) -> str:
        """Describe every queue and stream, for failure reports."""
        return self.eval(
            "[[(catch rabbit_amqqueue:info(Q, [Item])) || Item <- [name, leader, online, state,"
            " messages, consumers, single_active_consumer_pid]] || Q <- rabbit_amqqueue:list()]"
        )

    @contextmanager
    def vhost(self) -> Iterator[str]:
        """Create a temporary virtual host and yield its URL."""
        name = f"test-{next(self._vhost_numbers)}"
        self.eval(
            f'Name = <<"{name}">>, All = <<".*">>, User = <<"guest">>,'
            " ok = rabbit_vhost:add(Name, User),"
            " ok = rabbit_auth_backend_internal:set_permissions(User, Name, All, All, All, User),"
            " ok = rabbit_vhost:await_running_on_all_nodes(Name, 60_000)"
        )
        try:
            yield self.url + name
        finally:
            self.eval(f'rabbit_vhost:delete(<<"{name}">>, <<"guest">>)')

    @contextmanager
    def alarm(self, resource: Literal["memory", "disk"] = "memory") -> Iterator[None]:
        """Raise a resource alarm, which blocks publishers on every virtual host."""
        alarm = f"{{resource_limit, {resource}, node()}}"
        # set_alarm is asynchronous; get_alarms returns once every connection has been notified.
        self.eval(f"rabbit_alarm:set_alarm({{{alarm}, []}}), rabbit_alarm:get_alarms()")
        try:
            yield
        finally:
            self.eval(f"rabbit_alarm:clear_alarm({alarm}), rabbit_alarm:get_alarms()")

    @contextmanager
    def consumer_timeout(self, seconds: float) -> Iterator[None]:
        """Set the acknowledgement timeout for new channels, and enforce it every second."""
        settings = {"consumer_timeout": round(seconds * 1000), "channel_tick_interval": 1000}
        previous = {
            key: self.eval(f"element(2, application:get_env(rabbit, {key}))") for key in settings
        }
        try:
            for key, value in settings.items():
                self.eval(f"application:set_env(rabbit, {key}, {value})")
            yield
        finally:
            for key, old_value in previous.items():
                self.eval(f"application:set_env(rabbit, {key}, {old_value})")

    @property
    def _running(self) -> ProcessGroup:
        assert self._processes is not None, "the node is not running"
        return self._processes

    def _run(self, *argv: str, stdin: str = "") -> str:
        try:
            return subprocess.check_output(
                argv,
                env=self._environment,
                input=stdin,
                stderr=subprocess.STDOUT,
                text=True,
                timeout=TIMEOUT_SECONDS,
            ).strip()
        except (subprocess.CalledProcessError, subprocess.TimeoutExpired) as error:
            raise NodeError(f"{error}\n{error.output}") from None


@contextmanager
def running(installation: Installation, extra_config: str = "") -> Iterator[Node]:
    """Run a temporary node. `extra_config` is appended to its rabbitmq.conf."""
    with home(installation) as node_home:
        node = Node(node_home, extra_config=extra_config)
        try:
            node.start()
            yield node
        finally:
            node.kill()


def wait_until(condition: Callable[[], bool], description: str) -> None:
    """Poll until `condition` holds.

    Raises:
        NodeError: After `TIMEOUT_SECONDS`.
    """
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise NodeError(f"timed out waiting for {description}")
        time.sleep(0.05)


def _server_version(port: int) -> str:
    """Begin an AMQP handshake and return the server's version, or raise OSError."""
    with socket.create_connection((LOCALHOST, port), timeout=1) as connection:
        connection.sendall(b"AMQP\x00\x00\x09\x01")
        received = b""
        while not received.endswith(b"\xce"):  # the frame-end octet
            chunk = connection.recv(65536)
            if not chunk:
                raise ConnectionResetError
            received += chunk
    _, _, frame = pamqp.frame.unmarshal(received)
    if not isinstance(frame, pamqp.commands.Connection.Start):
        raise ConnectionResetError
    return str(frame.server_properties["version"])
